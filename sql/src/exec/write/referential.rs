//! What a row's going, or the change of its key, does to the rows that refer to it: the actions of
//! foreign keys. They run when the statement has changed all its rows, as PostgreSQL's triggers do:
//! row by row, constraint by constraint in the order of their making, and what an action changes is
//! followed before the next one begins. The tasks stand on a stack of their own: chains of rows may be
//! longer than a thread's stack is deep.

use super::children::{has_children, keep_out_new, referring};
use super::key_side::{Leaf, Side, enter_referencing};
use super::key_value::assigned;
use super::modify::Change;
use super::trigger::Changed;
use super::{constraint, foreign_key};
use crate::catalog::{CatalogSnapshot, ReferentialAction as Action, TableDescriptor};
use crate::exec::access::deferred::keys::{Cause, Missing};
use crate::exec::access::deferred::packed::push_values;
use crate::exec::access::{Timing, lock_relation};
use crate::expr::{CallContext, Compiled, EvalContext, compile};
use crate::info::{Behalf, SessionInfo};
use crate::ir::Expr;
use crate::plan::{self, ForeignKeyPlan, ModifyPlan, PlanContext, TargetRows};
use crate::types::{Datum, TypeRef};
use crate::words::{TriggerEvent, TriggerTiming};
use crate::{Oid, Result, SqlError, SqlState};
use std::collections::HashMap;
use std::sync::Arc;
use txn::{LockObject, TableMode, WaitPolicy};

/// A row of a referenced table before and after; `None`: it went away.
type Replaced = (Vec<Datum>, Option<Vec<Datum>>);

/// One foreign key that points at one changed row.
pub(super) struct Task {
    reference: Arc<ForeignKeyPlan>,
    row: Arc<Replaced>,
}

/// What rows of a referencing table have to pass, and the session as the table's owner has it: he changes them.
#[derive(Clone)]
struct Rule {
    plan: Arc<ModifyPlan>,
    owner: Arc<SessionInfo>,
}

/// The tables whose rows actions have changed, compiled once per statement.
type Rules = HashMap<Oid, Rule>;

/// To the triggers of a referencing table, all that actions do to it by one event is one statement.
struct Cascade {
    plan: Arc<ModifyPlan>,
    event: TriggerEvent,
    changed: Vec<Changed>,
}

impl Change<'_, '_> {
    /// Keeps what a referenced row was, and became, for the statement's end.
    pub(super) fn left_behind(&mut self, old: &[Datum], new: Option<Vec<Datum>>) -> Result<()> {
        if !self.modify.referenced_by.is_empty() {
            let row = self.replaced(old, new)?;
            let task =
                |reference: &Arc<ForeignKeyPlan>| Task { reference: reference.clone(), row: row.clone() };
            self.referenced.extend(self.modify.referenced_by.iter().map(task));
        }
        Ok(())
    }

    /// The same for a row that has moved to another partition: it is gone for the keys that do not lead there too.
    pub(super) fn left_partition(&mut self, old: &[Datum], new: Option<Vec<Datum>>) -> Result<()> {
        let (modify, target, catalog) = (self.modify, &self.statement.codec.table, self.eval.call.catalog);
        let statement = self.statement;
        for reference in &modify.referenced_by {
            let referenced = reference.key.referenced_table;
            let is_above = |above: &TableDescriptor| above.oid == referenced;
            let follows = is_above(target) || catalog.partitioned_above(target).any(is_above);
            if !follows && referenced != modify.codec.table.oid {
                return Err(moves_below_key(catalog, referenced, target));
            }
            // An update is one of the target, which messages name.
            let of_target = statement.referenced_by.iter().find(|own| own.key.oid == reference.key.oid);
            let (reference, row) = match (of_target, &new) {
                (Some(own), Some(new)) => {
                    let [old, new] = [old, &new[..]].map(|row| self.written().as_named(row).into_owned());
                    (own, self.replaced(&old, Some(new))?)
                }
                _ => (reference, self.replaced(old, new.clone().filter(|_| follows))?),
            };
            self.referenced.push(Task { reference: reference.clone(), row });
        }
        Ok(())
    }

    fn replaced(&mut self, old: &[Datum], new: Option<Vec<Datum>>) -> Result<Arc<Replaced>> {
        self.held.add(&self.cx.node.engine, old)?;
        self.held.add(&self.cx.node.engine, new.as_deref().unwrap_or_default())?;
        Ok(Arc::new((old.to_vec(), new)))
    }

    /// Carries out the actions of the foreign keys that point at changed rows, then asks again for the
    /// keys whose rows were not there when the rows that refer to them were written.
    pub(super) async fn settle(&mut self) -> Result<()> {
        let mut tasks = std::mem::take(&mut self.referenced);
        tasks.reverse();
        let (mut rules, mut cascades) = (Rules::new(), vec![]);
        while let Some(task) = tasks.pop() {
            Box::pin(self.act(&task, &mut rules, &mut tasks, &mut cascades)).await?;
        }
        for Cascade { plan, event, changed } in cascades {
            let is_own = self.is_own_event(plan.codec.table.oid, event);
            let mut heard = Change::new(self.plan, &plan, self.eval, self.cx);
            heard.after = changed;
            heard.after_rows().await?;
            if !is_own {
                heard.triggers_of_event(TriggerTiming::After, event).await?;
            }
        }
        for missing in std::mem::take(&mut self.missing) {
            Box::pin(foreign_key::settle(&missing, &self.eval, self.cx)).await?;
        }
        self.check_deferrable().await
    }

    async fn act(
        &mut self,
        task: &Task,
        rules: &mut Rules,
        tasks: &mut Vec<Task>,
        cascades: &mut Vec<Cascade>,
    ) -> Result<()> {
        let (reference, (old, new)) = (&task.reference, &*task.row);
        let key: Vec<Datum> = reference.parent_columns.iter().map(|c| old[*c].clone()).collect();
        let stays = new.as_ref().is_some_and(|new| is_identical(&reference.parent_columns, old, new));
        if stays || key.iter().any(Datum::is_null) {
            return Ok(());
        }
        let action = if new.is_some() { reference.key.on_update } else { reference.key.on_delete };
        match action {
            Action::NoAction => {
                let missing = Missing { reference: reference.clone(), key, cause: Cause::Referenced };
                match self.cx.txn.constraints.timing(reference.key.oid, reference.key.deferral()) {
                    Timing::Deferred => self.cx.txn.constraints.wait(&self.cx.node.engine, &missing),
                    Timing::Immediate => foreign_key::settle(&missing, &self.eval, self.cx).await,
                }
            }
            Action::Restrict => {
                let key: Vec<&Datum> = key.iter().collect();
                if has_children(reference, &key, self.cx).await? {
                    return Err(foreign_key::still_referenced(reference, &self.eval, &key));
                }
                Ok(())
            }
            Action::Cascade | Action::SetNull | Action::SetDefault => {
                self.change_referring(task, &key, rules, tasks, cascades).await?;
                if action == Action::SetDefault {
                    // The default may be the very key that went away.
                    let cause = Cause::Referenced;
                    self.missing.push(Missing { reference: reference.clone(), key, cause });
                }
                Ok(())
            }
        }
    }

    /// Deletes or changes the rows that refer to a key, in the referencing table or in each of its leaves.
    async fn change_referring(
        &mut self,
        task: &Task,
        key: &[Datum],
        rules: &mut Rules,
        tasks: &mut Vec<Task>,
        cascades: &mut Vec<Cascade>,
    ) -> Result<()> {
        let (reference, named) = (&*task.reference, &task.reference.child.table);
        let leaves = match named.partitioned {
            Some(_) => enter_referencing(reference, &key.iter().collect::<Vec<_>>(), self.cx).await?,
            None => vec![],
        };
        let rule = self.rule(named, rules).await?;
        let set = self.new_values(task, &rule.owner)?;
        let event = if set.is_some() { TriggerEvent::Update } else { TriggerEvent::Delete };
        let cascade = self.cascade(&rule, event, cascades).await?;
        let (replaced, changed) =
            self.change_children(reference, (&rule, &leaves), key, set.as_deref()).await?;
        cascade.map_or(&mut self.after, |at| &mut cascades[at].changed).extend(changed);
        tasks.extend(replaced.into_iter().rev());
        Ok(())
    }

    /// What an action gives to columns of the referencing table; `None`: it deletes the rows.
    fn new_values(&self, task: &Task, owner: &Arc<SessionInfo>) -> Result<Option<Vec<(usize, Compiled)>>> {
        let (reference, key) = (&*task.reference, &task.reference.key);
        let (action, some) = match &task.row.1 {
            Some(new) if key.on_update == Action::Cascade => return new_key(reference, new).map(Some),
            None if key.on_delete == Action::Cascade => return Ok(None),
            Some(_) => (key.on_update, &[][..]),
            None => (key.on_delete, &key.set_columns[..]),
        };
        let mut set = self.emptied(reference, action, owner)?;
        set.retain(|(column, _)| some.is_empty() || some.contains(&(*column as i16 + 1)));
        Ok(Some(set))
    }

    /// Whether this very statement runs a table's statement triggers for an event.
    fn is_own_event(&self, table: Oid, event: TriggerEvent) -> bool {
        table == self.modify.codec.table.oid && self.statement_events().contains(&event)
    }

    /// The place of the cascade that an action belongs to; a new one runs its BEFORE triggers. `None`: it is part of this
    /// very statement, whose own rows its triggers of statements see too.
    async fn cascade(
        &mut self,
        rule: &Rule,
        event: TriggerEvent,
        all: &mut Vec<Cascade>,
    ) -> Result<Option<usize>> {
        let table = rule.plan.codec.table.oid;
        let has_statement_triggers = rule.plan.triggers.iter().any(|plan| !plan.trigger.each_row);
        // Updated rows stay apart: `UPDATE OF` would go by the columns that the statement sets.
        let is_own = self.is_own_event(table, event);
        if has_statement_triggers && is_own && event == TriggerEvent::Delete {
            return Ok(None);
        }
        if let Some(known) = all.iter().position(|it| (it.plan.codec.table.oid, it.event) == (table, event)) {
            all[known].plan = rule.plan.clone();
            return Ok(Some(known));
        }
        if !is_own {
            let mut cx = self.cx.with_info(&rule.owner);
            Change::new(self.plan, &rule.plan, self.eval, &mut cx)
                .triggers_of_event(TriggerTiming::Before, event)
                .await?;
        }
        all.push(Cascade { plan: rule.plan.clone(), event, changed: vec![] });
        Ok(Some(all.len() - 1))
    }

    /// The rule of a referencing table, whose descriptor is held from now on.
    async fn rule(&mut self, child: &TableDescriptor, rules: &mut Rules) -> Result<Rule> {
        let table = child.oid;
        // The partitions are those that have just been looked for.
        let catalog =
            child.partitioned.as_ref().map_or(&self.plan.catalog, |_| self.cx.txn.catalog().shared());
        let fits =
            |rule: &&Rule| rule.plan.family.as_ref().is_none_or(|it| it.catalog.version == catalog.version);
        if let Some(rule) = rules.get(&table).filter(fits) {
            return Ok(rule.clone());
        }
        let catalog = catalog.clone();
        let owner = self.cx.info.acting_as(&catalog, child.owner, Behalf::Owner);
        let cx = PlanContext { catalog, info: Arc::new(owner) };
        let rule = Rule { plan: Arc::new(plan::plan_referential(&cx, table)?), owner: cx.info };
        // As any change of the table: who must know all of its writers finds this one.
        let object = LockObject::Table { database: child.database.0, table: table.0 };
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout };
        lock_relation(self.cx, &child.name, object, TableMode::RowExclusive, wait).await?;
        constraint::pin_schema(self.plan, &rule.plan, self.cx).await?;
        rules.insert(table, rule.clone());
        Ok(rule)
    }

    /// NULL or the defaults for the key's columns.
    fn emptied(
        &self,
        reference: &ForeignKeyPlan,
        action: Action,
        owner: &Arc<SessionInfo>,
    ) -> Result<Vec<(usize, Compiled)>> {
        let cx = PlanContext { catalog: self.plan.catalog.clone(), info: owner.clone() };
        let emptied = |column: &usize| {
            let value = match action {
                Action::SetDefault => plan::default_of(&cx, reference.child.table.oid, *column)?,
                _ => constant(Datum::Null, reference.child.column_type(*column))?,
            };
            Ok((*column, value))
        };
        reference.child_columns.iter().map(emptied).collect()
    }

    /// Deletes the rows that refer to a key, or sets some of their columns; the changed rows. The table's owner does it, and
    /// who runs the statement hears of it: AFTER triggers run for him.
    async fn change_children(
        &mut self,
        reference: &ForeignKeyPlan,
        (rule, leaves): (&Rule, &[Oid]),
        key: &[Datum],
        set: Option<&[(usize, Compiled)]>,
    ) -> Result<(Vec<Task>, Vec<Changed>)> {
        let catalog = rule.plan.family.as_ref().map_or(&self.plan.catalog, |family| &family.catalog);
        let call = CallContext::new(&rule.owner, catalog);
        let mut cx = self.cx.with_info(&rule.owner);
        let mut change = Change::new(self.plan, &rule.plan, EvalContext { call, ..self.eval }, &mut cx);
        change.sees_latest = true;
        std::mem::swap(&mut change.held, &mut self.held);
        if rule.plan.family.is_none() {
            change.change_side(reference.referencing(), key, set).await?;
        } else {
            for &table in leaves {
                let leaf = Leaf::new(change.eval.call.catalog, reference.referencing(), table)?;
                change.enter_table(table).await?;
                Box::pin(change.change_side(leaf.side(), key, set)).await?;
            }
        }
        let Change { referenced, missing, after, held, .. } = change;
        self.missing.extend(missing);
        self.held = held;
        Ok((referenced, after))
    }

    /// The same in the table in hand, which stores rows.
    async fn change_side(
        &mut self,
        side: Side<'_>,
        key: &[Datum],
        set: Option<&[(usize, Compiled)]>,
    ) -> Result<()> {
        let Some(read) = referring(side, key, self.eval.call.catalog)? else { return Ok(()) };
        keep_out_new(side, key, self.cx)?;
        match set {
            None => self.delete(&TargetRows::Table(read)).await,
            Some(set) => self.update(&TargetRows::Table(read), set, &[]).await,
        }
    }
}

/// A key to a partitioned table between the target and the partition cannot tell an update from a deletion.
fn moves_below_key(catalog: &CatalogSnapshot, referenced: Oid, target: &TableDescriptor) -> SqlError {
    let name = catalog.table(referenced).map_or("", |table| &table.name);
    let message = "cannot move tuple across partitions when a non-root ancestor of the source partition is directly referenced in a foreign key";
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_detail(format!(
            "A foreign key points to ancestor \"{name}\" but not the root ancestor \"{}\".",
            target.name
        ))
        .with_hint(format!("Consider defining the foreign key on table \"{}\".", target.name))
}

/// Whether a key is written as it was. One that is equal, and no more, has changed: 1.5 to 1.50.
fn is_identical(columns: &[usize], old: &[Datum], new: &[Datum]) -> bool {
    let packed = |row: &[Datum]| {
        let mut bytes = vec![];
        push_values(&columns.iter().map(|at| &row[*at]).collect::<Vec<_>>(), &mut bytes);
        bytes
    };
    packed(old) == packed(new)
}

fn new_key(reference: &ForeignKeyPlan, new: &[Datum]) -> Result<Vec<(usize, Compiled)>> {
    let pairs = reference.child_columns.iter().zip(&reference.parent_columns);
    pairs
        .map(|(child, parent)| {
            let ty = reference.child.column_type(*child);
            let value = assigned(&new[*parent], ty.oid).ok_or_else(|| {
                let name = crate::types::format_type(ty.oid, -1);
                SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{name} out of range"))
            })?;
            Ok((*child, constant(value, ty)?))
        })
        .collect()
}

fn constant(value: Datum, ty: TypeRef) -> Result<Compiled> {
    compile(&Expr::constant(value, ty), &|_| None)
}
