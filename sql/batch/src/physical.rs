//! From a plan of DataFusion to operators that can run, ours among them.

use super::aggregate::with_wrapped_groups;
use super::apply::ApplyNode;
use super::barrier::physical_rules;
use super::demand::{Demand, gathered, without_prefetch};
use super::distribute::Coordinator;
use super::env::QueryEnv;
use super::evaluate::{up_to_errors, with_evaluation};
use super::in_order::{in_written_order, without_reordering};
use super::recursive::RecursiveNode;
use super::scan::{max_rows, push_top_k};
use super::sort::{with_external_sorts, without_large_heaps};
use super::spill::with_spilling_joins;
use super::unary::UnaryNode;
use super::wide_union::without_wide_unions;
use super::width::with_width_checks;
use super::wrap::WrapExec;
use datafusion::catalog::Session;
use datafusion::common::Result as DfResult;
use datafusion::execution::context::QueryPlanner;
use datafusion::execution::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{LogicalPlan, UserDefinedLogicalNode};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::{DefaultPhysicalPlanner, ExtensionPlanner, PhysicalPlanner};
use datafusion::prelude::SessionConfig;
use futures::future::BoxFuture;
use sql_runtime::resources::cancellable;
use sql_runtime::resources::engine::{Batches, Threads};
use sql_runtime::resources::error::from_df;
use sql_runtime::resources::threads::Priority;
use sql_types::Result;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A planned query.
pub(crate) struct Planned {
    pub(super) plan: Arc<dyn ExecutionPlan>,
    pub(super) threads: Threads,
}

impl Planned {
    /// Optimises a plan and makes it runnable.
    pub(super) async fn new(env: &QueryEnv, logical: &LogicalPlan, threads: Threads) -> Result<Planned> {
        let planning = env.session.node.engine.session(threads).create_physical_plan(logical);
        let plan = cancellable::with_token(env.cancel.clone(), planning).await;
        let plan = match threads {
            Threads::Short | Threads::One | Threads::Alone => plan.and_then(in_written_order),
            Threads::All => plan,
        };
        Ok(Planned { plan: plan.inspect(push_top_k).map_err(from_df)?, threads })
    }

    pub(super) fn priority(&self, env: &QueryEnv) -> Priority {
        let is_urgent = self.threads == Threads::Short || env.session.holds_locks.load(Ordering::Relaxed);
        if is_urgent { Priority::Normal } else { Priority::Low }
    }

    pub(super) fn start(&self, env: &QueryEnv) -> Result<Batches> {
        let context = env.context(self.threads, max_rows(&self.plan));
        // The threads follow the query's token, since the session forgets a cancel when its statement returns.
        env.cancel.charge_now(|| {
            env.session.node.engine.start(
                self.plan.clone(),
                self.threads,
                self.priority(env),
                context,
                &env.info,
            )
        })
    }

    /// The same for a client, who gets the rows before an error if the query is short. Side effects wait for `demand`.
    pub(super) fn for_client(mut self, demand: Arc<Demand>) -> Result<Planned> {
        if self.threads == Threads::Short && !self.plan.is::<WrapExec<Coordinator>>() {
            self.plan = up_to_errors(self.plan).map_err(from_df)?;
        }
        Ok(self.on_demand(demand))
    }

    pub(super) fn on_demand(self, demand: Arc<Demand>) -> Planned {
        Planned { plan: gathered(self.plan, Some(demand)), ..self }
    }
}

/// DataFusion's planner with our operators and rules.
pub fn with_planner(state: SessionStateBuilder, inner: Option<SessionState>) -> SessionStateBuilder {
    state.with_query_planner(Arc::new(Planner { inner })).with_physical_optimizer_rules(physical_rules())
}

#[derive(Debug)]
pub(crate) struct Planner {
    inner: Option<SessionState>,
}

impl QueryPlanner for Planner {
    fn create_physical_plan<'a: 'f, 'b: 'f, 'c: 'f, 'f>(
        &'a self,
        logical: &'b LogicalPlan,
        state: &'c dyn Session,
    ) -> BoxFuture<'f, DfResult<Arc<dyn ExecutionPlan>>> {
        self.boxed_plan(logical, state)
    }
}

impl Planner {
    /// Under the lifetime bounds of an `async_trait` method rustc does not cache that a type is `Send`, and proves it for
    /// all plan types over and over. So the future is boxed here, where there are no such bounds.
    fn boxed_plan<'f>(
        &'f self,
        logical: &'f LogicalPlan,
        state: &'f dyn Session,
    ) -> BoxFuture<'f, DfResult<Arc<dyn ExecutionPlan>>> {
        Box::pin(self.plan(logical, state))
    }

    async fn plan(&self, logical: &LogicalPlan, state: &dyn Session) -> DfResult<Arc<dyn ExecutionPlan>> {
        let planner = DefaultPhysicalPlanner::with_extension_planners(vec![Arc::new(Extensions {
            inner: self.inner.clone(),
        })]);
        let logical = without_wide_unions(logical)?;
        let mut plan = planner.create_physical_plan(&logical, state).await?;
        if self.inner.is_some() {
            plan = without_reordering(plan)?;
        }
        with_memory_wrappers(without_large_heaps(without_prefetch(plan)?, state.config())?, state.config())
    }
}

/// Wraps the operators that may lack memory.
pub(super) fn with_memory_wrappers(
    plan: Arc<dyn ExecutionPlan>,
    config: &SessionConfig,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    let plan = with_wrapped_groups(plan, config).and_then(with_evaluation).and_then(with_width_checks)?;
    with_spilling_joins(plan).and_then(with_external_sorts)
}

struct Extensions {
    inner: Option<SessionState>,
}

impl ExtensionPlanner for Extensions {
    fn plan_extension<'a: 'f, 'b: 'f, 'c: 'f, 'd: 'f, 'e: 'f, 'g: 'f, 'h: 'f, 'i: 'f, 'f>(
        &'a self,
        _: &'b dyn PhysicalPlanner,
        node: &'c dyn UserDefinedLogicalNode,
        _: &'d [&'e LogicalPlan],
        inputs: &'g [Arc<dyn ExecutionPlan>],
        state: &'h dyn Session,
        _: &'i PhysicalPlanningContext,
    ) -> BoxFuture<'f, DfResult<Option<Arc<dyn ExecutionPlan>>>> {
        self.boxed_plan(node, inputs, state)
    }
}

impl Extensions {
    /// See `Planner::boxed_plan`.
    fn boxed_plan<'f>(
        &'f self,
        node: &'f dyn UserDefinedLogicalNode,
        inputs: &'f [Arc<dyn ExecutionPlan>],
        state: &'f dyn Session,
    ) -> BoxFuture<'f, DfResult<Option<Arc<dyn ExecutionPlan>>>> {
        Box::pin(self.plan(node, inputs, state))
    }

    async fn plan(
        &self,
        node: &dyn UserDefinedLogicalNode,
        inputs: &[Arc<dyn ExecutionPlan>],
        state: &dyn Session,
    ) -> DfResult<Option<Arc<dyn ExecutionPlan>>> {
        let [input] = inputs else { return Ok(None) };
        let state = self.inner.as_ref().map_or(state, |inner| inner as &dyn Session);
        if let Some(apply) = node.as_any().downcast_ref::<ApplyNode>() {
            return apply.physical(input.clone(), state).await.map(Some);
        }
        if let Some(unary) = node.as_any().downcast_ref::<UnaryNode>() {
            return unary.physical(input.clone(), state).await.map(Some);
        }
        if let Some(recursive) = node.as_any().downcast_ref::<RecursiveNode>() {
            return recursive.physical(input.clone(), state).await.map(Some);
        }
        Ok(None)
    }
}
