//! What a member does for a rotation. It replies only when the change is durable.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures::future::join_all;

use super::Successor;
use crate::NodeId;
use crate::net::admin::later;
use crate::net::identity::Secrets;
use crate::net::link::{Purpose, within};
use crate::net::request::{Reply, Request, send_request, unexpected};
use crate::net::tls::Credentials;
use crate::net::{Net, NetError, Rejection};
use crate::rotation::RotationStep;

/// Leaves the leader time to name a silent member before its own caller gives up.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(4);

/// Only members may send it, and it is not passed on.
#[derive(Clone)]
pub(in crate::net) enum MemberRequest {
    Store(Successor),
    Advance { serial: u64, step: RotationStep },
    ChannelBindings,
}

impl Net {
    pub(in crate::net) async fn answer_member(&self, request: MemberRequest) -> Result<Reply, NetError> {
        let secrets = self.secrets()?;
        match request {
            MemberRequest::ChannelBindings => {
                return Ok(Reply::ChannelBindings(secrets.connections.bindings()));
            }
            MemberRequest::Store(successor) => {
                self.change_credentials(move |own| own.store(successor)).await?
            }
            MemberRequest::Advance { serial, step } => {
                let token = secrets.start_token.clone();
                self.change_credentials(move |own| own.advance(serial, step, &token)).await?;
                if step == RotationStep::Disconnect {
                    self.disconnect(serial).await?;
                }
            }
        }
        Ok(Reply::Done)
    }

    pub(super) async fn ask_member(&self, node: NodeId, request: MemberRequest) -> Result<Reply, NetError> {
        let request = Request::OfMember(request);
        let ask = async { send_request(self.dial(node, Purpose::Request).await?, &request).await };
        within(MEMBER_TIMEOUT, ask).await
    }

    pub(super) fn secrets(&self) -> Result<&Secrets, Rejection> {
        let none = || Rejection::Never("an insecure cluster has no credentials to rotate".to_owned());
        self.identity.secrets.as_ref().ok_or_else(none)
    }

    async fn change_credentials(
        &self,
        change: impl FnOnce(&mut Credentials) -> io::Result<()> + Send + 'static,
    ) -> Result<(), NetError> {
        let net = self.own.upgrade().ok_or(crate::Error::NotReady)?;
        let write = move || {
            net.identity.change_credentials(change)?;
            net.host.get().map_or(Ok(()), |host| host.follow_sql_trust())
        };
        Ok(tokio::task::spawn_blocking(write).await.map_err(io::Error::other)??)
    }

    async fn disconnect(&self, serial: u64) -> Result<(), NetError> {
        let mut others = Vec::from_iter(self.node()?.members().present().iter().map(|member| member.id));
        others.retain(|node| *node != self.identity.id());
        let asked =
            Vec::from_iter(others.iter().map(|node| self.ask_member(*node, MemberRequest::ChannelBindings)));
        let mut of_members = BTreeSet::new();
        for (reply, node) in join_all(asked).await.into_iter().zip(others) {
            match reply.map_err(|error| later(format!("it cannot reach node {}: {error}", node.0)))? {
                Reply::ChannelBindings(bindings) => of_members.extend(bindings),
                _ => return Err(unexpected()),
            }
        }
        self.secrets()?.connections.revoke(serial, &of_members);
        Ok(())
    }
}
