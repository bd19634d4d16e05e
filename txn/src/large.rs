//! Transactions that outgrow their write buffer: they spill to the ranges and commit by one record.
//!
//! 1. Spilled writes lie in a `spill_area` of their own: nobody but their transaction sees them, whatever happens to it. Its
//!    `contents` say where it may have entries. A spill area without a committed `record` is removed by the next lease (`recover`).
//! 2. Until the end of its transaction a spill area is also its row locks: whoever locks one of these rows waits for the
//!    transaction (`crate::lock::acquire`). So the locks in memory are released. A load, whose keys were never
//!    locked one by one, bulk-locks them before they go to the spill area (`bulk_locks`).
//! 3. `commit`: fence writers off the keys, `validate` them, take a timestamp, propose the record. When it is applied, all the
//!    writes are committed at that timestamp, at once.
//! 4. From then on readers look into the spill area too, until the resolver (`resolve`) has moved the writes to the data space,
//!    file by file, and removed spill area and record. Moving a write twice changes nothing, so a restart begins again.
//!
//! Both moves use sorted `files`: the first bypasses the transaction's memory, the second the shared memory. A load into storage
//! that its transaction has made needs neither: it is written `in_place`.
//!
//! Each node has a `list` of these transactions, and a read costs one load more while that is empty. `distributed::large` tells how
//! the gateways get theirs.

pub(crate) mod bulk_locks;
pub(crate) mod commit;
pub(crate) mod contents;
pub(crate) mod files;
pub(crate) mod in_place;
pub(crate) mod list;
pub(crate) mod record;
pub(crate) mod recover;
pub(crate) mod resolve;
pub(crate) mod spill;
pub(crate) mod spill_area;
pub(crate) mod validate;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};

use parking_lot::{Mutex, RwLock};
use storage::Ts;
use storage::engine::{AnySnapshot, ReadMode, Span};
use storage::mvcc::TxnTag;
use tokio::sync::Notify;

use crate::db::off_thread;
use crate::gc::CoveredKeys;
use crate::lock::{LockMode, Modes, TxnId};
use crate::participant::cache::Newest;
use crate::participant::inflight::CommitSlot;
use crate::{Key, Result, TxnDb};
use contents::Contents;
use in_place::InPlace;
pub(crate) use list::{LargeTxns, Unresolved};
use spill_area::{Kind, Layout, SpillArea};
use txn_buffer::{Position, Write};

/// One large transaction, from its first spill to the end of its resolution.
pub(crate) struct Large {
    /// Unique over restarts: a timestamp.
    pub(crate) id: u64,
    pub(crate) owner: TxnId,
    pub(crate) tag: TxnTag,
    pub(crate) layout: Layout,
    /// By `Kind`.
    areas: [SpillArea; 3],
    /// Ends when the transaction is committed or aborted.
    pub(crate) slot: Arc<CommitSlot>,
    /// The meta leader holds it while it tells the gateways of a change.
    pub(crate) phase: Mutex<Phase>,
    /// The commit timestamp once the record is applied, else 0.
    committed: AtomicU64,
    pub(crate) contents: RwLock<Contents>,
    in_place: RwLock<InPlace>,
    /// The indexes that its record names.
    recorded: Mutex<BTreeSet<(Vec<u8>, bool)>>,
    /// What its writes will cover, as far as this node has validated them.
    pub(crate) covered: CoveredKeys,
    /// Once the resolver has had to skip unavailable ranges, all writes outside these spans are in the data space.
    skipped: RwLock<Option<Vec<Span>>>,
    /// Held while something is proposed for it, and while it is fenced or aborted.
    proposing: Mutex<()>,
    /// Entries of the spill area may lie below this position.
    reached: AtomicU64,
    /// Notifies waiters that some rows have been released.
    given_back: Notify,
    /// How often `given_back` has fired.
    releases: AtomicU64,
    /// Runs of a load in transit to the spill area.
    bulk_locks: RwLock<Vec<bulk_locks::Published>>,
    /// How many `Unresolved` there are of it.
    readers: AtomicUsize,
}

/// How far the commit of a large transaction has come, short of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Open,
    /// From here on, writers of its keys have to stay off.
    Fenced,
    /// Its timestamp will lie above this one.
    Requested(Ts),
    Stamped(Ts),
}

impl Large {
    pub(crate) fn new(id: u64, owner: TxnId, tag: TxnTag, layout: Layout) -> Arc<Large> {
        Arc::new(Large {
            id,
            owner,
            tag,
            layout,
            areas: Kind::ALL.map(|kind| SpillArea::new(layout, id, kind)),
            slot: CommitSlot::new(),
            phase: Mutex::new(Phase::Open),
            committed: AtomicU64::new(0),
            contents: RwLock::default(),
            in_place: RwLock::default(),
            recorded: Mutex::default(),
            covered: CoveredKeys::default(),
            skipped: RwLock::default(),
            proposing: Mutex::default(),
            reached: AtomicU64::new(0),
            given_back: Notify::new(),
            releases: AtomicU64::new(0),
            bulk_locks: RwLock::default(),
            readers: AtomicUsize::new(0),
        })
    }

    pub(crate) fn area(&self, kind: Kind) -> &SpillArea {
        &self.areas[kind as usize]
    }

    pub(crate) fn writes(&self) -> &SpillArea {
        self.area(Kind::Writes)
    }

    /// Whether it may have written the key, to its spill area or in place.
    pub(crate) fn may_have_written(&self, key: &[u8]) -> bool {
        self.covers(key) || self.in_place.read().extent.contains(key)
    }

    pub(crate) fn may_have_written_in(&self, span: &Span) -> bool {
        self.touches(span) || self.in_place.read().extent.meets(span)
    }

    /// Whether its spill area may have a write of the key.
    pub(crate) fn covers(&self, key: &[u8]) -> bool {
        self.contents.read().of(Kind::Writes).contains(key)
    }

    pub(crate) fn touches(&self, span: &Span) -> bool {
        self.contents.read().of(Kind::Writes).meets(span)
    }

    /// Where it may have written.
    pub(crate) fn spans(&self) -> Vec<Span> {
        self.spans_of(Kind::Writes)
    }

    pub(crate) fn spans_of(&self, kind: Kind) -> Vec<Span> {
        self.contents.read().of(kind).spans()
    }

    /// The spans with writes that may not have reached the data space.
    pub(crate) fn unmoved_spans(&self) -> Vec<Span> {
        self.skipped.read().clone().unwrap_or_else(|| self.spans())
    }

    /// Of a spill area that another node writes.
    pub(crate) fn set_contents(&self, contents: Contents) {
        *self.contents.write() = contents;
        self.note_release();
    }

    /// Entries of these keys, which ascend, may come to the spill area.
    pub(crate) fn include<K: AsRef<[u8]>>(&self, db: &TxnDb, kind: Kind, keys: impl Iterator<Item = K>) {
        let neighbours = |key: &[u8]| {
            let index = txn_keys::span_of_prefix(txn_keys::index_prefix(key));
            let range = db.ranges().find(key).filter(|_| self.layout == Layout::InRanges);
            let part =
                range.and_then(|range| range.spans.intersection(&index.clone().into()).span_of(key).cloned());
            part.unwrap_or(index)
        };
        self.contents.write().include(kind, keys, neighbours);
    }

    /// What was written and locked since a savepoint does not count. Only what has come to the spill area is noted: errors that
    /// are handled after the spill leave nothing behind. Returns whether anything has changed.
    pub(crate) fn roll_back(&self, from: Position, to: Position) -> bool {
        if self.reached.load(SeqCst) <= from.0 {
            return false;
        }
        self.contents.write().roll_back(from.0, to.0);
        self.note_release();
        true
    }

    /// Some of its rows may be free again.
    fn note_release(&self) {
        self.releases.fetch_add(1, SeqCst);
        self.given_back.notify_waiters();
    }

    /// A test of whether the transaction still holds all that it holds now.
    pub(crate) fn still_holds(self: &Arc<Self>) -> impl Fn() -> bool + Clone + Send + Sync + use<> {
        let (large, releases) = (self.clone(), self.releases.load(SeqCst));
        move || !large.slot.is_done() && large.releases.load(SeqCst) == releases
    }

    /// Entries up to here may come to the spill area from now on.
    pub(crate) fn reaches(&self, position: Position) {
        self.reached.fetch_max(position.0, SeqCst);
    }

    /// The row locks that the spill area represents, and what will go there. Only the key's leader knows all of them.
    pub(crate) async fn held(self: &Arc<Self>, db: &TxnDb, key: &Key) -> Result<Modes> {
        if self.bulk_locks(key) {
            return Ok(LockMode::Update.into());
        }
        if !self.covers(key) && !self.contents.read().of(Kind::Locks).contains(key) {
            return Ok(Modes::NONE);
        }
        self.look_up(db, key, Large::spilled_locks).await
    }

    fn spilled_locks(&self, snapshot: &AnySnapshot, key: &[u8]) -> Result<Modes> {
        let mut modes = Modes::NONE;
        for kind in [Kind::Writes, Kind::Locks] {
            if self.contents.read().of(kind).contains(key) {
                modes = modes.and(self.area(kind).held(snapshot, key, |at| self.keeps(at))?);
            }
        }
        Ok(modes)
    }

    /// Reads the entries of one key. It leaves the caller's thread only if that takes a round trip.
    async fn look_up<T: Send + 'static>(
        self: &Arc<Self>,
        db: &TxnDb,
        key: &Key,
        read: fn(&Large, &AnySnapshot, &[u8]) -> Result<T>,
    ) -> Result<T> {
        if self.layout == Layout::Global || db.ranges().is_local(key) {
            return read(self, &db.backend.snapshot(), key);
        }
        let (large, backend, key) = (self.clone(), db.backend.clone(), key.clone());
        off_thread(move || read(&large, &backend.snapshot(), &key)).await
    }

    /// Returns when the transaction has ended, or may have given a row back. It returns at once unless `is_blocking`.
    pub(crate) async fn let_go(&self, is_blocking: impl Future<Output = Result<bool>>) -> Result<()> {
        let mut given_back = pin!(self.given_back.notified());
        given_back.as_mut().enable();
        if is_blocking.await? {
            futures::future::select(given_back, pin!(self.slot.ended())).await;
        }
        Ok(())
    }

    /// Whether a write at this position counts.
    pub(crate) fn keeps(&self, at: Position) -> bool {
        self.contents.read().keeps(at)
    }

    /// When it was committed; `None` before.
    pub(crate) fn committed(&self) -> Option<Ts> {
        match self.committed.load(SeqCst) {
            0 => None,
            ts => Some(Ts(ts)),
        }
    }

    /// Readers find its writes from now on. Its slot is ended later, when the caches have forgotten its keys.
    pub(crate) fn set_committed(&self, ts: Ts) {
        self.slot.stamp(ts);
        self.committed.store(ts.0, SeqCst);
    }

    pub(crate) fn set_phase(&self, phase: Phase) {
        let _proposing = self.proposing.lock();
        *self.phase.lock() = phase;
    }

    fn is_fenced(&self) -> bool {
        *self.phase.lock() != Phase::Open && !self.slot.is_done()
    }

    /// Runs `propose` unless the transaction has ended. So all that is written for it comes before the removal of its spill area.
    pub(crate) fn unless_ended<T>(&self, propose: impl FnOnce() -> T) -> Option<T> {
        let _proposing = self.proposing.lock();
        (!self.slot.is_done()).then(propose)
    }

    /// What the transaction itself sees of the writes that have left its buffer, or bypassed it.
    pub(crate) fn read(&self, db: &TxnDb, key: &[u8], limit: Position) -> Result<Option<Write>> {
        let snapshot = db.backend.snapshot();
        if self.covers(key)
            && let Some(write) =
                self.writes().get(&snapshot, key, limit, ReadMode::Block, |at| self.keeps(at))?
        {
            return Ok(Some(write));
        }
        self.in_place.read().get(&snapshot, key, limit)
    }
}

/// The newer of `known` and what unresolved transactions committed for `key` at or below `ts`.
pub(crate) fn newest(
    unresolved: &[Unresolved],
    snapshot: &AnySnapshot,
    (key, ts): (&[u8], Ts),
    mode: ReadMode,
    mut known: Newest,
) -> Result<Newest> {
    for large in unresolved {
        let Some(at) = large.committed().filter(|at| *at <= ts && *at > known.ts) else { continue };
        if large.covers(key)
            && let Some(write) =
                large.writes().get(snapshot, key, Position(u64::MAX), mode, |at| large.keeps(at))?
        {
            known = Newest { ts: at, tag: large.tag, row: write.row };
        }
    }
    Ok(known)
}
