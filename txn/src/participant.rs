//! The participant: the transaction state on the leader of a range, which its reads and commits share.
//!
//! Everything here is memory, rebuilt empty when the lease is gained with a floor above every read served before. Per key, in
//! the order a reader goes: `highwater` (raise), `inflight` (look), `cache` or `scan_cache` (look), engine. `changes` reports which
//! indexes changed at all, `tombstones` which spans hold only tombstones, `ends` how far temporary tables reach.
//!
//! Locks of the read and commit path, all short, sharded by key and never held across a wait:
//! 1. a shard of `inflight`, then under it (only in `applied`) a shard of `cache` or `scan_cache`;
//! 2. a shard of `crate::lock` (the graph of waits in front of it, only when somebody waits);
//! 3. a transaction's own write buffer.
//!
//! There is no lock that all transactions share; the one queue they meet in is the range's proposals.

pub(crate) mod highwater;
pub(crate) mod inflight;

use bytes::Buf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst, fence};

use storage::Ts;
use storage::engine::{Op, RangeId, Space, Span, WriteBatch};
use storage::mvcc;

use crate::change_log::is_log_key;
use crate::feed::Taps;
use crate::gc::CoveredKeys;
use crate::injected::{Bug, InjectedBug};
use crate::large::in_place::LoadedStorage;
use crate::large::{Large, spill_area};
use crate::large::{LargeTxns, record};
use crate::lock::LockTable;
use crate::memory::Memory;
use crate::metrics::Metrics;
use crate::{Key, Limits, Result};
use cache::{Newest, RowCache};
use changes::Changes;
use ends::Ends;
use highwater::HighWater;
use inflight::{CommitSlot, InFlight};
use scan_cache::ScanCache;
use tombstones::TombstoneSpans;
pub(crate) use txn_caches::{cache, changes, ends, scan_cache, tombstones};
use txn_keys::{Coverage, LOCAL_BYTE};

/// Batches with more operations than this refresh the row cache but do not fill it.
const CACHED_BATCH: usize = 256;

/// The range under whose own keys a node keeps what belongs to no single range: the records of large transactions,
/// global spill areas, the safe point.
pub(crate) const RANGE: RangeId = cluster::keys::FIRST_DATA;

/// What the range's transactions share; see the module header. It is the node's handler.
pub struct Participant {
    pub(crate) highwater: HighWater,
    pub(crate) inflight: InFlight,
    pub(crate) cache: RowCache,
    pub(crate) scan_cache: ScanCache,
    pub(crate) changes: Changes,
    pub(crate) tombstones: Arc<TombstoneSpans>,
    pub(crate) ends: Ends,
    /// When rows of each index were deleted last, or went to other keys.
    pub(crate) breaks: Changes,
    pub(crate) locks: LockTable,
    pub(crate) large: LargeTxns,
    pub(crate) loaded: LoadedStorage,
    pub(crate) covered: CoveredKeys,
    pub(crate) taps: Taps,
    /// Wakes the readers of the change log.
    pub(crate) log_appended: tokio::sync::watch::Sender<()>,
    pub(crate) memory: Arc<Memory>,
    /// One large transaction commits at a time.
    pub(crate) large_commit: tokio::sync::Mutex<()>,
    pub(crate) metrics: Metrics,
    /// The newest commit timestamp applied here: at or above every acknowledged commit.
    applied: AtomicU64,
    /// Snapshots below it may miss versions.
    gc_floor: AtomicU64,
    pub(crate) injected: InjectedBug,
}

impl Participant {
    pub fn new(limits: &Limits) -> Arc<Participant> {
        Arc::new(Participant {
            highwater: HighWater::new(),
            inflight: InFlight::new(),
            cache: RowCache::new(limits.cache_bytes),
            scan_cache: ScanCache::new(limits.scan_cache_bytes),
            changes: Changes::default(),
            tombstones: Arc::default(),
            ends: Ends::default(),
            breaks: Changes::default(),
            locks: LockTable::default(),
            large: LargeTxns::default(),
            loaded: LoadedStorage::default(),
            covered: CoveredKeys::default(),
            taps: Taps::default(),
            log_appended: tokio::sync::watch::Sender::new(()),
            memory: Memory::new(limits),
            large_commit: tokio::sync::Mutex::default(),
            metrics: Metrics::default(),
            applied: AtomicU64::new(0),
            gc_floor: AtomicU64::new(0),
            injected: InjectedBug::default(),
        })
    }

    /// A snapshot that sees every acknowledged commit. A commit at or below it that is not applied yet
    /// is in the in-flight map: it was published before its timestamp was taken, which was before this
    /// one was applied.
    pub(crate) fn snapshot_ts(&self) -> Ts {
        let newest = Ts(self.applied.load(SeqCst));
        if self.injected.has(Bug::SnapshotStepsBack) {
            let in_flight = self.inflight.slots_in(&Span { lo: vec![], hi: vec![] }, Coverage::All);
            return in_flight.iter().filter_map(|slot| slot.ts()).map(Ts::prev).fold(newest, Ts::min);
        }
        newest
    }

    /// Any timestamp that the oracle has issued is a snapshot, for the reason above.
    pub(crate) fn observe(&self, ts: Ts) {
        self.applied.fetch_max(ts.0, SeqCst);
    }

    pub(crate) fn gc_floor(&self) -> Ts {
        Ts(self.gc_floor.load(SeqCst))
    }

    pub(crate) fn raise_gc_floor(&self, to: Ts) {
        self.gc_floor.fetch_max(to.0, SeqCst);
    }

    /// Closes `ts` for the key of a point read; returns the commit that it has to wait for.
    pub(crate) fn close_ts_for_key(&self, hash: u64, key: &[u8], ts: Ts) -> Option<Arc<CommitSlot>> {
        self.highwater.raise_key(hash, ts);
        if self.injected.has(Bug::ReadsPassCommits) {
            return None;
        }
        let large = || self.large.blocker(key, ts).map(|large| large.slot.clone());
        let commit = self.inflight.blocker(hash, key, ts).or_else(large);
        self.injected.preemption_point();
        commit
    }

    /// Closes `ts` for the span of a scan; returns the commits that it has to wait for.
    pub(crate) fn close_ts_for_span(&self, span: &Span, coverage: Coverage, ts: Ts) -> Vec<Arc<CommitSlot>> {
        self.highwater.raise_span(coverage, ts);
        if self.injected.has(Bug::ScansPassCommits) {
            return Vec::new();
        }
        let mut commits = self.inflight.blockers_in(span, coverage, ts);
        commits.extend(self.large.blockers_in(span, ts).into_iter().map(|large| large.slot.clone()));
        self.injected.preemption_point();
        commits
    }

    /// The engine holds `batch`: makes it visible to readers here, before its proposer is woken.
    pub(crate) fn on_applied(&self, batch: &WriteBatch) {
        // First: whoever has waited for a commit finds it in the feed.
        self.taps.applied(batch);
        if self.large.len() > 0 {
            self.on_spilled(batch);
        }
        let small = batch.len() <= CACHED_BATCH;
        let mut ended: Vec<Arc<CommitSlot>> = Vec::new();
        let (mut newest, mut may_have_logged) = (Ts::ZERO, false);
        let mut erased: Vec<Span> = Vec::new();
        let (mut noted, mut broken) = (Noted::default(), Noted::default());
        // The engine's change lies before every look at `tombstones`.
        fence(SeqCst);
        for op in batch.iter() {
            match op {
                Op::Put { space: Space::Data, key, value } if key.first() > Some(&LOCAL_BYTE) => {
                    let Ok((key, ts)) = mvcc::split(key) else { continue };
                    noted.add(&self.changes, key, ts);
                    may_have_logged |= is_log_key(key);
                    self.tombstones.note(txn_keys::index_prefix(key), key);
                    if storage::key::is_unlogged(key) {
                        self.ends.note(key);
                    }
                    if !mvcc::continues(value) {
                        broken.add(&self.breaks, key, ts);
                    }
                    let publish = || match mvcc::read_version(value) {
                        _ if self.injected.has(Bug::StaleRows) => {}
                        Ok(version) => {
                            self.cache.publish(key, (ts, version), small);
                            self.scan_cache.publish(key, ts, version.row);
                        }
                        Err(_) => self.invalidate(key),
                    };
                    match self.inflight.finish(key, ts, publish) {
                        Some(slot) if ended.iter().any(|known| Arc::ptr_eq(known, &slot)) => {}
                        Some(slot) => ended.push(slot),
                        None => self.invalidate(key),
                    }
                    newest = newest.max(ts);
                }
                Op::Put { space: Space::Data, key, value } => {
                    if let Some((large, ts)) = self.committed_by(key, value) {
                        self.on_large_committed(&large, ts);
                    }
                }
                Op::Delete { space: Space::Data, key } | Op::Purge { key } => {
                    if let Ok((key, ts)) = mvcc::split(key) {
                        noted.add(&self.changes, key, ts);
                        self.invalidate(key);
                    }
                }
                Op::DeleteRange { space: Space::Data, lo, hi } => {
                    erased.push(Span { lo: lo.to_vec(), hi: hi.to_vec() });
                }
                _ => {}
            }
        }
        if !erased.is_empty() {
            // Nobody can read them: what others remember of their rows stays true.
            self.ends.forget(&erased);
            self.uncache(&erased);
        }
        self.applied.fetch_max(newest.0, SeqCst);
        for slot in ended {
            slot.end();
        }
        if may_have_logged {
            self.log_appended.send_replace(());
        }
    }

    /// All versions of a parallel commit are applied: from now on they are what readers find.
    pub(crate) fn on_decided<'k>(
        &self,
        slot: &Arc<CommitSlot>,
        ts: Ts,
        versions: impl Iterator<Item = (&'k Key, Newest)>,
    ) {
        slot.unite();
        for (key, newest) in versions {
            self.inflight.finish(key, ts, || self.cache.publish(key, newest.version(), true));
        }
    }

    /// Rows of these spans have changed by other means than a batch's versions, at `ts` at the latest:
    /// whatever is remembered of them goes.
    pub(crate) fn forget(&self, spans: &[Span], ts: Ts) {
        self.changes.note_all(ts);
        self.ends.forget(spans);
        self.breaks.note_all(ts);
        self.uncache(spans);
    }

    /// A version of the key has changed that need not be its newest.
    fn invalidate(&self, key: &[u8]) {
        self.cache.invalidate(key);
        self.scan_cache.invalidate(key);
    }

    fn uncache(&self, spans: &[Span]) {
        // First: a scan that fills its cache afterwards must not have skipped a tombstone span.
        self.tombstones.cut(spans);
        self.cache.forget(spans);
        self.scan_cache.forget(spans);
    }

    /// Leaves the memory of the caches to another participant of this node.
    pub(crate) fn disable_caches(&self) {
        self.cache.disable();
        self.scan_cache.disable();
    }

    /// A file has brought rows at `ts` into a span of one index.
    pub(crate) fn on_ingested(&self, span: &Span, ts: Ts) {
        let spans = std::slice::from_ref(span);
        self.taps.bypassed(spans, ts);
        self.changes.note(txn_keys::hash(txn_keys::index_prefix(&span.lo)), ts);
        self.uncache(spans);
        self.observe(ts);
    }

    /// These spans may have versions that nobody has told of, at any timestamp that has been issued.
    pub(crate) fn on_gap(&self, spans: &[Span]) {
        [&self.changes, &self.breaks].into_iter().for_each(Changes::open_gap);
        self.forget(spans, Ts::ZERO);
    }

    /// The large transaction that a range-local entry commits, if this node has it in its list.
    fn committed_by(&self, key: &[u8], value: &[u8]) -> Option<(Arc<Large>, Ts)> {
        if self.large.len() == 0 {
            return None;
        }
        let large = self
            .large
            .find(record::owner(mvcc::split(key).ok()?.0)?)
            .filter(|large| !large.slot.is_done())?;
        Some((large, record::read(mvcc::read_version(value).ok()?.row?).ok()?.committed?))
    }

    /// The record of a large transaction has been applied, here or at the meta leader.
    pub(crate) fn on_large_committed(&self, large: &Large, ts: Ts) {
        let spans = large.spans();
        self.taps.bypassed(&spans, ts);
        self.loaded.add(large, ts, self.gc_floor());
        // First the timestamp: a reader that fills the cache after `forget` has read the spill area.
        large.set_committed(ts);
        match self.injected.has(Bug::LargeKeepsCache) {
            true => [&self.changes, &self.breaks].into_iter().for_each(|changes| changes.note_all(ts)),
            false => self.forget(&spans, ts),
        }
        // Not before: the collector would look for this garbage while there is none.
        self.covered.add_all(&large.covered);
        self.observe(ts);
        large.slot.end();
        self.log_appended.send_replace(());
    }

    /// A replica that lags gets spilled writes after their commit. What it has taken for the newest versions is stale then.
    #[cold]
    fn on_spilled(&self, batch: &WriteBatch) {
        let large = spill_area::written_by(batch).and_then(|id| self.large.find(id));
        if let Some(large) =
            large.filter(|large| large.committed().is_some() && !self.injected.has(Bug::LateSpillsKeepCache))
        {
            self.uncache(&large.spans());
        }
    }

    /// The lease begins: no commit may land at or below `floor`, and every snapshot lies at or above it.
    pub(crate) fn on_lease_gained(&self, floor: Ts) {
        self.forget(&[Span { lo: vec![], hi: vec![] }], floor);
        self.highwater.raise_floor(floor);
        self.observe(floor);
    }
}

/// The last change that was noted of a batch: keys of one index in a row are noted once.
#[derive(Default)]
struct Noted {
    prefix: Vec<u8>,
    ts: Ts,
}

impl Noted {
    /// Must be called before the key leaves the in-flight map.
    fn add(&mut self, changes: &Changes, key: &[u8], ts: Ts) {
        let prefix = txn_keys::index_prefix(key);
        if self.prefix != prefix || self.ts != ts {
            changes.note(txn_keys::hash(prefix), ts);
            self.prefix.clear();
            self.prefix.extend_from_slice(prefix);
            self.ts = ts;
        }
    }
}

/// Reads the stored value of a version; the row takes over its bytes.
pub(crate) fn decode(ts: Ts, mut value: storage::engine::Value) -> Result<Newest> {
    let mvcc::Version { tag, row } = mvcc::read_version(&value)?;
    let row = row.map(<[u8]>::len).map(|len| {
        value.advance(value.len() - len);
        value
    });
    Ok(Newest { ts, tag, row })
}

/// What the check of a read needs to know of a key.
#[derive(Clone, Copy)]
pub(crate) struct KeyHash {
    pub(crate) key: u64,
    pub(crate) index: u64,
}

impl KeyHash {
    pub(crate) fn of(key: &[u8]) -> KeyHash {
        KeyHash { key: txn_keys::hash(key), index: txn_keys::hash(txn_keys::index_prefix(key)) }
    }
}
