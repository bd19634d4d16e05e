//! The events that a modification adds to its statement's queue.

use super::command::CommandId;
use super::{AfterEvent, RowTriggers};
use crate::write::foreign_key::{new_reference, referenced_row_exists};
use crate::write::modify::ModifyExecutor;
use crate::write::referenced_locks;
use crate::write::referential::KeyChange;
use sql_plan::plan::{ForeignKeyPlan, TriggerPlan};
use sql_runtime::access::Timing;
use sql_syntax::words::{TriggerEvent, TriggerTiming};
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;

/// The triggers of a row fire in the order of their names. In PostgreSQL those of foreign keys begin with this.
const KEY_TRIGGERS: &str = "RI_ConstraintTrigger_";

/// A row before and after its change.
type OldAndNew<'r> = [Option<&'r [Datum]>; 2];

impl ModifyExecutor<'_, '_> {
    /// Fires the BEFORE statement triggers, unless another part of the statement has.
    pub(in crate::write) async fn begin_commands(&mut self) -> Result<()> {
        self.require_identity(&self.statement.codec)?;
        if self.statement.triggers.is_empty() {
            return Ok(());
        }
        for event in self.statement_events() {
            let command = self.after.commands.open(&self.statement.codec, event);
            if self.after.commands.begin(command) {
                Box::pin(self.before_statement(event)).await?;
            }
        }
        Ok(())
    }

    /// Queues the AFTER statement triggers.
    pub(in crate::write) async fn end_commands(&mut self) -> Result<()> {
        self.leave();
        if self.statement.triggers.iter().all(|plan| plan.trigger.each_row) {
            return Ok(());
        }
        for event in self.statement_events().into_iter().rev() {
            let triggers = self.after_triggers(event, [None, None]).await?;
            let command = self.after.commands.open(&self.statement.codec, event);
            self.after.commands.queue_triggers(command, triggers);
            self.after.push(&self.cx.node.engine, AfterEvent::StatementTriggers(command))?;
        }
        Ok(())
    }

    /// Queues all that follows from the change of a row of the current table.
    pub(in crate::write) async fn queue_row(
        &mut self,
        event: TriggerEvent,
        rows: OldAndNew<'_>,
    ) -> Result<()> {
        let modify = self.modify;
        if self.transition_command(event).is_some() {
            let [old, new] = rows.map(|row| row.map(|row| self.written().as_named(row)));
            self.capture(event, [old.as_deref(), new.as_deref()])?;
        }
        if modify.triggers.is_empty() && modify.references.is_empty() && modify.referenced_by.is_empty() {
            return self.after.push_deferrable(self.cx);
        }
        self.queue_row_events(event, rows, &modify.referenced_by).await
    }

    /// As `queue_row` without transition tables, and with the actions of some foreign keys only.
    pub(in crate::write) async fn queue_row_events(
        &mut self,
        event: TriggerEvent,
        rows @ [old, new]: OldAndNew<'_>,
        referenced_by: &[Arc<ForeignKeyPlan>],
    ) -> Result<()> {
        let mut early = self.after_triggers(event, rows).await?;
        let late = early.split_off(early.partition_point(|plan| plan.trigger.name.as_str() < KEY_TRIGGERS));
        self.queue_row_triggers(early, event, rows)?;
        if let Some(old) = old {
            referenced_by.iter().try_for_each(|reference| self.queue_action(reference, old, new))?;
        }
        if let Some(new) = new {
            self.queue_checks(old, new).await?;
        }
        self.after.push_deferrable(self.cx)?;
        self.queue_row_triggers(late, event, rows)
    }

    /// Adds rows with the target's columns to its transition tables.
    pub(in crate::write) fn capture(&mut self, event: TriggerEvent, rows: OldAndNew<'_>) -> Result<()> {
        let Some(command) = self.transition_command(event) else { return Ok(()) };
        self.after.commands.capture(&self.cx.node.engine, command, rows)
    }

    /// Queues the action of a foreign key, if the row's referenced key is gone or has changed.
    pub(in crate::write) fn queue_action(
        &mut self,
        reference: &Arc<ForeignKeyPlan>,
        old: &[Datum],
        new: Option<&[Datum]>,
    ) -> Result<()> {
        let Some(change) = KeyChange::of(reference, old, new) else { return Ok(()) };
        self.after.push(&self.cx.node.engine, AfterEvent::Action(change))
    }

    /// Queues the checks of a row's new references. If no other part, trigger or action comes before a check's turn,
    /// a reference whose row exists now passes at once and takes no memory. Rows of other nodes are locked later, in batches.
    async fn queue_checks(&mut self, old: Option<&[Datum]>, new: &[Datum]) -> Result<()> {
        let modify = self.modify;
        let is_alone = !self.is_part && !self.after.may_change_rows;
        for reference in &modify.references {
            let Some(missing) = new_reference(reference, &self.eval, self.cx, old, new)? else { continue };
            let timing = self.cx.txn.constraints.timing(reference.key.oid, reference.key.deferral());
            if (is_alone || timing == Timing::Deferred)
                && referenced_locks::window(self.cx, &missing)?.is_none()
                && referenced_row_exists(&missing, self.cx).await?
            {
                continue;
            }
            match timing {
                Timing::Immediate => self.after.push(&self.cx.node.engine, AfterEvent::Check(missing))?,
                Timing::Deferred => self.cx.txn.constraints.wait(&self.cx.node.engine, &missing)?,
            }
        }
        Ok(())
    }

    /// The AFTER triggers whose WHEN holds now: those of a row, or without one those of the statement.
    async fn after_triggers(
        &mut self,
        event: TriggerEvent,
        [old, new]: OldAndNew<'_>,
    ) -> Result<Vec<Arc<TriggerPlan>>> {
        let mut triggers = vec![];
        for plan in self.firing(TriggerTiming::After, old.or(new).is_some(), event) {
            if self.concerns(&plan, old, new).await? {
                triggers.push(plan);
            }
        }
        Ok(triggers)
    }

    fn queue_row_triggers(
        &mut self,
        triggers: Vec<Arc<TriggerPlan>>,
        event: TriggerEvent,
        rows: OldAndNew<'_>,
    ) -> Result<()> {
        if triggers.is_empty() {
            return Ok(());
        }
        let [old, new] = rows.map(|row| row.map(<[_]>::to_vec));
        let (codec, command) = (self.modify.codec.clone(), self.transition_command(event));
        let row =
            Box::new(RowTriggers { triggers, codec, event, old, old_xmin: self.old_xmin, new, command });
        self.after.push(&self.cx.node.engine, AfterEvent::RowTriggers(row))
    }

    /// The target's command of an event, if a trigger reads its transition tables.
    fn transition_command(&mut self, event: TriggerEvent) -> Option<CommandId> {
        let mut triggers = self.statement.triggers.iter().map(|plan| &plan.trigger);
        let is_read = triggers
            .any(|it| it.events.contains(&event) && (it.old_table.is_some() || it.new_table.is_some()));
        is_read.then(|| self.after.commands.open(&self.statement.codec, event))
    }
}
