//! Switches to the newest catalog entries in the middle of a transaction.
//!
//! Each statement gets them when it begins, also in a volatile function. Under READ COMMITTED, a statement over a partition tree may
//! need them while it runs: its rows may be in a child table that has come since.

use super::ExecContext;
use super::lock::{await_table_schema, lock_tables};
use crate::node::SqlNode;
use sql_catalog::catalog::CatalogSnapshot;
use sql_plan::plan::Plan;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use storage::Ts;
use txn::Isolation;

/// Whether the running statement can restart, with a new snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It has changed a row or run a function, or its transaction keeps its snapshot.
    Impossible,
    Possible,
    /// It is about to.
    Requested,
}

impl Restart {
    /// Of a statement that has done nothing yet.
    pub fn at_start(plan: &Plan, isolation: Isolation) -> Restart {
        if isolation.keeps_snapshot() || plan.locks.leaves_trace {
            Restart::Impossible
        } else {
            Restart::Possible
        }
    }

    /// When its first call has ended: whether it wants to restart.
    pub fn end(&mut self) -> bool {
        std::mem::replace(self, Restart::Impossible) == Restart::Requested
    }

    /// The statement has waited for a child table, after it took its snapshot. It restarts if it can, with the lock, to see
    /// what it has waited for.
    pub fn after_waiting(&mut self) -> Result<()> {
        if *self != Restart::Possible {
            return Ok(());
        }
        *self = Restart::Requested;
        Err(SqlError::schema_changed())
    }

    /// An error of a statement that has begun, as the session is to see it.
    pub fn passed_on(self, error: SqlError) -> SqlError {
        if self == Restart::Requested { error } else { error.without_replanning() }
    }
}

/// Whether the partition trees that a plan names may have other child tables by now.
pub fn may_miss_child_tables(plan: &Plan, node: &SqlNode) -> bool {
    plan.locks.names_partition_tree && !node.catalog.is_unchanged_since(plan.catalog.version)
}

/// Gives the transaction a catalog with all child tables of the partition trees that a plan names and has locked; `true`: it is
/// newer than the plan's.
pub async fn learn_child_tables(plan: &Plan, cx: &mut ExecContext<'_>) -> Result<bool> {
    if cx.txn.options().isolation.keeps_snapshot() {
        return Ok(follow_catalog(cx));
    }
    for table in &plan.locks.tables {
        await_table_schema(cx, table.object()).await?;
    }
    Ok(newer_than(plan.catalog.version, cx).is_some())
}

/// Locks the tables of a statement inside another; `true`: the transaction has a newer catalog than the plan then.
pub async fn lock_and_learn(plan: &Plan, cx: &mut ExecContext<'_>) -> Result<bool> {
    lock_tables(cx, plan).await?;
    if may_miss_child_tables(plan, cx.node) {
        learn_child_tables(plan, cx).await
    } else {
        Ok(follow_catalog(cx))
    }
}

/// Gives the transaction the catalog entries that others have committed; `false`: there are none.
pub fn follow_catalog(cx: &mut ExecContext<'_>) -> bool {
    cx.txn.follow_catalog(cx.node)
}

/// The newest catalog, of which the caller knows that it is newer than `known`. A transaction that keeps its snapshot has
/// no other: 40001.
pub async fn catch_up(known: Ts, cx: &mut ExecContext<'_>) -> Result<Arc<CatalogSnapshot>> {
    if cx.txn.options().isolation.keeps_snapshot() || !cx.node.catalog.await_newer(known).await {
        return Err(SqlError::schema_changed());
    }
    newer_than(known, cx).ok_or_else(SqlError::schema_changed)
}

fn newer_than(known: Ts, cx: &mut ExecContext<'_>) -> Option<Arc<CatalogSnapshot>> {
    renew(cx);
    Some(cx.txn.catalog().shared().clone()).filter(|catalog| catalog.version > known)
}

/// Gives the transaction the newest catalog, under its own changes.
pub fn renew(cx: &mut ExecContext<'_>) {
    follow_catalog(cx);
}
