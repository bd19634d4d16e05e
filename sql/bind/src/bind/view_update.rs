//! Modifications through views. The statement is bound over the view's own columns, and then rewritten over the
//! base relation, repeatedly, until the target is a table or a view with an INSTEAD OF trigger.

use super::assign::reject_update;
use super::body::bind_calling_text;
use super::conflict::Inference;
use super::security::{both, guarded, restrict_target, with_privileges_of};
use super::updatable::{Command, Layer, TARGET, substitute, target_column};
use super::written::Change;
use super::{BindContext, Binder, ParamTypes};
use sql_catalog::catalog::{CheckOption, Column, Descriptor, TableDescriptor, ViewDescriptor};
use sql_catalog::ir::{
    CheckedRow, ConflictAction, Expr, ExprKind, FromIndex, FromKind, GivenSlot, InsertSource, MergeAction,
    Modify, ModifyKind, OnConflict, RowCheck, TABLE_OID, Target, TargetUse, rewrite,
};
use sql_catalog::privilege::need::target_use;
use sql_syntax::words::{Privileges, TriggerEvent};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The range of an INSERT that ON CONFLICT knows as `excluded`.
const EXCLUDED: FromIndex = FromIndex(1);

impl Binder<'_> {
    /// Rewrites a modification of a view into one of its base relation; `false`: the target stays.
    pub(super) fn through_view(&mut self, change: &mut Change) -> Result<bool> {
        let descriptor = change.modify.table.clone();
        let Descriptor::View(view) = &*descriptor else { return Ok(false) };
        if change.modify.current_of.is_some() {
            let message = "WHERE CURRENT OF on a view is not implemented";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        self.note_use(change);
        let modify = &mut change.modify;
        let events = events_of(modify);
        if events.iter().all(|event| view.has_instead_of(*event)) {
            self.stop_at(modify, view, &descriptor)?;
            return Ok(false);
        }
        let layer = self.layer(view, &descriptor, command_of(modify).0)?;
        if events.iter().any(|event| view.has_instead_of(*event)) {
            let message = format!("cannot merge into view \"{}\"", view.name);
            let detail =
                "MERGE is not supported for views with INSTEAD OF triggers for some actions but not all.";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        each_action(&mut modify.kind, |kind| self.fill_view_defaults(kind, view))?;
        self.descend(modify, view, &layer, change.inference.as_mut())?;
        let is_checked = change.cascades || view.check_option().is_some();
        change.cascades |= view.check_option() == Some(CheckOption::Cascaded);
        if let Some(filter) = layer.filter {
            keep_to(modify, view, filter, is_checked);
        }
        change.view = Some(descriptor);
        Ok(true)
    }

    /// Settles what the statement requires of the relation that it names, before anything is added to it.
    pub(super) fn note_use(&self, Change { modify, inference, .. }: &mut Change) {
        if !modify.uses.is_empty() {
            return;
        }
        let mut used = target_use(self.catalog, self.role, modify);
        if let Some(Inference { keys, condition }) = &*inference {
            used.privileges = used.privileges.with(Privileges::SELECT);
            keys.iter().chain(condition).for_each(|e| e.walk(&mut |e| used.read.extend(target_column(e, 0))));
        }
        modify.uses.push(used);
    }

    /// The view stays the target: the rows to change are those that it shows.
    fn stop_at(
        &mut self,
        modify: &mut Modify,
        view: &ViewDescriptor,
        descriptor: &Arc<Descriptor>,
    ) -> Result<()> {
        modify.query.ranges[0].kind = match modify.kind {
            ModifyKind::Insert { .. } => FromKind::Given(GivenSlot::Target),
            _ => self.view("", view, descriptor)?.0,
        };
        let (ModifyKind::Merge(_), Some(filter)) = (&modify.kind, &mut modify.query.filter) else {
            return Ok(());
        };
        // `restrict_target` recognizes a row of the target by `tableoid`, which a view lacks.
        rewrite::replace(filter, &mut |e| match &e.kind {
            ExprKind::IsNull { arg, negated } if target_column(arg, 0) == Some(TABLE_OID) => {
                let row = Expr::column(TARGET, 0, TypeRef::of(Oid::RECORD));
                Ok(Some(Expr::new(row.null_row_test(*negated), e.ty)))
            }
            _ => Ok(None),
        })
    }

    fn layer(
        &mut self,
        view: &ViewDescriptor,
        descriptor: &Arc<Descriptor>,
        command: Command,
    ) -> Result<Layer> {
        let mut layer = Layer::of(self.view_query(view)?)?.map_err(|why| why.error(&view.name, command))?;
        if let Some(why) = layer.unwritable().filter(|_| command != Command::Delete) {
            return Err(why.error(&view.name, command));
        }
        layer
            .columns
            .iter_mut()
            .chain(&mut layer.filter)
            .try_for_each(|e| with_privileges_of(e, descriptor))?;
        Ok(layer)
    }

    /// The default of a column, else of its domain.
    pub(super) fn declared_default(&self, column: &Column) -> Result<Option<Expr>> {
        let of_domain = || self.catalog.domain(column.ty.oid)?.default.as_ref();
        column
            .default
            .as_ref()
            .or_else(of_domain)
            .map(|text| self.column_expression(text, None, column))
            .transpose()
    }

    /// A stored expression that gives a column its value.
    pub(super) fn column_expression(
        &self,
        text: &str,
        table: Option<&TableDescriptor>,
        column: &Column,
    ) -> Result<Expr> {
        let (catalog, search_path, session) = (self.catalog, self.search_path, self.session);
        let mut cx = BindContext { catalog, search_path, session, params: &mut ParamTypes::default() };
        bind_calling_text(&mut cx, text, table, column.ty)
    }

    /// The view's defaults override those of its base relation. SET knows only the view's: without one, DEFAULT is null.
    fn fill_view_defaults(&self, kind: &mut ModifyKind, view: &ViewDescriptor) -> Result<()> {
        for (number, value) in set_of(kind).iter_mut().filter(|(_, value)| is_default(value)) {
            let column = column_of(&view.columns, *number)?;
            *value = self.declared_default(column)?.unwrap_or_else(|| Expr::constant(Datum::Null, column.ty));
        }
        let ModifyKind::Insert { columns, source, .. } = kind else { return Ok(()) };
        for column in &view.columns {
            let Some(default) = self.declared_default(column)? else { continue };
            match (columns.iter().position(|number| *number == column.number), &mut *source) {
                (Some(at), InsertSource::Values(rows)) => {
                    let values = rows.iter_mut().filter_map(|row| row.get_mut(at));
                    values.filter(|value| is_default(value)).for_each(|value| value.clone_from(&default));
                }
                (Some(_), _) => {}
                (None, source) => {
                    columns.push(column.number);
                    add_value(source, default)?;
                }
            }
        }
        Ok(())
    }

    /// Rewrites the modification of a view to target its base relation.
    fn descend(
        &mut self,
        modify: &mut Modify,
        view: &ViewDescriptor,
        layer: &Layer,
        inference: Option<&mut Inference>,
    ) -> Result<()> {
        each_action(&mut modify.kind, |kind| reject_computed(kind, view, layer))?;
        let base = layer.base.as_table().ok_or_else(|| SqlError::internal("a view of no relation"))?;
        let is_insert = matches!(modify.kind, ModifyKind::Insert { .. });
        let mut change = |e: &mut Expr, depth: u16| -> Result<()> {
            let ExprKind::Column(column) = e.kind else { return Ok(()) };
            let range = if is_insert && column.range == EXCLUDED { EXCLUDED } else { TARGET };
            substitute(e, depth, range, &layer.columns)?;
            self.budget.add_copies(e, 1)
        };
        change_exprs(modify, &mut change)?;
        for e in inference.into_iter().flat_map(|it| it.keys.iter_mut().chain(&mut it.condition)) {
            rewrite::expr(e, 0, &mut change)?;
        }
        each_action(&mut modify.kind, |kind| self.assign_beneath(kind, view, layer, &base))?;
        let own = if is_insert { modify.query.ranges.len() } else { 1 };
        for range in &mut modify.query.ranges[..own] {
            range.columns = self.table_columns("", &base);
            range.kind = match layer.is_partition_tree && !is_insert {
                true => FromKind::PartitionTree(layer.base.clone()),
                false => FromKind::Table(layer.base.clone()),
            };
        }
        modify.query.ranges[0].alias.clone_from(&base.name);
        modify.table = layer.base.clone();
        let beneath = modify.uses.last().map(|above| {
            let mapped =
                |columns: &BTreeSet<i16>| columns.iter().filter_map(|n| layer.beneath(*n).ok()).collect();
            TargetUse {
                relation: layer.base.clone(),
                role: view.acts_as(self.session.role),
                privileges: above.privileges,
                read: layer.read.clone(),
                inserted: mapped(&above.inserted),
                updated: mapped(&above.updated),
            }
        });
        modify.uses.extend(beneath);
        Ok(())
    }

    /// Coerces the values to the base columns, which may be stricter: a view's column has no domain.
    fn assign_beneath(
        &mut self,
        kind: &mut ModifyKind,
        view: &ViewDescriptor,
        layer: &Layer,
        base: &TableDescriptor,
    ) -> Result<()> {
        let mut taken = BTreeSet::new();
        for (number, value) in set_of(kind) {
            let (own, column) = (column_of(&view.columns, *number)?, take(layer, base, *number, &mut taken)?);
            reject_update(column)?;
            self.fit(value, own, column)?;
            *number = column.number;
        }
        let ModifyKind::Insert { columns, source, overriding, .. } = kind else { return Ok(()) };
        taken.clear();
        for (at, number) in columns.iter_mut().enumerate() {
            let (own, column) = (column_of(&view.columns, *number)?, take(layer, base, *number, &mut taken)?);
            let values: Vec<&mut Expr> = match &mut *source {
                InsertSource::DefaultValues => vec![],
                InsertSource::Values(rows) => rows.iter_mut().filter_map(|row| row.get_mut(at)).collect(),
                InsertSource::Query(query) => {
                    query.targets.get_mut(at).map(|t| &mut t.expr).into_iter().collect()
                }
            };
            values.into_iter().try_for_each(|value| self.fit(value, own, column))?;
            *number = column.number;
        }
        self.check_generated(base, columns, source, *overriding)
    }

    fn fit(&mut self, value: &mut Expr, own: &Column, beneath: &Column) -> Result<()> {
        if own.ty.oid != beneath.ty.oid && !is_default(value) {
            *value = self.assign(value.clone(), beneath.ty, Some(&beneath.name))?;
        }
        Ok(())
    }
}

pub(super) fn command_of(modify: &Modify) -> (Command, TriggerEvent) {
    match modify.kind {
        ModifyKind::Insert { .. } => (Command::Insert, TriggerEvent::Insert),
        ModifyKind::Update { .. } => (Command::Update, TriggerEvent::Update),
        ModifyKind::Delete => (Command::Delete, TriggerEvent::Delete),
        ModifyKind::Merge(_) => (Command::Merge, TriggerEvent::Update),
    }
}

/// The kinds of change that a statement can make.
fn events_of(modify: &Modify) -> Vec<TriggerEvent> {
    let ModifyKind::Merge(clauses) = &modify.kind else { return vec![command_of(modify).1] };
    let events = clauses.iter().filter_map(|clause| match clause.action {
        MergeAction::Nothing => None,
        MergeAction::Insert { .. } => Some(TriggerEvent::Insert),
        MergeAction::Update { .. } => Some(TriggerEvent::Update),
        MergeAction::Delete => Some(TriggerEvent::Delete),
    });
    events.collect()
}

pub(super) fn is_default(value: &Expr) -> bool {
    matches!(value.kind, ExprKind::Default)
}

fn column_of(columns: &[Column], number: i16) -> Result<&Column> {
    let column = usize::try_from(number - 1).ok().and_then(|at| columns.get(at));
    column.ok_or_else(|| SqlError::internal("column number without column"))
}

/// Applies `change` to a statement, or to each UPDATE and INSERT of a MERGE in the form of such a statement.
fn each_action(kind: &mut ModifyKind, mut change: impl FnMut(&mut ModifyKind) -> Result<()>) -> Result<()> {
    let ModifyKind::Merge(clauses) = kind else { return change(kind) };
    for clause in clauses {
        let mut statement = match clause.action.clone() {
            MergeAction::Nothing | MergeAction::Delete => continue,
            MergeAction::Update { set } => ModifyKind::Update { set },
            MergeAction::Insert { columns, values, overriding } => ModifyKind::Insert {
                columns,
                source: InsertSource::Values(vec![values]),
                on_conflict: None,
                overriding,
            },
        };
        change(&mut statement)?;
        clause.action = match statement {
            ModifyKind::Update { set } => MergeAction::Update { set },
            ModifyKind::Insert { columns, source: InsertSource::Values(rows), overriding, .. } => {
                MergeAction::Insert { columns, values: rows.concat(), overriding }
            }
            _ => return Err(SqlError::internal("an action of MERGE has changed its kind")),
        };
    }
    Ok(())
}

/// The SET of an UPDATE or of ON CONFLICT.
fn set_of(kind: &mut ModifyKind) -> &mut [(i16, Expr)] {
    match kind {
        ModifyKind::Update { set }
        | ModifyKind::Insert {
            on_conflict: Some(OnConflict { action: ConflictAction::Update { set, .. }, .. }),
            ..
        } => set,
        _ => &mut [],
    }
}

/// The base column of a view column. Fails with 42601 if it is already assigned.
fn take<'t>(
    layer: &Layer,
    base: &'t TableDescriptor,
    number: i16,
    taken: &mut BTreeSet<i16>,
) -> Result<&'t Column> {
    let column = column_of(&base.columns, layer.beneath(number).map_err(SqlError::internal)?)?;
    if !taken.insert(column.number) {
        let message = format!("multiple assignments to same column \"{}\"", column.name);
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    Ok(column)
}

/// Fails with 0A000 for the first assigned column that is not a base column.
fn reject_computed(kind: &mut ModifyKind, view: &ViewDescriptor, layer: &Layer) -> Result<()> {
    let mut given: BTreeSet<i16> = set_of(kind).iter().map(|(number, _)| *number).collect();
    let mut doing = "update";
    if let ModifyKind::Insert { columns, .. } = &*kind {
        given.extend(columns);
        doing = "insert into";
    }
    for number in given {
        if let Err(why) = layer.beneath(number) {
            let column = &column_of(&view.columns, number)?.name;
            let message = format!("cannot {doing} column \"{column}\" of view \"{}\"", view.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(why));
        }
    }
    Ok(())
}

/// Gives each new row one more value.
fn add_value(source: &mut InsertSource, value: Expr) -> Result<()> {
    match source {
        InsertSource::DefaultValues => *source = InsertSource::Values(vec![vec![value]]),
        InsertSource::Values(rows) => rows.iter_mut().for_each(|row| row.push(value.clone())),
        InsertSource::Query(query) => {
            // It must have no part in DISTINCT or GROUP BY.
            rewrite::shift_ctes(query, 1)?;
            **query = std::mem::take(&mut **query).under(vec![]);
            query.targets.push(Target::of(value));
        }
    }
    Ok(())
}

/// Only rows that the view shows are changed; `is_checked`: it has to show those that are written, too.
fn keep_to(modify: &mut Modify, view: &ViewDescriptor, filter: Expr, is_checked: bool) {
    if is_checked && !matches!(modify.kind, ModifyKind::Delete) {
        // The innermost view is checked first.
        let check =
            RowCheck { row: CheckedRow::Written, name: Some(view.name.clone()), condition: filter.clone() };
        modify.row_checks.insert(0, check);
    }
    if !matches!(modify.kind, ModifyKind::Insert { .. }) {
        restrict_target(modify, filter, if view.is_security_barrier() { guarded } else { both });
    }
}

/// Changes every expression that can read the target. WITH queries and the source of an INSERT cannot.
pub(super) fn change_exprs(modify: &mut Modify, change: rewrite::Change<'_>) -> Result<()> {
    let ctes = std::mem::take(&mut modify.query.ctes);
    rewrite::query(&mut modify.query, 0, change)?;
    modify.query.ctes = ctes;
    if let ModifyKind::Insert { on_conflict: Some(on_conflict), .. } = &mut modify.kind
        && let ConflictAction::Update { filter: Some(filter), .. } = &mut on_conflict.action
    {
        rewrite::expr(filter, 0, change)?;
    }
    if let ModifyKind::Merge(clauses) = &mut modify.kind {
        for clause in clauses {
            let set =
                if let MergeAction::Update { set } = &mut clause.action { &mut set[..] } else { &mut [] };
            set.iter_mut()
                .map(|(_, value)| value)
                .chain(&mut clause.condition)
                .try_for_each(|e| rewrite::expr(e, 0, change))?;
        }
    }
    let set = set_of(&mut modify.kind).iter_mut().map(|(_, value)| value);
    let returning = modify.returning.iter_mut().map(|target| &mut target.expr);
    let checks = modify.row_checks.iter_mut().map(|check| &mut check.condition);
    set.chain(returning).chain(checks).try_for_each(|e| rewrite::expr(e, 0, change))
}
