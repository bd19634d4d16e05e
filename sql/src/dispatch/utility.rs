//! Statements without a plan that a session and a function can both run: `analyze`, `lock` (LOCK TABLE) and `constraints`
//! (SET CONSTRAINTS).

mod analyze;
mod constraints;
mod lock;

pub(crate) use analyze::vacuum;
pub(crate) use constraints::set_constraints;
pub(crate) use lock::lock_tables;

use crate::access::ExecContext;
use crate::bind::{self, BindContext, ParamTypes};
use crate::catalog::{CatalogSnapshot, Descriptor};
use crate::info::SessionInfo;
use crate::syntax::SessionStatement;
use crate::{Result, SqlError};
use std::sync::Arc;

/// Runs one for a function; its command tag.
pub(super) async fn run(statement: &SessionStatement, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    match statement {
        SessionStatement::Vacuum { vacuum: false, tables, .. } => {
            vacuum(false, true, tables, cx).await.map(|()| "ANALYZE")
        }
        SessionStatement::LockTable(lock) => {
            let sees_newest = !cx.txn.options().isolation.keeps_snapshot();
            lock_tables(lock, sees_newest, cx).await.map(|()| "LOCK TABLE")
        }
        SessionStatement::SetConstraints { names, deferred } => {
            set_constraints(names.as_deref(), *deferred, cx).await.map(|()| "SET CONSTRAINTS")
        }
        _ => Err(SqlError::not_built("this statement in a function")),
    }
}

/// The relation that a name means.
pub(crate) fn relation(
    catalog: &CatalogSnapshot,
    info: &Arc<SessionInfo>,
    name: &[String],
) -> Result<Arc<Descriptor>> {
    let mut params = ParamTypes::default();
    let search_path = &info.search_path;
    bind::relation_named(&mut BindContext { catalog, search_path, session: info, params: &mut params }, name)
}
