//! Applies the [`Format`] to a cluster: no member reads less than the meta group states, and the leader raises that number when all
//! members read more. The number and the members change under one lock, so a node cannot get in while it rises.

use std::sync::Arc;

use storage::engine::WriteBatch;

use super::link::{Caller, Hello};
use super::{Net, Rejection};
use crate::keys::META;
use crate::members::{Profile, put_format};
use crate::{Format, Leader, Members, ProposeError};

/// The refusal between this release and one that is older than the previous one.
pub(super) fn cannot_roll(version: &str) -> Rejection {
    Rejection::Never(format!(
        "a node runs PhantomDB {version}, which is too old for a rolling upgrade to {}: stop all nodes, then start them all with the \
         new binary (docs/operating/upgrades.md)",
        crate::version::full()
    ))
}

/// A node of an older release exits when it hears this, and shows `lacks` in a sentence of its own.
fn check_reads(needed: Format, reads: Format, version: &str) -> Result<(), Rejection> {
    if reads >= needed {
        return Ok(());
    }
    let lacks = format!("format {} (start this node with the binary of the other nodes)", needed.0);
    Err(Rejection::TooOld { lacks, version: version.to_owned() })
}

impl Net {
    /// Raises the cluster's format as far as its members allow. Nodes that are older than the previous release do not hold it back,
    /// because they have to be stopped anyway.
    pub async fn raise_format(&self, leader: &Leader) -> Result<(), ProposeError> {
        if leader.members().format() >= self.profile.format() {
            return Ok(());
        }
        let _only_one = self.changing.lock().await;
        let others = leader.members().present().into_iter().filter(|member| member.id != leader.id());
        let lowest = others.map(|member| member.profile.format()).fold(self.profile.format(), Format::min);
        let format = lowest.max(Format::PREVIOUS);
        if format > leader.members().format() {
            assert!(format <= self.profile.format(), "a leader can read the format that it stores");
            let mut batch = WriteBatch::new();
            put_format(&mut batch, format);
            leader.propose(META, batch).await?;
            tracing::info!(
                format = format.0,
                "the cluster's format has risen, and older binaries are refused"
            );
        }
        Ok(())
    }

    /// Expels this very node if it cannot read its cluster's format. It may have been away while that rose, and be elected before
    /// anybody has heard of its version.
    pub fn check_own_format(&self, members: &Members) -> Result<(), Rejection> {
        check_reads(members.format(), self.profile.format(), &self.profile.version)
            .inspect_err(|rejection| self.heed(rejection))
    }

    /// Checks a node that joins or announces its start. The caller has raised the format, and holds `changing`.
    pub(super) fn check_profile(&self, members: &Members, profile: &Profile) -> Result<(), Rejection> {
        check_reads(members.format(), profile.format(), &profile.version)
    }

    /// Checks the other end of a connection. If that is too old for a rolling upgrade and the cluster is still its own, this node is
    /// the one to exit, so that the cluster goes on serving.
    pub(super) fn check_caller(&self, hello: &Hello) -> Result<(), Rejection> {
        let Caller::Node { id, start, .. } = hello.caller else {
            return if hello.protobuf { Ok(()) } else { Err(cannot_roll(&hello.version)) };
        };
        let node = self.node()?;
        // The hello of format 2 and before has no number, but the member's record tells once it has announced this start.
        let announced =
            || node.members().all().get(&id).filter(|it| it.start == start).map(|it| it.profile.format());
        let format = match hello.protobuf {
            true => hello.format.or_else(announced).unwrap_or(Format::PREVIOUS),
            false => Format::OLDER,
        };
        check_reads(node.members().format(), format, &hello.version)?;
        if format < Format::PREVIOUS {
            self.expelled.send_replace(Some(cannot_roll(&hello.version)));
            return Err(cannot_roll(&hello.version));
        }
        Ok(())
    }

    /// Raises the format if this node leads, and has the data directory follow it. `stored` is what that has followed so far.
    pub(super) async fn follow_format(self: &Arc<Net>, stored: &mut Format) -> Result<(), super::NetError> {
        let node = self.node()?;
        self.check_own_format(node.members())?;
        if let Some(leader) = node.leader() {
            self.raise_format(&leader).await.map_err(crate::Error::from)?;
        }
        let (net, format) = (self.clone(), node.members().format());
        if format > *stored {
            let store = move || net.host.get().map_or(Ok(()), |host| host.store_format(format));
            tokio::task::spawn_blocking(store).await.map_err(std::io::Error::other)??;
            *stored = format;
        }
        Ok(())
    }
}
