//! The allocator of free pages.
//!
//! Changes are numbered. An extent that change `b` wrote and change `d` dropped is a part of the trees `b..d`. It is retired
//! at `d`, and free once nobody can read any of these trees: no snapshot, and no checkpoint that a crash could bring back.
//! So a snapshot keeps what it shows and nothing that came later, however long it is held.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, Weak};

use super::format::Extent;
use super::pages::Pages;
use super::read::View;
use crate::Result;

/// Shorter runs of free pages are not worth a hole in the file.
const MIN_HOLE_PAGES: u64 = 16;

pub(super) struct Allocator {
    pages: Arc<Pages>,
    /// Pages from here on are free, and in no run.
    end: u64,
    /// Runs of free pages, from first to end. None touches another or `end`.
    runs: BTreeMap<u64, u64>,
    /// The same as length and first page.
    by_length: BTreeSet<(u64, u64)>,
    /// With the number of the change that dropped them.
    retired: Vec<(Extent, u64)>,
    /// The same, but of the durable tree: not worth a look before the next checkpoint.
    parked: Vec<(Extent, u64)>,
    /// Trees that were still read when the next one came.
    views: Vec<(u64, Weak<View>)>,
    /// The durable tree, and later ones whose checkpoints were begun.
    checkpoints: Vec<u64>,
}

impl Allocator {
    /// From what a manifest says, and where it lies.
    pub(super) fn open(pages: Arc<Pages>, end: u64, free: &[Range<u64>], manifest: Extent) -> Allocator {
        let taken = manifest.pages(pages.page_bytes);
        let mut allocator = Allocator {
            pages,
            end: end.max(taken.end),
            runs: BTreeMap::new(),
            by_length: BTreeSet::new(),
            retired: vec![],
            parked: vec![],
            views: vec![],
            checkpoints: vec![],
        };
        for run in free.iter().chain([&(end..taken.start)]) {
            allocator.give(run.start..run.end.min(taken.start));
            allocator.give(run.start.max(taken.end)..run.end);
        }
        allocator.begin_checkpoint(manifest);
        allocator
    }

    /// A place for these bytes, written by change `birth`. A single page is the first that is free, so that the end of the
    /// file empties; several come from the shortest run that has them.
    pub(super) fn place(&mut self, bytes: &[u8], birth: u64) -> Extent {
        let count = bytes.len().div_ceil(self.pages.page_bytes) as u64;
        let found = match count {
            1 => self.runs.keys().next().copied(),
            _ => self.by_length.range((count, 0)..).next().map(|(_, first)| *first),
        };
        let first = found.unwrap_or(self.end);
        match self.take_run(first) {
            Some(end) => self.give(first + count..end),
            None => self.end += count,
        }
        Extent::of(first, birth, bytes)
    }

    /// Nobody can reach the extent.
    pub(super) fn free(&mut self, extent: &Extent) {
        self.pages.cache.remove(extent.page);
        self.give(extent.pages(self.pages.page_bytes));
    }

    /// Change `number` has dropped these extents and replaced the tree `old`, which gets no new readers.
    pub(super) fn retire(&mut self, extents: Vec<Extent>, number: u64, old: &Arc<View>) {
        for extent in extents {
            let is_durable = self.checkpoints.first().is_some_and(|durable| extent.birth <= *durable);
            let list = if is_durable { &mut self.parked } else { &mut self.retired };
            list.push((extent, number));
        }
        if Arc::strong_count(old) > 1 {
            if self.views.len() == self.views.capacity() {
                self.forget_views();
            }
            self.views.push((old.number, Arc::downgrade(old)));
        }
    }

    /// Frees the retired extents that nobody can read any more.
    pub(super) fn release(&mut self) {
        self.forget_views();
        let views = self.views.iter().map(|(number, _)| number);
        let held: BTreeSet<u64> = views.chain(&self.checkpoints).copied().collect();
        let is_unread =
            |(extent, death): &mut (Extent, u64)| held.range(extent.birth..*death).next().is_none();
        let unread: Vec<_> = self.retired.extract_if(.., is_unread).collect();
        unread.iter().for_each(|(extent, _)| self.free(extent));
    }

    /// From now on a crash may bring back the tree of this manifest, which is a part of no other.
    pub(super) fn begin_checkpoint(&mut self, manifest: Extent) {
        self.checkpoints.push(manifest.birth);
        self.retired.push((manifest, manifest.birth + 1));
    }

    /// No superblock will name the tree `number`.
    pub(super) fn give_up_checkpoint(&mut self, number: u64) {
        self.checkpoints.retain(|begun| *begun != number);
    }

    /// No crash brings back a tree before `number`.
    pub(super) fn end_checkpoint(&mut self, number: u64) {
        self.checkpoints.retain(|begun| *begun >= number);
        self.retired.append(&mut self.parked);
        self.release();
    }

    /// Gives the space of free pages inside the file back to the file system.
    pub(super) fn punch_holes(&self) -> Result<()> {
        let mut runs = self.by_length.range((MIN_HOLE_PAGES, 0)..);
        runs.try_for_each(|(count, first)| self.pages.discard(*first, *count))
    }

    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// The pages below `end` that the newest tree does not use, ascending.
    pub(super) fn unused(&self) -> Vec<Range<u64>> {
        let retired =
            self.retired.iter().chain(&self.parked).map(|(extent, _)| extent.pages(self.pages.page_bytes));
        let mut runs: Vec<_> = self.runs.iter().map(|(first, end)| *first..*end).chain(retired).collect();
        runs.sort_unstable_by_key(|run| run.start);
        runs.dedup_by(|next, run| {
            let touches = run.end == next.start;
            if touches {
                run.end = next.end;
            }
            touches
        });
        runs
    }

    fn forget_views(&mut self) {
        self.views.retain(|(_, view)| view.strong_count() > 0);
        // What their last readers have put into the cache is there before it is taken out.
        fence(Ordering::Acquire);
    }

    fn give(&mut self, mut run: Range<u64>) {
        if run.is_empty() {
            return;
        }
        if let Some((&first, _)) =
            self.runs.range(..run.start).next_back().filter(|(_, end)| **end == run.start)
        {
            self.take_run(first);
            run.start = first;
        }
        run.end = self.take_run(run.end).unwrap_or(run.end);
        if run.end == self.end {
            self.end = run.start;
        } else {
            self.runs.insert(run.start, run.end);
            self.by_length.insert((run.end - run.start, run.start));
        }
    }

    /// Takes out the run that begins at `first`, and returns its end.
    fn take_run(&mut self, first: u64) -> Option<u64> {
        let end = self.runs.remove(&first)?;
        self.by_length.remove(&(end - first, first));
        Some(end)
    }
}
