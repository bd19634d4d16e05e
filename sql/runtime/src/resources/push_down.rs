//! DataFusion's rule that moves predicates below joins, without its wrong steps.
//!
//! From `a.x = b.x AND f(a.x)` it infers `f(b.x)`, also where `f` has effects: they would then happen for rows of `b` that the
//! query does not select. It infers only over keys that are bare columns, so in such a plan they are temporarily aliased. This
//! can go when `infer_join_predicates` passes over volatile predicates.
//!
//! It also moves a predicate that reads no column below any node, even one that makes a row out of an empty input.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

#[derive(Debug, Default)]
pub(super) struct PushDown(PushDownFilter);

impl OptimizerRule for PushDown {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let push = |plan: LogicalPlan| {
            plan.transform_down_with_subqueries(|node| match &node {
                LogicalPlan::Filter(filter) if has_row_without_input(&filter.input) => {
                    Ok(Transformed::no(node))
                }
                _ => self.0.rewrite(node, config),
            })
        };
        if !plan.exists(|node| Ok(predicate(node).is_some_and(Expr::is_volatile)))? {
            return push(plan);
        }
        push(with_keys(plan, |key| key.alias("key"))?)?.map_data(|plan| with_keys(plan, Expr::unalias))
    }
}

/// Whether the node below any filters aggregates without keys, or may do so for a grouping set.
fn has_row_without_input(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Filter(filter) => has_row_without_input(&filter.input),
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
        LogicalPlan::Extension(extension) => extension.node.name() == "GroupingSets",
        _ => false,
    }
}

fn predicate(node: &LogicalPlan) -> Option<&Expr> {
    match node {
        LogicalPlan::Filter(filter) => Some(&filter.predicate),
        LogicalPlan::Join(join) => join.filter.as_ref(),
        _ => None,
    }
}

/// Changes the left side of each equality of each join.
fn with_keys(plan: LogicalPlan, change: impl Fn(Expr) -> Expr) -> Result<LogicalPlan> {
    let changed = plan.transform_down(|node| match node {
        LogicalPlan::Join(mut join) => {
            join.on = join.on.into_iter().map(|(left, right)| (change(left), right)).collect();
            Ok(Transformed::yes(LogicalPlan::Join(join)))
        }
        other => Ok(Transformed::no(other)),
    });
    Ok(changed?.data)
}
