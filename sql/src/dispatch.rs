//! Dispatches a plan to its executor. `start` makes an `Execution`; `Execution::run` continues until the sink is full,
//! `max_rows` are out, or the statement is done.
//!
//! - `function`, `procedure`: calls of user-defined functions, and CALL. `ddl`: statements without a plan, and `event_trigger` around them.
//! - `rewritten`: the statements that rules have made of one.
//! - `admin`: the functions that administer the cluster.
//! - `utility`: those of the session that functions can run too.
//! - `runner`: the same for statements inside statements.

mod admin;
mod ddl;
pub(crate) mod event_trigger;
mod function;
mod procedure;
mod rewritten;
mod runner;
mod statistics;
pub(crate) mod utility;

pub use runner::context;

use crate::explain::{self, ExplainState};
use futures::TryFutureExt;
use futures::future::BoxFuture;
use sql_exec::query::{self, QueryState};
use sql_exec::row::partition_tree::{self, PartitionTreeState};
use sql_exec::row::select::{self, SelectState};
use sql_exec::write::modify::{self, ModifyState};
use sql_exec::write::modifying_cte::{self, PartsState};
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{Plan, PlanKind, begins_in_batch};
use sql_runtime::access::sequence::store_set;
use sql_runtime::access::{ExecContext, Progress, RowSink};
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;

/// A running plan. It holds no borrow of the session, so a portal can keep it between calls.
pub struct Execution {
    plan: Arc<Plan>,
    params: Vec<Datum>,
    state: ExecutionState,
    begun: bool,
}

enum ExecutionState {
    Select(SelectState),
    PartitionTree(PartitionTreeState),
    Query(QueryState),
    Modify(ModifyState),
    Parts(Box<PartsState>),
    Rewritten(Box<PartsState>),
    Ddl,
    Explain(ExplainState),
    Call,
    Procedure,
    Finished,
}

/// Begins to run a plan with the values of its parameters.
pub fn start(plan: &Arc<Plan>, params: Vec<Datum>) -> Execution {
    let state = match &plan.kind {
        PlanKind::Select(_) => ExecutionState::Select(SelectState::default()),
        PlanKind::PartitionTree(_) => ExecutionState::PartitionTree(PartitionTreeState::default()),
        PlanKind::Query(_) => ExecutionState::Query(QueryState::default()),
        PlanKind::Modify(_) => ExecutionState::Modify(ModifyState::default()),
        PlanKind::Parts(_) => ExecutionState::Parts(Box::default()),
        PlanKind::Rewritten(_) => ExecutionState::Rewritten(Box::default()),
        PlanKind::Ddl(_) | PlanKind::Denied(_) => ExecutionState::Ddl,
        PlanKind::Explain(_) => ExecutionState::Explain(ExplainState::default()),
        PlanKind::Call(_) => ExecutionState::Call,
        PlanKind::Procedure(_) => ExecutionState::Procedure,
    };
    Execution { plan: plan.clone(), params, state, begun: false }
}

/// Runs a plan that can be served from memory, at once. `None`: nothing has happened, the plan takes the path of `start`.
pub fn run_now(
    plan: &Plan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Option<Result<Progress>> {
    match &plan.kind {
        _ if plan.shows_snapshot => None,
        PlanKind::Select(select) => select::run_now(plan, select, params, cx, max_rows, sink),
        PlanKind::PartitionTree(select) => partition_tree::run_now(plan, select, params, cx, max_rows, sink),
        _ => None,
    }
}

impl ExecutionState {
    /// Whether the statement can restart without repeating a side effect; to be called after the first call.
    fn is_untouched(&self) -> bool {
        match self {
            ExecutionState::Select(state) => state.sent() == 0,
            ExecutionState::PartitionTree(state) => state.sent() == 0,
            ExecutionState::Query(state) => state.sent() == 0,
            // Its own errors say so.
            ExecutionState::Modify(_) | ExecutionState::Rewritten(_) => true,
            ExecutionState::Parts(_)
            | ExecutionState::Explain(_)
            | ExecutionState::Call
            | ExecutionState::Procedure => false,
            ExecutionState::Ddl | ExecutionState::Finished => true,
        }
    }
}

impl Execution {
    /// The parameters, to run the statement under another plan.
    pub fn into_params(self) -> Vec<Datum> {
        self.params
    }

    /// Continues for at most `max_rows` rows (`None`: all), counted from this call. After `Paused` the caller passes what is
    /// left of its number.
    pub async fn run(
        &mut self,
        cx: &mut ExecContext<'_>,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Progress> {
        let plan = self.plan.clone();
        let is_first = !std::mem::replace(&mut self.begun, true);
        if is_first && plan.query().is_some() && !matches!(self.state, ExecutionState::Query(_)) {
            match self.begins_in_batch(cx, max_rows) {
                Ok(true) => self.state = ExecutionState::Query(QueryState::default()),
                Ok(false) => {}
                Err(error) => return self.end(Err(error), is_first, cx).await,
            }
        }
        let outer_ts = match plan.shows_snapshot {
            true => Some(Box::pin(await_final_snapshot(&plan, cx)).await),
            false => None,
        };
        let progress = match (&mut self.state, &plan.kind) {
            (ExecutionState::Select(state), PlanKind::Select(select)) => {
                select::run(state, &plan, select, &self.params, cx, max_rows, sink).await
            }
            _ => self.run_boxed(&plan, cx, max_rows, sink).await,
        };
        outer_ts.into_iter().for_each(|ts| cx.info.locks.identity.begin_statement(ts));
        self.end(progress, is_first, cx).await
    }

    /// These futures are large: every caller's would be as large, and every crate that awaits it would compile them again.
    fn run_boxed<'r>(
        &'r mut self,
        plan: &'r Arc<Plan>,
        cx: &'r mut ExecContext<'_>,
        max_rows: Option<u64>,
        sink: &'r mut dyn RowSink,
    ) -> BoxFuture<'r, Result<Progress>> {
        let params = &self.params;
        match (&mut self.state, &plan.kind) {
            (ExecutionState::Query(state), _) => match plan.query() {
                Some(query) => query::run(state, (plan, query), params, cx, max_rows, sink),
                None => Box::pin(ready(Err(SqlError::internal("a query without its plan")))),
            },
            (ExecutionState::PartitionTree(state), PlanKind::PartitionTree(select)) => {
                partition_tree::run(state, plan, select, params, cx, max_rows, sink)
            }
            (ExecutionState::Modify(state), PlanKind::Modify(modify)) => {
                modify::run(state, plan, modify, params, cx, max_rows, sink)
            }
            (ExecutionState::Parts(state), PlanKind::Parts(parts)) => {
                modifying_cte::run(state, plan, parts, params, cx, max_rows, sink)
            }
            (ExecutionState::Rewritten(state), PlanKind::Rewritten(steps)) => {
                Box::pin(rewritten::run(state, plan, steps, params, cx, max_rows, sink))
            }
            (ExecutionState::Ddl, PlanKind::Ddl(statement)) => {
                Box::pin(ddl::run(statement, params, cx).map_ok(Progress::Done))
            }
            (ExecutionState::Explain(state), PlanKind::Explain(explained)) => {
                Box::pin(explain::run(state, explained, params, cx, max_rows, sink))
            }
            (_, PlanKind::Denied(error)) => Box::pin(ready(Err(error.clone()))),
            (ExecutionState::Call, PlanKind::Call(call)) => {
                Box::pin(function::run(plan, call, params, cx, sink))
            }
            (ExecutionState::Procedure, PlanKind::Procedure(call)) => {
                Box::pin(procedure::run(plan, call, params, cx, sink))
            }
            // PostgreSQL's response to Execute on a portal that has ended: nothing more.
            _ => Box::pin(ready(Ok(Progress::Done(finished_tag(&plan.kind))))),
        }
    }

    fn begins_in_batch(&self, cx: &mut ExecContext<'_>, max_rows: Option<u64>) -> Result<bool> {
        let eval = EvalContext { call: CallContext::new(cx.info, &self.plan.catalog), params: &self.params };
        let view = match self.plan.kind {
            // The statement's own snapshot is taken when it has the locks of the partitions.
            PlanKind::PartitionTree(_) => cx.node.db.view(cx.node.db.snapshot_ts()),
            _ => cx.txn.view(cx.node),
        };
        begins_in_batch(&self.plan, &cx.node.statistics, &view, &eval, max_rows)
    }

    /// What every call ends with.
    async fn end(
        &mut self,
        progress: Result<Progress>,
        is_first: bool,
        cx: &mut ExecContext<'_>,
    ) -> Result<Progress> {
        let progress = match progress {
            Ok(progress) => cx.info.settle().await.map(|()| progress),
            failed => failed,
        };
        cx.take_notices();
        let stored = store_set(cx).await;
        let progress = progress.and_then(|progress| stored.map(|()| progress));
        let progress = match is_first && self.state.is_untouched() {
            true => progress,
            false => progress.map_err(|error| cx.txn.restart.passed_on(error)),
        };
        if !matches!(progress, Ok(Progress::Paused | Progress::Suspended)) {
            self.state = ExecutionState::Finished;
        }
        progress
    }
}

/// Fixes the snapshot of a statement that shows it, and waits for the commits that it may see. Returns the snapshot that
/// functions showed before.
async fn await_final_snapshot(plan: &Plan, cx: &mut ExecContext<'_>) -> Ts {
    /// A commit takes about this long.
    const PAUSE: Duration = Duration::from_millis(1);
    if !plan.only_reads {
        cx.txn.open(cx.node);
    }
    let identity = &cx.info.locks.identity;
    let outer_ts = identity.statement_ts();
    identity.begin_statement(cx.txn.view(cx.node).ts());
    // The function that needs the listing reports an error of it.
    while identity.xids(cx.info).is_ok_and(|sees| !sees.is_final) {
        tokio::time::sleep(PAUSE).await;
    }
    outer_ts
}

fn finished_tag(kind: &PlanKind) -> String {
    match kind {
        PlanKind::Select(_)
        | PlanKind::PartitionTree(_)
        | PlanKind::Query(_)
        | PlanKind::Parts(_)
        | PlanKind::Call(_) => "SELECT 0".into(),
        PlanKind::Modify(plan) => plan.tag(0),
        PlanKind::Rewritten(plan) => plan.empty_tag(),
        PlanKind::Explain(_) => "EXPLAIN".into(),
        PlanKind::Procedure(_) => "CALL".into(),
        PlanKind::Ddl(_) | PlanKind::Denied(_) => String::new(),
    }
}
