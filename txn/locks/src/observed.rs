//! A session's current wait for a lock, for the threads that report on sessions. A lock that is granted at once costs nothing here.

use std::pin::Pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use txn_keys::Key;

/// A request that is not granted yet: others hold the lock, or the node that has it has not answered.
#[derive(Clone, Debug)]
pub struct LockWait {
    pub key: Key,
    pub since: Instant,
}

#[derive(Debug, Default)]
pub struct LockWaits(Mutex<Waits>);

#[derive(Debug, Default)]
struct Waits {
    current: Option<LockWait>,
    ended: Duration,
}

struct WaitGuard<'w>(&'w LockWaits);

impl LockWaits {
    pub fn current(&self) -> Option<LockWait> {
        self.0.lock().current.clone()
    }

    /// The time of all waits that have ended.
    pub fn total(&self) -> Duration {
        self.0.lock().ended
    }

    fn begin(&self, key: &Key) -> WaitGuard<'_> {
        self.0.lock().current = Some(LockWait { key: key.clone(), since: Instant::now() });
        WaitGuard(self)
    }
}

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        let mut waits = self.0.0.lock();
        if let Some(wait) = waits.current.take() {
            waits.ended += wait.since.elapsed();
        }
    }
}

/// Shows the `request` for a key in `waits` from the moment at which it first has to wait.
pub fn observed<F: Future>(
    waits: Option<&LockWaits>,
    key: &Key,
    mut request: Pin<&mut F>,
) -> impl Future<Output = F::Output> {
    let mut guard = None;
    std::future::poll_fn(move |cx| {
        let polled = request.as_mut().poll(cx);
        if polled.is_pending() && guard.is_none() {
            guard = waits.map(|waits| waits.begin(key));
        }
        polled
    })
}
