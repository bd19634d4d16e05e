//! Tuple routing: finding a row's partition, and locking child tables.
//!
//! A statement locks the named table when it begins, and a child table at its first use, so DDL on one partition does not block
//! users of the others. A partition may thus have changed while the statement ran. Under READ COMMITTED the row is then
//! rerouted with the newest catalog.

use super::constraint::{partition_violation, pin_table};
use crate::catalog::{CatalogSnapshot, IndexColumn, TableDescriptor, schema_name};
use crate::exec::access::newest::catch_up;
use crate::exec::access::{ExecContext, lock_relation};
use crate::exec::row::select::row_text;
use crate::expr::EvalContext;
use crate::plan::{FamilyPlan, Member, ModifyPlan, Plan, PlanKind, TableUse};
use crate::privilege::disclosure::may_know;
use crate::quote::quote_identifier;
use crate::table::Partitions;
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};
use rustc_hash::FxHashSet;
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
    pub fn family<'p>(&self, statement: &'p ModifyPlan) -> Result<&'p FamilyPlan> {
        let mut all = std::iter::successors(statement.family.as_deref(), |family| family.newer());
        all.nth(self.renewals).ok_or_else(|| SqlError::internal("a change of one table looks for others"))
    }

    /// The catalog that a modification goes by now.
    pub fn catalog<'p>(&self, plan: &'p Plan) -> &'p CatalogSnapshot {
        match &plan.kind {
            PlanKind::Modify(modify) if self.renewals > 0 => {
                self.family(modify).map_or(&plan.catalog, |family| &family.catalog)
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
    ) -> Result<&'p Member> {
        if !statement.belonging.holds(eval, row)? {
            return Err(partition_violation(statement.into(), eval, row));
        }
        loop {
            let family = self.family(statement)?;
            eval.call.catalog = &family.catalog;
            let member = match descend(statement, family, eval, row, cx) {
                Err(none) if none.code() == SqlState::CHECK_VIOLATION && has_grown(statement, family, cx) => {
                    Box::pin(self.renew(statement, cx)).await?;
                    continue;
                }
                found => found?,
            };
            // The tables above the target may have got other partitions, too.
            if self.renewals > 0 && !member.plan.belonging.holds(eval, &member.columns.down(row.to_vec()))? {
                return Err(partition_violation(statement.into(), eval, row));
            }
            if self.held.contains(&member.plan.codec.table.oid) {
                return Ok(member);
            }
            lock(member, cx).await?;
            match self.pin(family, member, cx).await {
                Err(changed) if changed.needs_new_plan() => Box::pin(self.renew(statement, cx)).await?,
                held => return held.map(|()| member),
            }
        }
    }

    /// A child table in which rows are found, held. It has to be as the statement's snapshot knows it.
    pub async fn member<'p>(
        &mut self,
        statement: &'p ModifyPlan,
        table: Oid,
        cx: &mut ExecContext<'_>,
    ) -> Result<&'p Member> {
        let family = self.family(statement)?;
        let member = family.member(statement, table, cx.info)?;
        if !self.held.contains(&table) {
            if lock(member, cx).await? {
                cx.txn.again.after_waiting()?;
            }
            self.pin(family, member, cx).await?;
        }
        Ok(member)
    }

    async fn pin(&mut self, family: &FamilyPlan, member: &Member, cx: &mut ExecContext<'_>) -> Result<()> {
        let table = &member.plan.codec.table;
        pin_table(&family.catalog, table, cx).await?;
        self.held.insert(table.oid);
        Ok(())
    }

    async fn renew(&mut self, statement: &ModifyPlan, cx: &mut ExecContext<'_>) -> Result<()> {
        let family = self.family(statement)?;
        family.renew(statement, catch_up(family.catalog.version, cx).await?)?;
        self.renewals += 1;
        Ok(())
    }
}

/// Locks a child table, and the tables that it refers to; `true`: it had to wait.
async fn lock(member: &Member, cx: &mut ExecContext<'_>) -> Result<bool> {
    let (table, mut has_waited) = (&member.plan.codec.table, false);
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
fn has_grown(statement: &ModifyPlan, family: &FamilyPlan, cx: &ExecContext<'_>) -> bool {
    let newest = cx.node.catalog.snapshot(family.catalog.database);
    newest.filter(|newest| newest.version > family.catalog.version).is_some_and(|newest| {
        let is_new = |member: &&TableDescriptor| !family.roster.has(member.oid);
        // What the transaction has detached itself is still a partition for all others.
        let is_own =
            |member: &&TableDescriptor| cx.txn.catalog().changes().iter().any(|own| own.oid() == member.oid);
        newest.family(statement.codec.table.oid).iter().any(|member| is_new(member) && !is_own(member))
    })
}

/// From the target down to the partition that has none of its own.
fn descend<'p>(
    statement: &'p ModifyPlan,
    family: &'p FamilyPlan,
    eval: &EvalContext<'_>,
    row: &[Datum],
    cx: &ExecContext<'_>,
) -> Result<&'p Member> {
    let partitions = family.partitions.as_ref();
    let partitions = partitions.ok_or_else(|| SqlError::internal("a row is routed among heirs"))?;
    let mut next = step(&statement.codec.table, partitions, eval, row)?;
    loop {
        let member = family.member(statement, next, cx.info)?;
        let Some(partitions) = &member.partitions else { return Ok(member) };
        let table = &member.plan.codec.table;
        next = match member.columns.is_same() {
            true => step(table, partitions, eval, row)?,
            false => step(table, partitions, eval, &member.columns.down(row.to_vec()))?,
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
    partitions.find(&key)?.ok_or_else(|| no_partition(table, partitions, eval, &key))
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
    if !may_know(eval.call.catalog, eval.call.session.role, table, columns.iter().map(|part| part.column)) {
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
