//! A segment as one snapshot sees it.

use super::KeyFilter;
use crate::vector_index::segment::Segment;
use crate::vector_index::store::VectorStore;
use rustc_hash::FxHashSet;
use sql_ann::{Codebook, Error, List, Lists, Part};
use sql_catalog::cancel::CancelToken;
use std::cell::Cell;
use std::ops::ControlFlow;
use std::sync::Arc;
use storage::Ts;
use storage::engine::Span;
use storage::engine::hybrid::Written;
use txn::SpanSet;

/// A segment is scanned if an old snapshot would have to look up more of its keys.
const MAX_UNRANKED_KEYS: usize = 50_000;

pub(super) struct SegmentView {
    /// The segment answers for these.
    pub(super) spans: SpanSet,
    segment: Arc<Segment>,
    /// The delta when the search began: its lists, and the number of its changes.
    delta_lists: Arc<Lists>,
    changes: usize,
    /// The segment may have another version of these keys than the snapshot.
    unranked: FxHashSet<Vec<u8>>,
}

/// One pass of a search over its segments.
pub(super) struct Pass<'p> {
    pub(super) store: &'p VectorStore,
    pub(super) filter: Option<&'p KeyFilter>,
    pub(super) cancel: &'p CancelToken,
    /// How many more lists it may read. `None`: any number, from the disk too.
    pub(super) inline_lists: Option<Cell<usize>>,
}

pub(super) struct FilePart<'p>(pub(super) &'p SegmentView, pub(super) &'p Pass<'p>);
pub(super) struct DeltaPart<'p>(pub(super) &'p SegmentView, pub(super) &'p Pass<'p>);

impl SegmentView {
    pub(super) fn new(segment: Arc<Segment>, ts: Ts) -> SegmentView {
        // While this lock is held, no write moves from the watch to the delta.
        let delta = segment.delta.read();
        let (mut unknown, mut written_spans) = (delta.unknown_at(ts), vec![]);
        let mut unranked = FxHashSet::from_iter(unknown.by_ref().take(MAX_UNRANKED_KEYS).map(<[u8]>::to_vec));
        written_spans.extend(unknown.take(1).map(|_| segment.span.clone()));
        for written in segment.watch.pending() {
            match written {
                Written::Key(key) => unranked.extend([key]),
                Written::Span(span) => written_spans.push(span),
            }
        }
        let (delta_lists, changes) = (delta.lists.clone(), delta.changes());
        drop(delta);
        let spans = SpanSet::from(segment.span.clone()).difference(&SpanSet::from_iter(written_spans));
        SegmentView { spans, segment, delta_lists, changes, unranked }
    }

    pub(super) fn has_files_newer_than(&self, ts: Ts) -> bool {
        Ts(self.segment.summary.newest) > ts && !self.spans.is_empty()
    }

    /// Leaves the keys unranked whose versions in the files are newer than the snapshot. Waits for the disk.
    pub(super) fn exclude_newer_than(&mut self, ts: Ts, store: &VectorStore) {
        if !self.has_files_newer_than(ts) {
            return;
        }
        let visited = self.segment.files.visit_keys(&self.segment.span, |key, fingerprint| {
            if fingerprint.ts > ts {
                self.unranked.insert(key.to_vec());
            }
            if self.unranked.len() > MAX_UNRANKED_KEYS {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        if !matches!(visited.inspect_err(|error| self.segment.set_damaged(store, error)), Ok(None)) {
            self.spans = SpanSet::default();
        }
    }

    pub(super) fn unranked_keys(&self) -> impl Iterator<Item = Vec<u8>> {
        self.unranked.iter().filter(|key| self.spans.contains(key)).cloned()
    }

    /// Returns the spans that it no longer answers for.
    pub(super) fn give_up_if_damaged(&mut self) -> Vec<Span> {
        if self.segment.is_damaged() { std::mem::take(&mut self.spans).to_vec() } else { vec![] }
    }

    fn ranks(&self, key: &[u8], ts: Ts, pass: &Pass<'_>) -> bool {
        pass.filter.is_none_or(|filter| filter(key, ts))
            && self.spans.contains(key)
            && !self.unranked.contains(key)
    }
}

impl Part for FilePart<'_> {
    fn codebook(&self) -> &Arc<Codebook> {
        self.0.segment.lists.codebook()
    }

    fn rows(&self) -> u64 {
        self.0.segment.lists.rows()
    }

    fn list(&self, number: u32) -> sql_ann::Result<Option<Arc<List>>> {
        let FilePart(SegmentView { spans, segment, .. }, pass) = self;
        if spans.is_empty() {
            return Ok(None);
        }
        let list = match &pass.inline_lists {
            Some(left) => {
                left.set(left.get().checked_sub(1).ok_or(Error::Cancelled)?);
                segment.cached.get(number)
            }
            None if pass.cancel.check().is_err() => None,
            None => segment.cached.get(number).or_else(|| segment.load(pass.store, number)),
        };
        list.ok_or(Error::Cancelled)
    }

    fn accepts(&self, key: &[u8], ts: u64) -> bool {
        let FilePart(view, pass) = self;
        view.ranks(key, Ts(ts), pass)
            && (view.changes == 0 || !view.segment.delta.read().has_key(key, view.changes))
    }
}

impl Part for DeltaPart<'_> {
    fn codebook(&self) -> &Arc<Codebook> {
        self.0.delta_lists.codebook()
    }

    fn rows(&self) -> u64 {
        self.0.delta_lists.rows()
    }

    fn list(&self, number: u32) -> sql_ann::Result<Option<Arc<List>>> {
        self.0.delta_lists.list(number)
    }

    fn accepts(&self, key: &[u8], change: u64) -> bool {
        let DeltaPart(view, pass) = self;
        let ts = view.segment.delta.read().ts_if_last(change as usize, view.changes);
        ts.is_some_and(|ts| view.ranks(key, ts, pass))
    }
}
