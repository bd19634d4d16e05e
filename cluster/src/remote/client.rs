//! Finds a replica that serves a read. All calls block.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use storage::engine::{AnyEngine, Engine as _, RangeId, ReadMode, Span, WriteBatch};
use storage::key::prefix_span;
use storage::{Error, Result};

use super::hedge::{Round, Waits, ask_in_turn};
use super::read_ahead::ReadAhead;
use super::{Access, Exports, serve};
use crate::driver::Shared;
use crate::limits::{REPLICA_WAIT, UNAVAILABLE_TIMEOUT};
use crate::metrics::Counters;
use crate::proto::placement::request::{Kind, Spans};
use crate::proto::placement::{self as proto, Request, Response};
use crate::ranges::Table;
use crate::rpc::wait_for_node;
use crate::spill::{self, Count};
use crate::transport::Transport;
use crate::{Descriptor, Env, NodeId, SpanSet};

/// The pauses between two rounds over the replicas double from the first to the last.
const FIRST_PAUSE: Duration = Duration::from_millis(1);
const LAST_PAUSE: Duration = Duration::from_millis(64);
/// A node that has not answered is asked last for so long.
const SUSPECT_FOR: Duration = Duration::from_secs(10);

/// Both ends of remote reads at one node.
pub(crate) struct Reads {
    pub(super) node: NodeId,
    pub(super) engine: Arc<AnyEngine>,
    pub(super) shared: Arc<Shared>,
    pub(super) env: Arc<dyn Env>,
    pub(super) exports: Exports,
    pub(super) read_ahead: ReadAhead,
    transport: Option<Arc<dyn Transport>>,
    /// The replica of each range that has served last.
    preferred: Mutex<BTreeMap<RangeId, NodeId>>,
    suspected_until: Mutex<BTreeMap<NodeId, Duration>>,
}

impl Reads {
    pub(crate) fn new(
        node: NodeId,
        engine: Arc<AnyEngine>,
        shared: Arc<Shared>,
        env: Arc<dyn Env>,
        transport: Option<Arc<dyn Transport>>,
    ) -> Arc<Reads> {
        let (exports, read_ahead, preferred, suspected_until) = Default::default();
        Arc::new(Reads {
            node,
            engine,
            shared,
            env,
            exports,
            read_ahead,
            transport,
            preferred,
            suspected_until,
        })
    }

    /// Sends the request that `build` makes from the ranges as they are at each attempt, until a replica serves it.
    pub(super) fn request<T>(
        &self,
        access: Access,
        build: impl Fn(&Table) -> Option<(Arc<Descriptor>, Kind, T)>,
    ) -> Result<(Response, T)> {
        let (until, mut pause) = (self.env.mono() + self.shared.scale(UNAVAILABLE_TIMEOUT), FIRST_PAUSE);
        let mut after_refusal = self.shared.scale(REPLICA_WAIT);
        loop {
            let built = build(&self.shared.ranges.table());
            let range = built.as_ref().map_or(0, |(range, ..)| range.range.0);
            if let Some((range, kind, extra)) = built
                && self.may_read(range.range, &kind, access)
            {
                let round = self.round(&range, kind, after_refusal)?;
                if let Some((_, response)) = round.served {
                    return Ok((response, extra));
                }
                // A replica that is only slow may be the one that can serve.
                if !round.silent.is_empty() {
                    after_refusal = after_refusal.saturating_mul(2);
                }
            }
            if self.shared.progress.gate(RangeId(range)).is_some() {
                self.shared.progress.awaited.lock().insert(RangeId(range));
            }
            if until <= self.env.mono() || !self.transport.as_ref().is_some_and(|it| it.wait(pause)) {
                return Err(Error::Unavailable { range });
            }
            pause = LAST_PAUSE.min(pause * 2);
        }
    }

    fn may_read(&self, range: RangeId, kind: &Kind, access: Access) -> bool {
        let span = || match kind {
            Kind::Get(get) => Some(prefix_span(&get.key)),
            Kind::GetVersion(get) => Some(prefix_span(&get.key)),
            Kind::Scan(scan) => scan.span.as_ref().map(serve::span_of),
            _ => None,
        };
        let progress = &self.shared.progress;
        progress.is_open(range, access) || span().is_some_and(|span| progress.is_decided(range, &span))
    }

    /// One round over the replicas, for a caller that makes no other.
    pub(super) fn ask_replicas(&self, range: &Descriptor, kind: Kind) -> Result<Option<(NodeId, Response)>> {
        Ok(self.round(range, kind, Duration::MAX)?.served)
    }

    fn round(&self, range: &Descriptor, kind: Kind, after_refusal: Duration) -> Result<Round> {
        let needs_entries = !matches!(kind, Kind::Size(_) | Kind::Middle(_));
        let min = needs_entries.then(|| self.shared.known_state(range.range).into());
        let request = Request { range: range.range.0, version: range.version, min, kind: Some(kind) };
        let waits = Waits { hedge: self.shared.scale(REPLICA_WAIT), after_refusal };
        let round = ask_in_turn(self.by_distance(range), waits, |node| self.send(node, &request))?;
        round.silent.iter().for_each(|node| self.suspect(*node));
        if let Some((node, _)) = &round.served {
            self.preferred.lock().insert(range.range, *node);
        }
        Ok(round)
    }

    /// For a request that only one node can answer.
    pub(super) fn ask(&self, node: NodeId, request: &Request) -> Result<Option<Response>> {
        let response = wait_for_node(self.send(node, request)?).ok().flatten();
        if response.is_none() {
            self.suspect(node);
        }
        Ok(response)
    }

    fn send(&self, node: NodeId, request: &Request) -> Result<BoxFuture<'static, Option<Response>>> {
        if node == self.node {
            return Ok(Box::pin(std::future::ready(Some(self.serve(request, ReadMode::Block)?))));
        }
        let Some(transport) = &self.transport else { return Ok(Box::pin(async { None })) };
        Counters::add(&self.shared.counters.remote_reads, 1);
        Ok(transport.read(node, request))
    }

    fn suspect(&self, node: NodeId) {
        self.suspected_until.lock().insert(node, self.env.mono() + SUSPECT_FOR);
    }

    /// How far a node has applied a range, if it has all its keys. `None`: it does not respond.
    pub(crate) fn applied_at(&self, node: NodeId, range: &Descriptor) -> Option<Option<u64>> {
        let kind = Some(Kind::Size(put_spans(&range.spans)));
        let request = Request { range: range.range.0, version: range.version, min: None, kind };
        Some(self.ask(node, &request).ok()??.applied.map(|applied| applied.index))
    }

    fn by_distance(&self, range: &Descriptor) -> Vec<NodeId> {
        let (members, now) = (self.shared.members.all(), self.env.mono());
        let locality = |node| members.get(&node).map(|member| &member.profile.locality);
        let (own, preferred) = (locality(self.node), self.preferred.lock().get(&range.range).copied());
        // The meta leader reads a paused gateway's ranges just when it has taken them back, and all commits there wait for that.
        let hears_all = self.shared.liveness.leads();
        let mut nodes = Vec::from_iter(range.replicas.iter().map(|replica| replica.node));
        nodes.sort_by_cached_key(|node| {
            let is_silent = hears_all && *node != self.node && !self.shared.has_heard(*node, now);
            let is_suspected =
                is_silent || self.suspected_until.lock().get(node).is_some_and(|until| now < *until);
            let is_far = locality(*node).map(|it| &it.region) != own.map(|it| &it.region);
            (is_suspected, is_far, Some(*node) != preferred, locality(*node) != own)
        });
        nodes
    }

    /// Estimated bytes of the part of some spans that lies in one range. It does not wait for the range.
    pub(crate) fn bytes_in(&self, range: &Descriptor, spans: &SpanSet, count: Count) -> Result<u64> {
        let spans = range.spans.intersection(spans);
        if self.shared.ranges.table().is_local(range) {
            return spill::approx_bytes(&self.engine, &spans, count);
        }
        let spans = Spans { with_spills: count == Count::RowsAndSpills, ..put_spans(&spans) };
        let answer = self.ask_replicas(range, Kind::Size(spans))?;
        answer.map(|(_, response)| response.number).ok_or(Error::Unavailable { range: range.range.0 })
    }

    /// Of spans of one range.
    pub(crate) fn middle_key(&self, spans: &SpanSet) -> Result<Option<Vec<u8>>> {
        let range = spans.first().and_then(|span| self.shared.ranges.find(&span.lo));
        let Some(range) = range.filter(|range| range.is_placed()) else {
            return crate::split::choose(&self.engine, spans);
        };
        let answer = self.ask_replicas(&range, Kind::Middle(put_spans(spans)))?;
        Ok(answer.and_then(|(_, response)| Some(response.entries.first()?.key.to_vec())))
    }

    /// See [`Node::intents`](crate::Node::intents).
    pub(crate) fn intents(&self, range: RangeId) -> Result<WriteBatch> {
        if let Some(global) = self.shared.ranges.get(range).filter(|range| !range.is_placed()) {
            return serve::intents(&self.engine.snapshot(), &global, usize::MAX);
        }
        let build = |table: &Table| Some((table.by_id.get(&range)?.clone(), Kind::Intents(true), ()));
        WriteBatch::from_bytes(self.request(Access::Recovery, build)?.0.batch.into())
    }
}

pub(super) fn put_span(span: &Span) -> proto::Span {
    proto::Span { lo: Bytes::copy_from_slice(&span.lo), hi: Bytes::copy_from_slice(&span.hi) }
}

fn put_spans(spans: &SpanSet) -> Spans {
    Spans { spans: spans.iter().map(put_span).collect(), with_spills: false }
}
