//! Requests and responses as bytes, and the values that several of them hold.

use super::proto;
use super::proto::gateway_request::Kind as ToGateway;
use super::proto::leader_request::Kind as ToLeader;
use crate::shared::backups::ScheduleAction;
use crate::shared::peers::Pending;
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use bytes::Bytes;
use cluster::rpc::{Channel, Service};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all, ready};
use prost::Message;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use txn::TxnDb;

/// A handler's work, which ends with the encoded body of its response.
pub(super) type Reply = Pending<Bytes>;

pub(super) fn reply<M: Message>(work: impl Future<Output = Result<M>> + Send + 'static) -> Reply {
    work.map(|done| done.map(|body| body.encode_to_vec().into())).boxed()
}

/// The same of work that is done.
pub(super) fn replied<M: Message + 'static>(done: Result<M>) -> Reply {
    reply(ready(done))
}

pub(super) fn respond(reply: Reply) -> BoxFuture<'static, Bytes> {
    let response = |done: Result<Bytes>| match done {
        Ok(body) => proto::Response { error: None, body },
        Err(error) => proto::Response { error: Some(put_error(&error)), body: Bytes::new() },
    };
    reply.map(move |done| response(done).encode_to_vec().into()).boxed()
}

pub(super) fn decode<M: Message + Default>(body: Bytes) -> Result<M> {
    M::decode(body).map_err(|_| malformed())
}

fn response<M: Message + Default>(body: Bytes) -> Result<M> {
    match decode(body)? {
        proto::Response { error: Some(sent), .. } => Err(error(sent)),
        proto::Response { body, .. } => decode(body),
    }
}

pub(super) fn malformed() -> SqlError {
    SqlError::internal("another node has sent a malformed message")
}

/// Sends a request at once. If the channel closes, it fails as `lost` says.
pub(super) fn call_leader<M: Message + Default + 'static>(
    channel: &Arc<Channel>,
    kind: ToLeader,
    lost: txn::Error,
) -> Pending<M> {
    let lost = if channel.is_closed() { txn::Error::LeadershipLost } else { lost };
    let call = channel.call(Service::Sql, &proto::LeaderRequest { kind: Some(kind) });
    call.map(|body| response(body.map_err(|_| txn_error(lost))?)).boxed()
}

pub(super) fn notify_leader(channel: &Channel, kind: ToLeader) {
    channel.notify(Service::Sql, &proto::LeaderRequest { kind: Some(kind) });
}

/// Sends a question to all gateways at once. One whose channel closes is left out: its sessions end.
pub(super) fn ask_gateways<M: Message + Default + 'static>(db: &TxnDb, kind: ToGateway) -> Pending<Vec<M>> {
    let request = proto::GatewayRequest { kind: Some(kind), sequence: None };
    let calls: Vec<_> =
        db.gateways().iter().map(|(_, channel)| channel.call(Service::Sql, &request)).collect();
    join_all(calls).map(|bodies| bodies.into_iter().flatten().map(response).collect()).boxed()
}

/// Sends news to all gateways at once. The future ends when none of them can answer a client without it.
pub(super) fn tell_gateways(db: &TxnDb, kind: ToGateway) -> BoxFuture<'static, ()> {
    db.call_gateways(Service::Sql, &proto::GatewayRequest { kind: Some(kind), sequence: None })
        .map(drop)
        .boxed()
}

pub(super) fn put_error(error: &SqlError) -> proto::Error {
    let fields = error.fields();
    proto::Error {
        code: fields.code.code().to_owned(),
        message: fields.message.clone(),
        detail: fields.detail.clone(),
        hint: fields.hint.clone(),
        schema: fields.schema.clone(),
        table: fields.table.clone(),
        column: fields.column.clone(),
        constraint: fields.constraint.clone(),
        context: fields.context.clone(),
    }
}

pub(super) fn error(sent: proto::Error) -> SqlError {
    let proto::Error { code, message, detail, hint, schema, table, column, constraint, context } = sent;
    let plain = SqlError::new(SqlState::of_user(&code).unwrap_or(SqlState::INTERNAL_ERROR), message);
    crate::error::Fields {
        detail,
        hint,
        schema,
        table,
        column,
        constraint,
        context,
        ..plain.fields().clone()
    }
    .into()
}

pub(super) fn put_range(range: Range<u64>) -> proto::Range {
    proto::Range { start: range.start, end: range.end }
}

/// It is never empty.
pub(super) fn range(sent: proto::Range) -> Result<Range<u64>> {
    Some(sent.start..sent.end).filter(|range| !range.is_empty()).ok_or_else(malformed)
}

pub(super) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

pub(super) fn put_control(id: Oid, action: ScheduleAction) -> proto::Control {
    let action = match action {
        ScheduleAction::Pause => proto::Action::Pause,
        ScheduleAction::Resume => proto::Action::Resume,
        ScheduleAction::Remove => proto::Action::Remove,
    };
    proto::Control { id: id.0, action: action.into() }
}

pub(super) fn control(sent: &proto::Control) -> (Oid, ScheduleAction) {
    let action = match sent.action() {
        proto::Action::Pause => ScheduleAction::Pause,
        proto::Action::Resume => ScheduleAction::Resume,
        proto::Action::Remove => ScheduleAction::Remove,
    };
    (Oid(sent.id), action)
}
