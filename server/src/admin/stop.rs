//! `phantomdb node can-stop`, and the end of `phantomdb node drain`. The leader decides (`cluster::health`).

use super::endpoint::Endpoint;
use super::{POLL_INTERVAL, REPORT_AFTER, has_followed, is_catching_up, json, status_of};
use crate::cli::Show;
use crate::start::{StartError, failed, print};
use cluster::limits::{PROGRESS_LIFETIME, SILENCE};
use cluster::members::MemberState;
use cluster::net::{NetError, Rejection, Status};
use cluster::{NodeId, NodeStatus};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A drain waits this long for the leaders of placed ranges to move. One that stays costs an election when the node stops.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn can_stop(id: NodeId, show: &Show) -> Result<(), StartError> {
    let mut reason = obstacle(show, id).await?;
    if reason.is_none() {
        // A node that was stopped just before this command still counts as live for so long.
        sleep(SILENCE).await;
        reason = obstacle(show, id).await?;
    }
    if show.json {
        print(&json(&serde_json::json!({"node": id.0, "can_stop": reason.is_none(), "reason": reason}))?);
    } else if reason.is_none() {
        print(&format!("node {} can stop\n", id.0));
    }
    reason.map_or(Ok(()), |why| Err(failed(format!("node {} cannot stop: {why}", id.0))))
}

/// Why the node cannot stop, if so.
async fn obstacle(show: &Show, id: NodeId) -> Result<Option<String>, StartError> {
    let status = status_of(&show.target).await?;
    if status.leader.is_none() {
        return Ok(Some("the contacted node knows no leader".to_owned()));
    }
    let node = member(&status, id)?;
    Ok(match node.can_stop {
        Some(_) => node.reason.clone(),
        None => Some("the leader is changing".to_owned()),
    })
}

/// Waits for what is under way: placed ranges getting other leaders, and other nodes catching up while a range needs this one.
/// Returns why it cannot stop even then.
pub(super) async fn await_drain(endpoint: &Endpoint, id: NodeId) -> Result<Option<String>, StartError> {
    let (began, mut is_reported) = (Instant::now(), false);
    loop {
        let status = endpoint.request(async || status_of_leader(endpoint).await).await?;
        let node = member(&status, id)?;
        let is_leading = !has_followed(&status, id, MemberState::Draining)?
            || node.movable_leaders > Some(0) && began.elapsed() < TRANSFER_TIMEOUT;
        // A new leader has no reports at first.
        let may_improve = began.elapsed() < PROGRESS_LIFETIME
            || status.nodes.iter().any(|other| other.id != id && is_catching_up(other));
        match node.reason.as_ref().filter(|_| may_improve) {
            None if !is_leading => return Ok(node.reason.clone()),
            Some(why) if began.elapsed() > REPORT_AFTER && !is_reported => {
                is_reported = true;
                print(&format!("waiting for other nodes to catch up, because {why}\n"));
            }
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}

async fn status_of_leader(endpoint: &Endpoint) -> Result<Status, NetError> {
    let status = Some(endpoint.status().await?).filter(|status| status.leader.is_some());
    status.ok_or_else(|| NetError::Rejected(Rejection::Later("the cluster has no leader".to_owned())))
}

fn member(status: &Status, id: NodeId) -> Result<&NodeStatus, StartError> {
    let node = status.nodes.iter().find(|node| node.id == id);
    node.ok_or_else(|| failed(format!("node {} is not a member of this cluster", id.0)))
}
