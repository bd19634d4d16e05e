//! A gateway's requests to the meta leader's `service`. Each may be repeated, so one fails only when the epoch is over.

use crate::role::LeaseStart;
use cluster::proto::server::request::Kind;
use cluster::proto::server::{self as proto, Empty, Outcome, Request, Resumable, Status};
use cluster::rpc::{Closed, Service, block_in_place};
use cluster::{NodeId, Route, SpanSet};
use futures::FutureExt;
use sql::shared::{NodeRole, NodeRow};
use sql::{SqlError, SqlState};
use std::sync::Arc;
use storage::engine::{ApplyState, RangeId};
use txn::{TxnDb, Uncancellable};

#[derive(Clone)]
pub(crate) struct MetaLeaderClient(Arc<TxnDb>);

impl MetaLeaderClient {
    pub(crate) fn new(db: Arc<TxnDb>) -> MetaLeaderClient {
        MetaLeaderClient(db)
    }

    async fn call<M: prost::Message + Default>(&self, kind: Kind) -> Result<M, Closed> {
        let request = Request { kind: Some(kind) };
        loop {
            let channel = self.0.await_meta_leader().await.map_err(|_| Closed)?;
            if let Ok(response) = channel.call(Service::Server, &request).await {
                return super::decode(response).ok_or(Closed).inspect_err(|_| self.0.end_epoch());
            }
        }
    }

    pub(crate) async fn lease_start(&self) -> Result<LeaseStart, Closed> {
        Ok(LeaseStart(self.call::<proto::LeaseStart>(Kind::LeaseStart(Empty {})).await?.ts))
    }

    pub(crate) async fn refusal(&self, pid: i32, lease: LeaseStart) -> Result<Option<String>, Closed> {
        let resume = proto::Resume { pid, lease_start: Some(lease.0) };
        Ok(self.call::<Resumable>(Kind::Resume(resume)).await?.refusal)
    }

    pub(crate) fn revoke(&self, pid: i32) {
        let client = self.clone();
        // Its first poll sends it, ahead of the session's end. A lapse must not lose it.
        let revoked = Uncancellable::new(async move { client.call::<()>(Kind::Revoke(pid)).await });
        revoked.now_or_never();
    }

    /// Blocks for a round trip. It is empty after a failure: no rows reach the client of an epoch that is over, or of a cancelled statement.
    pub(crate) fn status(&self) -> Status {
        block_in_place(self.call(Kind::Status(Empty {}))).ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Blocks for a round trip.
    pub(crate) fn nodes(&self) -> Vec<NodeRow> {
        self.status().nodes.into_iter().map(decode_node).collect()
    }

    pub(crate) async fn move_leader(&self, range: RangeId, node: NodeId) -> sql::Result<()> {
        self.act(Kind::MoveLeader(proto::MoveLeader { range: range.0, node: node.0 })).await.map(drop)
    }

    /// Returns the state that the range has reached, whether it has split now or had before.
    pub(crate) async fn split(&self, parent: Route, given: &SpanSet) -> sql::Result<ApplyState> {
        let split =
            proto::Split { range: parent.range.0, version: parent.version, spans: encode_spans(given) };
        self.change_spans(Kind::Split(split)).await
    }

    /// Returns the state that the target has reached, whether or not the spans have moved.
    pub(crate) async fn move_spans(
        &self,
        source: Route,
        target: Route,
        spans: &SpanSet,
    ) -> sql::Result<ApplyState> {
        self.change_spans(Kind::MoveSpans(proto::MoveSpans {
            source: source.range.0,
            source_version: source.version,
            target: target.range.0,
            target_version: target.version,
            spans: encode_spans(spans),
        }))
        .await
    }

    async fn change_spans(&self, kind: Kind) -> sql::Result<ApplyState> {
        let outcome = self.act(kind).await?;
        Ok(ApplyState { applied: outcome.applied_index, term: outcome.applied_term })
    }

    async fn act(&self, kind: Kind) -> sql::Result<Outcome> {
        let outcome: Outcome =
            self.call(kind).await.map_err(|_| sql::txn_error(txn::Error::LeadershipLost))?;
        let Some(error) = outcome.error else { return Ok(outcome) };
        let code = SqlState::of_user(&error.sqlstate).unwrap_or(SqlState::INTERNAL_ERROR);
        Err(error.hint.into_iter().fold(SqlError::new(code, error.message), SqlError::with_hint))
    }
}

fn encode_spans(spans: &SpanSet) -> Vec<proto::split::Span> {
    spans
        .iter()
        .map(|span| proto::split::Span { lo: span.lo.clone().into(), hi: span.hi.clone().into() })
        .collect()
}

fn decode_node(node: proto::status::Node) -> NodeRow {
    NodeRow {
        id: node.id,
        address: node.address,
        sql_address: node.sql_address,
        locality: node.locality,
        state: node.state,
        role: NodeRole::named(&node.role),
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
