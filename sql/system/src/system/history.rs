//! The history of all nodes (`docs/operating/history.md`). Each view is its function of the same name over all time.
//!
//! `records` fetches the records that the role may see, and `rows` makes rows of them.

mod rows;

pub use crate::pgcatalog::history_pages::records;

use super::{SetTable, SystemContext, Table, int4, wrong};
use crate::pgcatalog::history_pages::tell_all;
use cluster::proto::history::{CaptureRequest, Read, Topic, request};
use rows::Reader;
use sql_catalog::privilege::disclosure::Source;
use sql_functions::set::Rows;
use sql_types::types::{Datum, Interval};
use sql_types::{Result, SqlError, SqlState};

pub(super) const TABLE: Table = &[("pg_capture", capture)];

pub(super) const SETS: SetTable = &[
    ("pg_activity_history", |cx, args| read(cx, Topic::Activity, args)),
    ("pg_captures", |cx, args| read(cx, Topic::Captures, args)),
    ("pg_conflicts", |cx, args| read(cx, Topic::Conflicts, args)),
    ("pg_log", |cx, args| read(cx, Topic::Log, args)),
    ("pg_metrics_history", |cx, args| read(cx, Topic::Metrics, args)),
    ("pg_plans", |cx, args| read(cx, Topic::Plans, args)),
    ("pg_statement_history", |cx, args| read(cx, Topic::Statements, args)),
];

fn read(cx: &SystemContext<'_>, topic: Topic, args: &[Datum]) -> Result<Rows> {
    let [Datum::Timestamp(since), Datum::Timestamp(until), ..] = *args else {
        return Err(wrong("timestamp"));
    };
    if topic == Topic::Log && !cx.session.viewer(cx.catalog).may_see(Source::Unknown) {
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, "must be superuser to read pg_log"));
    }
    let step = if args.len() > 2 { u32::try_from(int4(args, 2)?).unwrap_or(0) } else { 0 };
    let records = records(cx.session, Read { topic: topic.into(), since, until, from: 0, step })?;
    let mut reader = Reader::default();
    Ok(Box::new(records.flat_map(move |(node, record)| reader.rows(node, record)).map(Ok)))
}

/// `pg_capture(queryid, min_time)`.
fn capture(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let [Datum::Int8(query_id), Datum::Interval(Interval { months, days, micros })] = *args else {
        return Err(wrong("interval"));
    };
    let min_micros = u64::try_from(micros).ok().filter(|_| (months, days) == (0, 0)).ok_or_else(|| {
        let message = "min_time must be hours, minutes or seconds, and not negative";
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
    })?;
    let request = CaptureRequest {
        query_id,
        min_micros,
        role: cx.session.role.0,
        session_role: Some(cx.session.session_role.0),
    };
    tell_all(cx.session, &request::Kind::Capture(request))?;
    Ok(Datum::text(""))
}
