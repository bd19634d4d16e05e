//! From the typed tree to a plan of DataFusion: columns named by id, every cast explicit.
//!
//! - `expr`: scalar expressions; `columnwise`: those of them that can fail. `from`: FROM and WHERE; `partition_tree`: partitions; `lateral`: items that read others. `group`: aggregates
//!   and GROUP BY; `simpler_groups`: the same results from less work for each row.
//! - `join_tree`: joins in the planner's order. `fold`: constants. `cost_class`: whether several threads are worth it.
//! - `nullable`: what an outer join may leave null. `locking`: row locks. `window`: window functions. `set`: UNION, INTERSECT, EXCEPT. `unnest`: subqueries as joins, `subquery`: as
//!   Apply.
//! - `dependent_join`: outer joins that run as lateral subqueries. `expansion`: a bound on predicates that are pushed down.
//! - `input_order`: sorted subqueries whose order shows in the result.
//! - `effects`: volatile expressions stay in their places, as a `row_program`. `output`: select list, DISTINCT, ORDER BY.
//! - `stepwise`: joins that stop the side effects below them when their reader stops.
//! - `path_columns`: parts of jsonb columns that scans read by themselves.
//! - `builder`: projections and aggregates of DataFusion.
//! - `cte`: WITH. Here: a query's clauses in their order, LIMIT.
//!
//! A column that planning makes (an aggregate, a subquery's value) gets a range of its own, above `FIRST_MADE`, and replaces
//! the call in the expression.

mod builder;
mod columnwise;
mod cost_class;
mod cte;
mod dependent_join;
mod effects;
mod expansion;
mod expr;
mod fold;
mod from;
mod group;
mod grouping_sets;
mod input_order;
mod join_tree;
mod lateral;
mod locking;
mod output;
mod partition_tree;
mod path_columns;
mod row_program;
mod sample;
mod set;
mod simpler_groups;
mod stepwise;
mod subquery;
mod unnest;
mod virtual_table;
mod window;

pub(super) use cost_class::{CostClass, ThreadMode};
pub(super) use cte::reads_outer_cte;

use super::env::QueryEnv;
use super::leaf::PlanColumn;
use super::limit::LimitWork;
use super::shared::{SharedPlan, WorkTable};
use super::unary::{UnaryNode, Work};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, Extension, LogicalPlan, LogicalPlanBuilder};
pub(super) use locking::{Pins, Requery, RowSource};
use rustc_hash::FxHashMap;
use sql_catalog::ir::expand::{FIRST_MADE, expand_ranges};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, Properties, Query, Rewrite, Target, rewrite};
use sql_plan::expr::compile;
use sql_plan::plan::{has_volatile, narrow_shared_ctes, pull_up};
use sql_plan::table::PathColumn;
use sql_runtime::resources::error::from_df;
use sql_types::memory::bytes_of;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState, interrupt};
use std::cell::Cell;
use std::sync::Arc;

/// A column of the plan so far.
#[derive(Clone, Debug)]
pub(super) struct ScopeColumn {
    column: Column,
    ty: TypeRef,
}

/// What the columns of a query are called in the plan.
#[derive(Clone, Debug, Default)]
pub(super) struct Scope {
    columns: FxHashMap<(FromIndex, i16), ScopeColumn>,
    /// Those of `columns` that are path columns.
    paths: Vec<(FromIndex, i16, PathColumn)>,
    /// The columns are aggregates of all rows: planning an expression over them costs more than computing it.
    is_one_row: bool,
    /// The rows have a required order.
    is_ordered: bool,
}

impl Scope {
    fn add(&mut self, range: FromIndex, number: i16, name: &str, ty: TypeRef) {
        self.columns.insert((range, number), ScopeColumn { column: Column::from_name(name), ty });
    }

    fn has(&self, range: FromIndex) -> bool {
        self.columns.keys().any(|(own, _)| *own == range)
    }

    fn get(&self, column: ColumnRef) -> Result<&ScopeColumn> {
        let found =
            (column.levels_up == 0).then(|| self.columns.get(&(column.range, column.column))).flatten();
        found.ok_or_else(|| SqlError::internal(format!("column {column:?} out of reach")))
    }
}

/// A plan under construction and what it calls its columns.
#[derive(Clone)]
pub(super) struct Rel {
    pub(super) plan: LogicalPlan,
    scope: Scope,
}

/// A lowered query: its plan and its visible columns.
pub(super) struct Lowered {
    pub(super) plan: LogicalPlan,
    pub(super) columns: Vec<PlanColumn>,
    /// Its rows are sorted, and the query around it requires that order.
    is_ordered: bool,
}

/// A CTE as its readers see it.
#[derive(Clone)]
enum Cte {
    /// Read at most once: planned where it is read, among the frames of its definition.
    Inline(Arc<Query>, usize),
    /// The same for one that reads itself: its rounds come as they are requested, and a LIMIT ends them.
    Recursive(Arc<Query>, usize),
    Shared(Arc<SharedPlan>, Vec<PlanColumn>, Properties),
    /// The recursive CTE whose body is being planned.
    Work(Arc<WorkTable>, Vec<PlanColumn>),
}

/// Plans one query, with the queries inside it.
pub(super) struct Lowerer {
    env: Arc<QueryEnv>,
    /// Values of the client's parameters: constants of the plan.
    client: Arc<[Datum]>,
    /// Parameters that a subquery of this one gets before its outer values.
    params: usize,
    /// CTEs of the queries around, outermost first.
    frames: Vec<Vec<Option<Cte>>>,
    /// Shared by everything of one statement, so that no name appears twice.
    next: Arc<std::sync::atomic::AtomicU32>,
    cost_class: Arc<CostClass>,
    depth: Cell<u32>,
    /// Rows that represent FROM items of the query that is planned next.
    pins: Pins,
    /// The result shows the order of the rows of the query that is planned next.
    order_is_seen: bool,
    /// The reader of the rows that are planned next may stop before the last one.
    may_stop: bool,
    /// Of the outermost query.
    statement: Properties,
    /// The depth of the query whose rows are the result of the plan.
    root: u32,
    /// The factor by which NOT MATERIALIZED queries may have multiplied each other.
    cte_copies: usize,
    /// The greatest `Label::depth` that the WITH query which is being planned has read.
    read_depth: Arc<std::sync::atomic::AtomicU32>,
}

/// The most bytes of stack that planning or running a plan takes for each operator.
const OPERATOR_STACK: usize = 8 << 10;
/// DataFusion prints a literal whenever it needs the name of an expression, so a constant of more bytes becomes a function.
const MAX_LITERAL_BYTES: usize = 256 << 10;
/// DataFusion adds LIMIT and OFFSET as signed numbers.
const MAX_ROWS: usize = isize::MAX as usize;

impl Lowerer {
    pub(super) fn new(env: Arc<QueryEnv>, mode: ThreadMode) -> Lowerer {
        let client = env.params();
        Lowerer {
            params: client.len(),
            client,
            env,
            frames: vec![],
            next: Arc::default(),
            cost_class: Arc::new(CostClass::new(mode)),
            depth: Cell::new(0),
            pins: Pins::default(),
            order_is_seen: true,
            may_stop: false,
            statement: Properties::default(),
            root: 1,
            cte_copies: 1,
            read_depth: Arc::default(),
        }
    }

    /// The same for a client that fetches some rows at a time, and may never ask for the rest.
    pub(super) fn fetched_in_parts(self, may_stop: bool) -> Lowerer {
        Lowerer { may_stop, ..self }
    }

    /// What the planned query takes, for the choice of threads.
    pub(super) fn cost_class(&self) -> Arc<CostClass> {
        self.cost_class.clone()
    }

    fn is_root(&self) -> bool {
        self.depth.get() == self.root
    }

    fn id(&self) -> u32 {
        self.next.fetch_add(1, std::sync::atomic::Ordering::Relaxed)
    }

    fn name(&self, what: &str) -> String {
        format!("{what}{}", self.id())
    }

    /// A new column that represents `expr`'s value, as an expression of the tree.
    fn made(&self, name: &str, ty: TypeRef, scope: &mut Scope) -> Expr {
        let range = FromIndex(FIRST_MADE + self.id());
        scope.add(range, 1, name, ty);
        Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column: 1 }), ty)
    }

    /// Plans a query and everything in it.
    pub(super) fn query(&mut self, query: &Query) -> Result<Lowered> {
        interrupt::abortable(|| self.query_in_new_frame(query))
    }

    fn query_in_new_frame(&mut self, query: &Query) -> Result<Lowered> {
        self.env.cancel.check_with_deadline()?;
        sql_types::stack::check()?;
        if self.depth.get() == 0 {
            self.statement = self.query_properties(query);
            if !self.statement.allows(Rewrite::Prefetch) {
                self.cost_class.stay_single();
            }
        }
        self.depth.set(self.depth.get() + 1);
        self.frames.push(vec![]);
        let lowered = self.query_in_frame(query.clone());
        self.frames.pop();
        self.depth.set(self.depth.get() - 1);
        let lowered = lowered?;
        self.checked_depth(height(&lowered.plan)).map(|_| lowered)
    }

    /// Returns how deep DataFusion recurses for a plan of that height and the WITH queries that it reads. It has no checks of its own.
    fn checked_depth(&self, height: u32) -> Result<u32> {
        let depth = self.read_depth.load(std::sync::atomic::Ordering::Relaxed) + height;
        sql_types::stack::check_room(depth as usize * OPERATOR_STACK).map(|()| depth)
    }

    fn query_in_frame(&mut self, mut query: Query) -> Result<Lowered> {
        let pins = std::mem::take(&mut self.pins);
        // The queries of a modification have not been flattened yet.
        if self.depth.get() == 1 && !self.statement.allows(Rewrite::Prefetch) && pins.is_empty() {
            pull_up(&mut query, &self.env.catalog, &self.env.info)?;
        }
        if self.depth.get() == 1 && !self.client.is_empty() {
            rewrite::queries(&mut query, &mut grouping_sets::keep_keys_apart)?;
        }
        self.settle(&mut query)?;
        // A pinned range has to stay in this query.
        if pins.is_empty() {
            dependent_join::enclose_dependent_joins(&mut query)?;
        }
        narrow_shared_ctes(&mut query, &self.env.catalog, &self.env.info)?;
        let marked = self.mark_rows(&mut query)?;
        let is_seen = self.order_is_seen;
        self.order_is_seen = input_order::counts(&query, is_seen) || self.statement.has_side_effects;
        let reader_may_stop = self.may_stop;
        self.may_stop = stepwise::may_stop(&query, reader_may_stop);
        self.ctes(&query)?;
        let means: Vec<bool> = query.targets.iter().map(|t| simpler_groups::is_split_mean(&t.expr)).collect();
        let mut rel = match query.set_op.take() {
            Some(set_op) => self.set_operation(*set_op)?,
            None => self.grouped_rows(&mut query, pins)?,
        };
        (self.order_is_seen, self.may_stop) = (is_seen, reader_may_stop);
        rel = self.windows(rel, &mut query)?;
        self.output(rel, query, marked, &means)
    }

    /// Puts constants for the client's parameters, and the sides' columns for those of joins.
    fn settle(&self, query: &mut Query) -> Result<()> {
        rewrite::query(query, 0, &mut |e, _| {
            self.fold(e);
            rewrite::simplify_exists(e);
            Ok(())
        })?;
        expand_ranges(query)?;
        self.fold_function_items(query)
    }

    /// A projection to `exprs` alone, under the names of `columns`.
    fn project(&self, rel: Rel, exprs: &[Expr], columns: &[PlanColumn]) -> Result<LogicalPlanBuilder> {
        let lower = |e: &Expr| match &e.kind {
            ExprKind::Const(value) if bytes_of(value) > MAX_LITERAL_BYTES => self.function(e, &rel.scope),
            _ => self.expr(e, &rel.scope),
        };
        let lowered = exprs.iter().zip(columns).map(|(e, c)| Ok(lower(e)?.alias(&c.name)));
        let lowered = lowered.collect::<Result<Vec<_>>>()?;
        builder::project(rel.plan, lowered).map_err(from_df)
    }

    fn unary(
        &self,
        input: LogicalPlanBuilder,
        work: Work,
        reads: Vec<(Column, Oid)>,
        added: Vec<PlanColumn>,
    ) -> Result<LogicalPlanBuilder> {
        let input = input.build().map_err(from_df)?;
        let node = UnaryNode::new(input, Arc::new(work), reads, added, self.env.clone()).map_err(from_df)?;
        Ok(LogicalPlanBuilder::from(LogicalPlan::Extension(Extension { node: Arc::new(node) })))
    }

    /// `keys`: the columns that the rows are sorted by.
    fn limit(
        &mut self,
        builder: LogicalPlanBuilder,
        query: &Query,
        keys: &[&PlanColumn],
    ) -> Result<LogicalPlanBuilder> {
        if has_running_limit(query) {
            return self.running_limit(builder, query, keys);
        }
        let fetch = self.row_count(query.limit.as_ref(), "LIMIT")?;
        let skip = self.row_count(query.offset.as_ref(), "OFFSET")?.unwrap_or(0);
        match (skip, fetch) {
            (0, None) => Ok(builder),
            (skip, fetch) => {
                builder.limit(skip, fetch.map(|fetch| fetch.min(MAX_ROWS - skip))).map_err(from_df)
            }
        }
    }

    /// The rows that a limit reaches, if it is known before the query runs.
    fn max_rows(&self, query: &Query) -> Result<Option<usize>> {
        if has_running_limit(query) {
            return Ok(None);
        }
        let fetch = self.row_count(query.limit.as_ref(), "LIMIT")?;
        let skip = self.row_count(query.offset.as_ref(), "OFFSET")?.unwrap_or(0);
        Ok(fetch.map(|fetch| fetch.saturating_add(skip).min(MAX_ROWS)))
    }

    /// A limit whose counts are known when the query runs: they have subqueries, outer values or volatile calls.
    fn running_limit(
        &mut self,
        builder: LogicalPlanBuilder,
        query: &Query,
        keys: &[&PlanColumn],
    ) -> Result<LogicalPlanBuilder> {
        let int8 = TypeRef::of(Oid::INT8);
        let count = |e: &Option<Expr>| e.clone().unwrap_or_else(|| Expr::constant(Datum::Null, int8));
        let mut counts = [count(&query.offset), count(&query.limit)];
        counts.iter_mut().try_for_each(|count| rewrite::sink(count, 1))?;
        let counts =
            self.row_subplan(&Query { targets: counts.map(Target::of).into(), ..Query::default() }, false)?;
        let reads = keys.iter().map(|c| (Column::from_name(&c.name), c.ty.oid)).collect();
        self.unary(builder, Work::Limit(LimitWork { counts, ties: query.with_ties }), reads, vec![])
    }

    /// The value of LIMIT or OFFSET; null means none.
    fn row_count(&self, expr: Option<&Expr>, clause: &str) -> Result<Option<usize>> {
        let Some(expr) = expr else { return Ok(None) };
        let count = match compile(expr, &|_| None)?.eval(&self.env.eval(&[]), &[])? {
            Datum::Null => return Ok(None),
            Datum::Int8(v) => v,
            Datum::Int4(v) => i64::from(v),
            other => return Err(SqlError::internal(format!("{clause} of {other:?}"))),
        };
        let code = match clause {
            "LIMIT" => SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE,
            _ => SqlState::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE,
        };
        usize::try_from(count)
            .map(Some)
            .map_err(|_| SqlError::new(code, format!("{clause} must not be negative")))
    }
}

fn has_running_limit(query: &Query) -> bool {
    let varies = |e: &Expr| matches!(e.kind, ExprKind::Param(_) | ExprKind::Subquery(_));
    query.with_ties
        || query.limit.iter().chain(&query.offset).any(|e| rewrite::any(e, &varies) || has_volatile(e))
}

/// A column of the plan, by its name as it is.
fn column(name: &str) -> DfExpr {
    DfExpr::Column(Column::from_name(name))
}

fn height(plan: &LogicalPlan) -> u32 {
    1 + plan.inputs().into_iter().map(height).max().unwrap_or(0)
}
