//! Partitions one after the other. The branches of a UNION are partitions, and DataFusion takes their rows as they come:
//! a query on one thread gives them in the order in which they are written, the same at every run. Sorted rows whose
//! order is required stay in one partition.

use super::leaf::{adapt_df, properties_of};
use super::unary::{UnaryExec, Work};
use super::wrap::{Plan, Wrapping};
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, Partitioning, PlanProperties};
use futures::{StreamExt, TryStreamExt, stream};
use std::sync::Arc;

pub(super) struct InOrder;

/// A plan whose partitions are read in their order wherever they come together.
pub(crate) fn in_written_order(plan: Plan) -> DfResult<Plan> {
    let replaced = plan.transform_up(|node| {
        let Some(together) = node.downcast_ref::<CoalescePartitionsExec>() else {
            return Ok(Transformed::no(node));
        };
        let in_order = InOrder.over(together.input().clone());
        Ok(Transformed::yes(match together.fetch() {
            Some(rows) => Arc::new(LocalLimitExec::new(in_order, rows)) as Plan,
            None => in_order,
        }))
    })?;
    let plan = replaced.data;
    let several = plan.properties().output_partitioning().partition_count() > 1;
    Ok(if several { InOrder.over(plan) } else { plan })
}

/// A plan that does not deal rows with a required order out to several threads.
pub(super) fn without_reordering(plan: Plan) -> DfResult<Plan> {
    let replaced = plan.transform_up(|node| {
        let dealt = node
            .downcast_ref::<RepartitionExec>()
            .filter(|exchange| matches!(exchange.partitioning(), Partitioning::RoundRobinBatch(_)));
        let input = dealt.map(|exchange| exchange.input().clone()).filter(has_required_order);
        Ok(input.map_or(Transformed::no(node), Transformed::yes))
    });
    Ok(replaced?.data)
}

fn has_required_order(plan: &Plan) -> bool {
    let recipe = plan.downcast_ref::<UnaryExec>().map(|unary| &unary.recipe);
    recipe.is_some_and(|recipe| matches!(*recipe.work, Work::KeepOrder) && !recipe.reads.is_empty())
        || matches!(plan.children()[..], [input] if has_required_order(input))
}

impl Wrapping for InOrder {
    fn renewed(&self) -> InOrder {
        InOrder
    }

    fn properties(&self, input: &Plan) -> Arc<PlanProperties> {
        Arc::new(properties_of(input.schema()))
    }

    fn execute(
        &self,
        input: &Plan,
        _: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let (schema, input) = (input.schema(), input.clone());
        let partitions = input.properties().output_partitioning().partition_count();
        let each = stream::iter(0..partitions).map(move |at| input.execute(at, context.clone()));
        Ok(adapt_df(schema, each.try_flatten()))
    }
}
