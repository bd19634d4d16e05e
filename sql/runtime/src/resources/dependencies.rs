//! DataFusion takes a key of one side of a join to determine all group keys of an aggregate above it. An aggregate above that one
//! would then lose the keys that nobody reads, and merge groups.

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{FunctionalDependencies, Result as DfResult};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use std::sync::Arc;

/// Removes the functional dependencies that aggregates make. Any rule that rebuilds an aggregate brings them back.
#[derive(Debug)]
pub(super) struct ForgetDependencies;

impl OptimizerRule for ForgetDependencies {
    fn name(&self) -> &str {
        "forget_dependencies"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        let mut aggregates = 0;
        plan.apply(|node| {
            aggregates += usize::from(matches!(node, LogicalPlan::Aggregate(_)));
            Ok(TreeNodeRecursion::Continue)
        })?;
        // One makes the key, one the wrong dependency, and one uses it.
        if aggregates < 3 {
            return Ok(Transformed::no(plan));
        }
        plan.transform_up(|node| match node {
            LogicalPlan::Aggregate(mut aggregate) => {
                let schema = Arc::unwrap_or_clone(aggregate.schema);
                aggregate.schema =
                    Arc::new(schema.with_functional_dependencies(FunctionalDependencies::empty())?);
                Ok(Transformed::yes(LogicalPlan::Aggregate(aggregate)))
            }
            other => other.recompute_schema().map(Transformed::yes),
        })
    }
}
