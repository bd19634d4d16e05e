//! Statements without a plan that a session and a function can both run: `analyze`, `lock` (LOCK TABLE) and `constraints`
//! (SET CONSTRAINTS). `state` has those by which a function changes its session.

pub(super) mod analyze;
mod constraints;
mod lock;
mod state;

pub(crate) use analyze::vacuum;
pub(crate) use constraints::set_constraints;
pub(crate) use lock::lock_tables;

use sql_bind::bind::{self, BindContext, ParamTypes};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_catalog::privilege::member::{CHECKPOINT, has_privileges_of};
use sql_runtime::access::ExecContext;
use sql_state::info::SessionInfo;
use sql_syntax::SessionStatement;
use sql_types::{Oid, Result, SqlError, SqlState};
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
        SessionStatement::Checkpoint => checkpoint(cx.txn.catalog().snapshot(), cx.info.role),
        SessionStatement::Load => Ok("LOAD"),
        other => state::change(other, cx).await,
    }
}

/// Checks the privilege for CHECKPOINT. The Raft log is durable at every commit, so there is nothing to wait for.
pub(crate) fn checkpoint(catalog: &CatalogSnapshot, role: Oid) -> Result<&'static str> {
    if has_privileges_of(catalog, role, CHECKPOINT) {
        return Ok("CHECKPOINT");
    }
    let message = "must be superuser or have privileges of pg_checkpoint to do CHECKPOINT";
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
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
