//! Runs a query in the executor that `plan::query` chooses: the row executor within its budget, else the batch executor, with the
//! parts that `plan::mixed` takes out of it.

use super::access::{ExecContext, Progress, RowSink};
use super::batch::{self, BatchState, GivenRows};
use super::row::nested::{self, Measurements, Outcome, Rows};
use crate::Result;
use crate::expr::{CallContext, EvalContext};
use crate::ir::Query;
use crate::plan::{Plan, QueryPlan, Sizes, mixed_plan};
use crate::statistics::Size;
use crate::types::Datum;
use futures::future::BoxFuture;

/// A query between two calls.
pub enum QueryState {
    /// With the rows that were computed for it before.
    Start(GivenRows),
    /// Its rows, and those that went out since the portal was last suspended.
    Found(Rows, u64),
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
            QueryState::Found(_, sent) => *sent,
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
        loop {
            match state {
                QueryState::Start(given) => {
                    *state = start(std::mem::take(given), (plan, query), params, cx, max_rows).await?
                }
                QueryState::Found(rows, sent) => return send(rows, sent, max_rows, sink),
                QueryState::Batch(batch) => {
                    let (state, rest) = &mut **batch;
                    let query = rest.as_ref().unwrap_or(&query.query);
                    return Box::pin(batch::run(state, plan, query, params, cx, max_rows, sink)).await;
                }
            }
        }
    })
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
    let in_batches = |given, rest| Ok(QueryState::Batch(Box::new((BatchState::over(given), rest))));
    // Only the batch executor locks no more rows than have been fetched.
    let run = query.choose(sizes, &eval, &|table| store.tries.is_due(table))?;
    if let Some(run) = run.filter(|run| !run.plan.locks_rows || max_rows.is_none()) {
        match nested::run(&run, eval, &given, &mut Measurements::default(), cx).await? {
            Outcome::Rows(rows) => {
                store.tries.report(&run.probed, Size::Small);
                return Ok(QueryState::Found(rows, 0));
            }
            Outcome::TooMany if run.probed.is_empty() => query.report_overrun(),
            Outcome::TooMany => store.tries.report(&run.probed, Size::Large),
            Outcome::Failed => {}
        }
        return in_batches(given, None);
    }
    let Some(mixed) = mixed_plan(&query.query, sizes, &eval)? else { return in_batches(given, None) };
    for part in &mixed.parts {
        match Box::pin(nested::run(&part.run, eval, &given, &mut Measurements::default(), cx)).await? {
            Outcome::Rows(rows) => given.set(part.slot, rows.collect()),
            Outcome::TooMany | Outcome::Failed => return in_batches(given, None),
        }
    }
    in_batches(given, Some(mixed.query))
}

fn send(rows: &mut Rows, sent: &mut u64, max_rows: Option<u64>, sink: &mut dyn RowSink) -> Result<Progress> {
    for (row, now) in rows.zip(1..) {
        sink.row(&row)?;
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
