//! Evens out range leaders over nodes, by their number or by their load, with few moves.

use std::collections::{BTreeMap, BTreeSet};

use storage::engine::RangeId;

use super::{Commit, Led, leader_transfers};
use crate::NodeId;
use crate::placement::capacity;

/// A node gives load only to one that has this percentage less. Sampling noise stays below it.
const MIN_GAP_PERCENT: usize = 30;
/// Two ranges stay on one node if they share this percentage of the commits of the less busy one.
const AFFINITY_PERCENT: usize = 30;

/// An assignment that is being improved.
#[derive(Clone)]
pub(super) struct Layout {
    pub(super) leaders: BTreeMap<RangeId, NodeId>,
    /// Ranges that must not move.
    pub(super) fixed: BTreeSet<RangeId>,
    /// Nodes that may get more.
    pub(super) targets: Vec<NodeId>,
    /// Of the ranges that only some nodes can lead.
    pub(super) allowed: BTreeMap<RangeId, Vec<NodeId>>,
}

/// Ranges that move together.
struct Unit {
    ranges: Vec<RangeId>,
    load: usize,
}

impl Layout {
    /// Returns the moves.
    pub(super) fn by_count(&mut self) -> Vec<(RangeId, NodeId)> {
        let led = |(range, leader): (&RangeId, &NodeId)| {
            let may_stay = self.may_lead(*leader, range);
            let mut candidates = Vec::from_iter(may_stay.then_some(*leader));
            if !may_stay || !self.fixed.contains(range) {
                candidates.extend(self.targets.iter().filter(|node| self.may_lead(**node, range)));
            }
            Led { range: *range, leader: *leader, candidates }
        };
        // The newest ranges move first.
        let moves = leader_transfers(&Vec::from_iter(self.leaders.iter().rev().map(led)), usize::MAX);
        self.changes(|layout| layout.leaders.extend(moves))
    }

    /// Gives each of some ranges that is not on a node which may lead it to the one of those that leads the fewest. Returns the moves.
    pub(super) fn bring_to_replicas(&mut self, is_meant: impl Fn(RangeId) -> bool) -> Vec<(RangeId, NodeId)> {
        let (mut counts, mut moved) = (BTreeMap::<NodeId, usize>::new(), vec![]);
        self.leaders.values().for_each(|node| *counts.entry(*node).or_default() += 1);
        for (range, allowed) in self.allowed.iter().filter(|(range, _)| is_meant(**range)) {
            let best =
                allowed.iter().filter(|node| self.targets.contains(node)).min_by_key(|node| counts.get(node));
            if let Some((best, leader)) =
                best.zip(self.leaders.get_mut(range).filter(|it| !allowed.contains(it)))
            {
                *counts.entry(std::mem::replace(leader, *best)).or_default() -= 1;
                *counts.entry(*best).or_default() += 1;
                moved.push((*range, *best));
            }
        }
        moved
    }

    fn may_lead(&self, node: NodeId, range: &RangeId) -> bool {
        self.allowed.get(range).is_none_or(|allowed| allowed.contains(&node))
    }

    /// Returns the moves. Ranges that commit together stay together, unless they have more capacity apart.
    pub(super) fn by_load(&mut self, commits: &[Commit]) -> Vec<(RangeId, NodeId)> {
        let [together, apart] = [Some(AFFINITY_PERCENT), None].map(|affinity| {
            let (mut layout, units) = (self.clone(), units(commits, affinity));
            layout.bring_to_replicas(|range| units.iter().any(|unit| unit.ranges.contains(&range)));
            units.iter().for_each(|unit| layout.unite(unit));
            layout.even_out(&units);
            layout
        });
        let best = if apart.capacity(commits) > together.capacity(commits) { apart } else { together };
        self.changes(|layout| *layout = best)
    }

    /// The predicted throughput over that of one leader.
    pub(super) fn capacity(&self, commits: &[Commit]) -> f64 {
        let leaders = |commit: &Commit| {
            Vec::from_iter(commit.iter().filter_map(|range| self.leaders.get(range).copied()))
        };
        capacity(commits.iter().map(leaders), self.targets.len())
    }

    fn changes(&mut self, change: impl FnOnce(&mut Layout)) -> Vec<(RangeId, NodeId)> {
        let before = self.leaders.clone();
        change(self);
        let changed = self.leaders.iter().filter(|(range, node)| before.get(range) != Some(node));
        changed.map(|(range, node)| (*range, *node)).collect()
    }

    /// Brings a unit to the node of its fixed ranges, or of its first one.
    fn unite(&mut self, unit: &Unit) {
        let anchor = unit.ranges.iter().find(|range| self.fixed.contains(range)).or(unit.ranges.first());
        if let Some(node) = anchor.and_then(|range| self.leaders.get(range)).copied() {
            self.place(unit, node);
        }
    }

    fn place(&mut self, unit: &Unit, node: NodeId) {
        let movable =
            unit.ranges.iter().filter(|range| !self.fixed.contains(range) && self.may_lead(node, range));
        for range in Vec::from_iter(movable) {
            self.leaders.entry(*range).and_modify(|leader| *leader = node);
        }
    }

    /// Each step lowers the sum of the squares of the nodes' loads, so it ends.
    fn even_out(&mut self, units: &[Unit]) {
        let mut loads: BTreeMap<NodeId, usize> = BTreeMap::new();
        let mut movable = vec![];
        for unit in units {
            let Some(node) = unit.ranges.first().and_then(|range| self.leaders.get(range)) else { continue };
            *loads.entry(*node).or_default() += unit.load;
            if !unit.ranges.iter().any(|range| self.fixed.contains(range)) {
                movable.push((unit, *node));
            }
        }
        loop {
            let load = |node: &NodeId| loads.get(node).copied().unwrap_or(0);
            let mut targets = self.targets.clone();
            targets.sort_by_key(load);
            // From the busiest node, the unit that leaves the two most even. Of equal ones, the newest.
            let gain = |(unit, node): &(&Unit, NodeId)| {
                let target =
                    *targets.iter().find(|to| unit.ranges.iter().all(|range| self.may_lead(**to, range)))?;
                let peak = (load(node) - unit.load).max(load(&target) + unit.load);
                let is_uneven = load(node).saturating_sub(load(&target)) * 100 > load(node) * MIN_GAP_PERCENT;
                Some((
                    (load(node), load(node).checked_sub(peak).filter(|gain| is_uneven && *gain > 0)?),
                    target,
                ))
            };
            let best =
                movable.iter_mut().filter_map(|it| Some((gain(it)?, it))).max_by_key(|((gain, _), _)| *gain);
            let Some(((_, target), (unit, node))) = best else { return };
            *loads.entry(std::mem::replace(node, target)).or_default() -= unit.load;
            *loads.entry(target).or_default() += unit.load;
            self.place(unit, target);
        }
    }
}

/// The connected components of the ranges that have affinity. A commit's load counts once in each unit that it writes.
fn units(commits: &[Commit], affinity_percent: Option<usize>) -> Vec<Unit> {
    let (mut loads, mut shared) = (BTreeMap::<RangeId, usize>::new(), BTreeMap::<_, usize>::new());
    for commit in commits {
        for range in commit {
            *loads.entry(*range).or_default() += 1;
            commit.range(..range).for_each(|lower| *shared.entry((*lower, *range)).or_default() += 1);
        }
    }
    // By range: the lowest range of its component.
    let mut roots: BTreeMap<RangeId, RangeId> = loads.keys().map(|range| (*range, *range)).collect();
    for ((a, b), count) in shared {
        let (low, high) = (roots[&a].min(roots[&b]), roots[&a].max(roots[&b]));
        if low != high
            && affinity_percent.is_some_and(|percent| count * 100 >= loads[&a].min(loads[&b]) * percent)
        {
            roots.values_mut().filter(|root| **root == high).for_each(|root| *root = low);
        }
    }
    let mut units: BTreeMap<RangeId, Unit> = BTreeMap::new();
    for (range, root) in &roots {
        units.entry(*root).or_insert(Unit { ranges: vec![], load: 0 }).ranges.push(*range);
    }
    for commit in commits {
        for root in commit.iter().map(|range| roots[range]).collect::<BTreeSet<_>>() {
            units.entry(root).and_modify(|unit| unit.load += 1);
        }
    }
    units.into_values().collect()
}
