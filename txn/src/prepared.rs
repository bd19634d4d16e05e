//! Transactions that outlive their session, for two-phase commit from outside.
//!
//! `Transaction::prepare` takes a transaction away from its session: it keeps its writes, its locks and what
//! it requires, and nobody waits for it. `serialized` is all of that as bytes; whoever stores them can bring the
//! transaction back after a restart with `TxnDb::restore`, before sessions begin. It rolls back as any other, and
//! commits by `commit_detached`: when that fails nothing has changed.
//!
//! In a cluster it belongs to the meta leader, as a session there does: that node restores its row locks at each next leader.
//! Where nodes store different rows, the `state` is stored by tables, so that each part lies with its table. A part may be
//! unavailable after a failover. Its table is `unrestored` until `restore_parts` has it.

mod state;
mod unrestored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use cluster::proto::txn::GetKind;
use storage::Ts;
use storage::engine::Span;

use crate::commit::{check_required, check_span, check_write, validate_reads};
use crate::distributed::{self, get};
use crate::injected::Bug;
use crate::participant::cache::Newest;
use crate::participant::inflight::CommitSlot;
use crate::reserved::{Footprint, SpanSet, span_of};
use crate::session::SessionState;
use crate::transaction::{MayChange, Require, RequiredSpan};
use crate::{Commit, Error, Key, Result, Transaction, TxnDb, TxnOptions};
use state::{SerializedState, damaged};
use txn_buffer::Write;
pub(crate) use unrestored::Unrestored;
pub use unrestored::UnrestoredTables;

impl Transaction {
    /// Takes the transaction away from its session, whose next one may begin. Its savepoints are gone, and it reads no more. It
    /// fails as its commit would, and can only be dropped then. Otherwise its locks keep all that it depends on as it is.
    pub async fn prepare(&mut self) -> Result<()> {
        self.end_prefetch();
        self.end_changes().await?;
        self.take_over_locks().await?;
        self.verify().await?;
        (self.session, self.keeps_locks, self.options) = (None, true, TxnOptions::default());
        self.forget_reading();
        Ok(())
    }

    async fn take_over_locks(&mut self) -> Result<()> {
        let owner = self.db.next_id();
        let locks = &self.db.participant.locks;
        self.locks.iter().for_each(|held| locks.hand_over(&held.key, self.id, owner));
        let session = std::mem::replace(&mut self.id, owner);
        for (key, modes, require) in self.exported.take().map(|exported| exported.locks).unwrap_or_default() {
            self.adopt_lock(key, modes, require);
        }
        let handed_over =
            distributed::locks::hand_over(&self.db, session, owner, self.locks.iter().map(|held| &held.key))?;
        handed_over.await
    }

    /// Drops a prepared transaction, and returns when no node holds its locks any more.
    pub async fn release_detached(mut self) {
        let state = self.session.insert(Arc::<SessionState>::default()).clone();
        drop(self);
        state.await_unlocks().await;
    }

    /// Whether the transaction can have a serialized state: its writes are in memory.
    pub fn can_detach(&self) -> bool {
        self.large.get().is_none()
    }

    /// Whether everything that the transaction depends on is still so.
    async fn verify(&mut self) -> Result<()> {
        let required = self.take_required();
        let find =
            |key: &Key| required.binary_search_by(|(other, _)| other.cmp(key)).map(|at| required[at].1).ok();
        let snapshot = self.options.isolation.keeps_snapshot().then(|| self.statement_ts());
        let writes: Vec<(Key, Write)> = {
            let buffer = self.buffer.read();
            buffer.iter().filter_map(|(key, writes)| Some((key.clone(), writes.last()?.clone()))).collect()
        };
        let keys = Vec::from_iter(writes.iter().map(|(key, _)| key.clone()));
        self.db.unrestored.check_keys(&keys)?;
        for ((key, write), newest) in writes.iter().zip(newest(&self.db, &keys).await?) {
            check_write(key, &newest, write, find(key), snapshot)?;
        }
        let keys = Vec::from_iter(required.iter().map(|(key, _)| key.clone()));
        for ((key, require), newest) in required.iter().zip(newest(&self.db, &keys).await?) {
            check_required(key, &newest, *require)?;
        }
        let is_own =
            |key: &Key| -> Result<bool> { Ok(writes.binary_search_by(|(own, _)| own.cmp(key)).is_ok()) };
        for required in &self.required_spans {
            let now = self.db.backend.next_ts()?;
            self.db.close_span(&required.span, now, None).await?;
            check_span(&self.db, required, now, &is_own).await?;
        }
        // From here on the caller's locks keep new rows out.
        self.required_spans.clear();
        self.required = required;
        self.verify_reads().await
    }

    /// What a SERIALIZABLE transaction has read has not changed, and is `reserved` from now on.
    async fn verify_reads(&mut self) -> Result<()> {
        let Some(reads) = self.reads.take().filter(|_| self.has_writes()) else { return Ok(()) };
        let (keys, spans) = reads.all();
        let read = Vec::from_iter(keys.iter().map(span_of).chain(spans.iter().cloned()));
        self.db.unrestored.check_spans(&read)?;
        self.reserve(read)?;
        let since = self.statement_ts();
        let keys: Vec<_> = keys.into_iter().map(|key| (key, Require::Unchanged(since))).collect();
        let unchanged = |span| RequiredSpan { span, since, may_change: MayChange::Nothing };
        let spans: Vec<_> = spans.into_iter().map(unchanged).collect();
        let now = self.db.backend.next_ts()?;
        let checked = validate_reads(&self.db, &CommitSlot::new(), &keys, &spans, now, &|_| Ok(false)).await;
        checked.map_err(|error| match error {
            Error::WriteConflict { key } => Error::ReadConflict { key },
            other => other,
        })
    }

    fn reserve(&mut self, reads: Vec<Span>) -> Result<()> {
        self.footprint = Some(self.db.reserved.reserve(self.footprint_of(reads))?);
        Ok(())
    }

    fn footprint_of(&self, reads: Vec<Span>) -> Footprint {
        let writes = self.buffer.read().iter().map(|(key, _)| span_of(key)).collect();
        Footprint { reads: SpanSet::new(reads), writes }
    }

    /// Commits a detached transaction, to which more may have been written since its `serialized`. After an error it is as the
    /// serialized state has it, and all the time it has held its locks. `Error::OutcomeUnknown`: it may have happened.
    pub async fn commit_detached(&mut self, serialized: &[u8]) -> Result<Commit> {
        assert!(self.keeps_locks, "a prepared transaction holds its locks until it has committed");
        // A state that an older build has stored may require spans. No lock keeps their rows from being deleted.
        self.required_spans.clear();
        // An attempt under an earlier lease may have been rolled back.
        let floor = self.db.backend.leader().map(|leader| leader.lease().floor());
        let required = Vec::from_iter(self.locks.iter().map(|held| held.require));
        if let Some(until) = floor.max(self.failed_commit) {
            self.accept_own_rollback(until);
        }
        let outcome = self.commit_before_unlock().await;
        if outcome.is_err() {
            self.forget_spill_area();
            self.refill(SerializedState::read(serialized)?);
            self.locks.iter_mut().zip(required).for_each(|(held, require)| held.require = require);
        }
        if outcome.as_ref().is_err_and(Error::passes) {
            self.failed_commit = Some(self.db.backend.next_ts()?);
        }
        outcome
    }

    /// The rollback of a parallel commit writes the old rows again, at the commit's timestamp. The next attempt must not take them
    /// for changes by others, whom its locks have kept away.
    fn accept_own_rollback(&mut self, until: Ts) {
        let written = BTreeSet::from_iter(self.buffer.read().iter().map(|(key, _)| key.clone()));
        let locked = self.locks.iter_mut().filter_map(|held| Some((&held.key, held.require.as_mut()?)));
        for (key, require) in self.required.iter_mut().map(|(key, require)| (&*key, require)).chain(locked) {
            if let Require::Unchanged(since) = require
                && written.contains(key)
            {
                *since = until.max(*since);
            }
        }
    }

    fn refill(&mut self, serialized: SerializedState) {
        self.buffer = Arc::default();
        for (key, write) in serialized.writes {
            self.restore_write(key, write);
        }
        (self.required, self.required_spans) = (serialized.required, serialized.required_spans);
    }

    /// What has to be stored to bring a detached transaction back.
    pub fn serialize(&self) -> Vec<u8> {
        SerializedState::of(self).write()
    }

    /// The same in parts: one for `TxnDb::restore` that has no key or row of a user's table, and one for each table, by its storage id.
    pub fn serialize_by_table(&self) -> (Vec<u8>, BTreeMap<u64, Vec<u8>>) {
        let mut parts = SerializedState::of(self).by_table(self.db.ranges());
        let rest = parts.remove(&None).unwrap_or_default().write();
        (rest, parts.into_iter().filter_map(|(table, part)| Some((table?, part.write()))).collect())
    }

    /// Adds the tables' parts to what `TxnDb::restore` has made. Once sessions have begun, those tables must have been `unrestored`.
    pub fn restore_parts(&mut self, parts: &[Vec<u8>]) -> Result<()> {
        let (mut whole, known) = (SerializedState::of(self), self.locks.len());
        for part in parts {
            whole.add(SerializedState::read(part)?);
        }
        for (key, modes, require) in whole.locks.split_off(known) {
            self.adopt_lock(key, modes, require);
        }
        let reads = whole.reads.take();
        self.refill(whole);
        if let Some(reads) = reads {
            let new = self.footprint_of(reads);
            self.footprint = Some(self.db.reserved.replace(self.footprint.as_ref(), new));
        }
        Ok(())
    }
}

/// The newest versions of some keys, with an empty row in place of each row.
async fn newest(db: &Arc<TxnDb>, keys: &[Key]) -> Result<Vec<Newest>> {
    if db.peers.has_remote_ranges() {
        return get::at_leaders(db, keys, db.backend.next_ts()?, GetKind::Presence).await;
    }
    let mut versions = vec![];
    for key in keys {
        let newest = db.read_newest(key).await?;
        versions.push(Newest { row: newest.row.as_ref().map(|_| Bytes::new()), ..newest });
    }
    Ok(versions)
}

impl TxnDb {
    /// Brings a detached transaction back from its serialized state. Must be called before sessions begin: its locks are taken
    /// without waiting.
    pub fn restore(self: &Arc<Self>, serialized: &[u8]) -> Result<Transaction> {
        let mut serialized = SerializedState::read(serialized)?;
        let mut txn = self.begin(TxnOptions::default());
        txn.keeps_locks = true;
        // What it requires was seen before the restart; nothing that happened since has been collected.
        txn.gc_pin_at(self.gc_safe_point());
        for (key, modes, require) in std::mem::take(&mut serialized.locks) {
            if require.is_none() && self.participant.injected.has(Bug::RestoredWithoutTables) {
                continue;
            }
            if !txn.restore_lock(key, modes, require) {
                return Err(damaged());
            }
        }
        let reads = serialized.reads.take();
        txn.refill(serialized);
        if let Some(reads) = reads {
            txn.reserve(reads)?;
        }
        Ok(txn)
    }
}

#[cfg(test)]
mod tests;
