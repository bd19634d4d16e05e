//! The views of PostgreSQL's counters, from `shared::stats`. There is a row for each object; what is not counted here, pages
//! above all, is 0.

use super::{CatalogCx, constraint, database, sequence};
use sql_bind::bind::names;
use sql_catalog::catalog::builtin::value::{name, oid, optional};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{Descriptor, TableDescriptor, VirtualColumn, VirtualTable, virtual_tables};
use sql_state::shared::activity::Activity;
use sql_state::shared::stats::{
    CountersPart, DatabaseCount, DatabaseCounters, RelationCount, RelationCounters, RelationKind,
    StatsCounters, micros_between,
};
use sql_types::types::{Datum, now};
use sql_types::{Oid, Result};
use std::sync::Arc;

/// Which relations a view shows, after its name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RelationFilter {
    All,
    System,
    User,
}

impl RelationFilter {
    fn of(view: &VirtualTable) -> RelationFilter {
        match view.name {
            name if name.contains("_sys_") => RelationFilter::System,
            name if name.contains("_user_") => RelationFilter::User,
            _ => RelationFilter::All,
        }
    }
}

/// The counters of all nodes.
struct Totals<'c> {
    cx: &'c CatalogCx<'c>,
    /// `None` in the internal session.
    stats: Option<Arc<StatsCounters>>,
}

impl<'c> Totals<'c> {
    fn read(cx: &'c CatalogCx<'c>) -> Result<Totals<'c>> {
        let stats = cx.session.node.as_ref().map(|node| node.all_counters(CountersPart::Databases));
        Ok(Totals { cx, stats: stats.transpose()? })
    }

    /// A function runs once for each row, so all its calls in a statement share the counters that were gathered from other nodes.
    fn of_statement(cx: &'c CatalogCx<'c>) -> Result<Totals<'c>> {
        let start = cx.session.statement_start.max(cx.session.transaction_start);
        let stats = cx.session.node.as_ref().map(|node| node.counters_since(start));
        Ok(Totals { cx, stats: stats.transpose()? })
    }

    fn database(&self, database: Oid) -> Option<Arc<DatabaseCounters>> {
        Some(self.stats.as_ref()?.database(database, &self.cx.session.node.as_ref()?.catalog))
    }

    fn relation(&self, relation: Oid, kind: RelationKind) -> Option<Arc<RelationCounters>> {
        self.cx.session.relation_counters_in(self.stats.as_ref()?, relation, kind)
    }
}

/// A row with the values that are known; counters are 0, everything else is null.
fn counted(view: &VirtualTable, known: &[(&str, Datum)]) -> Row {
    let value = |column: &VirtualColumn| {
        let found = known.iter().find(|(name, _)| *name == column.name);
        found.map_or_else(|| nothing(column.ty.oid), |(_, value)| value.clone())
    };
    view.columns.iter().map(value).collect()
}

/// Returns the value of a column that is not counted.
pub(crate) fn nothing(ty: Oid) -> Datum {
    match ty {
        Oid::INT8 => Datum::Int8(0),
        Oid::INT4 => Datum::Int4(0),
        Oid::FLOAT8 => Datum::Float8(0.0),
        _ => Datum::Null,
    }
}

/// OID, schema and name of the tables that a view shows, and whether they have an index.
fn tables(cx: &CatalogCx<'_>, which: RelationFilter) -> Vec<(Oid, Datum, Datum, bool)> {
    let names = cx.names();
    let builtin = virtual_tables().iter().filter(|t| t.kind == 'r' && which != RelationFilter::User);
    let builtin = builtin.map(|t| (t.oid, name(t.schema_name()), name(t.name), t.has_index));
    let own = constraint::tables(cx).into_iter().filter(|t| t.foreign.is_none());
    let own = own.filter(|_| which != RelationFilter::System).map(|t| {
        let has_index = cx.catalog.indexes_of(t.oid).next().is_some();
        (t.oid, optional(names.schema(t.schema)), name(&t.name), has_index)
    });
    builtin.chain(own).collect()
}

pub(super) fn of_tables(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let totals = Totals::read(cx)?;
    let row = |(table, schema, name, has_index): (Oid, Datum, Datum, bool)| {
        let mut known = vec![("relid", oid(table)), ("schemaname", schema), ("relname", name)];
        if !has_index {
            let of_indexes = ["idx_scan", "idx_tup_fetch", "idx_blks_read", "idx_blks_hit"];
            known.extend(of_indexes.map(|column| (column, Datum::Null)));
        }
        let of_toast = ["toast_blks_read", "toast_blks_hit", "tidx_blks_read", "tidx_blks_hit"];
        known.extend(of_toast.map(|column| (column, Datum::Null)));
        if let Some(table) = cx.catalog.table(table).filter(|_| !view.name.contains("_xact_")) {
            known.extend(table_counts(table, &totals).into_iter().flatten());
        }
        counted(view, &known)
    };
    Ok(tables(cx, RelationFilter::of(view)).into_iter().map(row).collect())
}

fn bigint(count: u64) -> Datum {
    Datum::Int8(count.cast_signed())
}

fn time(at: Option<i64>) -> Datum {
    at.map_or(Datum::Null, Datum::Timestamp)
}

type Counts = Vec<(&'static str, Datum)>;

fn table_counts(table: &TableDescriptor, totals: &Totals<'_>) -> Option<Counts> {
    let (cx, stats) = (totals.cx, totals.relation(table.oid, RelationKind::Table)?);
    let indexes = cx.catalog.indexes_of(table.oid);
    let indexes: Vec<_> =
        indexes.filter_map(|index| totals.relation(index.oid, RelationKind::Index)).collect();
    let own = |count| bigint(stats.get(count));
    let of_indexes = |count| bigint(indexes.iter().map(|index| index.get(count)).sum());
    let stored = cx.session.node.as_ref()?.statistics.of(table).map_or(0, |found| found.rows as i64);
    let maintenance = stats.maintenance();
    Some(vec![
        ("seq_scan", own(RelationCount::Scans)),
        ("seq_tup_read", own(RelationCount::RowsRead)),
        ("idx_scan", of_indexes(RelationCount::Scans)),
        ("idx_tup_fetch", of_indexes(RelationCount::RowsRead)),
        ("n_tup_ins", own(RelationCount::Inserted)),
        ("n_tup_upd", own(RelationCount::Updated)),
        ("n_tup_del", own(RelationCount::Deleted)),
        ("n_live_tup", Datum::Int8(stats.live_rows(stored))),
        ("n_mod_since_analyze", own(RelationCount::ModifiedSinceAnalyze)),
        ("n_ins_since_vacuum", own(RelationCount::InsertedSinceVacuum)),
        ("last_vacuum", time(maintenance.vacuumed)),
        ("last_analyze", time(maintenance.analyzed)),
        ("last_autoanalyze", time(maintenance.auto_analyzed)),
        ("autoanalyze_count", bigint(maintenance.auto_analyzes)),
        ("vacuum_count", bigint(maintenance.vacuums)),
        ("analyze_count", bigint(maintenance.analyzes)),
    ])
}

fn index_counts(index: Oid, totals: &Totals<'_>) -> Option<Counts> {
    let stats = totals.relation(totals.cx.catalog.index(index)?.oid, RelationKind::Index)?;
    let (scans, rows) = (stats.get(RelationCount::Scans), stats.get(RelationCount::RowsRead));
    Some(vec![("idx_scan", bigint(scans)), ("idx_tup_read", bigint(rows)), ("idx_tup_fetch", bigint(rows))])
}

fn database_counts(database: Oid, sessions: &[(i32, Activity)], totals: &Totals<'_>) -> Option<Counts> {
    let stats = totals.database(database)?;
    let here = sessions.iter().map(|(_, activity)| activity).filter(|activity| activity.database == database);
    let starts =
        here.clone().filter(|activity| activity.client.is_some()).map(|activity| activity.backend_start);
    let (rows, reset, now) = (stats.rows(), stats.reset_at(), now());
    let own = |count| bigint(stats.get(count));
    let millis = |micros: u64| Datum::Float8(micros as f64 / 1000.0);
    let open: u64 = starts.map(|start| micros_between(reset.unwrap_or(start).max(start), now)).sum();
    Some(vec![
        ("numbackends", Datum::Int4(i32::try_from(here.count()).unwrap_or(i32::MAX))),
        // There are no pages, and so no checksums of pages.
        ("checksum_failures", Datum::Null),
        ("xact_commit", own(DatabaseCount::Commits)),
        ("xact_rollback", own(DatabaseCount::Rollbacks)),
        ("tup_returned", bigint(rows.read)),
        ("tup_fetched", bigint(rows.read_by_index)),
        ("tup_inserted", bigint(rows.inserted)),
        ("tup_updated", bigint(rows.updated)),
        ("tup_deleted", bigint(rows.deleted)),
        ("deadlocks", own(DatabaseCount::Deadlocks)),
        ("session_time", millis(stats.get(DatabaseCount::SessionMicros) + open)),
        ("active_time", millis(stats.get(DatabaseCount::ActiveMicros))),
        ("sessions", own(DatabaseCount::Sessions)),
        ("stats_reset", time(reset)),
    ])
}

fn pick(counts: Option<Counts>, column: &str) -> Option<Datum> {
    counts?.into_iter().find(|(name, _)| *name == column).map(|(_, value)| value)
}

/// Returns a column of `pg_stat_all_tables` or `pg_stat_all_indexes`, if it is counted for this relation.
pub(crate) fn relation_column(cx: &CatalogCx<'_>, relation: Oid, column: &str) -> Result<Option<Datum>> {
    let totals = Totals::of_statement(cx)?;
    let counts = match cx.catalog.table(relation) {
        Some(table) => table_counts(table, &totals),
        None => index_counts(relation, &totals),
    };
    Ok(pick(counts, column))
}

/// Returns a column of `pg_stat_database`, if it is counted for this database.
pub(crate) fn database_column(cx: &CatalogCx<'_>, database: Oid, column: &str) -> Result<Option<Datum>> {
    if !cx.catalog.get(database).is_some_and(|found| matches!(&**found, Descriptor::Database(_))) {
        return Ok(None);
    }
    let needs_sessions = matches!(column, "numbackends" | "session_time");
    let sessions = if needs_sessions { cx.session.sessions.all_activity()? } else { vec![] };
    Ok(pick(database_counts(database, &sessions, &Totals::of_statement(cx)?), column))
}

pub(super) fn of_indexes(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let (which, names, totals) = (RelationFilter::of(view), cx.names(), Totals::read(cx)?);
    let row = |table: Oid, index: Oid, index_name: &str| {
        let (schema, relation) = names.relation(table)?;
        let mut known = vec![
            ("relid", oid(table)),
            ("indexrelid", oid(index)),
            ("schemaname", optional(names.schema(schema))),
            ("relname", name(relation)),
            ("indexrelname", name(index_name)),
        ];
        known.extend(index_counts(index, &totals).into_iter().flatten());
        Some(counted(view, &known))
    };
    let builtin = builtin::rows("pg_index").iter().filter(|_| which != RelationFilter::User);
    let builtin = builtin.filter_map(|r| match (&r[0], &r[1]) {
        (Datum::Oid(index), Datum::Oid(table)) => row(*table, *index, names::builtin_index(*index)?.name),
        _ => None,
    });
    let own = constraint::tables(cx).into_iter().filter(|_| which != RelationFilter::System);
    let own = own.flat_map(|t| cx.catalog.indexes_of(t.oid)).filter_map(|i| row(i.table, i.oid, &i.name));
    Ok(builtin.chain(own).collect())
}

pub(super) fn of_sequences(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |s: &sql_catalog::catalog::SequenceDescriptor| {
        let schema = optional(names.schema(s.schema));
        counted(view, &[("relid", oid(s.oid)), ("schemaname", schema), ("relname", name(&s.name))])
    };
    Ok(match RelationFilter::of(view) {
        RelationFilter::System => vec![],
        _ => sequence::all(cx).into_iter().map(row).collect(),
    })
}

pub(super) fn of_databases(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let databases = database::databases(cx)?;
    let (sessions, totals) = (cx.session.sessions.all_activity()?, Totals::read(cx)?);
    let row = |database: Row| {
        let id = if let Datum::Oid(id) = database[0] { id } else { Oid::NONE };
        let mut known = vec![("datid", database[0].clone()), ("datname", database[1].clone())];
        known.extend(database_counts(id, &sessions, &totals).into_iter().flatten());
        counted(view, &known)
    };
    // What belongs to no database has a row of its own.
    let shared = counted(
        view,
        &[("datid", oid(Oid::NONE)), ("numbackends", Datum::Int4(0)), ("checksum_failures", Datum::Null)],
    );
    let has_shared = view.name == "pg_stat_database";
    Ok(has_shared.then_some(shared).into_iter().chain(databases.into_iter().map(row)).collect())
}

/// The views of one row about the whole server.
pub(crate) fn of_server(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(vec![counted(view, &[("stats_reset", Datum::Timestamp(cx.session.sessions.started()))])])
}
