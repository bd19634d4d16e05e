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
use crate::members::{Member, Profile, put_forms};
use crate::{Leader, Members, NodeId, ProposeError};

/// Why a format feature must not be written now.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormError {
    #[error("node {} does not know it", .0.0)]
    Unknown(NodeId),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Net {
    /// To be called before a format feature is written. Blocks for one commit the first time; not for the threads of the network.
    pub fn require(self: &Arc<Net>, leader: &Leader, form: &'static str) -> Result<(), FormError> {
        if leader.members().forms().contains(form) {
            return Ok(());
        }
        let (net, leader, (answer, answered)) =
            (self.clone(), leader.clone(), std::sync::mpsc::sync_channel(1));
        self.rpc.spawn(async move { answer.send(net.name_form(&leader, form).await) });
        answered.recv().unwrap_or(Err(ProposeError::ShuttingDown.into()))
    }

    /// Rejects this very node, if its data has a format feature that it does not know. It may have been away when that came,
    /// with another version, and be elected before anybody has heard of its own.
    pub fn check_own_forms(&self, members: &Members) -> Result<(), Rejection> {
        self.check_knows(members, &self.profile).inspect_err(|rejection| self.heed(rejection))
    }

    pub(super) fn check_knows(&self, members: &Members, profile: &Profile) -> Result<(), Rejection> {
        match self.forms(members).into_iter().find(|name| !profile.knows.contains(name)) {
            Some(lacks) => Err(Rejection::TooOld { lacks, version: profile.version.clone() }),
            None => Ok(()),
        }
    }

    /// With those that the first node has brought along.
    pub(super) fn forms(&self, members: &Members) -> BTreeSet<String> {
        let brought = self.host.get().map(|host| host.needs()).unwrap_or_default();
        members.forms().iter().cloned().chain(brought).collect()
    }

    async fn name_form(&self, leader: &Leader, form: &str) -> Result<(), FormError> {
        let _only_one = self.changing.lock().await;
        let mut forms = self.forms(leader.members());
        let lacks = |member: &Member| {
            member.state.stays()
                && member.id != leader.id()
                && !member.profile.knows.iter().any(|name| name == form)
        };
        if forms.insert(form.to_owned())
            && let Some(old) = leader.members().present().into_iter().find(lacks)
        {
            return Err(FormError::Unknown(old.id));
        }
        let mut batch = WriteBatch::new();
        put_forms(&mut batch, &forms);
        Ok(leader.propose(META, batch).await.map(drop)?)
    }
}
