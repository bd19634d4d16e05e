//! Requests and responses as bytes, and the values that several of them hold.

use super::proto;
use super::proto::gateway_request::Kind as ToGateway;
use super::proto::leader_request::Kind as ToLeader;
use bytes::Bytes;
use cluster::rpc::{Call, Channel, Service};
use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture, join_all, ready};
use prost::Message;
use sql_catalog::txn_error;
use sql_state::shared::backups::ScheduleAction;
use sql_state::shared::peers::Pending;
use sql_types::{Oid, Result, SqlError, SqlState};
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

fn send(channel: &Arc<Channel>, request: &proto::LeaderRequest) -> Call {
    channel.call(Service::Sql, request)
}

/// At a gateway: sends a request at once, and again to each next meta leader until one answers.
pub(super) fn ask_leader<M: Message + Default + 'static>(db: &Arc<TxnDb>, kind: ToLeader) -> Pending<M> {
    let (db, request) = (db.clone(), proto::LeaderRequest { kind: Some(kind) });
    let mut call = db.meta_leader().map(|channel| send(&channel, &request));
    Box::pin(async move {
        loop {
            if let Some(Ok(body)) = OptionFuture::from(call).await {
                return response(body);
            }
            call = Some(send(&db.await_meta_leader().await.map_err(txn_error)?, &request));
        }
    })
}

/// The same for a request that only one meta leader may get. Without its answer this fails with 40003, once the node has caught up.
pub(super) fn ask_leader_once<M: Message + Default + 'static>(db: &Arc<TxnDb>, kind: ToLeader) -> Pending<M> {
    let (db, request) = (db.clone(), proto::LeaderRequest { kind: Some(kind) });
    let sent =
        db.meta_leader().filter(|channel| !channel.is_closed()).map(|channel| send(&channel, &request));
    Box::pin(async move {
        let call = match sent {
            Some(call) => call,
            None => send(&db.await_meta_leader().await.map_err(txn_error)?, &request),
        };
        if let Ok(body) = call.await {
            return response(body);
        }
        // The outcome stays unknown, whether or not the epoch goes on.
        let _ = db.await_resumption().await;
        Err(txn_error(txn::Error::OutcomeUnknown))
    })
}

pub(super) fn notify_leader(db: &TxnDb, kind: ToLeader) {
    db.meta_leader()
        .inspect(|channel| channel.notify(Service::Sql, &proto::LeaderRequest { kind: Some(kind) }));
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
    sql_types::error::Fields {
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
