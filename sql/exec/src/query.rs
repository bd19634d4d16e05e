//! Runs a query in the executor that `plan::query` chooses: the row executor within its budget, else the batch executor, with the
//! parts that `plan::mixed` takes out of it.

use crate::row::nested::{self, Measurements, Outcome, Rows, ends_statement};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use sql_batch::{BatchRun, BatchState, GivenRows};
use sql_catalog::ir::Query;
use sql_catalog::statistics::Size;
use sql_functions::set;
use sql_plan::expr::set_function::SideBySide;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{
    CallPlan, Calls, FunctionScan, NestedPlan, Plan, QueryPlan, RowPart, RowRun, Sizes, StableCall,
    StableCalls, has_empty_input, mixed_plan,
};
use sql_runtime::access::instrument::Instrument;
use sql_runtime::access::{ExecContext, Progress, RowSink};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How a `QueryPlan` has run.
#[derive(Default)]
pub struct QueryRun {
    /// If the query has stable calls, these are the parameters that its rest has run with.
    pub params: Option<Vec<Datum>>,
    /// If it also has a `batch`, the row executor has given up.
    pub row: Option<(Arc<NestedPlan>, Measurements)>,
    pub parts: Vec<(Arc<RowPart>, Measurements)>,
    pub batch: Arc<OnceLock<BatchRun>>,
}

/// The part of a statement's execution that has planned.
pub fn query_planning(instrument: &Instrument) -> Duration {
    let batches = instrument.queries::<QueryRun>().filter_map(|run| run.batch.get());
    instrument.planning + batches.map(|batch| batch.planning).sum::<Duration>()
}

fn noted<'c>(query: &QueryPlan, cx: &'c mut ExecContext<'_>) -> Option<&'c mut QueryRun> {
    cx.instrument()?.query_mut(query)
}

/// A query between two calls.
pub enum QueryState {
    /// With the rows that were computed for it before.
    Start(GivenRows),
    /// Its stable calls have run. It holds the state and the parameters of the rest.
    Called(Box<(QueryState, Vec<Datum>)>),
    /// Its rows, and those that went out since the portal was last suspended.
    Found(Rows, u64),
    /// The results of its `FunctionScan`, and the same count. The mutex makes a portal `Sync`, and is never locked.
    Results(Box<(Arc<FunctionScan>, Mutex<SideBySide>)>, u64),
    /// With what is left of the query in a mixed plan.
    Batch(Box<(BatchState, Option<Query>)>),
}

impl Default for QueryState {
    fn default() -> QueryState {
        QueryState::Start(GivenRows::default())
    }
}

impl QueryState {
    /// Rows since the portal was last suspended.
    pub fn sent(&self) -> u64 {
        match self {
            QueryState::Start(_) => 0,
            QueryState::Called(called) => called.0.sent(),
            QueryState::Found(_, sent) | QueryState::Results(_, sent) => *sent,
            QueryState::Batch(batch) => batch.0.sent(),
        }
    }
}

/// Runs or goes on. The future's type is erased: with the executors' inside it, those of the callers would be nested deeper than
/// the compiler follows.
pub fn run<'r>(
    state: &'r mut QueryState,
    (plan, query): (&'r Plan, &'r QueryPlan),
    params: &'r [Datum],
    cx: &'r mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &'r mut dyn RowSink,
) -> BoxFuture<'r, Result<Progress>> {
    Box::pin(async move {
        let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
        let mut calls_first = query.stable_calls(&eval)?;
        loop {
            match state {
                QueryState::Start(given) if let Some(calls) = calls_first => {
                    let Some(params) = Box::pin(call_first(calls, plan, params, cx)).await? else {
                        calls_first = None;
                        continue;
                    };
                    if let Some(noted) = noted(query, cx) {
                        noted.params = Some(params.clone());
                    }
                    *state = QueryState::Called(Box::new((QueryState::Start(std::mem::take(given)), params)));
                }
                QueryState::Called(called) => {
                    let (state, params) = &mut **called;
                    let rest = &calls_first.expect("only a query with stable calls has this state").rest;
                    return run(state, (plan, rest), params, cx, max_rows, sink).await;
                }
                QueryState::Start(given) => {
                    *state = start(std::mem::take(given), (plan, query), params, cx, max_rows).await?
                }
                QueryState::Found(rows, sent) => return send(rows.map(Ok), sent, max_rows, sink),
                QueryState::Results(results, sent) => {
                    let (scan, results) = &mut **results;
                    let project = |row: Result<Vec<Datum>>| {
                        cx.cancel.check()?;
                        let row = row?;
                        scan.targets.iter().map(|target| target.eval(&eval, &row)).collect()
                    };
                    return send(results.get_mut().map(project), sent, max_rows, sink);
                }
                QueryState::Batch(batch) => {
                    let (state, rest) = &mut **batch;
                    let query = rest.as_ref().unwrap_or(&query.query);
                    return sql_batch::run(state, plan, query, params, cx, max_rows, sink).await;
                }
            }
        }
    })
}

/// A call that fails runs again in its place, which doubles the work for each function around it. Inside this many functions,
/// calls run only in their places, in the batch executor.
const MAX_CALL_DEPTH: u16 = 6;

/// Runs the stable calls of a query, and returns the parameters of its rest. `None`: the query has to run as it is written, since
/// the error of a call counts only if a row reaches it.
pub async fn call_first(
    calls: &StableCalls,
    plan: &Plan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Option<Vec<Datum>>> {
    if cx.depth >= MAX_CALL_DEPTH {
        return Ok(None);
    }
    let end = savepoint(cx);
    match call_all(calls, plan, params, cx).await {
        Ok(params) => end(cx, Ending::Release).map(|()| Some(params)),
        Err(error) if ends_statement(&error) => Err(error),
        Err(_) => end(cx, Ending::Rollback).map(|()| None),
    }
}

enum Ending {
    Release,
    Rollback,
}

/// Sets a savepoint before calls that may have to run again, and returns what ends it.
fn savepoint(
    cx: &mut ExecContext<'_>,
) -> impl FnOnce(&mut ExecContext<'_>, Ending) -> Result<()> + Send + use<> {
    cx.take_notices();
    let (effects, opened, notices) =
        (cx.info.effects.mark(), cx.info.objects.opened_mark(), cx.notices.len());
    let random = cx.info.random.mark();
    // The calls and the query share a snapshot, even if the savepoint opens the store's transaction.
    cx.txn.view(cx.node);
    let statement = cx.txn.outer_statement();
    let savepoint = cx.txn.savepoint(cx.node);
    cx.txn.keep_snapshot(statement);
    move |cx: &mut ExecContext<'_>, ending: Ending| {
        if let Ending::Rollback = ending {
            let statement = cx.txn.outer_statement();
            cx.txn.rollback_to(&savepoint)?;
            cx.txn.resume(statement);
            cx.info.effects.back_to(effects);
            cx.info.random.back_to(random);
            cx.info.objects.close_since(opened);
            cx.take_notices();
            cx.notices.truncate(notices);
        }
        cx.txn.release(savepoint)?;
        Ok(())
    }
}

/// Runs a plan of the row executor. If that gives up, its calls leave no trace.
async fn attempt(
    run: &RowRun,
    eval: EvalContext<'_>,
    given: &GivenRows,
    measurements: &Measurements,
    cx: &mut ExecContext<'_>,
) -> Result<Outcome> {
    if run.plan.calls != Calls::None && cx.depth >= MAX_CALL_DEPTH {
        return Ok(Outcome::Failed);
    }
    let end = (run.plan.calls == Calls::Repeatable).then(|| savepoint(cx));
    let outcome = nested::run(run, eval, given, measurements, cx).await?;
    if let Some(end) = end {
        end(cx, if matches!(outcome, Outcome::Rows(_)) { Ending::Release } else { Ending::Rollback })?;
    }
    Ok(outcome)
}

async fn call_all(
    calls: &StableCalls,
    plan: &Plan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Datum>> {
    let mut params = params.to_vec();
    params.resize(calls.params, Datum::Null);
    for call in &calls.calls {
        let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params: &params };
        let result = match call {
            StableCall::Function(call) => {
                results_of(call, eval, cx).await?.next().transpose()?.unwrap_or(Datum::Null)
            }
            StableCall::Value(value) => value.eval(&eval, &[])?,
        };
        params.push(result);
    }
    Ok(params)
}

async fn start(
    mut given: GivenRows,
    (plan, query): (&Plan, &QueryPlan),
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
) -> Result<QueryState> {
    let (view, store) = (cx.txn.view(cx.node), &cx.node.statistics);
    let sizes = Sizes { store, view: &view };
    let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
    // Only the executors measure their steps.
    if let Some(scan) = query.function_scan(&eval)?.filter(|_| cx.instrument().is_none()) {
        cx.note_outline(|| "row".into());
        let mut rows = SideBySide::new(scan.ordinality);
        rows.add_results(&scan.function, results_of(&scan.call, eval, cx).await?, &eval)?;
        return Ok(QueryState::Results(Box::new((scan.clone(), Mutex::new(rows))), 0));
    }
    if given.has_empty()
        && cx.instrument().is_none()
        && has_empty_input(&query.query, &plan.catalog, &|slot| given.is_empty(slot))
    {
        return Ok(QueryState::Found(Rows::default(), 0));
    }
    let since = cx.now_if_measured();
    let run = match cx.instrument().map(|instrument| instrument.sample) {
        None => query.choose(sizes, &eval, &|table| store.tries.is_due(table))?,
        // What is measured does not depend on whose turn it is to probe.
        Some(None) => query.choose(sizes, &eval, &|table| store.tries.is_small(table))?,
        Some(Some(_)) => Some(whatever_it_costs(query, sizes, &eval)?),
    };
    // Only the batch executor locks rows and has side effects no further than the client has fetched.
    let run = run.filter(|run| {
        !(run.plan.locks_rows || run.plan.calls == Calls::WithSideEffects) || max_rows.is_none()
    });
    let mixed = if run.is_none() { mixed_plan(&query.query, sizes, &eval)? } else { None };
    if let Some((since, instrument)) = since.zip(cx.instrument()) {
        instrument.planning += since.elapsed();
        instrument.query_mut(query).map(std::mem::take::<QueryRun>);
    }
    if let Some(run) = run {
        let measurements = measured(query, cx, |noted, own| noted.row = Some((run.plan.clone(), own)));
        match attempt(&run, eval, &given, &measurements, cx).await? {
            Outcome::Rows(rows) => {
                store.tries.report(&run.probed, Size::Small);
                cx.note_outline(|| run.plan.outline(&plan.catalog));
                return Ok(QueryState::Found(rows, 0));
            }
            Outcome::TooMany if run.budget.is_infinite() => return Err(too_large_to_sample()),
            Outcome::TooMany if run.probed.is_empty() => query.report_overrun(),
            Outcome::TooMany => store.tries.report(&run.probed, Size::Large),
            Outcome::Failed => {}
        }
    }
    let (mut rest, parts) = mixed.map_or((None, vec![]), |mixed| (Some(mixed.query), mixed.parts));
    for part in parts.into_iter().map(Arc::new) {
        let measurements = measured(query, cx, |noted, own| noted.parts.push((part.clone(), own)));
        let Outcome::Rows(rows) = Box::pin(attempt(&part.run, eval, &given, &measurements, cx)).await? else {
            noted(query, cx).into_iter().for_each(|run| run.parts.clear());
            rest = None;
            break;
        };
        given.set(part.slot, rows.collect());
    }
    let noted = noted(query, cx).map(|run| run.batch.clone());
    Ok(QueryState::Batch(Box::new((BatchState::over(given, noted), rest))))
}

async fn results_of(call: &CallPlan, eval: EvalContext<'_>, cx: &mut ExecContext<'_>) -> Result<set::Rows> {
    let args = call.args.iter().map(|arg| arg.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
    cx.runner.call_function(call.function, &call.types, args, cx).await
}

/// Where a run of the row executor counts; `keep` gives that to the instrument, if there is one.
fn measured(
    query: &QueryPlan,
    cx: &mut ExecContext<'_>,
    keep: impl FnOnce(&mut QueryRun, Measurements),
) -> Measurements {
    let Some(instrument) = cx.instrument() else { return Measurements::default() };
    let measurements = Measurements::on(instrument.sample);
    if let Some(run) = instrument.query_mut(query) {
        keep(run, measurements.clone());
    }
    measurements
}

/// Only the row executor keeps samples.
fn whatever_it_costs(query: &QueryPlan, sizes: Sizes<'_>, eval: &EvalContext<'_>) -> Result<RowRun> {
    let plan = query.row_plan(sizes, eval)?.filter(|plan| plan.calls == Calls::None);
    let plan =
        plan.ok_or_else(|| SqlError::not_built("EXPLAIN (SAMPLE) of a query that needs the batch executor"))?;
    Ok(RowRun { plan, budget: f64::INFINITY, probed: vec![] })
}

fn too_large_to_sample() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the query holds too many rows for EXPLAIN (SAMPLE)")
        .with_hint("Add a filter, or a LIMIT.")
}

fn send(
    rows: impl Iterator<Item = Result<Vec<Datum>>>,
    sent: &mut u64,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    for (row, now) in rows.zip(1..) {
        sink.row(&row?)?;
        *sent += 1;
        if max_rows == Some(now) {
            *sent = 0;
            return Ok(Progress::Suspended);
        }
        if sink.is_full() {
            return Ok(Progress::Paused);
        }
    }
    Ok(Progress::Done(format!("SELECT {sent}")))
}
