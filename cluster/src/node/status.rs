//! The status of the members as this node knows it. Only the leader's view is complete.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Node;
use crate::descriptor::Role;
use crate::health::Health;
use crate::members::{Locality, Member, MemberState, Profile};
use crate::transport::Trouble;
use crate::{Descriptor, Leaseholder, NodeId};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    pub id: NodeId,
    pub address: String,
    pub sql_address: String,
    pub locality: Locality,
    pub state: MemberState,
    /// `leader`, `voter`, `learner`, `none`, or `changing` while it gets or loses its vote, range by range.
    pub role: String,
    /// The node responds, and its disk is not full. `None`: only a leader would know.
    pub live: Option<bool>,
    pub disk_full: bool,
    /// The entries that it lacks, in all ranges that it stores.
    pub lag: Option<u64>,
    /// Bytes of those of them that the leader's log still has.
    pub lag_bytes: Option<u64>,
    /// Commits that needed it would not wait for it. `None`: only a leader would know.
    pub caught_up: Option<bool>,
    pub version: String,
    /// How far its wall clock is ahead of the cluster's time.
    pub clock_offset_ms: Option<i64>,
    /// See [`Health::can_stop`]. `None`: there is no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub can_stop: Option<bool>,
    /// Why it cannot stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// See [`NodeHealth::movable_leaders`](crate::health::NodeHealth::movable_leaders).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub movable_leaders: Option<u64>,
}

impl Node {
    pub fn leader_id(&self) -> Option<NodeId> {
        match *self.leaseholder().borrow() {
            Leaseholder::Vacant => None,
            Leaseholder::Here(_) => Some(self.id),
            Leaseholder::At(leader, _) => Some(leader),
        }
    }

    /// The health of all ranges and members. Only the meta leader knows it.
    pub fn health(&self) -> Option<Health> {
        (self.leader_id() == Some(self.id)).then(|| self.shared.health(self.id, self.env().mono()))
    }

    /// The removed members too.
    pub fn status(&self) -> Vec<NodeStatus> {
        self.status_with(self.health().as_ref())
    }

    /// The same for a caller that shows other parts of that health too.
    pub fn status_with(&self, health: Option<&Health>) -> Vec<NodeStatus> {
        let leader = self.leader_id();
        self.members().all().values().map(|member| node_status(self, member, leader, health)).collect()
    }

    /// See [`Shared::awaits_replicas`](crate::driver::Shared::awaits_replicas).
    pub fn awaits_replicas(&self) -> bool {
        self.shared.awaits_replicas()
    }

    /// See [`Shared::is_settled`](crate::driver::Shared::is_settled).
    pub fn is_settled(&self) -> bool {
        self.shared.is_settled(self.id)
    }

    /// See [`Liveness::is_caught_up`](crate::Liveness::is_caught_up).
    pub fn is_caught_up(&self) -> bool {
        self.liveness().is_caught_up()
    }

    /// Whether its disk has nothing left but the reserve, or not even that.
    pub fn has_full_disk(&self) -> bool {
        self.liveness().trouble(self.id).is_some_and(Trouble::is_disk_space)
    }
}

fn node_status(node: &Node, member: &Member, leader: Option<NodeId>, health: Option<&Health>) -> NodeStatus {
    let (id, profile) = (member.id, member.profile.clone());
    let in_range = |range: &Arc<Descriptor>| range.replicas.iter().find(|r| r.node == id).map(|r| r.role);
    let roles: Vec<Option<Role>> = node.ranges().global().values().map(in_range).collect();
    let role = match &roles {
        _ if leader == Some(id) => "leader",
        roles if roles.iter().all(Option::is_none) => "none",
        roles if roles.iter().all(|role| *role == Some(Role::Voter)) => "voter",
        roles if roles.iter().flatten().all(|role| *role == Role::Learner) => "learner",
        _ => "changing",
    };
    let follower = node.followers().get(&id).copied();
    let disk_full = node.liveness().trouble(id).is_some_and(Trouble::is_disk_space);
    let (live, clock_offset_ms) = match follower {
        _ if id == node.id() => (Some(true), node.liveness().clock_offset_millis(id)),
        Some(follower) => (Some(follower.is_live), node.liveness().clock_offset_millis(id)),
        None => ((member.state == MemberState::Removed).then_some(false), None),
    };
    let (own, can_stop) = (health.and_then(|it| it.nodes.get(&id)), health.map(|it| it.can_stop(id)));
    let lag = own.and_then(|own| own.lag);
    let Profile { address, sql_address, locality, version, .. } = profile;
    NodeStatus {
        id,
        address,
        sql_address,
        locality,
        state: member.state,
        role: role.to_owned(),
        live: live.map(|live| live && !disk_full),
        disk_full,
        lag: lag.map(|lag| lag.entries),
        lag_bytes: lag.map(|lag| lag.bytes),
        caught_up: own.map(|own| own.is_caught_up),
        version,
        clock_offset_ms,
        can_stop: can_stop.as_ref().map(Result::is_ok),
        reason: can_stop.and_then(Result::err),
        movable_leaders: own.map(|own| own.movable_leaders),
    }
}
