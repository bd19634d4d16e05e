//! One engine over two stores: a range spans the LSM and the B+tree, and a batch over both is atomic.
//!
//! - `route` says where a key lies, by its storage id, and takes batches and spans apart.
//! - The LSM alone has the apply states. What an iteration changes in the B+tree goes into a `journal` in the LSM, in the iteration's
//!   own atom, and then into the tree. A checkpoint fixes the tree's state, makes the LSM durable, and only then the tree.
//!   So the tree on disk is never ahead, and a start brings it up to the LSM's prefix of the log from the journal.
//! - `read`: a snapshot is one of each store, published when both hold an iteration.
//! - `staged` has the part of a staged file that is meant for the tree.
//! - A `watch` reports the keys that are written in either store.
//!
//! A full disk may stop an iteration between the two stores. Nobody sees it then, and the next change finishes it first; the
//! caller repeats the iteration, which changes nothing.
//!
//! Locks, in order: `trimmed`, `writer`, `current`.

mod journal;
mod read;
mod route;
mod staged;
mod watch;

use std::path::Path;
use std::sync::Arc;
use std::thread::Thread;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};

use super::btree::{BtreeEngine, BtreeOptions};
use super::lsm::{Copies, LsmEngine, LsmOptions};
use super::{
    ApplyState, Collected, Engine, Fill, Op, RangeId, ReadMode, SafePoint, Snapshot as _, Space, Span,
    WriteBatch,
};
use crate::vfs::RealVfs;
use crate::{Error, Result};
pub use read::{HybridIter, HybridSnapshot};
use route::Store;
pub use route::{btree_span, is_in_btree, reaches_btree};
use staged::StagedFiles;
use watch::Watches;
pub use watch::{Watch, WriteNumber, Written};

/// The directories of the two stores in a data directory.
pub const DIRECTORIES: [&str; 2] = ["lsm", "btree"];

/// Longer than a write takes that waits for no disk.
const SHORT_WAIT: Duration = Duration::from_millis(1);
/// The page cache's part of the engine's memory: a seventh. The tree is for small tables that change much.
const BTREE_PART: usize = 7;

/// Budgets of the two stores.
#[derive(Clone, Copy, Debug)]
pub struct HybridOptions {
    pub lsm: LsmOptions,
    pub btree: BtreeOptions,
}

impl HybridOptions {
    /// An engine that keeps within `bytes`.
    pub fn within(bytes: usize) -> HybridOptions {
        let pages = bytes / BTREE_PART;
        HybridOptions { lsm: LsmOptions::within(bytes - pages), btree: BtreeOptions::within(pages) }
    }
}

/// See the module header.
pub struct HybridEngine {
    /// Held over every change, so that both stores take them in one order.
    writer: Mutex<Writer>,
    current: RwLock<HybridSnapshot>,
    /// The first entry of the journal that may still be stored. Held over a checkpoint.
    trimmed: Mutex<u64>,
    lsm: LsmEngine,
    btree: BtreeEngine,
    staged: StagedFiles,
}

struct Writer {
    /// The number of the journal's last entry.
    last: u64,
    /// That entry, while the tree lacks it.
    owed: Option<WriteBatch>,
    watches: Watches,
}

impl HybridEngine {
    /// Opens or creates both stores in `dir`. Rejects two that do not belong together.
    pub fn open(dir: &Path, options: &HybridOptions) -> Result<HybridEngine> {
        let [lsm_dir, btree_dir] = DIRECTORIES.map(|directory| dir.join(directory));
        let lsm = LsmEngine::open(&lsm_dir, &options.lsm)?;
        let btree = BtreeEngine::open(Arc::new(RealVfs), &btree_dir, &options.btree)?;
        let (first, last) = journal::replay(&lsm, &btree, &btree_dir)?;
        let is_replayed = journal::durable(&btree)? < last;
        let engine = HybridEngine {
            writer: Mutex::new(Writer { last, owed: None, watches: Watches::default() }),
            current: RwLock::new(HybridSnapshot::of(&lsm, &btree)),
            trimmed: Mutex::new(first),
            staged: StagedFiles::open(btree_dir)?,
            lsm,
            btree,
        };
        // A node that keeps crashing would replay more each time.
        match is_replayed.then(|| engine.checkpoint()) {
            None | Some(Ok(()) | Err(Error::DiskFull { .. })) => Ok(engine),
            Some(Err(error)) => Err(error),
        }
    }

    /// Reports the writes from now on to a span within one index, and wakes `owner` when they pile up. Waits for a write in progress.
    pub fn watch(&self, span: Span, owner: Option<Thread>) -> Result<Arc<Watch>> {
        self.writer.lock().watches.add(span, owner)
    }

    /// Runs a change of the stores, and publishes the snapshot that shows it.
    fn change(&self, writer: &mut Writer, change: impl FnOnce(&mut Writer) -> Result<()>) -> Result<()> {
        self.pay(writer)?;
        change(writer)?;
        let snapshot = HybridSnapshot::of(&self.lsm, &self.btree);
        // The old one goes after the lock: its end is a call into both stores.
        let old = std::mem::replace(&mut *self.current.write(), snapshot);
        writer.watches.publish();
        drop(old);
        Ok(())
    }

    /// Lets go of what only the published snapshot holds: the pages that a store has replaced by itself.
    fn refresh(&self) -> Result<()> {
        self.change(&mut self.writer.lock(), |_| Ok(()))
    }

    /// Gives the tree the entry that it lacks.
    fn pay(&self, writer: &mut Writer) -> Result<()> {
        if let Some(entry) = &writer.owed {
            journal::apply(&self.btree, writer.last, entry)?;
        }
        writer.owed = None;
        Ok(())
    }

    /// `write` puts `for_lsm` into the LSM, which by then has `for_btree` in it as the next entry of the journal.
    fn write_both(
        &self,
        writer: &mut Writer,
        (mut for_lsm, for_btree): (WriteBatch, WriteBatch),
        write: impl FnOnce(&WriteBatch) -> Result<()>,
    ) -> Result<()> {
        if writer.last == 0 {
            // A tree that never had an entry has nothing to remove, and older builds still open such a directory.
            if !for_btree.iter().any(|op| matches!(op, Op::Put { .. })) {
                return write(&for_lsm);
            }
            self.lsm.require_journal()?;
        }
        journal::put(&mut for_lsm, writer.last + 1, &for_btree);
        write(&for_lsm)?;
        (writer.last, writer.owed) = (writer.last + 1, Some(for_btree));
        self.pay(writer)
    }

    /// Atomically applies batches that load no files.
    fn write(&self, writer: &mut Writer, batches: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()> {
        batches.iter().for_each(|(_, batch, _)| writer.watches.note(batch));
        if !batches.iter().any(|(_, batch, _)| route::touches_btree(batch)) {
            return self.lsm.apply(batches);
        }
        let mut for_btree = WriteBatch::new();
        let mut lsm_batches: Vec<_> =
            batches.iter().map(|(_, batch, _)| route::split(batch, &mut for_btree)).collect();
        let last = lsm_batches.pop().expect("one of them touches the tree");
        self.write_both(writer, (last, for_btree), |last| {
            let lsm_batches = batches.iter().zip(lsm_batches.iter().chain([last]));
            self.lsm.apply(
                &lsm_batches.map(|((range, _, state), rest)| (*range, rest, *state)).collect::<Vec<_>>(),
            )
        })
    }

    fn write_unlogged(&self, writer: &mut Writer, parts: (WriteBatch, WriteBatch)) -> Result<()> {
        self.write_both(writer, parts, |batch| self.lsm.apply_unlogged(batch, ReadMode::Block))
    }

    /// Applies a batch that loads files. The tree's entries go ahead of the apply state, as those of any file may.
    fn load(&self, writer: &mut Writer, range: RangeId, files: &WriteBatch, state: ApplyState) -> Result<()> {
        let (mut for_lsm, mut for_btree) = (WriteBatch::new(), vec![]);
        for op in files.iter() {
            let Op::Load { space, file } = op else { continue };
            let (of_lsm, of_btree) = staged::parts(file);
            of_lsm.into_iter().for_each(|name| for_lsm.load(space, name));
            if let (Space::Data, Some(name)) = (space, of_lsm) {
                writer.watches.note_file(&super::lsm::reach(name));
            }
            for_btree.extend(of_btree);
        }
        for name in &for_btree {
            self.staged.read(name, |chunk| {
                writer.watches.note(&chunk);
                self.write_unlogged(writer, (WriteBatch::new(), chunk))
            })?;
        }
        self.lsm.apply(&[(range, &for_lsm, state)])?;
        self.staged.applied(&for_btree);
        Ok(())
    }

    /// The sum of what each store says of its parts of a span.
    fn sum(
        span: &Span,
        of_lsm: impl Fn(&Span) -> Result<u64>,
        of_btree: impl Fn(&Span) -> Result<u64>,
    ) -> Result<u64> {
        let of_part = |(store, part): (Store, Span)| match store {
            Store::Lsm => of_lsm(&part),
            Store::Btree => of_btree(&part),
        };
        route::parts(&span.lo, &span.hi).map(of_part).sum()
    }
}

impl Engine for HybridEngine {
    type Snap = HybridSnapshot;

    /// As the published snapshot has them: the LSM may be an iteration ahead.
    fn ranges(&self) -> Result<Vec<(RangeId, ApplyState)>> {
        let (snapshot, mut shown) = (self.snapshot(), vec![]);
        for (range, _) in self.lsm.ranges()? {
            shown.extend(snapshot.state(range)?.map(|state| (range, state)));
        }
        Ok(shown)
    }

    fn apply(&self, iteration: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()> {
        self.change(&mut self.writer.lock(), |writer| {
            iteration.chunk_by(|(_, a, _), (_, b, _)| !a.is_load() && !b.is_load()).try_for_each(|run| {
                match run {
                    [(range, files, state)] if files.is_load() => self.load(writer, *range, files, *state),
                    batches => self.write(writer, batches),
                }
            })
        })
    }

    fn apply_unlogged(&self, batch: &WriteBatch, mode: ReadMode) -> Result<()> {
        let touches_btree = route::touches_btree(batch);
        let mut writer = match mode {
            ReadMode::Block => self.writer.lock(),
            ReadMode::CacheOnly => {
                let writer = self.writer.try_lock_for(SHORT_WAIT);
                writer.filter(|writer| writer.owed.is_none() && !touches_btree).ok_or(Error::WouldBlock)?
            }
        };
        self.change(&mut writer, |writer| {
            writer.watches.note(batch);
            if !touches_btree {
                return self.lsm.apply_unlogged(batch, mode);
            }
            let mut for_btree = WriteBatch::new();
            let for_lsm = route::split(batch, &mut for_btree);
            self.write_unlogged(writer, (for_lsm, for_btree))
        })
    }

    fn snapshot(&self) -> HybridSnapshot {
        self.current.read().clone()
    }

    /// The LSM's: what the tree lacks of that is in the journal.
    fn persisted(&self, range: RangeId) -> Result<Option<ApplyState>> {
        self.lsm.persisted(range)
    }

    fn checkpoint(&self) -> Result<()> {
        let (mut trimmed, files) = (self.trimmed.lock(), self.staged.loaded());
        self.btree.checkpoint_after(|| self.lsm.checkpoint())?;
        self.staged.forget(&files)?;
        journal::trim(&self.lsm, &self.btree, &mut trimmed)?;
        self.refresh()
    }

    fn stage(&self, space: Space, fill: Fill<'_>) -> Result<Option<String>> {
        match space {
            Space::Data => self.staged.write(&self.lsm, fill),
            Space::Intent => self.lsm.stage(space, fill),
        }
    }

    fn unstage(&self, only: Option<&str>) -> Result<()> {
        let Some(name) = only else {
            self.lsm.unstage(None)?;
            return self.staged.remove_unnamed();
        };
        let (of_lsm, of_btree) = staged::parts(name);
        of_lsm.map_or(Ok(()), |name| self.lsm.unstage(Some(name)))?;
        of_btree.map_or(Ok(()), |name| self.staged.remove(name))
    }

    fn approx_bytes(&self, span: &Span) -> Result<u64> {
        Self::sum(span, |part| self.lsm.approx_bytes(part), |part| self.btree.approx_bytes(part))
    }

    fn approx_intent_bytes(&self, span: &Span) -> Result<u64> {
        self.lsm.approx_intent_bytes(span)
    }

    /// Not for the tree, which would drop tombstones too.
    fn set_gc_safe_point(&self, safe_point: impl Into<SafePoint>) {
        self.lsm.set_gc_safe_point(safe_point);
    }

    fn set_btree_safe_point(&self, safe_point: SafePoint) {
        self.btree.set_gc_safe_point(safe_point);
    }

    fn reclaim(&self, space: Space, span: &Span) -> Result<()> {
        if space == Space::Intent {
            return self.lsm.reclaim(space, span);
        }
        route::parts(&span.lo, &span.hi).try_for_each(|(store, part)| match store {
            Store::Lsm => self.lsm.reclaim(space, &part),
            Store::Btree => self.btree.reclaim(space, &part),
        })
    }

    fn compact(&self, span: &Span) -> Result<()> {
        route::parts(&span.lo, &span.hi).try_for_each(|(store, part)| match store {
            Store::Lsm => self.lsm.compact(&part),
            Store::Btree => self.btree.compact(&part).and_then(|()| self.refresh()),
        })
    }

    fn compacted_with(&self, span: &Span) -> Result<u64> {
        Self::sum(span, |part| self.lsm.compacted_with(part), |part| self.btree.compacted_with(part))
    }

    fn collected(&self) -> Collected {
        let (lsm, btree) = (self.lsm.collected(), self.btree.collected());
        Collected {
            versions: lsm.versions + btree.versions,
            bytes: lsm.bytes + btree.bytes,
            compacted: lsm.compacted + btree.compacted,
        }
    }

    /// The LSM's: it has all that the tree was given.
    fn dirty_bytes(&self) -> u64 {
        self.lsm.dirty_bytes()
    }

    fn end_background_work(&self) {
        self.lsm.end_background_work();
        self.btree.end_background_work();
    }

    /// They see the LSM alone: no segment may be built where `is_in_btree`.
    fn copies(&self) -> Option<Copies<'_>> {
        self.lsm.copies()
    }
}
