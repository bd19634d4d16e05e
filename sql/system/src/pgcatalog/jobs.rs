//! `pg_jobs`, which PostgreSQL does not have, and `pg_stat_progress_create_index`.

use super::CatalogCx;
use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, named, oid, optional};
use sql_catalog::privilege::disclosure::{REDACTED, Source};
use sql_state::shared::jobs::Job;
use sql_state::shared::{JobKind, JobState};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// The jobs of all databases.
fn all(cx: &CatalogCx<'_>) -> Result<Vec<Arc<Job>>> {
    cx.session.node.as_ref().map_or_else(|| Ok(vec![]), |node| node.all_jobs())
}

fn database_name(cx: &CatalogCx<'_>, database: Oid) -> Datum {
    optional(cx.catalog.get(database).map(|database| database.name()))
}

pub(super) fn number(count: impl TryInto<i64>) -> Datum {
    Datum::Int8(count.try_into().unwrap_or(i64::MAX))
}

pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |job: &Arc<Job>| {
        let (record, progress) = (job.record(), job.progress());
        let quotes = cx.session.viewer(cx.catalog).may_see(Source::Job(record.owner));
        let (state, error) = match &record.state {
            JobState::Running => ("running", Datum::Null),
            JobState::Paused => ("paused", Datum::Null),
            JobState::Failed(message) if quotes => ("failed", name(message)),
            JobState::Failed(_) => ("failed", name(REDACTED)),
        };
        let phase = match record.state {
            JobState::Running => name(progress.phase.name(record.kind)),
            _ => Datum::Null,
        };
        let index = if record.kind == JobKind::Index { oid(record.id) } else { Datum::Null };
        let known = [
            ("jobid", oid(record.id)),
            ("datid", oid(record.database)),
            ("datname", database_name(cx, record.database)),
            ("usename", optional(names.role(record.owner))),
            ("pid", progress.session.map_or(Datum::Null, Datum::Int4)),
            ("relid", oid(record.table)),
            ("index_relid", index),
            ("command", name(&record.command)),
            ("state", name(state)),
            ("phase", phase),
            ("tuples_total", number(progress.rows.max(record.rows))),
            ("tuples_done", number(record.rows)),
            ("job_start", Datum::Timestamp(record.began)),
            ("error", error),
        ];
        named(view, &known)
    };
    Ok(all(cx)?.iter().map(row).chain(super::backups::jobs(view, cx)?).collect())
}

/// Rows count where PostgreSQL counts blocks, too: there are none here.
pub(super) fn progress(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |job: &Arc<Job>| {
        let (record, progress) = (job.record(), job.progress());
        let (done, total) = (number(record.rows), number(progress.rows.max(record.rows)));
        let known = [
            ("pid", Datum::Int4(progress.session.unwrap_or(0))),
            ("datid", oid(record.database)),
            ("datname", database_name(cx, record.database)),
            ("relid", oid(record.table)),
            ("index_relid", oid(record.id)),
            ("command", name(&record.command)),
            ("phase", name(progress.phase.name(record.kind))),
            ("lockers_total", number(progress.holders.total)),
            ("lockers_done", number(progress.holders.done)),
            ("current_locker_pid", number(progress.holders.current.unwrap_or(0))),
            ("blocks_total", Datum::Int8(0)),
            ("blocks_done", Datum::Int8(0)),
            ("tuples_total", total),
            ("tuples_done", done),
            ("partitions_total", Datum::Int8(0)),
            ("partitions_done", Datum::Int8(0)),
        ];
        named(view, &known)
    };
    let builds = |job: &&Arc<Job>| {
        let record = job.record();
        record.kind == JobKind::Index && record.state == JobState::Running
    };
    Ok(all(cx)?.iter().filter(builds).map(row).collect())
}
