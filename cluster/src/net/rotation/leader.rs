//! The leader's part of a rotation.
//!
//! The record changes under `changing`, as the members do. So a node that joins is either asked to do the current step, or gets the
//! credentials of a leader that has done it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use storage::engine::WriteBatch;

use super::{MemberRequest, Successor};
use crate::keys::META;
use crate::net::admin::later;
use crate::net::request::Reply;
use crate::net::{BlockingNode, Net, Rejection, SqlAuthority, tls};
use crate::rotation::{Progress, Rotation, RotationStep};
use crate::{Format, Leader, Node, NodeId};

/// Between two steps, so that handshakes of the earlier one can end; and between two attempts at a step.
const STEP_INTERVAL: Duration = Duration::from_millis(200);

/// Begins a rotation, or resumes the one that has begun. A request with a token or a generation can be repeated.
#[derive(Clone)]
pub struct RotationRequest {
    /// `None`: the join token stays.
    pub token: Option<String>,
    /// The generation to reach.
    pub generation: Option<u64>,
    /// The step after which to pause.
    pub until: Option<RotationStep>,
    /// Resumes a rotation whatever its token is, and begins none.
    pub only_resumes: bool,
    /// The authority that clients trust is replaced too.
    pub replaces_sql_authority: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialStatus {
    pub generation: u64,
    /// `None`: the rotation to this generation has ended.
    pub step: Option<RotationStep>,
    /// All members have done the step.
    pub paused: bool,
    pub waiting_for: Vec<BlockingNode>,
}

pub(in crate::net) async fn run(net: Arc<Net>) {
    while let Ok(leader) = net.node().map(|node| node.leader()) {
        let blocking = match leader {
            Some(leader) => net.try_step(&leader).await,
            None => vec![],
        };
        let before = std::mem::replace(&mut *net.blocking_rotation.lock(), blocking.clone());
        for BlockingNode { node, reason } in blocking.into_iter().filter(|it| !before.contains(it)) {
            tracing::warn!(node, %reason, "the rotation of the credentials waits for a node");
        }
        tokio::time::sleep(STEP_INTERVAL).await;
    }
}

impl Net {
    /// `None` on a follower, and in an insecure cluster.
    pub(in crate::net) fn credential_status(&self, leader: Option<Leader>) -> Option<CredentialStatus> {
        self.identity.secrets.as_ref()?;
        let leader = leader?;
        let rotation = self.rotation(&leader);
        let is_running = matches!(rotation.progress, Progress::Running { .. });
        Some(CredentialStatus {
            generation: rotation.generation,
            step: rotation.step(),
            paused: matches!(rotation.progress, Progress::Paused { .. }),
            waiting_for: if is_running { self.blocking_rotation.lock().clone() } else { vec![] },
        })
    }

    pub(in crate::net) async fn rotate(
        &self,
        leader: &Leader,
        request: RotationRequest,
    ) -> Result<Reply, Rejection> {
        let _only_one = self.changing.lock().await;
        let rotation = self.rotation(leader);
        let (current, is_idle) = (rotation.generation, rotation.progress == Progress::Idle);
        let own = self.secrets()?.tls.credentials();
        let successor = own.successor.filter(|_| !is_idle);
        let replaces_sql_authority = successor.as_ref().map(|successor| successor.sql_authority.is_some());
        let is_other_kind = replaces_sql_authority.is_some_and(|it| it != request.replaces_sql_authority);
        let has_token = match successor {
            Some(successor) => successor.token == request.token,
            None => request.token.is_none() || own.token == request.token,
        };
        let is_repeated = request.only_resumes || !is_idle || (request.token.is_some() && has_token);
        let never =
            |why: &str| Err(Rejection::Never(format!("generation {current} of the credentials {why}")));
        match request.generation.unwrap_or(current + u64::from(!is_repeated)).checked_sub(current) {
            None => {}
            Some(0) if !has_token && !request.only_resumes => return never("has another join token"),
            Some(0) if is_other_kind && !request.only_resumes => {
                return never("is not complete: give --resume");
            }
            Some(0) => self.record_rotation(leader, rotation.resume(request.until)).await?,
            Some(_) if !is_idle => return never("is not complete: give --resume"),
            Some(1) => self.begin_rotation(leader, rotation, request).await?,
            Some(_) => return never("is the newest, and none can be skipped"),
        }
        Ok(Reply::Done)
    }

    /// A rotation begins only when all members have the new credentials, so that any of them can complete it.
    async fn begin_rotation(
        &self,
        leader: &Leader,
        last: Rotation,
        request: RotationRequest,
    ) -> Result<(), Rejection> {
        check_members(leader)?;
        if request.replaces_sql_authority && leader.members().format() < Format::CURRENT {
            return Err(Rejection::Never(
                "all nodes must run this version to get a new SQL authority".to_owned(),
            ));
        }
        let sql_authority =
            request.replaces_sql_authority.then(SqlAuthority::generate).transpose().map_err(later)?;
        let rotation = Rotation { serial: last.serial + 1, ..last };
        self.record_rotation(leader, rotation).await?;
        let (authority, authority_key) = tls::new_authority(self.identity.cluster()).map_err(later)?;
        let successor = Successor {
            serial: rotation.serial,
            authority,
            authority_key,
            token: request.token,
            step: None,
            sql_authority,
        };
        match self.ask_all(&member_ids(leader), MemberRequest::Store(successor)).await.pop() {
            Some(BlockingNode { node, reason }) => {
                Err(later(format!("node {node} has not stored the new credentials: {reason}")))
            }
            None => self.record_rotation(leader, rotation.begin(request.until)).await,
        }
    }

    async fn try_step(&self, leader: &Leader) -> Vec<BlockingNode> {
        let rotation = self.rotation(leader);
        let Progress::Running { step, .. } = rotation.progress else { return vec![] };
        let asked = member_ids(leader);
        let blocking = self.ask_all(&asked, MemberRequest::Advance { serial: rotation.serial, step }).await;
        let _only_one = self.changing.lock().await;
        if blocking.is_empty()
            && member_ids(leader) == asked
            && self.rotation(leader) == rotation
            && let Err(error) = self.record_rotation(leader, rotation.complete_step()).await
        {
            return vec![BlockingNode { node: leader.id().0, reason: error.to_string() }];
        }
        blocking
    }

    async fn ask_all(&self, nodes: &[NodeId], request: MemberRequest) -> Vec<BlockingNode> {
        let asked = Vec::from_iter(nodes.iter().map(|node| self.ask_one(*node, request.clone())));
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn ask_one(&self, node: NodeId, request: MemberRequest) -> Option<BlockingNode> {
        let reply = match node == self.identity.id() {
            true => self.answer_member(request).await,
            false => self.ask_member(node, request).await,
        };
        reply.err().map(|error| BlockingNode { node: node.0, reason: error.to_string() })
    }

    fn rotation(&self, node: &Node) -> Rotation {
        let cluster = self.identity.cluster().0;
        node.members()
            .rotation()
            .filter(|stored| stored.cluster == cluster)
            .unwrap_or(Rotation::first(cluster))
    }

    /// Under `changing`.
    async fn record_rotation(&self, leader: &Leader, rotation: Rotation) -> Result<(), Rejection> {
        let before = self.rotation(leader);
        if rotation != before {
            let mut batch = WriteBatch::new();
            rotation.put(&mut batch);
            leader.propose(META, batch).await.map_err(later)?;
        }
        if rotation.step() != before.step() {
            let step = rotation.step().map_or("done", RotationStep::name);
            tracing::info!(generation = rotation.generation, step, "the credentials are being rotated");
        }
        Ok(())
    }
}

fn member_ids(node: &Node) -> Vec<NodeId> {
    node.members().present().iter().map(|member| member.id).collect()
}

fn check_members(leader: &Leader) -> Result<(), Rejection> {
    let status = leader.status_with(None);
    for member in leader.members().present() {
        let why = |what: &str| format!("the credentials cannot be rotated while node {} {what}", member.id.0);
        // Its volume is about to be discarded, and must not get the new key.
        if !member.state.stays() {
            return Err(later(why("is being decommissioned")));
        }
        if status.iter().any(|node| node.id == member.id && node.live == Some(false)) {
            return Err(later(why("is down")));
        }
    }
    Ok(())
}
