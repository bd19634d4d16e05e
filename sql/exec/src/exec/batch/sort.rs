//! Sorts with a large limit.
//!
//! For the first few rows DataFusion keeps a heap, which cannot spill. Beyond `MAX_FIRST` the whole input is sorted, spilling
//! if memory runs out, and the rest is cut off.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use std::sync::Arc;

/// Rows that are kept in a heap at most.
const MAX_FIRST: usize = 100_000;

/// Replaces the heaps that would grow too large.
pub(crate) fn without_large_heaps(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    let replaced = plan.transform_up(|node| {
        let large = node.downcast_ref::<SortExec>().and_then(|sort| {
            let rows = sort.fetch().filter(|rows| *rows > MAX_FIRST)?;
            Some(LocalLimitExec::new(Arc::new(sort.with_fetch(None)), rows))
        });
        Ok(match large {
            Some(limit) => Transformed::yes(Arc::new(limit) as Arc<dyn ExecutionPlan>),
            None => Transformed::no(node),
        })
    });
    Ok(replaced?.data)
}
