//! Ordering barriers: they prevent wrong inferences by DataFusion that would remove necessary sorts and groupings.
//!
//! - It takes a join's rows to be in the order of the side that looks up and then of the other one. That is false where the first
//!   repeats, for rows without a partner once the order's columns are gone, and for a join that runs in parts (`spill`).
//! - It takes a constant on the side of an outer join whose rows may be missing for a constant behind the join.
//! - Where each branch of a union has a constant of its own it sorts without that key, and a `LIMIT` then holds one branch's
//!   rows against another's.
//!
//! So `Forget` is inserted at each such place. It stays in the plan: what is above it draws its conclusions again whenever it
//! gets another input.
//!
//! DataFusion also moves sorts below joins, below an `OFFSET`, below a `LIMIT` over rows whose order it does not know, and into
//! a union's branches, whose orders it then cannot add up. An `OrderingBarrier` is inserted above each while sorts are placed.

use super::aggregate::phases::in_one_phase;
use super::lookup::LookupSides;
use super::stepwise::with_driver_in_place;
use super::wrap::{Plan, WrapExec, Wrapping};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{JoinType, Result as DfResult};
use datafusion::physical_expr::{AcrossPartitions, EquivalenceProperties};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{ChildrenPropertiesMode, PlanProperties, ReplaceChildrenOptions};
use sql_runtime::resources::cancellable;
use std::sync::Arc;

/// What is not handed on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Forget {
    Order,
    /// Also constants, and which columns are equal.
    All,
}

impl Wrapping for Forget {
    /// Nothing guarantees the order of a subquery behind a join or a union, but PostgreSQL's users see it.
    const KEEPS_SORTS: bool = true;

    fn renewed(&self) -> Forget {
        *self
    }

    fn properties(&self, input: &Plan) -> Arc<PlanProperties> {
        let all = input.properties();
        let mut known = match self {
            Forget::Order => all.equivalence_properties().clone(),
            Forget::All => EquivalenceProperties::new(input.schema()),
        };
        known.clear_orderings();
        Arc::new(PlanProperties::clone(all).with_eq_properties(known))
    }
}

/// No sort passes a `Wrapping`.
struct OrderingBarrier;

impl Wrapping for OrderingBarrier {
    fn renewed(&self) -> OrderingBarrier {
        OrderingBarrier
    }
}

/// DataFusion's rules. Ours run before and after the one that places sorts and exchanges, when the sides of joins are settled.
pub(super) fn physical_rules() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules = PhysicalOptimizer::new().rules;
    let sorts =
        rules.iter().position(|rule| rule.name() == "EnsureRequirements").expect("DataFusion has this rule");
    rules.insert(sorts + 1, Arc::new(Rule("remove_ordering_barrier", without_barrier)));
    rules.insert(sorts, Arc::new(Rule("ordering_barrier", with_barriers)));
    rules.insert(sorts, Arc::new(Rule("driver_sides", with_driver_in_place)));
    rules.insert(sorts, Arc::new(LookupSides));
    rules.insert(0, Arc::new(Rule("aggregate_in_one_phase", in_one_phase)));
    rules.into_iter().map(cancellable::physical).collect()
}

/// Whether a column has one value in each partition, but not the same in all.
pub(super) fn has_own_constants(properties: &PlanProperties) -> bool {
    let constants = properties.equivalence_properties().constants();
    properties.output_partitioning().partition_count() > 1
        && constants.iter().any(|constant| constant.across_partitions == AcrossPartitions::Heterogeneous)
}

fn with_barriers(node: Plan) -> DfResult<Transformed<Plan>> {
    if node.is::<GlobalLimitExec>() {
        return Ok(Transformed::yes(OrderingBarrier.over(node)));
    }
    if node.is::<UnionExec>() {
        let has_constants = has_own_constants(node.properties());
        return Ok(Transformed::yes(if has_constants { Forget::All.over(node) } else { unordered(node) }));
    }
    let hashed = node.downcast_ref::<HashJoinExec>().map(HashJoinExec::join_type);
    let kind =
        hashed.or_else(|| node.downcast_ref::<NestedLoopJoinExec>().map(NestedLoopJoinExec::join_type));
    let may_be_missing = match kind {
        None => return Ok(Transformed::no(node)),
        Some(JoinType::Left) => [false, true],
        Some(JoinType::Right) => [true, false],
        Some(JoinType::Full) => [true, true],
        Some(_) => [false, false],
    };
    let sides = node.children().into_iter().cloned().zip(may_be_missing);
    let sides = sides.map(|(side, may)| if may { Forget::All.over(side) } else { side }).collect();
    let join =
        node.replace_children(sides, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))?;
    Ok(Transformed::yes(unordered(join)))
}

/// Rows that have no known order, and get none.
fn unordered(node: Plan) -> Plan {
    match node.properties().output_ordering() {
        Some(_) => Forget::Order.over(node),
        None => OrderingBarrier.over(node),
    }
}

fn without_barrier(node: Plan) -> DfResult<Transformed<Plan>> {
    let input = node.downcast_ref::<WrapExec<OrderingBarrier>>().map(|barrier| barrier.input.clone());
    Ok(input.map_or(Transformed::no(node), Transformed::yes))
}

/// A name, and what is done to each operator from the leaves up.
#[derive(Debug)]
struct Rule(&'static str, fn(Plan) -> DfResult<Transformed<Plan>>);

impl PhysicalOptimizerRule for Rule {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> DfResult<Plan> {
        Ok(plan.transform_up(self.1)?.data)
    }

    fn name(&self) -> &str {
        self.0
    }

    fn schema_check(&self) -> bool {
        true
    }
}
