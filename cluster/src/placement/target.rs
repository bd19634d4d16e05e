//! The replicas that a range should have, and the next step towards them.

use std::collections::BTreeSet;

use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2};

use crate::descriptor::Role;
use crate::proto::placement::propose::Replicas;
use crate::{Descriptor, NodeId};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    pub voters: BTreeSet<NodeId>,
    /// None of them is among the voters.
    pub learners: BTreeSet<NodeId>,
}

impl Target {
    /// What a range has, once a change that is in progress has ended.
    pub fn of(range: &Descriptor) -> Target {
        let learners = range.nodes(&[Role::Learner, Role::Outgoing]).into_iter().collect();
        Target { voters: range.voters().into_iter().collect(), learners }
    }

    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// With the replica of one node on another.
    pub(super) fn replacing(&self, from: NodeId, to: NodeId) -> Target {
        let swap = |nodes: &BTreeSet<NodeId>| {
            nodes.iter().map(|node| if *node == from { to } else { *node }).collect()
        };
        Target { voters: swap(&self.voters), learners: swap(&self.learners) }
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    pub fn is_reached_by(&self, range: &Descriptor) -> bool {
        !range.is_joint() && Target::of(range) == *self
    }

    /// Leadership passes between voters only. So if none stays, the leader votes until a new voter can take over.
    pub(crate) fn by_way_of(mut self, range: &Descriptor, leader: NodeId) -> Target {
        if !range.voters().iter().any(|voter| self.voters.contains(voter)) {
            self.learners.remove(&leader);
            self.voters.insert(leader);
        }
        self
    }

    /// A node comes as a learner and leaves as one. Voters change by joint consensus. `None`: the range is there.
    pub(crate) fn next_change(&self, range: &Descriptor) -> Option<ConfChangeV2> {
        let single = |change_type, node: &NodeId| ConfChangeSingle {
            change_type,
            node_id: node.0,
            ..Default::default()
        };
        let change = |transition, changes: Vec<_>| {
            Some(ConfChangeV2 { transition, changes: changes.into(), ..Default::default() })
        };
        if range.is_joint() {
            return change(ConfChangeTransition::Auto, vec![]);
        }
        if let Some(new) = self.nodes().filter(|node| !range.has_replica(*node)).min() {
            return change(ConfChangeTransition::Auto, vec![single(ConfChangeType::AddLearnerNode, &new)]);
        }
        let voters = BTreeSet::from_iter(range.voters());
        if voters != self.voters {
            let incoming = self.voters.difference(&voters).map(|node| single(ConfChangeType::AddNode, node));
            let outgoing =
                voters.difference(&self.voters).map(|node| single(ConfChangeType::AddLearnerNode, node));
            return change(ConfChangeTransition::Explicit, incoming.chain(outgoing).collect());
        }
        let gone = range.replicas.iter().find(|replica| !self.contains(replica.node))?;
        assert_eq!(gone.role, Role::Learner, "a voter leaves only by joint consensus");
        change(ConfChangeTransition::Auto, vec![single(ConfChangeType::RemoveNode, &gone.node)])
    }
}

impl From<&Replicas> for Target {
    fn from(replicas: &Replicas) -> Target {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
        Target { voters: nodes(&replicas.voters), learners: nodes(&replicas.learners) }
    }
}

impl From<&Target> for Replicas {
    fn from(target: &Target) -> Replicas {
        let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.0).collect();
        Replicas { voters: ids(&target.voters), learners: ids(&target.learners) }
    }
}
