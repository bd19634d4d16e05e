//! `pg_stat_activity`, and the views of sessions beside it.

use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, name, named};
use sql_catalog::privilege::disclosure::{REDACTED, Source};
use sql_state::shared::WaitEvent;
use sql_state::shared::activity::{Activity, Peer};
use sql_state::shared::admission::PoolStats;
use sql_syntax::secrets::{has_connection_string, shown_text};
use sql_types::types::{self, Datum, TypeRef};
use sql_types::{Oid, Result};

use super::CatalogCx;
use super::cluster::number;

pub(super) fn wait_events() -> Vec<Row> {
    let row = |event: WaitEvent| {
        let (kind, called) = event.names();
        vec![name(kind), name(called), name(event.description())]
    };
    WaitEvent::ALL.map(row).into()
}

/// All sessions that have published their identity, by process id.
pub(crate) fn sessions(cx: &CatalogCx<'_>) -> Result<Vec<(i32, Activity)>> {
    let mut sessions = cx.session.sessions.all_activity()?;
    sessions.retain(|(_, a)| a.database != Oid::NONE);
    sessions.sort_unstable_by_key(|(pid, _)| *pid);
    Ok(sessions)
}

/// `pg_prepared_statements`: the session's own.
pub(super) fn prepared_statements(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(cx.session.objects.statement_rows())
}

/// `pg_cursors`: the session's own.
pub(super) fn cursors(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let own = cx.session.sessions.activity_of(cx.session.pid);
    Ok(cx.session.objects.cursor_rows(own.map(|own| (own.query, cx.session.statement_start))))
}

fn query(text: &str) -> Datum {
    if has_connection_string(text) { name(shown_text(text)) } else { name(text) }
}

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(sessions(cx)?.iter().map(|(pid, activity)| row(cx, *pid, activity)).collect())
}

/// Returns a session's row, without the values that the role may not see.
pub(crate) fn row(cx: &CatalogCx<'_>, pid: i32, a: &Activity) -> Row {
    let time = |at: Option<i64>| at.map_or(Datum::Null, Datum::Timestamp);
    let address = match a.client.and_then(Peer::address) {
        Some(client) => {
            let text = client.ip().to_string();
            types::input(TypeRef::of(INET), &text, &cx.session.format).unwrap_or_else(|_| name(&text))
        }
        None => Datum::Null,
    };
    let port = |peer: Peer| Datum::Int4(peer.address().map_or(-1, |address| i32::from(address.port())));
    let seen = cx.session.viewer(cx.catalog).may_see(Source::Statements(a.role));
    let hidden = |value: Datum| if seen { value } else { Datum::Null };
    let wait = a.wait.map(WaitEvent::names);
    vec![
        Datum::Oid(a.database),
        name(&*a.database_name),
        Datum::Int4(pid),
        Datum::Null,
        Datum::Oid(a.role),
        name(&*a.role_name),
        name(&a.application_name),
        hidden(address),
        Datum::Null,
        hidden(a.client.map_or(Datum::Null, port)),
        hidden(Datum::Timestamp(a.backend_start)),
        hidden(time(a.transaction_start)),
        hidden(time(a.query_start)),
        hidden(time(a.state_change)),
        hidden(wait.map_or(Datum::Null, |(kind, _)| name(kind))),
        hidden(wait.map_or(Datum::Null, |(_, event)| name(event))),
        hidden(name(a.state.name())),
        a.xid.map_or(Datum::Null, |xid| Datum::Oid(Oid(xid as u32))),
        Datum::Null,
        hidden(if a.query_id == 0 { Datum::Null } else { Datum::Int8(a.query_id) }),
        if seen { query(&a.query) } else { name(REDACTED) },
        hidden(name("client backend")),
    ]
}

/// `pg_stat_pools`: the roles whose activity the session may see.
pub(super) fn pools(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |(role, pool): (Oid, PoolStats)| {
        let is_seen = cx.session.viewer(cx.catalog).may_see(Source::Statements(role));
        let known = [
            ("usesysid", Datum::Oid(role)),
            ("usename", name(&cx.catalog.role_by_oid(role).filter(|_| is_seen)?.name)),
            ("sessions", number(pool.sessions())),
            ("active", number(pool.active)),
            ("idle_in_transaction", number(pool.idle_in_transaction)),
            ("idle", number(pool.idle)),
            ("queued", number(pool.queued)),
            ("max_active", pool.limit.map_or(Datum::Null, |limit| number(limit.into()))),
            ("waits", number(pool.waits)),
            ("wait_time", Datum::Float8(pool.wait_micros as f64 / 1000.0)),
            ("timeouts", number(pool.timeouts)),
        ];
        Some(named(view, &known))
    };
    Ok(cx.session.sessions.all_pools()?.into_iter().filter_map(row).collect())
}

const INET: Oid = Oid(869);

/// `pg_stat_gssapi`: no connection uses GSSAPI.
pub(super) fn gssapi(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |(pid, _)| vec![Datum::Int4(pid), flag(false), Datum::Null, flag(false)];
    Ok(sessions(cx)?.into_iter().map(row).collect())
}

/// `pg_stat_ssl`: whether a connection is encrypted; its certificate and cipher are not kept.
pub(super) fn ssl(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row =
        |(pid, a): (i32, Activity)| named(view, &[("pid", Datum::Int4(pid)), ("ssl", flag(a.is_encrypted))]);
    Ok(sessions(cx)?.into_iter().map(row).collect())
}
