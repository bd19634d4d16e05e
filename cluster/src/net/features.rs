//! The feature gate for nodes of different versions: no format feature is written that a member does not know, and no node is a
//! member that does not know all that are written.
//!
//! The meta group has the name of a format feature before the data uses it, so whoever leads knows of it. Names and members
//! change under one lock: a format feature and a node that lacks it cannot both get in.

use std::collections::BTreeSet;
use std::sync::Arc;

use storage::engine::WriteBatch;

use super::{Net, Rejection};
use crate::keys::META;
use crate::members::{Member, Profile, put_features};
use crate::{Leader, Members, NodeId, ProposeError};

/// Why a format feature must not be written now.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FeatureGateError {
    #[error("node {} does not know it", .0.0)]
    Unknown(NodeId),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Net {
    /// Must be called before a format feature is written. Blocks for one commit the first time; not for the threads of the
    /// network.
    pub fn require(self: &Arc<Net>, leader: &Leader, feature: &'static str) -> Result<(), FeatureGateError> {
        if leader.members().features().contains(feature) {
            return Ok(());
        }
        let (net, leader, (reply, replied)) =
            (self.clone(), leader.clone(), std::sync::mpsc::sync_channel(1));
        self.rpc.spawn(async move {
            let _only_one = net.changing.lock().await;
            reply.send(net.record_feature(&leader, feature).await)
        });
        replied.recv().unwrap_or(Err(ProposeError::ShuttingDown.into()))
    }

    /// Rejects this very node, if its data has a format feature that it does not know. It may have been away when that came,
    /// with another version, and be elected before anybody has heard of its own.
    pub fn check_own_features(&self, members: &Members) -> Result<(), Rejection> {
        self.check_knows(members, &self.profile).inspect_err(|rejection| self.heed(rejection))
    }

    pub(super) fn check_knows(&self, members: &Members, profile: &Profile) -> Result<(), Rejection> {
        match self.features(members).into_iter().find(|name| !profile.knows.contains(name)) {
            Some(lacks) => Err(Rejection::TooOld { lacks, version: profile.version.clone() }),
            None => Ok(()),
        }
    }

    /// With those that the first node has brought along.
    pub(super) fn features(&self, members: &Members) -> BTreeSet<String> {
        let brought = self.host.get().map(|host| host.needs()).unwrap_or_default();
        members.features().iter().cloned().chain(brought).collect()
    }

    /// Under `changing`.
    pub(super) async fn record_feature(
        &self,
        leader: &Leader,
        feature: &str,
    ) -> Result<(), FeatureGateError> {
        let mut features = self.features(leader.members());
        let lacks = |member: &Member| {
            member.state.stays()
                && member.id != leader.id()
                && !member.profile.knows.iter().any(|name| name == feature)
        };
        if features.insert(feature.to_owned())
            && let Some(old) = leader.members().present().into_iter().find(lacks)
        {
            return Err(FeatureGateError::Unknown(old.id));
        }
        let mut batch = WriteBatch::new();
        put_features(&mut batch, &features);
        Ok(leader.propose(META, batch).await.map(drop)?)
    }
}
