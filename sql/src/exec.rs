//! Running plans: rows out of a transaction, in the order and form that the client asked for.
//!
//! - `context`: what a statement gets from its session.
//! - `read`: rows of one table, block by block. `search`: many look-ups in key order. `catalog`: rows of system catalogs.
//! - `select`, `modify`: the point path, with `nested` for joins and groups of a few rows. `constraint`: what a row has to pass by itself.
//! - `foreign_key`: look-ups on both sides of one, `children`: those of the rows that refer to a key; `referential`: its
//!   actions; `deferred`: when constraints are checked.
//!   `waiting`: keys that wait for it, `packed`: their values; `shared_key`: unique keys that wait for it; `exclusion`: rows that exclude each other.
//! - `bulk`: many new rows at once, and `references`: their foreign keys.
//! - `lock`: row locks, and the newest version of a row that changed while it was waited for.
//! - `function`, `trigger`: functions of the user, called or run by a change; `waiting_triggers`: those of constraints that
//!   wait; `procedure`: CALL.
//! - `parts`: modifications in WITH. `inner`: statements inside of statements; `behalf`: those that run for an owner.
//! - `sequence`: the sequence functions inside expressions; `source`: values of a new row's columns.
//! - `start` makes an `Execution` of a plan; `Execution::run` goes on until the sink is full,
//!   `max_rows` are out, or the statement is done.

mod behalf;
mod bulk;
mod catalog;
mod children;
pub(crate) mod constraint;
mod context;
mod deferred;
pub(crate) mod exclusion;
pub(crate) mod foreign_key;
mod function;
mod inner;
pub(crate) mod lock;
mod modify;
mod nested;
mod packed;
mod parts;
mod procedure;
pub(crate) mod read;
mod references;
mod referential;
mod search;
mod select;
pub(crate) mod sequence;
mod shared_key;
pub(crate) mod source;
pub(crate) mod trigger;
mod waiting;
mod waiting_triggers;

pub(crate) use bulk::{BulkRows, Taken, first_taken};
pub(crate) use catalog::CatalogSource;
pub(crate) use context::Steps;
pub use context::{CancelReason, CancelToken, ExecContext, Notice, Savepoint, TxnHandle};
pub use deferred::{ConstraintState, Timing, check_waiting};
pub(crate) use exclusion::PendingRows;
pub(crate) use foreign_key::check_all_references;
pub(crate) use function::{Bodies, call_function, check_domain};
pub(crate) use inner::{Answered, Piece, Plans, plan_inner, run_inner};
pub(crate) use lock::{lock_relation, shown_writer};
pub(crate) use modify::CopiedRows;
pub(crate) use modify::integer_of;
pub(crate) use nested::may_be_short;
pub use procedure::MayEnd;
pub(crate) use procedure::end_transaction;
pub use read::TableReader;
pub(crate) use references::{Hold, References};
pub(crate) use search::AscendingSearch;

use crate::explain::{self, ExplainState};
use crate::plan::{Plan, PlanKind};
use crate::relational::{self, RelationalState};
use crate::types::Datum;
use crate::{Result, SqlError};
use std::sync::Arc;

/// Takes the rows of a result: the wire's encoder, COPY's, a cursor's store.
pub trait RowSink: Send {
    fn row(&mut self, row: &[Datum]) -> Result<()>;
    /// Whether the caller should empty the sink before it takes more rows.
    fn is_full(&self) -> bool;
}

/// Keeps all rows.
#[derive(Default)]
pub(crate) struct AllRows(pub(crate) Vec<Vec<Datum>>);

impl RowSink for AllRows {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.0.push(row.to_vec());
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}

/// How far one call of `Execution::run` came.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The sink is full: empty it and call again.
    Paused,
    /// `max_rows` rows went out; there may be more.
    Suspended,
    /// Finished, with the command tag (`SELECT 3`, `INSERT 0 1`, `CREATE TABLE`).
    Done(String),
}

/// A running plan. It holds no borrow of the session, so a portal can keep it between calls.
pub struct Execution {
    plan: Arc<Plan>,
    params: Vec<Datum>,
    state: State,
    begun: bool,
}

enum State {
    Select(select::SelectState),
    Nested(nested::NestedState),
    Relational(Box<RelationalState>),
    Modify(modify::ModifyState),
    Parts(Box<parts::PartsState>),
    Ddl,
    Explain(ExplainState),
    Call,
    Procedure,
    Finished,
}

/// Begins to run a plan with the values of its parameters.
pub fn start(plan: &Arc<Plan>, params: Vec<Datum>) -> Execution {
    let state = match &plan.kind {
        PlanKind::Select(_) => State::Select(select::SelectState::default()),
        PlanKind::Nested(_) => State::Nested(nested::NestedState::default()),
        PlanKind::Relational(_) => State::Relational(Box::default()),
        PlanKind::Modify(_) => State::Modify(modify::ModifyState::default()),
        PlanKind::Parts(_) => State::Parts(Box::default()),
        PlanKind::Ddl(_) | PlanKind::Denied(_) => State::Ddl,
        PlanKind::Explain(_) => State::Explain(ExplainState::default()),
        PlanKind::Call(_) => State::Call,
        PlanKind::Procedure(_) => State::Procedure,
    };
    Execution { plan: plan.clone(), params, state, begun: false }
}

/// Runs a plan that memory alone can answer, at once. `None`: nothing has happened, the plan takes the way
/// of `start`.
pub fn run_now(
    plan: &Plan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Option<Result<Progress>> {
    match &plan.kind {
        PlanKind::Select(select) => select::run_now(plan, select, params, cx, max_rows, sink),
        _ => None,
    }
}

impl State {
    /// Whether nothing is done that a second run would do again; to be asked after the first call.
    fn is_untouched(&self) -> bool {
        match self {
            State::Select(state) => state.sent() == 0,
            State::Nested(state) => state.sent == 0,
            State::Relational(state) => state.sent() == 0,
            // Its own errors say so.
            State::Modify(_) => true,
            State::Parts(_) | State::Explain(_) | State::Call | State::Procedure => false,
            State::Ddl | State::Finished => true,
        }
    }
}

impl Execution {
    /// The parameters, to run the statement under another plan.
    pub fn into_params(self) -> Vec<Datum> {
        self.params
    }

    /// Goes on for at most `max_rows` rows (`None`: all), counted from this call. After `Paused` the
    /// caller passes what is left of its number.
    pub async fn run(
        &mut self,
        cx: &mut ExecContext<'_>,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Progress> {
        let plan = self.plan.clone();
        let is_first = !std::mem::replace(&mut self.begun, true);
        // The rare ways are boxed: their futures are large, and every caller's would be as large.
        if let (State::Nested(state), PlanKind::Nested(nested)) = (&mut self.state, &plan.kind) {
            match Box::pin(nested::run(state, &plan, nested, &self.params, cx, max_rows, sink)).await {
                Ok(None) => self.state = State::Relational(Box::default()),
                Ok(Some(progress)) => return self.end(Ok(progress), is_first, cx).await,
                Err(error) => return self.end(Err(error), is_first, cx).await,
            }
        }
        let progress = match (&mut self.state, &plan.kind) {
            (State::Relational(state), PlanKind::Relational(_) | PlanKind::Nested(_)) => {
                let query =
                    plan.relational().ok_or_else(|| SqlError::internal("a query without its plan"))?;
                Box::pin(relational::run(state, &plan, query, &self.params, cx, max_rows, sink)).await
            }
            (State::Select(state), PlanKind::Select(select)) => {
                select::run(state, &plan, select, &self.params, cx, max_rows, sink).await
            }
            (State::Modify(state), PlanKind::Modify(modify)) => {
                Box::pin(modify::run(state, &plan, modify, &self.params, cx, max_rows, sink)).await
            }
            (State::Parts(state), PlanKind::Parts(parts)) => {
                Box::pin(parts::run(state, &plan, parts, &self.params, cx, max_rows, sink)).await
            }
            (State::Ddl, PlanKind::Ddl(statement)) => {
                Box::pin(crate::ddl::run(statement, cx)).await.map(Progress::Done)
            }
            (State::Explain(state), PlanKind::Explain(explained)) => {
                Box::pin(explain::run(state, explained, &self.params, cx, max_rows, sink)).await
            }
            (_, PlanKind::Denied(error)) => Err(error.clone()),
            (State::Call, PlanKind::Call(call)) => {
                Box::pin(function::run(&plan, call, &self.params, cx, sink)).await
            }
            (State::Procedure, PlanKind::Procedure(call)) => {
                Box::pin(procedure::run(&plan, call, &self.params, cx, sink)).await
            }
            // PostgreSQL's answer to Execute on a portal that has ended: nothing more.
            _ => Ok(Progress::Done(finished_tag(&plan.kind))),
        };
        self.end(progress, is_first, cx).await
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
        let stored = sequence::store_set(cx).await;
        let progress = progress.and_then(|progress| stored.map(|()| progress));
        let progress = match is_first && self.state.is_untouched() {
            true => progress,
            false => progress.map_err(SqlError::past_replanning),
        };
        if !matches!(progress, Ok(Progress::Paused | Progress::Suspended)) {
            self.state = State::Finished;
        }
        progress
    }
}

fn finished_tag(kind: &PlanKind) -> String {
    match kind {
        PlanKind::Select(_)
        | PlanKind::Nested(_)
        | PlanKind::Relational(_)
        | PlanKind::Parts(_)
        | PlanKind::Call(_) => "SELECT 0".into(),
        PlanKind::Modify(plan) => plan.tag(0),
        PlanKind::Explain(_) => "EXPLAIN".into(),
        PlanKind::Procedure(_) => "CALL".into(),
        PlanKind::Ddl(_) | PlanKind::Denied(_) => String::new(),
    }
}
