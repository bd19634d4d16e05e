//! Handles administrative requests. Members change on the leader alone, one change at a time.

use std::sync::Arc;
use std::time::Duration;

use storage::engine::WriteBatch;

use super::link::{self, Caller, HANDSHAKE_TIMEOUT, Link, Preamble, Purpose, within};
use super::request::{self, MAX_RANGE_NOTES, Reply, Request, Status};
use super::{Net, NetError, Rejection, wire};
use crate::keys::META;
use crate::limits::MAX_MEMBERS;
use crate::members::{Member, MemberState, Profile, Start};
use crate::{Format, Leader, Leaseholder, Node, NodeId};

/// Clocks that differ by more are wrong. They decide nothing, but timestamps follow the leader's, and never go back.
pub(super) const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(60);
/// Voters that a cluster which has had them keeps at least, unless its operator insists.
const MIN_VOTERS: usize = 3;

pub(super) fn later(why: impl ToString) -> Rejection {
    Rejection::Later(why.to_string())
}

impl From<NetError> for Rejection {
    fn from(error: NetError) -> Rejection {
        match error {
            NetError::Rejected(rejection) => rejection,
            other => later(other),
        }
    }
}

fn keyless(joining: &Profile) -> Rejection {
    tracing::warn!(address = ?joining.address, "a node without a master key may not join");
    Rejection::Never(
        "the cluster is encrypted: give this node --encryption-key-file or --encryption-key-command, and the newest binary of its nodes"
            .to_owned(),
    )
}

impl Net {
    pub(super) async fn handle_request(&self, mut link: Link, caller: &Caller) -> Result<(), NetError> {
        let request = within(HANDSHAKE_TIMEOUT, wire::read::<Request>(&mut link)).await?;
        let reply = match (&request, caller) {
            (Request::Announce { node, .. }, Caller::Node { id, .. }) if node == id => {
                self.decide(request).await
            }
            (Request::Announce { .. }, _)
            | (Request::OfMember(_) | Request::ResetAccess { .. } | Request::Reload, Caller::Guest { .. }) => {
                Err(Rejection::WrongNode)
            }
            // A leader of the previous release would admit it.
            (Request::Join { profile, .. }, Caller::Guest { .. })
                if self.profile.is_encrypted && !profile.is_encrypted =>
            {
                Err(keyless(profile))
            }
            // It has been passed on once.
            (_, Caller::Node { .. }) => self.decide(request).await,
            (_, Caller::Guest { .. }) => self.pass_on(request).await,
        };
        Ok(wire::write(&mut link, reply).await?)
    }

    /// To the leader, wherever that is.
    pub(super) async fn pass_on(&self, request: Request) -> Result<Reply, Rejection> {
        let leaseholder = self.node()?.leaseholder().borrow().clone();
        let Leaseholder::At(leader, _) = leaseholder else { return self.decide(request).await };
        let link = self.dial(leader, Purpose::Request).await;
        let link =
            link.map_err(|error| later(format!("its leader, node {}, does not respond: {error}", leader.0)))?;
        Ok(request::send_request(link, &request).await?)
    }

    async fn decide(&self, request: Request) -> Result<Reply, Rejection> {
        let node = self.node()?;
        let leader = node.leader().ok_or_else(|| later("the cluster has no leader"));
        match request {
            Request::Status => Ok(Reply::Status(self.status_of(&node))),
            Request::Rotate(request) => self.rotate(&leader?, request).await,
            Request::OfMember(request) => Ok(self.answer_member(request).await?),
            Request::Reload => {
                self.host.get().iter().for_each(|host| host.reload());
                Ok(Reply::Done)
            }
            Request::ResetAccess { verifier } => {
                let host = leader.and(self.host.get().ok_or_else(|| later("the leader is starting")))?;
                host.reset_access(verifier).await.map(|()| Reply::Done).map_err(later)
            }
            Request::Join { profile, wall_millis } => self.join(&leader?, profile, wall_millis).await,
            Request::Announce { node, profile, start } => self.announce(&leader?, node, profile, start).await,
            Request::SetState { node, state, may_shrink } => {
                self.set_state(&leader?, node, state, may_shrink).await
            }
            Request::RecoverRanges { lost_nodes, accepts_loss, after_range } => {
                self.recover_ranges(&leader?, &lost_nodes, accepts_loss, after_range).await
            }
        }
    }

    async fn join(&self, leader: &Leader, profile: Profile, wall_millis: u64) -> Result<Reply, Rejection> {
        let offset = Duration::from_millis(wall_millis.abs_diff(self.env.wall_millis()));
        if offset > MAX_CLOCK_OFFSET {
            return Err(Rejection::Never(format!(
                "this node's clock is {} s off the leader's",
                offset.as_secs()
            )));
        }
        self.call_back(&profile.address).await?;
        // A first node that has run alone has data of the current format.
        self.raise_format(leader).await.map_err(later)?;
        let _only_one = self.changing.lock().await;
        self.check_profile(leader.members(), &profile)?;
        self.check_encryption(leader, &profile)?;
        let members = leader.members().all();
        let id = NodeId(members.keys().last().map_or(0, |last| last.0) + 1);
        // Whoever had this address has lost its directory, or the reply to its joining.
        let mut changed = leader.members().present();
        if changed.len() >= MAX_MEMBERS {
            return Err(Rejection::Never(format!("a cluster has at most {MAX_MEMBERS} nodes")));
        }
        changed.retain(|member| member.profile.address == profile.address && member.id != leader.id());
        changed.iter_mut().for_each(|member| member.state = MemberState::Decommissioning);
        let credentials = self
            .identity
            .secrets
            .as_ref()
            .map(|own| own.tls.credentials().issue(self.identity.cluster(), id));
        let credentials = credentials.transpose().map_err(later)?;
        tracing::info!(node = id.0, address = ?profile.address, replaces = changed.first().map(|old| old.id.0), "a node joins");
        changed.push(Member { profile, ..Member::new(id) });
        self.store(leader, &changed).await?;
        Ok(Reply::Joined { cluster: self.identity.cluster(), node: id, credentials })
    }

    /// A node without a master key would store the rows of an encrypted cluster as plaintext. Those that are members already may
    /// restart without one, because a cluster gets encrypted one node after the other.
    fn check_encryption(&self, leader: &Leader, joining: &Profile) -> Result<(), Rejection> {
        let mut encrypted = leader.members().encrypted();
        encrypted.retain(|member| member.profile.address != joining.address);
        if joining.is_encrypted || !self.profile.is_encrypted && encrypted.is_empty() {
            return Ok(());
        }
        // During a rolling upgrade, the request may have come through a node that drops the field. The next address may do better.
        if leader.members().format() < Format::CURRENT {
            return Err(later(
                "the cluster is encrypted and is being upgraded: this node needs a master key, the new binary, and an upgraded node in --join",
            ));
        }
        Err(keyless(joining))
    }

    /// At the address of a node that joins there must be one that is in no cluster yet.
    async fn call_back(&self, address: &str) -> Result<(), Rejection> {
        let there = within(HANDSHAKE_TIMEOUT, async {
            Preamble::of(&self.identity).exchange(&mut link::connect(address).await?).await
        });
        let why = match there.await {
            Ok(None) => return Ok(()),
            Ok(Some(_)) => "another member responds there".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(later(Rejection::Unreachable { address: address.to_owned(), why }))
    }

    async fn announce(
        &self,
        leader: &Leader,
        node: NodeId,
        profile: Profile,
        start: Start,
    ) -> Result<Reply, Rejection> {
        // Connections to its old address may still be open, and would hide a wrong one until the next failover.
        if leader.members().get(node).is_some_and(|known| known.profile.address != profile.address)
            && let Err(error) = self.dial_at(&profile.address, Some(node), Purpose::Request).await
        {
            return Err(Rejection::Unreachable { address: profile.address, why: error.to_string() });
        }
        self.raise_format(leader).await.map_err(later)?;
        let _only_one = self.changing.lock().await;
        self.check_profile(leader.members(), &profile)?;
        self.check_member(node, start)?;
        let known = leader.members().get(node).ok_or(Rejection::Removed { node })?;
        let is_back = known.state == MemberState::Draining && known.start != start;
        let state = if is_back { MemberState::Active } else { known.state };
        self.store(leader, &[Member { id: node, state, profile, start }]).await
    }

    pub(super) async fn set_state(
        &self,
        leader: &Leader,
        node: NodeId,
        state: MemberState,
        may_shrink: bool,
    ) -> Result<Reply, Rejection> {
        let _only_one = self.changing.lock().await;
        let never = |why: &str| Err(Rejection::Never(format!("node {} {why}", node.0)));
        let Some(member) = leader.members().get(node) else {
            return never("is not a member of this cluster");
        };
        let mut others = leader.members().present();
        others.retain(|other| other.id != node && other.state.stays());
        let voters = leader.ranges().get(META).map(|meta| meta.voters()).unwrap_or_default();
        let could_lead = |other: &Member| other.state == MemberState::Active && voters.contains(&other.id);
        match (member.state, state) {
            (MemberState::Removed | MemberState::Decommissioning, MemberState::Decommissioning) => {
                Ok(Reply::Done)
            }
            (MemberState::Removed, _) => never("has been removed, which is for ever"),
            (_, MemberState::Removed) => never("leaves by being decommissioned"),
            (MemberState::Decommissioning, MemberState::Draining) => never("is being decommissioned"),
            (_, MemberState::Draining) if !others.iter().any(could_lead) => {
                never("is the last voter that is active")
            }
            (_, MemberState::Decommissioning) if may_shrink && !others.iter().any(could_lead) => {
                never("is the last voter that is active")
            }
            // Without a spare that a voter is waiting for, the others would be too few as well.
            (_, MemberState::Decommissioning)
                if !may_shrink
                    && (voters.contains(&node) || voters.len() > 1)
                    && others.len() < MIN_VOTERS =>
            {
                never(&format!(
                    "is needed: fewer than {MIN_VOTERS} nodes would be left; start another one first, or give --allow-fewer"
                ))
            }
            _ => {
                tracing::info!(node = node.0, state = state.name(), "an operator sets the state of a node");
                self.store(leader, &[Member { state, ..member }]).await
            }
        }
    }

    /// The last step of decommissioning: for nodes that have left all ranges.
    pub(super) async fn remove_decommissioned(&self, leader: &Leader) -> Result<(), Rejection> {
        let _only_one = self.changing.lock().await;
        for member in leader.members().present().into_iter().filter(|member| !member.state.stays()) {
            if leader.ranges().all().values().all(|range| !range.has_replica(member.id)) {
                tracing::info!(node = member.id.0, "a node is removed");
                self.store(leader, &[Member { state: MemberState::Removed, ..member }]).await?;
            }
        }
        Ok(())
    }

    /// As this node sees it.
    fn status_of(&self, node: &Arc<Node>) -> Status {
        let (term, ranges) = (node.leaseholder().borrow().term().map(|term| term.0), node.ranges().count());
        let health = node.health();
        Status {
            cluster: self.identity.cluster(),
            leader: node.leader_id(),
            term,
            ranges,
            nodes: node.status_with(health.as_ref()),
            failure_tolerance: health.map(|health| health.failure_tolerance()),
            credentials: self.credential_status(node.leader()),
            range_notes: self
                .host
                .get()
                .into_iter()
                .flat_map(|host| host.range_notes())
                .take(MAX_RANGE_NOTES)
                .collect(),
        }
    }

    /// Under `changing`.
    async fn store(&self, leader: &Leader, members: &[Member]) -> Result<Reply, Rejection> {
        let mut batch = WriteBatch::new();
        members.iter().for_each(|member| member.put(&mut batch));
        leader.propose(META, batch).await.map(|_| Reply::Done).map_err(later)
    }
}
