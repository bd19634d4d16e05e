//! Transactions that outgrow their write buffer: they spill to the range and commit by one record.
//!
//! | entry | space | key | value |
//! |---|---|---|---|
//! | spilled write | `Intent` | `0x02 · range · 0x81 · txn id u64 BE · user key · !position u64 BE` | see `spill_area` |
//! | spilled read | `Intent` | `0x02 · range · 0x81 · txn id u64 BE · 0x01 · user key · !position u64 BE` | see `spill_area` |
//! | spilled lock | `Intent` | `0x02 · range · 0x81 · txn id u64 BE · 0x02 · user key · !position u64 BE` | see `spill_area` |
//! | record | `Data`, at `Ts::ZERO` | `0x02 · range · 0x80 · txn id u64 BE` | see `record` |
//!
//! 1. Spilled intents lie in a spill area of their own: nobody but their transaction sees them, whatever
//!    happens to it. A spill area without a record is removed when the node starts.
//! 2. Until the end of its transaction a spill area is also its row locks: whoever locks one of these rows waits for the
//!    transaction (`crate::transaction`). So the locks in memory are released. A load, whose keys were never
//!    locked one by one, bulk-locks them before they go to the spill area (`bulk_locks`).
//! 3. Commit (`commit`): fence writers off the keys, validate them, take a timestamp, propose the
//!    record. When it is applied, all the writes are committed at that timestamp, at once.
//! 4. From then on readers look into the spill area too, until the resolver (`resolve`) has moved the writes
//!    to the data space, file by file, and removed spill area and record in one batch. Moving a write twice
//!    changes nothing, so a restart begins again.
//!
//! Both moves use sorted `files`: the first bypasses the transaction's memory, the second the shared memory.
//!
//! A read costs one load more while no large transaction exists.

pub(crate) mod bulk_locks;
pub(crate) mod commit;
pub(crate) mod files;
pub(crate) mod record;
pub(crate) mod resolve;
pub(crate) mod spill;
pub(crate) mod spill_area;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};

use parking_lot::{Mutex, RwLock};
use storage::Ts;
use storage::engine::{AnySnapshot, Span};
use storage::mvcc::TxnTag;
use tokio::sync::Notify;

use crate::buffer::{Position, Write};
use crate::bulk::Run;
use crate::key;
use crate::lock::{LockMode, Modes, TxnId};
use crate::participant::RANGE;
use crate::participant::cache::Newest;
use crate::participant::inflight::CommitSlot;
use crate::{Key, Result, TxnDb};

/// One large transaction, from its first spill to the end of its resolution.
pub(crate) struct Large {
    /// Unique over restarts: a timestamp.
    pub(crate) id: u64,
    pub(crate) owner: TxnId,
    pub(crate) tag: TxnTag,
    /// Ends when the transaction is committed or aborted.
    pub(crate) slot: Arc<CommitSlot>,
    /// Writers of its keys have to stay off.
    fenced: AtomicBool,
    /// The commit timestamp once the record is applied, else 0.
    committed: AtomicU64,
    contents: RwLock<Contents>,
    /// Once the resolver has had to skip unavailable ranges, all writes outside these spans are in the data space.
    skipped: RwLock<Option<Vec<Span>>>,
    /// Held while files for the spill area are proposed, and while it is aborted.
    pub(crate) loading: Mutex<()>,
    /// Entries of the spill area may lie below this position.
    reached: AtomicU64,
    /// Notifies waiters that some rows have been released.
    given_back: Notify,
    /// How often `given_back` has fired.
    releases: AtomicU64,
    /// Runs of a load in transit to the spill area.
    bulk_locks: RwLock<Vec<(u64, Arc<Run>)>>,
}

/// What a spill area may hold. It is noted before it is written.
#[derive(Clone, Default)]
pub(crate) struct Contents {
    pub(crate) extent: Extent,
    /// The first position after each spill: what lies on both sides did not know of each other.
    pub(crate) spills: Vec<Position>,
    /// Indexes of which the spill area holds required reads.
    pub(crate) read_indexes: BTreeSet<Vec<u8>>,
    /// Indexes of which it holds locks without writes.
    pub(crate) lock_indexes: BTreeSet<Vec<u8>>,
    /// Indexes that have writes from elsewhere than a load (`crate::bulk`), whose keys are new ones.
    pub(crate) mixed_indexes: BTreeSet<Vec<u8>>,
}

/// Where the writes of a large transaction lie.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extent {
    /// First and last key by index.
    pub(crate) bounds: BTreeMap<Vec<u8>, (Vec<u8>, Vec<u8>)>,
    /// Positions `[from, to)` that were rolled back to a savepoint: ascending, apart from each other.
    pub(crate) rolled_back: Vec<(u64, u64)>,
}

impl Extent {
    pub(crate) fn include(&mut self, key: &[u8]) {
        match self.bounds.get_mut(key::index_prefix(key)) {
            None => {
                self.bounds.insert(key::index_prefix(key).to_vec(), (key.to_vec(), key.to_vec()));
            }
            Some((first, last)) => {
                if key < &first[..] {
                    *first = key.to_vec();
                }
                if key > &last[..] {
                    *last = key.to_vec();
                }
            }
        }
    }

    fn covers(&self, key: &[u8]) -> bool {
        let bounds = self.bounds.get(key::index_prefix(key));
        bounds.is_some_and(|(first, last)| key >= &first[..] && key <= &last[..])
    }

    pub(crate) fn spans(&self) -> Vec<Span> {
        let behind = |last: &Vec<u8>| [&last[..], &[0]].concat();
        self.bounds.values().map(|(first, last)| Span { lo: first.clone(), hi: behind(last) }).collect()
    }

    /// Savepoints inside of this one are gone with it.
    fn roll_back(&mut self, from: u64, to: u64) {
        self.rolled_back.retain(|(other, _)| *other < from);
        self.rolled_back.push((from, to));
    }

    /// Whether a write at this position counts.
    pub(crate) fn keeps(&self, at: Position) -> bool {
        let behind = self.rolled_back.partition_point(|(from, _)| *from <= at.0);
        behind == 0 || self.rolled_back[behind - 1].1 <= at.0
    }
}

impl Large {
    pub(crate) fn new(id: u64, owner: TxnId, tag: TxnTag) -> Arc<Large> {
        Arc::new(Large {
            id,
            owner,
            tag,
            slot: CommitSlot::new(),
            fenced: AtomicBool::new(false),
            committed: AtomicU64::new(0),
            contents: RwLock::default(),
            skipped: RwLock::default(),
            loading: Mutex::default(),
            reached: AtomicU64::new(0),
            given_back: Notify::new(),
            releases: AtomicU64::new(0),
            bulk_locks: RwLock::default(),
        })
    }

    /// One that a record says is committed.
    pub(crate) fn restored(id: u64, tag: TxnTag, ts: Ts, extent: Extent) -> Arc<Large> {
        let large = Large::new(id, TxnId(0), tag);
        large.contents.write().extent = extent;
        large.slot.stamp(ts);
        large.committed.store(ts.0, SeqCst);
        large.slot.end();
        large
    }

    pub(crate) fn covers(&self, key: &[u8]) -> bool {
        self.contents.read().extent.covers(key)
    }

    pub(crate) fn touches(&self, span: &Span) -> bool {
        self.spans().iter().any(|own| own.meets(span))
    }

    pub(crate) fn spans(&self) -> Vec<Span> {
        self.contents.read().extent.spans()
    }

    /// The spans with writes that may not have reached the data space.
    pub(crate) fn unmoved_spans(&self) -> Vec<Span> {
        self.skipped.read().clone().unwrap_or_else(|| self.spans())
    }

    pub(crate) fn extent(&self) -> Extent {
        self.contents.read().extent.clone()
    }

    pub(crate) fn contents(&self) -> Contents {
        self.contents.read().clone()
    }

    /// Of a spill area that a gateway writes.
    pub(crate) fn set_contents(&self, contents: Contents) {
        *self.contents.write() = contents;
        self.note_release();
    }

    /// What was written and locked since a savepoint does not count. Only what has come to the spill area is noted: errors that
    /// are handled after the spill leave nothing behind.
    pub(crate) fn roll_back(&self, from: Position, to: Position) {
        if self.reached.load(SeqCst) <= from.0 {
            return;
        }
        self.contents.write().extent.roll_back(from.0, to.0);
        self.note_release();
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

    /// The row locks that the spill area represents, and what will go there.
    pub(crate) fn held(&self, db: &TxnDb, key: &[u8]) -> Result<Modes> {
        if self.bulk_locks(key) {
            return Ok(LockMode::Update.into());
        }
        let keeps = |position| self.keeps(position);
        let held = |key: &[u8]| spill_area::held(&db.backend.snapshot(), RANGE, self.id, key, keeps);
        let written = if self.covers(key) { held(key)? } else { Modes::NONE };
        let has_locks = self.contents.read().lock_indexes.contains(key::index_prefix(key));
        Ok(match has_locks {
            true => written.and(held(&[&[spill_area::LOCKS], key].concat())?),
            false => written,
        })
    }

    /// Returns when the transaction has ended, or may have given a row back, since `blocking` was last called.
    pub(crate) async fn let_go(&self, blocking: impl Fn() -> Result<bool>) -> Result<()> {
        let given_back = self.given_back.notified();
        futures::pin_mut!(given_back);
        given_back.as_mut().enable();
        if blocking()? {
            let ended = self.slot.ended();
            futures::pin_mut!(ended);
            futures::future::select(given_back, ended).await;
        }
        Ok(())
    }

    pub(crate) fn keeps(&self, at: Position) -> bool {
        self.contents.read().extent.keeps(at)
    }

    /// When it was committed; `None` before.
    pub(crate) fn committed(&self) -> Option<Ts> {
        match self.committed.load(SeqCst) {
            0 => None,
            ts => Some(Ts(ts)),
        }
    }

    /// Keeps writers off; a writer that latched before is found in the in-flight map.
    pub(crate) fn fence(&self) {
        self.fenced.store(true, SeqCst);
    }

    pub(crate) fn include(&self, keys: impl Iterator<Item = impl AsRef<[u8]>>) {
        let extent = &mut self.contents.write().extent;
        keys.for_each(|key| extent.include(key.as_ref()));
    }

    /// Reads of these keys, ascending, are in the spill area.
    pub(crate) fn include_reads<'k>(&self, keys: impl Iterator<Item = &'k Key>) {
        add_indexes(&mut self.contents.write().read_indexes, keys);
    }

    /// Locks of these keys, ascending, are in the spill area.
    pub(crate) fn include_locks<'k>(&self, keys: impl Iterator<Item = &'k Key>) {
        add_indexes(&mut self.contents.write().lock_indexes, keys);
    }

    /// Writes of these keys, ascending, may change rows, or write a key again.
    pub(crate) fn include_changes<'k>(&self, keys: impl Iterator<Item = &'k Key>) {
        add_indexes(&mut self.contents.write().mixed_indexes, keys);
    }

    /// Whether all writes of the index that `span` is of are new rows and entries, each key once.
    pub(crate) fn only_loads(&self, span: &Span) -> bool {
        !self.contents.read().mixed_indexes.contains(key::index_prefix(&span.lo))
    }

    pub(crate) fn read_spans(&self) -> Vec<Span> {
        whole_indexes(&self.contents.read().read_indexes)
    }

    pub(crate) fn lock_spans(&self) -> Vec<Span> {
        whole_indexes(&self.contents.read().lock_indexes)
    }

    pub(crate) fn spilled_up_to(&self, end: Position) {
        self.contents.write().spills.push(end);
    }

    /// Whether a spill lies between two writes.
    pub(crate) fn spilled_between(&self, before: Position, after: Position) -> bool {
        self.contents.read().spills.iter().any(|end| before < *end && *end <= after)
    }

    fn is_fenced(&self) -> bool {
        self.fenced.load(SeqCst) && !self.slot.is_done()
    }
}

/// Adds the indexes of ascending keys.
fn add_indexes<'k>(indexes: &mut BTreeSet<Vec<u8>>, keys: impl Iterator<Item = &'k Key>) {
    let mut last: &[u8] = &[];
    for key in keys {
        let index = key::index_prefix(key);
        if index != last {
            indexes.insert(index.to_vec());
            last = index;
        }
    }
}

fn whole_indexes(indexes: &BTreeSet<Vec<u8>>) -> Vec<Span> {
    indexes.iter().map(|index| Span { lo: index.clone(), hi: key::prefix_end(index) }).collect()
}

/// The large transactions of a range. Readers load a counter; only if it is not zero they lock the
/// list, for as long as it takes to copy it.
#[derive(Default)]
pub(crate) struct LargeTxns {
    count: AtomicUsize,
    list: RwLock<Vec<Arc<Large>>>,
    /// Bulk locks made so far; locked while one is published (`bulk_locks`).
    last_bulk_lock: Mutex<u64>,
}

impl LargeTxns {
    pub(crate) fn add(&self, large: Arc<Large>) {
        let mut list = self.list.write();
        list.push(large);
        self.count.store(list.len(), SeqCst);
    }

    pub(crate) fn remove(&self, id: u64) {
        let mut list = self.list.write();
        list.retain(|large| large.id != id);
        self.count.store(list.len(), SeqCst);
    }

    pub(crate) fn len(&self) -> usize {
        self.count.load(SeqCst)
    }

    pub(crate) fn find(&self, id: u64) -> Option<Arc<Large>> {
        self.all().into_iter().find(|large| large.id == id)
    }

    /// All of them; no allocation when there is none.
    pub(crate) fn all(&self) -> Vec<Arc<Large>> {
        if self.count.load(SeqCst) == 0 { vec![] } else { self.list.read().clone() }
    }

    /// Those that are committed and not resolved, and whose writes `ts` sees.
    pub(crate) fn unresolved(&self, ts: Ts) -> Vec<Arc<Large>> {
        let mut all = self.all();
        all.retain(|large| large.committed().is_some_and(|at| at <= ts));
        all
    }

    /// A commit in progress that a reader of `key` at `ts` has to wait for.
    pub(crate) fn blocker(&self, key: &[u8], ts: Ts) -> Option<Arc<Large>> {
        self.those(|large| large.blocks_at(ts) && large.covers(key)).pop()
    }

    pub(crate) fn blockers_in(&self, span: &Span, ts: Ts) -> Vec<Arc<Large>> {
        let mut all = self.all();
        all.retain(|large| large.blocks_at(ts) && large.touches(span));
        all
    }

    /// Those whose keys nobody may commit now.
    pub(crate) fn fenced(&self) -> Vec<Arc<Large>> {
        let mut all = self.all();
        all.retain(|large| large.is_fenced());
        all
    }

    /// Those of others that are not at their end.
    pub(crate) fn open_but(&self, owner: TxnId) -> Vec<Arc<Large>> {
        self.those(|large| large.owner != owner && !large.slot.is_done())
    }

    /// As `all`, and no allocation when none is wanted.
    fn those(&self, wanted: impl Fn(&Large) -> bool) -> Vec<Arc<Large>> {
        if self.count.load(SeqCst) == 0 {
            return vec![];
        }
        self.list.read().iter().filter(|large| wanted(large)).cloned().collect()
    }

    /// The record of a large transaction has been applied.
    pub(crate) fn commit_applied(&self, id: u64, ts: Ts, forget: impl FnOnce(&[Span])) {
        if let Some(large) = self.find(id) {
            // First the timestamp: a reader that fills the cache after `forget` has read the spill area.
            large.committed.store(ts.0, SeqCst);
            forget(&large.spans());
        }
    }
}

/// The newer of `known` and what unresolved transactions committed for `key` at or below `ts`.
pub(crate) fn newest(
    unresolved: &[Arc<Large>],
    snapshot: &AnySnapshot,
    key: &[u8],
    ts: Ts,
    mut known: Newest,
) -> Result<Newest> {
    for large in unresolved {
        let Some(at) = large.committed().filter(|at| *at <= ts && *at > known.ts) else { continue };
        if !large.covers(key) {
            continue;
        }
        let keeps = |position| large.keeps(position);
        let found = spill_area::get(snapshot, RANGE, large.id, key, Position(u64::MAX), keeps)?;
        if let Some(write) = found {
            known = Newest { ts: at, tag: large.tag, row: write.row };
        }
    }
    Ok(known)
}

impl Large {
    /// What the transaction itself sees of its spilled writes.
    pub(crate) fn read(&self, db: &TxnDb, key: &[u8], limit: Position) -> Result<Option<Write>> {
        if !self.covers(key) {
            return Ok(None);
        }
        let keeps = |position| self.keeps(position);
        Ok(spill_area::get(&db.backend.snapshot(), RANGE, self.id, key, limit, keeps)?)
    }

    fn blocks_at(&self, ts: Ts) -> bool {
        self.slot.matters_at(ts)
    }
}
