//! Joins: colocated if both sides are divided by the join key, else with a broadcast of the build side or a shuffle of both.

use super::alignment::Alignment;
use super::cost::Cost;
use super::{Placed, Placer, Spread, in_one_partition, rebuilt};
use crate::distribute::broadcast::BroadcastGuard;
use crate::distribute::deferred::Deferred;
use crate::lookup::offers_keys;
use crate::scan::{MAX_FILTER_KEYS, ScanExec};
use crate::wrap::{Plan, Wrapping};
use datafusion::common::{JoinType, Result as DfResult};
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, PartitionMode};
use datafusion_distributed::{BroadcastExec, NetworkBoundaryExt, NetworkBroadcastExec};
use std::sync::Arc;

/// A dynamic filter counts if it lets less than this part of the rows through.
const SELECTIVE: f64 = 0.25;
/// The coordinator joins so many probe rows itself, if tasks can then filter by the keys of the build side.
const FEW_MATCHES: f64 = 100_000.0;

impl Placer<'_> {
    pub(super) fn join(&mut self, node: &Plan, build: Placed, probe: Placed) -> DfResult<Placed> {
        let hashed = node.downcast_ref::<HashJoinExec>();
        let (build, mut probe) = match (self.unordered(build)?, self.unordered(probe)?) {
            // One null on either side of NOT IN decides for all rows.
            (build, Placed::Spread(probe)) if !hashed.is_some_and(|join| join.null_aware) => (build, probe),
            (build, probe) => return self.on_coordinator(node, vec![build, probe]),
        };
        let may_reorder = hashed.filter(|_| !self.rules.keeps_order);
        if let (Some(join), Placed::Spread(build)) = (may_reorder, &build)
            && let Some(colocated) = self.colocated((node, join), build, &probe)?
        {
            return Ok(colocated);
        }
        let [left, right] = [0, 1].map(|side| node.children()[side]);
        let may_broadcast =
            reads_build_freely(node) && self.estimates.bytes(left) < self.rules.max_broadcast_bytes;
        let shuffling = self.estimates.shuffling(left) + self.estimates.shuffling(right);
        let is_cheaper = shuffling < self.estimates.broadcasting(left, self.rules.tasks);
        let shuffled = may_reorder.filter(|_| !may_broadcast || is_cheaper);
        let selectivity = self.estimates.selectivity(left);
        let stays_in_stage = may_broadcast && shuffled.is_none();
        let loses_filter =
            selectivity < SELECTIVE && loses_filter(node, stays_in_stage.then_some(&probe.plan));
        if loses_filter
            && self.estimates.rows(left) <= MAX_FILTER_KEYS as f64
            && self.estimates.rows(right) * selectivity <= FEW_MATCHES
            && hashed.is_some_and(|join| offers_keys(join, &probe.plan))
        {
            probe.cost = probe.cost.filtered(selectivity);
            let probe = Placed::Local(Deferred::plan(self.gathered(probe)?));
            return self.on_coordinator(node, vec![build, probe]);
        }
        if loses_filter && !self.rules.is_forced {
            probe.cost = probe.cost.unfiltered(selectivity);
            let rows = self.estimates.rows(right) * selectivity;
            let cost = probe.cost.working(rows).exchanging(if shuffled.is_some() { shuffling } else { 0.0 });
            if !cost.pays(0.0, self.rules.tasks) {
                return self.on_coordinator(node, vec![build, Placed::Local(probe.original)]);
            }
        }
        match shuffled {
            Some(join) => self.shuffled_join((node, join), build, probe),
            None if may_broadcast => self.broadcast_join(node, build, probe),
            None => self.on_coordinator(node, vec![build, Placed::Spread(probe)]),
        }
    }

    fn colocated(
        &mut self,
        (node, join): (&Plan, &HashJoinExec),
        build: &Spread,
        probe: &Spread,
    ) -> DfResult<Option<Placed>> {
        let Some((left, right)) = build.alignment.as_ref().zip(probe.alignment.as_ref()) else {
            return Ok(None);
        };
        let is_by_key = join.on().iter().any(|(build, probe)| left.has(build) && right.has(probe));
        let Some(cuts) =
            is_by_key.then(|| self.shares.colocate(&left.cuts, &right.cuts, &self.codec.env)).flatten()
        else {
            return Ok(None);
        };
        let alignment = Alignment::of_join(join, cuts, Some(left), right);
        self.joined(node, [(build.plan.clone(), build.cost), (probe.plan.clone(), probe.cost)], alignment)
            .map(Some)
    }

    fn broadcast_join(&self, node: &Plan, build: Placed, probe: Spread) -> DfResult<Placed> {
        let build = if self.rules.keeps_order { Placed::Local(self.local(build)?) } else { build };
        let (input, tasks, cost) = self.producer(build);
        let guarded = BroadcastGuard.over(Arc::new(CoalescePartitionsExec::new(input)));
        let boundary = NetworkBroadcastExec::try_new(Arc::new(BroadcastExec::new(guarded, 1)), tasks)?;
        let cost = cost.exchanging(self.estimates.broadcasting(node.children()[0], self.rules.tasks));
        let alignment = node.downcast_ref::<HashJoinExec>().zip(probe.alignment.as_ref());
        let alignment =
            alignment.and_then(|(join, probe)| Alignment::of_join(join, probe.cuts.clone(), None, probe));
        self.joined(node, [(Arc::new(boundary), cost), (probe.plan, probe.cost)], alignment)
    }

    fn shuffled_join(
        &self,
        (node, join): (&Plan, &HashJoinExec),
        build: Placed,
        probe: Spread,
    ) -> DfResult<Placed> {
        let (build_keys, probe_keys) = join.on().iter().cloned().unzip();
        let partitions = join.right().output_partitioning().partition_count();
        let (mut build, cost) = self.shuffled((build, join.left()), build_keys, partitions)?;
        if *join.partition_mode() != PartitionMode::Partitioned {
            build = in_one_partition(build);
        }
        let probe = self.shuffled((Placed::Spread(probe), join.right()), probe_keys, partitions)?;
        self.joined(node, [(build, cost), probe], None)
    }

    fn joined(
        &self,
        node: &Plan,
        sides: [(Plan, Cost); 2],
        alignment: Option<Alignment>,
    ) -> DfResult<Placed> {
        let [(build, build_cost), (probe, probe_cost)] = sides;
        let [left, right] = [0, 1].map(|side| self.estimates.rows(node.children()[side]));
        let work = if node.is::<HashJoinExec>() { left + right } else { left * right };
        let cost = build_cost.plus(probe_cost).working(work);
        Ok(Placed::Spread(Spread {
            plan: rebuilt(node, vec![build, probe])?,
            original: node.clone(),
            alignment,
            cost,
        }))
    }
}

/// Whether a join needs no record of which build rows have matched, so that each task can have its own copy of them.
fn reads_build_freely(node: &Plan) -> bool {
    use JoinType::{Inner, Right, RightAnti, RightMark, RightSemi};
    let hashed = node.downcast_ref::<HashJoinExec>().map(HashJoinExec::join_type);
    let kind =
        hashed.or_else(|| node.downcast_ref::<NestedLoopJoinExec>().map(NestedLoopJoinExec::join_type));
    matches!(kind, None | Some(Inner | Right | RightSemi | RightAnti | RightMark))
}

/// Whether a scan that uses a join's dynamic filter on one node is not in the join's own stage, of which `probe` is a part.
fn loses_filter(join: &Plan, probe: Option<&Plan>) -> bool {
    fn has_user(plan: &Plan, filter: u64) -> bool {
        let mut filters =
            plan.downcast_ref::<ScanExec>().into_iter().flat_map(|scan| &scan.plan().dynamic_filters);
        filters.any(|own| own.expression_id() == Some(filter))
            || (!plan.is_network_boundary()
                && plan.children().into_iter().any(|input| has_user(input, filter)))
    }
    let mut filters =
        join.dynamic_expressions_produced().into_iter().filter_map(|filter| filter.expression_id());
    filters.any(|filter| has_user(join, filter) && !probe.is_some_and(|probe| has_user(probe, filter)))
}
