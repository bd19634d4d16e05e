//! The only upward call from the executors. SQL is recursive: a query calls a function, whose statements fire a trigger, whose
//! body makes a table from a query. `dispatch` knows all of them and implements this.

use super::variables::{Returned, Variables};
use super::{ExecContext, Progress, RowSink};
use futures::future::BoxFuture;
use sql_functions::set::Rows as Values;
use sql_plan::plan::{Plan, TriggerPlan};
use sql_types::Oid;
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;

/// Runs what a statement has inside it, in its transaction.
pub trait Runner: Sync {
    /// Runs a plan to its end, into a sink that is never full; its command tag.
    fn run_plan<'r>(
        &self,
        plan: &'r Arc<Plan>,
        params: Vec<Datum>,
        cx: &'r mut ExecContext<'_>,
        sink: &'r mut dyn RowSink,
    ) -> BoxFuture<'r, Result<String>>;

    /// A plan that is about to run, a part at a time.
    fn start(&self, plan: &Arc<Plan>, params: Vec<Datum>) -> Box<dyn Running>;

    /// Calls a function that runs statements: one result, unless it returns a set. `types` are the arguments'.
    fn call_function<'r>(
        &self,
        function: Oid,
        types: &'r [Oid],
        args: Vec<Datum>,
        cx: &'r mut ExecContext<'_>,
    ) -> BoxFuture<'r, Result<Values>>;

    /// Runs the body of a trigger's function.
    fn run_trigger<'r>(
        &self,
        trigger: &'r TriggerPlan,
        variables: Variables,
        cx: &'r mut ExecContext<'_>,
    ) -> BoxFuture<'r, Result<Returned>>;
}

/// A plan in progress.
pub trait Running: Send {
    /// Goes on for at most `max_rows` rows; `None`: all.
    fn go_on<'r>(
        &'r mut self,
        cx: &'r mut ExecContext<'_>,
        max_rows: Option<u64>,
        sink: &'r mut dyn RowSink,
    ) -> BoxFuture<'r, Result<Progress>>;
}
