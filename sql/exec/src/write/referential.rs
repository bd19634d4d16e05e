//! Referential actions: the effect of deleting a row, or changing its key, on the rows that reference it. Each is an event of
//! the statement's queue (`after`), and runs as an UPDATE or DELETE of the referencing table whose own events join that queue.

use super::after::Firing;
use super::children::{has_children, keep_out_new, referring};
use super::key_side::{Leaf, Side, enter_referencing};
use super::modify::ModifyExecutor;
use super::{constraint, foreign_key};
use sql_bind::bind::bind_assignment;
use sql_catalog::catalog::RuleDescriptor;
use sql_catalog::catalog::{CatalogSnapshot, Column, ReferentialAction as Action, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind, rewrite};
use sql_catalog::privilege::disclosure::Source;
use sql_plan::expr::{CallContext, Compiled, EvalContext, compile};
use sql_plan::plan::{self, ForeignKeyPlan, ModifyPlan, PlanContext, RowExprs, TargetRows};
use sql_runtime::access::deferred::keys::{Cause, Missing};
use sql_runtime::access::deferred::packed::push_values;
use sql_runtime::access::lock_relation;
use sql_state::info::{SecurityContext, SessionInfo};
use sql_syntax::words::TriggerEvent;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::HashMap;
use std::sync::Arc;
use txn::{LockObject, TableMode, WaitPolicy};

/// The referenced key of one foreign key in one changed row, in the constraint's order.
pub(super) struct KeyChange {
    reference: Arc<ForeignKeyPlan>,
    pub(super) old: Vec<Datum>,
    /// `None`: the row was deleted.
    pub(super) new: Option<Vec<Datum>>,
}

impl KeyChange {
    /// From a row before and after; `None`: no referencing row is concerned.
    pub(super) fn of(
        reference: &Arc<ForeignKeyPlan>,
        old: &[Datum],
        new: Option<&[Datum]>,
    ) -> Option<KeyChange> {
        let columns = &reference.parent_columns;
        let side = Side::referenced(reference);
        if columns.iter().enumerate().any(|(at, c)| old[*c].is_null() || side.loses_padding(at, &old[*c]))
            || new.is_some_and(|new| is_identical(columns, old, new))
        {
            return None;
        }
        let key = |row: &[Datum]| columns.iter().map(|at| row[*at].clone()).collect();
        Some(KeyChange { reference: reference.clone(), old: key(old), new: new.map(key) })
    }
}

/// The columns that an action sets, and their values.
type Assignments = (Vec<usize>, RowExprs);

/// The constraints of a referencing table, and the session state of its owner, in whose name the action runs.
#[derive(Clone)]
pub(super) struct Rule {
    plan: Arc<ModifyPlan>,
    owner: Arc<SessionInfo>,
}

/// The tables whose rows actions have changed, compiled once per statement.
pub(super) type Rules = HashMap<Oid, Rule>;

impl ModifyExecutor<'_, '_> {
    /// The foreign keys to the current partition itself: a row that moves to another one is deleted for them.
    pub(super) fn keys_to_partition(&self) -> Result<Vec<Arc<ForeignKeyPlan>>> {
        let (target, catalog) = (&self.statement.codec.table, self.eval.call.catalog);
        let mut keys = vec![];
        for reference in &self.modify.referenced_by {
            let referenced = reference.key.referenced_table;
            let is_above = |above: &TableDescriptor| above.oid == referenced;
            if referenced == self.modify.codec.table.oid {
                keys.push(reference.clone());
            } else if !is_above(target) && !catalog.partitioned_above(target).any(is_above) {
                return Err(moves_below_key(catalog, referenced, target));
            }
        }
        Ok(keys)
    }

    /// Queues the actions of the other foreign keys for such a row, which is updated for them.
    pub(super) fn left_partition(&mut self, old: &[Datum], new: Option<&[Datum]>) -> Result<()> {
        let (modify, statement) = (self.modify, self.statement);
        for reference in
            modify.referenced_by.iter().filter(|it| it.key.referenced_table != modify.codec.table.oid)
        {
            // An update is one of the target, which messages name.
            let of_target = statement.referenced_by.iter().find(|own| own.key.oid == reference.key.oid);
            match of_target.zip(new) {
                Some((own, new)) => {
                    let [old, new] = [old, new].map(|row| self.written().as_named(row));
                    self.queue_action(own, &old, Some(&new))?;
                }
                None => self.queue_action(reference, old, new)?,
            }
        }
        Ok(())
    }

    /// Deletes the rows that refer to a key, or sets some of their columns, in the table or in each of its `leaves`.
    async fn change_children(
        &mut self,
        changed: &KeyChange,
        leaves: &[Oid],
        set: Option<&Assignments>,
    ) -> Result<()> {
        let side = Side::referencing(&changed.reference);
        self.begin_commands().await?;
        if self.statement.partition_tree.is_none() {
            self.change_side(side, &changed.old, set).await?;
        }
        for &table in leaves {
            let leaf = Leaf::new(self.eval.call.catalog, side, table)?;
            self.enter_table(table).await?;
            Box::pin(self.change_side(leaf.side(), &changed.old, set)).await?;
        }
        self.end_commands().await
    }

    /// The same in the current table, which stores rows. The parameters are the key's values there, if it can have them.
    async fn change_side(&mut self, side: Side<'_>, key: &[Datum], set: Option<&Assignments>) -> Result<()> {
        if self.eval.params.is_empty() {
            return Ok(());
        }
        let read = referring(side, self.eval.params, self.eval.call.catalog)?;
        keep_out_new(side, key, self.cx).await?;
        match set {
            None => self.delete(&TargetRows::Table(read)).await,
            Some((columns, values)) => self.update(&TargetRows::Table(read), columns, values).await,
        }
    }
}

impl Firing<'_, '_> {
    /// Carries out the action of a foreign key.
    pub(super) async fn act(&mut self, changed: KeyChange) -> Result<()> {
        let key = &changed.reference.key;
        let action = if changed.new.is_some() { key.on_update } else { key.on_delete };
        if matches!(action, Action::Cascade | Action::SetNull | Action::SetDefault) {
            self.change_referring(&changed).await?;
        }
        let missing = Missing { reference: changed.reference, key: changed.old, cause: Cause::Referenced };
        match action {
            Action::NoAction => self.check_key(&missing).await,
            Action::Restrict => {
                let key: Vec<&Datum> = missing.key.iter().collect();
                if has_children(&missing.reference, &key, self.cx).await? {
                    return Err(foreign_key::still_referenced(&missing.reference, action, &self.eval, &key));
                }
                Ok(())
            }
            // The default may be the very key that went away.
            Action::SetDefault => foreign_key::settle(&missing, &self.eval, self.cx).await,
            Action::Cascade | Action::SetNull => Ok(()),
        }
    }

    /// Runs the UPDATE or DELETE of an action as the table's owner. Its AFTER triggers run as the statement's role.
    async fn change_referring(&mut self, changed: &KeyChange) -> Result<()> {
        let (reference, named) = (&*changed.reference, &changed.reference.child.table);
        let leaves = match named.partitioned {
            Some(_) => enter_referencing(reference, &changed.old.iter().collect::<Vec<_>>(), self.cx).await?,
            None => vec![],
        };
        let rule = self.rule(named).await?;
        let set = self.new_values(changed, &rule.owner)?.map(|set| {
            let (columns, values): (Vec<_>, Vec<_>) = set.into_iter().unzip();
            (columns, RowExprs::Compiled(values))
        });
        let catalog = rule
            .plan
            .partition_tree
            .as_ref()
            .map_or(&self.plan.catalog, |partition_tree| &partition_tree.catalog);
        let params = Side::referencing(reference).values(&changed.old).unwrap_or_default();
        let eval = EvalContext { call: CallContext::new(&rule.owner, catalog), params: &params };
        let viewer = self.cx.info.viewer(catalog);
        let mut cx = self.cx.with_info(&rule.owner);
        // As a statement of its own, it may change rows that the statement or another action has changed.
        let outer = cx.txn.outer_statement();
        // Its rows are read as `keep_out_new` finds them; only its triggers read at its snapshot.
        match rule.plan.takes_rows_singly() {
            true => cx.txn.start_fresh_statement(cx.node).await?,
            false => cx.txn.start_statement(),
        }
        let mut change = ModifyExecutor::new(self.plan, &rule.plan, eval, &mut cx, self.queue);
        change.sees_latest = true;
        change.action_sets = set.as_ref().map(|(columns, _)| &columns[..]);
        let done = change.change_children(changed, &leaves, set.as_ref()).await;
        change.cx.txn.resume(outer);
        let event = if set.is_some() { TriggerEvent::Update } else { TriggerEvent::Delete };
        let fires = |rule: &RuleDescriptor| rule.fires_on(event, change.cx.info.plan_settings().is_replica);
        if change.affected > 0 && catalog.rules_of(named.oid).any(fires) {
            return Err(SqlError::not_built(format!(
                "the action of a foreign key on \"{}\", which has a rule,",
                named.name
            )));
        }
        // The detail of a violation was written for the owner, and the statement's role gets it.
        done.map_err(|error| match error.fields().table.is_none() || viewer.may_see(Source::Table(named)) {
            true => error,
            false => error.without_detail(),
        })
    }

    /// What an action gives to columns of the referencing table; `None`: it deletes the rows.
    fn new_values(
        &self,
        changed: &KeyChange,
        owner: &Arc<SessionInfo>,
    ) -> Result<Option<Vec<(usize, Compiled)>>> {
        let (reference, key) = (&*changed.reference, &changed.reference.key);
        let (action, some) = match &changed.new {
            Some(new) if key.on_update == Action::Cascade => {
                return self.new_key(reference, new, owner).map(Some);
            }
            None if key.on_delete == Action::Cascade => return Ok(None),
            Some(_) => (key.on_update, &[][..]),
            None => (key.on_delete, &key.set_columns[..]),
        };
        let mut set = self.emptied(reference, action, owner)?;
        set.retain(|(column, _)| some.is_empty() || some.contains(&(*column as i16 + 1)));
        Ok(Some(set))
    }

    /// The rule of a referencing table, whose descriptor is held from now on.
    async fn rule(&mut self, child: &TableDescriptor) -> Result<Rule> {
        let table = child.oid;
        // The partitions are those that have just been looked for.
        let catalog =
            child.partitioned.as_ref().map_or(&self.plan.catalog, |_| self.cx.txn.catalog().shared());
        let fits = |rule: &&Rule| {
            rule.plan.partition_tree.as_ref().is_none_or(|it| it.catalog.version == catalog.version)
        };
        if let Some(rule) = self.rules.get(&table).filter(fits) {
            return Ok(rule.clone());
        }
        let catalog = catalog.clone();
        let owner = self.cx.info.acting_as(&catalog, child.owner, SecurityContext::Owner);
        let cx = PlanContext { catalog, info: Arc::new(owner) };
        let rule = Rule { plan: Arc::new(plan::plan_referential(&cx, table)?), owner: cx.info };
        // As any change of the table: DDL that waits for all of its writers finds this one.
        let object = LockObject::Table { database: child.database.0, table: table.0 };
        let wait = WaitPolicy::Wait { timeout: self.cx.info.lock_timeout() };
        lock_relation(self.cx, &child.name, object, TableMode::RowExclusive, wait).await?;
        // Its changed rows are looked for in these.
        for table in rule.plan.referenced_by.iter().map(|link| &link.child.table) {
            let object = LockObject::Table { database: table.database.0, table: table.oid.0 };
            if !self.cx.txn.open(self.cx.node).try_lock_table(object, TableMode::RowShare) {
                lock_relation(self.cx, &table.name, object, TableMode::RowShare, wait).await?;
            }
        }
        constraint::pin_schema(self.plan, &rule.plan, self.cx).await?;
        self.rules.insert(table, rule.clone());
        Ok(rule)
    }

    /// Returns the assignments of ON UPDATE CASCADE.
    fn new_key(
        &self,
        reference: &ForeignKeyPlan,
        new: &[Datum],
        owner: &SessionInfo,
    ) -> Result<Vec<(usize, Compiled)>> {
        let mut set = vec![];
        for ((child, parent), value) in reference.child_columns.iter().zip(&reference.parent_columns).zip(new)
        {
            let (from, column) =
                (reference.parent.column_type(*parent), &reference.child.table.columns[*child]);
            set.push((*child, self.assignment(value.clone(), from, column, owner)?));
        }
        Ok(set)
    }

    /// Compiles the cast of a value to a column as UPDATE does, with the column's length, scale and domain.
    fn assignment(
        &self,
        value: Datum,
        from: TypeRef,
        column: &Column,
        owner: &SessionInfo,
    ) -> Result<Compiled> {
        let mut cast = bind_assignment(&self.plan.catalog, owner, from.oid, column.ty)?.ok_or_else(|| {
            let message = format!("the referenced key cannot be assigned to column \"{}\"", column.name);
            SqlError::new(SqlState::DATATYPE_MISMATCH, message)
        })?;
        let value = Expr::constant(value, from);
        rewrite::replace(
            &mut cast,
            &mut |e| Ok(matches!(e.kind, ExprKind::Param(_)).then(|| value.clone())),
        )?;
        compile(&cast, &|_| None)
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
                _ => self.assignment(
                    Datum::Null,
                    reference.child.column_type(*column),
                    &reference.child.table.columns[*column],
                    owner,
                )?,
            };
            Ok((*column, value))
        };
        reference.child_columns.iter().map(emptied).collect()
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
pub(super) fn is_identical(columns: &[usize], old: &[Datum], new: &[Datum]) -> bool {
    let packed = |row: &[Datum]| {
        let mut bytes = vec![];
        push_values(&columns.iter().map(|at| &row[*at]).collect::<Vec<_>>(), &mut bytes);
        bytes
    };
    packed(old) == packed(new)
}
