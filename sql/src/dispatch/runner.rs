//! What the executors call to run a statement or a function inside their own.

use super::function::call_function;
use super::{Execution, start};
use crate::plpgsql;
use futures::future::BoxFuture;
use sql_catalog::cancel::CancelToken;
use sql_functions::set::Rows as Values;
use sql_plan::plan::{Plan, TriggerPlan};
use sql_runtime::access::{ExecContext, Progress, Returned, RowSink, Runner, Running, TxnHandle, Variables};
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_types::Result;
use sql_types::error::Notice;
use sql_types::types::Datum;
use sql_types::{Oid, SqlError};
use std::sync::Arc;

/// The context of a top-level statement.
pub fn context<'a>(
    node: &'a Arc<SqlNode>,
    txn: &'a mut TxnHandle,
    info: &'a Arc<SessionInfo>,
    cancel: &'a CancelToken,
    notices: &'a mut Vec<Notice>,
) -> ExecContext<'a> {
    ExecContext { node, txn, info, cancel, notices, depth: 0, runner: &Dispatcher, unplaced: None }
}

struct Dispatcher;

impl Runner for Dispatcher {
    fn run_plan<'r>(
        &self,
        plan: &'r Arc<Plan>,
        params: Vec<Datum>,
        cx: &'r mut ExecContext<'_>,
        sink: &'r mut dyn RowSink,
    ) -> BoxFuture<'r, Result<String>> {
        Box::pin(async move {
            match start(plan, params).run(cx, None, sink).await? {
                Progress::Done(tag) => Ok(tag),
                Progress::Paused | Progress::Suspended => Err(SqlError::internal("a statement paused")),
            }
        })
    }

    fn start(&self, plan: &Arc<Plan>, params: Vec<Datum>) -> Box<dyn Running> {
        Box::new(start(plan, params))
    }

    fn call_function<'r>(
        &self,
        function: Oid,
        types: &'r [Oid],
        args: Vec<Datum>,
        cx: &'r mut ExecContext<'_>,
    ) -> BoxFuture<'r, Result<Values>> {
        Box::pin(call_function(function, types, args, cx))
    }

    fn run_trigger<'r>(
        &self,
        plan: &'r TriggerPlan,
        variables: Variables,
        cx: &'r mut ExecContext<'_>,
    ) -> BoxFuture<'r, Result<Returned>> {
        Box::pin(plpgsql::fire(plan.trigger.function, variables, cx))
    }
}

impl Running for Execution {
    fn go_on<'r>(
        &'r mut self,
        cx: &'r mut ExecContext<'_>,
        max_rows: Option<u64>,
        sink: &'r mut dyn RowSink,
    ) -> BoxFuture<'r, Result<Progress>> {
        Box::pin(self.run(cx, max_rows, sink))
    }
}
