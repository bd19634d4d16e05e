//! Aggregates: tasks compute partial states, which are merged by the tasks that own their keys, or else by the coordinator.

use super::{Placed, Placer, Spread, rebuilt, without_exchange};
use crate::aggregate::phases::{last, partial};
use crate::wrap::Plan;
use datafusion::common::Result as DfResult;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateInputMode, AggregateOutputMode};

/// The coordinator merges so many groups faster than a further stage starts.
const FEW_GROUPS: f64 = 10_000.0;

impl Placer<'_> {
    pub(super) fn aggregate(
        &self,
        node: &Plan,
        aggregate: &AggregateExec,
        input: Placed,
    ) -> DfResult<Placed> {
        let input = match self.unordered(input)? {
            Placed::Spread(input) if !aggregate.group_expr().has_grouping_set() => input,
            other => return self.on_coordinator(node, vec![other]),
        };
        let keys = aggregate.group_expr().expr().iter().map(|(key, _)| key);
        let alignment = input.alignment.as_ref().and_then(|alignment| alignment.among(keys));
        let cost = input.cost.blocking(self.estimates.rows(&input.original));
        if alignment.is_some() || aggregate.mode().output_mode() == AggregateOutputMode::Partial {
            let is_last = aggregate.mode().output_mode() == AggregateOutputMode::Final;
            let cost = cost.working(if is_last { self.estimates.grouping(node) } else { 0.0 });
            let plan = rebuilt(node, vec![input.plan])?;
            return Ok(Placed::Spread(Spread { plan, original: node.clone(), alignment, cost }));
        }
        if aggregate.mode().input_mode() == AggregateInputMode::Partial {
            return self.merged(node, aggregate, input);
        }
        let (plan, original) =
            (partial(aggregate, without_exchange(input.plan))?, partial(aggregate, input.original)?);
        let last = last(aggregate, original.clone())?;
        let states = Spread { plan, original, alignment: None, cost };
        Ok(match self.merged(&(last.clone() as Plan), &last, states)? {
            Placed::Spread(spread) => Placed::Spread(Spread { original: node.clone(), ..spread }),
            local => local,
        })
    }

    fn merged(&self, node: &Plan, aggregate: &AggregateExec, states: Spread) -> DfResult<Placed> {
        let (keys, original) = (aggregate.group_expr().input_exprs(), states.original.clone());
        let groups = self.estimates.rows(&original);
        if keys.is_empty() || self.rules.keeps_order || (groups <= FEW_GROUPS && !self.rules.is_forced) {
            return self.on_coordinator(node, vec![Placed::Spread(states)]);
        }
        let partitions = original.output_partitioning().partition_count();
        let (input, cost) = self.shuffled((Placed::Spread(states), &original), keys, partitions)?;
        let plan = rebuilt(node, vec![input])?;
        Ok(Placed::Spread(Spread {
            plan,
            original: node.clone(),
            alignment: None,
            cost: cost.blocking(self.estimates.grouping(&original)),
        }))
    }
}
