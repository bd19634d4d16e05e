//! Tuple routing: finding a row's partition, and locking child tables.
//!
//! A statement locks the named table when it begins, and a child table at its first use, so DDL on one partition does not block
//! users of the others. A partition may thus have changed while the statement ran. Under READ COMMITTED the row is then
//! rerouted with the newest catalog.

use super::constraint::{partition_violation, pin_table, reject_moved_links};
use crate::row::select::row_text;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::{CatalogSnapshot, IndexColumn, TableDescriptor, schema_name};
use sql_catalog::privilege::disclosure::Source;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{ChildTable, ModifyPlan, PartitionTreePlan, Plan, PlanKind, TableUse};
use sql_plan::table::Partitions;
use sql_runtime::access::newest::catch_up;
use sql_runtime::access::{ExecContext, lock_relation};
use sql_types::quote::quote_identifier;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{TableMode, WaitPolicy};

/// What one execution of a statement knows of the partition tree that it changes.
#[derive(Debug, Default)]
pub struct Router {
    /// Child tables that are locked, and whose schemas stay.
    held: FxHashSet<Oid>,
    /// How often it has gone on to a newer catalog.
    renewals: usize,
}

impl Router {
    /// The partition tree as the statement knows it by now.
    pub fn partition_tree<'p>(&self, statement: &'p ModifyPlan) -> Result<&'p PartitionTreePlan> {
        let mut all = std::iter::successors(statement.partition_tree.as_deref(), |partition_tree| {
            partition_tree.newer()
        });
        all.nth(self.renewals).ok_or_else(|| SqlError::internal("a change of one table looks for others"))
    }

    /// The catalog that a modification goes by now.
    pub fn catalog<'p>(&self, plan: &'p Plan) -> &'p CatalogSnapshot {
        match &plan.kind {
            PlanKind::Modify(modify) if self.renewals > 0 => {
                self.partition_tree(modify).map_or(&plan.catalog, |partition_tree| &partition_tree.catalog)
            }
            _ => &plan.catalog,
        }
    }

    /// The partition that stores a row of the statement's target, held. `eval` goes by its catalog afterwards.
    pub async fn route<'p>(
        &mut self,
        statement: &'p ModifyPlan,
        eval: &mut EvalContext<'p>,
        row: &[Datum],
        cx: &mut ExecContext<'_>,
    ) -> Result<&'p ChildTable> {
        if !statement.partition_constraint.holds(eval, row)? {
            return Err(partition_violation(statement.into(), eval, row));
        }
        loop {
            let partition_tree = self.partition_tree(statement)?;
            eval.call.catalog = &partition_tree.catalog;
            let child_table = match descend(statement, partition_tree, eval, row, cx) {
                Err(none)
                    if none.code() == SqlState::CHECK_VIOLATION
                        && has_grown(statement, partition_tree, cx) =>
                {
                    Box::pin(self.renew(statement, cx)).await?;
                    continue;
                }
                found => found?,
            };
            // The tables above the target may have got other partitions, too.
            if self.renewals > 0
                && !child_table
                    .plan
                    .partition_constraint
                    .holds(eval, &child_table.columns.down(row.to_vec()))?
            {
                return Err(partition_violation(statement.into(), eval, row));
            }
            if self.held.contains(&child_table.plan.codec.table.oid) {
                return Ok(child_table);
            }
            lock(child_table, cx).await?;
            match self.pin(partition_tree, child_table, cx).await {
                Err(changed) if changed.needs_new_plan() => Box::pin(self.renew(statement, cx)).await?,
                held => return held.map(|()| child_table),
            }
        }
    }

    /// A child table in which rows are found, held. It has to be as the statement's snapshot knows it.
    pub async fn child_table<'p>(
        &mut self,
        statement: &'p ModifyPlan,
        table: Oid,
        cx: &mut ExecContext<'_>,
    ) -> Result<&'p ChildTable> {
        let partition_tree = self.partition_tree(statement)?;
        let child_table = partition_tree.child_table(statement, table, cx.info)?;
        if !self.held.contains(&table) {
            if lock(child_table, cx).await? {
                cx.txn.restart.after_waiting()?;
            }
            self.pin(partition_tree, child_table, cx).await?;
        }
        Ok(child_table)
    }

    async fn pin(
        &mut self,
        partition_tree: &PartitionTreePlan,
        child_table: &ChildTable,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let table = &child_table.plan.codec.table;
        pin_table(&partition_tree.catalog, table, cx).await?;
        reject_moved_links(&partition_tree.catalog, &child_table.plan, cx)?;
        self.held.insert(table.oid);
        Ok(())
    }

    async fn renew(&mut self, statement: &ModifyPlan, cx: &mut ExecContext<'_>) -> Result<()> {
        let partition_tree = self.partition_tree(statement)?;
        partition_tree.renew(statement, catch_up(partition_tree.catalog.version, cx).await?)?;
        self.renewals += 1;
        Ok(())
    }
}

/// Locks a child table, and the tables that it refers to; `true`: it had to wait.
async fn lock(child_table: &ChildTable, cx: &mut ExecContext<'_>) -> Result<bool> {
    let (table, mut has_waited) = (&child_table.plan.codec.table, false);
    let referenced = table.foreign_keys.iter().map(|key| (key.referenced_table, TableMode::RowShare));
    for (oid, mode) in std::iter::once((table.oid, TableMode::RowExclusive)).chain(referenced) {
        let wanted = TableUse { database: table.database, table: oid, mode };
        if !cx.txn.try_lock_tables(cx.node, &[wanted]) {
            let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
            Box::pin(lock_relation(cx, &table.name, wanted.object(), mode, wait)).await?;
            has_waited = true;
        }
    }
    Ok(has_waited)
}

/// Whether the target has got partitions that the statement does not know.
fn has_grown(statement: &ModifyPlan, partition_tree: &PartitionTreePlan, cx: &ExecContext<'_>) -> bool {
    let newest = cx.node.catalog.snapshot(partition_tree.catalog.database);
    newest.filter(|newest| newest.version > partition_tree.catalog.version).is_some_and(|newest| {
        let is_new = |child_table: &&TableDescriptor| !partition_tree.roster.has(child_table.oid);
        // What the transaction has detached itself is still a partition for all others.
        let is_own = |child_table: &&TableDescriptor| {
            cx.txn.catalog().changes().iter().any(|own| own.oid() == child_table.oid)
        };
        newest
            .partition_tree(statement.codec.table.oid)
            .iter()
            .any(|child_table| is_new(child_table) && !is_own(child_table))
    })
}

/// From the target down to the partition that has none of its own.
fn descend<'p>(
    statement: &'p ModifyPlan,
    partition_tree: &'p PartitionTreePlan,
    eval: &EvalContext<'_>,
    row: &[Datum],
    cx: &ExecContext<'_>,
) -> Result<&'p ChildTable> {
    let partitions = partition_tree.partitions.as_ref();
    let partitions =
        partitions.ok_or_else(|| SqlError::internal("a row is routed among inheritance children"))?;
    let mut next = step(&statement.codec.table, partitions, eval, row)?;
    loop {
        let child_table = partition_tree.child_table(statement, next, cx.info)?;
        let Some(partitions) = &child_table.partitions else { return Ok(child_table) };
        let table = &child_table.plan.codec.table;
        next = match child_table.columns.is_same() {
            true => step(table, partitions, eval, row)?,
            false => step(table, partitions, eval, &child_table.columns.down(row.to_vec()))?,
        };
    }
}

/// The one of a table's own partitions that takes a row; 23514 if there is none.
fn step(
    table: &TableDescriptor,
    partitions: &Partitions,
    eval: &EvalContext<'_>,
    row: &[Datum],
) -> Result<Oid> {
    let key = partitions.key_of(eval, row)?;
    partitions.find(Some(eval), &key)?.ok_or_else(|| no_partition(table, partitions, eval, &key))
}

fn no_partition(
    table: &TableDescriptor,
    partitions: &Partitions,
    eval: &EvalContext<'_>,
    key: &[Datum],
) -> SqlError {
    let message = format!("no partition of relation \"{}\" found for row", table.name);
    let error = SqlError::new(SqlState::CHECK_VIOLATION, message)
        .with_table(schema_name(eval.call.catalog, table.schema), table.name.clone());
    let columns = table.partitioned.as_ref().map_or(&[][..], |key| &key.columns);
    let numbers = Vec::from_iter(columns.iter().map(|part| part.column));
    if !eval.call.session.viewer(eval.call.catalog).may_see(Source::Columns(table, &numbers)) {
        return error;
    }
    let name = |part: &IndexColumn| match (&part.expr, table.column(part.column)) {
        (None, Some(column)) => quote_identifier(&column.name),
        (text, _) => text.clone().unwrap_or_default(),
    };
    let names: Vec<String> = columns.iter().map(name).collect();
    let values = row_text(partitions.parts.iter().map(|part| part.ty.oid).zip(key.iter().cloned()), eval);
    error.with_detail(format!("Partition key of the failing row contains ({}) = {values}.", names.join(", ")))
}
