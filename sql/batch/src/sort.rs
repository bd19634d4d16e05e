//! Sorts that fit into any amount of memory.
//!
//! DataFusion's operators stay in the plan, but a wrapper runs in their place (`external`, `merge`). They size batches by rows
//! alone, and ask for memory while they merge, when nothing can spill any more. So they fail on long values, even after their
//! first rows.
//!
//! Only for the first few rows does DataFusion's sort run. It keeps them in a heap, which cannot spill.

mod external;
mod merge;
#[cfg(test)]
mod tests;

use super::leaf::adapt_df;
use super::measure::OutputMetrics;
use super::wrap::{Plan, Wrapping};
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::common::spawn_buffered;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::prelude::SessionConfig;
use futures::{TryStreamExt, stream};
use merge::{OUTPUT_BYTES, in_batches_of, merge};
use sql_runtime::resources::engine::LowMemory;
use std::sync::Arc;

pub(super) use external::Sorter;

/// Rows that are kept in a heap at most.
const MAX_FIRST: usize = 100_000;

/// Where a heap would grow too large, the whole input is sorted and the rest is cut off.
pub(super) fn without_large_heaps(plan: Plan, config: &SessionConfig) -> DfResult<Plan> {
    let max = if config.get_extension::<LowMemory>().is_some() { 0 } else { MAX_FIRST };
    let replaced = plan.transform_up(|node| {
        let large = node.downcast_ref::<SortExec>().and_then(|sort| {
            let rows = sort.fetch().filter(|rows| *rows > max)?;
            Some(LocalLimitExec::new(Arc::new(sort.with_fetch(None)), rows))
        });
        Ok(match large {
            Some(limit) => Transformed::yes(Arc::new(limit) as Plan),
            None => Transformed::no(node),
        })
    });
    Ok(replaced?.data)
}

pub(super) fn with_external_sorts(plan: Plan) -> DfResult<Plan> {
    let replaced = plan.transform_up(|node| {
        Ok(if node.is::<SortExec>() && node.fetch().is_none() {
            Transformed::yes(ExternalSort::default().over(node))
        } else if node.is::<SortPreservingMergeExec>() {
            Transformed::yes(Merge.over(node))
        } else {
            Transformed::no(node)
        })
    });
    Ok(replaced?.data)
}

/// Wraps a sort without a limit.
#[derive(Default)]
pub(super) struct ExternalSort {
    output: OutputMetrics,
    spills: ExecutionPlanMetricsSet,
}

impl ExternalSort {
    pub(super) fn spilled_bytes(&self) -> usize {
        self.spills.clone_inner().spilled_bytes().unwrap_or(0)
    }
}

impl Wrapping for ExternalSort {
    fn renewed(&self) -> ExternalSort {
        ExternalSort::default()
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.output.to_set())
    }

    fn execute(
        &self,
        plan: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let sort = plan.downcast_ref::<SortExec>().expect("it wraps a sort");
        let mut rows = sort.input().execute(partition, context.clone())?;
        if !sort.input().equivalence_properties().ordering_satisfy(sort.expr().clone())? {
            let sorter = Sorter::new(rows.schema(), sort.expr().clone(), &self.spills, &context);
            rows = adapt_df(plan.schema(), stream::once(sorter.sort(rows)).try_flatten());
        }
        Ok(self.output.record(rows))
    }
}

/// Wraps the merge of sorted partitions.
pub(super) struct Merge;

impl Wrapping for Merge {
    fn renewed(&self) -> Merge {
        Merge
    }

    fn execute(
        &self,
        plan: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let merging = plan.downcast_ref::<SortPreservingMergeExec>().expect("it wraps a merge");
        let partitions = merging.input().output_partitioning().partition_count();
        if partitions < 2 {
            return plan.execute(partition, context);
        }
        let inputs =
            (0..partitions).map(|at| Ok(spawn_buffered(merging.input().execute(at, context.clone())?, 1)));
        let merge = merge(
            plan.schema(),
            inputs.collect::<DfResult<_>>()?,
            merging.expr(),
            context.session_config().batch_size(),
        );
        Ok(in_batches_of(OUTPUT_BYTES, merge.with_fetch(plan.fetch()).build()?))
    }
}
