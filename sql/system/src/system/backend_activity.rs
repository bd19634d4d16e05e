//! The functions that return parts of `pg_stat_activity`. They read that view's rows, and so hide what it hides.
//! A session's backend ID is its process id.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::{VirtualTable, virtual_table};
use sql_catalog::privilege::disclosure::{REDACTED, Source};
use sql_functions::set::Rows;
use sql_state::shared::activity::Activity;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::{SetTable, SystemContext, Table, int4};
use crate::pgcatalog::activity;

pub(super) const TABLE: Table = &[
    ("pg_stat_get_backend_activity", |cx, args| text_column(cx, args, "query")),
    ("pg_stat_get_backend_activity_start", |cx, args| column(cx, args, "query_start")),
    ("pg_stat_get_backend_client_addr", |cx, args| column(cx, args, "client_addr")),
    ("pg_stat_get_backend_client_port", |cx, args| column(cx, args, "client_port")),
    ("pg_stat_get_backend_dbid", |cx, args| column(cx, args, "datid")),
    ("pg_stat_get_backend_pid", |cx, args| column(cx, args, "pid")),
    ("pg_stat_get_backend_start", |cx, args| column(cx, args, "backend_start")),
    ("pg_stat_get_backend_userid", |cx, args| column(cx, args, "usesysid")),
    ("pg_stat_get_backend_wait_event", |cx, args| text_column(cx, args, "wait_event")),
    ("pg_stat_get_backend_wait_event_type", |cx, args| text_column(cx, args, "wait_event_type")),
    ("pg_stat_get_backend_xact_start", |cx, args| column(cx, args, "xact_start")),
];

pub(super) const SETS: SetTable = &[
    ("pg_stat_get_activity", activities),
    ("pg_stat_get_backend_idset", |cx, _| {
        let sessions = activity::sessions(&cx.catalog_cx())?;
        Ok(Box::new(sessions.into_iter().map(|(pid, _)| Ok(Datum::Int4(pid)))))
    }),
];

const PG_STAT_GET_ACTIVITY: Oid = Oid(2022);

fn view() -> &'static VirtualTable {
    virtual_table("pg_catalog", "pg_stat_activity").expect("the registry has the view")
}

/// Returns a column of a row of the view, or null if the view lacks the column.
fn value(row: &Row, column: &str) -> Datum {
    view().column(column).map_or(Datum::Null, |at| row[at].clone())
}

/// Finds a session, and asks the other nodes only if it is not on this one.
fn session(cx: &SystemContext<'_>, pid: i32) -> Result<Option<Activity>> {
    let found = match cx.session.sessions.activity_of(pid) {
        Some(local) => Some(local),
        None => activity::sessions(&cx.catalog_cx())?.into_iter().find(|it| it.0 == pid).map(|it| it.1),
    };
    Ok(found.filter(|it| it.database != Oid::NONE))
}

fn column(cx: &SystemContext<'_>, args: &[Datum], column: &str) -> Result<Datum> {
    let pid = int4(args, 0)?;
    let found = session(cx, pid)?;
    Ok(found.map_or(Datum::Null, |it| value(&activity::row(&cx.catalog_cx(), pid, &it), column)))
}

/// The functions that return text say why they have no value.
fn text_column(cx: &SystemContext<'_>, args: &[Datum], column: &str) -> Result<Datum> {
    let pid = int4(args, 0)?;
    Ok(match session(cx, pid)? {
        None => Datum::text("<backend information not available>"),
        Some(it) if !cx.session.viewer(cx.catalog).may_see(Source::Statements(it.role)) => {
            Datum::text(REDACTED)
        }
        Some(it) => value(&activity::row(&cx.catalog_cx(), pid, &it), column),
    })
}

/// `pg_stat_get_activity` returns one session, or all for a null or -1.
fn activities(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Rows> {
    let sessions = match args.first() {
        Some(&Datum::Int4(pid)) if pid != -1 => Vec::from_iter(session(cx, pid)?.map(|it| (pid, it))),
        _ => activity::sessions(&cx.catalog_cx())?,
    };
    let function = Registry::get().proc(PG_STAT_GET_ACTIVITY).expect("the registry has the function");
    let record = |(pid, session): &(i32, Activity)| {
        let row = activity::row(&cx.catalog_cx(), *pid, session);
        let field = |name: &str| match name {
            "ssl" => Datum::Bool(session.is_encrypted),
            "gss_auth" | "gss_enc" => Datum::Bool(false),
            _ => value(&row, name),
        };
        let results = function.all_arg_types.iter().zip(&function.arg_names).skip(function.args.len());
        Datum::record(results.map(|(ty, name)| (*ty, field(name))).collect())
    };
    let records: Vec<Datum> = sessions.iter().map(record).collect();
    Ok(Box::new(records.into_iter().map(Ok)))
}
