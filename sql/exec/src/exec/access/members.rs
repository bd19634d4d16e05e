//! The child tables that a statement reads. It has locked the table that it names before it began; these it locks when it knows
//! them, before a row goes out.

use super::ExecContext;
use super::lock::lock_relation;
use crate::catalog::CatalogSnapshot;
use crate::ir::RowLock;
use crate::plan::TableUse;
use crate::{Oid, Result, SqlError};
use txn::{Isolation, TableMode, WaitPolicy};

/// A child table that a query reads, locking its rows or not.
pub(crate) fn read_of(catalog: &CatalogSnapshot, member: Oid, lock: Option<&RowLock>) -> TableUse {
    let mode = if lock.is_some() { TableMode::RowShare } else { TableMode::AccessShare };
    TableUse { database: catalog.database, table: member, mode }
}

/// Takes the locks of child tables, and under SERIALIZABLE holds on to their schemas. `false`: one of them is not free.
pub(crate) fn try_enter(cx: &mut ExecContext<'_>, members: &[TableUse]) -> bool {
    if members.is_empty() {
        return true;
    }
    if cx.txn.options().isolation == Isolation::Serializable {
        cx.txn.require_tables(cx.node, members);
    }
    // A reader that has not had to lock the table that it names need not lock others.
    cx.txn.is_unopened() || cx.txn.try_lock_tables(cx.node, members)
}

/// As `try_enter`, with waiting. `catalog` is the plan's: the statement restarts if it has waited, and can.
pub(crate) async fn enter(
    cx: &mut ExecContext<'_>,
    catalog: &CatalogSnapshot,
    members: &[TableUse],
) -> Result<()> {
    if try_enter(cx, members) {
        return Ok(());
    }
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    for member in members {
        let name = catalog.table(member.table).map_or("", |table| &table.name);
        Box::pin(lock_relation(cx, name, member.object(), member.mode, wait)).await?;
    }
    cx.txn.again.after_waiting()?;
    let Some(newest) = cx.node.catalog.snapshot(catalog.database) else { return Ok(()) };
    let storage =
        |of: &CatalogSnapshot, member: &TableUse| of.table(member.table).map(|table| table.storage_id);
    // A statement that cannot restart reads the rows of its snapshot; locks on these would protect nothing.
    let is_outdated = |member: &TableUse| {
        storage(catalog, member) != storage(&newest, member)
            && storage(&newest, member).is_some()
            && member.mode != TableMode::AccessShare
    };
    if members.iter().any(is_outdated) { Err(SqlError::schema_changed()) } else { Ok(()) }
}
