//! CPU-bound work of unbounded duration: user loops, sorts, regular expressions, planning.

#![expect(
    clippy::disallowed_methods,
    reason = "the one place where a thread is given to a single piece of work"
)]

use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::runtime::{Handle, RuntimeFlavor};

/// A future whose polls may take any time. While one does, its thread has nothing else to do: another thread has taken
/// over the rest, timers included. So there are as many threads as such futures compute at once, and none for those that
/// wait. A poll costs the waking of a thread. Only for runtimes with several threads.
pub struct BlockingTask<F>(Pin<Box<F>>);

impl<F> BlockingTask<F> {
    pub fn new(work: F) -> BlockingTask<F> {
        BlockingTask(Box::pin(work))
    }
}

impl<F: Future> Future for BlockingTask<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        tokio::task::block_in_place(|| {
            let polled = self.0.as_mut().poll(cx);
            sql_types::memory::trim_thread();
            polled
        })
    }
}

/// A yield point for work that looked short when it began: on a network thread it lets other connections and timers run.
pub async fn yield_on_network_thread() {
    if Handle::try_current().is_ok_and(|here| here.runtime_flavor() == RuntimeFlavor::CurrentThread) {
        tokio::task::yield_now().await;
    }
}
