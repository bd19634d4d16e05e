//! Waits that block their thread, for callers that cannot await.
//!
//! A statement ends an awaited call by dropping it. It cannot drop a blocked one, so such a wait for another node asks now and then
//! whether the statement of its thread has been cancelled.

use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, RuntimeFlavor};

/// A wait asks this often, and not before this time has passed, so a call that is answered promptly is never interrupted.
const INTERRUPT_POLL: Duration = Duration::from_millis(50);

static IS_INTERRUPTED: OnceLock<fn() -> bool> = OnceLock::new();

/// The statement that the thread works for has been cancelled, or has timed out. The request may or may not have been handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interrupted;

/// Names the function that tells whether the statement of the calling thread has to end. Only the first call counts.
pub fn interrupt_waits_when(is_interrupted: fn() -> bool) {
    IS_INTERRUPTED.get_or_init(|| is_interrupted);
}

pub(crate) fn is_interrupted() -> bool {
    IS_INTERRUPTED.get().is_some_and(|is_interrupted| is_interrupted())
}

/// As `wait_for_node`, for a call that may last through a failover. The other tasks of this thread move on if the runtime lets them.
#[expect(clippy::disallowed_methods, reason = "only on a multi-thread runtime, whose other tasks must go on")]
pub fn block_in_place<T>(future: impl Future<Output = T>) -> Result<T, Interrupted> {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(|| wait_for_node(future)),
        _ => wait_for_node(future),
    }
}

/// As [`block_on`], until the thread's statement has to end. The future is dropped then.
pub(crate) fn wait_for_node<T>(future: impl Future<Output = T>) -> Result<T, Interrupted> {
    let began = Instant::now();
    poll_until_ready(pin!(future), || {
        if began.elapsed() >= INTERRUPT_POLL && is_interrupted() {
            return Err(Interrupted);
        }
        std::thread::park_timeout(INTERRUPT_POLL);
        Ok(())
    })
}

/// As `wait_for_node`, but it returns `None` at its first look after `limit`.
pub(crate) fn wait_within<T>(
    limit: Duration,
    future: impl Future<Output = T>,
) -> Result<Option<T>, Interrupted> {
    let (began, mut future) = (Instant::now(), pin!(future));
    wait_for_node(std::future::poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Pending if began.elapsed() >= limit => Poll::Ready(None),
        polled => polled.map(Some),
    }))
}

/// Blocks on a future that waits only for calls. Unlike the executors of tokio and futures, it may run inside one of them.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let Ok(output) = poll_until_ready(pin!(future), || {
        std::thread::park();
        Ok::<(), std::convert::Infallible>(())
    });
    output
}

fn poll_until_ready<T, E>(
    future: Pin<&mut impl Future<Output = T>>,
    park: impl Fn() -> Result<(), E>,
) -> Result<T, E> {
    // Tokio's channels would otherwise wait for the blocked task to yield once its budget is spent.
    let mut future = pin!(tokio::task::unconstrained(future));
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return Ok(output),
            Poll::Pending => park()?,
        }
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
