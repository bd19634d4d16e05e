//! Commit of a transaction whose writes fit into memory: one raft round.
//!
//! 1. Latch every written key, in key order, by publishing the commit's slot in the in-flight map.
//! 2. Validate the writes: under the latches nothing about these keys can change any more.
//! 3. Take the timestamp, above every read served so far of these keys. From here on readers at or
//!    above it wait for the outcome.
//! 4. Validate the required reads of keys that are not written, at that timestamp: raise their
//!    high-water mark, wait for commits below, compare.
//! 5. Propose all versions as one batch, when their keys lie in one range. When it is applied,
//!    `Participant::on_applied` refreshes the caches and passes the latches on; then the proposer wakes,
//!    returns, and drops its row locks. Keys in several ranges go through `parallel_commit`. A batch of temporary
//!    tables alone is applied here, bypassing log and ranges (`unlogged`).
//!
//! With sessions on several nodes, steps 1 and 2 run at the leaders of the keys (`distributed::coordinator`).
//!
//! Waits cannot form a cycle: step 1 waits in key order for commits that have not begun step 3 or will end; step 4 waits only
//! for commits with a smaller timestamp; row locks are not waited for here.

use crate::reserved::span_of;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use cluster::{Route, Spread};
use storage::Ts;
use storage::engine::{Direction, ReadMode, Space, Span, WriteBatch};
use storage::mvcc::{self, TxnTag};
use tracing::Instrument;
use txn_buffer::key_changes;
use txn_buffer::{Expect, Write};
use txn_keys::cursor::Cursor;

use crate::backend::{self, Backend, QUEUE_PAUSE, Rejected};
use crate::change_log::{Lsn, Stamp};
use crate::db::off_thread;
use crate::detach::detach;
use crate::distributed::Coordinator;
use crate::injected::Bug;
use crate::large;
use crate::large::validate::net_write;
use crate::participant::KeyHash;
use crate::participant::cache::Newest;
use crate::participant::inflight::{CommitSlot, Latches};
use crate::pins::Pin;
use crate::transaction::{MayChange, Require, RequiredSpan};
use crate::{
    Access, Error, Isolation, Key, Result, Transaction, TxnDb, distributed, parallel_commit, unlogged,
};

/// Bytes of a write buffer that commits in one proposal: half of what may wait for the log.
const MAX_ONE_ROUND: usize = cluster::limits::MAX_QUEUED_BYTES / 2;
/// A version takes about this many bytes beside its key and its row.
const VERSION_OVERHEAD: usize = 32;

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The timestamp of its versions; `None` if it wrote nothing.
    pub ts: Option<Ts>,
}

/// What one commit writes and depends on, in key order, each key once.
#[derive(Clone, Default)]
pub(crate) struct Work {
    pub(crate) keys: Vec<Key>,
    pub(crate) writes: Vec<Write>,
    /// Required reads of written keys, at the same position as the key.
    pub(crate) own_required: Vec<Option<Require>>,
    /// Required reads of other keys.
    pub(crate) required: Vec<(Key, Require)>,
    pub(crate) spans: Vec<RequiredSpan>,
    /// Above READ COMMITTED no written key may have a version above it.
    pub(crate) snapshot: Option<Ts>,
    pub(crate) isolation: Isolation,
    /// The transaction's pin, where ranges are placed. It ends with the validation, because the write may wait for an unavailable range.
    pub(crate) pin: Option<Arc<Pin>>,
    /// That of the attempt's `Stamp`.
    pub(crate) end_lsn: Option<Lsn>,
}

/// How `commit_locally` has ended, short of an error.
enum Attempt {
    Committed(Ts),
    /// Nothing has happened: other nodes may lead some of the keys, or their range is draining.
    NeedsCoordinator(Work),
}

pub(crate) async fn commit(txn: &mut Transaction) -> Result<Commit> {
    // The previous release has prepared transactions without registering their shards of the change log.
    if txn.changes.is_some() || txn.keeps_locks {
        txn.end_changes().await?;
    }
    let bytes = txn.buffered_bytes();
    if bytes == 0 && txn.large.get().is_none() || !txn.has_writes() {
        return Ok(Commit { ts: None });
    }
    if txn.options.access == Access::ReadOnly {
        return Err(Error::ReadOnly);
    }
    let serializable = txn.reads.is_some();
    txn.require_reads();
    let span = tracing::debug_span!(target: "span", "commit", bytes);
    pin!(commit_writes(txn, bytes)).instrument(span).await.map_err(|error| match error {
        Error::WriteConflict { key } if serializable => Error::ReadConflict { key },
        other => other,
    })
}

async fn commit_writes(txn: &mut Transaction, bytes: usize) -> Result<Commit> {
    let db = txn.db.clone();
    if txn.large.get().is_some() || bytes > MAX_ONE_ROUND.min(db.limits.buffer_bytes) {
        if db.peers.is_gateway() {
            return distributed::commit::commit_large(txn).await;
        }
        return Ok(Commit { ts: Some(large::commit::commit(txn).await?) });
    }
    let mut work = Work::of(txn);
    // A prepared transaction outlives a commit that fails.
    if db.ranges().has_placed() && !txn.keeps_locks {
        work.pin = txn.take_pin().map(Arc::new);
    }
    let (owner, watched) = (txn.id, work.keys.first().filter(|_| db.ranges().has_placed()).cloned());
    let commit = pin!(async {
        match commit_locally(&db, work, txn.tag()).await? {
            Attempt::Committed(ts) => Ok(ts),
            Attempt::NeedsCoordinator(work) => distributed::commit::commit(txn, work).await,
        }
    });
    let ts = match watched {
        Some(key) => db.watch_commit(owner, key, commit).await?,
        None => commit.await?,
    };
    Ok(Commit { ts: Some(ts) })
}

/// Commits on a node that runs all sessions, or into temporary tables alone.
async fn commit_locally(db: &Arc<TxnDb>, mut work: Work, tag: TxnTag) -> Result<Attempt> {
    let injected = &db.participant.injected;
    let is_unlogged = work.keys.iter().all(|key| storage::key::is_unlogged(key));
    let generation = db.peers.generation();
    if !is_unlogged {
        if db.peers.is_spread() || db.peers.is_draining() {
            return Ok(Attempt::NeedsCoordinator(work));
        }
        db.await_available(&work.keys).await?;
        db.keep_time().await;
    }
    let latched = if injected.has(Bug::OneLatch) { &work.keys[..1] } else { &work.keys };
    let (slot, latches) = loop {
        let slot = CommitSlot::new();
        let latches = {
            let acquire = pin!(Latches::acquire(&db.participant.inflight, slot.clone(), latched));
            db.unless_unavailable(&|ranges| db.range_among(ranges, latched), acquire).await?
        };
        // Latch first, then check for fences: a large transaction fences first, then checks for latches.
        if db.participant.large.len() > 0
            && let Some(large) = Box::pin(large::commit::fenced(db, &work.keys)).await?
        {
            drop(latches);
            large.slot.ended().await;
            continue;
        }
        break (slot, latches);
    };
    // A drain changes the routing table first, and looks for latches second.
    if !is_unlogged && db.peers.generation() != generation {
        drop(latches);
        return Ok(Attempt::NeedsCoordinator(work));
    }
    if let Some(done) = validate_writes(db, &work, tag).await? {
        return Ok(Attempt::Committed(done));
    }
    let Stamp { ts, end_lsn } = match db.peers.is_gateway() {
        true => Box::pin(fetch_stamp(db, &slot, &work)).await?,
        false => db.reserved.admit(work.isolation, || work.spans_written(), || stamp(db, &slot, &work))?,
    };
    db.await_lsn_limit(end_lsn).await?;
    work.end_lsn = end_lsn;
    let is_own = |key: &Key| -> Result<bool> { Ok(work.keys.binary_search(key).is_ok()) };
    validate_reads(db, &slot, &work.required, &work.spans, ts, &is_own).await?;
    let ts = if injected.has(Bug::TimestampMoves) { stamp(db, &slot, &work)?.ts } else { ts };
    if work.writes.iter().all(Write::is_nothing) {
        return Ok(Attempt::Committed(ts));
    }
    if is_unlogged {
        latches.keep();
        unlogged::commit(Stamped { db: db.clone(), work, ts, tag, slot, coordinator: None }).await?;
        return Ok(Attempt::Committed(ts));
    }
    let spread = db.backend.spread(&work.keys)?;
    latches.keep();
    Stamped { db: db.clone(), work, ts, tag, slot, coordinator: None }.write(spread).await?;
    Ok(Attempt::Committed(ts))
}

impl Work {
    pub(crate) fn of(txn: &mut Transaction) -> Work {
        let writes = txn.buffer.write().take();
        let keeps_snapshot = txn.options.isolation.keeps_snapshot()
            || txn.db.participant.injected.has(Bug::ReadCommittedFails);
        let mut work = Work {
            keys: Vec::with_capacity(writes.len()),
            writes: Vec::with_capacity(writes.len()),
            own_required: vec![None; writes.len()],
            required: Vec::new(),
            spans: std::mem::take(&mut txn.required_spans),
            snapshot: keeps_snapshot.then(|| txn.statement_ts()),
            isolation: txn.options.isolation,
            pin: None,
            end_lsn: None,
        };
        for (key, mut versions) in writes {
            work.keys.push(key);
            let key_changes = key_changes::of(versions.iter());
            work.writes
                .push(Write { key_changes, ..versions.pop().expect("a key in the buffer has a write") });
        }
        for (key, require) in txn.take_required() {
            match work.keys.binary_search(&key) {
                Ok(at) => work.own_required[at] = Some(require),
                Err(_) => work.required.push((key, require)),
            }
        }
        work
    }

    /// Takes out the writes to temporary tables, whose keys are the last.
    pub(crate) fn split_off_unlogged(&mut self) -> Option<Work> {
        let first = self.keys.partition_point(|key| !storage::key::is_unlogged(key));
        (first < self.keys.len()).then(|| Work {
            keys: self.keys.split_off(first),
            writes: self.writes.split_off(first),
            own_required: self.own_required.split_off(first),
            required: vec![],
            spans: vec![],
            pin: None,
            ..*self
        })
    }

    pub(crate) fn spans_written(&self) -> Vec<Span> {
        self.keys.iter().map(span_of).collect()
    }

    /// Whether a write depends on nothing that the range could tell.
    fn is_own(&self, at: usize) -> bool {
        let write = &self.writes[at];
        write.expect == Expect::Own && write.row.is_some() && self.own_required[at].is_none()
    }

    fn batch(&self, part: impl Iterator<Item = usize> + Clone, ts: Ts, tag: TxnTag) -> WriteBatch {
        let writes = part.map(|at| (&self.keys[at], &self.writes[at]));
        let bytes: usize = writes.clone().map(|(k, w)| k.len() + row_len(w) + VERSION_OVERHEAD).sum();
        let mut batch = WriteBatch::with_capacity(bytes);
        let (mut key, mut value) = (Vec::new(), Vec::new());
        for (user_key, write) in writes {
            if write.is_nothing() {
                continue;
            }
            key.clear();
            key.reserve(user_key.len() + VERSION_OVERHEAD);
            key.extend_from_slice(user_key);
            mvcc::push_suffix(&mut key, ts);
            value.clear();
            value.reserve(row_len(write) + VERSION_OVERHEAD);
            write.push_version(&mut value, tag);
            batch.put(Space::Data, &key, &value);
        }
        batch
    }
}

fn row_len(write: &Write) -> usize {
    write.row.as_ref().map_or(0, Bytes::len)
}

/// Step 2. Returns the timestamp if the writes are there already: the commit was sent twice.
pub(crate) async fn validate_writes(db: &Arc<TxnDb>, work: &Work, tag: TxnTag) -> Result<Option<Ts>> {
    let injected = &db.participant.injected;
    let snapshot = work.snapshot.filter(|_| !injected.has(Bug::SnapshotUnchecked));
    db.unrestored.check_keys(&work.keys)?;
    for (at, key) in work.keys.iter().enumerate() {
        if work.is_own(at) {
            continue;
        }
        let newest = db.read_closed(txn_keys::hash(key), key, Ts::MAX).await?;
        if newest.tag == tag && newest.ts > Ts::ZERO {
            return Ok(Some(newest.ts));
        }
        let required = work.own_required[at].filter(|_| !injected.has(Bug::LocksBelieved));
        match check_write(key, &newest, &work.writes[at], required, snapshot) {
            Err(Error::DuplicateKey { .. }) if injected.has(Bug::TakenKeysUnchecked) => {}
            checked => checked?,
        }
        db.participant.covered.note(key, &newest, work.writes[at].row.is_none());
    }
    Ok(None)
}

/// Whether a write may go over the newest version of its key.
pub(crate) fn check_write(
    key: &Key,
    newest: &Newest,
    write: &Write,
    required: Option<Require>,
    snapshot: Option<Ts>,
) -> Result<()> {
    match write.expect {
        Expect::Never { constraint } => return Err(Error::DuplicateKey { key: key.clone(), constraint }),
        Expect::Absent { constraint } if newest.row.is_some() => {
            return Err(Error::DuplicateKey { key: key.clone(), constraint });
        }
        // The key is free, whoever freed it: as in PostgreSQL, an insert looks past the snapshot.
        Expect::Absent { .. } => {}
        Expect::Any if snapshot.is_some_and(|snapshot| newest.ts > snapshot) => {
            return Err(Error::WriteConflict { key: key.clone() });
        }
        // What such a key depends on is validated under another one.
        Expect::Any | Expect::Own => {}
    }
    match required {
        Some(require) => check_required(key, newest, require),
        None => Ok(()),
    }
}

pub(crate) fn check_required(key: &Key, newest: &Newest, require: Require) -> Result<()> {
    let is_met = holds(require, newest.ts, newest.row.is_some());
    if is_met { Ok(()) } else { Err(Error::WriteConflict { key: key.clone() }) }
}

fn holds(require: Require, newest: Ts, has_row: bool) -> bool {
    match require {
        Require::Unchanged(observed) => newest <= observed,
        Require::Alive => has_row,
    }
}

/// Step 3.
fn stamp(db: &TxnDb, slot: &CommitSlot, work: &Work) -> Result<Stamp> {
    let hashes: Vec<KeyHash> = work.keys.iter().map(|key| KeyHash::of(key)).collect();
    let (marks, injected) = (&db.participant.highwater, &db.participant.injected);
    let served = || match injected.has(Bug::HighWaterIgnored) {
        true => Ts::ZERO,
        false => hashes.iter().map(|hash| marks.of(hash.key, hash.index)).max().unwrap_or(Ts::ZERO),
    };
    let stamp = db.stamp_slot(slot, served, work.lsn_demand()?)?;
    debug_assert!(
        work.snapshot.is_none_or(|snapshot| snapshot < stamp.ts),
        "a commit lies above its snapshot"
    );
    Ok(stamp)
}

/// Step 3 at a gateway.
async fn fetch_stamp(db: &Arc<TxnDb>, slot: &CommitSlot, work: &Work) -> Result<Stamp> {
    slot.request_stamp(db.snapshot_ts());
    db.commit_timestamp(work).await.inspect(|stamp| slot.stamp_requested(stamp.ts))
}

/// Step 4.
pub(crate) async fn validate_reads(
    db: &Arc<TxnDb>,
    slot: &Arc<CommitSlot>,
    required: &[(Key, Require)],
    spans: &[RequiredSpan],
    ts: Ts,
    is_own: &(dyn Fn(&Key) -> Result<bool> + Sync),
) -> Result<()> {
    let injected = &db.participant.injected;
    for (key, require) in required.iter().filter(|_| !injected.has(Bug::OtherLocksBelieved)) {
        let hash = txn_keys::hash(key);
        if !injected.has(Bug::ValidationHurries) {
            db.close_key(hash, key, ts, Some(slot)).await?;
        }
        if !db.is_cached_as(hash, key, ts, |newest, has_row| holds(*require, newest, has_row)) {
            check_required(key, &db.read_closed(hash, key, ts).await?, *require)?;
        }
    }
    for required in spans.iter().filter(|_| !injected.has(Bug::SpansUnchecked)) {
        db.close_span(&required.span, ts, Some(slot)).await?;
        check_span(db, required, ts, is_own).await?;
    }
    Ok(())
}

/// Fails if a span has changed up to a timestamp as it must not.
pub(crate) async fn check_span(
    db: &Arc<TxnDb>,
    required: &RequiredSpan,
    upto: Ts,
    is_own: &(dyn Fn(&Key) -> Result<bool> + Sync),
) -> Result<()> {
    if db.stamp(&db.participant.changes, &required.span, required.since).is_some() {
        return Ok(());
    }
    let mut rest = required.clone();
    loop {
        let (at, looked_at) = (db.clone(), rest.clone());
        let Some(key) = off_thread(move || first_change(&at, &looked_at, upto)).await? else { return Ok(()) };
        if rest.may_change == MayChange::Nothing || !is_own(&key)? {
            return Err(Error::WriteConflict { key });
        }
        rest.span.lo = [&key[..], &[0]].concat();
    }
}

/// The first key of a span with a version up to a timestamp that may not be there.
fn first_change(db: &TxnDb, required: &RequiredSpan, upto: Ts) -> Result<Option<Key>> {
    let (span, after) = (&required.span, required.since);
    let matters = |is_row: bool| is_row || required.may_change == MayChange::Nothing;
    let unresolved = db.participant.large.unresolved(upto);
    let snapshot = db.backend.snapshot();
    for large in unresolved.iter().filter(|large| large.committed() > Some(after)) {
        let mut spill_area = large.writes().cursor(&snapshot, span, Direction::Forward, None)?;
        while let Some((key, writes)) = spill_area.current() {
            if net_write(large, writes).is_some_and(|(write, _)| matters(write.row.is_some())) {
                return Ok(Some(Key::copy_from_slice(key)));
            }
            spill_area.advance()?;
        }
    }
    // Nothing has changed where no live row is: the head of a queue.
    let prefix = txn_keys::index_prefix(&span.lo);
    let from = db.participant.tombstones.behind(prefix, &span.lo, Direction::Forward, after);
    let from = from.filter(|_| db.ranges().is_span_local(span));
    let span = &Span { lo: from.unwrap_or_else(|| span.lo.clone()), hi: span.hi.clone() };
    let mut cursor = Cursor::open(&snapshot, span, Direction::Forward, upto, None, ReadMode::Block)?;
    while let Some((key, ts, row)) = cursor.current()? {
        if ts > after && matters(row.is_some()) {
            return Ok(Some(Key::copy_from_slice(key)));
        }
        cursor.advance()?;
    }
    Ok(None)
}

/// A commit that is valid and has its timestamp: from here on only its application can fail. Its latches are
/// held.
pub(crate) struct Stamped {
    pub(crate) db: Arc<TxnDb>,
    pub(crate) work: Work,
    pub(crate) ts: Ts,
    pub(crate) tag: TxnTag,
    pub(crate) slot: Arc<CommitSlot>,
    /// `None`: the slot holds all latches, on this node.
    pub(crate) coordinator: Option<Box<Coordinator>>,
}

impl Stamped {
    /// Step 5.
    pub(crate) async fn write(mut self, spread: Spread) -> Result<()> {
        debug_assert!(self.work.keys.is_sorted_by(|a, b| a < b), "a commit writes each key once, in order");
        debug_assert!(
            self.coordinator.is_some() || self.slot.ts() == Some(self.ts),
            "readers wait for a commit at the timestamp of its versions"
        );
        self.work.pin = None;
        let spread = self.work.stamp_head(self.ts, spread).inspect_err(|_| self.release())?;
        self.db.samples.note(self.ts, &self.work.keys);
        let route = match spread {
            Spread::One(route) => route,
            Spread::Many(parts)
                if self.db.participant.injected.has(Bug::MiddleKeysMisrouted)
                    && parts[0].1.contains(&(self.work.keys.len() - 1)) =>
            {
                parts[0].0
            }
            Spread::Many(parts) => return parallel_commit::commit(self, parts).await,
        };
        Proposed::new(self, route).finish().await
    }

    /// It takes no batch once the commit's term is over.
    pub(crate) fn backend(&self) -> &dyn Backend {
        self.coordinator.as_ref().map_or(&*self.db.backend, |coordinator| coordinator.backend())
    }

    pub(crate) fn propose(&self, route: Route, batch: WriteBatch) -> backend::Proposed {
        match self.coordinator {
            Some(_) => self.propose_together(vec![(route, batch)]).swap_remove(0),
            None => self.db.backend.propose(route, batch),
        }
    }

    pub(crate) fn propose_together(&self, parts: Vec<(Route, WriteBatch)>) -> Vec<backend::Proposed> {
        match &self.coordinator {
            Some(coordinator) => coordinator.propose(self.ts, parts),
            None => self.db.backend.propose_together(parts),
        }
    }

    /// The versions of the keys at these positions.
    pub(crate) fn batch(&self, part: impl Iterator<Item = usize> + Clone) -> WriteBatch {
        self.work.batch(part, self.ts, self.tag)
    }

    /// Releases the latches of a part that has been withdrawn. Its keys ascend.
    pub(crate) fn release_part(&self, keys: &[Key]) {
        if let Some(coordinator) = &self.coordinator {
            return coordinator.release(keys);
        }
        keys.iter().for_each(|key| self.db.participant.inflight.unlatch(key, &self.slot));
        self.slot.note_partial_release();
    }

    /// Releases the latches that are still held.
    pub(crate) fn release(&self) {
        if let Some(coordinator) = &self.coordinator {
            return coordinator.release(&[]);
        }
        for key in &self.work.keys {
            self.db.participant.inflight.unlatch(key, &self.slot);
        }
        self.slot.end();
    }
}

/// A commit of one range that is in flight. Whoever drops the future of a commit leaves the proposal running: the latches of a
/// rejected one are then released by a task or thread of its own.
struct Proposed {
    /// `None` when nothing is left to do for it here.
    commit: Option<Stamped>,
    route: Route,
    /// `None` while a full queue is given time.
    proposed: Option<backend::Proposed>,
}

impl Proposed {
    fn new(commit: Stamped, route: Route) -> Proposed {
        let mut new = Proposed { commit: Some(commit), route, proposed: None };
        new.propose();
        new
    }

    fn propose(&mut self) {
        let commit = self.commit.as_ref().expect("only its end takes it");
        let batch = commit.batch(0..commit.work.keys.len());
        if commit.db.participant.injected.has(Bug::SeenBeforeDurable) {
            commit.db.participant.on_applied(&batch);
        }
        self.proposed = Some(commit.propose(self.route, batch));
    }

    fn pause(&self) -> futures::future::BoxFuture<'static, ()> {
        self.commit.as_ref().expect("only its end takes it").db.backend.pause(QUEUE_PAUSE)
    }

    async fn finish(mut self) -> Result<()> {
        loop {
            let outcome = self.proposed.as_mut().expect("set before every iteration").await;
            self.proposed = None;
            match outcome {
                Ok(()) => {
                    let commit = self.commit.take().expect("only its end takes it");
                    // Application has released the latches of the versions it saw.
                    if commit.coordinator.is_some() || commit.work.writes.iter().any(Write::is_nothing) {
                        commit.release();
                    }
                    return Ok(());
                }
                Err(Rejected::Busy) => self.pause().await,
                Err(Rejected::Moved) => {
                    self.pause().await;
                    let commit = self.commit.as_ref().expect("only its end takes it");
                    match commit.db.backend.spread(&commit.work.keys)? {
                        Spread::One(route) => self.route = route,
                        Spread::Many(parts) => {
                            let commit = self.commit.take().expect("only its end takes it");
                            return parallel_commit::commit(commit, parts).await;
                        }
                    }
                }
                Err(Rejected::Not(error) | Rejected::Unknown(error)) => return Err(error),
            }
            self.propose();
        }
    }
}

impl Drop for Proposed {
    fn drop(&mut self) {
        let Some(commit) = self.commit.take() else { return };
        match self.proposed.take() {
            None => commit.release(),
            Some(proposed) => detach(async move {
                // Applied or not, nothing is left to do for the latches that are still held.
                let _ = proposed.await;
                commit.release();
            }),
        }
    }
}
