//! Requests to a cluster, one per connection. Any node accepts them and forwards them to its leader.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::identity::Record;
use super::link::{self, Dialer, Link, Purpose, within};
use super::rotation::{CredentialStatus, MemberRequest, RotationRequest};
use super::tls::{ChannelBinding, Credentials};
use super::{ClusterId, Net, NetError, Rejection, Security, wire};
use crate::health::FailureTolerance;
use crate::members::{MemberState, Profile, Start};
use crate::proto::admin::{LostRange, RangeNote};
use crate::{Format, NodeId, NodeStatus};

/// Above what a leader may take for a reply, and a node for passing it on.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(super) enum Request {
    Join {
        profile: Profile,
        wall_millis: u64,
    },
    /// A member has started.
    Announce {
        node: NodeId,
        profile: Profile,
        start: Start,
    },
    SetState {
        node: NodeId,
        state: MemberState,
        /// Fewer than three nodes may be left.
        may_shrink: bool,
    },
    Status,
    RecoverRanges {
        lost_nodes: Vec<NodeId>,
        accepts_loss: bool,
        after_range: u64,
    },
    Rotate(RotationRequest),
    OfMember(MemberRequest),
    /// See [`Host::reset_access`](super::Host::reset_access). Only members may send it.
    ResetAccess {
        verifier: String,
    },
    /// See [`Host::reload`](super::Host::reload). Only members may send it, and it is not passed on.
    Reload,
}

pub(super) enum Reply {
    Joined { cluster: ClusterId, node: NodeId, credentials: Option<Credentials> },
    Done,
    Status(Status),
    LostRanges { ranges: Vec<LostRange>, further: u64 },
    ChannelBindings(Vec<ChannelBinding>),
}

impl Reply {
    fn into_status(self) -> Result<Status, NetError> {
        let Reply::Status(status) = self else { return Err(unexpected()) };
        Ok(status)
    }

    fn into_lost_ranges(self) -> Result<(Vec<LostRange>, u64), NetError> {
        let Reply::LostRanges { ranges, further } = self else { return Err(unexpected()) };
        Ok((ranges, further))
    }
}

/// A cluster as its leader sees it; without one, as far as the contacted node knows it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    pub cluster: ClusterId,
    pub leader: Option<NodeId>,
    pub term: Option<u64>,
    pub ranges: usize,
    pub nodes: Vec<NodeStatus>,
    /// The first [`MAX_RANGE_NOTES`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub range_notes: Vec<RangeNote>,
    /// `None`: there is no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure_tolerance: Option<FailureTolerance>,
    /// `None` in that case too, and in an insecure cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<CredentialStatus>,
}

/// They fit a small message.
pub const MAX_RANGE_NOTES: usize = 4096;

pub(super) async fn send_request(mut link: Link, request: &Request) -> Result<Reply, NetError> {
    wire::write(&mut link, request.clone()).await?;
    Ok(within(REPLY_TIMEOUT, wire::read::<Result<Reply, Rejection>>(&mut link)).await??)
}

pub(super) fn unexpected() -> NetError {
    wire::malformed("the reply does not match the request").into()
}

/// An administrative client: it has the join token and a node to contact.
pub struct Operator {
    pub address: String,
    pub security: Security,
}

impl Operator {
    /// Of the node that has this data directory.
    pub fn of_directory(dir: &Path) -> io::Result<Operator> {
        let none = || {
            io::Error::other(format!("{} is not the data directory of a member of a cluster", dir.display()))
        };
        let record = Record::read(dir)?.ok_or_else(none)?;
        Ok(Operator { security: record.security(dir, None)?, address: record.address })
    }

    pub async fn status(&self) -> Result<Status, NetError> {
        self.send_request(&Request::Status).await?.into_status()
    }

    /// Returns when the state is on record; what follows from it takes its time.
    pub async fn set_state(&self, node: NodeId, state: MemberState) -> Result<(), NetError> {
        self.send_request(&Request::SetState { node, state, may_shrink: false }).await.map(drop)
    }

    /// Decommissions a node even if the others are too few to survive a failure.
    pub async fn shrink(&self, node: NodeId) -> Result<(), NetError> {
        self.send_request(&Request::SetState { node, state: MemberState::Decommissioning, may_shrink: true })
            .await
            .map(drop)
    }

    /// The first ranges above the id `after_range` that these nodes leave without a majority, and how many more there are. With `accepts_loss` the nodes are
    /// decommissioned, and those first ranges go on without them.
    pub async fn recover_ranges(
        &self,
        lost_nodes: Vec<NodeId>,
        accepts_loss: bool,
        after_range: u64,
    ) -> Result<(Vec<LostRange>, u64), NetError> {
        self.send_request(&Request::RecoverRanges { lost_nodes, accepts_loss, after_range })
            .await?
            .into_lost_ranges()
    }

    /// Returns when the rotation is on record.
    pub async fn rotate(&self, request: RotationRequest) -> Result<(), NetError> {
        self.send_request(&Request::Rotate(request)).await.map(drop)
    }

    pub(super) async fn send_request(&self, request: &Request) -> Result<Reply, NetError> {
        send_request(
            link::dial(&self.address, Dialer::Guest(&self.security), Purpose::Request).await?,
            request,
        )
        .await
    }
}

/// A member makes the requests of an [`Operator`] for its SQL clients.
impl Net {
    pub async fn request_status(&self) -> Result<Status, Rejection> {
        Ok(self.pass_on(Request::Status).await?.into_status()?)
    }

    pub async fn request_state(
        &self,
        node: NodeId,
        state: MemberState,
        may_shrink: bool,
    ) -> Result<(), Rejection> {
        self.pass_on(Request::SetState { node, state, may_shrink }).await.map(drop)
    }

    /// Has the leader call [`Host::reset_access`](super::Host::reset_access).
    pub async fn request_reset(&self, verifier: String) -> Result<(), Rejection> {
        if self.node()?.format() < Format::CURRENT {
            return Err(Rejection::Later("it waits until all nodes run this version".to_owned()));
        }
        self.pass_on(Request::ResetAccess { verifier }).await.map(drop)
    }

    /// Has all other members call [`Host::reload`](super::Host::reload), in the background.
    pub fn request_reloads(self: &Arc<Net>) {
        let members = self.node().map(|node| node.members().present()).unwrap_or_default();
        for member in members.into_iter().filter(|member| member.id != self.identity.id()) {
            let net = self.clone();
            self.rpc.spawn(async move {
                let ask = async {
                    if member.profile.format() < Format::CURRENT {
                        return Err(Rejection::Never("it runs the previous version".to_owned()).into());
                    }
                    send_request(net.dial(member.id, Purpose::Request).await?, &Request::Reload).await
                };
                if let Err(error) = ask.await {
                    tracing::warn!(node = member.id.0, %error, "a node may not have reloaded its configuration");
                }
            });
        }
    }

    pub async fn request_recovery(
        &self,
        lost_nodes: Vec<NodeId>,
        accepts_loss: bool,
        after_range: u64,
    ) -> Result<(Vec<LostRange>, u64), Rejection> {
        Ok(self
            .pass_on(Request::RecoverRanges { lost_nodes, accepts_loss, after_range })
            .await?
            .into_lost_ranges()?)
    }
}
