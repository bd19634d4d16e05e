//! Brings the replicas of every global range in line with the members and with `placement`, one change at a time.
//!
//! A node comes as a learner and leaves as one. Voters change by joint consensus, which the leader leaves explicitly: raft may
//! forget to by itself. No step is remembered: the leader derives the next step from the current configuration.
//!
//! A node that can win the meta group must be able to win the others. So the other ranges enter the joint configuration first,
//! and leave it when the meta group has. Every range thus has the old voters, the new ones, or both as two sets: nodes that are
//! a majority of each can always commit. One set of all of them would need more, as three of four when a dead voter is
//! replaced.

use std::collections::BTreeSet;
use std::sync::Arc;

use raft::eraftpb::ConfChangeV2;
use storage::engine::{Engine as _, RangeId};

use super::{Driver, InjectedBug};
use crate::group::{Group, Leadership};
use crate::keys::META;
use crate::members::Member;
use crate::placement::{self, Candidate, Health, Target};
use crate::ranges::Descriptors;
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
        // A change that is not applied yet may be towards other voters than those that are wanted now.
        let can_change = |group: &Group<W>| {
            group.leadership == Leadership::Served && !group.is_changing() && !group.is_placing()
        };
        if self.lease().is_none() || !self.global_groups().all(can_change) {
            return;
        }
        for (range, change) in self.replica_changes() {
            self.with_group(range, |group| group.propose_change(change));
        }
    }

    /// The steps that are due.
    pub(super) fn replica_changes(&self) -> Vec<(RangeId, ConfChangeV2)> {
        let ranges = self.shared.ranges.global();
        let Some(wanted) = self.wanted(&ranges) else { return vec![] };
        match self.injected {
            Some(InjectedBug::UnionOfVoters) => changes_through_union(&ranges, &wanted),
            _ => next_changes(&ranges, &wanted),
        }
    }

    /// Notifies the nodes that would get no vote if they caught up now. The others are not ready until they have theirs.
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

    /// Raft cannot take a joint configuration back: a change that one range has begun is finished in all.
    fn wanted(&self, ranges: &Descriptors) -> Option<Wanted> {
        let now = ranges.get(&META)?.voters();
        let nodes = self.candidates(&now);
        let begun = ranges.values().find(|range| range.is_joint());
        let voters = match begun.filter(|_| self.injected != Some(InjectedBug::UnionOfVoters)) {
            Some(range) => voters_of(range),
            None => {
                Some(placement::voters(&nodes, self.node)).filter(|voters| voters.contains(&self.node))?
            }
        };
        let staying = nodes.iter().filter(|node| node.stays).map(|node| node.id);
        let replicas = staying.chain(voters.iter().copied()).chain(now).chain([self.node]).collect();
        Some(Wanted { voters, replicas })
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
        self.put_replicas([descriptor]);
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

fn voters_of(range: &Descriptor) -> BTreeSet<NodeId> {
    range.voters().into_iter().collect()
}

/// The steps that are due, in the order that the module describes.
fn next_changes(ranges: &Descriptors, wanted: &Wanted) -> Vec<(RangeId, ConfChangeV2)> {
    let has_entered = |range: &Descriptor| voters_of(range) == wanted.voters;
    let others_have_entered = ranges.values().all(|range| range.range == META || has_entered(range));
    let meta_has_left = ranges.get(&META).is_some_and(|meta| has_entered(meta) && !meta.is_joint());
    let due = |range: &Arc<Descriptor>| {
        let change = next_change(range, wanted)?;
        let waits = match range.range {
            META => change.enter_joint().is_some() && !others_have_entered,
            _ => change.leave_joint() && has_entered(range) && !meta_has_left,
        };
        (!waits).then_some((range.range, change))
    };
    ranges.values().filter_map(due).collect()
}

/// The injected bug: while the meta group changes, the other ranges have the old and the new voters as one set.
fn changes_through_union(ranges: &Descriptors, wanted: &Wanted) -> Vec<(RangeId, ConfChangeV2)> {
    let mut union = wanted.clone();
    union.voters.extend(ranges[&META].voters());
    let others = ranges.values().filter(|range| range.range != META);
    let mut changes: Vec<_> = others.filter_map(|r| Some((r.range, next_change(r, &union)?))).collect();
    changes.extend(next_change(&ranges[&META], wanted).filter(|_| changes.is_empty()).map(|c| (META, c)));
    changes
}

fn next_change(descriptor: &Descriptor, wanted: &Wanted) -> Option<ConfChangeV2> {
    Target { voters: wanted.voters.clone(), learners: &wanted.replicas - &wanted.voters }
        .next_change(descriptor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor::Role;
    use crate::keys;

    #[test]
    fn a_voter_is_replaced_through_a_learner_and_joint_consensus() {
        let first = |range| (range, Arc::new(Descriptor::first(range, keys::tables(), NodeId(1))));
        let mut ranges = Descriptors::from([META, keys::FIRST_DATA].map(first));
        let mut steps_to = |ids: [u64; 3]| {
            let wanted = Wanted { voters: ids.map(NodeId).into(), replicas: ids.map(NodeId).into() };
            let mut steps = vec![];
            while let changes @ [_, ..] = &next_changes(&ranges, &wanted)[..] {
                for (range, change) in changes {
                    let stored = Descriptor::clone(&ranges[range]).changed(change).encode();
                    ranges.insert(*range, Arc::new(Descriptor::decode(&stored).unwrap()));
                }
                let letter = |role: Role| ["v", "l", "i", "o"][role as usize];
                let roles = |range: &Arc<Descriptor>| range.replicas.iter().map(|r| letter(r.role)).collect();
                steps.push(ranges.values().map(roles).collect::<Vec<String>>().join(" "));
            }
            steps
        };
        assert_eq!(steps_to([1, 2, 3]), ["vl vl", "vll vll", "vll vii", "vii vii", "vvv vii", "vvv vvv"]);
        let replaced = ["vvvl vvvl", "vvvl vvoi", "vvoi vvoi", "vvlv vvoi", "vvv vvlv", "vvv vvv"];
        assert_eq!(steps_to([1, 2, 4]), replaced);
        assert_eq!(ranges[&META].voters(), [1, 2, 4].map(NodeId));
    }
}
