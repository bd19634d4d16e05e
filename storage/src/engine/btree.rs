//! The B+tree engine: one copy-on-write tree per space, in one file. It has no log and no threads.
//!
//! - An iteration of the apply loop is one `builder`: `edit` copies the nodes (`node`, `leaf`, `strings`) on the paths to its keys, and
//!   `gc` takes old versions and deleted keys out of them. The new roots are published as a `View`, so a snapshot is a pointer
//!   (`read`, `cursor`), and an iteration that fails has not happened.
//! - Changed nodes stay in memory up to a budget. Beyond it, and for a checkpoint, `output` writes them to pages that `free`
//!   hands out: those that no snapshot and no checkpoint can reach. `pages` reads them back, through `cache`.
//! - A checkpoint writes the rest, and a manifest with roots, apply states and free pages; `superblocks` makes that the
//!   durable one. Nothing else does: after a crash the engine is its last checkpoint, and the raft log brings the rest.
//! - `format` has the bytes, `staged` the files that batches load, and `check` tests all that the others rely on.
//!
//! A full disk: `apply` and `checkpoint` return `Error::DiskFull`, have lost nothing, and succeed once there is room. After a
//! failed fsync nothing more is written.
//!
//! Locks, in order: `checkpointer`, `writer`, then one of `current`, `durable`, `collected`, the list of loaded files, or a
//! shard of the cache. No fsync happens under `writer`.

mod builder;
mod cache;
mod check;
mod cursor;
mod edit;
mod format;
mod free;
mod gc;
mod leaf;
mod node;
mod output;
mod pages;
mod read;
mod staged;
mod strings;
mod superblocks;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};

use super::{ApplyState, Collected, Engine, Fill, RangeId, ReadMode, SafePoint, Space, Span, WriteBatch};
use crate::vfs::Vfs;
use crate::{Error, Result, Ts};
use builder::{SLICE_BYTES, TreeBuilder};
pub use check::TreeStats;
use format::{Extent, Manifest};
use free::Allocator;
use node::Child;
use pages::Pages;
use read::View;
pub use read::{BtreeIter, BtreeSnapshot};
use staged::StagedFiles;

/// Longer than a change takes that waits for no disk.
const SHORT_WAIT: Duration = Duration::from_millis(1);

/// Memory is taken as it is needed. Snapshots keep the changed nodes that they show, beyond these budgets.
#[derive(Clone, Copy, Debug)]
pub struct BtreeOptions {
    /// For pages as they are in the file.
    pub cache_bytes: usize,
    /// For changed nodes and their values. One effect may go beyond it, until the next.
    pub dirty_bytes: usize,
    /// Of a file that is created: a power of two from 256 to 65,536. Below the block size of the device a torn write can
    /// damage a neighbour, so that is for tests.
    pub page_bytes: usize,
}

impl BtreeOptions {
    /// Shares out so much memory.
    pub fn within(memory_bytes: usize) -> BtreeOptions {
        BtreeOptions { cache_bytes: memory_bytes / 4 * 3, dirty_bytes: memory_bytes / 4, page_bytes: 8 << 10 }
    }
}

/// What a crash would leave.
struct Durable {
    roots: [Option<Extent>; 2],
    states: Vec<(RangeId, ApplyState)>,
    applied_bytes: u64,
}

impl Durable {
    fn of(view: &View) -> Durable {
        let roots = view.roots.each_ref().map(Child::stored);
        Durable { roots, states: view.states.clone(), applied_bytes: view.applied_bytes }
    }

    /// Takes the place of `self` if that needs no writing.
    fn is_renewed_by(&mut self, other: Durable) -> bool {
        let is_same = self.roots == other.roots && self.states == other.states;
        if is_same {
            *self = other;
        }
        is_same
    }
}

/// See the module header. Dropping it makes no checkpoint. The file closes when the last snapshot and cursor are gone too.
pub struct BtreeEngine {
    pages: Arc<Pages>,
    /// Held over a checkpoint.
    checkpointer: Mutex<()>,
    /// Held over a change.
    writer: Mutex<Allocator>,
    current: RwLock<Arc<View>>,
    durable: Mutex<Durable>,
    staged: StagedFiles,
    dirty_bytes: u64,
    safe_point: Mutex<SafePoint>,
    /// A span has been reclaimed, and the durable tree may still have its pages.
    is_reclaiming: AtomicBool,
    collected: Mutex<Collected>,
}

impl BtreeEngine {
    /// Opens or creates the engine in `dir`. Rejects a file that a newer version wrote.
    pub fn open(vfs: Arc<dyn Vfs>, dir: &Path, options: &BtreeOptions) -> Result<BtreeEngine> {
        let (pages, manifest, extent) = superblocks::open(&*vfs, dir, options)?;
        let (pages, Manifest { roots, states, pages: end, free }) = (Arc::new(pages), manifest);
        let view = View { pages: pages.clone(), number: extent.birth, roots, states, applied_bytes: 0 };
        Ok(BtreeEngine {
            checkpointer: Mutex::new(()),
            writer: Mutex::new(Allocator::open(pages.clone(), end, &free, extent)),
            durable: Mutex::new(Durable::of(&view)),
            current: RwLock::new(Arc::new(view)),
            staged: StagedFiles::open(vfs, dir)?,
            dirty_bytes: options.dirty_bytes as u64,
            is_reclaiming: AtomicBool::new(false),
            safe_point: Mutex::default(),
            collected: Mutex::default(),
            pages,
        })
    }

    /// Whether `open` would find an engine in `dir`.
    pub fn exists(vfs: &dyn Vfs, dir: &Path) -> Result<bool> {
        vfs.exists(&dir.join(superblocks::FILE))
    }

    /// Whether the name is one that `stage` of this kind of engine returns.
    pub fn owns_staged(name: &str) -> bool {
        staged::number(name).is_some()
    }

    /// Reads every page that is in use and tests the trees and the list of free pages. The writer waits for it.
    pub fn check(&self) -> Result<TreeStats> {
        let allocator = self.writer.lock();
        check::check(&self.view(), &allocator)
    }

    /// A checkpoint that another store has to be ahead of: fixes what it will hold, calls `first`, and makes it durable only if
    /// that succeeds. Iterations go on meanwhile. Without a change since the last one, only `first` is called.
    pub fn checkpoint_after(&self, first: impl FnOnce() -> Result<()>) -> Result<()> {
        let _alone = self.checkpointer.lock();
        let now = Durable::of(&self.view());
        if self.durable.lock().is_renewed_by(now) {
            return first();
        }
        let (manifest, durable) = self.write_all()?;
        first().inspect_err(|_| self.writer.lock().give_up_checkpoint(manifest.birth))?;
        superblocks::commit(&self.pages, manifest)?;
        *self.durable.lock() = durable;
        let mut allocator = self.writer.lock();
        allocator.end_checkpoint(manifest.birth);
        self.pages.trim(allocator.end())?;
        if self.is_reclaiming.swap(false, Ordering::SeqCst) {
            allocator.punch_holes()?;
        }
        drop(allocator);
        self.staged.after_checkpoint(manifest.birth)
    }

    fn view(&self) -> Arc<View> {
        self.current.read().clone()
    }

    /// Makes a change and publishes it, or fails and leaves all as it was.
    fn change<T>(
        &self,
        allocator: &mut Allocator,
        mode: ReadMode,
        change: impl FnOnce(&mut TreeBuilder<'_>) -> Result<T>,
    ) -> Result<T> {
        let base = self.view();
        let mut builder = TreeBuilder::after(&base, allocator, self.dirty_bytes, mode);
        let result = change(&mut builder)?;
        let gone = builder.collected;
        let (view, retired) = builder.finish();
        let number = view.number;
        // `base` keeps the old view from being taken apart under the lock.
        *self.current.write() = Arc::new(view);
        allocator.retire(retired, number, &base);
        let mut all = self.collected.lock();
        all.versions += gone.versions;
        all.bytes += gone.bytes;
        all.compacted += gone.compacted;
        Ok(result)
    }

    fn safe_point(&self) -> Option<SafePoint> {
        Some(self.safe_point.lock().clone()).filter(|safe_point| safe_point.ts > Ts::ZERO)
    }

    /// Writes the trees as they are now, and their manifest.
    fn write_all(&self) -> Result<(Extent, Durable)> {
        // In slices, so that iterations get in between.
        for _ in 0..self.view().dirty() / SLICE_BYTES {
            self.change(&mut self.writer.lock(), ReadMode::Block, |builder| builder.write_out(SLICE_BYTES))?;
        }
        let mut allocator = self.writer.lock();
        self.change(&mut allocator, ReadMode::Block, |builder| builder.write_out(u64::MAX))?;
        let view = self.view();
        let (roots, states) = (view.roots.clone(), view.states.clone());
        let mut bytes = Manifest { roots, states, pages: allocator.end(), free: allocator.unused() }.encode();
        let extent = allocator.place(&bytes, view.number);
        bytes.resize(bytes.len().next_multiple_of(self.pages.page_bytes), 0);
        self.pages.write(self.pages.offset(extent.page), &bytes).inspect_err(|_| allocator.free(&extent))?;
        allocator.begin_checkpoint(extent);
        Ok((extent, Durable::of(&view)))
    }
}

impl Engine for BtreeEngine {
    type Snap = BtreeSnapshot;

    fn ranges(&self) -> Result<Vec<(RangeId, ApplyState)>> {
        Ok(self.view().states.clone())
    }

    /// Atomic, including the files that it loads.
    fn apply(&self, iteration: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()> {
        let mut allocator = self.writer.lock();
        let mut run = |safe_point| {
            self.change(&mut allocator, ReadMode::Block, |builder| {
                builder.safe_point = safe_point;
                for (range, batch, state) in iteration {
                    builder.apply(batch, &self.staged)?;
                    builder.set_state(*range, *state);
                }
                builder.collect_after(iteration.iter().map(|(_, batch, _)| batch.len()).sum())?;
                Ok(builder.view.number)
            })
        };
        let number = match run(self.safe_point()) {
            // Garbage can wait: the damaged page may be one that only its collection reads.
            Err(Error::Corruption { .. }) => run(None)?,
            other => other?,
        };
        iteration.iter().for_each(|(_, batch, _)| self.staged.applied(batch, number));
        Ok(())
    }

    fn apply_unlogged(&self, batch: &WriteBatch, mode: ReadMode) -> Result<()> {
        let mut allocator = match mode {
            ReadMode::Block => self.writer.lock(),
            ReadMode::CacheOnly => self.writer.try_lock_for(SHORT_WAIT).ok_or(Error::WouldBlock)?,
        };
        self.change(&mut allocator, mode, |builder| builder.apply(batch, &self.staged))?;
        self.staged.applied(batch, self.view().number);
        Ok(())
    }

    fn snapshot(&self) -> BtreeSnapshot {
        BtreeSnapshot(self.view())
    }

    fn persisted(&self, range: RangeId) -> Result<Option<ApplyState>> {
        Ok(read::state_of(&self.durable.lock().states, range))
    }

    fn checkpoint(&self) -> Result<()> {
        self.checkpoint_after(|| Ok(()))
    }

    fn stage(&self, _space: Space, fill: Fill<'_>) -> Result<Option<String>> {
        self.staged.write(fill)
    }

    fn unstage(&self, only: Option<&str>) -> Result<()> {
        self.staged.unstage(only)
    }

    /// Exactly the bytes of keys and values, from two descents.
    fn approx_bytes(&self, span: &Span) -> Result<u64> {
        let view = self.view();
        let tree = view.tree(Space::Data, ReadMode::Block);
        let end = if span.hi.is_empty() { tree.root.summary.bytes } else { tree.bytes_before(&span.hi)? };
        Ok(end.saturating_sub(tree.bytes_before(&span.lo)?))
    }

    fn set_gc_safe_point(&self, safe_point: impl Into<SafePoint>) {
        self.safe_point.lock().raise(safe_point.into());
    }

    /// The batch has retired the pages already. They are free after the checkpoint that follows it, which may be still to come.
    fn reclaim(&self, _space: Space, _span: &Span) -> Result<()> {
        let _no_checkpoint = self.checkpointer.lock();
        self.is_reclaiming.store(true, Ordering::SeqCst);
        self.writer.lock().punch_holes()
    }

    /// Reads the span, and changes the leaves that have garbage.
    fn compact(&self, span: &Span) -> Result<()> {
        let mut rest = Some(span.clone());
        while let Some(span) = rest {
            rest = self.change(&mut self.writer.lock(), ReadMode::Block, |builder| {
                builder.safe_point = self.safe_point();
                builder.collect_span(span)
            })?;
        }
        Ok(())
    }

    fn compacted_with(&self, span: &Span) -> Result<u64> {
        self.approx_bytes(span)
    }

    fn collected(&self) -> Collected {
        *self.collected.lock()
    }

    fn dirty_bytes(&self) -> u64 {
        let durable = self.durable.lock().applied_bytes;
        self.view().applied_bytes - durable
    }

    fn end_background_work(&self) {}
}
