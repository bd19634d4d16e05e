//! INSERT, UPDATE and DELETE: the rows to change, and everything a changed row has to pass.
//!
//! `first`: subqueries that name the rows to change. `by_query`: what FROM, USING, WITH and
//! subqueries require of the batch executor. `merge`: MERGE. `default`: the values of columns that no statement gives.
//! `partition_tree`: partitions and inheritance children of the target. `foreign_key`: the keys that a changed row may break.
//! `trigger`: when triggers run. `row_check`: what policies and views require of rows. `effects`: which expressions wait for
//! their row; `steps`: how they are evaluated; `stages`: those of INSERT ... SELECT. `execute`: privileges on the functions of
//! stored expressions. `row_versions`: `old` and `new` in RETURNING. `unread`: large values that need not be fetched.

mod by_query;
mod default;
mod effects;
mod execute;
mod first;
mod foreign_key;
mod merge;
mod partition_tree;
mod row_check;
mod row_versions;
mod stages;
mod steps;
mod trigger;
mod unread;

use super::SelectPlan;
use super::access::TableRead;
use super::custom::with_values;
use super::prepare::PlanContext;
use super::select::{is_scalar, plan_select, wanted_columns};
use super::table_read::{choose, slot_of};
use crate::expr::{Compiled, EvalContext, compile};
use crate::plan::QueryPlan;
use crate::table::{PartitionConstraint, TableCodec};
pub use by_query::Around;
use by_query::Elsewhere;
pub(crate) use by_query::given;
pub use by_query::{RowExprs, TargetQuery};
use default::constant_null;
pub use default::{default_of, source_of_column};
pub(super) use effects::Effect;
pub use first::First;
use first::take_first;
pub use foreign_key::ForeignKeyPlan;
use foreign_key::{referenced_by, references};
pub use merge::{MergeSource, MergeStep, MergeStepAction};
pub use partition_tree::{ChildTable, PartitionTreePlan};
pub use row_check::RowCheckPlan;
use sql_bind::bind::{self, ParamTypes};
use sql_catalog::catalog::{Column, Identity, TableDescriptor, Trigger};
use sql_catalog::ir::{
    Arbiter, ColumnRef, ConflictAction, Expr, ExprKind, FromIndex, InsertSource, Modify, ModifyKind,
    OnConflict, OutputColumn, Overriding, Query, TABLE_OID, XMAX, rewrite,
};
use sql_syntax::words::TriggerTiming;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
pub use stages::RowStage;
pub(super) use stages::over_cte;
use std::borrow::Cow;
use std::cell::Cell;
use std::sync::Arc;
pub use steps::{RowSteps, StepWork};
pub use trigger::{condition as trigger_condition, plans as trigger_plans};

/// The target table of a modification and every check of its rows.
#[derive(Debug)]
pub struct ModifyPlan {
    pub codec: Arc<TableCodec>,
    /// What runs before anything is changed.
    pub first: Option<First>,
    pub action: ModifyAction,
    /// The part of WHERE that has side effects, over a found row.
    pub filter: Option<RowExprs>,
    /// Whether an expression has side effects.
    pub has_side_effects: bool,
    /// Whether an expression calls a volatile function that runs statements, or a default or a check calls any such function.
    pub calls_functions: bool,
    /// Positions of the columns that can be out of line and whose old values nothing reads.
    pub unread: Vec<usize>,
    /// Positions of NOT NULL columns.
    pub not_null: Vec<usize>,
    /// But for virtual ones, which come with their expressions.
    pub virtual_not_null: Vec<(usize, Compiled)>,
    /// Name and expression of every CHECK, over the table's row.
    pub checks: Vec<(String, Compiled)>,
    /// But for those that call functions with statements.
    pub calling_checks: Vec<(String, RowExprs)>,
    /// What policies and the check options of views require.
    pub row_checks: Vec<RowCheckPlan>,
    /// Generated columns: position and expression over the table's row. That of a virtual column gives null.
    pub generated: Vec<(usize, Compiled)>,
    /// For each of them, the positions of the columns that it reads.
    pub generated_from: Vec<Vec<usize>>,
    /// Foreign keys of this table: looked up when a row comes or its key columns change.
    pub references: Vec<Arc<ForeignKeyPlan>>,
    /// Foreign keys of other tables whose referenced rows may go or get another key, oldest first: looked
    /// up then.
    pub referenced_by: Vec<Arc<ForeignKeyPlan>>,
    /// By name, as PostgreSQL runs them.
    pub triggers: Vec<Arc<TriggerPlan>>,
    /// Over the new row (the old one in DELETE) and what came with it from other tables.
    pub returning: Option<RowExprs>,
    /// The system columns that RETURNING reads and only the change of a row determines.
    pub shows: Shows,
    /// What a partition requires of its rows.
    pub partition_constraint: PartitionConstraint,
    /// The tables below the target, where they take or have the rows.
    pub partition_tree: Option<Box<PartitionTreePlan>>,
}

/// Places among the values that come behind a changed row.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shows {
    /// In an INSERT.
    pub xmax: Option<usize>,
    /// In a change of a partition tree.
    pub table: Option<usize>,
    /// The values for `old`, `new` and `merge_action()` begin here: see `row_versions`.
    pub versions: Option<usize>,
}

/// How the rows of an UPDATE or DELETE are found.
#[derive(Debug)]
pub enum TargetRows {
    Table(Arc<TableRead>),
    /// In each child table by a read of its own. This is the one that the target would have if it stored them all.
    ChildTables(Arc<TableRead>),
    Query(Box<TargetQuery>),
}

/// A trigger, ready to fire.
#[derive(Debug)]
pub struct TriggerPlan {
    pub trigger: Trigger,
    /// WHEN over the old row, then the new one (slots from the table's width on).
    pub condition: Option<RowExprs>,
    /// The functions of WHEN on which the writer needs `EXECUTE`.
    pub calls: Vec<Oid>,
    /// Whether its function may read these system columns of OLD or NEW. `xmin` costs a read for each row.
    pub reads_xmin: bool,
    pub reads_tableoid: bool,
}

impl ModifyPlan {
    /// Whether new rows cannot go in bulk.
    pub fn takes_rows_singly(&self) -> bool {
        !self.triggers.is_empty()
            || self.calls_functions
            || self
                .partition_tree
                .as_ref()
                .is_some_and(|partition_tree| partition_tree.roster.takes_rows_singly)
    }

    /// Whether an UPDATE gives a value to one of the columns.
    pub fn sets_any(&self, columns: &[i16]) -> bool {
        columns.iter().any(|number| self.action.sets(*number as usize - 1))
    }

    /// How many rows to fetch from its query at once: side effects that are left in the query must not run ahead.
    pub fn fetch_size(&self) -> Option<u64> {
        self.has_side_effects.then_some(1)
    }

    /// Whether triggers or functions may run statements between two of its rows.
    pub fn runs_statements(&self) -> bool {
        self.calls_functions
            || self.triggers.iter().any(|plan| {
                plan.trigger.timing != TriggerTiming::After
                    || matches!(plan.condition, Some(RowExprs::Steps(_)))
            })
            || self
                .partition_tree
                .as_ref()
                .is_some_and(|partition_tree| partition_tree.roster.takes_rows_singly)
    }
}

impl ModifyAction {
    /// Whether a SET of the statement names the column at this position.
    pub fn sets(&self, column: usize) -> bool {
        match self {
            ModifyAction::Update { columns, .. }
            | ModifyAction::Insert {
                on_conflict: Some(ConflictPlan { action: ConflictUpdate::Update { columns, .. }, .. }),
                ..
            } => columns.contains(&column),
            ModifyAction::Merge { steps, .. } => steps.iter().any(|step| match &step.action {
                MergeStepAction::Update { columns, .. } => columns.contains(&column),
                _ => false,
            }),
            ModifyAction::Insert { .. } | ModifyAction::Delete { .. } | ModifyAction::Referential => false,
        }
    }

    /// Whether the statement itself gives a column its value.
    pub fn gives(&self, column: i16) -> bool {
        let column = column as usize - 1;
        let is_input = |columns: &[(usize, ColumnSource)]| {
            columns.iter().any(|(at, source)| *at == column && matches!(source, ColumnSource::Input(_)))
        };
        self.sets(column)
            || match self {
                ModifyAction::Insert { columns, .. } => is_input(columns),
                ModifyAction::Merge { steps, .. } => steps.iter().any(|step| match &step.action {
                    MergeStepAction::Insert { columns, .. } => is_input(columns),
                    _ => false,
                }),
                ModifyAction::Update { .. } | ModifyAction::Delete { .. } | ModifyAction::Referential => {
                    false
                }
            }
    }
}

#[derive(Debug)]
pub enum ModifyAction {
    Insert {
        rows: InsertRows,
        stages: Vec<RowStage>,
        columns: Vec<(usize, ColumnSource)>,
        on_conflict: Option<ConflictPlan>,
    },
    /// `values` for `columns`, in order. They see the old row, then what came with it.
    Update {
        rows: TargetRows,
        columns: Vec<usize>,
        values: RowExprs,
    },
    Delete {
        rows: TargetRows,
    },
    /// The first step that fits is taken for each row that the query finds.
    Merge {
        rows: TargetRows,
        steps: Vec<MergeStep>,
        /// With WHEN NOT MATCHED BY SOURCE, the query also finds rows of the target alone.
        source: Option<MergeSource>,
        /// A view's row has no key. This is the position, among the values that come with it, of one that is null without a row.
        view_presence: Option<usize>,
    },
    /// Rows that the action of a foreign key changes: no statement names them.
    Referential,
}

impl ModifyAction {
    /// How the rows to change are found.
    pub fn target_rows(&self) -> Option<&TargetRows> {
        match self {
            ModifyAction::Update { rows, .. }
            | ModifyAction::Delete { rows }
            | ModifyAction::Merge { rows, .. } => Some(rows),
            ModifyAction::Insert { .. } | ModifyAction::Referential => None,
        }
    }

    /// The table's own access path, if that finds the rows to change.
    pub fn read(&self) -> Option<&TableRead> {
        match self.target_rows()? {
            TargetRows::Table(read) | TargetRows::ChildTables(read) => Some(read),
            TargetRows::Query(_) => None,
        }
    }

    /// Whether rows that refer to these columns may lose what they refer to. Triggers and generated columns
    /// are not looked at.
    fn may_unbind(&self, columns: &[usize]) -> bool {
        match self {
            ModifyAction::Update { .. } | ModifyAction::Insert { .. } => {
                columns.iter().any(|column| self.sets(*column))
            }
            ModifyAction::Delete { .. } | ModifyAction::Merge { .. } | ModifyAction::Referential => true,
        }
    }
}

/// Where inserted rows come from.
#[derive(Debug)]
pub enum InsertRows {
    /// One expression a given column. `computed`: the expressions with subqueries, as the row that
    /// `ColumnSource::Input` takes from.
    Values {
        rows: Vec<Vec<ColumnSource>>,
        computed: Option<Box<QueryPlan>>,
    },
    Select(Box<SelectPlan>),
    Query(Box<QueryPlan>),
}

/// Where the value of a column of a new row comes from.
#[derive(Debug)]
pub enum ColumnSource {
    /// Position in the row that the source gives.
    Input(usize),
    Expr(Compiled),
    /// An expression with calls of `nextval`: the argument of each.
    WithSequences {
        expr: Compiled,
        sequences: Box<[Compiled]>,
    },
    /// An expression of VALUES, MERGE or a default that has to wait.
    Steps(Box<RowSteps>),
    /// The next value of a sequence (serial and identity columns), cast to the column's type.
    Sequence {
        sequence: Oid,
        ty: TypeRef,
    },
}

#[derive(Debug)]
pub struct ConflictPlan {
    /// The indexes whose conflicts are handled; `None`: any unique index.
    arbiter: Option<Arbiter>,
    pub action: ConflictUpdate,
}

impl ConflictPlan {
    /// Those indexes for one execution.
    pub fn arbiters(&self, eval: &EvalContext<'_>) -> Result<Option<Cow<'_, [Oid]>>> {
        let (mut indexes, condition, partial) = match &self.arbiter {
            None => return Ok(None),
            Some(Arbiter::Indexes(indexes)) => return Ok(Some(Cow::Borrowed(indexes.as_slice()))),
            Some(Arbiter::ByValues { indexes, condition, partial }) => {
                (indexes.clone(), with_values(Some(condition), eval)?, partial)
            }
        };
        let given: Vec<&Expr> = condition.iter().collect();
        for (index, predicate) in partial {
            // Equal values have equal trees only when both are folded.
            if with_values(Some(predicate), eval)?
                .iter()
                .all(|part| bind::is_implied(part, &given, FromIndex(0)))
            {
                indexes.push(*index);
            }
        }
        if indexes.is_empty() { Err(bind::no_arbiter()) } else { Ok(Some(Cow::Owned(indexes))) }
    }
}

/// The expressions see the existing row, then the proposed row (slots from the table's width on).
#[derive(Debug)]
pub enum ConflictUpdate {
    Nothing,
    /// `values` for `columns`, in order; `filter` is a single expression.
    Update {
        columns: Vec<usize>,
        values: RowExprs,
        filter: Option<RowExprs>,
    },
}

/// Plans a bound INSERT, UPDATE or DELETE.
pub fn plan_modify(
    cx: &PlanContext,
    modify: &Modify,
    around: Around<'_>,
) -> Result<(ModifyPlan, Option<Vec<OutputColumn>>)> {
    let catalog = &cx.catalog;
    if let Some((rewritten, first)) = take_first(modify, catalog)? {
        let (plan, columns) = plan_modify(cx, &rewritten, around)?;
        if plan.action.read().is_some() {
            return Ok((ModifyPlan { first: Some(first), ..plan }, columns));
        }
    }
    let effect = Effect::of_modify(modify, catalog);
    if effect < Effect::Session {
        return plan_filtered(cx, modify, None, around);
    }
    let mut rest = modify.clone();
    let filter = effects::take_filter(&mut rest.query, catalog);
    let (plan, columns) = plan_filtered(cx, &rest, filter, around)?;
    let calls_functions = plan.calls_functions || effect == Effect::Statements;
    Ok((ModifyPlan { has_side_effects: true, calls_functions, ..plan }, columns))
}

/// Plans a modification whose rows also have to pass `filter`, each just before it is changed.
fn plan_filtered(
    cx: &PlanContext,
    modify: &Modify,
    filter: Option<Expr>,
    around: Around<'_>,
) -> Result<(ModifyPlan, Option<Vec<OutputColumn>>)> {
    let codec = TableCodec::of(&cx.catalog, modify.table.oid())?;
    let compiler = RowCompiler { around, ..RowCompiler::without_statement(cx, &codec, modify) };
    let mut elsewhere = Elsewhere::new(codec.width());
    let mut written: Vec<Expr> = modify.returning.iter().map(|t| t.expr.clone()).collect();
    elsewhere.take_whole_rows(&mut written)?;
    let mut returning = by_query::expanded_after(modify, written)?;
    returning.iter_mut().try_for_each(|e| elsewhere.take(e))?;
    let mut from_elsewhere = elsewhere.columns.clone();
    let is_insert = matches!(modify.kind, ModifyKind::Insert { .. });
    let place = |number| from_elsewhere.iter().position(|column| by_query::is_system(column, number));
    let mut shows =
        Shows { xmax: place(XMAX).filter(|_| is_insert), table: place(TABLE_OID), versions: None };
    // No query has found the rows that are inserted.
    let lacks_value = match modify.kind {
        ModifyKind::Insert { .. } => shows.xmax.iter().chain(&shows.table).count() < from_elsewhere.len(),
        ModifyKind::Merge(_) => (TABLE_OID + 1..0).any(|number| place(number).is_some()),
        ModifyKind::Update { .. } | ModifyKind::Delete => false,
    };
    if lacks_value {
        return Err(SqlError::not_built("this system column"));
    }
    shows.versions = compiler.place_row_versions(&mut returning, &mut from_elsewhere)?;
    let unread = compiler.unread_by_statement(codec.large_columns(), filter.as_ref());
    let filter = filter.map(|filter| compiler.over_found(vec![filter], &mut elsewhere)).transpose()?;
    let action = match &modify.kind {
        ModifyKind::Insert { columns, source, on_conflict, overriding } => {
            compiler.insert(columns, source, on_conflict.as_ref(), *overriding)?
        }
        ModifyKind::Update { set } => compiler.update(&codec, set, filter.as_ref(), elsewhere)?,
        ModifyKind::Merge(clauses) => compiler.merge(clauses, elsewhere)?,
        ModifyKind::Delete => ModifyAction::Delete { rows: compiler.rows(&codec, elsewhere)? },
    };
    let returning = match returning.is_empty() {
        true => None,
        false => Some(compiler.returning(returning, &from_elsewhere)?),
    };
    let columns = returning.is_some().then(|| super::prepare::output_columns(&modify.returning));
    // A query returns whole rows.
    let unread = if action.read().is_some() { unread } else { vec![] };
    let plan = compiler.plan(codec.clone(), action, returning, unread)?;
    Ok((ModifyPlan { shows, filter, partition_tree: PartitionTreePlan::of(cx, modify)?, ..plan }, columns))
}

/// What rows of a table have to pass when the action of a foreign key changes them.
pub fn plan_referential(cx: &PlanContext, table: Oid) -> Result<ModifyPlan> {
    let codec = TableCodec::of(&cx.catalog, table)?;
    let modify = nothing(cx, table)?;
    let compiler = RowCompiler::without_statement(cx, &codec, &modify);
    let partition_tree =
        codec.table.partitioned.as_ref().map(|_| PartitionTreePlan::new(cx.catalog.clone(), table));
    let plan = compiler.plan(codec.clone(), ModifyAction::Referential, None, vec![])?;
    Ok(ModifyPlan { partition_tree: partition_tree.transpose()?, ..plan })
}

/// What a compiler takes for its statement where there is none.
fn nothing(cx: &PlanContext, table: Oid) -> Result<Modify> {
    let table = cx.catalog.get(table).cloned();
    let table = table.ok_or_else(|| SqlError::internal("a table without descriptor"))?;
    Ok(Modify {
        table,
        kind: ModifyKind::Delete,
        query: Query::default(),
        returning: vec![],
        row_checks: vec![],
        uses: vec![],
        current_of: None,
    })
}

fn position(column: &Column) -> usize {
    column.number as usize - 1
}

struct RowCompiler<'a> {
    cx: &'a PlanContext,
    table: &'a TableDescriptor,
    width: usize,
    modify: &'a Modify,
    around: Around<'a>,
    /// Whether a default or a check that has been bound so far runs statements.
    default_calls: Cell<bool>,
}

impl RowCompiler<'_> {
    fn without_statement<'a>(
        cx: &'a PlanContext,
        codec: &'a TableCodec,
        modify: &'a Modify,
    ) -> RowCompiler<'a> {
        RowCompiler {
            cx,
            table: &codec.table,
            width: codec.width(),
            modify,
            around: Around::default(),
            default_calls: Cell::new(false),
        }
    }

    /// The action with every check of the table's rows. The statement itself reads none of the columns `unread`.
    fn plan(
        &self,
        codec: Arc<TableCodec>,
        action: ModifyAction,
        returning: Option<RowExprs>,
        mut unread: Vec<usize>,
    ) -> Result<ModifyPlan> {
        let catalog = &self.cx.catalog;
        let is_replica = self.cx.info.plan_settings().is_replica;
        let triggers = trigger::plans(catalog, self.table, is_replica)?;
        if !matches!(action, ModifyAction::Delete { .. } | ModifyAction::Referential) {
            self.require_index_calls()?;
        }
        let (mut generated, mut generated_from, mut virtual_not_null) = (vec![], vec![], vec![]);
        for (column, expr) in self.generated()? {
            let own = &self.table.columns[column];
            if own.is_computed_on_read && own.rejects_nulls() {
                virtual_not_null.push((column, self.row_expr(&expr)?));
            }
            generated.push((
                column,
                if own.is_computed_on_read { constant_null(own.ty)? } else { self.row_expr(&expr)? },
            ));
            generated_from
                .push(by_query::columns_of(&expr).iter().map(|(it, _)| it.column as usize - 1).collect());
        }
        // The rows of a replica were checked where they come from.
        let (references, mut referenced_by) = match is_replica {
            true => (vec![], vec![]),
            false => (references(self.table, &codec, catalog)?, referenced_by(self.table, &codec, catalog)?),
        };
        if triggers.is_empty() && generated.is_empty() {
            referenced_by.retain(|key| action.may_unbind(&key.parent_columns));
        }
        let (mut checks, mut calling_checks) = (vec![], vec![]);
        let periods: Vec<_> =
            catalog.indexes_of(self.table.oid).filter_map(|it| it.period_check(self.table)).collect();
        for check in self.table.checks.iter().filter(|check| !check.not_enforced).chain(&periods) {
            let mut expr = self.calling_tree(&check.expr, Some(self.table), TypeRef::of(Oid::BOOL))?;
            bind::virtuals::expand_row(&mut expr, self.table, catalog)?;
            unread::remove_read(&mut unread, &expr);
            if bind::body::needs_session(catalog, &expr) || super::waits(&expr) {
                self.default_calls.set(true);
                calling_checks.push((check.name.clone(), self.row_exprs(vec![expr])?));
            } else {
                checks.push((check.name.clone(), self.row_expr(&expr)?));
            }
        }
        for index in &codec.vector_indexes {
            let Some(check) = index.write_check() else { continue };
            unread::remove_read(&mut unread, &check);
            checks.push((index.name.clone(), self.row_expr(&check)?));
        }
        let plan = ModifyPlan {
            action,
            unread,
            not_null: self
                .table
                .live_columns()
                .filter(|c| c.rejects_nulls() && !c.is_computed_on_read)
                .map(position)
                .collect(),
            virtual_not_null,
            checks,
            calling_checks,
            row_checks: self.row_checks()?,
            generated,
            generated_from,
            filter: None,
            has_side_effects: false,
            calls_functions: self.default_calls.get(),
            references,
            referenced_by,
            triggers,
            returning,
            shows: Shows::default(),
            partition_constraint: PartitionConstraint::of(catalog, self.table)?,
            partition_tree: None,
            first: None,
            codec,
        };
        Ok(plan.with_reads_of_table(catalog))
    }

    /// An expression over the table's row (range 0).
    fn row_expr(&self, expr: &Expr) -> Result<Compiled> {
        compile(expr, &|c| slot_of(c, FromIndex(0), self.width))
    }

    fn source_in_steps(&self, expr: Expr) -> Result<ColumnSource> {
        RowSteps::new(vec![expr], &self.cx.catalog, &|query| self.plan_inside(query)).map(ColumnSource::Steps)
    }

    fn stored_expr(&self, text: &str, want: TypeRef) -> Result<Compiled> {
        self.row_expr(&self.stored_tree(text, want)?)
    }

    fn stored_tree(&self, text: &str, want: TypeRef) -> Result<Expr> {
        let mut params = ParamTypes::declared(&[]);
        let mut bind_cx = self.cx.bind_context(&mut params);
        let mut expr = bind::bind_expr_text(&mut bind_cx, text, Some(self.table), Some(want))?;
        sql_catalog::ir::expand::expand_own_row(&mut expr, self.table, &self.cx.catalog)?;
        Ok(expr)
    }

    /// The rows to change: by the table's own access path, or by a query when the statement looks further than the row.
    fn rows(&self, codec: &Arc<TableCodec>, elsewhere: Elsewhere) -> Result<TargetRows> {
        let query = &self.modify.query;
        let plain = by_query::is_plain(self.modify)
            && elsewhere.columns.is_empty()
            && query.filter.iter().all(is_scalar)
            && wanted_columns(query.filter.iter(), FromIndex(0), self.width).is_some();
        let all: Vec<usize> = self.table.live_columns().map(position).collect();
        if !plain {
            if self.modify.current_of.is_some() {
                return Err(SqlError::not_built("WHERE CURRENT OF with other tables or subqueries"));
            }
            return self.target_query(elsewhere).map(TargetRows::Query);
        }
        let mut read = choose(codec, FromIndex(0), query.filter.as_ref(), &[], false, all)?;
        if let Some(cursor) = &self.modify.current_of {
            read.position_at(cursor);
        }
        Ok(if partition_tree::reaches_below(self.modify) {
            TargetRows::ChildTables(read.into())
        } else {
            TargetRows::Table(read.into())
        })
    }

    fn update(
        &self,
        codec: &Arc<TableCodec>,
        set: &[(i16, Expr)],
        filter: Option<&RowExprs>,
        mut elsewhere: Elsewhere,
    ) -> Result<ModifyAction> {
        let (columns, mut values) = self.assignments(set)?;
        // A query would compute them for rows that fail the filter too.
        if filter.is_none() {
            let catalog = &self.cx.catalog;
            let has_side_effects =
                self.default_calls.get() || Effect::of_modify(self.modify, catalog) >= Effect::Session;
            for value in values.iter_mut().filter(|value| !is_scalar(value)) {
                match has_side_effects {
                    true => effects::compute_ahead(value, &mut elsewhere, catalog)?,
                    false => *value = elsewhere.add(value.clone())?,
                }
            }
        }
        let values = self.over_found(values, &mut elsewhere)?;
        Ok(ModifyAction::Update { rows: self.rows(codec, elsewhere)?, columns, values })
    }

    /// The positions and values of a SET, in the order of the table's columns, in which PostgreSQL evaluates them.
    fn assignments(&self, set: &[(i16, Expr)]) -> Result<(Vec<usize>, Vec<Expr>)> {
        let mut all = Vec::with_capacity(set.len());
        for (number, expr) in set {
            let column = self.column(*number)?;
            let value = match &expr.kind {
                ExprKind::Default => self.default_tree(column)?,
                _ if column.generated.is_some() || column.identity == Some(Identity::Always) => {
                    return Err(only_default("UPDATE", column));
                }
                _ => expr.clone(),
            };
            all.push((position(column), value));
        }
        all.sort_by_key(|(column, _)| *column);
        Ok(all.into_iter().unzip())
    }

    fn column(&self, number: i16) -> Result<&Column> {
        self.table.column(number).ok_or_else(|| SqlError::internal("column number without column"))
    }

    fn insert(
        &self,
        given: &[i16],
        source: &InsertSource,
        on_conflict: Option<&OnConflict>,
        overriding: Option<Overriding>,
    ) -> Result<ModifyAction> {
        let mut stages = vec![];
        let rows = match source {
            InsertSource::DefaultValues => InsertRows::Values { rows: vec![vec![]], computed: None },
            InsertSource::Values(rows) => {
                let mut computed = vec![];
                let rows = rows.iter().map(|row| self.value_row(given, row, overriding, &mut computed));
                let rows = rows.collect::<Result<_>>()?;
                let own = &self.modify.query.ctes;
                let computed = (!computed.is_empty()).then(|| Box::new(self.around.values(own, computed)));
                InsertRows::Values { rows, computed }
            }
            InsertSource::Query(query) => {
                self.reject_given(given, overriding)?;
                let (catalog, own) = (&self.cx.catalog, &self.modify.query.ctes);
                let split = match Effect::of_query(query, catalog) >= Effect::Session {
                    true => stages::split(query, catalog, &|query| {
                        QueryPlan::new(self.around.source(own, &query))
                    })?,
                    false => None,
                };
                let query = self.around.source(own, split.as_ref().map_or(query, |(rest, _)| rest));
                stages.extend(split.into_iter().flat_map(|(_, stages)| stages));
                match plan_select(&query, &self.cx.catalog)? {
                    Some(plan) => InsertRows::Select(Box::new(plan)),
                    None => InsertRows::Query(Box::new(QueryPlan::new(query))),
                }
            }
        };
        let columns = self
            .table
            .live_columns()
            .filter(|c| c.generated.is_none())
            .map(|column| {
                let input = given.iter().position(|number| *number == column.number);
                let source = match input {
                    Some(i) if !is_overridden(column, overriding) => ColumnSource::Input(i),
                    _ => self.default_source(column)?,
                };
                Ok((position(column), source))
            })
            .collect::<Result<_>>()?;
        let on_conflict = on_conflict.map(|c| self.conflict(c)).transpose()?;
        Ok(ModifyAction::Insert { rows, stages, columns, on_conflict })
    }

    fn value_row(
        &self,
        given: &[i16],
        row: &[Expr],
        overriding: Option<Overriding>,
        computed: &mut Vec<Expr>,
    ) -> Result<Vec<ColumnSource>> {
        row.iter()
            .zip(given)
            .map(|(expr, number)| {
                let column = self.column(*number)?;
                if is_overridden(column, overriding) {
                    return constant_null(column.ty).map(ColumnSource::Expr);
                }
                if matches!(expr.kind, ExprKind::Default) {
                    return match column.generated {
                        Some(_) => Ok(ColumnSource::Expr(constant_null(column.ty)?)),
                        None => self.default_source(column),
                    };
                }
                reject_value(column, overriding)?;
                if !is_scalar(expr) {
                    if !super::has_subquery(expr) || Effect::of(expr, &self.cx.catalog) >= Effect::Session {
                        return self.source_in_steps(expr.clone());
                    }
                    computed.push(expr.clone());
                    return Ok(ColumnSource::Input(computed.len() - 1));
                }
                self.source_of(expr)
            })
            .collect()
    }

    fn reject_given(&self, given: &[i16], overriding: Option<Overriding>) -> Result<()> {
        given.iter().try_for_each(|number| reject_value(self.column(*number)?, overriding))
    }

    fn conflict(&self, on_conflict: &OnConflict) -> Result<ConflictPlan> {
        let ConflictAction::Update { set, filter } = &on_conflict.action else {
            return Ok(ConflictPlan {
                arbiter: on_conflict.arbiter.clone(),
                action: ConflictUpdate::Nothing,
            });
        };
        let (columns, values) = self.assignments(set)?;
        let values =
            self.row_exprs(values.iter().map(|e| self.proposed_behind(e)).collect::<Result<_>>()?)?;
        let filter = filter.as_ref().map(|f| self.row_exprs(vec![self.proposed_behind(f)?])).transpose()?;
        let action = ConflictUpdate::Update { columns, values, filter };
        Ok(ConflictPlan { arbiter: on_conflict.arbiter.clone(), action })
    }

    /// The expression with the columns of the proposed row (range 1) behind the existing row's.
    fn proposed_behind(&self, expr: &Expr) -> Result<Expr> {
        let mut expr = by_query::with_whole_rows(self.modify, expr)?;
        rewrite::expr(&mut expr, 0, &mut |e, depth| {
            if let ExprKind::Column(c) = &mut e.kind
                && c.levels_up == depth
                && c.range == FromIndex(1)
            {
                if c.column < 0 {
                    let message = "the row that was proposed for insertion has no system columns";
                    return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
                }
                *c = ColumnRef { range: FromIndex(0), column: c.column + self.width as i16, ..*c };
            }
            Ok(())
        })?;
        Ok(expr)
    }

    fn generated(&self) -> Result<Vec<(usize, Expr)>> {
        let columns = self.table.live_columns();
        columns
            .filter_map(|c| c.generated.as_ref().map(|text| (c, text)))
            .map(|(c, text)| Ok((position(c), self.stored_tree(text, c.ty)?)))
            .collect()
    }
}

/// A value other than DEFAULT given for a generated or ALWAYS-identity column: 428C9.
fn reject_value(column: &Column, overriding: Option<Overriding>) -> Result<()> {
    let rejected =
        column.generated.is_some() || (column.identity == Some(Identity::Always) && overriding.is_none());
    if rejected { Err(only_default("INSERT", column)) } else { Ok(()) }
}

fn only_default(command: &str, column: &Column) -> SqlError {
    let name = &column.name;
    let message = match command {
        "INSERT" => format!("cannot insert a non-DEFAULT value into column \"{name}\""),
        _ => format!("column \"{name}\" can only be updated to DEFAULT"),
    };
    let error = SqlError::new(SqlState::GENERATED_ALWAYS, message);
    if column.generated.is_some() {
        return error.with_detail(format!("Column \"{name}\" is a generated column."));
    }
    let error =
        error.with_detail(format!("Column \"{name}\" is an identity column defined as GENERATED ALWAYS."));
    if command == "INSERT" { error.with_hint("Use OVERRIDING SYSTEM VALUE to override.") } else { error }
}

impl ModifyPlan {
    /// The command's name in PostgreSQL's messages.
    pub fn command(&self) -> &'static str {
        match self.action {
            ModifyAction::Insert { .. } => "INSERT",
            ModifyAction::Update { .. } => "UPDATE",
            ModifyAction::Delete { .. } | ModifyAction::Referential => "DELETE",
            ModifyAction::Merge { .. } => "MERGE",
        }
    }

    /// The command tag for a number of rows.
    pub fn tag(&self, rows: u64) -> String {
        let command = match self.action {
            ModifyAction::Insert { .. } => "INSERT 0 ",
            ModifyAction::Update { .. } => "UPDATE ",
            ModifyAction::Delete { .. } | ModifyAction::Referential => "DELETE ",
            ModifyAction::Merge { .. } => "MERGE ",
        };
        // This takes a third of the instructions of `format!`.
        String::with_capacity(32) + command + rows.format_into(&mut core::fmt::NumBuffer::new())
    }
}

/// OVERRIDING USER VALUE: an identity column counts, whatever the statement gives it.
fn is_overridden(column: &Column, overriding: Option<Overriding>) -> bool {
    overriding == Some(Overriding::User) && column.identity.is_some()
}
