//! The keys that a vector index names: from this node's segments, and from one replica of each range that it does not store.

use super::PassContext;
use super::prefilter::Prefilter;
use rustc_hash::FxHashSet;
use sql_ann::Effort;
use sql_plan::table::Through;
use sql_runtime::vector_index::{KeyFilter, SearchRequest, VectorSearch};
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;
use storage::Ts;
use storage::engine::Span;
use txn::Key;

/// Which rows a search ranks, and how thoroughly.
pub(super) struct Target {
    pub(super) span: Span,
    pub(super) effort: Effort,
    /// The rows that the transaction has written. Their committed versions must not displace other candidates.
    pub(super) own_keys: Vec<Key>,
    pub(super) prefilter: Option<Arc<Prefilter>>,
}

impl Target {
    fn filter(&self) -> Option<KeyFilter> {
        if self.own_keys.is_empty() && self.prefilter.is_none() {
            return None;
        }
        let own_keys: FxHashSet<Key> = self.own_keys.iter().cloned().collect();
        let prefilter = self.prefilter.clone();
        Some(Arc::new(move |key: &[u8], since: Ts| {
            !own_keys.contains(key) && prefilter.as_ref().is_none_or(|it| it.accepts(key, since))
        }))
    }
}

pub(super) struct Candidates {
    query: Vec<f32>,
    effort: Effort,
    /// The transaction's own rows, until the first pass returns them.
    own_keys: Vec<Key>,
    /// `None`: it has given all its keys.
    local: Option<VectorSearch>,
    /// The spans of which other nodes have more keys. Those nodes keep no state, so each pass asks for all keys so far.
    remote_spans: Vec<Span>,
    remote_count: usize,
    /// The keys that have come and not gone out, with their estimated distances.
    waiting: Vec<(f32, Key)>,
    /// The spans that have gone out.
    scanned: Vec<Span>,
    counted: Option<Through>,
}

/// The candidates of one pass. No key has been seen before.
pub(super) struct Batch {
    /// They ascend by their estimated distances.
    pub(super) ranked: Vec<Key>,
    /// The index lacks these rows and spans, so they have to be scored whole.
    pub(super) unranked: Vec<Key>,
    pub(super) spans: Vec<Span>,
    pub(super) is_last: bool,
}

impl Candidates {
    pub(super) async fn open(target: &Target, operand: &Datum, cx: &PassContext<'_>) -> Result<Candidates> {
        let (index, codec, mut query) = (&cx.nearest.index, &*cx.read.codec, vec![]);
        index.floats(operand, &mut query);
        // Any vector serves for a null, whose distances are all equal, and for wrong dimensions, which the first row reports.
        query.resize(index.dimensions, 1.0);
        let (spans, effort, filter) = (std::slice::from_ref(&target.span), target.effort, target.filter());
        let request = SearchRequest { codec, index: index.oid, spans, query: &query, effort, filter };
        let local = Some(VectorSearch::open(cx.node.options.vectors.as_ref(), cx.view, request).await?);
        let counted = codec.count_vector_search(cx.eval.call.session, index.oid);
        let (remote_spans, waiting, scanned) = Default::default();
        Ok(Candidates {
            query,
            effort,
            own_keys: target.own_keys.clone(),
            local,
            remote_spans,
            remote_count: 0,
            waiting,
            scanned,
            counted,
        })
    }

    /// Returns the next `count` candidates, and those that the estimates cannot tell from them.
    pub(super) async fn next(
        &mut self,
        count: usize,
        seen: &mut FxHashSet<Key>,
        cx: &PassContext<'_>,
    ) -> Result<Batch> {
        let (own_rows, unranked) = (self.own_keys.len(), std::mem::take(&mut self.own_keys));
        let mut batch = Batch { ranked: vec![], unranked, spans: vec![], is_last: false };
        let mut ranked = self.ask_local(count, &mut batch, cx).await?;
        // The estimates of other nodes come without their errors, so the effort decides how many compete.
        let taken = match self.effort {
            Effort::Scaled(factor) => ranked.len().max((2.0 * factor.max(1.0) * count as f32) as usize),
            Effort::AllLists => usize::MAX,
        };
        if !self.remote_spans.is_empty() {
            // They rank the committed versions of own rows too.
            ranked.extend(Box::pin(self.ask_replicas(count + own_rows, &mut batch, cx)).await?);
        }
        batch.unranked.retain(|key| seen.insert(key.clone()));
        batch.spans.retain(|span| !self.scanned.contains(span));
        self.scanned.extend_from_slice(&batch.spans);

        self.waiting.extend(ranked.into_iter().filter(|(_, key)| seen.insert(key.clone())));
        self.waiting.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        let taken = taken.min(self.waiting.len());
        batch.ranked.extend(self.waiting.drain(..taken).map(|(_, key)| key));
        batch.is_last = self.local.is_none() && self.remote_spans.is_empty() && self.waiting.is_empty();
        cx.read.codec.count_rows(self.counted, batch.ranked.len() + batch.unranked.len());
        Ok(batch)
    }

    /// Leaves the keys that have not gone out to whatever reads the table next.
    pub(super) fn close(self, seen: &mut FxHashSet<Key>) {
        for (_, key) in &self.waiting {
            seen.remove(key);
        }
    }

    async fn ask_local(
        &mut self,
        count: usize,
        batch: &mut Batch,
        cx: &PassContext<'_>,
    ) -> Result<Vec<(f32, Key)>> {
        let Some(local) = &mut self.local else { return Ok(vec![]) };
        let found = local.next(count, cx.cancel).await?;
        if found.ranked.len() < count {
            self.local = None;
        }
        batch.unranked.extend(found.keys.into_iter().map(Key::from));
        let spans = if cx.remote.is_some() { &mut self.remote_spans } else { &mut batch.spans };
        spans.extend(found.spans);
        Ok(found.ranked.into_iter().map(|found| (found.distance, Key::from(found.key))).collect())
    }

    async fn ask_replicas(
        &mut self,
        count: usize,
        batch: &mut Batch,
        cx: &PassContext<'_>,
    ) -> Result<Vec<(f32, Key)>> {
        let Some(remote) = cx.remote else { return Ok(vec![]) };
        self.remote_count = 2 * self.remote_count + count;
        let request = SearchRequest {
            codec: &cx.read.codec,
            index: cx.nearest.index.oid,
            spans: &self.remote_spans,
            query: &self.query,
            effort: self.effort,
            filter: None,
        };
        let found = remote.search(request, self.remote_count, cx.eval.call.catalog).await?;
        self.remote_spans = found.unfinished;
        batch.unranked.extend(found.unranked);
        batch.spans.extend(found.unindexed);
        Ok(found.ranked)
    }
}
