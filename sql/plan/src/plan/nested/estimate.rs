//! The cheapest join for a query's other clauses, and what the whole query costs.
//!
//! A query with a limit is searched twice: for all its rows, and for plans that give the first ones in order.

use sql_bind::bind::{conjuncts_of, same_expr};
use sql_catalog::ir::{Distinct, Expr, Query};
use sql_types::Result;

use super::from::Join;
use super::order::Search;
use super::path::{EQUAL, distinct};
use super::planner::{Cost, Demand, Planner};
use super::source::JoinStep;
use super::step::Steps;
use super::subplans::{NestedSubPlan, SubPlanKind};
use crate::plan::cost::{BATCH_APPLY, BATCH_REQUEST, BATCH_ROW, ROW};
use crate::plan::nearest::distance_key;
use crate::plan::pull_up::count;
use crate::plan::select::is_scalar;

/// A LIMIT that is a parameter.
const UNKNOWN_LIMIT: f64 = 50.0;
/// The first rows are taken to lie so many times further apart than on average.
const UNEVENNESS: f64 = 2.0;
/// The selectivity of a predicate with a subquery, and of HAVING.
const LATE: f64 = 0.5;
/// What the batch executor spends for each row on a correlated subquery that it joins.
const BATCH_SUBPLAN: f64 = 2.0;
/// The batch executor spends this share of a call's cost, since it runs most functions inside their expressions.
const BATCH_CALL: f64 = 0.5;

pub(super) struct Estimate {
    /// Of the join, with what is evaluated for each of its rows.
    joined: Cost,
    joined_rows: f64,
    /// The batch executor evaluates a predicate on one item before the joins: the most rows that reach a call there.
    called_rows: f64,
    /// The rows of the result without its limit, and with it.
    all_rows: f64,
    limit: Option<f64>,
    pub(super) match_probability: f64,
    /// The rows that are read of the result.
    wanted: Option<f64>,
    pub(super) can_stop_early: bool,
    /// The fraction of the joined rows that is sorted before the first comes out.
    first_part: f64,
    pub(super) presorted: usize,
    pub(super) batch_cost: f64,
}

/// `None`: an item needs the batch executor.
pub(super) fn cheapest(
    planner: &Planner<'_>,
    join: &Join,
    query: &Query,
    demand: Demand,
) -> Result<Option<(Vec<JoinStep>, Estimate)>> {
    let rows_of = |e: &Expr| count(e).map_or(UNKNOWN_LIMIT, |rows| rows as f64);
    let skipped = query.offset.as_ref().map_or(0.0, rows_of);
    let limit = query.limit.as_ref().map(|limit| rows_of(limit) + skipped);
    let wanted = limit.into_iter().chain(demand.rows.map(|rows| rows + skipped)).reduce(f64::min);
    let mut steps = Steps::new(planner, join, query);
    let mut search =
        Search { planner, join, query, demand: Demand { rows: wanted, ..demand }, first_rows: None };
    let Some(mut plan) = search.run(&mut steps)? else { return Ok(None) };
    let joined_rows = plan.rows;
    let match_probability = if query.is_grouped() { 1.0 } else { plan.expected_rows.min(1.0) };
    let all_rows = result_rows(planner, join, query, joined_rows)?;
    let usable = usable_keys(query);
    let gathers = query.is_grouped() || !matches!(query.distinct, Distinct::No) || !query.windows.is_empty();
    let can_stop = |presorted: usize| presorted.min(usable) > 0 || (query.order_by.is_empty() && !gathers);
    // A vector index can beat a scan even if all rows that pass are wanted.
    let fraction = wanted.map(|rows| (rows * UNEVENNESS / all_rows).min(1.0));
    let fraction = fraction.filter(|fraction| *fraction < 1.0 || distance_key(query).is_some());
    if let Some(fraction) = fraction.filter(|_| can_stop(usize::MAX)) {
        let whole = search.cost_of(plan.cost) + demand.loops * joined_rows * ROW;
        search.first_rows = Some((fraction, joined_rows));
        let is_cheaper =
            |first: &super::order::Partial| can_stop(first.presorted) && search.cost_of(first.cost) < whole;
        plan = search.run(&mut steps)?.filter(is_cheaper).unwrap_or(plan);
    }
    let (mut finished, mut batch_cost, mut called_rows) = (vec![], joined_rows * BATCH_ROW, 0.0_f64);
    for (at, joined) in plan.steps.iter().enumerate() {
        let is_repeated = demand.loops > 1.0 || plan.steps[..at].iter().any(|before| !before.path.is_single);
        let (step, of_batches) = steps.finish(joined, is_repeated)?;
        let outer_rows = finished.last().map_or(1.0, |last: &JoinStep| last.rows);
        batch_cost += of_batches + if joined.is_lateral(join) { outer_rows * BATCH_APPLY } else { 0.0 };
        // `of_batches` has one pass over the item.
        batch_cost += (outer_rows - 1.0) * steps.batch_cost_per_row(joined)?;
        called_rows = called_rows.max(steps.called_rows(joined)?);
        finished.push(step);
    }
    let locks = join.items.iter().filter(|item| item.lock.is_some()).count();
    batch_cost += locks as f64 * wanted.map_or(all_rows, |rows| rows.min(all_rows)) * BATCH_REQUEST;
    let presorted = plan.presorted.min(usable);
    let sets = query.grouping_sets.as_ref().map_or(1, Vec::len);
    batch_cost += joined_rows * BATCH_ROW * sets.saturating_sub(1) as f64;
    let passes = usize::from(gathers) * sets + usize::from(presorted < query.order_by.len());
    let joined = Cost { run: plan.cost.run + joined_rows * ROW * passes as f64, ..plan.cost };
    let can_stop_early = can_stop(presorted);
    let first_part = first_part(planner, join, query, presorted)?;
    Ok(Some((
        finished,
        Estimate {
            joined,
            joined_rows,
            called_rows,
            all_rows,
            limit,
            match_probability,
            wanted,
            can_stop_early,
            first_part,
            presorted,
            batch_cost,
        },
    )))
}

/// An incremental sort reads all rows that are equal in the `presorted` keys.
fn first_part(planner: &Planner<'_>, join: &Join, query: &Query, presorted: usize) -> Result<f64> {
    if presorted == 0 || presorted == query.order_by.len() {
        return Ok(0.0);
    }
    let parts = query.order_by[..presorted].iter().map(|key| distinct(planner, join, &key.expr));
    Ok(1.0 / parts.product::<Result<f64>>()?)
}

/// The leading sort keys that split the rows into parts which the other clauses need not compare with each other.
fn usable_keys(query: &Query) -> usize {
    let keys = query.order_by.iter().take_while(|key| is_scalar(&key.expr));
    match &query.distinct {
        _ if !query.windows.is_empty() || query.grouping_sets.is_some() => 0,
        _ if query.is_grouped() && query.group_by.is_empty() => 0,
        Distinct::On(own) => keys.take_while(|key| own.iter().any(|own| same_expr(own, key.value()))).count(),
        Distinct::No | Distinct::All => keys.count(),
    }
}

/// What is left of the joined rows after the subqueries of WHERE, groups and DISTINCT.
fn result_rows(planner: &Planner<'_>, join: &Join, query: &Query, joined: f64) -> Result<f64> {
    let halved = join.late.iter().chain(&query.having).flat_map(conjuncts_of).count();
    let keys: Vec<&Expr> = match &query.distinct {
        _ if query.is_grouped() => query.group_by.iter().collect(),
        Distinct::All => query.targets.iter().map(|target| &target.expr).collect(),
        Distinct::On(keys) => keys.iter().collect(),
        Distinct::No => return Ok((joined * LATE.powi(halved as i32)).max(1.0)),
    };
    let groups = keys.into_iter().map(|key| distinct(planner, join, key)).product::<Result<f64>>()?;
    Ok((groups.min(joined) * LATE.powi(halved as i32)).max(1.0))
}

impl Estimate {
    /// The fraction of the joined rows that so many rows of the result need.
    fn fraction(&self, rows: Option<f64>) -> f64 {
        rows.filter(|_| self.can_stop_early)
            .map_or(1.0, |rows| (rows * UNEVENNESS / self.all_rows).clamp(self.first_part, 1.0))
    }

    /// The joined rows that are read.
    pub(super) fn joined_rows(&self) -> f64 {
        (self.joined_rows * self.fraction(self.wanted)).max(1.0)
    }

    /// The rows that are read of the result.
    pub(super) fn given_rows(&self) -> f64 {
        self.wanted.map_or(self.all_rows, |rows| rows.min(self.all_rows))
    }

    pub(super) fn rows(&self) -> f64 {
        self.limit.map_or(self.all_rows, |rows| rows.clamp(1.0, self.all_rows))
    }

    pub(super) fn add_subplans(
        &mut self,
        late: &[NestedSubPlan],
        inner: &[NestedSubPlan],
        defers_inner: bool,
    ) {
        let outputs = if defers_inner { self.rows() / self.fraction(self.limit) } else { self.joined_rows };
        let late = late.iter().map(|subplan| (subplan, self.joined_rows, self.called_rows));
        let all: Vec<_> = late.chain(inner.iter().map(|subplan| (subplan, outputs, 0.0))).collect();
        for (subplan, rows, called_rows) in all {
            self.joined.once += subplan.cost.once;
            self.joined.run += rows * (ROW + subplan.cost.startup + subplan.cost.run);
            let Some(query) = subplan.query() else {
                self.batch_cost += rows.max(called_rows * if subplan.guard.is_some() { EQUAL } else { 1.0 })
                    * match subplan.kind {
                        SubPlanKind::Function { has_own_session: true, .. } => BATCH_REQUEST,
                        _ => subplan.cost.run * BATCH_CALL,
                    };
                continue;
            };
            let runs_again = query.limit.is_some() && subplan.cost.startup + subplan.cost.run > 0.0;
            let each = if runs_again || (subplan.lacks_join_key && query.reads_table()) {
                BATCH_APPLY
            } else {
                BATCH_SUBPLAN
            };
            // It has no vector index, and would scan the table each time.
            let scans = if runs_again && query.is_approximate { rows } else { 1.0 };
            self.batch_cost += scans * query.batch_cost + rows * each;
        }
    }

    pub(super) fn cost(&self) -> Cost {
        let Cost { once, startup, run } = self.joined;
        match self.can_stop_early {
            true => Cost {
                once,
                startup: startup + run * self.first_part,
                run: run * (self.fraction(self.limit) - self.first_part),
            },
            false => Cost { once, startup: startup + run, run: 0.0 },
        }
    }
}
