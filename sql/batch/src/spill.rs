//! Joins whose build side does not fit into memory. DataFusion's hash joins and cross joins cannot spill. Its nested loops would run
//! that side a second time, which loses rows, since operators go on where they have stopped.
//!
//! The build side is gathered first (`table`). If there is room for it, the join runs as it was planned. If not, both sides go
//! to temporary files by the hash of their keys, and are joined file by file (`parts`). A join without keys becomes a block
//! nested loop (`blocks`).

mod blocks;
mod parts;
mod table;
#[cfg(test)]
mod tests;

use super::barrier::has_own_constants;
use super::leaf::adapt_df;
use super::lookup::offer_keys;
use super::stepwise::{context_for, looked_up, over_table};
use super::wrap::{Plan, WrapExec, Wrapping};
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DataFusionError, Result as DfResult, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::{
    ChildrenPropertiesMode, ExecutionPlan, Partitioning, ReplaceChildrenOptions,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, TryStreamExt, stream};
use std::sync::{Arc, OnceLock};
use table::{Gathered, Layout};

pub(super) use parts::streamed_in_order;
pub(super) use table::Table;

/// How often rows are split. Keys that are still too many then are mostly one and the same.
const MAX_SPLITS: u64 = 3;

/// Wraps a join, and returns its rows.
#[derive(Default)]
pub(super) struct Spill {
    /// Those that its rows have been through.
    splits: u64,
    /// What gives the rows, for all partitions.
    chosen: OnceLock<Shared<BoxFuture<'static, Result<Plan, Arc<DataFusionError>>>>>,
    metrics: ExecutionPlanMetricsSet,
}

/// A plan whose joins spill to disk when they lack memory.
pub(super) fn with_spilling_joins(plan: Plan) -> DfResult<Plan> {
    spilling(plan, 0)
}

fn spilling(plan: Plan, splits: u64) -> DfResult<Plan> {
    let replaced = plan.transform_up(|node| {
        let spills = match node.downcast_ref::<HashJoinExec>() {
            Some(join) => splits < MAX_SPLITS && can_split(join),
            None => node.is::<NestedLoopJoinExec>() || node.is::<CrossJoinExec>(),
        };
        if !spills {
            return Ok(Transformed::no(node));
        }
        let sides = vec![Table::default().over(node.children()[0].clone()), node.children()[1].clone()];
        let join = node.replace_children(sides, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep))?;
        Ok(Transformed::yes(Spill { splits, ..Spill::default() }.over(join)))
    });
    Ok(replaced?.data)
}

/// Parts give their rows in partitions that only a hash can restore. Nobody counts on their order (`barrier`).
fn can_split(join: &HashJoinExec) -> bool {
    let properties = join.properties();
    !join.null_aware
        && !matches!(properties.output_partitioning(), Partitioning::Range(_))
        && !has_own_constants(properties)
}

impl Spill {
    /// The rows that have come, and the bytes that were written, if the join has run in parts.
    pub(super) fn of_parts(&self) -> Option<(usize, usize)> {
        let metrics = self.metrics.clone_inner();
        metrics.output_rows().zip(metrics.spilled_bytes())
    }
}

impl Wrapping for Spill {
    fn renewed(&self) -> Spill {
        Spill { splits: self.splits, ..Spill::default() }
    }

    fn execute(
        &self,
        join: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        if let Some(rows) = looked_up(join, &context)? {
            return Ok(rows);
        }
        let chosen = self.chosen.get_or_init(|| {
            let chosen = choose(join.clone(), self.splits, self.metrics.clone(), context.clone());
            chosen.map(|plan| plan.map_err(Arc::new)).boxed().shared()
        });
        let planned = join.clone();
        let rows = chosen.clone().map(move |plan| {
            let plan = plan.map_err(DataFusionError::Shared)?;
            plan.execute(
                partition,
                if Arc::ptr_eq(&plan, &planned) { context_for(&plan, context) } else { context },
            )
        });
        Ok(adapt_df(join.schema(), stream::once(rows).try_flatten()))
    }
}

async fn choose(
    plan: Plan,
    splits: u64,
    metrics: ExecutionPlanMetricsSet,
    context: Arc<TaskContext>,
) -> DfResult<Plan> {
    let Some(table) = plan.children().first().and_then(|left| left.downcast_ref::<WrapExec<Table>>()) else {
        return internal_err!("a join has lost its table");
    };
    let hashed = plan.downcast_ref::<HashJoinExec>();
    let layout = if hashed.is_some() { Layout::Hashed } else { Layout::Listed };
    match (table.wrapping.gather(&table.input, layout, &context).await?, hashed) {
        (Gathered::Fits(rows), Some(join)) => offer_keys(join, &rows).map(|()| plan.clone()),
        (Gathered::Fits(rows), None) => over_table(&plan, &rows),
        (Gathered::Overflows(rows), Some(join)) => {
            parts::joined(join, rows, splits, &metrics, &context).await
        }
        (Gathered::Overflows(rows), None) => blocks::joined(&plan, rows, &metrics, &context).await,
    }
}

/// Runs a task for each partition: on threads of their own, or in their order if the query has only one.
async fn each<T: Send + 'static>(
    work: Vec<BoxFuture<'static, DfResult<T>>>,
    context: &TaskContext,
) -> DfResult<Vec<T>> {
    if work.len() == 1 || context.session_config().target_partitions() == 1 {
        let mut done = vec![];
        for pending in work {
            done.push(pending.await?);
        }
        return Ok(done);
    }
    let tasks = work.into_iter().map(SpawnedTask::spawn).map(|task| async {
        task.join_unwind().await.map_err(|error| DataFusionError::ExecutionJoin(Box::new(error)))?
    });
    futures::future::try_join_all(tasks.collect::<Vec<_>>()).await
}
