//! The engine on RocksDB: one database per node for all ranges, no write-ahead log of its own.
//!
//! - `store` opens the database: column families `data`, `intent`, `meta` (apply states) and one for `copies`; it owns
//!   the FORMAT file and turns RocksDB's errors into ours. `options` sizes it. `file_system` encrypts its files.
//! - An iteration of the apply loop is one RocksDB batch, apply states included, and flushes are atomic
//!   over all column families: after a crash the files hold a prefix of the iterations. `persisted` reads
//!   `meta` bypassing the memtables.
//! - `read` has snapshots and cursors. Every apply publishes a `View`, so that taking a snapshot is
//!   a pointer copy; point reads and short scans reuse pooled cursors.
//! - `pinned` holds cursors and snapshots that keep the database open, with unsafe code.
//! - `page_cache` decides whether a point read that must not wait may read a file.
//! - `gc` drops covered versions while RocksDB compacts, `purge` finds those that are left of a deleted key; `reclaim` gives the
//!   space of removed spans back.
//! - `staged` writes table files beside the database, for batches that load them; `warm` then reads them
//!   into the block cache.
//! - `copies` keeps columnar segments of tables, and is notified of every write.
//!
//! A full disk: `apply` and `checkpoint` return `Error::DiskFull` and have applied nothing. RocksDB looks for room every few
//! seconds; once there is as much as the largest memtable, the same call succeeds. Nobody has to restart the engine.
//!
//! Locks, in order: `writer`, then `current`, or the list of loaded files; pool slots are only ever tried.

mod copies;
mod file_system;
mod gc;
mod options;
mod page_cache;
mod pinned;
mod purge;
mod read;
mod reclaim;
mod staged;
mod store;
mod warm;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard, RwLock};

use super::{
    ApplyState, Collected, Engine, Fill, Op, RangeId, ReadMode, SafePoint, Snapshot, Space, Span, WriteBatch,
};
use crate::{Error, Result};
use copies::Directory;
pub use copies::{Copies, CopyTotals, Delta, Segment, SegmentBuilder, Settled};
use gc::Garbage;
pub use options::LsmOptions;
use purge::Purges;
pub use read::{LsmIter, LsmSnapshot};
use read::{Shared, View};
use reclaim::Reclaimer;
use staged::StagedFiles;
pub(super) use staged::reach;
use store::{ColumnFamilyId, Store};

/// Below this estimate `approx_bytes` counts entries, because RocksDB's estimate sees files only.
const ESTIMATE_TRUSTED_FROM: u64 = 1 << 20;
/// Longer than a write takes that waits for no disk.
const SHORT_WAIT: Duration = Duration::from_millis(1);
/// Entries `approx_bytes` counts at most: about a millisecond.
const COUNT_AT_MAX: usize = 10_000;
/// The delta keys of columnar copies may take as much memory as this part of the cache.
const DELTA_KEYS_PART: usize = 8;

/// See the module header. Dropping it flushes what is in memory; the database closes when the last
/// snapshot and cursor are gone too.
pub struct LsmEngine {
    /// Held over every change of the database, so that views are published in order.
    writer: Mutex<()>,
    current: RwLock<Arc<View>>,
    shared: Arc<Shared>,
    store: Arc<Store>,
    garbage: Arc<Garbage>,
    reclaimer: Reclaimer,
    staged: StagedFiles,
    copies: Directory,
}

impl LsmEngine {
    /// Opens or creates the database in `dir`. Rejects a directory that a newer version wrote.
    pub fn open(dir: &Path, options: &LsmOptions) -> Result<LsmEngine> {
        let garbage = Arc::new(Garbage::default());
        let store = Arc::new(Store::open(dir, options, &garbage)?);
        let shared = Arc::new(Shared::new(store.clone()));
        let view = Arc::new(View::take(&shared));
        let copies =
            Directory::open(&store, shared.clone(), &view.states()?, options.cache_bytes / DELTA_KEYS_PART)?;
        let current = RwLock::new(view);
        let staged = StagedFiles::open(store.clone())?;
        let reclaimer = Reclaimer::new(store.clone());
        Ok(LsmEngine { writer: Mutex::new(()), current, shared, store, garbage, reclaimer, staged, copies })
    }

    /// From now on only builds that know the B+tree's journal open the database.
    pub(super) fn require_journal(&self) -> Result<()> {
        self.store.require_journal()
    }

    /// Runs a change of the database and publishes the view that shows it.
    fn change(&self, change: impl FnOnce(&Store) -> Result<()>) -> Result<()> {
        self.change_locked(self.writer.lock(), change)
    }

    fn change_locked(
        &self,
        _writer: MutexGuard<'_, ()>,
        change: impl FnOnce(&Store) -> Result<()>,
    ) -> Result<()> {
        self.shared.begin_change();
        let changed = change(&self.store);
        let view = Arc::new(View::take(&self.shared));
        // The old view goes after the lock: its end is a call into RocksDB.
        let old = std::mem::replace(&mut *self.current.write(), view);
        drop(old);
        changed
    }

    fn view(&self) -> Arc<View> {
        self.current.read().clone()
    }

    /// Applies batches of one iteration atomically.
    fn write(&self, batches: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()> {
        self.change(|store| {
            let (mut out, purges) = (rocksdb::WriteBatch::default(), Purges::of(self, batches));
            for (_, effects, _) in batches {
                for op in effects.iter() {
                    match op {
                        Op::Purge { key } => {
                            purges.each_version(key, |key| {
                                out.delete_cf(store.family(ColumnFamilyId::Data), key)
                            })?;
                        }
                        op => push_op(store, &mut out, batches, op)?,
                    }
                }
            }
            // The write is atomic: of a run of batches of one range only the last state is ever seen.
            let runs = batches.chunk_by(|(a, _, _), (b, _, _)| a == b);
            let states = || runs.clone().filter_map(<[_]>::last).map(|(range, _, state)| (*range, *state));
            states().for_each(|(range, state)| push_state(store, &mut out, range, state));
            self.copies.note(batches.iter().flat_map(|(_, effects, _)| effects.iter()), states());
            self.copies.write(store, out, ReadMode::Block)
        })
    }

    /// Applies a batch that loads files.
    fn load(&self, range: RangeId, files: &WriteBatch, state: ApplyState) -> Result<()> {
        let named = |wanted| {
            files.iter().filter_map(move |op| match op {
                Op::Load { space, file } if space == wanted => Some(file),
                _ => None,
            })
        };
        self.change(|store| {
            named(Space::Data).for_each(|name| self.copies.note_span(&staged::reach(name)));
            for space in [Space::Data, Space::Intent] {
                let names: Vec<&str> = named(space).collect();
                if !names.is_empty() {
                    self.staged.load(space, &names)?;
                }
            }
            let mut out = rocksdb::WriteBatch::default();
            push_state(store, &mut out, range, state);
            self.copies.note(std::iter::empty(), std::iter::once((range, state)));
            self.copies.write(store, out, ReadMode::Block)
        })?;
        self.staged.applied(named(Space::Data).chain(named(Space::Intent)));
        Ok(())
    }

    /// Estimated bytes of a span.
    fn estimate(&self, space: Space, span: &Span) -> Result<u64> {
        let files = self.store.approx_file_bytes(space, span)?;
        if files >= ESTIMATE_TRUSTED_FROM {
            return Ok(files);
        }
        Ok(files.max(super::count_bytes(
            self.snapshot().iter(space, span, ReadMode::Block)?,
            span,
            COUNT_AT_MAX,
        )?))
    }
}

impl Engine for LsmEngine {
    type Snap = LsmSnapshot;

    fn ranges(&self) -> Result<Vec<(RangeId, ApplyState)>> {
        self.view().states()
    }

    /// Atomic, unless files are loaded: those go in between the batches before and behind them.
    fn apply(&self, iteration: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()> {
        for run in iteration.chunk_by(|(_, a, _), (_, b, _)| !a.is_load() && !b.is_load()) {
            match run {
                [(range, files, state)] if files.is_load() => self.load(*range, files, *state)?,
                batches => self.write(batches)?,
            }
        }
        Ok(())
    }

    fn snapshot(&self) -> LsmSnapshot {
        LsmSnapshot::new(self.view())
    }

    fn persisted(&self, range: RangeId) -> Result<Option<ApplyState>> {
        self.store.persisted(range)
    }

    fn checkpoint(&self) -> Result<()> {
        // First, since the flush may need the room.
        let reclaimed = self.reclaimer.retry_deferred();
        let files = self.staged.before_checkpoint();
        let flushed = self.store.flush();
        self.staged.after_checkpoint(files, flushed.is_ok())?;
        flushed?;
        // An idle cursor would hold on to the memtables that the flush has just replaced.
        self.shared.forget_cursors();
        reclaimed
    }

    fn stage(&self, space: Space, fill: Fill<'_>) -> Result<Option<String>> {
        self.staged.write(space, fill)
    }

    fn unstage(&self, only: Option<&str>) -> Result<()> {
        self.staged.remove(only)
    }

    fn reclaim(&self, space: Space, span: &Span) -> Result<()> {
        self.reclaimer.add(space, span)?;
        // An idle cursor would keep the replaced files on the disk.
        self.shared.forget_cursors();
        Ok(())
    }

    fn apply_unlogged(&self, batch: &WriteBatch, mode: ReadMode) -> Result<()> {
        let mut out = rocksdb::WriteBatch::default();
        batch.iter().try_for_each(|op| push_op(&self.store, &mut out, &[], op))?;
        let writer = match mode {
            ReadMode::Block => self.writer.lock(),
            ReadMode::CacheOnly => self.writer.try_lock_for(SHORT_WAIT).ok_or(Error::WouldBlock)?,
        };
        self.change_locked(writer, |store| {
            self.copies.note(batch.iter(), std::iter::empty());
            self.copies.write(store, out, mode)
        })
    }

    fn compacted_with(&self, span: &Span) -> Result<u64> {
        let files = self.store.files(Space::Data)?;
        Ok(files.iter().filter(|file| file.touches(span)).map(|file| file.bytes).sum())
    }

    /// From file sizes; spans below 1 MiB by counting at most 10,000 entries.
    fn approx_bytes(&self, span: &Span) -> Result<u64> {
        self.estimate(Space::Data, span)
    }

    fn approx_intent_bytes(&self, span: &Span) -> Result<u64> {
        self.estimate(Space::Intent, span)
    }

    fn set_gc_safe_point(&self, safe_point: impl Into<SafePoint>) {
        self.garbage.raise_safe_point(safe_point.into());
    }

    fn compact(&self, span: &Span) -> Result<()> {
        self.store.resume_compactions()?;
        self.store.compact(Space::Data, span);
        self.shared.forget_cursors();
        Ok(())
    }

    fn collected(&self) -> Collected {
        self.garbage.collected()
    }

    fn dirty_bytes(&self) -> u64 {
        self.store.memtable_bytes()
    }

    fn end_background_work(&self) {
        self.staged.end();
        self.store.db().cancel_all_background_work(true);
    }

    fn copies(&self) -> Option<Copies<'_>> {
        Some(Copies(self))
    }
}

fn push_state(store: &Store, out: &mut rocksdb::WriteBatch, range: RangeId, state: ApplyState) {
    let (family, key) = (store.family(ColumnFamilyId::Meta), store::range_key(range));
    match state {
        ApplyState::ABSENT => out.delete_cf(family, key),
        state => out.put_cf(family, key, store::encode_state(state)),
    }
}

/// Adds one effect to a batch.
fn push_op(
    store: &Store,
    out: &mut rocksdb::WriteBatch,
    iteration: &[(RangeId, &WriteBatch, ApplyState)],
    op: Op<'_>,
) -> Result<()> {
    match op {
        Op::Put { space, key, value } => out.put_cf(store.family(space.into()), key, value),
        Op::Delete { space, key } => out.delete_cf(store.family(space.into()), key),
        Op::DeleteRange { space, lo, hi: [] } => {
            let last = last_key(store, iteration, space)?;
            if let Some(mut end) = last.filter(|last| last[..] >= *lo) {
                end.push(0);
                out.delete_range_cf(store.family(space.into()), lo, &end);
            }
        }
        Op::DeleteRange { space, lo, hi } if lo < hi => {
            out.delete_range_cf(store.family(space.into()), lo, hi);
        }
        Op::DeleteRange { .. } => {}
        Op::Purge { .. } => return Err(Error::Malformed { what: "write batch: a purge that no log holds" }),
        Op::Load { .. } => return Err(Error::Malformed { what: "write batch: a file beside other effects" }),
    }
    Ok(())
}

/// The last key a delete range without upper bound can meet: RocksDB needs a bound. Keys put earlier in the same iteration are
/// not in the database yet.
fn last_key(
    store: &Store,
    iteration: &[(RangeId, &WriteBatch, ApplyState)],
    wanted: Space,
) -> Result<Option<Vec<u8>>> {
    let puts = iteration.iter().flat_map(|(_, batch, _)| batch.iter()).filter_map(|op| match op {
        Op::Put { space, key, .. } if space == wanted => Some(key.to_vec()),
        _ => None,
    });
    Ok(puts.max().max(store.last_key(wanted)?))
}

impl From<Space> for ColumnFamilyId {
    fn from(space: Space) -> ColumnFamilyId {
        match space {
            Space::Data => ColumnFamilyId::Data,
            Space::Intent => ColumnFamilyId::Intent,
        }
    }
}

/// Turns an error of RocksDB into ours. RocksDB reports a full disk by its message alone.
fn error(dir: &Path, op: &'static str, e: rocksdb::Error) -> Error {
    let path = PathBuf::from(dir);
    match e.kind() {
        rocksdb::ErrorKind::Incomplete => Error::WouldBlock,
        rocksdb::ErrorKind::Corruption => Error::Corruption { path, what: e.into_string() },
        _ if e.as_ref().contains("No space left on device") => Error::DiskFull { op, path },
        _ if e.as_ref().contains("While lock file")
            || e.as_ref().contains("lock hold by current process") =>
        {
            Error::InUse { path }
        }
        rocksdb::ErrorKind::IOError => Error::Io { op, path, source: std::io::Error::other(e.into_string()) },
        _ => Error::Engine(e.into_string()),
    }
}
