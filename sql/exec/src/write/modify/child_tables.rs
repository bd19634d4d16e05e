//! Changes of a partition tree: the statement goes from child table to child table, and rows from partition to partition.
//!
//! While it is in a child table, `ModifyExecutor::modify` is that one's plan and rows have its columns. What the statement itself says
//! (SET, RETURNING, policies, transition tables) sees them as rows of the table that it names.

use super::ModifyExecutor;
use crate::write::after::AfterQueue;
use crate::write::constraint::{self, Written};
use sql_catalog::ir::CheckedRow;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{ChildTable, ModifyAction, ModifyPlan, Plan};
use sql_runtime::access::{ExecContext, RowChange};
use sql_syntax::words::TriggerEvent;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::borrow::Cow;
use txn::Key;

/// Holds the child tables that a part of a statement will search, before any part has changed a row.
pub(in crate::write) async fn hold_child_tables(
    plan: &Plan,
    modify: &ModifyPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    // The subqueries that run first have not produced their parameters yet.
    if modify.partition_tree.is_none() || modify.first.is_some() {
        return Ok(());
    }
    let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
    ModifyExecutor::new(plan, modify, eval, cx, &mut AfterQueue::default()).hold_searched().await
}

impl<'e> ModifyExecutor<'e, '_> {
    pub(in crate::write) fn enter(&mut self, child_table: &'e ChildTable) {
        (self.modify, self.child_table) = (&child_table.plan, Some(child_table));
    }

    /// Back to the table that the statement names.
    pub(in crate::write) fn leave(&mut self) {
        (self.modify, self.child_table) = (self.statement, None);
    }

    /// Enters a child table by its OID.
    pub(in crate::write) async fn enter_table(&mut self, table: Oid) -> Result<()> {
        if self.child_table.is_none() || self.modify.codec.table.oid != table {
            let child_table = self.router.child_table(self.statement, table, self.cx).await?;
            self.require_identity(&child_table.plan.codec)?;
            self.enter(child_table);
        }
        Ok(())
    }

    /// Enters the child table that stores a row, if the statement changes a partition tree.
    pub(super) async fn enter_holder(&mut self, key: &Key) -> Result<()> {
        let Some(partition_tree) = &self.statement.partition_tree else { return Ok(()) };
        if self.child_table.is_some() && key.starts_with(self.codec().prefix()) {
            return Ok(());
        }
        let table = partition_tree
            .roster
            .holder(key)
            .ok_or_else(|| SqlError::internal("a row of another partition tree"))?;
        Box::pin(self.enter_table(table)).await
    }

    /// Enters the partition that takes a row of the target; the row as that one has it.
    pub(super) async fn enter_partition(&mut self, row: Vec<Datum>) -> Result<Vec<Datum>> {
        let child_table = self.router.route(self.statement, &mut self.eval, &row, self.cx).await?;
        self.enter(child_table);
        Ok(child_table.columns.down(row))
    }

    /// The child tables in which the statement may find rows.
    pub(super) fn searched(&self) -> Result<Vec<Oid>> {
        let pruning =
            self.statement.partition_tree.as_ref().and_then(|partition_tree| partition_tree.pruning.as_ref());
        pruning.map_or(Ok(vec![]), |pruning| pruning.child_tables(&self.eval))
    }

    /// Holds them before anything has happened: if one has changed, the statement can still be replanned.
    pub(super) async fn hold_searched(&mut self) -> Result<()> {
        self.to_search = self.searched()?;
        for at in 0..self.to_search.len() {
            let child_table = self.router.child_table(self.statement, self.to_search[at], self.cx).await?;
            self.require_identity(&child_table.plan.codec)?;
        }
        Ok(())
    }

    pub(in crate::write) fn written(&self) -> Written<'e> {
        Written { statement: self.statement, child_table: self.child_table }
    }

    /// A stored row, and what came with it from elsewhere, for the statement's expressions.
    pub(super) fn as_named<'r>(&self, row: &'r [Datum]) -> Cow<'r, [Datum]> {
        match self.written().as_named(row) {
            Cow::Owned(mut named) => {
                named.extend_from_slice(&row[self.codec().width()..]);
                Cow::Owned(named)
            }
            same => same,
        }
    }

    /// Where a column of the target is in the rows of the current table.
    pub(super) fn place_of(&self, column: usize) -> Result<usize> {
        let Some(child_table) = self.child_table else { return Ok(column) };
        child_table.columns.position(column).ok_or_else(|| SqlError::internal("a value for a dropped column"))
    }

    /// Whether an UPDATE gives a value to one of these columns of the current table.
    pub(in crate::write) fn sets_any(&self, columns: &[usize]) -> bool {
        let above = self.child_table.map(|child_table| child_table.columns.above(columns));
        above.as_deref().unwrap_or(columns).iter().any(|column| match self.action_sets {
            Some(set) => set.contains(column),
            None => self.statement.action.sets(*column),
        })
    }

    /// Whether a changed row is outside the bounds of the current table.
    pub(super) fn leaves_partition(&self, values: &mut [Datum]) -> Result<bool> {
        if !self.modify.partition_constraint.can_fail() {
            return Ok(false);
        }
        // A partition may generate a column of the key.
        constraint::generate(self.modify, &self.eval, values, |_| true)?;
        Ok(!self.modify.partition_constraint.holds(&self.eval, values)?)
    }

    /// A changed row that no longer belongs to its partition goes to the one where it does. To the triggers of rows that is
    /// a DELETE and an INSERT; to those of statements, and to foreign keys that lead to the target, an UPDATE.
    pub(super) async fn move_row(
        &mut self,
        key: &Key,
        old: &[Datum],
        values: Vec<Datum>,
        elsewhere: &[Datum],
    ) -> Result<()> {
        let source = self.source_of_move(&values)?;
        if !self.modify.triggers.is_empty() {
            if self.before_row(TriggerEvent::Delete, Some(old), None).await?.is_none() {
                return Ok(());
            }
            self.check_untouched(key, "updated").await?;
        }
        self.lock_key_of(key).await?;
        self.erase(key, old).await?;
        self.log_change(Some((key, old)), None)?;
        self.cx.txn.counters.add(&source.plan.codec, self.cx.info, RowChange::Delete);
        let keys = self.keys_to_partition()?;
        self.queue_row_events(TriggerEvent::Delete, [Some(old), None], &keys).await?;
        let values = self.enter_partition(source.columns.up(&values)).await?;
        let arrived = self.arrive(key, values, elsewhere).await?;
        self.capture(TriggerEvent::Update, [Some(&source.columns.up(old)), arrived.as_deref()])?;
        self.enter(source);
        self.left_partition(old, arrived.map(|new| source.columns.down(new)).as_deref())
    }

    /// The partition that a row is about to leave, if the statement may move it.
    fn source_of_move(&self, values: &[Datum]) -> Result<&'e ChildTable> {
        if matches!(self.statement.action, ModifyAction::Insert { .. }) {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "invalid ON UPDATE specification")
                .with_detail(
                    "The result tuple would appear in a different partition than the original tuple.",
                ));
        }
        self.child_table.ok_or_else(|| constraint::partition_violation(self.written(), &self.eval, values))
    }

    /// Writes the row that has left `from`; what it has become, as a row of the target. `None`: a trigger left it out.
    async fn arrive(
        &mut self,
        from: &Key,
        values: Vec<Datum>,
        elsewhere: &[Datum],
    ) -> Result<Option<Vec<Datum>>> {
        let Some(values) = self.admit_new(CheckedRow::Updated, values).await? else { return Ok(None) };
        let row_id = self.new_row_id(&values).await?;
        let key = Key::from(self.codec().row_key(&values, row_id)?);
        self.cx.txn.open(self.cx.node).moved(from.clone(), key.clone());
        self.write_new(&key, &values).await?;
        self.log_change(None, Some((&key, &values[..])))?;
        self.check_row(CheckedRow::Written, &values).await?;
        self.queue_row_events(TriggerEvent::Insert, [None, Some(&values)], &[]).await?;
        let elsewhere = self.with_new_ctid(&key, elsewhere)?;
        self.changed(RowChange::Insert, &values, &elsewhere).await?;
        Ok(Some(self.as_named(&values).into_owned()))
    }
}
