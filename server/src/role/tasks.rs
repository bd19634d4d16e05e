//! This node and its peers, as distributed queries see them.

use super::Role;
use cluster::NodeId;
use cluster::members::{Member, MemberState};
use cluster::net::Net;
use cluster::rpc::Channel;
use futures::FutureExt;
use futures::future::BoxFuture;
use sql::node::SqlNode;
use sql::remote::{Origin, Peer, Reader, TaskHost, broken};
use std::sync::{Arc, Weak};

pub(super) struct Host {
    pub(super) role: Weak<Role>,
    pub(super) cluster: Arc<cluster::Node>,
    pub(super) net: Arc<Net>,
}

impl Host {
    fn role(&self) -> sql::Result<Arc<Role>> {
        self.role.upgrade().ok_or_else(|| broken("the node stops"))
    }
}

fn between_roles() -> sql::SqlError {
    broken("the node is taking over the lease or giving it up")
}

impl TaskHost for Host {
    fn id(&self) -> u64 {
        self.cluster.id().0
    }

    /// Only the meta leader knows which followers have caught up.
    fn peers(&self) -> Vec<Peer> {
        let (members, followers, leader) =
            (self.cluster.members().all(), self.cluster.followers(), self.cluster.leader_id());
        let Some(own) = members.get(&self.cluster.id()) else { return vec![] };
        let can_work = |member: &&Member| {
            member.id != own.id
                && member.state == MemberState::Active
                && member.profile.version == cluster::version::full()
                && followers.get(&member.id).is_none_or(|follower| follower.is_caught_up())
        };
        let peer = |member: &Member| Peer {
            id: member.id.0,
            is_in_region: member.profile.locality.region == own.profile.locality.region,
            is_meta_leader: leader == Some(member.id),
        };
        members.values().filter(can_work).map(peer).collect()
    }

    fn dial(&self, node: u64) -> BoxFuture<'_, sql::Result<Arc<Channel>>> {
        let unreachable = move |error| broken(format!("node {node} cannot be reached: {error}"));
        async move { self.net.task_channel(NodeId(node)).await.map_err(unreachable) }.boxed()
    }

    /// Where there are sessions, tasks share their memory.
    fn node(&self) -> sql::Result<Arc<SqlNode>> {
        let role = self.role()?;
        match role.services() {
            Some(services) => Ok(services.sql.clone()),
            None => role.following().ok_or_else(between_roles)?.node(),
        }
    }

    fn reader<'a>(&'a self, origin: &'a Origin) -> BoxFuture<'a, sql::Result<Reader>> {
        Box::pin(async move {
            let role = self.role()?;
            match role.services() {
                Some(services) => Reader::of_sessions(services.sql.clone(), origin).await,
                None => role.following().ok_or_else(between_roles)?.reader(origin).await,
            }
        })
    }
}
