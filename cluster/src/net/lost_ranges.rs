//! `phantomdb cluster recover`: finds the placed ranges that some lost nodes have left without a majority, and resets each to its
//! best remaining replica (`driver::placed::reset`).

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use storage::Ts;

use super::LostRange;
use super::admin::later;
use super::request::Reply;
use super::{Net, Rejection};
use crate::descriptor::Role;
use crate::driver::Change;
use crate::members::MemberState;
use crate::placement::{Condition, NodeView};
use crate::{Descriptor, Leader, NodeId};

/// Of one request. Each takes a round trip and a checkpoint.
const MAX_RESETS: usize = 64;
/// A node reports a reset with the next survey.
const RESET_TIMEOUT: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Net {
    /// Without `accepts_loss` it changes nothing.
    pub(super) async fn recover_ranges(
        &self,
        leader: &Leader,
        lost_nodes: &[NodeId],
        accepts_loss: bool,
        after_range: u64,
    ) -> Result<Reply, Rejection> {
        lost_nodes.iter().try_for_each(|node| check_is_down(leader, *node))?;
        let mut ranges = Vec::from_iter(leader.ranges().all().into_values());
        ranges.retain(|range| {
            range.range.0 > after_range && range.is_placed() && lacks_majority(range, lost_nodes)
        });
        let further = ranges.split_off(ranges.len().min(MAX_RESETS)).len() as u64;
        let survivors = try_join_all(ranges.iter().map(|range| survivor(leader, range, lost_nodes))).await?;
        let mut lost = vec![];
        for (range, survivor) in ranges.iter().zip(survivors) {
            let contents = self.host.get().and_then(|host| host.contents(&range.spans));
            let contents = contents.ok_or_else(|| later("the leader has not loaded the catalog yet"))?;
            lost.push(LostRange { range: range.range.0, survivor: survivor.map(|node| node.0), contents });
        }
        if accepts_loss {
            for node in lost_nodes {
                self.set_state(leader, *node, MemberState::Decommissioning, true).await?;
            }
            if !lost.is_empty() {
                leader.record_data_loss().await.map_err(later)?;
                let host = self.host.get().ok_or_else(|| later("the leader is still starting"))?;
                host.prepare_reset(ranges.clone()).await.map_err(later)?;
            }
            try_join_all(
                ranges.iter().zip(&lost).map(|(range, lost)| reset(leader, range, lost.survivor.map(NodeId))),
            )
            .await?;
            // The layer above may remember lost rows, and waits for lost commits. The next lease begins from what is there.
            if further == 0 && leader.last_data_loss().map_err(later)? == Some(Ts::MAX) {
                leader.hand_over();
            }
        }
        Ok(Reply::LostRanges { ranges: lost, further })
    }
}

fn check_is_down(leader: &Leader, node: NodeId) -> Result<(), Rejection> {
    let never = |why| Err(Rejection::Never(format!("node {} {why}", node.0)));
    match leader.members().get(node) {
        None => never("is not a member of this cluster"),
        _ if node == leader.id() || leader.followers().get(&node).is_some_and(|it| it.is_live) => {
            never("is live")
        }
        _ => Ok(()),
    }
}

/// In either half of a joint configuration.
fn lacks_majority(range: &Descriptor, lost_nodes: &[NodeId]) -> bool {
    [Role::Incoming, Role::Outgoing].into_iter().any(|role| {
        let voters = range.nodes(&[Role::Voter, role]);
        voters.iter().filter(|node| !lost_nodes.contains(node)).count() <= voters.len() / 2
    })
}

/// Asks all other replicas, learners too, how far they have applied.
async fn survivor(
    leader: &Leader,
    range: &Arc<Descriptor>,
    lost_nodes: &[NodeId],
) -> Result<Option<NodeId>, Rejection> {
    let mut others = Vec::from_iter(range.replicas.iter().map(|replica| replica.node));
    others.retain(|node| !lost_nodes.contains(node));
    let (reads, range) = (leader.reads().clone(), range.clone());
    let ask_all = move || {
        let mut states = vec![];
        for node in others {
            let silent = || {
                let (node, range) = (node.0, range.range.0);
                Rejection::Never(format!(
                    "node {node} stores range {range} and does not respond: start it, or name it too"
                ))
            };
            states.extend(reads.applied_at(node, &range).ok_or_else(silent)?.map(|index| (index, node)));
        }
        Ok(states.into_iter().max().map(|(_, node)| node))
    };
    tokio::task::spawn_blocking(ask_all).await.map_err(later)?
}

/// The node that takes a range without a survivor. New rows arrive at once, so a node in one of the range's regions comes first.
fn stand_in(nodes: &[NodeView], range: &Descriptor) -> Option<NodeId> {
    let is_abroad = |node: &NodeView| {
        !nodes.iter().any(|lost| range.has_replica(lost.id) && lost.locality.region == node.locality.region)
    };
    let live = nodes.iter().filter(|node| node.condition == Condition::Live);
    live.min_by_key(|node| is_abroad(node)).map(|node| node.id)
}

async fn reset(leader: &Leader, range: &Descriptor, survivor: Option<NodeId>) -> Result<(), Rejection> {
    let node = survivor.or_else(|| stand_in(&leader.node_views(), range));
    let node = node.ok_or_else(|| later("no node can take a range"))?;
    leader.change(range, Change::Reset(node)).await.map_err(later)?;
    let is_reset = async {
        while leader.ranges().get(range.range).is_some_and(|now| now.version == range.version) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let late = |_| later(format!("node {} has not taken range {} yet", node.0, range.range.0));
    tokio::time::timeout(RESET_TIMEOUT, is_reset).await.map_err(late)
}
