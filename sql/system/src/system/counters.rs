//! The `pg_stat_get_…` functions of tables, indexes, databases and the server. Each returns a column of a view in
//! `pgcatalog::statistics`, so a function and its view always agree.

use sql_catalog::catalog::virtual_table;
use sql_types::types::Datum;
use sql_types::version::PostgresVersion;
use sql_types::{Result, SqlError, SqlState};

use super::{SetTable, SystemContext, Table, null, oid, text};
use crate::pgcatalog::statistics::{self, nothing};

pub(super) const TABLE: Table = &[
    ("pg_stat_get_analyze_count", |cx, args| of_relation(cx, args, "analyze_count")),
    ("pg_stat_get_autoanalyze_count", |cx, args| of_relation(cx, args, "autoanalyze_count")),
    ("pg_stat_get_autovacuum_count", |cx, args| of_relation(cx, args, "autovacuum_count")),
    ("pg_stat_get_dead_tuples", |cx, args| of_relation(cx, args, "n_dead_tup")),
    ("pg_stat_get_ins_since_vacuum", |cx, args| of_relation(cx, args, "n_ins_since_vacuum")),
    ("pg_stat_get_last_analyze_time", |cx, args| of_relation(cx, args, "last_analyze")),
    ("pg_stat_get_last_autoanalyze_time", |cx, args| of_relation(cx, args, "last_autoanalyze")),
    ("pg_stat_get_last_autovacuum_time", |cx, args| of_relation(cx, args, "last_autovacuum")),
    ("pg_stat_get_last_vacuum_time", |cx, args| of_relation(cx, args, "last_vacuum")),
    ("pg_stat_get_live_tuples", |cx, args| of_relation(cx, args, "n_live_tup")),
    ("pg_stat_get_mod_since_analyze", |cx, args| of_relation(cx, args, "n_mod_since_analyze")),
    ("pg_stat_get_numscans", |cx, args| of_table_or_index(cx, args, "seq_scan", "idx_scan")),
    ("pg_stat_get_tuples_deleted", |cx, args| of_relation(cx, args, "n_tup_del")),
    ("pg_stat_get_tuples_fetched", fetched_rows),
    ("pg_stat_get_tuples_hot_updated", |cx, args| of_relation(cx, args, "n_tup_hot_upd")),
    ("pg_stat_get_tuples_inserted", |cx, args| of_relation(cx, args, "n_tup_ins")),
    ("pg_stat_get_tuples_returned", |cx, args| of_table_or_index(cx, args, "seq_tup_read", "idx_tup_read")),
    ("pg_stat_get_tuples_updated", |cx, args| of_relation(cx, args, "n_tup_upd")),
    ("pg_stat_get_vacuum_count", |cx, args| of_relation(cx, args, "vacuum_count")),
    ("pg_stat_get_db_active_time", |cx, args| of_database(cx, args, "active_time")),
    ("pg_stat_get_db_checksum_failures", |cx, args| of_database(cx, args, "checksum_failures")),
    ("pg_stat_get_db_deadlocks", |cx, args| of_database(cx, args, "deadlocks")),
    ("pg_stat_get_db_numbackends", |cx, args| of_database(cx, args, "numbackends")),
    ("pg_stat_get_db_session_time", |cx, args| of_database(cx, args, "session_time")),
    ("pg_stat_get_db_sessions", |cx, args| of_database(cx, args, "sessions")),
    ("pg_stat_get_db_stat_reset_time", |cx, args| of_database(cx, args, "stats_reset")),
    ("pg_stat_get_db_tuples_deleted", |cx, args| of_database(cx, args, "tup_deleted")),
    ("pg_stat_get_db_tuples_fetched", |cx, args| of_database(cx, args, "tup_fetched")),
    ("pg_stat_get_db_tuples_inserted", |cx, args| of_database(cx, args, "tup_inserted")),
    ("pg_stat_get_db_tuples_returned", |cx, args| of_database(cx, args, "tup_returned")),
    ("pg_stat_get_db_tuples_updated", |cx, args| of_database(cx, args, "tup_updated")),
    ("pg_stat_get_db_xact_commit", |cx, args| of_database(cx, args, "xact_commit")),
    ("pg_stat_get_db_xact_rollback", |cx, args| of_database(cx, args, "xact_rollback")),
    ("pg_stat_get_archiver", |cx, _| of_server(cx, "pg_stat_archiver")),
    ("pg_stat_get_wal", |cx, _| of_server(cx, "pg_stat_wal")),
    ("pg_stat_get_bgwriter_stat_reset_time", |cx, _| Ok(Datum::Timestamp(cx.session.sessions.started()))),
    // These count pages, checkpoints, conflicts with recovery and other things that the views show as 0.
    ("pg_stat_get_bgwriter_buf_written_checkpoints", uncounted),
    ("pg_stat_get_bgwriter_buf_written_clean", uncounted),
    ("pg_stat_get_bgwriter_maxwritten_clean", uncounted),
    ("pg_stat_get_bgwriter_requested_checkpoints", uncounted),
    ("pg_stat_get_bgwriter_timed_checkpoints", uncounted),
    ("pg_stat_get_blocks_fetched", uncounted),
    ("pg_stat_get_blocks_hit", uncounted),
    ("pg_stat_get_buf_alloc", uncounted),
    ("pg_stat_get_buf_fsync_backend", uncounted),
    ("pg_stat_get_buf_written_backend", uncounted),
    ("pg_stat_get_checkpoint_sync_time", uncounted),
    ("pg_stat_get_checkpoint_write_time", uncounted),
    ("pg_stat_get_db_blk_read_time", uncounted),
    ("pg_stat_get_db_blk_write_time", uncounted),
    ("pg_stat_get_db_blocks_fetched", uncounted),
    ("pg_stat_get_db_blocks_hit", uncounted),
    ("pg_stat_get_db_checksum_last_failure", uncounted),
    ("pg_stat_get_db_conflict_all", uncounted),
    ("pg_stat_get_db_conflict_bufferpin", uncounted),
    ("pg_stat_get_db_conflict_lock", uncounted),
    ("pg_stat_get_db_conflict_snapshot", uncounted),
    ("pg_stat_get_db_conflict_startup_deadlock", uncounted),
    ("pg_stat_get_db_conflict_tablespace", uncounted),
    ("pg_stat_get_db_idle_in_transaction_time", uncounted),
    ("pg_stat_get_db_sessions_abandoned", uncounted),
    ("pg_stat_get_db_sessions_fatal", uncounted),
    ("pg_stat_get_db_sessions_killed", uncounted),
    ("pg_stat_get_db_temp_bytes", uncounted),
    ("pg_stat_get_db_temp_files", uncounted),
    // PostgreSQL returns null too while `track_functions` is off, and while a transaction holds no snapshot of the counters.
    ("pg_stat_get_function_calls", null),
    ("pg_stat_get_function_self_time", null),
    ("pg_stat_get_function_total_time", null),
    ("pg_stat_get_snapshot_timestamp", null),
    ("pg_stat_get_xact_function_calls", null),
    ("pg_stat_get_xact_function_self_time", null),
    ("pg_stat_get_xact_function_total_time", null),
    // The counters that these reset are always 0.
    ("pg_stat_reset_backend_stats", |_, _| Ok(Datum::text(""))),
    ("pg_stat_reset_shared", reset_shared),
    ("pg_stat_reset_single_function_counters", |_, _| Ok(Datum::text(""))),
    ("pg_stat_reset_slru", |_, _| Ok(Datum::text(""))),
];

pub(super) const SETS: SetTable = &[("pg_stat_get_slru", |_, _| Ok(Box::new(std::iter::empty())))];

fn uncounted(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    Ok(nothing(cx.result))
}

fn of_relation(cx: &SystemContext<'_>, args: &[Datum], column: &str) -> Result<Datum> {
    let value = statistics::relation_column(&cx.catalog_cx(), oid(args, 0)?, column)?;
    Ok(value.unwrap_or_else(|| nothing(cx.result)))
}

fn of_table_or_index(cx: &SystemContext<'_>, args: &[Datum], table: &str, index: &str) -> Result<Datum> {
    of_relation(cx, args, if cx.catalog.index(oid(args, 0)?).is_some() { index } else { table })
}

/// PostgreSQL adds a table's result to those of its indexes, so each fetched row counts only for its index.
fn fetched_rows(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    match cx.catalog.index(oid(args, 0)?) {
        Some(_) => of_relation(cx, args, "idx_tup_fetch"),
        None => uncounted(cx, args),
    }
}

fn of_database(cx: &SystemContext<'_>, args: &[Datum], column: &str) -> Result<Datum> {
    let value = statistics::database_column(&cx.catalog_cx(), oid(args, 0)?, column)?;
    Ok(value.unwrap_or_else(|| nothing(cx.result)))
}

/// Returns the only row of a view as a record.
fn of_server(cx: &SystemContext<'_>, view: &str) -> Result<Datum> {
    let view = virtual_table("pg_catalog", view).expect("the registry has the view");
    let values = statistics::of_server(view, &cx.catalog_cx())?.into_iter().flatten();
    Ok(Datum::record(view.columns.iter().map(|column| column.ty.oid).zip(values).collect()))
}

fn reset_shared(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let targets: &[&str] = match cx.session.postgres_version() {
        PostgresVersion::V15 => &["archiver", "bgwriter", "recovery_prefetch", "wal"],
        PostgresVersion::V18 => {
            &["archiver", "bgwriter", "checkpointer", "io", "recovery_prefetch", "slru", "wal"]
        }
    };
    let target = text(args, 0)?;
    if !targets.contains(&target) {
        let message = format!("unrecognized reset target: \"{target}\"");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
            .with_hint(format!("Target must be one of {}.", targets.join(", "))));
    }
    Ok(Datum::text(""))
}
