//! Triggers: user-defined functions that run before or after rows change, or once per statement.

use super::modify::ModifyExecutor;
use super::referential::is_identical;
use sql_bind::bind::{Names, system_field};
use sql_catalog::catalog::{CatalogSnapshot, Column, TableDescriptor, Trigger, schema_name};
use sql_catalog::privilege::need::require_execute;
use sql_catalog::txn_error;
use sql_plan::expr::constrain;
use sql_plan::plan::{ConflictUpdate, MergeStep, MergeStepAction, ModifyAction, TriggerPlan, trigger_plans};
use sql_plan::table::TableCodec;
use sql_runtime::access::deferred::triggers::WaitingTrigger;
use sql_runtime::access::{ExecContext, MayEnd, Record, Returned, Variables, deferred, shown_writer};
use sql_syntax::words::{TriggerEvent as Event, TriggerTiming as Timing};
use sql_types::oid::derived::{relation_of_row_type, row_type};
use sql_types::types::{ArrayDim, ArrayValue, Coercion, Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

impl ModifyExecutor<'_, '_> {
    /// Reads `OLD.xmin` of a locked row before its change. The version may be newer than the statement's snapshot.
    pub(super) async fn note_writer(&mut self, key: &[u8]) -> Result<()> {
        if self.modify.triggers.iter().any(|plan| plan.reads_xmin && plan.trigger.each_row) {
            let view = Box::pin(self.cx.txn.fresh_view(self.cx.node)).await?;
            let writer = Box::pin(view.writer(key)).await.map_err(txn_error)?;
            self.old_xmin = Some(shown_writer(writer, self.cx.info)?);
        }
        Ok(())
    }

    /// BEFORE ROW triggers; the row to write, or `None`: the row is left out.
    pub(super) async fn before_row(
        &mut self,
        event: Event,
        old: Option<&[Datum]>,
        new: Option<Vec<Datum>>,
    ) -> Result<Option<Vec<Datum>>> {
        self.pass_row(Timing::Before, event, old, new).await
    }

    /// Hands a row from trigger to trigger: those BEFORE its change, or INSTEAD OF it.
    pub(super) async fn pass_row(
        &mut self,
        timing: Timing,
        event: Event,
        old: Option<&[Datum]>,
        new: Option<Vec<Datum>>,
    ) -> Result<Option<Vec<Datum>>> {
        let mut row = new;
        for trigger in self.firing(timing, true, event) {
            match self.fire(&trigger, event, old, row.as_deref()).await? {
                Returned::Nothing | Returned::Value(Datum::Null) => return Ok(None),
                Returned::Record(record) if record.is_null => return Ok(None),
                Returned::Record(record) if let Some(before) = &row => {
                    let fields = record.fields.iter().map(|(_, ty)| ty.oid);
                    row = Some(self.row_of(fields.zip(record.values).collect(), before)?);
                }
                Returned::Value(Datum::Record(record)) if let Some(before) = &row => {
                    row = Some(self.row_of(record.fields.clone(), before)?);
                }
                Returned::Record(_) | Returned::Value(Datum::Record(_)) => {}
                Returned::Value(_) | Returned::Set(_) => {
                    let message = "cannot return non-composite value from function returning composite type";
                    return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
                }
            }
            if let (Event::Insert, Some(row)) = (event, &row) {
                self.reject_moved(&trigger.trigger, row)?;
            }
        }
        Ok(Some(row.unwrap_or_default()))
    }

    /// A trigger of a partitioned table runs when the partition is chosen: the row has to stay there.
    fn reject_moved(&self, trigger: &Trigger, row: &[Datum]) -> Result<()> {
        if self.child_table.is_none()
            || trigger.parent == Oid::NONE
            || self.modify.partition_constraint.holds(&self.eval, row)?
        {
            return Ok(());
        }
        let table = &self.modify.codec.table;
        let schema = schema_name(self.eval.call.catalog, table.schema);
        let message = "moving row to another partition during a BEFORE FOR EACH ROW trigger is not supported";
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(format!(
            "Before executing trigger \"{}\", the row was to be in partition \"{schema}.{}\".",
            trigger.name, table.name
        )))
    }

    /// BEFORE triggers FOR EACH STATEMENT.
    pub(super) async fn before_statement(&mut self, event: Event) -> Result<()> {
        for trigger in self.firing(Timing::Before, false, event) {
            self.fire(&trigger, event, None, None).await?;
        }
        Ok(())
    }

    /// What the statement may do to rows, whether it finds any or not.
    pub(super) fn statement_events(&self) -> Vec<Event> {
        match &self.statement.action {
            ModifyAction::Insert { on_conflict, .. } => match on_conflict.as_ref().map(|plan| &plan.action) {
                Some(ConflictUpdate::Update { .. }) => vec![Event::Insert, Event::Update],
                Some(ConflictUpdate::Nothing) | None => vec![Event::Insert],
            },
            ModifyAction::Update { .. } => vec![Event::Update],
            ModifyAction::Referential if self.action_sets.is_some() => vec![Event::Update],
            ModifyAction::Delete { .. } | ModifyAction::Referential => vec![Event::Delete],
            ModifyAction::Merge { steps, .. } => {
                let event_of = |step: &MergeStep| match step.action {
                    MergeStepAction::Insert { .. } => Some(Event::Insert),
                    MergeStepAction::Update { .. } => Some(Event::Update),
                    MergeStepAction::Delete => Some(Event::Delete),
                    MergeStepAction::Nothing => None,
                };
                let all = [Event::Insert, Event::Update, Event::Delete];
                all.into_iter().filter(|event| steps.iter().any(|s| event_of(s) == Some(*event))).collect()
            }
        }
    }

    /// The triggers that an event runs, in their order.
    pub(super) fn firing(&self, timing: Timing, each_row: bool, event: Event) -> Vec<Arc<TriggerPlan>> {
        let fires = |plan: &&Arc<TriggerPlan>| {
            let trigger = &plan.trigger;
            let columns = &trigger.columns;
            trigger.timing == timing
                && trigger.each_row == each_row
                && trigger.events.contains(&event)
                && (event != Event::Update
                    || columns.is_empty()
                    || columns.iter().any(|it| self.updates(*it as usize - 1)))
        };
        self.modify.triggers.iter().filter(fires).cloned().collect()
    }

    /// Whether `UPDATE OF` a column of the current table fires. A generated column is updated with the columns that it reads,
    /// and as in PostgreSQL always by MERGE or if a BEFORE trigger could change those.
    fn updates(&self, column: usize) -> bool {
        let modify = self.modify;
        let may_change_row =
            |it: &Trigger| it.timing == Timing::Before && it.each_row && it.events.contains(&Event::Update);
        let generated = modify.generated.iter().position(|(at, _)| *at == column);
        self.sets_any(&[column])
            || generated.is_some_and(|at| {
                self.sets_any(&modify.generated_from[at])
                    || matches!(self.statement.action, ModifyAction::Merge { .. })
                    || modify.codec.table.triggers.iter().any(may_change_row)
            })
    }

    /// Whether the WHEN of a trigger is met.
    pub(super) async fn concerns(
        &mut self,
        plan: &TriggerPlan,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
    ) -> Result<bool> {
        let Some(condition) = &plan.condition else { return Ok(true) };
        let (catalog, role) = (self.eval.call.catalog, self.eval.call.session.role);
        plan.calls.iter().try_for_each(|function| require_execute(catalog, role, *function))?;
        let width = self.modify.codec.width();
        let row = |row: Option<&[Datum]>| row.map_or_else(|| vec![Datum::Null; width], <[_]>::to_vec);
        Box::pin(self.holds(condition, &[row(old), row(new)].concat())).await
    }

    async fn fire(
        &mut self,
        plan: &TriggerPlan,
        event: Event,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
    ) -> Result<Returned> {
        let codec = &self.modify.codec;
        let is_kept = |name: &String| {
            codec.table.column_named(name).is_some_and(|it| !self.updates(it.number as usize - 1))
        };
        let is_idle = event == Event::Update
            && super::builtin_trigger::text_columns(&plan.trigger)
                .is_some_and(|names| names.iter().all(is_kept));
        if is_idle || !self.concerns(plan, old, new).await? {
            return Ok(Returned::Record(record(codec, new.or(old))));
        }
        let variables = variables(&plan.trigger, codec, self.eval.call.catalog, event, old, new);
        run(plan, Variables { old_xmin: self.old_xmin, ..variables }, self.cx).await
    }

    /// A row of the table from the fields that a function gave back. It may return any record, so the values that differ from
    /// those `before` are assigned to their columns.
    fn row_of(&self, given: Vec<(Oid, Datum)>, before: &[Datum]) -> Result<Vec<Datum>> {
        let codec = &self.modify.codec;
        let wrong = |detail: String| {
            let message = "returned row structure does not match the structure of the triggering table";
            Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail))
        };
        let columns = codec.table.live_columns().count();
        if given.len() != columns {
            let given = given.len();
            return wrong(format!(
                "Number of returned columns ({given}) does not match expected column count ({columns})."
            ));
        }
        let mut row = vec![Datum::Null; codec.width()];
        for (number, (column, (ty, value))) in (1..).zip(codec.table.live_columns().zip(given)) {
            let at = column.number as usize - 1;
            let want = codec.column_type(at).oid;
            if ty != want {
                let names = Names { catalog: &self.plan.catalog, session: self.cx.info };
                let (ty, want) = (names.format_type(ty, -1), names.format_type(want, -1));
                return wrong(format!(
                    "Returned type {ty} does not match expected type {want} in column {number}."
                ));
            }
            row[at] = value;
            let is_constrained = column.ty.typmod >= 0 || column.ty.oid != want;
            if is_constrained && !is_identical(&[at], before, &row) {
                row[at] = constrain(&self.eval.call, column.ty, row[at].clone(), Coercion::Assignment)?;
            }
        }
        Ok(row)
    }
}

/// A row of a table as NEW or OLD; without one it is null, and its fields can still be referenced.
pub(super) fn record(codec: &TableCodec, row: Option<&[Datum]>) -> Record {
    let place = |c: &Column| c.number as usize - 1;
    let fields = codec.table.live_columns().map(|c| (c.name.clone(), codec.column_type(place(c))));
    let null = Record::null(row_type(codec.table.oid), fields.collect());
    match row {
        Some(row) => {
            let values = codec.table.live_columns().map(|c| row[place(c)].clone()).collect();
            Record { values, is_null: false, ..null }
        }
        None => null,
    }
}

/// What the function of a trigger finds.
pub(super) fn variables(
    trigger: &Trigger,
    codec: &TableCodec,
    catalog: &CatalogSnapshot,
    event: Event,
    old: Option<&[Datum]>,
    new: Option<&[Datum]>,
) -> Variables {
    let table = &codec.table;
    let mut variables = Variables::default();
    variables.add_record("new", record(codec, new));
    variables.add_record("old", record(codec, old));
    let schema = schema_name(catalog, table.schema);
    let event = match event {
        Event::Insert => "INSERT",
        Event::Update => "UPDATE",
        Event::Delete => "DELETE",
        Event::Truncate => "TRUNCATE",
    };
    let texts = [
        ("tg_name", trigger.name.as_str()),
        ("tg_when", trigger.timing.words()),
        ("tg_level", if trigger.each_row { "ROW" } else { "STATEMENT" }),
        ("tg_op", event),
        ("tg_relname", &table.name),
        ("tg_table_name", &table.name),
        ("tg_table_schema", &schema),
    ];
    for (name, value) in texts {
        variables.add(name, TypeRef::of(Oid::TEXT), Datum::text(value));
    }
    variables.add("tg_relid", TypeRef::of(Oid::OID), Datum::Oid(table.oid));
    let count = trigger.args.len() as i32;
    variables.add("tg_nargs", TypeRef::of(Oid::INT4), Datum::Int4(count));
    // The only arrays of PostgreSQL that begin at 0.
    let mut args = ArrayValue::of(Oid::TEXT, trigger.args.iter().map(Datum::text).collect());
    args.dims.iter_mut().for_each(|dim: &mut ArrayDim| dim.lower = 0);
    variables.add("tg_argv", TypeRef::of(Oid::TEXT_ARRAY), Datum::Array(Arc::new(args)));
    variables
}

/// Runs the triggers on TRUNCATE of a table.
pub async fn truncated(table: Oid, timing: Timing, cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let Some(descriptor) = catalog.table(table) else { return Ok(()) };
    let runs = |trigger: &Trigger| trigger.timing == timing && trigger.events.contains(&Event::Truncate);
    if !descriptor.triggers.iter().any(runs) {
        return Ok(());
    }
    let codec = TableCodec::of(&catalog, table)?;
    for plan in trigger_plans(&catalog, descriptor, cx.info.plan_settings().is_replica)? {
        if runs(&plan.trigger) {
            let variables = variables(&plan.trigger, &codec, &catalog, Event::Truncate, None, None);
            run(&plan, variables, cx).await?;
        }
    }
    Ok(())
}

/// Fires the pending triggers that are no longer deferred, or with `all` every one. Returns whether any fired.
pub(super) async fn run_waiting(cx: &mut ExecContext<'_>, all: bool) -> Result<bool> {
    let (mut remaining, mut ran) = (vec![], false);
    for waiting in cx.txn.constraints.triggers.take() {
        let constraint = waiting.plan.trigger.constraint.as_ref();
        let timing = constraint.map(|c| cx.txn.constraints.timing(c.oid, c.deferral));
        if !all && timing == Some(deferred::Timing::Deferred) {
            remaining.push(waiting);
            continue;
        }
        cx.cancel.check()?;
        let WaitingTrigger { plan, codec, event, old, old_xmin, new } = waiting;
        let catalog = cx.txn.catalog().shared().clone();
        let is_there = |table: &TableDescriptor| table.triggers.iter().any(|now| now.oid == plan.trigger.oid);
        if !catalog.table(codec.table.oid).is_some_and(is_there) {
            continue;
        }
        let variables = variables(&plan.trigger, &codec, &catalog, event, old.as_deref(), new.as_deref());
        run(&plan, Variables { old_xmin, ..variables }, cx).await?;
        ran = true;
    }
    let since = cx.txn.constraints.triggers.take();
    remaining.into_iter().chain(since).for_each(|waiting| cx.txn.constraints.triggers.push(waiting));
    Ok(ran)
}

/// Adds `xmin` and `tableoid` of OLD and NEW. A row that is not stored has the `xmin` 0.
fn add_system_columns(plan: &TriggerPlan, variables: &mut Variables, cx: &ExecContext<'_>) -> Result<()> {
    let rows = Vec::from_iter(variables.records.iter().map(|(name, row)| (*name, row.ty, row.is_null)));
    for (name, ty, is_null) in rows {
        let xmin = match name {
            "old" => variables.old_xmin.unwrap_or(0),
            _ if plan.reads_xmin && plan.trigger.timing == Timing::After => {
                shown_writer(txn::Writer::Own, cx.info)?
            }
            _ => 0,
        };
        let table = relation_of_row_type(ty).unwrap_or(Oid::NONE);
        for (column, ty, value) in [("xmin", Oid::XID, Oid(xmin)), ("tableoid", Oid::OID, table)] {
            let value = if is_null { Datum::Null } else { Datum::Oid(value) };
            variables.add(&system_field(name, column), TypeRef::of(ty), value);
        }
    }
    Ok(())
}

pub(super) async fn run(
    plan: &TriggerPlan,
    mut variables: Variables,
    cx: &mut ExecContext<'_>,
) -> Result<Returned> {
    if plan.trigger.function < Oid::FIRST_USER {
        return super::builtin_trigger::run(&plan.trigger, variables, cx);
    }
    if plan.reads_xmin || plan.reads_tableoid {
        add_system_columns(plan, &mut variables, cx)?;
    }
    let (may_end, since) = (std::mem::replace(&mut cx.txn.may_end, MayEnd::No), cx.now_if_measured());
    let table = since.and_then(|_| variables.values.iter().find(|(name, ..)| name == "tg_relid"));
    let table = if let Some((_, _, Datum::Oid(table))) = table { *table } else { Oid::NONE };
    let depth = cx.info.clone();
    let _inside = depth.trigger_depth.enter();
    let catalog = cx.txn.catalog().shared().clone();
    let run = async |cx: &mut ExecContext<'_>| cx.runner.run_trigger(plan, variables, cx).await;
    let returned = match catalog.function(plan.trigger.function) {
        Some(function) => cx.for_function(function, run).await,
        None => Err(SqlError::internal("trigger without its function")),
    };
    cx.txn.may_end = may_end;
    if let Some((since, instrument)) = since.zip(cx.instrument()) {
        instrument.add_trigger(&plan.trigger.name, table, since.elapsed());
    }
    returned
}
