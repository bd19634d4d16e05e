//! Operators that give the rows of their one input, and change only how they come or what is known of them. EXPLAIN has no
//! line for them, and filters and limits are pushed through. Sorts are not.

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result as DfResult, Statistics};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{OrderingRequirements, PhysicalExpr};
use datafusion::physical_plan::execution_plan::CardinalityEffect;
use datafusion::physical_plan::filter_pushdown::{FilterDescription, FilterPushdownPhase};
use datafusion::physical_plan::metrics::MetricsSet;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, StatisticsArgs,
};
use sql_runtime::resources::cancellable;
use std::fmt;
use std::sync::Arc;

pub(super) type Plan = Arc<dyn ExecutionPlan>;

/// `ExecutionPlan::name` of all of them.
pub(super) const NAME: &str = "WrapExec";

/// What one kind of them does.
pub(super) trait Wrapping: Sized + Send + Sync + 'static {
    /// Whether sorts below it stay, though nothing above needs them.
    const KEEPS_SORTS: bool = false;

    /// The same before any run.
    fn renewed(&self) -> Self;

    fn properties(&self, input: &Plan) -> Arc<PlanProperties> {
        input.properties().clone()
    }

    fn execute(
        &self,
        input: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        input.execute(partition, context)
    }

    fn metrics(&self) -> Option<MetricsSet> {
        None
    }

    fn over(self, input: Plan) -> Plan {
        Arc::new(WrapExec { properties: self.properties(&input), wrapping: self, input })
    }
}

pub(super) struct WrapExec<W> {
    pub(super) wrapping: W,
    pub(super) input: Plan,
    properties: Arc<PlanProperties>,
}

impl<W> fmt::Debug for WrapExec<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple(std::any::type_name::<W>()).field(&self.input).finish()
    }
}

impl<W> DisplayAs for WrapExec<W> {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(std::any::type_name::<W>())
    }
}

impl<W: Wrapping> ExecutionPlan for WrapExec<W> {
    fn name(&self) -> &str {
        NAME
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        let order = self.input.properties().output_ordering().filter(|_| W::KEEPS_SORTS);
        vec![order.cloned().map(OrderingRequirements::from)]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    /// Also how a plan is reset for its next run.
    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> DfResult<Plan> {
        // A physical rule goes through the whole plan in one call, but comes here above each join.
        cancellable::check()?;
        Ok(self.wrapping.renewed().over(children.pop().unwrap_or_else(|| self.input.clone())))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        self.wrapping.execute(&self.input, partition, context)
    }

    fn metrics(&self) -> Option<MetricsSet> {
        self.wrapping.metrics()
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> DfResult<Arc<Statistics>> {
        Ok(inputs[0].clone())
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }

    fn supports_limit_pushdown(&self) -> bool {
        true
    }

    fn cardinality_effect(&self) -> CardinalityEffect {
        CardinalityEffect::Equal
    }

    fn gather_filters_for_pushdown(
        &self,
        _: FilterPushdownPhase,
        filters: Vec<Arc<dyn PhysicalExpr>>,
        _: &ConfigOptions,
    ) -> DfResult<FilterDescription> {
        FilterDescription::from_children(filters, &self.children())
    }
}
