//! Cancellation of DataFusion's optimizers. All queries share their rules, so the token is kept by the task that plans.
//!
//! One rule can take long too. It ends at the next `checkpoint`, which our operators and functions reach when DataFusion looks at them.

use super::error::to_df;
use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::{PhysicalOptimizerContext, PhysicalOptimizerRule};
use datafusion::physical_plan::ExecutionPlan;
use sql_catalog::cancel::CancelToken;
use sql_types::interrupt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

type LogicalRule = Arc<dyn OptimizerRule + Send + Sync>;
type PhysicalRule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;
type Plan = Arc<dyn ExecutionPlan>;

tokio::task_local! {
    static TOKEN: CancelToken;
}

/// Makes `check` follow a token while a query is planned, and lets `checkpoint` end the planning.
pub fn with_token<T>(
    cancel: CancelToken,
    planning: impl Future<Output = DfResult<T>>,
) -> impl Future<Output = DfResult<T>> {
    let mut planning = Box::pin(TOKEN.scope(cancel, planning));
    poll_fn(move |cx| {
        let polled = interrupt::abortable(|| Ok(planning.as_mut().poll(cx)));
        polled.unwrap_or_else(|error| Poll::Ready(Err(to_df(error))))
    })
}

/// As `check`, for a method that DataFusion calls often and that cannot fail.
#[inline]
pub fn checkpoint() {
    /// DataFusion may have compared all columns of a plan with each other since the last call.
    const CALL_COST: usize = 512;
    interrupt::checkpoint(CALL_COST);
}

/// Fails if the query that this task plans has been cancelled or has timed out.
pub fn check() -> DfResult<()> {
    TOKEN.try_with(CancelToken::check_with_deadline).unwrap_or(Ok(())).map_err(to_df)
}

pub(super) fn logical(rule: LogicalRule) -> LogicalRule {
    Arc::new(Cancellable(rule))
}

pub fn physical(rule: PhysicalRule) -> PhysicalRule {
    Arc::new(Cancellable(rule))
}

/// Calls `check` each time before its rule is applied.
#[derive(Debug)]
struct Cancellable<R>(R);

impl OptimizerRule for Cancellable<LogicalRule> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        check()?;
        self.0.rewrite(plan, config)
    }
}

impl PhysicalOptimizerRule for Cancellable<PhysicalRule> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }

    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> DfResult<Plan> {
        check()?;
        self.0.optimize(plan, config)
    }

    fn optimize_with_context(&self, plan: Plan, context: &dyn PhysicalOptimizerContext) -> DfResult<Plan> {
        check()?;
        self.0.optimize_with_context(plan, context)
    }
}
