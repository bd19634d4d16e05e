//! The health of a cluster over all its ranges, global and placed: a pure function of what the meta leader observes.
//!
//! Readiness, the admin commands, the views and the metrics all show parts of one [`Health`], which
//! [`Node::health`](crate::Node::health) returns. The driver gathers the observations (`driver::health`), and `tolerance_log`
//! decides what the log says.
//!
//! A voter counts only while it is known to have caught up. What is unknown therefore forbids a stop, but it takes no node out of
//! a load balancer. A node that has failed still counts for up to [`SILENCE`](crate::limits::SILENCE).

mod tolerance_log;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub use crate::proto::admin::FailureTolerance;
use storage::engine::RangeId;

use crate::members::MemberState;
use crate::{Descriptor, NodeId};
pub(crate) use tolerance_log::ToleranceLog;

/// What the meta leader knows of a member.
#[derive(Clone, Debug)]
pub struct ObservedNode {
    pub state: MemberState,
    pub is_live: bool,
    /// The node has been silent for a second. With a long election timeout it is still live then.
    pub is_silent: bool,
    pub has_full_disk: bool,
    /// The node has caught up in the global ranges.
    pub keeps_up: bool,
    /// Its lag in the global ranges, unless it has not responded for all of them.
    pub lag: Option<Lag>,
    /// The placed ranges that it has yet to fetch.
    pub missing: BTreeSet<RangeId>,
    /// The member that has joined at its address with an empty directory.
    pub successor: Option<NodeId>,
}

pub type ObservedNodes = BTreeMap<NodeId, ObservedNode>;

/// What the meta leader knows of a range.
#[derive(Clone, Debug)]
pub struct ObservedRange {
    pub descriptor: Arc<Descriptor>,
    /// The node that serves it, if it is placed.
    pub leader: Option<NodeId>,
    pub replication: Replication,
}

/// How far the replicas of a range are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replication {
    /// The range is global, so [`ObservedNode::keeps_up`] tells.
    Global,
    /// Its leader has lately reported that only these replicas lack entries.
    Reported(Vec<ReplicaLag>),
    /// The range or its leader is new, and a report is expected.
    Pending,
    /// Its leader's reports are overdue.
    Unreported,
    /// No node has served it for longer than a statement waits.
    Leaderless,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lag {
    pub entries: u64,
    /// The size of those entries that the leader's log still has.
    pub bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLag {
    pub node: NodeId,
    pub lag: Lag,
    /// The replica votes, and a commit that needed it would wait.
    pub is_behind: bool,
}

/// The result of [`assess`].
#[derive(Clone, Debug)]
pub struct Health {
    pub nodes: BTreeMap<NodeId, NodeHealth>,
    pub ranges: BTreeMap<RangeId, RangeHealth>,
}

#[derive(Clone, Debug)]
pub struct NodeHealth {
    /// No available range waits for the node.
    pub is_caught_up: bool,
    pub readiness: Readiness,
    /// The sum over all its replicas.
    pub lag: Option<Lag>,
    /// The number of placed ranges that it leads, and that an active voter could take over.
    pub movable_leaders: u64,
    /// The first range that has no majority without it.
    needed_by: Option<RangeId>,
}

/// What the placed ranges mean for a node's `/ready`, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readiness {
    Ready,
    /// A report is pending, so the node stays as it is.
    Undecided,
    /// The node is behind in a range, or the member that it replaces still has a vote.
    CatchingUp,
}

/// The state of a range's voters. Its `Display` names those that do not count.
#[derive(Clone, Debug)]
pub struct RangeHealth {
    pub availability: Availability,
    pub is_placed: bool,
    /// A commit needs a majority of each set. The second one is empty unless the voters are changing.
    voter_sets: [Vec<(NodeId, VoterState)>; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    Available,
    /// A voter is down, has a full disk or is catching up.
    UnderReplicated,
    Unavailable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VoterState {
    CaughtUp,
    Unknown,
    Behind,
    DiskFull,
    Silent,
    Down,
}

/// Takes time in proportion to the number of replicas. `nodes` are the members that are not removed.
pub fn assess(meta_leader: NodeId, nodes: &ObservedNodes, ranges: &[ObservedRange]) -> Health {
    let initial = |node: &ObservedNode| NodeHealth {
        is_caught_up: node.is_live && node.keeps_up,
        readiness: Readiness::Ready,
        lag: node.lag,
        movable_leaders: 0,
        needed_by: None,
    };
    let mut health = Health {
        nodes: nodes.iter().map(|(id, node)| (*id, initial(node))).collect(),
        ranges: BTreeMap::new(),
    };
    for observed in ranges {
        let range = RangeHealth::of(observed, nodes);
        health.add_replicas(observed, &range, nodes);
        if range.is_placed {
            health.add_readiness(observed, &range, nodes);
        }
        health.ranges.insert(observed.descriptor.range, range);
    }
    health.keep_one_ready(meta_leader, nodes);
    health
}

impl Health {
    /// Whether every range that the node stores has a majority of caught-up voters without it. If so, the node may also lose its
    /// disk. The error says which range needs it.
    pub fn can_stop(&self, node: NodeId) -> Result<(), String> {
        match self.nodes.get(&node).and_then(|node| node.needed_by) {
            None => Ok(()),
            Some(range) => Err(format!("range {} needs it: {}", range.0, self.ranges[&range])),
        }
    }

    pub fn failure_tolerance(&self) -> FailureTolerance {
        let weakest = self.ranges.iter().min_by_key(|(_, range)| (range.tolerance(), range.is_placed));
        let global = self.ranges.values().filter(|range| !range.is_placed);
        FailureTolerance {
            current: weakest.and_then(|(_, range)| range.tolerance()).unwrap_or(0),
            nominal: self.ranges.values().map(RangeHealth::nominal_tolerance).min().unwrap_or(0),
            global: global.map(RangeHealth::nominal_tolerance).min().unwrap_or(0),
            limited_by: weakest
                .filter(|(_, range)| range.is_placed)
                .map(|(id, range)| format!("range {}: {range}", id.0)),
        }
    }

    fn add_replicas(&mut self, observed: &ObservedRange, range: &RangeHealth, nodes: &ObservedNodes) {
        let is_active = |id: NodeId| nodes.get(&id).is_some_and(|node| node.state == MemberState::Active);
        for id in observed.descriptor.replicas.iter().map(|replica| replica.node) {
            let Some(node) = self.nodes.get_mut(&id) else { continue };
            let stands_in = |other: NodeId, state: VoterState| other != id && state == VoterState::CaughtUp;
            if range.margin(stands_in).is_none() {
                node.needed_by.get_or_insert(observed.descriptor.range);
            }
            if observed.leader == Some(id)
                && range.voters().any(|(other, state)| stands_in(other, state) && is_active(other))
            {
                node.movable_leaders += 1;
            }
            if let Some((sum, replica)) = node.lag.as_mut().zip(observed.lag_of(id)) {
                sum.entries = sum.entries.saturating_add(replica.lag.entries);
                sum.bytes = sum.bytes.saturating_add(replica.lag.bytes);
            }
        }
    }

    /// Nobody can catch up in an unavailable range, so nobody waits for one.
    fn add_readiness(&mut self, observed: &ObservedRange, range: &RangeHealth, nodes: &ObservedNodes) {
        for (voter, state) in range.voters() {
            let successor = nodes.get(&voter).and_then(|node| node.successor);
            let Some(node) = self.nodes.get_mut(&successor.unwrap_or(voter)) else { continue };
            let is_awaited = successor.is_some() || state == VoterState::Behind;
            if is_awaited && range.availability != Availability::Unavailable {
                (node.readiness, node.is_caught_up) = (Readiness::CatchingUp, false);
            } else if observed.replication == Replication::Pending || state == VoterState::Silent {
                node.readiness = node.readiness.max(Readiness::Undecided);
            }
        }
    }

    /// Each node may be behind in another range while all ranges commit. Clients must still reach the cluster then.
    fn keep_one_ready(&mut self, meta_leader: NodeId, nodes: &ObservedNodes) {
        let takes_clients =
            |(id, node): (&NodeId, &NodeHealth)| node.is_caught_up && nodes[id].state == MemberState::Active;
        if !self.nodes.iter().any(takes_clients) {
            self.nodes.entry(meta_leader).and_modify(|node| node.readiness = Readiness::Ready);
        }
    }
}

impl ObservedRange {
    fn lag_of(&self, node: NodeId) -> Option<&ReplicaLag> {
        let Replication::Reported(lagging) = &self.replication else { return None };
        lagging.iter().find(|replica| replica.node == node)
    }

    fn state_of(&self, voter: NodeId, nodes: &ObservedNodes) -> VoterState {
        let Some(node) = nodes.get(&voter).filter(|node| node.is_live && node.successor.is_none()) else {
            return VoterState::Down;
        };
        match self.replication {
            _ if node.is_silent => VoterState::Silent,
            _ if node.has_full_disk => VoterState::DiskFull,
            _ if node.missing.contains(&self.descriptor.range) => VoterState::Behind,
            _ if self.lag_of(voter).is_some_and(|replica| replica.is_behind) => VoterState::Behind,
            Replication::Global if !node.keeps_up => VoterState::Behind,
            Replication::Global | Replication::Reported(_) => VoterState::CaughtUp,
            Replication::Pending | Replication::Unreported | Replication::Leaderless => VoterState::Unknown,
        }
    }
}

impl RangeHealth {
    fn of(observed: &ObservedRange, nodes: &ObservedNodes) -> RangeHealth {
        let with_states = |voters: Vec<NodeId>| {
            Vec::from_iter(voters.into_iter().map(|id| (id, observed.state_of(id, nodes))))
        };
        let descriptor = &observed.descriptor;
        let mut range = RangeHealth {
            availability: Availability::Available,
            is_placed: descriptor.is_placed(),
            voter_sets: [descriptor.voters(), descriptor.former_voters()].map(with_states),
        };
        if observed.replication == Replication::Leaderless
            || range.margin(|_, state| state != VoterState::Down).is_none()
        {
            range.availability = Availability::Unavailable;
        } else if range
            .voters()
            .any(|(_, state)| !matches!(state, VoterState::CaughtUp | VoterState::Unknown))
        {
            range.availability = Availability::UnderReplicated;
        }
        range
    }

    /// A voter of both sets comes twice.
    fn voters(&self) -> impl Iterator<Item = (NodeId, VoterState)> {
        self.voter_sets.iter().flatten().copied()
    }

    /// By how many the voters that count exceed a majority. `None` means that they are no majority.
    fn margin(&self, counts: impl Fn(NodeId, VoterState) -> bool) -> Option<u64> {
        let margins = self.voter_sets.iter().filter(|set| !set.is_empty()).map(|set| {
            set.iter().filter(|(id, state)| counts(*id, *state)).count().checked_sub(set.len() / 2 + 1)
        });
        margins.min().flatten().map(|margin| margin as u64)
    }

    fn tolerance(&self) -> Option<u64> {
        self.margin(|_, state| state == VoterState::CaughtUp)
    }

    fn nominal_tolerance(&self) -> u64 {
        self.margin(|_, _| true).unwrap_or(0)
    }
}

impl fmt::Display for RangeHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let voters = BTreeMap::from_iter(self.voters());
        let list = |(wanted, what): (VoterState, &str)| {
            let ids = voters.iter().filter(|(_, state)| **state == wanted).map(|(id, _)| id.0.to_string());
            let ids = Vec::from_iter(ids).join(", ");
            (!ids.is_empty()).then(|| format!("these {what}: {ids}"))
        };
        let kinds = [
            (VoterState::Down, "are down"),
            (VoterState::Silent, "are slow to respond"),
            (VoterState::DiskFull, "have a full disk"),
            (VoterState::Behind, "are catching up"),
        ];
        let faults = Vec::from_iter(kinds.into_iter().filter_map(list)).join("; ");
        match voters.len() {
            count if !faults.is_empty() => write!(f, "of its {count} voters {faults}"),
            _ if self.availability == Availability::Unavailable => f.write_str("it has no leader"),
            1 => f.write_str("it has one voter"),
            _ if self.tolerance().is_none() => f.write_str("its leader has not reported on its replicas"),
            _ if !self.voter_sets[1].is_empty() => f.write_str("its voters are changing"),
            count => write!(f, "it has {count} voters"),
        }
    }
}

impl FailureTolerance {
    /// Says so if the cluster survives fewer failures than its number of nodes suggests, even while all of them are healthy.
    pub fn placement_warning(&self) -> Option<String> {
        let FailureTolerance { nominal, global, .. } = self;
        (nominal < global).then(|| {
            format!(
                "placed ranges lower the failures that the cluster survives from {global} to {nominal}; to survive {global}, all data needs replicas = {}",
                global.saturating_mul(2).saturating_add(1)
            )
        })
    }
}

#[cfg(test)]
mod tests;
