//! Driving a future from outside its task: a handler that another thread can drop at once, and a caller that blocks.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;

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

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// As [`block_on`], for a call that may last through a failover. The other tasks of this thread move on if the runtime lets them.
#[expect(clippy::disallowed_methods, reason = "only on a multi-thread runtime, whose other tasks must go on")]
pub fn block_in_place<T>(future: impl Future<Output = T>) -> T {
    use tokio::runtime::{Handle, RuntimeFlavor};
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(|| block_on(future)),
        _ => block_on(future),
    }
}

/// Blocks on a future that waits only for calls. Unlike the executors of tokio and futures, it may run inside one of them.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    // Tokio's channels would otherwise wait for the blocked task to yield once its budget is spent.
    let mut future = pin!(tokio::task::unconstrained(future));
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => std::thread::park(),
        }
    }
}
