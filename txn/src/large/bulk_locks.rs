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

use txn_buffer::run::Run;

use super::Large;
use crate::db::off_thread;
use crate::distributed::large::bulk_locks as remote;
use crate::lock::wait::{await_end, within};
use crate::lock::{LockMode, Modes};
use crate::{Error, Key, Result, TxnDb};

/// A run that is locked on all nodes that have to know, until this is dropped.
pub(crate) struct BulkLock {
    db: Arc<TxnDb>,
    pub(crate) large: Arc<Large>,
    /// Names it among those of its owner's node.
    pub(crate) id: u64,
    pub(crate) run: Arc<Run>,
}

/// The keys of a bulk lock that one node knows of.
pub(super) struct Published {
    id: u64,
    /// Orders the bulk locks of this node.
    number: u64,
    run: Arc<Run>,
}

impl BulkLock {
    /// Waits for everybody who holds one of the new keys of a sorted run.
    pub(crate) async fn acquire(
        db: &Arc<TxnDb>,
        large: &Arc<Large>,
        run: Arc<Run>,
        timeout: Option<Duration>,
    ) -> Result<BulkLock> {
        loop {
            let generation = db.peers.generation();
            let id = next_number(&mut db.participant.large.last_bulk_lock.lock());
            let lock = BulkLock { db: db.clone(), large: large.clone(), id, run: run.clone() };
            let settled = match db.peers.is_spread() {
                true => {
                    within(timeout, &Key::default(), Box::pin(remote::settle(db, &lock, generation))).await?
                }
                false => settle(db, large, id, &run, timeout).await,
            };
            match settled {
                Ok(()) if db.peers.generation() == generation => return Ok(lock),
                Ok(()) | Err(Error::NotLeader) => drop(lock),
                Err(error) => return Err(error),
            }
            db.await_leader().await?;
        }
    }
}

impl Drop for BulkLock {
    fn drop(&mut self) {
        self.large.end_bulk_lock(self.id);
        remote::release(&self.db, &self.large, self.id);
    }
}

fn next_number(last: &mut u64) -> u64 {
    *last += 1;
    *last
}

/// Publishes a run on this node, and waits for everybody who has held one of its keys here before.
pub(crate) async fn settle(
    db: &Arc<TxnDb>,
    large: &Large,
    id: u64,
    run: &Arc<Run>,
    timeout: Option<Duration>,
) -> Result<()> {
    let number = {
        // Under the lock: whoever gets a higher number sees this one.
        let mut last = db.participant.large.last_bulk_lock.lock();
        let number = next_number(&mut last);
        large.bulk_locks.write().push(Published { id, number, run: run.clone() });
        number
    };
    let (locks, update) = (&db.participant.locks, Modes::from(LockMode::Update));
    for key in locks.held_by_others(large.owner, |key| run.makes(key)) {
        for watched in locks.watch(&key, update, large.owner) {
            await_end(locks, large.owner, &key, watched, timeout).await?;
        }
    }
    for other in db.participant.large.open_but(large.owner) {
        while let Some(key) = shared_with(db, &other, run, number).await? {
            db.await_large(large.owner, &other, &key, update, timeout).await?;
        }
    }
    Ok(())
}

/// A key that another transaction has in its spill area, or has bulk-locked before.
async fn shared_with(
    db: &Arc<TxnDb>,
    other: &Arc<Large>,
    run: &Arc<Run>,
    number: u64,
) -> Result<Option<Key>> {
    if other.slot.is_done() {
        return Ok(None);
    }
    let earlier = Vec::from_iter(
        other.bulk_locks.read().iter().filter(|it| it.number < number).map(|it| it.run.clone()),
    );
    let (db, other, run) = (db.clone(), other.clone(), run.clone());
    off_thread(move || {
        for index in run.indexes() {
            if let Some(key) = run.new_keys(index).find(|key| earlier.iter().any(|locked| locked.makes(key)))
            {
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

/// The first new key of an index that this node leads, and that another transaction has written.
fn first_in_spill_area(db: &TxnDb, other: &Large, run: &Run, index: usize) -> Result<Option<Key>> {
    let Some(first) = run.new_keys(index).next() else { return Ok(None) };
    let index_span = txn_keys::span_of_prefix(txn_keys::index_prefix(first));
    let (snapshot, mut keys) = (db.backend.snapshot(), run.new_keys(index).peekable());
    for span in other.spans().iter().filter(|span| span.meets(&index_span)) {
        let mut entries = other.writes().search(&snapshot, span)?;
        while let Some(key) = keys.next_if(|key| **key < span.hi[..]) {
            if span.contains(key)
                && db.leads_key(key)
                && entries.has(key)?
                && !other.spilled_locks(&snapshot, key)?.is_none()
            {
                return Ok(Some(Key::copy_from_slice(key)));
            }
        }
    }
    Ok(None)
}

impl Large {
    /// Whether a run in transit to the spill area makes the key.
    pub(super) fn bulk_locks(&self, key: &[u8]) -> bool {
        self.bulk_locks.read().iter().any(|it| it.run.makes(key))
    }

    pub(crate) fn bulk_locked_runs(&self) -> Vec<(u64, Arc<Run>)> {
        self.bulk_locks.read().iter().map(|it| (it.id, it.run.clone())).collect()
    }

    /// It was granted by an earlier leader, and so before all that this node publishes.
    pub(crate) fn restore_bulk_lock(&self, id: u64, run: Arc<Run>) {
        self.bulk_locks.write().push(Published { id, number: 0, run });
    }

    pub(crate) fn end_bulk_lock(&self, id: u64) {
        self.bulk_locks.write().retain(|it| it.id != id);
        self.note_release();
    }
}
