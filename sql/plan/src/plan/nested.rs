//! Plans of the row executor for queries of any shape: joins, system catalogs, functions, groups, sorted rows, row locks, and
//! queries inside queries. See `docs/internals/decisions/020-one-cost-model.md`.
//!
//! The items of FROM are read one inside the other. Each column that is read has a place in one row, behind the statement's
//! parameters, and is a parameter for all expressions. So a table is read by the key or index that its predicates name, and a
//! subquery finds the row around it among its parameters.
//!
//! 1. Rewrites: `cte` inlines WITH queries, `union` makes an item of a set operation, `sets` of functions that return sets, `extremes`
//!    turns `min` and `max` into first rows. `full_join` gives a FULL JOIN a query of its own. `locking` says which subqueries may lock rows below a LIMIT.
//! 2. `from` lists items and predicates, with `semi_join` and `lift` for subqueries in WHERE and `equality` for what follows.
//!    `deferred` picks the columns that are decoded after the limit, or never.
//! 3. `order` searches the join orders. `step` joins one item by lookups or a hash table, `path` finds its access paths, and
//!    `planner` has the sizes. The result is in the types of `source`.
//! 4. `subplans` plans the other subqueries and the `calls` of functions, `group` aggregates, `window` window functions, and `estimate` adds up
//!    what the clauses cost.

mod calls;
mod catalog_columns;
mod cte;
mod deferred;
mod equality;
mod estimate;
mod extremes;
mod from;
mod full_join;
mod group;
mod lift;
mod locking;
mod order;
mod path;
mod planner;
mod semi_join;
mod sets;
mod source;
mod step;
mod subplans;
mod union;
mod window;

pub use calls::Calls;
pub(super) use calls::has_call;
pub(super) use equality::sides;
pub use group::{GroupCall, GroupPlan};
pub use planner::{Cost, Sizes};
pub use source::{HashJoin, InnerQuery, JoinStep, NestedSource, NestedTable, StepKind};
pub use subplans::{NestedSubPlan, PinnedFilter, Question, SubPlanKind};
pub use window::WindowPlan;

use super::BlockSample;
use super::access::TableRead;
use super::cost::{BATCH_JOIN, BATCH_START, LARGE_TABLE, UNCACHED_ROW};
use super::order::{CallOrder, is_sortable};
use super::pull_up::{merge_locked_tables, pull_up};
use crate::expr::{Compiled, EvalContext, compile};
use crate::table::{TableCodec, VectorIndex};
use from::Join;
use locking::LockedBelowLimit;
use planner::{Demand, Planner};
use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    CastKind, Distinct, Expr, ExprKind, FromKind, Properties, Query, Rewrite, SortKey, rewrite,
};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::{Arc, OnceLock};
use subplans::SubPlanBuilder;

/// The plan of a whole query.
#[derive(Debug)]
pub struct NestedPlan {
    pub query: NestedQuery,
    /// The rows that its tables were taken to have.
    pub(super) tables: Vec<(Arc<TableCodec>, f64)>,
    pub(super) assumptions: Vec<planner::Assumption>,
    /// It may search these. A session that wants exact results of one runs the query in the batch executor.
    pub(super) vector_indexes: Vec<Arc<VectorIndex>>,
    /// What the batch executor would spend on the statement, from its planning on.
    pub(super) batch_cost: f64,
    pub locks_rows: bool,
    pub calls: Calls,
    pub(super) outline: OnceLock<Arc<str>>,
}

impl NestedPlan {
    /// What the cheaper executor is expected to spend.
    pub fn min_cost(&self) -> f64 {
        self.query.cost.total().min(self.batch_cost)
    }

    /// Whether the row executor is expected to be the faster one.
    pub(super) fn beats_batches(&self) -> bool {
        let query = &self.query;
        let stops_early = query.limit.is_some() && query.can_stop_early();
        let whole =
            query.steps.iter().map(JoinStep::planned).filter(|table| {
                !stops_early && table.source.stored().is_some_and(|read| read.access.is_whole())
            });
        let uncached: f64 = whole.map(|table| table.cost.run).filter(|rows| *rows >= LARGE_TABLE).sum();
        query.cost.total() + uncached * UNCACHED_ROW <= self.batch_cost
    }

    /// The most values that one filter compares a row with, and that a custom plan would sort.
    pub(super) fn listed_values(&self, params: &[Datum]) -> usize {
        let mut most = 0;
        self.query.for_each_query(&mut |query| {
            for table in query.steps.iter().map(JoinStep::planned) {
                let of_source = table.source.model().and_then(|read| read.filter.as_ref());
                let filters = table.filter.iter().chain(of_source).chain(&query.late);
                most = filters.map(|filter| filter.listed_values(params)).fold(most, usize::max);
            }
        });
        most
    }
}

/// Expressions see no row: all that they need are parameters. A row grows from left to right: what is given, the columns of
/// each item of FROM, the results of `subplans` and `inner`, the aggregates, the window functions.
#[derive(Debug)]
pub struct NestedQuery {
    /// Parameters that the statement uses; in a subquery the whole row around it.
    pub given: usize,
    /// Those and the columns.
    pub width: usize,
    /// Predicates that read no item: without them there is no row.
    pub gate: Option<Compiled>,
    /// In the order in which they are read.
    pub steps: Vec<JoinStep>,
    /// Subqueries that `late` reads, for the joined rows.
    pub subplans: Vec<NestedSubPlan>,
    pub late: Option<Compiled>,
    pub pinned: Option<Box<PinnedFilter>>,
    /// Subqueries that everything below reads, for rows that pass `late`.
    pub inner: Vec<NestedSubPlan>,
    /// Only the select list reads `inner`: it is evaluated for the rows that go out.
    pub defers_inner: bool,
    pub groups: Option<GroupPlan>,
    pub windows: Vec<WindowPlan>,
    /// Empty: rows come in the requested order.
    pub order: Vec<(Compiled, CallOrder)>,
    /// The joined rows come in the order of so many of these keys: rows that are equal in them are grouped and sorted by
    /// themselves, and a limit ends the join.
    pub presorted: usize,
    /// They may come only roughly in that order (`plan::nearest`), so all rows of the limit are sorted together.
    pub is_approximate: bool,
    /// Of equal rows one is left.
    pub distinct: bool,
    /// DISTINCT ON: of rows that have the same values here the first is left.
    pub distinct_on: Vec<(Compiled, Oid)>,
    pub targets: Vec<(Compiled, Oid)>,
    pub limit: Option<Compiled>,
    pub offset: Option<Compiled>,
    /// WITH TIES: rows that equal the last one in these keys go out too.
    pub ties: Vec<(Compiled, CallOrder)>,
    /// Estimates for one run, and what the batch executor would spend on the query.
    pub rows: f64,
    pub cost: Cost,
    pub batch_cost: f64,
    /// That a run has any row. `rows` is at least 1.
    match_probability: f64,
}

impl NestedQuery {
    /// Whether rows go out as they are found, so that a limit ends the search.
    pub fn is_plain(&self) -> bool {
        self.order.is_empty()
            && self.groups.is_none()
            && self.windows.is_empty()
            && !self.distinct
            && self.distinct_on.is_empty()
    }

    /// Whether `found` holds for every read of a stored table, and everything else that is read is a query or VALUES.
    pub fn finds_its_rows(&self, found: &dyn Fn(&TableRead) -> bool) -> bool {
        self.steps.iter().all(|step| match &step.planned().source {
            NestedSource::Queries(queries) => queries.iter().all(|inner| inner.query.finds_its_rows(found)),
            NestedSource::Values(_) => true,
            source => source.model().is_some_and(found),
        }) && self.subqueries().all(|query| query.finds_its_rows(found))
    }

    /// The joins that bring all its items together, those of its subqueries too.
    fn joins(&self) -> usize {
        let mut items = 0_usize;
        self.for_each_query(&mut |query| {
            items += query.steps.iter().filter(|step| step.planned().source.queries().is_empty()).count();
        });
        items.saturating_sub(1)
    }

    /// Returns the queries in its expressions.
    pub fn subqueries(&self) -> impl Iterator<Item = &NestedQuery> {
        let pinned = self.pinned.iter().flat_map(|pinned| &pinned.subplans);
        self.subplans.iter().chain(pinned).chain(&self.inner).filter_map(NestedSubPlan::query)
    }

    /// Calls `visit` for this query and all queries in it.
    pub fn for_each_query<'q>(&'q self, visit: &mut dyn FnMut(&'q NestedQuery)) {
        visit(self);
        let items = self.steps.iter().flat_map(|step| step.planned().source.queries());
        items.chain(self.subqueries()).for_each(|query| query.for_each_query(visit));
    }

    fn reads_table(&self) -> bool {
        self.steps.iter().any(|step| step.planned().source.model().is_some())
    }

    /// Whether its first rows cost less than all.
    pub fn can_stop_early(&self) -> bool {
        self.is_plain() || self.presorted > 0
    }
}

/// A query after the rewrites that depend on neither sizes nor values.
#[derive(Debug)]
pub(super) struct Rewritten {
    pub(super) query: Query,
    /// Parameters that it uses.
    pub(super) params: usize,
}

impl Rewritten {
    /// Each row of the plan begins with a copy of the parameters up to the last that is read.
    pub(super) fn new(query: Query) -> Rewritten {
        let mut reads = vec![];
        from::add_reads(&query, &mut reads);
        Rewritten { query, params: reads.last().map_or(0, |last| last + 1) }
    }
}

/// `None`: its WITH queries need the batch executor.
pub(super) fn rewritten(query: &Query, eval: &EvalContext<'_>) -> Result<Option<Rewritten>> {
    let mut query = query.clone();
    if !cte::inline_ctes(&mut query, eval.call.catalog)? {
        return Ok(None);
    }
    pull_up(&mut query, eval.call.catalog, eval.call.session)?;
    Ok(Some(Rewritten::new(query)))
}

/// Plans a query; `None`: its shape needs the batch executor. The values of `eval` are not used.
pub(super) fn plan_nested(
    Rewritten { query, params }: &Rewritten,
    eval: &EvalContext<'_>,
    sizes: Option<Sizes<'_>>,
) -> Result<Option<NestedPlan>> {
    let eval = EvalContext { params: &[], ..*eval };
    // A shape shows all that its statement reads, so it cannot have calls.
    let calls =
        calls::calls_of(query, eval.call.catalog).filter(|calls| *calls == Calls::None || sizes.is_some());
    let Some(calls) = calls else { return Ok(None) };
    let planner = Planner::new(&eval, sizes, *params);
    let locks_rows = query.properties(None).locks_rows;
    let planned = match plan(&planner, query, *params, Demand::ALL) {
        // Only the batch executor decides that a query is not supported.
        Err(error) if error.code() == SqlState::FEATURE_NOT_SUPPORTED => None,
        planned => planned?,
    };
    Ok(planned.map(|query| NestedPlan {
        batch_cost: BATCH_START + query.joins() as f64 * BATCH_JOIN + query.batch_cost,
        query,
        tables: planner.tables.take(),
        assumptions: planner.assumptions.take(),
        vector_indexes: planner.vector_indexes.take(),
        locks_rows,
        calls,
        outline: OnceLock::new(),
    }))
}

/// Rows of DISTINCT ON come sorted by its keys, also by those that ORDER BY does not name.
fn sort_by_distinct_keys(query: &mut Query) {
    if let Distinct::On(keys) = &query.distinct
        && query.order_by.len() < keys.len()
    {
        let ascending = |key: &Expr| SortKey { expr: key.clone(), descending: false, nulls_first: false };
        query.order_by.extend(keys.iter().map(ascending));
    }
}

/// Plans a query whose rows begin with `given` values.
fn plan(planner: &Planner<'_>, query: &Query, given: usize, demand: Demand) -> Result<Option<NestedQuery>> {
    let catalog = planner.catalog;
    let mut rest = union::wrapped(query, catalog);
    merge_locked_tables(&mut rest, catalog)?;
    sets::move_to_from(&mut rest)?;
    extremes::look_at_ends(&mut rest, catalog)?;
    let locked = LockedBelowLimit::of(&rest);
    if !planner.spend(rest.nodes() / planner::NODES_PER_EFFORT)
        || !fits(&rest, catalog)
        || locked == LockedBelowLimit::NeedsBatch
    {
        return Ok(None);
    }
    // Each scan draws its own sample, so the table must be read only once.
    let is_read_once = given == planner.params && demand.loops <= 1.0;
    let sample = if is_read_once { BlockSample::of(&rest, planner.eval)? } else { None };
    if sample.is_none() && !rest.samples.is_empty() {
        return Ok(None);
    }
    let sorted_by = rest.order_by.len();
    sort_by_distinct_keys(&mut rest);
    let Some(mut join) = Join::take(&mut rest, catalog, given, planner.params)? else { return Ok(None) };
    if (sample.is_some() && join.items.len() > 1) || locking::locks_too_early(&join) {
        return Ok(None);
    }
    join.sample = sample;
    let defers_inner = !rest.is_grouped()
        && rest.windows.is_empty()
        && !matches!(rest.distinct, Distinct::All)
        && !rest.order_by.iter().any(|key| has_subplan(&key.expr));
    deferred::find_null_tested(&mut join, &rest);
    deferred::defer_columns(&mut join, &rest, defers_inner, catalog)?;
    let found = estimate::cheapest(planner, &join, &rest, demand)?;
    let found = found.filter(|(_, estimate)| locked == LockedBelowLimit::Nothing || !estimate.can_stop_early);
    let Some((steps, mut estimate)) = found else { return Ok(None) };
    rest.ctes.clear();
    let is_approximate =
        estimate.presorted > 0 && rest.limit.is_some() && join.distance_key(&rest, catalog).is_some();
    let mut subplan_builder = SubPlanBuilder::new(planner, join.width);
    subplan_builder.loops = demand.loops * estimate.joined_rows();
    let (pinned, late): (Vec<Expr>, Vec<Expr>) =
        join.late.iter().flat_map(conjuncts_of).cloned().partition(|e| calls::is_pinned(e, catalog));
    join.late = all_of(late);
    let Some(subplans) = subplan_builder.take(join.late.as_mut())? else { return Ok(None) };
    let pinned = match pinned.is_empty() {
        true => None,
        // Below a sort of all rows, each of them has to reach the calls.
        false => match subplan_builder.pinned(pinned)?.filter(|_| estimate.can_stop_early) {
            Some(pinned) => Some(Box::new(pinned)),
            None => return Ok(None),
        },
    };
    if defers_inner {
        subplan_builder.loops = demand.loops * estimate.given_rows();
    }
    let outputs = rest.targets.iter_mut().map(|target| &mut target.expr);
    let keys = rest.order_by.iter_mut().map(|key| &mut key.expr);
    let Some(inner) =
        subplan_builder.take(outputs.chain(keys).chain(&mut rest.group_by).chain(&mut rest.having))?
    else {
        return Ok(None);
    };
    estimate.add_subplans(&subplans, &inner, defers_inner);
    if let Some(pinned) = &pinned {
        estimate.add_subplans(&pinned.subplans, &[], defers_inner);
    }
    let mut groups = None;
    if rest.is_grouped() {
        groups = GroupPlan::take(&mut rest, given..subplan_builder.known())?;
        if groups.is_none() {
            return Ok(None);
        }
    }
    let numbered = subplan_builder.known() + groups.as_ref().map_or(0, GroupPlan::width);
    let windows = window::take_windows(&mut rest, numbered)?;
    let distinct = matches!(rest.distinct, Distinct::All);
    let distinct_on = match &rest.distinct {
        Distinct::On(keys) => {
            keys.iter().map(|key| Ok((constant(key)?, key.ty.oid))).collect::<Result<_>>()?
        }
        Distinct::No | Distinct::All => vec![],
    };
    let is_sorted =
        estimate.presorted == rest.order_by.len() && groups.is_none() && !distinct && distinct_on.is_empty();
    let order = if is_sorted && !is_approximate { vec![] } else { sort_keys(&rest.order_by)? };
    let visible = rest.targets.iter().filter(|target| !target.junk);
    Ok(Some(NestedQuery {
        given,
        width: join.width,
        gate: join.gate.as_ref().map(constant).transpose()?,
        steps,
        subplans,
        late: join.late.as_ref().map(constant).transpose()?,
        pinned,
        inner,
        defers_inner,
        groups,
        windows,
        presorted: estimate.presorted.min(order.len()),
        is_approximate,
        order,
        distinct,
        distinct_on,
        targets: visible.map(|t| Ok((constant(&t.expr)?, t.expr.ty.oid))).collect::<Result<_>>()?,
        limit: rest.limit.as_ref().map(constant).transpose()?,
        offset: rest.offset.as_ref().map(constant).transpose()?,
        ties: if rest.with_ties { sort_keys(&rest.order_by[..sorted_by])? } else { vec![] },
        rows: estimate.rows(),
        cost: estimate.cost(),
        batch_cost: estimate.batch_cost,
        match_probability: estimate.match_probability,
    }))
}

/// The parameter behind `before` others.
pub(super) fn parameter(before: usize) -> Result<ExprKind> {
    let number = u16::try_from(before + 1)
        .map_err(|_| SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "too many aggregates in a query"))?;
    Ok(ExprKind::Param(number))
}

pub(super) fn all_of(mut predicates: Vec<Expr>) -> Option<Expr> {
    match predicates.len() {
        0 | 1 => predicates.pop(),
        _ => Some(Expr::new(ExprKind::And(predicates), TypeRef::of(Oid::BOOL))),
    }
}

fn constant(expr: &Expr) -> Result<Compiled> {
    compile(expr, &|_| None)
}

fn sort_keys(keys: &[SortKey]) -> Result<Vec<(Compiled, CallOrder)>> {
    keys.iter().map(|key| Ok((constant(&key.expr)?, CallOrder::of(key)))).collect()
}

/// Whether all that the query computes can be computed here. Subqueries are looked at when they are planned.
fn fits(query: &Query, catalog: &CatalogSnapshot) -> bool {
    let groups = query.aggregated || !query.group_by.is_empty();
    let sortable = |expr: &Expr| is_sortable(expr.ty.oid, catalog);
    let mut plain = (!query.with_ties || query.locking.is_empty())
        && match &query.distinct {
            Distinct::No => true,
            Distinct::All => query.targets.iter().all(|target| sortable(&target.expr)),
            Distinct::On(keys) => {
                keys.iter().all(|key| sortable(key) && !has_subplan(key) && !has_window(key))
            }
        }
        && query.set_op.is_none()
        && (query.locking.is_empty() || !query.secured)
        && (groups || !query.is_grouped())
        && query.order_by.iter().all(|key| sortable(&key.expr))
        && [&query.limit, &query.offset].into_iter().flatten().all(|count| !has_subplan(count));
    let mut visit = |expr: &Expr| plain &= is_computable(expr, query);
    let is_function = |e: &Expr| {
        query.ranges.iter().any(|entry| {
            matches!(&entry.kind, FromKind::Functions { calls, .. } if calls.iter().any(|f| std::ptr::eq(&f.call, e)))
        })
    };
    query.for_each_expr(&mut |expr| {
        if is_function(expr) { operands(expr).iter().for_each(&mut visit) } else { visit(expr) }
    });
    plain
}

fn has_window(expr: &Expr) -> bool {
    rewrite::any(expr, &|e| matches!(e.kind, ExprKind::Window(_)))
}

/// What a function in FROM gets; the function itself where it gives no set.
fn operands(call: &Expr) -> &[Expr] {
    match &call.kind {
        ExprKind::SetCall { function, args }
            if *function >= Oid::FIRST_USER || !function.runs_statements() =>
        {
            args
        }
        _ => std::slice::from_ref(call),
    }
}

pub(super) fn has_subplan(expr: &Expr) -> bool {
    rewrite::any(expr, &|e| matches!(e.kind, ExprKind::Subquery(_)) || calls::is_call(e))
}

/// As `is_scalar`, with subplans and the aggregates and window functions of its query.
pub(super) fn is_computable(expr: &Expr, query: &Query) -> bool {
    let mut computable = true;
    expr.walk(&mut |e| {
        computable &= match &e.kind {
            ExprKind::Aggregate(call) => {
                // Direct arguments are evaluated with each row, which lacks the nulls of a grouping set.
                let has_args = query.grouping_sets.is_none() || call.direct.is_empty();
                query.is_grouped() && has_args && sql_functions::aggregate(call.function).is_some()
            }
            ExprKind::Window(call) => window::is_supported(call, query),
            ExprKind::Grouping(_) => query.grouping_sets.is_some(),
            ExprKind::SetCall { .. } => false,
            ExprKind::Call { function, .. } => *function >= Oid::FIRST_USER || !function.runs_statements(),
            ExprKind::Cast { kind: CastKind::Function(function), .. } => {
                Properties::of_function(*function, None).allows(Rewrite::Repeat)
            }
            _ => true,
        };
    });
    computable
}
