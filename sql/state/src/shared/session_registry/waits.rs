//! The parts of a session's activity that change too often to take its lock.

use super::SessionHandle;
use crate::shared::WaitEvent;
use crate::shared::activity::{Activity, BackendState};
use sql_types::types::now;
use std::sync::atomic::{AtomicI64, AtomicU8, AtomicU64, Ordering::Acquire, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use txn::{LockWait, LockWaits};

#[derive(Default)]
pub(super) struct Progress {
    /// A position in `WaitEvent::ALL` plus 1; 0: none.
    wait: AtomicU8,
    query_id: AtomicI64,
    locks: OnceLock<Arc<LockWaits>>,
    xid: OnceLock<Arc<AtomicU64>>,
}

/// Shows a wait until it is dropped.
pub struct ShownWait<'s>(&'s Progress);

impl Drop for ShownWait<'_> {
    fn drop(&mut self) {
        self.0.wait.store(0, Relaxed);
    }
}

impl SessionHandle {
    pub fn show_wait(&self, event: WaitEvent) -> ShownWait<'_> {
        self.progress.wait.store(event as u8 + 1, Relaxed);
        ShownWait(&self.progress)
    }

    /// 0: none.
    pub fn show_query_id(&self, id: i64) {
        self.progress.query_id.store(id, Relaxed);
    }

    pub fn query_id(&self) -> i64 {
        self.progress.query_id.load(Relaxed)
    }

    /// Only the first call counts.
    pub fn show_lock_waits(&self, waits: &Arc<LockWaits>) {
        self.progress.locks.get_or_init(|| waits.clone());
    }

    /// Only the first call counts.
    pub fn show_xid(&self, xid: &Arc<AtomicU64>) {
        self.progress.xid.get_or_init(|| xid.clone());
    }

    pub fn lock_wait(&self) -> Option<LockWait> {
        self.progress.locks.get()?.current()
    }

    pub fn current_activity(&self) -> Activity {
        let activity = self.activity.lock().clone();
        let lock_wait = self.lock_wait();
        let shown = usize::from(self.progress.wait.load(Relaxed)).checked_sub(1);
        let wait = match (&lock_wait, shown) {
            _ if activity.is_queued => Some(WaitEvent::Admission),
            (Some(wait), _) => Some(WaitEvent::of_lock(wait)),
            (None, Some(shown)) => WaitEvent::ALL.get(shown).copied(),
            (None, None) => (activity.state != BackendState::Active).then_some(WaitEvent::ClientRead),
        };
        let lock_wait_start = lock_wait.map(|wait| now() - wait.since.elapsed().as_micros() as i64);
        let xid = self.progress.xid.get().map(|xid| xid.load(Acquire)).filter(|xid| *xid != 0);
        Activity { xid, wait, lock_wait_start, query_id: self.query_id(), ..activity }
    }
}
