//! CPU-bound work of unbounded duration: user loops, sorts, regular expressions, planning.

#![expect(
    clippy::disallowed_methods,
    reason = "the one place where a thread is given to a single piece of work"
)]

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;
use storage::engine::ReadMode;
use tokio::runtime::{Handle, RuntimeFlavor};

/// For so long a poll reads the disk on its own thread. The next read ends the poll, so that a long scan can still be dropped.
const BLOCKING_READS: Duration = Duration::from_millis(10);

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
            let polled = ReadMode::allow_blocking(BLOCKING_READS, || self.0.as_mut().poll(cx));
            sql_types::memory::trim_thread();
            sql_types::stack::trim();
            polled
        })
    }
}

/// Awaits several reads that are to wait for the disk at the same time, each on a thread of its own.
pub async fn concurrent_reads<F: Future>(reads: F) -> F::Output {
    let mut reads = pin!(reads);
    poll_fn(|cx| ReadMode::allow_blocking(Duration::ZERO, || reads.as_mut().poll(cx))).await
}

/// A yield point for work that looked short when it began: on a network thread it lets other connections and timers run.
pub async fn yield_on_network_thread() {
    if Handle::try_current().is_ok_and(|here| here.runtime_flavor() == RuntimeFlavor::CurrentThread) {
        tokio::task::yield_now().await;
    }
}
