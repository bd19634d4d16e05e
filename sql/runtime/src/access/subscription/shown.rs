//! The catalogs and views of subscriptions and of replication origins.

use super::origin::{self, StoredOrigin};
use super::progress::{self, Progress, TableProgress, TableState};
use super::workers;
use crate::access::CatalogSource;
use crate::node::SqlNode;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, letter, name, oid, optional, texts};
use sql_catalog::catalog::{
    CatalogSnapshot, SubscriptionDescriptor, VirtualColumn, VirtualTable, schema_name,
};
use sql_types::types::{Datum, money};
use sql_types::{Oid, Result};
use txn::{Lsn, ReadView};

type Values = Vec<(&'static str, Datum)>;

#[derive(Clone, Copy)]
enum Relation {
    Definitions,
    Workers,
    Counters,
    Progress,
    Tables,
}

/// Returns `None` for a relation that is not about subscriptions.
pub(crate) async fn rows(source: &CatalogSource<'_>, view: &VirtualTable) -> Result<Option<Vec<Row>>> {
    let relation = match view.name {
        "pg_subscription" => Relation::Definitions,
        "pg_stat_subscription" => Relation::Workers,
        "pg_stat_subscription_stats" => Relation::Counters,
        "pg_replication_origin" | "pg_replication_origin_status" => {
            return Box::pin(origin_rows(source, view)).await.map(Some);
        }
        "pg_subscription_progress" => Relation::Progress,
        "pg_subscription_rel" | "pg_subscription_tables" => Relation::Tables,
        _ => return Ok(None),
    };
    let mut all = of_all_databases(source.node, source.catalog);
    if matches!(relation, Relation::Progress | Relation::Tables) {
        all.retain(|it| it.database == source.catalog.database);
    }
    let mut rows = vec![];
    for it in &all {
        for mut values in Box::pin(of_subscription(source, relation, it)).await? {
            values.extend([("subid", oid(it.oid)), ("srsubid", oid(it.oid)), ("subname", name(&it.name))]);
            rows.push(view.row_columns.iter().map(|column| value(column, &values, it)).collect());
        }
    }
    Ok(Some(rows))
}

/// Returns the subscriptions by their OIDs. Those of the own database come from `catalog`.
pub(super) fn of_all_databases(node: &SqlNode, catalog: &CatalogSnapshot) -> Vec<SubscriptionDescriptor> {
    let mut all = Vec::from_iter(catalog.subscriptions().cloned());
    for (_, other) in node.catalog.others(catalog.database) {
        all.extend(other.subscriptions().cloned());
    }
    all.sort_unstable_by_key(|it| it.oid);
    all
}

pub(super) async fn origin_of(view: &ReadView, it: &SubscriptionDescriptor) -> Result<Option<StoredOrigin>> {
    let progress = progress::read(view, it.oid).await?;
    Ok(progress.map(|progress| StoredOrigin {
        id: it.oid,
        name: it.origin_name(),
        reached: progress.applied,
    }))
}

/// Returns the origins that users have created, and those of some subscriptions.
pub(super) async fn origins(
    view: &ReadView,
    subscriptions: &[SubscriptionDescriptor],
) -> Result<Vec<StoredOrigin>> {
    let mut all = origin::all(view).await?;
    for it in subscriptions {
        all.extend(origin_of(view, it).await?);
    }
    Ok(all)
}

async fn origin_rows(source: &CatalogSource<'_>, view: &VirtualTable) -> Result<Vec<Row>> {
    let mut all = origins(source.view, &of_all_databases(source.node, source.catalog)).await?;
    all.retain(|it| it.reached.is_some() || view.name == "pg_replication_origin");
    let value = |it: &StoredOrigin, column: &VirtualColumn| match column.name {
        "roident" | "local_id" => oid(it.id),
        "roname" | "external_id" => name(&it.name),
        "remote_lsn" => lsn(it.reached),
        _ => Datum::Null,
    };
    Ok(all.iter().map(|it| view.row_columns.iter().map(|column| value(it, column)).collect()).collect())
}

fn value(column: &VirtualColumn, values: &Values, of: &SubscriptionDescriptor) -> Datum {
    match (column.name, column.ty.oid) {
        // Its type has changed in PostgreSQL 16.
        ("substream", Oid::BOOL) => flag(of.options.streaming != 'f'),
        ("substream", _) => letter(of.options.streaming),
        (wanted, _) => values.iter().find(|it| it.0 == wanted).map_or(Datum::Null, |it| it.1.clone()),
    }
}

async fn of_subscription(
    source: &CatalogSource<'_>,
    relation: Relation,
    it: &SubscriptionDescriptor,
) -> Result<Vec<Values>> {
    let Some(progress) = progress::read(source.view, it.oid).await? else { return Ok(vec![]) };
    let mut tables = progress::tables(source.view, it.oid).await?;
    tables.retain(|known| source.catalog.table(known.table).is_some());
    Ok(match relation {
        Relation::Definitions => vec![definition(it, &progress)],
        Relation::Workers => match &workers::running(&source.info.sessions, it.oid)?[..] {
            [] => vec![vec![]],
            running => running.iter().map(|(pid, table)| worker(*pid, *table, &progress)).collect(),
        },
        Relation::Counters => vec![vec![
            ("apply_error_count", Datum::Int8(progress.apply_errors)),
            ("sync_error_count", Datum::Int8(progress.copy_errors)),
            ("confl_update_missing", Datum::Int8(progress.missing_updates)),
            ("confl_delete_missing", Datum::Int8(progress.missing_deletes)),
            ("stats_reset", time(progress.counters_reset)),
        ]],
        Relation::Progress => vec![summary(it, &progress, &tables)],
        Relation::Tables => tables.iter().filter_map(|known| table(source, known, &progress)).collect(),
    })
}

fn lsn(value: Option<Lsn>) -> Datum {
    value.map_or(Datum::Null, |it| money::lsn(it.0))
}

fn time(value: Option<i64>) -> Datum {
    value.map_or(Datum::Null, Datum::Timestamp)
}

fn number(count: impl TryInto<i64>) -> Datum {
    Datum::Int8(count.try_into().unwrap_or(i64::MAX))
}

fn definition(it: &SubscriptionDescriptor, progress: &Progress) -> Values {
    vec![
        ("oid", oid(it.oid)),
        ("subdbid", oid(it.database)),
        ("subskiplsn", money::lsn(progress.skip.unwrap_or_default().0)),
        ("subowner", oid(it.owner)),
        ("subenabled", flag(it.enabled)),
        ("subbinary", flag(it.options.binary)),
        ("subtwophasestate", letter('d')),
        ("subdisableonerr", flag(it.options.disable_on_error)),
        ("subpasswordrequired", flag(it.options.password_required)),
        ("subrunasowner", flag(!it.options.runs_as_table_owner)),
        ("subfailover", flag(it.options.failover)),
        ("subconninfo", name(&it.connection.shown)),
        ("subslotname", optional(it.slot.as_ref())),
        ("subsynccommit", name(&it.options.synchronous_commit)),
        ("subpublications", texts(&it.publications)),
        ("suborigin", name(if it.options.skips_replicated { "none" } else { "any" })),
    ]
}

fn worker(pid: i32, table: Option<Oid>, progress: &Progress) -> Values {
    let pid = ("pid", Datum::Int4(pid));
    if let Some(table) = table {
        return vec![pid, ("worker_type", name("table synchronization")), ("relid", oid(table))];
    }
    let sent = time(progress.last_message.map(|it| it.sent));
    vec![
        pid,
        ("worker_type", name("apply")),
        ("received_lsn", lsn(progress.applied)),
        ("last_msg_send_time", sent.clone()),
        ("last_msg_receipt_time", time(progress.last_message.map(|it| it.received))),
        ("latest_end_lsn", lsn(progress.applied)),
        ("latest_end_time", sent),
    ]
}

fn summary(it: &SubscriptionDescriptor, progress: &Progress, tables: &[TableProgress]) -> Values {
    let copied = tables.iter().filter(|known| !known.state.needs_copy()).count();
    let state = match it.options.stop_lsn {
        _ if !it.enabled => "disabled",
        _ if progress.failure.is_some() => "failed",
        _ if copied < tables.len() => "copying",
        Some(stop) if progress.applied >= Some(stop) => "stopped",
        _ => "streaming",
    };
    let mut values = vec![
        ("state", name(state)),
        ("tables_total", number(tables.len())),
        ("tables_copied", number(copied)),
        ("applied_lsn", lsn(progress.applied)),
        ("stop_lsn", lsn(it.options.stop_lsn)),
        ("last_commit_time", time(progress.last_commit_time)),
    ];
    if let Some(failure) = &progress.failure {
        let error = &failure.error;
        let table = error.schema.as_ref().zip(error.table.as_ref());
        values.extend([
            ("error_time", Datum::Timestamp(failure.time)),
            ("error_code", name(error.code.code())),
            ("error_message", name(&error.message)),
            ("error_detail", optional(error.detail.as_ref())),
            ("error_hint", optional(error.hint.as_ref())),
            ("error_table", optional(table.map(|(schema, table)| format!("{schema}.{table}")))),
            ("error_lsn", lsn(failure.lsn)),
        ]);
    }
    values
}

fn table(source: &CatalogSource<'_>, known: &TableProgress, progress: &Progress) -> Option<Values> {
    let table = source.catalog.table(known.table)?;
    let (code, state, copied_at) = match known.state {
        TableState::Waiting => ('i', "waiting", None),
        TableState::Copying => ('d', "copying", None),
        TableState::Copied(at) if progress.applied < Some(at) => ('s', "copied", Some(at)),
        TableState::Copied(at) => ('r', "ready", Some(at)),
        TableState::Ready => ('r', "ready", None),
    };
    Some(vec![
        ("srrelid", oid(table.oid)),
        ("srsubstate", letter(code)),
        ("srsublsn", lsn(copied_at)),
        ("relid", oid(table.oid)),
        ("schemaname", name(schema_name(source.catalog, table.schema))),
        ("tablename", name(&table.name)),
        ("state", name(state)),
        ("rows_copied", number(known.rows)),
        ("bytes_copied", number(known.bytes)),
        ("rows_estimated", known.estimated_rows.map_or(Datum::Null, number)),
    ])
}
