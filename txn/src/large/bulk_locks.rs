//! Bulk locks: they protect the keys of a load in transit to its spill area.
//!
//! A load does not lock its new keys individually. It publishes a sorted run of them, a *bulk lock*, and then searches for
//! holders in the lock table, in other spill areas and in older bulk locks. It waits for these holders before it checks that
//! the keys are free. A transaction that locks a row takes the row lock first, then checks spill areas and bulk locks, and on a
//! conflict releases the lock before waiting (`crate::transaction`). So one of two competing transactions sees the other, and
//! neither waits for a transaction that is only a waiter.
//!
//! A bulk lock ends when its run lies in the spill area, which then represents the locks.

use std::sync::Arc;
use std::time::Duration;

use super::{Large, spill_area};
use crate::bulk::Run;
use crate::db::off_thread;
use crate::distributed::large::RemoteBulkLock;
use crate::lock::wait::{await_end, within};
use crate::lock::{LockMode, Modes};
use crate::participant::RANGE;
use crate::{Key, Result, TxnDb, key};

/// A published run; taken back when dropped.
pub(crate) struct BulkLock {
    large: Arc<Large>,
    number: u64,
    run: Arc<Run>,
    /// At a gateway: the one that others meet.
    remote: Option<RemoteBulkLock>,
}

impl BulkLock {
    pub(crate) fn publish(db: &TxnDb, large: &Arc<Large>, run: Arc<Run>) -> BulkLock {
        // Under the lock: whoever gets a higher number sees this one.
        let mut last_bulk_lock = db.participant.large.last_bulk_lock.lock();
        *last_bulk_lock += 1;
        large.bulk_locks.write().push((*last_bulk_lock, run.clone()));
        let remote = RemoteBulkLock::new(db, large, *last_bulk_lock);
        BulkLock { large: large.clone(), number: *last_bulk_lock, run, remote }
    }

    pub(crate) fn run(&self) -> &Run {
        &self.run
    }

    /// Releases the bulk lock; the run's memory, if nobody is looking at it.
    pub(crate) fn end(self) -> Option<Run> {
        let run = self.run.clone();
        drop(self);
        Arc::into_inner(run)
    }

    /// Waits for everybody who held one of the keys before the bulk lock.
    pub(crate) async fn settle(&self, db: &Arc<TxnDb>, timeout: Option<Duration>) -> Result<()> {
        if let Some(remote) = &self.remote {
            return within(timeout, &Key::default(), remote.settle(&self.run)).await?;
        }
        let (locks, owner) = (&db.participant.locks, self.large.owner);
        let update = Modes::from(LockMode::Update);
        for key in locks.held_by_others(owner, |key| self.run.makes(key)) {
            for watched in locks.watch(&key, update, owner) {
                await_end(locks, owner, &key, watched, timeout).await?;
            }
        }
        for other in db.participant.large.open_but(owner) {
            while let Some(key) = self.shared_with(db, &other).await? {
                db.await_large(owner, &other, &key, update, timeout).await?;
            }
        }
        Ok(())
    }

    /// A key that another transaction has in its spill area, or has bulk-locked before.
    async fn shared_with(&self, db: &Arc<TxnDb>, other: &Arc<Large>) -> Result<Option<Key>> {
        if other.slot.is_done() {
            return Ok(None);
        }
        let bulk_locks: Vec<Arc<Run>> = {
            let bulk_locks = other.bulk_locks.read();
            bulk_locks
                .iter()
                .filter(|(number, _)| *number < self.number)
                .map(|(_, run)| run.clone())
                .collect()
        };
        let (db, other, run) = (db.clone(), other.clone(), self.run.clone());
        off_thread(move || {
            for index in run.indexes() {
                let is_locked = |key: &&[u8]| bulk_locks.iter().any(|bulk_lock| bulk_lock.makes(key));
                if let Some(key) = run.new_keys(index).find(is_locked) {
                    return Ok(Some(Key::copy_from_slice(key)));
                }
                if let Some(key) = first_in_spill_area(&db, &other, &run, index)? {
                    return Ok(Some(key));
                }
            }
            Ok(None)
        })
        .await
    }
}

impl Drop for BulkLock {
    fn drop(&mut self) {
        self.large.bulk_locks.write().retain(|(number, _)| *number != self.number);
        self.large.note_release();
    }
}

/// The first new key of an index that another transaction has written.
fn first_in_spill_area(db: &TxnDb, other: &Large, run: &Run, index: usize) -> Result<Option<Key>> {
    let Some(first) = run.new_keys(index).next() else { return Ok(None) };
    let spans = other.spans();
    let Some(span) = spans.iter().find(|span| key::index_prefix(&span.lo) == key::index_prefix(first)) else {
        return Ok(None);
    };
    let mut entries = spill_area::Search::open(&db.backend.snapshot(), RANGE, other.id)?;
    for key in run.new_keys(index).filter(|key| span.contains(key)) {
        if entries.has(key)? && !other.held(db, key)?.is_none() {
            return Ok(Some(Key::copy_from_slice(key)));
        }
    }
    Ok(None)
}

impl Large {
    /// Whether a run in transit to the spill area makes the key.
    pub(super) fn bulk_locks(&self, key: &[u8]) -> bool {
        self.bulk_locks.read().iter().any(|(_, run)| run.makes(key))
    }
}
