//! A handler that another thread can drop at once.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use parking_lot::Mutex;

/// A handler that waits. Aborting its task would drop it only some time later, after requests that were sent behind the cancel.
pub(super) struct Running {
    work: Mutex<Option<BoxFuture<'static, Bytes>>>,
    task: AtomicWaker,
}

impl Running {
    pub(super) fn new(work: BoxFuture<'static, Bytes>) -> Arc<Running> {
        Arc::new(Running { work: Mutex::new(Some(work)), task: AtomicWaker::new() })
    }

    /// `None`: it was cancelled.
    pub(super) async fn finish(&self) -> Option<Bytes> {
        poll_fn(|context| {
            self.task.register(context.waker());
            let mut slot = self.work.lock();
            let Some(work) = slot.as_mut() else { return Poll::Ready(None) };
            let body = futures::ready!(work.as_mut().poll(context));
            *slot = None;
            Poll::Ready(Some(body))
        })
        .await
    }

    /// The handler is dropped when this returns.
    pub(super) fn cancel(&self) {
        *self.work.lock() = None;
        self.task.wake();
    }
}
