//! The members and how they are, as far as this node knows: all of it if it leads.

use serde::{Deserialize, Serialize};

use super::Node;
use crate::descriptor::Role;
use crate::keys::META;
use crate::members::{Locality, Member, MemberState, Profile};
use crate::{NodeId, Seat};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    pub id: NodeId,
    pub address: String,
    pub sql_address: String,
    pub locality: Locality,
    pub state: MemberState,
    /// `leader`, `voter`, `learner` or `none`.
    pub role: String,
    /// `None`: only a leader would know.
    pub live: Option<bool>,
    /// Entries of the log that it lacks.
    pub lag: Option<u64>,
    pub version: String,
    /// How far its wall clock is ahead of the leader's.
    pub clock_offset_ms: Option<i64>,
}

impl Node {
    pub fn leader_id(&self) -> Option<NodeId> {
        match *self.seat().borrow() {
            Seat::Vacant => None,
            Seat::Here(_) => Some(self.id),
            Seat::At(leader, _) => Some(leader),
        }
    }

    /// The removed members too.
    pub fn status(&self) -> Vec<NodeStatus> {
        let leader = self.leader_id();
        self.members().all().values().map(|member| node_status(self, member, leader)).collect()
    }

    /// Whether it holds the ranges: a node that has just joined waits for them.
    pub fn has_data(&self) -> bool {
        self.ranges().get(META).is_some()
    }
}

fn node_status(node: &Node, member: &Member, leader: Option<NodeId>) -> NodeStatus {
    let (id, profile) = (member.id, member.profile.clone());
    let replica =
        node.ranges().get(META).and_then(|meta| meta.replicas.iter().find(|r| r.node == id).copied());
    let role = match replica.map(|replica| replica.role) {
        _ if leader == Some(id) => "leader",
        Some(Role::Voter | Role::Outgoing) => "voter",
        Some(Role::Learner | Role::Incoming) => "learner",
        None => "none",
    };
    let follower = node.followers().get(&id).copied();
    let (live, lag, clock_offset_ms) = match follower {
        _ if id == node.id() => (Some(true), (leader == Some(id)).then_some(0), Some(0)),
        Some(follower) => (
            Some(follower.is_live),
            follower.lag,
            node.liveness().heard(id).map(|heard| heard.clock_offset_millis),
        ),
        None => ((member.state == MemberState::Removed).then_some(false), None, None),
    };
    let Profile { address, sql_address, locality, version, .. } = profile;
    NodeStatus {
        id,
        address,
        sql_address,
        locality,
        state: member.state,
        role: role.to_owned(),
        live,
        lag,
        version,
        clock_offset_ms,
    }
}
