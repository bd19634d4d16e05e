//! VACUUM and ANALYZE.

use super::relation;
use rustc_hash::FxHashSet;
use sql_batch::columnar;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, virtual_named};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::has_privileges_of;
use sql_catalog::privilege::object::may_maintain;
use sql_runtime::access::ExecContext;
use sql_runtime::analyze;
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_state::shared::stats::RelationKind;
use sql_syntax::VacuumTarget;
use sql_types::{Oid, Result, SqlError, SqlState};

/// Garbage collection removes old versions automatically, so VACUUM only runs its ANALYZE.
pub(crate) async fn vacuum(
    vacuum: bool,
    analyze: bool,
    tables: &[VacuumTarget],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (info, what) = (cx.info, if vacuum { "vacuum" } else { "analyze" });
    // With the tables that the transaction has just made.
    let catalog = cx.txn.catalog().shared().clone();
    let found = match tables {
        [] => all_tables(&catalog).into_iter().map(|table| (table, false)).collect(),
        named => {
            let mut found = vec![];
            for target in named.iter().filter(|target| !is_catalog(&target.name)) {
                found.extend(
                    table_of(&*relation(&catalog, info, &target.name)?, &target.columns, what, cx)?
                        .map(|table| (table, target.only)),
                );
            }
            found
        }
    };
    let mut found = with_partitions(&catalog, found);
    found.retain(|table| {
        let is_own = may_analyze(&catalog, info, *table);
        if !is_own {
            let name = catalog.get(*table).map_or("", |table| table.name());
            let message = format!("skipping \"{name}\" --- only table or database owner can {what} it");
            cx.warning(SqlError::new(SqlState::WARNING, message));
        }
        is_own
    });
    let stats = |table| info.relation_counters(table, RelationKind::Table).filter(|_| info.tracking.counts);
    // What this clears must have been counted, and what comes later must not be cleared.
    collect_counters(cx.node).await?;
    if vacuum {
        found.iter().filter_map(|table| stats(*table)).for_each(|stats| stats.vacuumed());
    }
    let wanted: FxHashSet<Oid> = found.iter().copied().collect();
    let is_wanted = |table: Oid| wanted.contains(&table);
    // A partition is read in the pass over the table above it.
    found.retain(|table| {
        let mut above = catalog.table(*table).into_iter().flat_map(|table| catalog.partitioned_above(table));
        analyze && !above.any(|above| is_wanted(above.oid))
    });
    for table in found {
        let (view, cancel) = (cx.txn.fresh_view(cx.node).await?, cx.cancel.clone());
        let known = catalog
            .table(table)
            .and_then(|table| cx.node.statistics.of(table))
            .map_or(0, |known| known.rows as i64);
        let is_partitioned = catalog.table(table).is_some_and(|table| table.partitioned.is_some());
        let extent =
            match stats(table).filter(|_| vacuum && !is_partitioned).map(|stats| stats.live_rows(known)) {
                Some(rows) if rows > analyze::MAX_WHOLE_ROWS.cast_signed() => {
                    analyze::Extent::Bounded { counted: rows.cast_unsigned() }
                }
                _ => analyze::Extent::Requested,
            };
        for (table, rows) in
            analyze::analyze(cx.node, &catalog, table, &is_wanted, extent, view, cancel).await?
        {
            match vacuum {
                // Loaders and maintenance jobs run this form, and need not wait.
                true => columnar::schedule(cx.node, info.database, table, rows as f64)?,
                false => complete_copy(&catalog, table, rows, cx).await?,
            }
            let Some(stats) = stats(table) else { continue };
            // The transaction's own rows are added when it commits. A partitioned table has none that live in it.
            let own = cx.txn.counters.growth(&stats);
            let stores_rows = catalog.table(table).is_some_and(|table| table.partitioned.is_none());
            stats.analyzed(if stores_rows { rows - own } else { 0 });
        }
    }
    collect_counters(cx.node).await
}

async fn collect_counters(node: &SqlNode) -> Result<()> {
    match node.peers.all() {
        Some(all) => all.collect_counters().await,
        None => Ok(()),
    }
}

/// ANALYZE is usually followed by queries. They work without a columnar copy, so a full disk is not an error.
async fn complete_copy(
    catalog: &CatalogSnapshot,
    table: Oid,
    rows: i64,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(table) = catalog.table(table) else { return Ok(()) };
    match columnar::complete(cx.node, table.database, table.oid, rows as f64, cx.cancel).await {
        Err(error) if error.code() == SqlState::DISK_FULL => {
            let message = format!("no disk space for the columnar copy of \"{}\"", table.name);
            cx.warning(SqlError::new(SqlState::WARNING, message));
            Ok(())
        }
        other => other,
    }
}

/// Tables, each once, with the partitions below them unless ONLY is set.
fn with_partitions(catalog: &CatalogSnapshot, tables: Vec<(Oid, bool)>) -> Vec<Oid> {
    let (mut all, mut seen) = (vec![], FxHashSet::default());
    for (table, only) in tables.into_iter().filter_map(|(table, only)| Some((catalog.table(table)?, only))) {
        let tree = if table.partitioned.is_some() && !only {
            catalog.partition_tree(table.oid)
        } else {
            vec![table]
        };
        all.extend(tree.into_iter().map(|table| table.oid).filter(|oid| seen.insert(*oid)));
    }
    all
}

/// Another relation is skipped with a warning.
fn table_of(
    relation: &Descriptor,
    columns: &[String],
    what: &str,
    cx: &mut ExecContext<'_>,
) -> Result<Option<Oid>> {
    let name = relation.name();
    let Descriptor::Table(table) = relation else {
        let message = format!("skipping \"{name}\" --- cannot {what} non-tables or special system tables");
        cx.warning(SqlError::new(SqlState::WARNING, message));
        return Ok(None);
    };
    match columns.iter().find(|column| table.column_named(column).is_none()) {
        Some(column) => Err(SqlError::new(
            SqlState::UNDEFINED_COLUMN,
            format!("column \"{column}\" of relation \"{name}\" does not exist"),
        )),
        None => Ok(Some(table.oid)),
    }
}

/// Catalogs are generated from descriptors when they are read: there is nothing to clean or to count.
fn is_catalog(name: &[String]) -> bool {
    let parts: Vec<&str> = name.iter().map(String::as_str).collect();
    virtual_named(&parts).is_some()
}

/// Whether the session's role has MAINTAIN, or the privileges of the table's owner or the database's.
pub(crate) fn may_analyze(catalog: &CatalogSnapshot, info: &SessionInfo, table: Oid) -> bool {
    let owner = |oid: Oid| Object::of(catalog.get(oid)?).map(|object| object.owner);
    let owners = [owner(table), owner(info.database)];
    owners.into_iter().flatten().any(|owner| has_privileges_of(catalog, info.role, owner))
        || may_maintain(catalog, info.role, table)
}

fn all_tables(catalog: &CatalogSnapshot) -> Vec<Oid> {
    let tables = catalog.objects().filter_map(|descriptor| match &**descriptor {
        Descriptor::Table(table) => Some(table.oid),
        _ => None,
    });
    tables.collect()
}
