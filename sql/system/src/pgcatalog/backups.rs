//! `pg_backup_schedules` and `pg_stat_progress_backup`, which PostgreSQL does not have, and schedules as rows of `pg_jobs`.
//! Locations, and errors, which quote them, are only for those who may read all statistics.

use super::CatalogCx;
use super::cluster::reads_all;
use super::jobs::number;
use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, name, named, oid, optional};
use sql_catalog::privilege::disclosure::REDACTED;
use sql_state::shared::backup_values::{interval_of, kind, time_of};
use sql_state::shared::backups::{Backups, ProgressRow, ScheduleRow};
use sql_types::Result;
use sql_types::types::Datum;
use std::time::Duration;
use storage::Ts;

fn backups<'c>(cx: &'c CatalogCx<'_>) -> Option<&'c dyn Backups> {
    cx.session.node.as_ref()?.backups.as_deref()
}

/// The time at which a timestamp was issued.
fn issued_at(cx: &CatalogCx<'_>, ts: Option<Ts>) -> Datum {
    ts.zip(cx.session.node.as_ref()).map_or(Datum::Null, |(ts, node)| time_of(node.db.timeline().time_of(ts)))
}

fn guarded(cx: &CatalogCx<'_>, text: Option<&str>) -> Datum {
    optional(text.map(|text| if reads_all(cx) { text } else { REDACTED }))
}

pub(super) fn schedules(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |row: &ScheduleRow| {
        let schedule = &row.schedule;
        let known = [
            ("jobid", oid(schedule.id)),
            ("name", name(&schedule.name)),
            ("location", guarded(cx, Some(&schedule.place.location))),
            ("every", interval_of(schedule.every)),
            ("full_every", interval_of(schedule.full_every)),
            ("keep", interval_of(schedule.keep)),
            ("archive", flag(schedule.archive)),
            ("encrypted", flag(schedule.place.passphrase_file.is_some())),
            ("paused", flag(row.paused)),
            ("last_backup", issued_at(cx, row.last_backup)),
            ("last_full_backup", issued_at(cx, row.last_full_backup)),
            ("archived_until", issued_at(cx, row.archived_until)),
            ("error", guarded(cx, row.error.as_deref())),
        ];
        named(view, &known)
    };
    Ok(backups(cx).map_or_else(|| Ok(vec![]), Backups::schedules)?.iter().map(row).collect())
}

pub(super) fn progress(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let now = cx.session.node.as_ref().map_or(0, |node| node.db.clock().millis());
    let row = |row: &ProgressRow| {
        let known = [
            ("pid", row.pid.map_or(Datum::Null, Datum::Int4)),
            ("jobid", row.schedule.map_or(Datum::Null, oid)),
            ("location", guarded(cx, Some(&row.location))),
            ("datname", optional(row.database.as_deref())),
            ("kind", name(kind(row.incremental))),
            ("snapshot", issued_at(cx, Some(row.ts))),
            ("entries_read", number(row.entries_read)),
            ("bytes_written", number(row.bytes_written)),
            ("fraction_done", Datum::Float8(row.fraction_done)),
            ("holds_garbage_for", interval_of(Duration::from_millis(now.saturating_sub(row.ts.millis())))),
        ];
        named(view, &known)
    };
    Ok(backups(cx).map_or_else(|| Ok(vec![]), Backups::progress)?.iter().map(row).collect())
}

/// A schedule whose backup has failed retries: it is running, with an error.
pub(super) fn jobs(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let Some(backups) = backups(cx) else { return Ok(vec![]) };
    let running = backups.progress()?;
    let row = |row: &ScheduleRow| {
        let backup = running.iter().find(|backup| backup.schedule == Some(row.schedule.id));
        let phase = match backup {
            Some(backup) => Some(format!("taking {} backup", kind(backup.incremental))),
            None => (!row.paused).then(|| "waiting for next backup".to_owned()),
        };
        let known = [
            ("jobid", oid(row.schedule.id)),
            ("command", name(format!("BACKUP SCHEDULE {}", row.schedule.name))),
            ("state", name(if row.paused { "paused" } else { "running" })),
            ("phase", optional(phase)),
            ("tuples_done", backup.map_or(Datum::Null, |backup| number(backup.entries_read))),
            ("job_start", issued_at(cx, backup.map(|backup| backup.ts))),
            ("error", guarded(cx, row.error.as_deref())),
        ];
        named(view, &known)
    };
    Ok(backups.schedules()?.iter().map(row).collect())
}
