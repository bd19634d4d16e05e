//! Functions that cancel or terminate other sessions, or describe this session's client.

use sql_catalog::privilege::member::{SIGNAL_BACKEND, has_privileges_of, is_superuser};
use sql_functions::args::int4;
use sql_state::info::effects::Effect;
use sql_state::shared::Signal;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SystemContext, Table};

pub(super) const TABLE: Table = &[
    ("pg_backend_node", backend_node),
    ("pg_cancel_backend", cancel),
    ("pg_conf_load_time", |cx, _| Ok(Datum::Timestamp(cx.session.sessions.configured_at()))),
    ("pg_postmaster_start_time", |cx, _| Ok(Datum::Timestamp(cx.session.sessions.started()))),
    ("pg_reload_conf", reload),
    ("pg_safe_snapshot_blocking_pids", |_, _| Ok(Datum::array(Oid::INT4, vec![]))),
    ("pg_terminate_backend", terminate),
];

fn backend_node(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    let id = cx.session.node.as_ref().and_then(|node| i64::try_from(node.cluster.node_id()?).ok());
    Ok(id.map_or(Datum::Null, Datum::Int8))
}

struct Words {
    superuser: &'static str,
    member: &'static str,
}

/// Signals a session if the role may; `false`, with a warning, when there is none.
fn signal(cx: &SystemContext<'_>, args: &[Datum], signal: Signal, words: &Words) -> Result<Datum> {
    let pid = int4(&args[0])?;
    let Some(other) = cx.session.sessions.role_of(pid)? else {
        let message = format!("PID {pid} is not a PostgreSQL server process");
        cx.session.effects.request(Effect::Warning(SqlError::new(SqlState::WARNING, message)));
        return Ok(Datum::Bool(false));
    };
    let own = cx.session.role;
    let denied = |message: &str| Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    if is_superuser(cx.catalog, other) && !cx.session.superuser {
        return denied(words.superuser);
    }
    if !has_privileges_of(cx.catalog, own, other) && !has_privileges_of(cx.catalog, own, SIGNAL_BACKEND) {
        return denied(words.member);
    }
    cx.session.sessions.signal(pid, signal)?;
    Ok(Datum::Bool(true))
}

/// What ALTER SYSTEM has stored is in force at once. The server reads its files soon after; what it makes of them is in its
/// log.
fn reload(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    if !cx.session.superuser {
        let message = "permission denied for function pg_reload_conf";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    if let Some(all) = cx.session.node.as_ref().and_then(|node| node.peers.all()) {
        all.reload_settings()?;
    } else {
        cx.session.node.iter().for_each(|node| node.system.reload());
        cx.session.sessions.request_reload();
    }
    Ok(Datum::Bool(true))
}

fn cancel(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let words = Words {
        superuser: "must be a superuser to cancel superuser query",
        member: "must be a member of the role whose query is being canceled or member of pg_signal_backend",
    };
    signal(cx, args, Signal::Cancel, &words)
}

/// The session ends by itself soon after; its end is not waited for.
fn terminate(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let words = Words {
        superuser: "must be a superuser to terminate superuser process",
        member: "must be a member of the role whose process is being terminated or member of pg_signal_backend",
    };
    signal(cx, args, Signal::Terminate, &words)
}
