//! The sessions of all nodes: what they do, and signals to one of them.

use sql_state::shared::activity::{Activity, BackendState};
use sql_state::shared::admission::PoolStats;
use sql_state::shared::{Peer, Sessions, Signal, WaitEvent};
use sql_types::{Oid, Result};

use super::proto::gateway_request::Kind as ToGateway;
use super::{Local, proto, wire};

pub(super) async fn list_all(local: Local) -> Result<proto::Sessions> {
    let others: Vec<proto::Sessions> =
        wire::ask_gateways(&local.node.db, ToGateway::Activity(proto::Empty {})).await?;
    let proto::Sessions { mut sessions, mut pools } = list(&local.sessions);
    for other in others {
        sessions.extend(other.sessions);
        pools.extend(other.pools);
    }
    // One that is moving may be on two nodes; it began later on the new one.
    sessions.sort_by_key(|session| (session.pid, -session.backend_start));
    sessions.dedup_by_key(|session| session.pid);
    Ok(proto::Sessions { sessions, pools })
}

/// Those of this node.
pub(super) fn list(sessions: &Sessions) -> proto::Sessions {
    proto::Sessions {
        sessions: sessions.activity().into_iter().map(put_activity).collect(),
        pools: sessions.pools().into_iter().map(put_pool).collect(),
    }
}

fn put_pool((role, stats): (Oid, PoolStats)) -> proto::Pool {
    let PoolStats { active, idle_in_transaction, idle, queued, limit, waits, wait_micros, timeouts } = stats;
    proto::Pool {
        role: role.0,
        active,
        idle_in_transaction,
        idle,
        queued,
        limit,
        waits,
        wait_micros,
        timeouts,
    }
}

pub(super) fn pool(sent: &proto::Pool) -> (Oid, PoolStats) {
    let proto::Pool { role, active, idle_in_transaction, idle, queued, limit, waits, wait_micros, timeouts } =
        *sent;
    (Oid(role), PoolStats { active, idle_in_transaction, idle, queued, limit, waits, wait_micros, timeouts })
}

fn put_activity((pid, activity): (i32, Activity)) -> proto::Session {
    let state = match activity.state {
        BackendState::Idle => proto::SessionState::Idle,
        BackendState::Active => proto::SessionState::Active,
        BackendState::InTransaction => proto::SessionState::InTransaction,
        BackendState::InFailedTransaction => proto::SessionState::InFailedTransaction,
    };
    proto::Session {
        pid,
        database: activity.database.0,
        database_name: activity.database_name.to_string(),
        role: activity.role.0,
        role_name: activity.role_name.to_string(),
        application_name: activity.application_name,
        client: activity
            .client
            .map(|peer| peer.address().map_or_else(String::new, |address| address.to_string())),
        is_encrypted: activity.is_encrypted,
        backend_start: activity.backend_start,
        transaction_start: activity.transaction_start,
        query_start: activity.query_start,
        state_change: activity.state_change,
        state: state.into(),
        is_queued: activity.is_queued,
        query: activity.query,
        wait_event: activity.wait.map(|wait| wait as u32),
        lock_wait_start: activity.lock_wait_start,
        query_id: activity.query_id,
        xid: activity.xid,
    }
}

pub(super) fn activity(sent: proto::Session) -> Result<(i32, Activity)> {
    let state = match sent.state() {
        proto::SessionState::Idle => BackendState::Idle,
        proto::SessionState::Active => BackendState::Active,
        proto::SessionState::InTransaction => BackendState::InTransaction,
        proto::SessionState::InFailedTransaction => BackendState::InFailedTransaction,
    };
    let peer = |address: &str| match address {
        "" => Ok(Peer::Local),
        address => address.parse().map(Peer::Tcp).map_err(|_| wire::malformed()),
    };
    let activity = Activity {
        database: Oid(sent.database),
        database_name: sent.database_name.into(),
        role: Oid(sent.role),
        role_name: sent.role_name.into(),
        application_name: sent.application_name,
        client: sent.client.as_deref().map(peer).transpose()?,
        // Only the session itself shows it.
        server: None,
        is_encrypted: sent.is_encrypted,
        backend_start: sent.backend_start,
        transaction_start: sent.transaction_start,
        query_start: sent.query_start,
        state_change: sent.state_change,
        state,
        is_queued: sent.is_queued,
        query: sent.query,
        wait: sent.wait_event.and_then(|at| WaitEvent::ALL.get(at as usize).copied()),
        lock_wait_start: sent.lock_wait_start,
        query_id: sent.query_id,
        xid: sent.xid,
    };
    Ok((sent.pid, activity))
}

pub(super) async fn signal_any(local: Local, sent: proto::Signal) -> Result<()> {
    signal(&local.sessions, &sent);
    // A gateway that does not answer must not resume with the session.
    wire::tell_gateways(&local.node.db, ToGateway::Signal(sent)).await;
    Ok(())
}

/// Nothing happens unless the session is on this node.
pub(super) fn signal(sessions: &Sessions, sent: &proto::Signal) {
    if let Some(handle) = sessions.find(sent.pid)
        && sent.secret.as_ref().is_none_or(|secret| handle.secret == secret[..])
    {
        if sent.terminates { Signal::Terminate } else { Signal::Cancel }.send(&handle);
    }
}
