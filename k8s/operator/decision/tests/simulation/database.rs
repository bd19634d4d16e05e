//! A cluster with ranges of three voters. The first range elects the leader, and the others are placed.

use crate::{MAX_STALENESS, Tick};
use decision::*;
use fastrand::Rng;

const RANGES: usize = 4;
const VOTERS: usize = 3;

pub(crate) struct Node {
    pub(crate) ordinal: Ordinal,
    pub(crate) volume: Uid,
    pub(crate) state: MemberState,
    pub(crate) is_live: bool,
    /// Its first snapshot ends then.
    may_vote_at: Tick,
    /// For each range.
    pub(crate) caught_up_at: [Tick; RANGES],
}

/// A node's id is its index.
#[derive(Default)]
pub(crate) struct Database {
    pub(crate) nodes: Vec<Node>,
    pub(crate) voters: [Vec<usize>; RANGES],
    pub(crate) leader: Option<usize>,
    /// Each rotation moves on to the next number.
    pub(crate) token: u64,
    /// The ticks that a rotation still needs, with all members live.
    pub(crate) rotation_ticks: Tick,
    pub(crate) schedule: Option<Revision>,
}

impl Database {
    pub(crate) fn node_on(&self, volume: &Uid) -> Option<usize> {
        self.nodes.iter().position(|node| node.volume == *volume)
    }

    /// The first node bootstraps the cluster. A later one replaces the members at its address.
    pub(crate) fn join(&mut self, ordinal: Ordinal, volume: Uid, now: Tick) {
        if self.nodes.is_empty() {
            self.voters.fill(vec![0]);
        }
        for node in
            self.nodes.iter_mut().filter(|node| node.ordinal == ordinal && node.state == MemberState::Active)
        {
            node.state = MemberState::Decommissioning;
        }
        let (state, may_vote_at) = (MemberState::Active, now + MAX_STALENESS + 1);
        self.nodes.push(Node {
            ordinal,
            volume,
            state,
            is_live: true,
            may_vote_at,
            caught_up_at: [now; RANGES],
        });
    }

    fn has_majority(&self, range: usize, counts: impl Fn(usize) -> bool) -> bool {
        let voters = &self.voters[range];
        voters.iter().filter(|&&id| self.nodes[id].is_live && counts(id)).count() > voters.len() / 2
    }

    /// Whether a range of this node cannot commit without it and the nodes that are `stopping`.
    pub(crate) fn needs(&self, id: usize, stopping: &[usize], now: Tick) -> bool {
        (0..RANGES).filter(|&range| self.voters[range].contains(&id)).any(|range| {
            !self.has_majority(range, |other| {
                other != id && !stopping.contains(&other) && self.nodes[other].caught_up_at[range] <= now
            })
        })
    }

    /// It overlooks the placed ranges, so that only `can_stop` protects them.
    pub(crate) fn is_ready(&self, id: usize, now: Tick) -> bool {
        let node = &self.nodes[id];
        self.leader.is_some() && node.state == MemberState::Active && node.caught_up_at[0] <= now
    }

    pub(crate) fn tick(&mut self, now: Tick, rng: &mut Rng) {
        let can_lead = |id: &usize| {
            self.nodes[*id].is_live && self.voters[0].contains(id) && self.has_majority(0, |_| true)
        };
        self.leader = self.leader.or_else(|| rng.choice(&self.voters[0]).copied()).filter(can_lead);
        if self.leader.is_none() {
            return;
        }
        self.move_replica(rng.usize(..RANGES), now, rng);
        for (id, node) in self.nodes.iter_mut().enumerate() {
            if node.state == MemberState::Decommissioning
                && !self.voters.iter().any(|voters| voters.contains(&id))
            {
                node.state = MemberState::Removed;
            }
        }
        if self.nodes.iter().all(|node| node.is_live || node.state == MemberState::Removed) {
            self.rotation_ticks = self.rotation_ticks.saturating_sub(1);
        }
    }

    /// Adds voters, replaces one that leaves, or balances a healthy cluster.
    fn move_replica(&mut self, range: usize, now: Tick, rng: &mut Rng) {
        let is_fit = |node: &Node| {
            node.is_live
                && node.state == MemberState::Active
                && node.may_vote_at.max(node.caught_up_at[range]) <= now
        };
        let mut spares = Vec::from_iter(
            (0..self.nodes.len()).filter(|id| is_fit(&self.nodes[*id]) && !self.voters[range].contains(id)),
        );
        if spares.is_empty() || !self.has_majority(range, |_| true) {
            return;
        }
        rng.shuffle(&mut spares);
        let voters = &mut self.voters[range];
        if voters.len() < VOTERS {
            voters.extend(spares.get(..VOTERS - 1).unwrap_or_default());
        } else if let Some(leaving) =
            voters.iter_mut().find(|id| self.nodes[**id].state != MemberState::Active)
        {
            *leaving = spares[0];
        } else if range > 0 && rng.u8(..4) == 0 && voters.iter().all(|&id| is_fit(&self.nodes[id])) {
            voters[rng.usize(..VOTERS)] = spares[0];
        }
    }

    pub(crate) fn report(&self, staged_token: Option<u64>, now: Tick) -> Option<Cluster> {
        let member = |(id, node): (usize, &Node)| Member {
            id: NodeId(id as u64),
            ordinal: node.ordinal,
            state: node.state,
            is_live: node.is_live,
            can_stop: if self.needs(id, &[], now) { Err(String::new()) } else { Ok(()) },
        };
        Some(Cluster {
            id: ClusterId(1),
            leader: NodeId(self.leader? as u64),
            members: self.nodes.iter().enumerate().map(member).collect(),
            credentials: Some(Credentials {
                generation: self.token + 1,
                is_rotating: self.rotation_ticks > 0,
                accepts_staged_token: staged_token == Some(self.token),
            }),
            schedules: Some(Vec::from_iter(self.schedule)),
        })
    }
}
