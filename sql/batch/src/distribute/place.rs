//! Decides for each operator, from the scans up, whether it runs in tasks or on the coordinator.
//!
//! Rows are either `Local`, all on the coordinator, or `Spread`: each task has some. An operator that works row by row leaves them
//! spread. A `join` or an `aggregate` first brings equal keys together, unless their `alignment` has done so. Any other operator
//! gets them gathered, and at that point the `cost` of their work and of their `transfer` decides whether the tasks below were worth it.

mod aggregate;
mod alignment;
mod cost;
mod join;
mod transfer;

use super::codec::Codec;
use super::scope::Scope;
use super::shares::Shares;
use crate::env::QueryEnv;
use crate::estimate::Estimates;
use crate::in_order::InOrder;
use crate::scan::ScanExec;
use crate::wrap::{self, Plan, Wrapping};
use alignment::Alignment;
use cost::Cost;
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec, PartitionMode};
use datafusion::physical_plan::limit::{GlobalLimitExec, LocalLimitExec};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::union::{InterleaveExec, UnionExec};
use datafusion::physical_plan::{
    ChildrenPropertiesMode, ExecutionPlanProperties, Partitioning, ReplaceChildrenOptions,
};
use datafusion_distributed::{NetworkCoalesceExec, NetworkShuffleExec};
use sql_runtime::resources::engine::Threads;
use std::sync::Arc;

pub(super) struct Rules {
    /// Of a stage that runs on all nodes.
    tasks: usize,
    /// Costs do not count.
    is_forced: bool,
    /// The plan is for one thread, and its rows keep the order that they have there: nothing is shuffled or merged.
    keeps_order: bool,
    max_broadcast_bytes: f64,
}

impl Rules {
    pub(super) fn new(scope: &Scope, env: &QueryEnv, tasks: usize, threads: Threads) -> Rules {
        let pool = &env.session.node.engine.session(threads).runtime_env().memory_pool;
        // Half, because estimates err.
        let bytes = if scope.may_broadcast() { super::broadcast::max_bytes(&**pool) / 2 } else { 0 };
        Rules {
            tasks,
            is_forced: scope.is_forced,
            keeps_order: threads != Threads::All,
            max_broadcast_bytes: bytes as f64,
        }
    }
}

pub(super) struct Placer<'p> {
    rules: Rules,
    codec: &'p Codec,
    shares: &'p mut Shares,
    estimates: Estimates,
}

enum Placed {
    Local(Plan),
    Spread(Spread),
}

struct Spread {
    /// What each task runs.
    plan: Plan,
    /// Gives the same rows on one node.
    original: Plan,
    alignment: Option<Alignment>,
    cost: Cost,
}

impl<'p> Placer<'p> {
    pub(super) fn new(rules: Rules, codec: &'p Codec, shares: &'p mut Shares) -> Placer<'p> {
        Placer { rules, codec, shares, estimates: Estimates::new(codec.env.notes.clone()) }
    }

    /// The plan with its network boundaries, in one partition.
    pub(super) fn place_all(mut self, plan: &Plan) -> DfResult<Plan> {
        let placed = self.place(plan)?;
        Ok(in_one_partition(self.local(placed)?))
    }

    fn place(&mut self, node: &Plan) -> DfResult<Placed> {
        if let Some(scan) = node.downcast_ref::<ScanExec>() {
            return Ok(self.scan(node, scan));
        }
        let mut inputs =
            node.children().into_iter().map(|input| self.place(input)).collect::<DfResult<Vec<_>>>()?;
        let is_spread = |input: &Placed| matches!(input, Placed::Spread(_));
        if !inputs.iter().any(is_spread) || !self.codec.can_encode(node) {
            return self.on_coordinator(node, inputs);
        }
        let placed =
            if node.is::<HashJoinExec>() || node.is::<NestedLoopJoinExec>() || node.is::<CrossJoinExec>() {
                let (probe, build) = (inputs.remove(1), inputs.remove(0));
                self.join(node, build, probe)?
            } else if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
                self.aggregate(node, aggregate, inputs.remove(0))?
            } else if inputs.iter().all(is_spread) && self.works_on_parts(node) {
                self.in_tasks(node, inputs)?
            } else {
                self.on_coordinator(node, inputs)?
            };
        self.completed(node, placed)
    }

    fn scan(&self, node: &Plan, scan: &ScanExec) -> Placed {
        let Some(rows) = self.shares.cost(scan).filter(|_| self.codec.can_encode(node)) else {
            return Placed::Local(node.clone());
        };
        let alignment = self.shares.cuts(scan).and_then(|cuts| Alignment::of_scan(scan, cuts));
        Placed::Spread(Spread {
            plan: node.clone(),
            original: node.clone(),
            alignment,
            cost: Cost::of_scan(rows),
        })
    }

    /// Whether an operator gives the right rows when each task runs it on some of its input. See `completed` for sorts and limits.
    fn works_on_parts(&self, node: &Plan) -> bool {
        let reorders = node.is::<SortExec>()
            || node.is::<SortPreservingMergeExec>()
            || node.is::<UnionExec>()
            || node.is::<InterleaveExec>();
        node.is::<ProjectionExec>()
            || node.is::<FilterExec>()
            || node.is::<RepartitionExec>()
            || node.is::<CoalescePartitionsExec>()
            || node.is::<CooperativeExec>()
            || node.is::<LocalLimitExec>()
            || node.name() == wrap::NAME
            || (reorders && !self.rules.keeps_order)
    }

    fn in_tasks(&self, node: &Plan, inputs: Vec<Placed>) -> DfResult<Placed> {
        let (mut plans, mut alignment, mut cost) = (vec![], None, Cost::default());
        for input in inputs {
            let Placed::Spread(input) = input else { continue };
            alignment = input.alignment.filter(|_| node.children().len() == 1);
            cost = cost.plus(input.cost).through(node, self.estimates.rows(&input.original));
            plans.push(input.plan);
        }
        let alignment = alignment.and_then(|alignment| alignment.through(node));
        Ok(Placed::Spread(Spread { plan: rebuilt(node, plans)?, original: node.clone(), alignment, cost }))
    }

    fn on_coordinator(&self, node: &Plan, inputs: Vec<Placed>) -> DfResult<Placed> {
        let inputs = inputs.into_iter().map(|input| self.local(input));
        rebuilt(node, inputs.collect::<DfResult<_>>()?).map(Placed::Local)
    }

    /// The order and the limit of a single partition hold for all rows, so the coordinator has to apply them once more.
    fn completed(&self, node: &Plan, placed: Placed) -> DfResult<Placed> {
        let is_final = node.output_partitioning().partition_count() == 1
            && (node.fetch().is_some() || node.output_ordering().is_some());
        let Placed::Spread(mut spread) = placed else { return Ok(placed) };
        if !is_final {
            return Ok(Placed::Spread(spread));
        }
        let Some(fetch) = node.fetch() else { return self.gathered(spread).map(Placed::Local) };
        spread.cost = spread.cost.limited(fetch as f64);
        let gathered = self.gathered(spread)?;
        let is_limited = Arc::ptr_eq(&gathered, node);
        Ok(Placed::Local(if is_limited {
            gathered
        } else {
            Arc::new(GlobalLimitExec::new(gathered, 0, Some(fetch)))
        }))
    }

    fn local(&self, placed: Placed) -> DfResult<Plan> {
        match placed {
            Placed::Local(plan) => Ok(plan),
            Placed::Spread(spread) => self.gathered(spread),
        }
    }

    /// Sorted rows stay sorted.
    fn gathered(&self, spread: Spread) -> DfResult<Plan> {
        if !self.rules.is_forced
            && !spread.cost.pays(self.estimates.sending(&spread.original), self.rules.tasks)
        {
            return Ok(spread.original);
        }
        let order = spread.plan.output_ordering().cloned();
        let merged = |input: Plan| match &order {
            Some(order) => Arc::new(SortPreservingMergeExec::new(order.clone(), input)) as Plan,
            None if self.rules.keeps_order => InOrder.over(input),
            None => Arc::new(CoalescePartitionsExec::new(input)),
        };
        let task = merged(if order.is_some() { spread.plan } else { without_exchange(spread.plan) });
        Ok(merged(Arc::new(NetworkCoalesceExec::try_new(task, self.rules.tasks, 1)?)))
    }

    /// An operator that brings keys together would lose an order that its input is known to have.
    fn unordered(&self, placed: Placed) -> DfResult<Placed> {
        match placed {
            Placed::Spread(spread) if spread.plan.output_ordering().is_some() => {
                self.gathered(spread).map(Placed::Local)
            }
            other => Ok(other),
        }
    }

    /// The plan of a stage that feeds other tasks, the number of its own, and its cost.
    fn producer(&self, placed: Placed) -> (Plan, usize, Cost) {
        match placed {
            Placed::Local(plan) => (plan, 1, Cost::default()),
            Placed::Spread(spread) => (without_exchange(spread.plan), self.rules.tasks, spread.cost),
        }
    }

    /// Each task gets the rows of some `keys`, in so many partitions. `original` is for the estimates.
    fn shuffled(
        &self,
        (placed, original): (Placed, &Plan),
        keys: Vec<Arc<dyn PhysicalExpr>>,
        partitions: usize,
    ) -> DfResult<(Plan, Cost)> {
        let (input, tasks, cost) = self.producer(placed);
        let hashed = RepartitionExec::try_new(input, Partitioning::Hash(keys, partitions))?;
        let boundary = NetworkShuffleExec::try_new(Arc::new(hashed), tasks)?;
        Ok((Arc::new(boundary), cost.exchanging(self.estimates.shuffling(original))))
    }
}

fn in_one_partition(plan: Plan) -> Plan {
    match plan.output_partitioning().partition_count() {
        1 => plan,
        _ => Arc::new(CoalescePartitionsExec::new(plan)),
    }
}

/// Rows that are about to leave the node need not change threads first.
fn without_exchange(plan: Plan) -> Plan {
    let is_exchange =
        plan.is::<RepartitionExec>() || (plan.is::<CoalescePartitionsExec>() && plan.fetch().is_none());
    if is_exchange { without_exchange(plan.children()[0].clone()) } else { plan }
}

/// An operator over new inputs. One that needs equal keys in equal partitions gets them hashed as they were.
fn rebuilt(node: &Plan, inputs: Vec<Plan>) -> DfResult<Plan> {
    if node.children().into_iter().zip(&inputs).all(|(old, new)| Arc::ptr_eq(old, new)) {
        return Ok(node.clone());
    }
    let pairs_partitions = node.is::<InterleaveExec>()
        || node
            .downcast_ref::<HashJoinExec>()
            .is_some_and(|join| *join.partition_mode() == PartitionMode::Partitioned);
    let groups_partitions = node.downcast_ref::<AggregateExec>().is_some_and(|aggregate| {
        matches!(aggregate.mode(), AggregateMode::FinalPartitioned | AggregateMode::SinglePartitioned)
    });
    let restored = |(old, new): (&Plan, Plan)| -> DfResult<Plan> {
        let (was, is) = (old.output_partitioning(), new.output_partitioning());
        let is_needed = pairs_partitions || (groups_partitions && is.partition_count() > 1);
        match is_needed && matches!(was, Partitioning::Hash(..)) && was != is {
            true => Ok(Arc::new(RepartitionExec::try_new(new, was.clone())?)),
            false => Ok(new),
        }
    };
    let inputs = node.children().into_iter().zip(inputs).map(restored).collect::<DfResult<_>>()?;
    node.clone().replace_children(inputs, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
}
