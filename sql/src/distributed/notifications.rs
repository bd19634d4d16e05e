//! NOTIFY on several nodes. The meta leader gives the notifications of each commit to all nodes, in one order.
//!
//! Before the commit, every node learns of its *intent* by a call that stays open until the notifications are on their way. If
//! the channel of such a call closes, they may be lost, and the listeners are ended (`shared::NotifyIntent`).

use super::proto::gateway_request::Kind as ToGateway;
use super::proto::leader_request::Kind as ToLeader;
use super::{Local, proto, wire};
use cluster::rpc::{Call, Channel, Service};
use futures::{FutureExt, TryFutureExt};
use sql_catalog::txn_error;
use sql_state::shared::peers::Pending;
use sql_state::shared::{Notification, Sessions};
use sql_types::Result;
use std::collections::BTreeSet;
use std::sync::Arc;
use txn::{TxnDb, Uncancellable};

/// At the session's node. They are on their way when this returns.
pub(super) fn send(local: Local, database: u32, notifications: &[Notification]) -> Pending<()> {
    let put = |notification: &Notification| proto::Notification {
        pid: notification.pid,
        channel: notification.channel.to_string(),
        payload: notification.payload.to_string(),
    };
    let notify = proto::Notify {
        database,
        notifications: notifications.iter().map(put).collect(),
        ..Default::default()
    };
    let db = local.node.db.clone();
    if db.meta_leader().is_none() {
        return notify_all(&local, notify).boxed();
    }
    let channels = BTreeSet::from_iter(notifications.iter().map(|notification| notification.channel.clone()));
    let sent = wire::ask_leader_once(&db, ToLeader::Notify(notify));
    // Some listeners may have got them, so they cannot be sent again.
    let end_listeners = move |_| {
        let lost = channels.iter().map(ToString::to_string).collect();
        wire::ask_leader(&db, ToLeader::Notify(proto::Notify { database, lost, ..Default::default() }))
    };
    Uncancellable::new(sent.or_else(end_listeners)).boxed()
}

/// At the meta leader. They are on their way to all nodes when this returns, the sender's included.
pub(super) fn notify_all(local: &Local, notify: proto::Notify) -> impl Future<Output = Result<()>> + use<> {
    let sent = local.sessions.in_notify_order(|| {
        deliver(&local.sessions, &notify);
        wire::ask_gateways::<()>(&local.node.db, ToGateway::Notify(notify))
    });
    sent.map_ok(drop)
}

/// To the listeners of this node.
pub(super) fn deliver(sessions: &Sessions, notify: &proto::Notify) {
    for proto::Notification { pid, channel, payload } in &notify.notifications {
        let notification =
            Notification { pid: *pid, channel: channel.as_str().into(), payload: payload.as_str().into() };
        sessions.deliver(notify.database, &notification);
    }
    sessions.end_listeners(notify.database, &notify.lost);
}

/// At the session's node. Returns when all nodes know of the intent, which lasts until the result is dropped.
pub(super) async fn intend(db: &Arc<TxnDb>, intent: proto::Notify) -> Result<Box<dyn Send + Sync>> {
    if db.meta_leader().is_none() {
        let calls = pass_on(db, &intent);
        wire::tell_gateways(db, ToGateway::Ping(proto::Empty {})).await;
        return Ok(Box::new(calls));
    }
    let [intent, ping] = [ToLeader::Notify(intent), ToLeader::PingGateways(proto::Empty {})]
        .map(|kind| proto::LeaderRequest { kind: Some(kind) });
    loop {
        let channel = db.await_meta_leader().await.map_err(txn_error)?;
        let call = channel.call(Service::Sql, &intent);
        if channel.call(Service::Sql, &ping).await.is_ok() {
            return Ok(Box::new(call));
        }
    }
}

fn pass_on(db: &TxnDb, intent: &proto::Notify) -> Vec<Call> {
    let request = proto::GatewayRequest { kind: Some(ToGateway::Notify(intent.clone())), sequence: None };
    db.gateways().iter().map(|(_, channel)| channel.call(Service::Sql, &request)).collect()
}

/// The meta leader's end of a gateway's intent. It ends when the gateway cancels its call, or the channel closes.
pub(super) fn hold_for_gateway(local: Local, from: Arc<Channel>, intent: proto::Notify) -> Pending<()> {
    let calls = pass_on(&local.node.db, &intent);
    let (channel, epoch) = (from.clone(), local.node.db.epoch_number_on(&from));
    hold(from, move || {
        channel.spawn(async move {
            // A listener that connects again must find the commit decided.
            if let Some(epoch) = epoch {
                local.node.db.epoch_ended(epoch).await;
            }
            let proto::Notify { database, committing: lost, .. } = intent;
            // A gateway that fails this request still holds the intent.
            let _ = notify_all(&local, proto::Notify { database, lost, ..Default::default() }).await;
            drop(calls);
        });
    })
}

/// A gateway's end of any node's intent.
pub(super) fn hold_at_gateway(
    sessions: Arc<Sessions>,
    from: Arc<Channel>,
    intent: proto::Notify,
) -> Pending<()> {
    hold(from, move || sessions.end_listeners(intent.database, &intent.committing))
}

/// Never ends. If it is dropped because the channel has closed, it calls `on_close`.
fn hold(channel: Arc<Channel>, on_close: impl FnOnce() + Send + 'static) -> Pending<()> {
    let held = Held { channel, on_close: Some(Box::new(on_close)) };
    Box::pin(async move {
        let _held = held;
        std::future::pending().await
    })
}

struct Held {
    channel: Arc<Channel>,
    on_close: Option<Box<dyn FnOnce() + Send>>,
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(on_close) = self.on_close.take().filter(|_| self.channel.is_closed()) {
            on_close();
        }
    }
}
