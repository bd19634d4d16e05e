//! Brings the replicas of every range in line with the members and with `placement`, one change at a time.
//!
//! A node comes as a learner and leaves as one. Voters change by joint consensus, which the leader leaves explicitly:
//! raft may forget to by itself. No step is remembered: whoever leads looks at what there is, and takes the next one.
//!
//! Who can win the meta group must be able to win the others. So a node gets its vote there last, and loses it there first.

use std::collections::BTreeSet;

use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2};
use storage::engine::{Engine as _, RangeId};

use super::Driver;
use crate::group::Lead;
use crate::keys::META;
use crate::members::Member;
use crate::placement::{self, Candidate, Health};
use crate::{Descriptor, NodeId, Result};

/// What every range should have.
#[derive(Clone)]
struct Wanted {
    voters: BTreeSet<NodeId>,
    /// The voters too.
    replicas: BTreeSet<NodeId>,
}

impl<W> Driver<W> {
    pub(super) fn place_replicas(&mut self) {
        let Some(wanted) = self.lease().and_then(|_| self.wanted()) else { return };
        let ranges = self.shared.ranges.all();
        let Some(meta) = ranges.get(&META).filter(|_| self.can_change(META)) else { return };
        let mut with_meta = wanted.clone();
        with_meta.voters.extend(meta.voters().into_iter().chain(meta.former_voters()));
        with_meta.replicas.extend(&with_meta.voters);
        let mut others_are_ready = true;
        for (range, descriptor) in ranges.iter().filter(|(range, _)| **range != META) {
            let (can_change, change) = (self.can_change(*range), next_change(descriptor, &with_meta));
            others_are_ready &= can_change && change.is_none();
            if let Some(change) = change.filter(|_| can_change) {
                self.with_group(*range, |group| group.propose_change(change));
            }
        }
        let is_due = |change: &ConfChangeV2| others_are_ready || change.enter_joint().is_none();
        if let Some(change) = next_change(meta, &wanted).filter(is_due) {
            self.with_group(META, |group| group.propose_change(change));
        }
    }

    fn can_change(&self, range: RangeId) -> bool {
        self.groups.get(&range).is_some_and(|group| group.lead == Lead::Served && !group.is_changing())
    }

    /// Tells the nodes that would get no vote if they caught up now. The others are not ready until they have theirs.
    pub(super) fn name_spares(&self) {
        let Some(meta) = self.lease().and_then(|_| self.shared.ranges.get(META)) else { return };
        let mut nodes = self.candidates(&meta.voters());
        // A voter that lags only delays the change.
        let lagging = nodes.iter_mut().filter(|node| node.votes && node.health == Health::Behind);
        lagging.for_each(|node| node.health = Health::CaughtUp);
        let is_spare = |at: &usize| {
            let mut then = nodes.clone();
            then[*at].health = Health::CaughtUp;
            !placement::voters(&then, self.node).contains(&then[*at].id)
        };
        let others = (0..nodes.len()).filter(|at| !nodes[*at].votes && self.is_live(nodes[*at].id));
        self.shared.liveness.set_spares(others.filter(is_spare).map(|at| nodes[at].id).collect());
    }

    fn candidates(&self, voters: &[NodeId]) -> Vec<Candidate> {
        let candidate = |member: &Member| Candidate {
            id: member.id,
            locality: member.profile.locality.clone(),
            stays: member.state.stays(),
            votes: voters.contains(&member.id),
            health: self.health(member.id),
        };
        self.shared.members.present().iter().map(candidate).collect()
    }

    fn wanted(&self) -> Option<Wanted> {
        let now = self.shared.ranges.get(META)?.voters();
        let nodes = self.candidates(&now);
        let voters = placement::voters(&nodes, self.node);
        let staying = nodes.iter().filter(|node| node.stays).map(|node| node.id);
        let replicas = staying.chain(voters.iter().copied()).chain(now).collect();
        voters.contains(&self.node).then_some(Wanted { voters, replicas })
    }

    fn health(&self, node: NodeId) -> Health {
        let follower = self.follower(node);
        match follower.is_live {
            _ if node == self.node || follower.is_caught_up() => Health::CaughtUp,
            true => Health::Behind,
            false if self.is_dead(node) => Health::Dead,
            false => Health::Silent,
        }
    }

    /// Whether it has been silent for so long that it is replaced.
    pub(super) fn is_dead(&self, node: NodeId) -> bool {
        let heard = self.shared.liveness.heard(node).map(|heard| heard.at).unwrap_or_default();
        let silent = self.env.mono().saturating_sub(heard.max(self.timers.elected_at));
        self.network.as_ref().is_some_and(|network| silent > network.replace_after)
    }

    /// The engine holds the new descriptor.
    pub(super) fn replicas_changed(&mut self, change: &ConfChangeV2, descriptor: Descriptor) -> Result<()> {
        let range = descriptor.range;
        self.groups.get_mut(&range).expect("commits come from a group of this node").apply_change(change)?;
        if range == META && change.leave_joint() {
            let voters: Vec<u64> = descriptor.voters().iter().map(|node| node.0).collect();
            tracing::info!(?voters, "the voters have changed");
        }
        self.shared.ranges.put([descriptor]);
        if range == META {
            self.shared.liveness.set_quorum(self.quorum());
        }
        Ok(())
    }

    pub(super) fn load_members(&self) -> Result<()> {
        self.shared.members.load(&self.engine.snapshot())?;
        let others = self.shared.members.present().into_iter().map(|member| member.id);
        self.shared.liveness.set_peers(others.filter(|id| *id != self.node).collect());
        Ok(())
    }
}

/// The next step of a range towards what is wanted; `None`: it is there.
fn next_change(descriptor: &Descriptor, wanted: &Wanted) -> Option<ConfChangeV2> {
    let single =
        |change_type, node: &NodeId| ConfChangeSingle { change_type, node_id: node.0, ..Default::default() };
    let change = |transition, changes: Vec<_>| {
        Some(ConfChangeV2 { transition, changes: changes.into(), ..Default::default() })
    };
    if !descriptor.former_voters().is_empty() {
        return change(ConfChangeTransition::Auto, vec![]);
    }
    if let Some(new) = wanted.replicas.iter().find(|node| !descriptor.has_replica(**node)) {
        return change(ConfChangeTransition::Auto, vec![single(ConfChangeType::AddLearnerNode, new)]);
    }
    let voters: BTreeSet<NodeId> = descriptor.voters().into_iter().collect();
    if voters != wanted.voters {
        let incoming = wanted.voters.difference(&voters).map(|node| single(ConfChangeType::AddNode, node));
        let outgoing =
            voters.difference(&wanted.voters).map(|node| single(ConfChangeType::AddLearnerNode, node));
        return change(ConfChangeTransition::Explicit, incoming.chain(outgoing).collect());
    }
    let gone = descriptor.replicas.iter().find(|replica| !wanted.replicas.contains(&replica.node))?;
    change(ConfChangeTransition::Auto, vec![single(ConfChangeType::RemoveNode, &gone.node)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor::Role;
    use crate::keys;

    #[test]
    fn a_voter_is_replaced_by_way_of_a_learner_and_joint_consensus() {
        let nodes = |ids: &[u64]| ids.iter().map(|id| NodeId(*id)).collect::<BTreeSet<_>>();
        let mut descriptor = Descriptor::first(META, keys::first_span(META), NodeId(1));
        let mut steps = vec![];
        for ids in [[1, 2, 3], [1, 2, 4]] {
            while let Some(change) =
                next_change(&descriptor, &Wanted { voters: nodes(&ids), replicas: nodes(&ids) })
            {
                descriptor = Descriptor::decode(&descriptor.changed(&change).encode()).unwrap();
                let letter = |role: Role| ["v", "l", "i", "o"][role as usize];
                steps
                    .push(descriptor.replicas.iter().map(|replica| letter(replica.role)).collect::<String>());
            }
        }
        assert_eq!(steps, ["vl", "vll", "vii", "vvv", "vvvl", "vvoi", "vvlv", "vvv"]);
        assert_eq!(descriptor.voters(), [1, 2, 4].map(NodeId));
    }
}
