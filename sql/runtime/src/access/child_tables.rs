//! Locks the child tables that a statement reads. The named table is locked before the statement begins; its children are
//! locked once they are known, before any row is returned.

use super::ExecContext;
use super::lock::lock_relation;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::RowLock;
use sql_plan::plan::TableUse;
use sql_types::{Oid, Result, SqlError};
use txn::{Isolation, TableMode, WaitPolicy};

/// A child table that a query reads, locking its rows or not.
pub fn read_of(catalog: &CatalogSnapshot, child_table: Oid, lock: Option<&RowLock>) -> TableUse {
    let mode = if lock.is_some() { TableMode::RowShare } else { TableMode::AccessShare };
    TableUse { database: catalog.database, table: child_table, mode }
}

/// Takes the locks of child tables, and under SERIALIZABLE holds on to their schemas. `false`: one of them is not free.
pub fn try_enter(cx: &mut ExecContext<'_>, child_tables: &[TableUse]) -> bool {
    if child_tables.is_empty() {
        return true;
    }
    if cx.txn.options().isolation == Isolation::Serializable {
        cx.txn.require_tables(cx.node, child_tables);
    }
    // A reader that has not had to lock the table that it names need not lock others.
    cx.txn.is_unopened() || cx.txn.try_lock_tables(cx.node, child_tables)
}

/// As `try_enter`, with waiting. `catalog` is the plan's: the statement restarts if it has waited, and can.
pub async fn enter(
    cx: &mut ExecContext<'_>,
    catalog: &CatalogSnapshot,
    child_tables: &[TableUse],
) -> Result<()> {
    if try_enter(cx, child_tables) {
        return Ok(());
    }
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    for child_table in child_tables {
        let name = catalog.table(child_table.table).map_or("", |table| &table.name);
        Box::pin(lock_relation(cx, name, child_table.object(), child_table.mode, wait)).await?;
    }
    cx.txn.restart.after_waiting()?;
    let Some(newest) = cx.node.catalog.snapshot(catalog.database) else { return Ok(()) };
    let storage = |of: &CatalogSnapshot, child_table: &TableUse| {
        of.table(child_table.table).map(|table| table.storage_id)
    };
    // A statement that cannot restart reads the rows of its snapshot; locks on these would protect nothing.
    let is_outdated = |child_table: &TableUse| {
        storage(catalog, child_table) != storage(&newest, child_table)
            && storage(&newest, child_table).is_some()
            && child_table.mode != TableMode::AccessShare
    };
    if child_tables.iter().any(is_outdated) { Err(SqlError::schema_changed()) } else { Ok(()) }
}
