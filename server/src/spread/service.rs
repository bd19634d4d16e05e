//! The meta leader's end of a follower's channel: it serves the requests of a gateway's `client`.

use super::Balancer;
use crate::role::{LeaseStart, Services};
use bytes::Bytes;
use cluster::proto::server::request::Kind;
use cluster::proto::server::{self as proto, Outcome, Request, Required, Resumable};
use cluster::rpc::{Channel, Handler, Service};
use cluster::{NodeId, Route, SpanSet};
use futures::FutureExt;
use futures::future::BoxFuture;
use prost::Message;
use sql::shared::NodeRow;
use std::sync::Arc;
use storage::engine::{RangeId, Span};
use txn::SplitAt;

/// Serves all layers on a new channel, until it closes or the lease ends.
pub(crate) fn serve_follower(services: &Arc<Services>, channel: Arc<Channel>) {
    let Some(leader) = services.of_leader() else { return channel.close() };
    services.sql.db.serve_gateway(&channel);
    sql::serve_gateway(&services.sql, &services.sessions, &channel);
    channel.serve(Service::Server, Arc::new(Requests(services.clone())));
    if channel.peer() != services.node {
        leader.backups.service.add_follower(channel.clone());
    }
    channel.spawn(leader.balancer.clone().direct(channel.clone()));
}

struct Requests(Arc<Services>);

impl Handler for Requests {
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let (services, from) = (self.0.clone(), from.clone());
        async move {
            let response = respond(&services, body).await;
            if response.is_none() {
                tracing::warn!(node = from.peer().0, "a node has sent a malformed request");
                from.close();
            }
            // The gateway asks the next meta leader then.
            if services.lease.is_over() {
                from.close();
            }
            response.unwrap_or_default().into()
        }
        .boxed()
    }
}

async fn respond(services: &Services, body: Bytes) -> Option<Vec<u8>> {
    let leader = services.of_leader()?;
    Some(match super::decode::<Request>(body)?.kind? {
        Kind::LeaseStart(_) => proto::LeaseStart { ts: services.lease_start().0 }.encode_to_vec(),
        Kind::Resume(resume) => {
            let refusal = leader.resumption.check(resume.pid, LeaseStart(resume.lease_start?)).err();
            Resumable { refusal: refusal.map(str::to_owned) }.encode_to_vec()
        }
        Kind::Revoke(pid) => {
            leader.resumption.revoke(pid);
            vec![]
        }
        Kind::Status(_) => leader.balancer.status().encode_to_vec(),
        // Only a gateway of the previous release asks, and every member reads what that writes.
        Kind::Require(_) => Required::default().encode_to_vec(),
        Kind::MoveLeader(it) => {
            let moved = leader.balancer.move_leader(RangeId(it.range), NodeId(it.node)).await;
            outcome(moved.map(|()| Outcome::default()))
        }
        Kind::MoveSpans(it) => outcome(move_spans(services, &leader.balancer, it).await),
        Kind::Split(it) => outcome(split(services, &leader.balancer, it).await),
    })
}

async fn split(services: &Services, balancer: &Balancer, split: proto::Split) -> sql::Result<Outcome> {
    let (db, range) = (&services.sql.db, RangeId(split.range));
    if let Some(parent) = db.ranges().get(range).filter(|parent| Some(parent.version) == split.version) {
        db.split_range(&parent, SplitAt::Spans(decode_spans(split.spans))).await.map_err(sql::txn_error)?;
    }
    Ok(applied(balancer, range))
}

async fn move_spans(services: &Services, balancer: &Balancer, it: proto::MoveSpans) -> sql::Result<Outcome> {
    let source = Route { range: RangeId(it.source), version: it.source_version };
    let target = Route { range: RangeId(it.target), version: it.target_version };
    services.sql.db.move_spans(source, target, decode_spans(it.spans)).await.map_err(sql::txn_error)?;
    Ok(applied(balancer, target.range))
}

fn decode_spans(spans: Vec<proto::split::Span>) -> SpanSet {
    spans.into_iter().map(|span| Span { lo: span.lo.into(), hi: span.hi.into() }).collect()
}

/// A placed range may be merged or unavailable by now. The gateway then learns of it from the directory.
fn applied(balancer: &Balancer, range: RangeId) -> Outcome {
    let state = balancer.leader().known_state(range).unwrap_or_default();
    Outcome { error: None, applied_index: state.applied, applied_term: state.term }
}

fn outcome(result: sql::Result<Outcome>) -> Vec<u8> {
    let failure = |error: sql::SqlError| {
        let (sqlstate, message) = (error.code().code().to_owned(), error.message().to_owned());
        let error = proto::outcome::Error { sqlstate, message, hint: error.fields().hint.clone() };
        Outcome { error: Some(error), ..Outcome::default() }
    };
    result.unwrap_or_else(failure).encode_to_vec()
}

pub(super) fn encode_node(node: NodeRow) -> proto::status::Node {
    proto::status::Node {
        id: node.id,
        address: node.address,
        sql_address: node.sql_address,
        locality: node.locality,
        state: node.state,
        role: node.role.name().to_owned(),
        live: node.live,
        lag: node.lag,
        is_caught_up: node.is_caught_up,
        can_stop: node.can_stop,
        reason: node.reason,
        version: node.version,
        clock_offset_ms: node.clock_offset_ms,
        is_gateway: node.is_gateway,
        led_ranges: node.led_ranges,
        sessions: node.sessions,
    }
}
