//! Work that must complete even if its caller is cancelled.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt;
use futures::future::BoxFuture;

/// Runs `rest` to its end, on a task or, without a runtime, on a thread of its own.
pub(crate) fn detach(rest: impl Future<Output = ()> + Send + 'static) {
    #[cfg(test)]
    if let Some(simulated) = simulator::tasks::Runtime::current() {
        return simulated.spawn(rest.boxed());
    }
    match tokio::runtime::Handle::try_current() {
        Ok(runtime) => drop(runtime.spawn(rest)),
        Err(_) => drop(std::thread::spawn(move || futures::executor::block_on(rest))),
    }
}

/// A future that continues in the background when it is dropped early. It wraps a commit together with its in-memory effects,
/// so that a cancellation or a disconnect cannot separate them.
///
/// The work starts at the first poll and holds its resources until it completes.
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

/// Lets the caller poll its other futures, and a handler go on as a task of its own.
pub(crate) async fn yield_once() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
