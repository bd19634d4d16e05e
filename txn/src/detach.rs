//! Work that has to end although nobody waits for it any more.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt;
use futures::future::BoxFuture;

/// Runs `rest` to its end, on a task or, without a runtime, on a thread of its own.
pub(crate) fn detach(rest: impl Future<Output = ()> + Send + 'static) {
    match tokio::runtime::Handle::try_current() {
        Ok(runtime) => drop(runtime.spawn(rest)),
        Err(_) => drop(std::thread::spawn(move || futures::executor::block_on(rest))),
    }
}

/// A future that goes on by itself when it is dropped before its end. For a commit and whatever has to happen in
/// memory because of it: both are one piece of work, which a cancel or a client that has left cannot end half-way.
///
/// It begins when it is polled first, and what it holds is held until its end, whoever has gone.
#[must_use = "nothing happens before it is awaited"]
pub struct Uncancellable<T: Send + 'static>(Option<BoxFuture<'static, T>>);

impl<T: Send + 'static> Uncancellable<T> {
    pub fn new(work: impl Future<Output = T> + Send + 'static) -> Uncancellable<T> {
        Uncancellable(Some(work.boxed()))
    }
}

impl<T: Send + 'static> Future for Uncancellable<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let work = self.0.as_mut().expect("not polled after its end");
        let result = futures::ready!(work.poll_unpin(context));
        self.0 = None;
        Poll::Ready(result)
    }
}

impl<T: Send + 'static> Drop for Uncancellable<T> {
    fn drop(&mut self) {
        if let Some(work) = self.0.take() {
            detach(work.map(drop));
        }
    }
}
