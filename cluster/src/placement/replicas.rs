//! Plans replicas: from the nodes and the placed ranges to the moves that are due.
//!
//! First each range gets the best nodes for its policy. It keeps those that it has unless others are strictly better: fit, in its
//! regions, or in more failure domains. Then replicas go from nodes above the mean to nodes below it, but only if the gap between
//! the two is wider than the range, by a margin. Each move lowers one of these measures, so no later move undoes it.
//!
//! When nothing else is to be done, a node that applies too many commits swaps a busy replica for a quiet one (`load`).

mod load;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use storage::engine::RangeId;

use super::voters::odd;
use super::{Policy, Replicas, Survive, Target};
use crate::members::Locality;
use crate::{Descriptor, NodeId};

/// What a replica weighs besides its bytes, so that empty ranges spread too.
const REPLICA_BYTES: u64 = 64 << 10;
/// The margin, as a part of the mean: a twentieth.
const MARGIN_PART: u64 = 20;

#[derive(Clone, Debug)]
pub struct NodeView {
    pub id: NodeId,
    pub locality: Locality,
    pub condition: Condition,
}

/// From the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    Live,
    /// It keeps its replicas, and gets no new ones: it is draining, or has been silent for a short time.
    Away,
    DiskFull,
    Dead,
    Decommissioning,
}

#[derive(Clone, Debug)]
pub struct RangeView {
    pub descriptor: Arc<Descriptor>,
    pub bytes: u64,
    pub commits_per_second: f64,
    pub policy: Arc<Policy>,
    /// Of a move that is under way.
    pub target: Option<Target>,
    /// The gateway that leads it.
    pub gateway: Option<NodeId>,
}

impl RangeView {
    fn wanted_voters(&self, nodes: &[NodeView]) -> usize {
        self.policy.voters(nodes, &self.descriptor.voters())
    }

    /// Balancing leaves a gateway the ranges that it leads, or its sessions would have to follow them. `leaders` can move those to
    /// another voter first.
    fn may_leave(&self, node: NodeId) -> bool {
        self.gateway != Some(node) || self.descriptor.voters().len() == 1
    }
}

/// From the most urgent to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    DeadNode,
    Decommission,
    FullDisk,
    Policy,
    Balance,
    Load,
    Merge,
}

impl Reason {
    pub fn name(self) -> &'static str {
        match self {
            Reason::DeadNode => "a node is dead",
            Reason::Decommission => "a node is being decommissioned",
            Reason::FullDisk => "a disk is full",
            Reason::Policy => "to meet its placement",
            Reason::Balance => "to balance bytes",
            Reason::Load => "to balance load",
            Reason::Merge => "to merge it",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub range: RangeId,
    pub target: Target,
    pub reason: Reason,
}

#[derive(Debug, Default)]
pub struct Plan {
    /// The most urgent first.
    pub moves: Vec<Move>,
    /// Why these nodes cannot meet the policy of a range.
    pub unmet: BTreeMap<RangeId, String>,
}

struct Planner<'p> {
    all_nodes: &'p [NodeView],
    nodes: BTreeMap<NodeId, &'p NodeView>,
    /// Once all moves have ended.
    bytes: BTreeMap<NodeId, u64>,
}

/// Lower is better: the sum of the voters' unfitness, their pairs in one region, and their pairs in one zone.
type Score = (usize, usize, usize);

pub fn plan(nodes: &[NodeView], ranges: &[RangeView]) -> Plan {
    let bytes = nodes.iter().map(|node| (node.id, 0)).collect();
    let mut planner =
        Planner { all_nodes: nodes, nodes: nodes.iter().map(|node| (node.id, node)).collect(), bytes };
    let mut ranges = Vec::from_iter(ranges);
    ranges.sort_by_key(|range| (std::cmp::Reverse(range.bytes), range.descriptor.range));
    // One with spare replicas, as a range that was global, counts only where it will stay.
    let counted = |range: &RangeView| {
        let now = Target::of(&range.descriptor);
        let has_spares = has_spares(&range.policy, &now, range.wanted_voters(nodes));
        range.target.clone().unwrap_or(if has_spares { Target::default() } else { now })
    };
    ranges.iter().for_each(|range| planner.shift(range, &Target::default(), &counted(range)));
    let (mut plan, mut settled, count) = (Plan::default(), vec![], ranges.len());
    for range in ranges.iter().copied().filter(|range| range.target.is_none()) {
        planner.shift(range, &counted(range), &Target::default());
        let target = planner.best(range);
        planner.shift(range, &Target::default(), &target);
        plan.unmet.extend(planner.unmet(range, &target).map(|why| (range.descriptor.range, why)));
        match target.is_reached_by(&range.descriptor) {
            true => settled.push((range, target)),
            false => plan.moves.push(Move {
                range: range.descriptor.range,
                reason: planner.reason(range, &target),
                target,
            }),
        }
    }
    // Busy ranges go last: they may be where they are for their load.
    let mean = settled.iter().map(|(range, _)| range.commits_per_second).sum::<f64>() / count.max(1) as f64;
    settled.sort_by_key(|(range, _)| range.commits_per_second > mean);
    plan.moves.extend(settled.iter().filter_map(|(range, now)| planner.rebalance(range, now)));
    if plan.moves.is_empty() && settled.len() == count {
        plan.moves = planner.even_out_load(&settled);
    }
    plan.moves.sort_by_key(|it| it.reason);
    let ranges = BTreeMap::from_iter(ranges.into_iter().map(|range| (range.descriptor.range, range)));
    plan.moves.iter().for_each(|it| planner.assert_allowed(ranges[&it.range], &it.target));
    plan
}

fn has_spares(policy: &Policy, now: &Target, wanted_voters: usize) -> bool {
    policy.replicas != Replicas::All && now.nodes().count() > wanted_voters + learner_regions(policy).len()
}

fn learner_regions(policy: &Policy) -> &[String] {
    &policy.regions[policy.voter_regions().len()..]
}

impl Planner<'_> {
    fn shift(&mut self, range: &RangeView, from: &Target, to: &Target) {
        let weight = range.bytes + REPLICA_BYTES;
        from.nodes().for_each(|node| *self.bytes.entry(node).or_default() -= weight);
        to.nodes().for_each(|node| *self.bytes.entry(node).or_default() += weight);
    }

    fn assert_allowed(&self, range: &RangeView, target: &Target) {
        assert!(
            !target.voters.is_empty() && target.voters.is_disjoint(&target.learners),
            "{target:?} is no configuration"
        );
        let newcomers = self.views(target.nodes().filter(|node| !range.descriptor.has_replica(*node)));
        assert!(
            newcomers.iter().all(|node| range.policy.may_add(&node.locality)),
            "rows never go outside strict regions"
        );
    }

    fn views(&self, nodes: impl IntoIterator<Item = NodeId>) -> Vec<&NodeView> {
        nodes.into_iter().filter_map(|node| self.nodes.get(&node).copied()).collect()
    }

    /// A dead voter is replaced by any live one, also outside the regions of a policy that is not strict: losing rows is worse.
    fn unfitness(policy: &Policy, node: &NodeView) -> usize {
        const STEP: usize = 16;
        let condition = match node.condition {
            Condition::Live | Condition::Away => 0,
            Condition::DiskFull => STEP.pow(2),
            Condition::Dead => STEP.pow(3),
            Condition::Decommissioning => STEP.pow(4),
        };
        condition
            + usize::from(!policy.is_voter_region(&node.locality))
            + STEP * usize::from(!policy.covers(&node.locality))
    }

    fn score(policy: &Policy, voters: &[&NodeView]) -> Score {
        let pairs = |same: fn(&Locality, &Locality) -> bool| {
            let with_earlier =
                |at: usize| voters[..at].iter().filter(|it| same(&it.locality, &voters[at].locality)).count();
            (0..voters.len()).map(with_earlier).sum()
        };
        let unfitness = voters.iter().map(|node| Self::unfitness(policy, node)).sum();
        (unfitness, pairs(|a, b| a.region == b.region), pairs(|a, b| a == b))
    }

    /// The nodes from which a range's voters are chosen.
    fn candidates(&self, policy: &Policy, now: &Target, wanted: usize) -> Vec<&NodeView> {
        let (own, foreign): (Vec<_>, Vec<_>) = self
            .views(now.voters.iter().copied())
            .into_iter()
            .partition(|node| policy.covers(&node.locality));
        let goes_home = !foreign.is_empty() && policy.has_own_majority(self.all_nodes, wanted);
        let has_own_nodes = policy.has_own_nodes(self.all_nodes, wanted);
        // The leadership passes through a voter that stays, so one that is down must not be the only such.
        let keeps_own = own.iter().any(|node| node.condition == Condition::Live);
        let may_stay = |node: &NodeView| match goes_home {
            true => keeps_own && own.iter().any(|it| it.id == node.id),
            false if has_own_nodes => now.voters.contains(&node.id),
            false => now.contains(node.id),
        };
        let is_usable = |node: &&NodeView| {
            node.condition == Condition::Live && policy.may_add(&node.locality) || may_stay(node)
        };
        self.nodes.values().copied().filter(is_usable).collect()
    }

    fn best(&self, range: &RangeView) -> Target {
        let (now, policy) = (Target::of(&range.descriptor), &*range.policy);
        let staying = self.nodes.values().filter(|node| node.condition != Condition::Decommissioning).count();
        let wanted = range.wanted_voters(self.all_nodes);
        let usable = self.candidates(policy, &now, wanted);
        let possible = wanted.min(staying).min(usable.len());
        // Until a node of strict regions returns, two voters keep two copies of each commit, where one voter would keep one.
        let count = if policy.has_own_nodes(self.all_nodes, wanted) { possible } else { odd(possible) };
        let (present, mut chosen) = (self.views(now.voters.iter().copied()), vec![]);
        let is_ideal = |score: Score| {
            score.0 == 0 && (score.1 == 0 || usable.iter().all(|node| node.locality == usable[0].locality))
        };
        let has_spares = has_spares(policy, &now, wanted);
        let may_stay = present.len() == count && now.voters.len() == count && !has_spares;
        while chosen.len() < count && !(may_stay && is_ideal(Self::score(policy, &present))) {
            let rank = |node: &&NodeView| {
                let in_region =
                    || chosen.iter().filter(|it: &&&NodeView| it.locality.region == node.locality.region);
                let in_zone = in_region().filter(|it| it.locality == node.locality).count();
                let is_new = (!now.contains(node.id), !has_spares && !now.voters.contains(&node.id));
                (
                    Self::unfitness(policy, node),
                    in_region().count(),
                    in_zone,
                    is_new,
                    node.condition,
                    self.bytes[&node.id],
                )
            };
            let best = usable
                .iter()
                .copied()
                .filter(|node| chosen.iter().all(|it| it.id != node.id))
                .min_by_key(rank);
            let Some(best) = best else { break };
            chosen.push(best);
        }
        let is_better =
            !chosen.is_empty() && (!may_stay || Self::score(policy, &chosen) < Self::score(policy, &present));
        let can_commit = chosen
            .iter()
            .filter(|node| matches!(node.condition, Condition::Live | Condition::DiskFull))
            .count()
            > chosen.len() / 2;
        let voters = if is_better && can_commit {
            chosen.iter().map(|node| node.id).collect()
        } else {
            now.voters.clone()
        };
        Target { learners: self.learners(policy, &now, &voters, wanted), voters }
    }

    fn learners(
        &self,
        policy: &Policy,
        now: &Target,
        voters: &BTreeSet<NodeId>,
        wanted_voters: usize,
    ) -> BTreeSet<NodeId> {
        let is_usable = |node: &&NodeView| match node.condition {
            _ if voters.contains(&node.id) => false,
            Condition::Live => true,
            Condition::Away => now.contains(node.id),
            _ => false,
        };
        let mut usable = Vec::from_iter(self.nodes.values().copied().filter(is_usable));
        usable.sort_by_key(|node| (!now.contains(node.id), self.bytes[&node.id]));
        usable.retain(|node| policy.covers(&node.locality));
        if policy.replicas == Replicas::All {
            return usable.iter().map(|node| node.id).collect();
        }
        let has_voter = |region: &String| {
            self.views(voters.iter().copied()).iter().any(|it| it.locality.region == *region)
        };
        let first_in = |region: &String| {
            usable.iter().find(|node| node.locality.region == *region && !has_voter(region))
        };
        // An even number of nodes has one voter less, and keeps the copy.
        let spare = usable.first().filter(|_| voters.len() < wanted_voters);
        learner_regions(policy).iter().filter_map(first_in).chain(spare).map(|node| node.id).collect()
    }

    fn reason(&self, range: &RangeView, target: &Target) -> Reason {
        let leaving = range.descriptor.replicas.iter().filter(|replica| !target.contains(replica.node));
        let reason = |node: NodeId| match self.nodes.get(&node).map(|node| node.condition) {
            Some(Condition::Dead) | None => Reason::DeadNode,
            Some(Condition::Decommissioning) => Reason::Decommission,
            Some(Condition::DiskFull) => Reason::FullDisk,
            Some(Condition::Live | Condition::Away) => Reason::Policy,
        };
        leaving.map(|replica| reason(replica.node)).min().unwrap_or(Reason::Policy)
    }

    fn unmet(&self, range: &RangeView, target: &Target) -> Option<String> {
        let (policy, wanted) = (&*range.policy, range.wanted_voters(self.all_nodes));
        let voters = self.views(target.voters.iter().copied());
        let in_region =
            |region: &String| voters.iter().filter(|node| node.locality.region == *region).count();
        let nodes_in = |region: &String| {
            self.nodes
                .values()
                .filter(|node| node.locality.region == *region && node.condition < Condition::Dead)
                .count()
        };
        if let Some(region) = policy.regions.iter().find(|region| nodes_in(region) == 0) {
            return Some(format!("region {region} has no live node"));
        }
        if let Some(node) = voters.iter().find(|node| policy.is_strict && node.condition > Condition::Away) {
            return Some(format!("no node in {} can replace node {}", policy.regions.join(", "), node.id.0));
        }
        if voters.iter().any(|node| !policy.is_voter_region(&node.locality)) {
            let regions = policy.voter_regions().join(", ");
            return Some(format!(
                "{wanted} voters need as many nodes in {regions}; the others are elsewhere"
            ));
        }
        let largest = voters.iter().map(|node| in_region(&node.locality.region)).max().unwrap_or(0);
        if policy.survive == Survive::Region && largest > voters.len() / 2 {
            return Some(
                "one region has a majority of the voters; surviving its loss takes three regions".to_owned(),
            );
        }
        let is_short = voters.len() < wanted && *policy != Policy::default();
        is_short.then(|| format!("{wanted} voters need as many nodes"))
    }

    /// Of a range that meets its policy as well as it can.
    fn rebalance(&mut self, range: &RangeView, now: &Target) -> Option<Move> {
        let (policy, weight) = (&*range.policy, range.bytes + REPLICA_BYTES);
        let mut holders = self.views(now.nodes());
        if policy.replicas == Replicas::All || holders.iter().any(|node| node.condition != Condition::Live) {
            return None;
        }
        holders.retain(|node| range.may_leave(node.id));
        holders.sort_by_key(|node| std::cmp::Reverse(self.bytes[&node.id]));
        let (from, to) =
            holders.iter().find_map(|from| Some((from.id, self.lighter(policy, now, from, weight)?)))?;
        let target = now.replacing(from, to);
        self.shift(range, now, &target);
        Some(Move { range: range.descriptor.range, target, reason: Reason::Balance })
    }

    /// Whether the policy is met as well with a replica on `to` instead of `from`.
    fn is_as_good(&self, policy: &Policy, now: &Target, from: &NodeView, to: &NodeView) -> bool {
        match now.voters.contains(&from.id) {
            _ if !policy.may_add(&to.locality) => false,
            _ if to.locality == from.locality => true,
            true => {
                let voters = self.views(now.voters.iter().copied());
                let swapped = Vec::from_iter(voters.iter().map(|it| if it.id == from.id { to } else { *it }));
                Self::score(policy, &swapped) <= Self::score(policy, &voters)
            }
            false => to.locality.region == from.locality.region,
        }
    }

    /// The lightest of the nodes that could stand in for `from`, if a move there is worth it.
    fn lighter(&self, policy: &Policy, now: &Target, from: &NodeView, weight: u64) -> Option<NodeId> {
        let bytes = |node: &NodeView| self.bytes[&node.id];
        let live = || self.nodes.values().copied().filter(|node| node.condition == Condition::Live);
        if live().all(|node| bytes(from) <= bytes(node) + weight + bytes(from) / MARGIN_PART / 2) {
            return None;
        }
        let peers = Vec::from_iter(live().filter(|node| self.is_as_good(policy, now, from, node)));
        let mean = peers.iter().map(|node| bytes(node)).sum::<u64>() / peers.len().max(1) as u64;
        let to = peers.into_iter().filter(|node| !now.contains(node.id)).min_by_key(|node| bytes(node))?;
        (bytes(to) < mean && mean < bytes(from) && bytes(to) + weight + mean / MARGIN_PART < bytes(from))
            .then_some(to.id)
    }
}

#[cfg(test)]
mod tests;
