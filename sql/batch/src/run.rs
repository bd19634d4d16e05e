//! Running a batch plan: planned at its first call for the values of its parameters, then batches come in and rows go out until
//! the sink is full.

use super::column::ColumnReader;
use super::demand::Demand;
use super::distribute::{Attempt, Scope, with_stages};
use super::env::{GivenRows, QueryEnv};
use super::explain::{BatchRun, outline};
use super::init_plan::run_init_plans;
use super::leaf::PlanColumn;
use super::lower::{Lowerer, ThreadMode};
use super::physical::Planned;
use super::requests::{Request, SessionRequests, serving};
use datafusion::arrow::array::RecordBatch;
use futures::future::BoxFuture;
use sql_catalog::cancel::QueryGuard;
use sql_catalog::ir::{Query, Rewrite};
use sql_plan::plan::Plan;
use sql_runtime::access::{ExecContext, Progress, RowSink, child_tables};
use sql_runtime::resources::engine::Batches;
use sql_types::Result;
use sql_types::memory::{self, Account};
use sql_types::types::Datum;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use txn::Access;

/// How often a waiting query looks whether it was cancelled.
const CANCEL_POLL: Duration = Duration::from_millis(20);

/// A batch query between two calls.
#[derive(Default)]
pub struct BatchState {
    given: GivenRows,
    running: Option<Running>,
    /// Where an instrument wants the plan.
    noted: Option<Arc<OnceLock<BatchRun>>>,
}

impl BatchState {
    /// A query that reads rows computed before.
    pub fn over(given: GivenRows, noted: Option<Arc<OnceLock<BatchRun>>>) -> BatchState {
        BatchState { given, running: None, noted }
    }

    /// Rows since the portal was last suspended.
    pub fn sent(&self) -> u64 {
        self.running.as_ref().map_or(0, |running| running.sent)
    }
}

struct Running {
    batches: Batches,
    _guard: QueryGuard,
    demand: Arc<Demand>,
    /// What operators and functions of the query want of the transaction.
    requests: mpsc::UnboundedReceiver<Request>,
    columns: Vec<PlanColumn>,
    batch: Option<RecordBatch>,
    /// Next row of the batch.
    at: usize,
    sent: u64,
    has_ended: bool,
}

/// Runs or goes on.
pub fn run<'a>(
    state: &'a mut BatchState,
    plan: &'a Plan,
    query: &'a Query,
    params: &'a [Datum],
    cx: &'a mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &'a mut dyn RowSink,
) -> BoxFuture<'a, Result<Progress>> {
    Box::pin(async move {
        if state.running.is_none() {
            state.running = Some(begin(state, (plan, query), params, cx, max_rows).await?);
        }
        let Some(running) = &mut state.running else { return Ok(Progress::Done("SELECT 0".into())) };
        let mut now = 0;
        loop {
            if let Some(progress) = running.send(&mut now, max_rows, sink)? {
                return Ok(progress);
            }
            if running.has_ended {
                return Ok(Progress::Done(format!("SELECT {}", running.sent)));
            }
            running
                .fetch(
                    max_rows.map(|rows| rows - now),
                    state.noted.as_ref().and_then(|noted| noted.get()),
                    cx,
                )
                .await?;
        }
    })
}

/// Up to the first batch. A query that loses a node, lacks memory or meets wide rows by then starts again, at the same snapshot.
async fn begin(
    state: &BatchState,
    query: (&Plan, &Query),
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
) -> Result<Running> {
    let mut attempt = Arc::<Attempt>::default();
    // A restart would repeat side effects.
    let can_restart = query.1.properties(Some(&query.0.catalog)).allows(Rewrite::Prefetch);
    loop {
        if can_restart {
            attempt.wide_rows.start_watching();
        }
        let noted = state.noted.as_ref().map(|_| OnceLock::new());
        let first = async {
            let mut running =
                open(query, params, (state.given.clone(), noted.as_ref()), &attempt, max_rows, cx).await?;
            running.fetch(max_rows, noted.as_ref().and_then(OnceLock::get), cx).await.map(|()| running)
        };
        let first = first.await;
        // The query around a function may hold a slot.
        let can_queue = can_restart && cx.depth == 0 && !attempt.is_alone;
        if can_queue && first.is_err() {
            // The failed attempt is freeing its memory, for which it may have been cancelled.
            cx.cancel.account().reset();
        }
        let next = attempt.after_wide_rows().or_else(|| {
            let error = first.as_ref().err().filter(|_| cx.cancel.check().is_ok())?;
            attempt.after(error).or_else(|| attempt.alone_after(error).filter(|_| can_queue))
        });
        match next {
            Some(mut next) => {
                next.needs_slot = can_queue && next.batch_rows.is_some();
                attempt = Arc::new(next);
            }
            None => {
                if let Some((wanted, run)) = state.noted.as_ref().zip(noted.and_then(OnceLock::into_inner)) {
                    wanted.get_or_init(|| run);
                }
                return first;
            }
        }
    }
}

async fn open(
    (plan, query): (&Plan, &Query),
    params: &[Datum],
    (given, noted): (GivenRows, Option<&OnceLock<BatchRun>>),
    attempt: &Arc<Attempt>,
    max_rows: Option<u64>,
    cx: &mut ExecContext<'_>,
) -> Result<Running> {
    let (env, mut requests, guard) = environment((plan, query), params, given, attempt, cx);
    if noted.is_some() {
        env.reruns.get_or_init(Default::default);
    }
    let mut query = query.clone();
    let mode = match cx.depth {
        0 if attempt.is_alone => ThreadMode::Alone,
        0 if attempt.batch_rows.is_none() => ThreadMode::Parallel,
        _ => ThreadMode::Single,
    };
    let has_init_plans = serving(run_init_plans(&mut query, &env, mode), &mut requests, cx).await?;
    // The parameters behind the statement's own are results of subqueries too.
    let has_results = has_init_plans || params.len() > plan.params.len();
    let (begun, mut lowerer) =
        (Instant::now(), Lowerer::new(env.clone(), mode).fetched_in_parts(max_rows.is_some()));
    let lowered = lowerer.query(&query)?;
    let read = std::mem::take(&mut *env.session.child_tables.lock());
    child_tables::enter(cx, &plan.catalog, &read).await?;
    let threads = lowerer.cost_class().threads();
    let demand = Arc::new(Demand::default());
    let planned = Planned::new(&env, &lowered.plan, threads).await?;
    cx.note_outline(|| outline(&planned.plan, &plan.catalog));
    let planned = with_stages(planned, &env, noted.is_some()).await?;
    let planned = match noted {
        // The operators that stop at an error do not count their rows.
        Some(noted) => {
            let (env, plan, planning) = (env.clone(), planned.plan.clone(), begun.elapsed());
            noted.get_or_init(|| BatchRun { env, plan, has_results, planning, time: Default::default() });
            planned.on_demand(demand.clone())
        }
        None => planned.for_client(demand.clone())?,
    };
    let batches = planned.start(&env)?;
    Ok(Running {
        batches,
        _guard: guard,
        demand,
        requests,
        columns: lowered.columns,
        batch: None,
        at: 0,
        sent: 0,
        has_ended: false,
    })
}

/// What a run of the plan shares, the requests that will come from it, and the guard that ends it.
pub(super) fn environment(
    (plan, query): (&Plan, &Query),
    params: &[Datum],
    given: GivenRows,
    attempt: &Arc<Attempt>,
    cx: &mut ExecContext<'_>,
) -> (Arc<QueryEnv>, mpsc::UnboundedReceiver<Request>, QueryGuard) {
    let view = cx.txn.view(cx.node).pinned();
    let writable = cx.txn.options().access != Access::ReadOnly;
    let (session, requests) = SessionRequests::new(cx.node.clone(), writable);
    session.holds_locks.store(cx.txn.holds_locks(), Ordering::Relaxed);
    let (info, catalog) = (cx.info.clone(), plan.catalog.clone());
    let (cancel, guard) = cx.cancel.for_query();
    let env = QueryEnv::new(info, catalog, view, cancel, session, given, params.into());
    env.attempt.get_or_init(|| attempt.clone());
    if let Some(scope) = Scope::of((plan, query), &env.view, attempt, cx) {
        env.scope.get_or_init(|| scope);
    }
    (env, requests, guard)
}

impl Running {
    /// Makes the next batch the current one; `wanted`: the rows that the client still fetches.
    async fn fetch(
        &mut self,
        wanted: Option<u64>,
        timed: Option<&BatchRun>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        cx.cancel.check()?;
        self.demand.request(wanted);
        let timed = timed.map(|run| (run, Instant::now()));
        let batch = self.next_batch(cx).await;
        timed.inspect(|(run, since)| *run.time.lock() += since.elapsed());
        (self.batch, self.at) = (batch?, 0);
        self.has_ended = self.batch.is_none();
        Ok(())
    }

    /// The next batch; the wait ends when the query is cancelled. Requests are served here, where the
    /// transaction is.
    async fn next_batch(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<RecordBatch>> {
        loop {
            tokio::select! {
                biased;
                batch = self.batches.next() => {
                    cx.info.settle().await?;
                    return batch;
                }
                () = until_cancelled(cx.cancel.account()) => return Err(memory::cancelled()),
                Some(request) = self.requests.recv() => request.serve(cx).await,
                () = tokio::time::sleep(CANCEL_POLL) => cx.cancel.check()?,
            }
        }
    }

    /// Sends rows of the current batch; `None`: all are out.
    fn send(
        &mut self,
        now: &mut u64,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Option<Progress>> {
        let Some(batch) = &self.batch else { return Ok(None) };
        let readers = self
            .columns
            .iter()
            .zip(batch.columns())
            .map(|(column, array)| ColumnReader::new(array, column.ty.oid))
            .collect::<Result<Vec<_>>>()?;
        let mut row = vec![Datum::Null; readers.len()];
        while self.at < batch.num_rows() {
            for (slot, reader) in row.iter_mut().zip(&readers) {
                *slot = reader.get(self.at)?;
            }
            sink.row(&row)?;
            self.at += 1;
            self.sent += 1;
            *now += 1;
            if max_rows == Some(*now) {
                self.sent = 0;
                return Ok(Some(Progress::Suspended));
            }
            if sink.is_full() {
                return Ok(Some(Progress::Paused));
            }
        }
        self.batch = None;
        Ok(None)
    }
}

/// The session would end the statement at its next wait, but a query may start again. The account wakes the task.
pub(super) fn until_cancelled(account: &Account) -> impl Future<Output = ()> {
    std::future::poll_fn(|_| if account.is_cancelled() { Poll::Ready(()) } else { Poll::Pending })
}
