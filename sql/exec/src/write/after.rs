//! What happens when a statement has changed all its rows: AFTER triggers, and the checks and actions of foreign keys.
//!
//! A statement has one queue, which its WITH parts and the actions of foreign keys share. Events fire first in, first out, as
//! in PostgreSQL, so the events of cascaded rows come after all those of the statement's own rows. A statement inside a trigger
//! or function has its own queue.
//!
//! `enqueue`: the events of a changed row and of a finished command. `command`: statement triggers and transition tables.

mod command;
mod enqueue;

use super::referential::{KeyChange, Rules};
use super::{BulkRows, exclusion, foreign_key, referenced_locks, shared_key, trigger};
use command::{CommandId, Commands};
use futures::future::BoxFuture;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{Plan, TriggerPlan};
use sql_plan::table::TableCodec;
use sql_runtime::access::deferred::keys::Missing;
use sql_runtime::access::deferred::triggers::WaitingTrigger;
use sql_runtime::access::{ConstraintState, ExecContext, Timing};
use sql_runtime::resources::{Engine, HeldBytes, bytes_of};
use sql_syntax::words::TriggerEvent;
use sql_types::Result;
use sql_types::types::Datum;
use std::collections::VecDeque;
use std::sync::Arc;

/// See the module.
#[derive(Default)]
pub(super) struct AfterQueue {
    events: VecDeque<AfterEvent>,
    /// The size of `events`, which counts against the node's memory for queries.
    bytes: usize,
    held: HeldBytes,
    commands: Commands,
    /// Where the unchecked rows of deferrable constraints begin. Earlier ones belong to a statement around this one.
    checked: DeferrableMark,
    /// Whether `events` has an `AfterEvent::Deferrable`.
    checks_deferrable: bool,
    /// Whether a row trigger or an action has been queued.
    may_change_rows: bool,
}

pub(super) enum AfterEvent {
    /// Row triggers that follow each other, for one row.
    RowTriggers(Box<RowTriggers>),
    /// Statement triggers. Only the last such event of a command fires.
    StatementTriggers(CommandId),
    /// A new reference, whose row has to exist.
    Check(Missing),
    /// The same for rows that were inserted in bulk.
    CheckBulk(Box<BulkRows>),
    /// A referenced key is gone or has changed.
    Action(KeyChange),
    /// Unique and exclusion constraints that are deferrable, but not deferred.
    Deferrable,
}

pub(super) struct RowTriggers {
    triggers: Vec<Arc<TriggerPlan>>,
    codec: Arc<TableCodec>,
    event: TriggerEvent,
    old: Option<Vec<Datum>>,
    old_xmin: Option<u32>,
    new: Option<Vec<Datum>>,
    /// Whose transition tables the triggers see.
    command: Option<CommandId>,
}

/// A position among the transaction's rows that share a unique key, and among those that may exclude each other.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct DeferrableMark {
    shared: u64,
    excluded: usize,
}

impl DeferrableMark {
    fn now(constraints: &ConstraintState) -> DeferrableMark {
        DeferrableMark { shared: constraints.shared_from_now(), excluded: constraints.excluded.len() }
    }
}

impl AfterEvent {
    fn bytes(&self) -> usize {
        let values = |values: &[Datum]| values.iter().map(bytes_of).sum::<usize>();
        let row = |row: &Option<Vec<Datum>>| row.as_deref().map_or(0, values);
        size_of::<AfterEvent>()
            + match self {
                AfterEvent::RowTriggers(it) => size_of::<RowTriggers>() + row(&it.old) + row(&it.new),
                AfterEvent::Check(missing) => values(&missing.key),
                AfterEvent::Action(change) => values(&change.old) + row(&change.new),
                AfterEvent::StatementTriggers(_) | AfterEvent::CheckBulk(_) | AfterEvent::Deferrable => 0,
            }
    }
}

impl AfterQueue {
    /// The queue of a statement that begins now.
    pub(super) fn new(constraints: &ConstraintState) -> AfterQueue {
        AfterQueue { checked: DeferrableMark::now(constraints), ..AfterQueue::default() }
    }

    /// Fails with 53200 if there is no memory for the event.
    pub(super) fn push(&mut self, engine: &Engine, event: AfterEvent) -> Result<()> {
        self.bytes += event.bytes();
        self.held.set(engine, self.bytes)?;
        self.may_change_rows |= matches!(event, AfterEvent::RowTriggers(_) | AfterEvent::Action(_));
        self.events.push_back(event);
        Ok(())
    }

    /// Queues a check of deferrable constraints, if rows wait for one.
    fn push_deferrable(&mut self, cx: &ExecContext<'_>) -> Result<()> {
        if self.checks_deferrable || self.checked == DeferrableMark::now(&cx.txn.constraints) {
            return Ok(());
        }
        self.checks_deferrable = true;
        self.push(&cx.node.engine, AfterEvent::Deferrable)
    }

    /// Fires all events, and those that they add.
    pub(super) async fn fire(
        &mut self,
        plan: &Plan,
        eval: EvalContext<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        self.push_deferrable(cx)?;
        if self.events.is_empty() {
            return Ok(());
        }
        Firing { plan, eval, cx, queue: self, rules: Rules::default() }.start().await
    }
}

/// A queue while its events fire.
pub(super) struct Firing<'e, 'c> {
    pub(super) plan: &'e Plan,
    pub(super) eval: EvalContext<'e>,
    pub(super) cx: &'e mut ExecContext<'c>,
    pub(super) queue: &'e mut AfterQueue,
    pub(super) rules: Rules,
}

impl<'e> Firing<'e, '_> {
    /// An action is a whole modification: its future stays out of the type and the size of each statement's.
    fn start(self) -> BoxFuture<'e, Result<()>> {
        Box::pin(self.drain())
    }

    async fn drain(mut self) -> Result<()> {
        while let Some(event) = self.queue.events.pop_front() {
            self.cx.cancel.check()?;
            self.queue.bytes -= event.bytes();
            match event {
                AfterEvent::RowTriggers(row) => self.row_triggers(&row).await?,
                AfterEvent::StatementTriggers(command) => self.statement_triggers(command).await?,
                AfterEvent::Check(missing) => {
                    if self.cx.node.db.needs_refresh() {
                        Box::pin(self.prefetch_checks(&missing)).await?;
                    }
                    Box::pin(self.check_key(&missing)).await?;
                }
                AfterEvent::CheckBulk(mut rows) => Box::pin(rows.check_references(self.cx)).await?,
                AfterEvent::Action(change) => Box::pin(self.act(change)).await?,
                AfterEvent::Deferrable => Box::pin(self.check_deferrable()).await?,
            }
        }
        self.cx.txn.open(self.cx.node).end_prefetch();
        Ok(())
    }

    /// Prefetches the referenced rows of a check, and of the checks right behind it.
    async fn prefetch_checks(&mut self, next: &Missing) -> Result<()> {
        if !is_due(&self.cx.txn.constraints, next) {
            return Ok(());
        }
        let Some(window) = referenced_locks::window(self.cx, next)? else { return Ok(()) };
        let constraints = &self.cx.txn.constraints;
        let checks = self.queue.events.iter().take(window).map_while(|event| match event {
            AfterEvent::Check(missing) => Some(missing),
            _ => None,
        });
        let upcoming: Vec<&Missing> =
            std::iter::once(next).chain(checks).filter(|it| is_due(constraints, it)).collect();
        referenced_locks::prefetch(self.cx, &upcoming).await
    }

    /// Runs row triggers. Those of deferred constraints move to the transaction's queue.
    async fn row_triggers(&mut self, row: &RowTriggers) -> Result<()> {
        let RowTriggers { triggers, codec, event, old, old_xmin, new, command } = row;
        for plan in triggers {
            let (constraint, constraints) = (plan.trigger.constraint.as_ref(), &mut self.cx.txn.constraints);
            if constraint.is_some_and(|it| constraints.timing(it.oid, it.deferral) == Timing::Deferred) {
                let (plan, codec, old, new) = (plan.clone(), codec.clone(), old.clone(), new.clone());
                let waiting = WaitingTrigger { plan, codec, event: *event, old, old_xmin: *old_xmin, new };
                constraints.wait_for_trigger(&self.cx.node.engine, waiting)?;
                continue;
            }
            let (old, new) = (old.as_deref(), new.as_deref());
            let mut variables =
                trigger::variables(&plan.trigger, codec, self.eval.call.catalog, *event, old, new);
            variables.old_xmin = *old_xmin;
            if let Some(command) = command {
                self.queue.commands.add_transition_tables(*command, &plan.trigger, &mut variables);
            }
            trigger::run(plan, variables, self.cx).await?;
        }
        Ok(())
    }

    async fn statement_triggers(&mut self, command: CommandId) -> Result<()> {
        for plan in self.queue.commands.take_triggers(command) {
            let variables = self.queue.commands.variables(command, &plan.trigger, self.eval.call.catalog);
            trigger::run(&plan, variables, self.cx).await?;
        }
        Ok(())
    }

    /// Checks a key now, or at the transaction's end if its constraint is deferred.
    pub(super) async fn check_key(&mut self, missing: &Missing) -> Result<()> {
        match is_due(&self.cx.txn.constraints, missing) {
            true => foreign_key::settle(missing, &self.eval, self.cx).await,
            false => self.cx.txn.constraints.wait(&self.cx.node.engine, missing),
        }
    }

    async fn check_deferrable(&mut self) -> Result<()> {
        let now = DeferrableMark::now(&self.cx.txn.constraints);
        let since = std::mem::replace(&mut self.queue.checked, now);
        self.queue.checks_deferrable = false;
        if now.shared > since.shared {
            shared_key::settle(self.cx, since.shared, false).await?;
        }
        exclusion::check_deferrable(self.cx, since.excluded, false).await
    }
}

fn is_due(constraints: &ConstraintState, missing: &Missing) -> bool {
    let key = &missing.reference.key;
    constraints.timing(key.oid, key.deferral()) == Timing::Immediate
}
