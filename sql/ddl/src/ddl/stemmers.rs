//! Keeps one version of the stemmers in a database, because stored `tsvector` values and index entries must match every session's queries.
//!
//! The session that creates the first table chooses the version, and each later table takes it over. The tables record it, and not the
//! database, so that transactions which create first tables under the same version do not wait for each other.

use sql_bind::bind::bind_stored_expr;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor};
use sql_catalog::ir::rewrite;
use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_runtime::node::require_format;
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError};
use txn::{LockObject, TableMode, WaitPolicy};

/// The lock on this catalog stands for the choice of the stemmers.
const PG_TS_DICT: u32 = 3600;

/// Returns `has_newer_stems` for a new table.
pub(super) async fn of_new_table(cx: &mut ExecContext<'_>) -> Result<bool> {
    let are_newer = cx.info.behavior().has_newer_stemmers;
    settle(cx, are_newer).await
}

/// Gives a table from the catalog `source` the stems of this database. Fails with 0A000 if it has stored others.
pub(super) async fn adopt(
    cx: &mut ExecContext<'_>,
    table: &mut TableDescriptor,
    source: &CatalogSnapshot,
) -> Result<()> {
    let are_newer = settle(cx, table.has_newer_stems).await?;
    if are_newer != table.has_newer_stems && stores_stems(table, source) {
        let what =
            format!("restoring the text search data of \"{}\" in a database with other stemmers", table.name);
        return Err(
            SqlError::not_built(what).with_hint("Restore it in an empty database, and copy its texts.")
        );
    }
    table.has_newer_stems = are_newer;
    Ok(())
}

/// Returns whether the database has the newer stems. If it has no table, it gets the wanted ones.
async fn settle(cx: &mut ExecContext<'_>, wants_newer: bool) -> Result<bool> {
    let are_newer = |version: PostgresVersion| version.behavior().has_newer_stemmers;
    if let Some(version) = cx.txn.catalog().snapshot().stemmers() {
        return Ok(are_newer(version));
    }
    // The nodes of the previous release have only the older stemmers.
    let wants_newer = wants_newer && require_format(&cx.node.db, "the stemmers of PostgreSQL 18").is_ok();
    // These modes conflict with each other, but neither does with itself.
    let mode = if wants_newer { TableMode::Share } else { TableMode::RowExclusive };
    let object = LockObject::Table { database: cx.info.database.0, table: PG_TS_DICT };
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    cx.txn.write(cx.node, "CREATE TABLE")?.lock_table(object, mode, wait).await.map_err(txn_error)?;
    cx.node.refresh().await?;
    let latest = cx.node.catalog.as_of(cx.info.database, cx.node.db.snapshot_ts());
    Ok(latest.and_then(|latest| latest.stemmers()).map_or(wants_newer, are_newer))
}

/// Whether a column of the table is a `tsvector` or a `tsquery`, or an expression of it or of its indexes computes one.
fn stores_stems(table: &TableDescriptor, catalog: &CatalogSnapshot) -> bool {
    let has_stems = |ty: Oid| matches!(ty, Oid::TSVECTOR | Oid::TSQUERY);
    let computes = |text: &str| {
        let bound = bind_stored_expr(catalog, text, Some(table), None);
        bound.is_ok_and(|bound| rewrite::any(&bound, &|e| has_stems(e.ty.oid)))
    };
    let definitions = catalog.indexes_of(table.oid).map(|index| index.oid).chain([table.oid]);
    table.live_columns().any(|column| has_stems(catalog.base_type(column.ty).oid))
        || definitions.filter_map(|oid| catalog.get(oid)).any(|it| it.any_expression(computes))
}
