//! The part of an index that covers one span of row keys: its files, its delta and its watch.

use super::ann_error;
use super::cache::Slots;
use super::delta::Delta;
use super::files::{SegmentFiles, Summary};
use super::memory::Charge;
use super::store::VectorStore;
use parking_lot::RwLock;
use sql_ann::{List, Lists, Part as _};
use sql_types::{Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use storage::engine::Span;
use storage::engine::hybrid::Watch;

/// Fewer rows are not worth a build: a table of this size is scanned, and so many changes stay in a delta.
pub(super) const MIN_ROWS: usize = 1000;
/// A segment is rebuilt when one in so many of its rows has changed.
const CHANGED_SHARE: usize = 4;
/// A delta takes as many changes as the segment has rows, and at least so many.
const MIN_DELTA_CAPACITY: usize = 16 * MIN_ROWS;

pub(super) struct Segment {
    pub(super) span: Span,
    pub(super) summary: Summary,
    pub(super) lists: sql_ann::Segment,
    pub(super) files: SegmentFiles,
    pub(super) file_bytes: u64,
    pub(super) cached: Arc<Slots>,
    /// One thread at a time appends to it: the builder until the index has the segment, and then the updater.
    pub(super) delta: RwLock<Delta>,
    pub(super) watch: Arc<Watch>,
    is_damaged: AtomicBool,
    is_prewarmed: AtomicBool,
    _charge: Charge,
}

impl Segment {
    /// `watch` has seen all writes since the files' rows were read. Without one, all rows are compared with the files.
    pub(super) fn open(
        store: &VectorStore,
        files: SegmentFiles,
        watch: Option<Arc<Watch>>,
    ) -> Result<Segment> {
        let (summary, lists, file_bytes) = files.open()?;
        let span = Span { lo: summary.lo.clone(), hi: summary.hi.clone() };
        let watch =
            watch.map_or_else(|| store.watch(&span).inspect(|watch| watch.assume_all_written()), Ok)?;
        let codebook = lists.codebook();
        let (cached, changed) = (Slots::new(codebook.lists()), Lists::new(codebook.clone()));
        let bytes = codebook.memory() + lists.memory() + cached.bytes();
        let delta_charge = store.memory.deltas.charge(changed.memory());
        Ok(Segment {
            span,
            summary,
            lists,
            files,
            file_bytes,
            cached,
            delta: RwLock::new(Delta::new(changed, delta_charge)),
            watch,
            is_damaged: AtomicBool::new(false),
            is_prewarmed: AtomicBool::new(false),
            _charge: store.memory.codebooks.charge(bytes),
        })
    }

    /// Whether it should be rebuilt. Its vectors can double with few changes if most rows have none.
    pub(super) fn is_due(&self) -> bool {
        let delta = self.delta.read();
        self.is_damaged()
            || delta.changes() - delta.unreadable.len() > (self.summary.rows / CHANGED_SHARE).max(MIN_ROWS)
            || delta.vectors > self.summary.vectors.max(MIN_ROWS)
    }

    /// Whether further writes have to stay in the watch.
    pub(super) fn is_delta_full(&self, store: &VectorStore) -> bool {
        let changes = self.delta.read().changes();
        changes > self.summary.rows.max(MIN_DELTA_CAPACITY)
            || store.largest_delta_if_over(store.memory.max_delta_bytes()).is_some()
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Relaxed)
    }

    pub(super) fn set_damaged(&self, store: &VectorStore, error: &SqlError) {
        if !self.is_damaged.swap(true, Relaxed) {
            store.report_damage(self.files.stem(), error);
        }
    }

    /// Reads a list into the cache. `None`: the segment is damaged.
    pub(super) fn load(&self, store: &VectorStore, number: u32) -> Option<Option<Arc<List>>> {
        let list =
            self.lists.list(number).map_err(|error| self.set_damaged(store, &ann_error(error))).ok()?;
        store.cache.insert(&store.memory, &self.cached, number, list.clone());
        Some(list)
    }

    /// Loads all lists, once, if that evicts nothing.
    pub(super) fn prewarm(&self, store: &VectorStore) {
        let room = store.memory.max_list_bytes().saturating_sub(store.memory.lists.bytes());
        if self.is_prewarmed.swap(true, Relaxed) || self.file_bytes > room as u64 {
            return;
        }
        for number in 0..self.lists.codebook().lists() {
            if store.is_stopping() || self.load(store, number).is_none() {
                return;
            }
        }
    }
}
