//! A vector search in ranges that this node does not store: one replica of each searches its own segments, and returns keys.
//!
//! A replica that fails is suspected, and the next one is asked. The caller scans what none has searched.

use super::scope::{can_close, closed_snapshot};
use super::service::{TaskService, on_query_threads};
use bytes::Bytes;
use cluster::proto::follower::{Context, Snapshot, Transaction};
use cluster::proto::tasks::{self as proto, request, response};
use futures::future::join_all;
use sql_ann::Effort;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::{CatalogSnapshot, IndexKind};
use sql_plan::table::TableCodec;
use sql_runtime::access::ExecContext;
use sql_runtime::node::SqlNode;
use sql_runtime::remote::{Origin, Peer, Reader, context_of};
use sql_runtime::resources::threads::Priority;
use sql_runtime::vector_index::{SearchRequest, VectorSearch};
use sql_types::{Oid, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::Ts;
use storage::engine::Span;
use tokio::sync::OnceCell;
use txn::{Key, ReadView};

/// A node is asked for at most so many keys. Beyond that, a scan is cheaper than fetching their rows one by one.
const MAX_KEYS: usize = 4096;

pub struct RemoteSearch {
    node: Arc<SqlNode>,
    service: Arc<TaskService>,
    context: Context,
    ts: Ts,
    /// `None`: it cannot be closed now.
    snapshot: OnceCell<Option<Snapshot>>,
}

#[derive(Default)]
pub struct RemoteCandidates {
    /// The nearest keys of each node, with their estimated distances.
    pub ranked: Vec<(f32, Key)>,
    /// These rows have changed since they were indexed.
    pub unranked: Vec<Key>,
    /// The caller has to scan these spans.
    pub unindexed: Vec<Span>,
    /// These spans have more keys.
    pub unfinished: Vec<Span>,
}

impl RemoteSearch {
    /// `None`: this node stores the whole span, or others cannot read at the snapshot.
    pub fn of(
        span: &Span,
        view: &ReadView,
        catalog: &CatalogSnapshot,
        cx: &ExecContext<'_>,
    ) -> Option<RemoteSearch> {
        if cx.node.db.ranges().is_span_local(span) || !can_close(view, catalog, cx) {
            return None;
        }
        Some(RemoteSearch {
            node: cx.node.clone(),
            service: cx.node.options.tasks.clone()?.downcast().expect("the option has one type"),
            context: context_of(cx.info, catalog, vec![]),
            ts: view.ts(),
            snapshot: OnceCell::new_with(cx.txn.closed_snapshot.as_deref().cloned().map(Some)),
        })
    }

    /// Asks each node for its `count` nearest keys.
    pub async fn search(
        &self,
        request: SearchRequest<'_>,
        count: usize,
        catalog: &CatalogSnapshot,
    ) -> Result<RemoteCandidates> {
        let workers = &*self.service.workers;
        let snapshot =
            self.snapshot.get_or_try_init(|| closed_snapshot(&self.node, workers, self.ts, catalog)).await?;
        let mut peers = if snapshot.is_some() && count <= MAX_KEYS { workers.available() } else { vec![] };
        let (mut found, mut spans) = (RemoteCandidates::default(), request.spans.to_vec());
        while !spans.is_empty() {
            let shares = self.assign(std::mem::take(&mut spans), &peers, &mut found.unindexed);
            let mut calls = vec![];
            for (node, share) in &shares {
                let search = self.encode(&request, share, count, snapshot.clone());
                calls.push(workers.call_briefly(*node, Bytes::new(), request::Kind::VectorSearch(search)));
            }
            let answers = join_all(calls).await;
            for ((node, share), answer) in shares.into_iter().zip(answers) {
                match answer.map(|answer| answer.kind) {
                    Ok(Some(response::Kind::VectorCandidates(answer))) => found.add(answer, share, count),
                    failed => {
                        tracing::warn!(node, error = ?failed.err(), "a replica has not answered a vector search");
                        peers.retain(|peer| peer.id != node);
                        spans.extend(share);
                    }
                }
            }
        }
        Ok(found)
    }

    /// Gives each range to a replica: one in this region if possible, and of those one that is asked anyway.
    fn assign(&self, spans: Vec<Span>, peers: &[Peer], left: &mut Vec<Span>) -> BTreeMap<u64, Vec<Span>> {
        let (ranges, mut shares) = (self.node.db.ranges(), BTreeMap::<u64, Vec<Span>>::new());
        for mut rest in spans {
            while rest.lo < rest.hi
                && let Some((route, span)) = ranges.first_part(&rest)
            {
                rest.lo.clone_from(&span.hi);
                let range = ranges.get(route.range);
                let voters: Vec<u64> =
                    range.iter().flat_map(|range| range.voters()).map(|node| node.0).collect();
                let replicas = peers.iter().filter(|peer| voters.contains(&peer.id));
                match replicas.max_by_key(|peer| (peer.is_in_region, shares.contains_key(&peer.id))) {
                    Some(peer) => shares.entry(peer.id).or_default().push(span),
                    None => left.push(span),
                }
            }
            if rest.lo < rest.hi {
                left.push(rest);
            }
        }
        shares
    }

    fn encode(
        &self,
        request: &SearchRequest<'_>,
        spans: &[Span],
        count: usize,
        snapshot: Option<Snapshot>,
    ) -> proto::VectorSearch {
        proto::VectorSearch {
            context: Some(self.context.clone()),
            snapshot,
            index: request.index.0,
            spans: spans.iter().cloned().map(encode_span).collect(),
            query: request.query.to_vec(),
            effort: match request.effort {
                Effort::Scaled(factor) => Some(factor),
                Effort::AllLists => None,
            },
            count: count as u32,
        }
    }
}

impl RemoteCandidates {
    fn add(&mut self, answer: proto::VectorCandidates, spans: Vec<Span>, count: usize) {
        if answer.ranked.len() >= count {
            self.unfinished.extend(spans);
        }
        let key = |key: &Bytes| Key::copy_from_slice(key);
        self.ranked.extend(answer.distances.into_iter().zip(answer.ranked.iter().map(key)));
        self.unranked.extend(answer.unranked.iter().map(key));
        self.unindexed.extend(answer.unindexed.into_iter().map(decode_span));
    }
}

impl TaskService {
    pub(super) async fn search_vectors(
        self: Arc<Self>,
        search: proto::VectorSearch,
    ) -> Result<proto::VectorCandidates> {
        let node = self.workers.host.node()?;
        let searching = async move {
            let origin =
                Origin::of(search.context.clone(), Some(Transaction::default()), search.snapshot.clone())?;
            let reader = self.workers.host.reader(&origin).await?;
            let found = search_here(&reader, Ts(origin.snapshot.ts), search).await?;
            (reader.check)().map(|()| found)
        };
        on_query_threads(&node, Priority::Normal, searching).await
    }
}

async fn search_here(
    reader: &Reader,
    ts: Ts,
    search: proto::VectorSearch,
) -> Result<proto::VectorCandidates> {
    let (Reader { node, catalog, .. }, index) = (reader, Oid(search.index));
    let table =
        catalog.index(index).filter(|index| index.kind() == IndexKind::Segments).map(|index| index.table);
    let codec = table.map(|table| TableCodec::of(catalog, table)).transpose()?;
    // The caller's transaction may have created the index, or rewritten the table.
    let Some(codec) =
        codec.filter(|codec| search.spans.iter().all(|span| span.lo.starts_with(codec.prefix())))
    else {
        return Ok(proto::VectorCandidates { unindexed: search.spans, ..Default::default() });
    };
    let spans: Vec<Span> = search.spans.into_iter().map(decode_span).collect();
    let effort = search.effort.map_or(Effort::AllLists, Effort::Scaled);
    let request =
        SearchRequest { codec: &codec, index, spans: &spans, query: &search.query, effort, filter: None };
    let (view, (cancel, _guard)) = (node.db.view(ts).pinned(), CancelToken::default().for_query());
    let mut opened = VectorSearch::open(node.options.vectors.as_ref(), &view, request).await?;
    let found = opened.next(MAX_KEYS.min(search.count as usize), &cancel).await?;
    Ok(proto::VectorCandidates {
        distances: found.ranked.iter().map(|candidate| candidate.distance).collect(),
        ranked: found.ranked.into_iter().map(|candidate| candidate.key.into()).collect(),
        unranked: found.keys.into_iter().map(Bytes::from).collect(),
        unindexed: found.spans.into_iter().map(encode_span).collect(),
    })
}

fn encode_span(span: Span) -> proto::Span {
    proto::Span { lo: span.lo.into(), hi: span.hi.into() }
}

fn decode_span(span: proto::Span) -> Span {
    Span { lo: span.lo.into(), hi: span.hi.into() }
}
