//! The handle that sql holds: reads, buffered writes, savepoints, the end. `locks` takes and gives back those of
//! rows and tables, `required` keeps what has to hold at the commit, `spilled_locks` says what of them a spill takes along; `snapshot`: reading at another one than now;
//! `tag`: what its versions are marked with; `prefetch`: locks of other nodes' rows, in batches.

mod locks;
mod prefetch;
mod required;
mod snapshot;
mod spilled_locks;
mod tag;

pub use locks::Locked;
pub use prefetch::MAX_PREFETCH;
pub(crate) use required::{MayChange, Require, RequiredSpan};
pub(crate) use spilled_locks::Hold;

use crate::reserved::Footprint;
pub(crate) use locks::HeldLock;

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::RwLock;
use storage::Ts;
use storage::mvcc::TxnTag;
use txn_buffer::{Buffer, Position, Write};

use crate::change_log::{ChangeList, ListSavepoint};
use crate::commit::{self, Commit};
use crate::db::disk_read;
use crate::distributed::{self, Exported};
use crate::injected::Bug;
use crate::large::in_place::NewStorage;
use crate::large::{Large, spill};
use crate::lock::TxnId;
use crate::memory::Share;
use crate::pins::Pin;
use crate::reads::ReadSet;
use crate::session::SessionState;
use crate::view::Overlay;
use crate::{Access, Error, Isolation, Key, Lookup, ReadView, Result, Span, TxnDb, TxnOptions};

/// Bytes that a required read takes, with its key.
const REQUIRED_BYTES: usize = 128;
/// The same for a lock, here and in the lock table.
const LOCK_BYTES: usize = 240;
/// Locks between two reports to the account of open transactions.
const LOCKS_NOTED: usize = 1024;

/// The newest state of a key: committed, or written by the transaction itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Latest {
    pub row: Option<Bytes>,
    /// Where the row comes from.
    pub source: LatestSource,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LatestSource {
    /// The transaction wrote it.
    Own,
    /// A version committed at this timestamp (`Ts::ZERO`: there never was one): what to hand to
    /// `Transaction::require`.
    Committed(Ts),
}

/// A savepoint of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SavepointId(u64);

struct Savepoint {
    id: SavepointId,
    at: Position,
    locks: usize,
    new_storages: usize,
    changes: Option<Box<ListSavepoint>>,
}

/// What a statement sees: a snapshot, and what the transaction had written by then.
pub struct Statement {
    pin: Pin,
    limit: Position,
}

/// A transaction. Dropping it rolls it back. Nothing it writes is seen by others before `commit`.
pub struct Transaction {
    pub(crate) db: Arc<TxnDb>,
    pub(crate) id: TxnId,
    pub(crate) options: TxnOptions,
    pub(crate) buffer: Arc<RwLock<Buffer>>,
    /// What it has logged, until the list ends.
    pub(crate) changes: Option<Box<ChangeList>>,
    pub(crate) locks: Vec<HeldLock>,
    /// Some lock may have the version of its row (`locked_version`).
    has_kept_versions: bool,
    prefetch: Option<Box<prefetch::Prefetch>>,
    /// Required reads beside the locks: they survive a rollback to a savepoint, since the client has seen what they represent.
    pub(crate) required: Vec<(Key, Require)>,
    pub(crate) required_spans: Vec<RequiredSpan>,
    /// Where the writes are that the buffer could not hold. Views share it: a statement may spill while it
    /// reads.
    pub(crate) large: Arc<OnceLock<Arc<Large>>>,
    pub(crate) new_storages: Vec<NewStorage>,
    /// The record of the large transaction is in flight: dropping the handle gives nothing up any more.
    pub(crate) decided: bool,
    /// Keeps what has happened since the first required read: a key that was deleted and collected would
    /// pass for one that never changed.
    gc_pin: Option<Pin>,
    memory: Share,
    /// From many locks on: most transactions have few.
    memory_of_locks: Option<Share>,
    /// Locks stay in memory whatever moves to the spill area: those of a prepared transaction, which must not lose them.
    pub(crate) keeps_locks: bool,
    /// The failed attempts to commit a prepared transaction lie below this timestamp.
    pub(crate) failed_commit: Option<Ts>,
    /// What a SERIALIZABLE transaction has read.
    pub(crate) reads: Option<Arc<ReadSet>>,
    /// The same, once it is prepared.
    pub(crate) footprint: Option<Arc<Footprint>>,

    /// Of a transaction that goes from a gateway to the meta leader.
    pub(crate) exported: Option<Box<Exported>>,
    pub(crate) session: Option<Arc<SessionState>>,
    statement: Option<Statement>,
    savepoints: Vec<Savepoint>,
    next_savepoint: u64,
    has_writes: bool,
    tag: OnceLock<TxnTag>,
}

impl Transaction {
    pub(crate) fn new(db: Arc<TxnDb>, id: TxnId, options: TxnOptions) -> Transaction {
        let memory = db.participant.memory.share();
        Transaction {
            gc_pin: None,
            memory,
            memory_of_locks: None,
            keeps_locks: false,
            failed_commit: None,
            db,
            id,
            options,
            buffer: Arc::default(),
            changes: None,
            locks: Vec::new(),
            has_kept_versions: false,
            prefetch: None,
            required: Vec::new(),
            required_spans: Vec::new(),
            large: Arc::default(),
            new_storages: Vec::new(),
            decided: false,
            reads: None,
            footprint: None,

            exported: None,
            session: None,
            statement: None,
            savepoints: Vec::new(),
            next_savepoint: 0,
            has_writes: false,
            tag: OnceLock::new(),
        }
    }

    /// Represents the transaction where PostgreSQL shows a transaction number.
    pub fn number(&self) -> u32 {
        self.id.0 as u32
    }

    pub fn isolation(&self) -> Isolation {
        self.options.isolation
    }

    pub fn access(&self) -> Access {
        self.options.access
    }

    /// From now on the transaction is read only or not; writes that are buffered already stay.
    pub fn set_access(&mut self, access: Access) {
        // Earlier writes still have to commit, with their reads validated.
        self.options.access = if self.has_writes() { Access::ReadWrite } else { access };
    }

    /// The isolation level, as long as no statement has begun: afterwards nothing changes.
    pub fn set_isolation(&mut self, isolation: Isolation) {
        if self.statement.is_none() {
            self.options.isolation = isolation;
        }
    }

    /// Begins a statement: READ COMMITTED takes a new snapshot, the levels above their only one at the
    /// first call. Writes of earlier statements become visible to `view`.
    pub fn start_statement(&mut self) -> Ts {
        self.end_earlier_prefetch();
        let limit = self.freeze();
        let ts = match (&self.statement, self.options.isolation) {
            (Some(statement), level) if level.keeps_snapshot() && !self.injected(Bug::SnapshotMoves) => {
                statement.pin.ts()
            }
            _ => self.db.snapshot_ts(),
        };
        // What only reads is consistent at its snapshot, whatever happens later.
        if self.options.isolation == Isolation::Serializable && self.options.access == Access::ReadWrite {
            self.reads.get_or_insert_default();
        }
        match &mut self.statement {
            Some(statement) if statement.pin.ts() == ts => statement.limit = limit,
            statement => *statement = Some(Statement { pin: self.db.pins.pin(ts), limit }),
        }
        ts
    }

    /// Makes the writes of the running statement visible to `view`, at the same snapshot.
    pub fn advance_statement(&mut self) {
        self.end_prefetch();
        let limit = self.freeze();
        if let Some(statement) = &mut self.statement {
            statement.limit = limit;
        }
    }

    /// The running statement, for `resume_statement` after others that run inside of it.
    pub fn running_statement(&self) -> Option<Statement> {
        let running = self.statement.as_ref()?;
        Some(Statement { pin: self.db.pins.pin(running.pin.ts()), limit: running.limit })
    }

    /// Goes on with a statement when those inside of it have ended.
    pub fn resume_statement(&mut self, statement: Statement) {
        self.statement = Some(statement);
    }

    /// The snapshot of the running statement.
    pub fn statement_ts(&self) -> Ts {
        self.statement.as_ref().map_or_else(|| self.db.snapshot_ts(), |statement| statement.pin.ts())
    }

    /// What the running statement sees: its snapshot, and own writes of earlier statements.
    pub fn view(&self) -> ReadView {
        let limit = self.statement.as_ref().map_or(Position(0), |statement| statement.limit);
        self.view_at(self.statement_ts(), limit).recorded(self.reads.clone())
    }

    /// As `TxnDb::read_cached`, with what the running statement sees of the transaction's own writes.
    pub fn read_cached<R>(&self, key: &[u8], mut read: impl FnMut(&[u8]) -> R) -> Lookup<R> {
        let limit = self.statement.as_ref().map_or(Position(0), |statement| statement.limit);
        if limit > Position(0) {
            if let Some(write) = self.buffer.read().get(key, limit) {
                return write.row.as_ref().map_or(Lookup::Absent, |row| Lookup::Found(read(row)));
            }
            if self.large.get().is_some_and(|large| large.may_have_written(key)) {
                return Lookup::Wait;
            }
        }
        if let Some(reads) = &self.reads {
            reads.add_key(key);
        }
        match self.db.read_cached(key, self.statement_ts(), &mut read) {
            Lookup::Wait => {
                match self.stable_version(key).filter(|newest| newest.ts <= self.statement_ts()) {
                    Some(newest) => {
                        newest.row.as_deref().map_or(Lookup::Absent, |row| Lookup::Found(read(row)))
                    }
                    None => Lookup::Wait,
                }
            }
            found => found,
        }
    }

    /// The running statement's snapshot with every own write up to this call.
    pub fn view_with_own_writes_now(&self) -> ReadView {
        self.view_at(self.statement_ts(), self.freeze()).recorded(self.reads.clone())
    }

    /// A fresh snapshot with every own write up to this call: what probes of constraints read, at
    /// any isolation level.
    pub fn fresh_view(&self) -> ReadView {
        self.view_at(self.db.snapshot_ts(), self.freeze())
    }

    /// Buffers a row. A key that is read or locked first is validated at commit.
    pub fn put(&mut self, key: Key, row: Bytes) {
        self.has_writes = true;
        self.buffer.write().put(key, row);
    }

    /// Buffers a row under a key that nobody else can write without writing another key that this transaction
    /// validates: a row under an id made for it, an entry of an index that belongs to such a row. The commit
    /// saves the look at what is there.
    pub fn put_own(&mut self, key: Key, row: Bytes) {
        self.has_writes = true;
        self.buffer.write().put_own(key, row);
    }

    /// Buffers the deletion of a row.
    pub fn delete(&mut self, key: Key) {
        self.has_writes = true;
        self.buffer.write().delete(key);
    }

    /// Buffers the deletion of a key as `put_own` writes one: whoever writes it meanwhile leaves it as it was.
    pub fn delete_own(&mut self, key: Key) {
        self.has_writes = true;
        self.buffer.write().delete_own(key);
    }

    /// The row under a key that was deleted just now went to another key: whoever waits for it finds it there.
    pub fn moved(&mut self, key: Key, to: Key) {
        self.buffer.write().moved(key, to);
    }

    /// Buffers a row whose key must not exist when the transaction commits: it fails with
    /// `Error::DuplicateKey` and the tag `constraint` otherwise.
    pub fn insert(&mut self, key: Key, row: Bytes, constraint: u32) {
        self.has_writes = true;
        self.buffer.write().insert(key, row, constraint);
    }

    /// The newest state of a key, whatever the snapshot: own writes up to now, else committed.
    pub async fn get_latest(&self, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.latest(key).await?.row)
    }

    /// As `get_latest`, with where it comes from.
    pub async fn latest(&self, key: &[u8]) -> Result<Latest> {
        if let Some(own) = self.written(key).await? {
            return Ok(own);
        }
        let newest = match self.prefetched(key).or_else(|| self.stable_version(key)) {
            Some(newest) => newest.clone(),
            None => self.db.read_newest(key).await?,
        };
        Ok(Latest { row: newest.row, source: LatestSource::Committed(newest.ts) })
    }

    /// The newest committed row of a key as far as this node knows, which takes no message.
    pub async fn guess_committed(&self, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.db.guess_newest(key).await?.row)
    }

    /// The newest state of a key if the transaction wrote it.
    pub async fn written(&self, key: &[u8]) -> Result<Option<Latest>> {
        if !self.has_writes {
            return Ok(None);
        }
        let own = self.buffer.read().newest(key).map(|write| write.row.clone());
        if let Some(row) = own {
            return Ok(Some(Latest { row, source: LatestSource::Own }));
        }
        let Some(large) = self.large.get().filter(|large| large.may_have_written(key)) else {
            return Ok(None);
        };
        let (db, large, key) = (self.db.clone(), large.clone(), key.to_vec());
        let own = disk_read(move || large.read(&db, &key, Position(u64::MAX))).await?;
        Ok(own.map(|write| Latest { row: write.row, source: LatestSource::Own }))
    }

    /// Whether a key has no live row now, own writes included.
    pub async fn check_absent(&self, key: &[u8]) -> Result<bool> {
        Ok(self.get_latest(key).await?.is_none())
    }

    /// Whether the running statement, or one inside of it, wrote the key already. The write may have been spilled.
    pub async fn wrote_in_statement(&self, key: &[u8]) -> Result<bool> {
        let limit = self.statement.as_ref().map_or(Position(0), |statement| statement.limit);
        let buffered = self.buffer.read().newest(key).map(|write| write.at);
        if let Some(at) = buffered {
            return Ok(at >= limit);
        }
        let end = Position(u64::MAX);
        let large = self
            .large
            .get()
            .filter(|large| large.may_have_written(key) && large.contents.read().spilled_between(limit, end));
        let Some(large) = large else { return Ok(false) };
        let (db, large, key) = (self.db.clone(), large.clone(), key.to_vec());
        let spilled = disk_read(move || large.read(&db, &key, end)).await?;
        Ok(spilled.is_some_and(|write| write.at >= limit))
    }

    pub fn savepoint(&mut self) -> SavepointId {
        let id = SavepointId(self.next_savepoint);
        self.next_savepoint += 1;
        let at = self.buffer.write().savepoint();
        let changes = self.changes.as_ref().map(|list| list.savepoint());
        let (locks, new_storages) = (self.locks.len(), self.new_storages.len());
        self.savepoints.push(Savepoint { id, at, locks, new_storages, changes });
        id
    }

    /// The new storage that has a key, if every rollback to a savepoint would give it up.
    pub(crate) fn storage_since_savepoint(&self, key: &[u8]) -> Option<&NewStorage> {
        let older = self.savepoints.last().map_or(0, |savepoint| savepoint.new_storages);
        self.new_storages[older..].iter().find(|storage| storage.span.contains(key))
    }

    /// Undoes the writes and releases the locks since the savepoint, which stays.
    pub fn rollback_to(&mut self, id: SavepointId) -> Result<()> {
        let at = self.find_savepoint(id)?;
        self.savepoints.truncate(at + 1);
        match (&mut self.changes, &mut self.savepoints[at].changes) {
            (Some(list), Some(savepoint)) => list.rollback_to(savepoint),
            (list, _) => *list = None,
        }
        let Savepoint { at, locks, new_storages, .. } = self.savepoints[at];
        self.new_storages.truncate(new_storages);
        {
            let mut buffer = self.buffer.write();
            if !self.injected(Bug::SavepointsKeepWrites) {
                buffer.rollback_to(at);
            }
            if let Some(large) = self.large.get().filter(|_| !self.injected(Bug::LargeRollsNothingBack))
                && large.roll_back(at, buffer.position())
            {
                distributed::large::release_some(&self.db, large, self.session.as_deref());
            }
        }
        if self.injected(Bug::RollbackForgetsReads) {
            self.forget_reads();
        }
        self.release_locks(locks);
        Ok(())
    }

    /// Forgets the savepoint and those after it; writes and locks stay.
    pub fn release(&mut self, id: SavepointId) -> Result<()> {
        let at = self.find_savepoint(id)?;
        self.buffer.write().release(self.savepoints[at].at);
        self.savepoints.truncate(at);
        Ok(())
    }

    /// Makes the writes visible to everyone and durable, atomically. Nothing happened after an error
    /// other than `Error::OutcomeUnknown`.
    pub async fn commit(mut self) -> Result<Commit> {
        self.commit_before_unlock().await
    }

    /// As `commit`. `then` runs after a successful commit, before the locks are released.
    pub async fn commit_then(mut self, then: impl FnOnce(Commit)) -> Result<()> {
        self.commit_before_unlock().await.map(then)
    }

    /// As `commit`. The locks are released when the transaction is dropped, which is all that is left to do with it.
    pub async fn commit_before_unlock(&mut self) -> Result<Commit> {
        self.end_prefetch();
        let had_writes = self.has_writes();
        let begin = had_writes.then(Instant::now);
        let outcome = commit::commit(self).await;
        let metrics = &self.db.participant.metrics;
        match &outcome {
            Ok(_) => {
                if let Some(begin) = begin {
                    metrics.commits.add(1);
                    metrics.commit_times.record(begin.elapsed());
                }
            }
            Err(Error::DuplicateKey { .. }) => metrics.duplicates.add(1),
            Err(Error::WriteConflict { .. } | Error::ReadConflict { .. }) => {
                metrics.conflicts.add(1);
                let expected = self.options.isolation.keeps_snapshot();
                metrics.read_committed_conflicts.add(u64::from(!expected));
            }
            Err(_) => {}
        }
        self.has_writes = had_writes && outcome.is_err();
        outcome
    }

    /// Takes back the buffered writes of a span, as if they had never been. Those that have left the buffer stay.
    /// For keys that only this transaction can know of, right before its commit.
    pub fn forget_writes(&mut self, span: &Span) {
        self.buffer.write().forget(span);
    }

    /// Rolls the transaction back.
    pub fn rollback(self) {}

    /// The ranges of the first `max_keys` keys in the write buffer, each once. Temporary tables do not count.
    pub fn written_ranges(&self, max_keys: usize) -> Vec<Arc<cluster::Descriptor>> {
        let buffer = self.buffer.read();
        self.db.ranges_of(buffer.iter().take(max_keys).map(|(key, _)| &key[..]))
    }

    /// Bytes of the write buffer.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.read().bytes()
    }

    /// Something is written bypassing the buffer.
    pub(crate) fn note_write(&mut self) {
        self.has_writes = true;
    }

    /// Another node counts the transaction as committed or aborted.
    pub(crate) fn forget_outcome(&mut self) {
        self.has_writes = false;
    }

    /// Whether something was written, rolled back or not.
    pub fn has_writes(&self) -> bool {
        self.has_writes
    }

    /// Whether it has written or locked rows, for which others may have to wait.
    pub fn holds_rows(&self) -> bool {
        self.has_writes || self.locks.iter().any(|lock| lock.require.is_some())
    }

    /// Moves the write buffer to the range if it is over its budget. Call it between blocks of writes:
    /// `put`, `insert` and `delete` cannot wait. `lock` and `commit` do it by themselves.
    pub async fn spill_if_needed(&mut self) -> Result<()> {
        let held = self.buffered_bytes() + self.required.len() * REQUIRED_BYTES;
        if self.memory.set(held) | self.has_many_locks() {
            self.end_prefetch();
            spill::spill(self).await?;
            self.memory.set(0);
            self.note_locks();
        }
        Ok(())
    }

    fn has_many_locks(&mut self) -> bool {
        let locks = self.locks.len();
        locks > self.db.limits.few_locks && locks.is_multiple_of(LOCKS_NOTED) && self.note_locks()
    }

    /// Reports to the account of open transactions what the locks take; `true`: they should spill.
    fn note_locks(&mut self) -> bool {
        let memory = &self.db.participant.memory;
        self.memory_of_locks.get_or_insert_with(|| memory.share()).set(self.locks.len() * LOCK_BYTES)
    }

    fn gc_pin(&mut self) {
        if self.gc_pin.is_none() {
            self.gc_pin_at(self.statement_ts());
        }
    }

    /// Protects versions newer than `ts` from garbage collection.
    pub(crate) fn gc_pin_at(&mut self, ts: Ts) {
        self.gc_pin = Some(self.db.pins.pin(ts));
    }

    /// Hands the oldest pin over to the commit, and ends the statement.
    pub(crate) fn take_pin(&mut self) -> Option<Pin> {
        let statement = self.statement.take().map(|statement| statement.pin);
        [self.gc_pin.take(), statement].into_iter().flatten().min_by_key(Pin::ts)
    }

    fn injected(&self, bug: Bug) -> bool {
        self.db.participant.injected.has(bug)
    }

    fn freeze(&self) -> Position {
        if !self.has_writes || self.injected(Bug::OwnWritesUnseen) {
            return Position(0);
        }
        self.buffer.write().freeze()
    }

    fn view_at(&self, ts: Ts, limit: Position) -> ReadView {
        let overlay = (limit > Position(0)).then(|| Overlay {
            buffer: self.buffer.clone(),
            limit,
            large: self.large.clone(),
        });
        ReadView::new(self.db.clone(), ts, overlay)
    }

    /// Where the list of changes ended at each savepoint, the newest first.
    pub(crate) fn list_savepoints(&mut self) -> impl Iterator<Item = &mut ListSavepoint> {
        self.savepoints.iter_mut().rev().map_while(|savepoint| savepoint.changes.as_deref_mut())
    }

    fn find_savepoint(&self, id: SavepointId) -> Result<usize> {
        self.savepoints.iter().position(|savepoint| savepoint.id == id).ok_or(Error::NoSuchSavepoint)
    }

    /// Nothing will be read or taken back any more: old versions need not wait for this transaction.
    pub(crate) fn forget_reading(&mut self) {
        self.statement = None;
        self.savepoints = Vec::new();
    }

    /// The spill area of a commit that has failed means nothing.
    pub(crate) fn forget_spill_area(&mut self) {
        self.give_up_spill_area();
        (self.large, self.decided) = (Arc::default(), false);
    }

    fn give_up_spill_area(&self) {
        if let Some(large) = self.large.get().filter(|_| !self.decided) {
            distributed::large::release_all(&self.db, large, self.session.as_deref());
        }
    }

    pub(crate) fn restore_write(&mut self, key: Key, write: Write) {
        self.has_writes = true;
        self.buffer.write().restore(key, write.row, write.expect, write.key_changes);
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if self.has_writes {
            self.db.participant.metrics.aborts.add(1);
        }
        if let Some(footprint) = &self.footprint {
            self.db.reserved.release(footprint);
        }
        self.give_up_spill_area();
        self.release_locks(0);
    }
}
