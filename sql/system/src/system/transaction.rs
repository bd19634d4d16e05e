//! Functions about the current transaction, and about others by id.

use sql_functions::args::invalid;
use sql_functions::set::{self, Rows};
use sql_state::shared::{XidSnapshot, XidStatus};
use sql_types::types::transaction::SnapshotParts;
use sql_types::types::{Datum, compare, tid};
use sql_types::{Oid, Result, SqlError};

use super::{SetTable, SystemContext, Table};

fn xid8(value: u64) -> Datum {
    Datum::Int8(value as i64)
}

/// `xid8`, or the `bigint` of the older functions.
fn number(value: &Datum) -> Result<u64> {
    match value {
        Datum::Int8(value) => Ok(*value as u64),
        other => Err(SqlError::internal(format!("no transaction number: {other:?}"))),
    }
}

fn snapshot(value: &Datum) -> Result<SnapshotParts> {
    SnapshotParts::of(value).ok_or_else(|| invalid("not a snapshot"))
}

/// `pg_xact_status`, `txid_status`.
fn status(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Some(node) = &cx.session.node else { return Ok(Datum::Null) };
    let xid = number(&args[0])?;
    Ok(match node.peers.all().map_or_else(|| node.xids.lasting_status(xid), |all| all.xid_status(xid))? {
        None => Datum::Null,
        Some(XidStatus::InProgress) => Datum::text("in progress"),
        Some(XidStatus::Committed) => Datum::text("committed"),
        Some(XidStatus::Aborted) => Datum::text("aborted"),
    })
}

fn running(_: &SystemContext<'_>, args: &[Datum]) -> Result<Rows> {
    Ok(set::rows(snapshot(&args[0])?.running.into_iter().map(xid8).collect()))
}

/// An operator over the order of a type.
macro_rules! ordered {
    ($name:literal, $ty:ident, $test:ident) => {
        ($name, |_, args| Ok(Datum::Bool(compare(Oid::$ty, &args[0], &args[1]).$test())))
    };
}

pub(crate) const SETS: SetTable = &[("pg_snapshot_xip", running)];

/// `age(xid)`: the number of transactions begun since. The reserved ids are older than any other and have the maximum age.
fn age(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    const FIRST_NORMAL: u32 = 3;
    let Datum::Oid(Oid(xid)) = args[0] else { return Ok(Datum::Null) };
    if xid < FIRST_NORMAL {
        return Ok(Datum::Int4(i32::MAX));
    }
    let next = cx.session.locks.identity.xids(cx.session)?.next;
    let newest =
        cx.session.locks.identity.xid_if_assigned(cx.session)?.unwrap_or_else(|| next.saturating_sub(1));
    Ok(Datum::Int4((newest as u32).wrapping_sub(xid) as i32))
}

pub(crate) const TABLE: Table = &[
    ("xid_age", age),
    // There are no multixacts: the next one would be the first.
    ("mxid_age", |_, args| match &args[0] {
        Datum::Oid(Oid(0)) => Ok(Datum::Int4(i32::MAX)),
        Datum::Oid(Oid(xid)) => Ok(Datum::Int4(1_u32.wrapping_sub(*xid) as i32)),
        other => Err(SqlError::internal(format!("no transaction number: {other:?}"))),
    }),
    ("pg_export_snapshot", |cx, _| cx.session.locks.identity.export(cx.session).map(Datum::text)),
    ("pg_current_xact_id", |cx, _| cx.session.locks.identity.recorded_xid(cx.session).map(xid8)),
    ("pg_current_xact_id_if_assigned", |cx, _| {
        let identity = &cx.session.locks.identity;
        identity.assigned_xid().map_or(Ok(Datum::Null), |_| identity.recorded_xid(cx.session).map(xid8))
    }),
    ("own_xmin", |cx, _| Ok(Datum::Oid(Oid(cx.session.locks.identity.xid(cx.session)? as u32)))),
    ("pg_current_snapshot", |cx, _| {
        let XidSnapshot { oldest, next, running, .. } = cx.session.locks.identity.xids(cx.session)?;
        Ok(SnapshotParts { oldest, next, running }.value())
    }),
    ("pg_snapshot_xmin", |_, args| Ok(xid8(snapshot(&args[0])?.oldest))),
    ("pg_snapshot_xmax", |_, args| Ok(xid8(snapshot(&args[0])?.next))),
    ("pg_visible_in_snapshot", |_, args| Ok(Datum::Bool(snapshot(&args[1])?.sees(number(&args[0])?)))),
    ("pg_xact_status", status),
    ("xid8toxid", |_, args| Ok(Datum::Oid(Oid(number(&args[0])? as u32)))),
    ordered!("xid8eq", XID8, is_eq),
    ordered!("xid8ne", XID8, is_ne),
    ordered!("xid8lt", XID8, is_lt),
    ordered!("xid8gt", XID8, is_gt),
    ordered!("xid8le", XID8, is_le),
    ordered!("xid8ge", XID8, is_ge),
    ("xid8cmp", |_, args| Ok(Datum::Int4(compare(Oid::XID8, &args[0], &args[1]) as i32))),
    ("tid_position", |_, args| tid::position(&args[0])),
    ordered!("tideq", TID, is_eq),
    ordered!("tidne", TID, is_ne),
    ordered!("tidlt", TID, is_lt),
    ordered!("tidgt", TID, is_gt),
    ordered!("tidle", TID, is_le),
    ordered!("tidge", TID, is_ge),
    ("bttidcmp", |_, args| Ok(Datum::Int4(compare(Oid::TID, &args[0], &args[1]) as i32))),
];
