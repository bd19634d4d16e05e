//! Finds the rows near a vector that a snapshot sees in some spans.
//!
//! The snapshot's timestamp is closed first, so every commit that it sees has reached the segments or their watches. Each
//! segment's `view` then says which of its rows are the snapshot's. All other keys and spans are left to the caller.

mod view;

use super::ann_error;
use super::index::IndexId;
use super::store::VectorStore;
use sql_ann::{Candidate, Effort, Part, Search, Stats};
use sql_catalog::cancel::CancelToken;
use sql_catalog::txn_error;
use sql_plan::table::TableCodec;
use sql_types::{Oid, Result, SqlError};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use storage::Ts;
use storage::engine::Span;
use txn::{ReadView, SpanSet};
use view::{DeltaPart, FilePart, Pass, SegmentView};

/// A pass for more rows, or over more lists, leaves the caller's thread, which may serve other connections too.
const MAX_INLINE_ROWS: usize = 512;
const MAX_INLINE_LISTS: usize = 2048;

/// Says whether a row is wanted, given its key and the timestamp of its version.
pub type KeyFilter = Arc<dyn Fn(&[u8], Ts) -> bool + Send + Sync>;

pub struct SearchRequest<'r> {
    pub codec: &'r TableCodec,
    pub index: Oid,
    /// Spans of row keys.
    pub spans: &'r [Span],
    pub query: &'r [f32],
    pub effort: Effort,
    /// It applies only to `Candidates::ranked`.
    pub filter: Option<KeyFilter>,
}

/// A search ignores the transaction's own writes. Each committed row of the index comes once, in one of these three ways. Only
/// if a file turns out to be damaged do later `spans` contain keys that came before.
#[derive(Debug, Default)]
pub struct Candidates {
    /// The next nearest rows by their estimated distances. If they are fewer than were asked for, there are no more.
    pub ranked: Vec<Candidate>,
    /// These keys have changed recently, and may have no row in the index.
    pub keys: Vec<Vec<u8>>,
    /// These spans have to be scanned.
    pub spans: Vec<Span>,
}

/// See the module.
pub struct VectorSearch {
    /// `None`: no segment takes part, or a pass has been abandoned.
    ranking: Option<Box<Ranking>>,
    /// What the first call returns beside the ranked rows.
    unranked: Candidates,
}

struct Ranking {
    store: Arc<VectorStore>,
    views: Vec<SegmentView>,
    filter: Option<KeyFilter>,
    search: Search,
}

impl VectorSearch {
    /// Waits for commits in progress as a scan does, and all of the spans count as read.
    pub async fn open(
        store: Option<&Arc<VectorStore>>,
        view: &ReadView,
        request: SearchRequest<'_>,
    ) -> Result<VectorSearch> {
        let wanted = SpanSet::from_iter(request.spans.iter().cloned());
        for span in wanted.iter() {
            view.close_as_read(span).await.map_err(txn_error)?;
        }
        let index = request.codec.vector_indexes.iter().find(|index| index.oid == request.index);
        let Some((store, index)) = store.zip(index) else {
            return Ok(VectorSearch {
                ranking: None,
                unranked: Candidates { spans: wanted.to_vec(), ..Default::default() },
            });
        };
        let views = views_of(store, IndexId::of(request.codec, index), view, &wanted).await?;
        let covered = SpanSet::from_iter(views.iter().flat_map(|view| view.spans.iter().cloned()));
        let keys = views.iter().flat_map(SegmentView::unranked_keys).collect();
        let unranked = Candidates { ranked: vec![], keys, spans: wanted.difference(&covered).to_vec() };
        store.counters.segments_searched.fetch_add(views.len() as u64, Relaxed);
        store.counters.scans.fetch_add(u64::from(!unranked.spans.is_empty()), Relaxed);
        let ranking = (!views.is_empty()).then(|| {
            let search = Search::new(request.query, request.effort);
            Box::new(Ranking { store: store.clone(), views, filter: request.filter, search })
        });
        Ok(VectorSearch { ranking, unranked })
    }

    /// Ranks `count` more rows, and those that their codes cannot tell from them. After an error the search is over.
    pub async fn next(&mut self, count: usize, cancel: &CancelToken) -> Result<Candidates> {
        let mut found = std::mem::take(&mut self.unranked);
        let Some(mut ranking) = self.ranking.take() else { return Ok(found) };
        let mut ranked = None;
        if count <= MAX_INLINE_ROWS {
            ranked = ranking.pass(count, cancel, Some(MAX_INLINE_LISTS))?;
        }
        found.ranked = loop {
            if let Some(ranked) = ranked {
                break ranked;
            }
            found.spans.extend(ranking.views.iter_mut().flat_map(SegmentView::give_up_if_damaged));
            let cancel = cancel.clone();
            (ranked, ranking) =
                off_thread(move || Ok((ranking.pass(count, &cancel, None)?, ranking))).await?;
        };
        found.keys.retain(|key| !found.spans.iter().any(|span| span.contains(key)));
        self.ranking = Some(ranking);
        Ok(found)
    }

    pub fn stats(&self) -> Stats {
        self.ranking.as_ref().map(|ranking| ranking.search.stats()).unwrap_or_default()
    }
}

impl Ranking {
    /// With `inline_lists` it reads at most so many lists, from the cache alone. `None`: that was not enough, or a segment is
    /// damaged.
    fn pass(
        &mut self,
        count: usize,
        cancel: &CancelToken,
        inline_lists: Option<usize>,
    ) -> Result<Option<Vec<Candidate>>> {
        let pass = Pass {
            store: &self.store,
            filter: self.filter.as_ref(),
            cancel,
            inline_lists: inline_lists.map(Cell::new),
        };
        let pairs =
            Vec::from_iter(self.views.iter().map(|view| (FilePart(view, &pass), DeltaPart(view, &pass))));
        let parts = Vec::from_iter(pairs.iter().flat_map(|(file, delta)| [file as &dyn Part, delta]));
        match self.search.next(&parts, count) {
            Ok(ranked) => Ok(Some(ranked)),
            Err(sql_ann::Error::Cancelled) => cancel.check().map(|()| None),
            Err(error) => Err(ann_error(error)),
        }
    }
}

async fn views_of(
    store: &Arc<VectorStore>,
    id: IndexId,
    view: &ReadView,
    wanted: &SpanSet,
) -> Result<Vec<SegmentView>> {
    // Before the watches: a large transaction that is resolved in between has reached them.
    let (stored, ts) = (view.stored_parts(wanted).map_err(txn_error)?, view.ts());
    let segments = store.indexes.read().get(&id).map(|index| index.segments()).unwrap_or_default();
    let usable = segments.into_iter().filter(|segment| stored.meets(&segment.span) && !segment.is_damaged());
    let mut views = Vec::from_iter(usable.map(|segment| SegmentView::new(segment, ts)));
    // A range may have left meanwhile, and garbage collection may have passed the snapshot.
    let stored = view.stored_parts(&stored).map_err(txn_error)?;
    views.iter_mut().for_each(|view| view.spans = view.spans.intersection(&stored));
    if views.iter().any(|view| view.has_files_newer_than(ts)) {
        let store = store.clone();
        let exclude = move || {
            views.iter_mut().for_each(|view| view.exclude_newer_than(ts, &store));
            Ok(views)
        };
        views = off_thread(exclude).await?;
    }
    views.retain(|view| !view.spans.is_empty());
    Ok(views)
}

/// Runs work that may wait for the disk. Without a runtime, the calling thread may wait itself.
async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let Ok(runtime) = tokio::runtime::Handle::try_current() else { return work() };
    runtime
        .spawn_blocking(work)
        .await
        .map_err(|error| SqlError::internal(format!("a vector search ended early: {error}")))?
}
