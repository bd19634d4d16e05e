//! One vector index on this node: its segments, and which span of it needs a build.

use super::rows::{Definition, Version};
use super::segment::{MIN_ROWS, Segment};
use super::store::VectorStore;
use parking_lot::{Mutex, RwLock};
use sql_plan::table::{TableCodec, VectorIndex};
use sql_types::{Oid, Result};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Instant;
use storage::engine::Span;
use storage::engine::hybrid::Watch;
use txn::SpanSet;

/// TRUNCATE and a rewrite of the table change the storage id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IndexId {
    pub(super) storage_id: u64,
    pub(super) oid: Oid,
    pub(super) dimensions: usize,
}

pub(super) struct Index {
    pub(super) id: IndexId,
    pub(super) definition: RwLock<Arc<Definition>>,
    /// When its statement last worked on it. `None`: the catalog has it.
    pub(super) uncommitted_since: Mutex<Option<Instant>>,
    /// The progress of its builds.
    pub(super) rows_encoded: AtomicU64,
    span: Span,
    /// They ascend, and do not overlap.
    segments: RwLock<Vec<Arc<Segment>>>,
    /// The writes since the table was found too small for a segment.
    growth: Mutex<Option<Arc<Watch>>>,
    is_dropped: AtomicBool,
}

impl IndexId {
    pub(super) fn of(codec: &TableCodec, index: &VectorIndex) -> IndexId {
        IndexId { storage_id: codec.table.storage_id, oid: index.oid, dimensions: index.dimensions }
    }
}

impl Index {
    pub(super) fn new(definition: Arc<Definition>) -> Arc<Index> {
        Arc::new(Index {
            id: IndexId::of(&definition.codec, &definition.index),
            span: definition.codec.span(),
            definition: RwLock::new(definition),
            uncommitted_since: Mutex::new(Some(Instant::now())),
            rows_encoded: AtomicU64::new(0),
            segments: RwLock::default(),
            growth: Mutex::default(),
            is_dropped: AtomicBool::new(false),
        })
    }

    pub(super) fn definition(&self) -> Arc<Definition> {
        self.definition.read().clone()
    }

    pub(super) fn segments(&self) -> Vec<Arc<Segment>> {
        self.segments.read().clone()
    }

    /// Puts segments in place of those that they overlap. Running searches keep the old ones.
    pub(super) fn install(&self, new: Vec<Segment>) {
        let (mut segments, mut old) = (self.segments.write(), vec![]);
        for segment in new.into_iter().filter(|_| !self.is_dropped()) {
            old.extend(segments.extract_if(.., |old| old.span.meets(&segment.span)));
            segment.files.keep();
            segments.push(Arc::new(segment));
        }
        segments.sort_by(|a, b| a.span.lo.cmp(&b.span.lo));
        drop(segments);
        old.iter().for_each(|old| old.files.remove_on_drop());
    }

    pub(super) fn is_dropped(&self) -> bool {
        self.is_dropped.load(SeqCst)
    }

    /// Ends its build, and removes its files.
    pub(super) fn set_dropped(&self) {
        self.is_dropped.store(true, SeqCst);
        let segments = std::mem::take(&mut *self.segments.write());
        segments.iter().for_each(|segment| segment.files.remove_on_drop());
    }

    /// Whether all writes are encoded, and no build is needed.
    pub(super) fn is_current(&self) -> bool {
        let is_current = |segment: &Arc<Segment>| segment.watch.is_empty() && !segment.is_due();
        self.is_known_small() || self.gaps().is_empty() && self.segments().iter().all(is_current)
    }

    /// Returns a span that should have a segment, and has none.
    pub(super) fn missing_span(&self, store: &VectorStore) -> Result<Option<Span>> {
        let gap = self.gaps().first().cloned();
        Ok(if gap.as_ref() == Some(&self.span) && self.is_small(store)? { None } else { gap })
    }

    /// Returns the span to rebuild for a segment: with its neighbors, while all of them have at most `max_bytes`.
    pub(super) fn with_small_neighbors(&self, segment: &Segment, max_bytes: u64) -> Span {
        let (segments, mut span, mut bytes) = (self.segments(), segment.span.clone(), segment.file_bytes);
        while let Some(next) = segments.iter().find(|next| {
            (next.span.lo == span.hi || next.span.hi == span.lo) && bytes + next.file_bytes <= max_bytes
        }) {
            bytes += next.file_bytes;
            span = Span { lo: span.lo.min(next.span.lo.clone()), hi: span.hi.max(next.span.hi.clone()) };
        }
        span
    }

    fn gaps(&self) -> SpanSet {
        let covered = SpanSet::from_iter(self.segments.read().iter().map(|segment| segment.span.clone()));
        SpanSet::from(self.span.clone()).difference(&covered)
    }

    fn is_known_small(&self) -> bool {
        self.growth.lock().as_ref().is_some_and(|watch| watch.is_empty())
    }

    fn is_small(&self, store: &VectorStore) -> Result<bool> {
        if self.is_known_small() {
            return Ok(true);
        }
        let (watch, mut rest, mut keys) = (store.watch(&self.span)?, self.span.clone(), 0);
        while keys < MIN_ROWS && rest.lo < rest.hi {
            keys += Version::read_block(&store.snapshot(), &mut rest, MIN_ROWS - keys)?.len();
        }
        *self.growth.lock() = (keys < MIN_ROWS).then_some(watch);
        Ok(keys < MIN_ROWS)
    }
}
