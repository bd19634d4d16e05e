//! Catches up with writes that a closed timestamp does not cover: those of spill areas, and versions that arrive below it.
//!
//! A reader that has closed an index does not ask its leaders again until that has changed (`reads`). Here they are asked anyway.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{CatchUp, Close, Closed, ClosedIndex};
use cluster::{Descriptor, SpanSet};
use futures::future::join_all;
use storage::Ts;
use storage::engine::Span;

use super::peer::Peer;
use super::{epoch, wire};
use crate::injected::Bug;
use crate::{Error, Result, TxnDb};

impl TxnDb {
    /// This node's reads of some spans show from now on all that their leaders had applied before this call.
    pub(crate) async fn catch_up(&self, spans: &[Span]) -> Result<()> {
        // No commit lies at or below this timestamp, so no leader waits.
        close_anew(self, spans, Ts::ZERO).await.map(drop)
    }

    /// At the meta leader: has all gateways catch up.
    pub(crate) async fn catch_up_everywhere(&self, spans: &[Span]) -> Result<()> {
        if self.participant.injected.has(Bug::IngestsUnreached) {
            return Ok(());
        }
        epoch::ask_all(self, || {
            Kind::CatchUp(CatchUp { spans: wire::put_spans(spans), needs_replica: false })
        })
        .await
    }

    /// A timestamp at or above every commit up to `ts` in the index that a span is of.
    pub(crate) async fn last_change_up_to(&self, span: &Span, ts: Ts) -> Result<Ts> {
        self.close_span(span, ts, None).await?;
        let elsewhere = close_anew(self, std::slice::from_ref(span), ts).await?;
        Ok(elsewhere.max(self.participant.changes.newest(txn_keys::coverage(span))))
    }
}

pub(super) async fn serve(db: &TxnDb, request: CatchUp) -> Result<()> {
    let spans = wire::spans(request.spans);
    db.catch_up(&spans).await?;
    let lacks_replica = request.needs_replica && !spans.iter().all(|span| db.ranges().is_span_local(span));
    if lacks_replica { Err(Error::NotLeader) } else { Ok(()) }
}

/// Has the other leaders of some spans close `ts`, and reaches what they have applied. Returns the last change that they report.
async fn close_anew(db: &TxnDb, spans: &[Span], ts: Ts) -> Result<Ts> {
    let (mut open, mut last_change, mut since) = (SpanSet::from_iter(spans.iter().cloned()), Ts::ZERO, None);
    while db.peers.has_remote_ranges() {
        let overlapping = open.iter().flat_map(|span| db.ranges().overlapping(span));
        let mut ranges =
            Vec::from_iter(BTreeMap::from_iter(overlapping.map(|it| (it.range, it))).into_values());
        ranges.retain(|range| !db.peers.routing.of_range(range.range).is_here());
        let indexes = ask_leaders(db, &ranges, &open, ts).await;
        let applied = || indexes.iter().flat_map(|index| &index.ranges);
        db.reach(wire::applied_indexes(applied())).await?;
        last_change = indexes.iter().map(|index| Ts(index.last_change)).fold(last_change, Ts::max);

        // A range of another version may have other keys.
        let answered = BTreeSet::from_iter(applied().map(|of| (of.range, of.version)));
        ranges.retain(|range| !answered.contains(&(range.range.0, range.version)));
        let Some(first) = ranges.first() else { break };
        db.await_closing(first, &mut since).await?;
        open = open.intersection(&ranges.iter().flat_map(|range| range.spans.to_vec()).collect());
    }
    Ok(last_change)
}

/// A leader answers for all its ranges in an index, so one span of each index is enough. What fails is left out.
async fn ask_leaders(db: &TxnDb, ranges: &[Arc<Descriptor>], open: &SpanSet, ts: Ts) -> Vec<ClosedIndex> {
    let mut by_leader = BTreeMap::<u32, (Peer, BTreeMap<Vec<u8>, Span>)>::new();
    for range in ranges {
        let (lead, spans) = (db.peers.routing.of_range(range.range), range.spans.intersection(open));
        if let Some((peer, span)) = lead.peer().zip(spans.first()) {
            let (_, indexes) = by_leader.entry(peer.epoch).or_insert_with(|| (peer.clone(), BTreeMap::new()));
            indexes.insert(txn_keys::index_prefix(&span.lo).to_vec(), span.clone());
        }
    }
    let ask = |(peer, indexes): (Peer, BTreeMap<Vec<u8>, Span>)| {
        let spans = indexes.values().map(wire::put_span).collect();
        peer.call::<Closed>(Kind::Close(Close { ts: ts.0, spans, is_fresh: false }))
    };
    let asked = Vec::from_iter(by_leader.into_values().map(ask));
    join_all(asked).await.into_iter().flatten().flat_map(|closed| closed.indexes).collect()
}
