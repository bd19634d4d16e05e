//! Which store a table lies in: USING, `default_table_access_method` and SET ACCESS METHOD. The storage id says it, so the
//! table's indexes lie there too, and new storage stays there.

use sql_catalog::catalog::{Persistence, ShadowTableDescriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::words::TableMethod;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{change, index, online, rewrite};

/// That of a new table which has rows of its own. The setting is not for temporary ones.
pub(super) fn of_new(
    cx: &ExecContext<'_>,
    using: Option<TableMethod>,
    persistence: Persistence,
) -> Result<TableMethod> {
    match using {
        Some(method) => reject_temporary(method, persistence).map(|()| method),
        None if persistence == Persistence::Temporary => Ok(TableMethod::Heap),
        None => {
            let default = cx.info.settings.get("default_table_access_method");
            default.map_or(Ok(TableMethod::Heap), |name| TableMethod::named(name))
        }
    }
}

/// SET ACCESS METHOD. A large table, or one with active writers, gets a shadow table, which a job fills beside its readers and
/// writers. Otherwise the rows are rewritten at once.
pub(super) async fn set(cx: &mut ExecContext<'_>, oid: Oid, method: Option<TableMethod>) -> Result<()> {
    let mut table = index::current(cx, oid)?;
    if table.partitioned.is_some() {
        let message = "cannot change access method of a partitioned table";
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    let method = of_new(cx, method, table.persistence)?;
    change::reject_if_shadowed(cx, &table)?;
    if table.method() == method {
        return Ok(());
    }
    let old = rewrite::codec(cx, oid)?;
    // Whichever way the rows go, their storage is taken in the store that this id names.
    table.storage_id = TableDescriptor::storage_for(table.oid, table.persistence, method);
    if online::may_succeed(cx, &old.table) && online::is_busy(cx, &old.table).await? {
        return online::succeed(cx, ShadowTableDescriptor { table, ..ShadowTableDescriptor::default() })
            .await;
    }
    change::exclude_users(cx, &old.table).await?;
    rewrite::rewrite_rows(cx, &old, table, &[]).await
}

fn reject_temporary(method: TableMethod, persistence: Persistence) -> Result<()> {
    if method == TableMethod::Btree && persistence == Persistence::Temporary {
        let message = "temporary tables cannot use access method \"btree\"";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Leave out USING, or use an unlogged table."));
    }
    Ok(())
}
