//! Partitions one after the other. The branches of a UNION are partitions, and DataFusion takes their rows as they come:
//! a query on one thread gives them in the order in which they are written, the same at every run.

use super::leaf::{adapt_df, properties_of};
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{StreamExt, TryStreamExt, stream};
use std::fmt;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct InOrderExec {
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

impl InOrderExec {
    fn new(input: Arc<dyn ExecutionPlan>) -> InOrderExec {
        let properties = Arc::new(properties_of(input.schema()));
        InOrderExec { input, properties }
    }
}

/// A plan whose partitions are read in their order wherever they come together.
pub(crate) fn in_written_order(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    let replaced = plan.transform_up(|node| {
        let Some(together) = node.downcast_ref::<CoalescePartitionsExec>() else {
            return Ok(Transformed::no(node));
        };
        let in_order: Arc<dyn ExecutionPlan> = Arc::new(InOrderExec::new(together.input().clone()));
        Ok(Transformed::yes(match together.fetch() {
            Some(rows) => Arc::new(LocalLimitExec::new(in_order, rows)) as Arc<dyn ExecutionPlan>,
            None => in_order,
        }))
    })?;
    let plan = replaced.data;
    let several = plan.properties().output_partitioning().partition_count() > 1;
    Ok(if several { Arc::new(InOrderExec::new(plan)) } else { plan })
}

impl DisplayAs for InOrderExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("In order")
    }
}

impl ExecutionPlan for InOrderExec {
    fn name(&self) -> &str {
        "InOrderExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> DfResult<TreeNodeRecursion>,
    ) -> DfResult<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        Ok(match children.pop() {
            Some(input) => Arc::new(InOrderExec::new(input)),
            None => self,
        })
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let input = self.input.clone();
        let partitions = input.properties().output_partitioning().partition_count();
        let each = stream::iter(0..partitions).map(move |at| input.execute(at, context.clone()));
        Ok(adapt_df(self.schema(), each.try_flatten()))
    }
}
