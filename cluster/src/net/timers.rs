//! Timers: a node sends heartbeats, announces its start, looks for the others when it hears no leader, follows the cluster's format,
//! and as the leader ends what operators have begun.

use std::sync::Arc;
use std::time::Duration;

use super::link::Purpose;
use super::request::Request;
use super::{Net, NetError, Rejection};
use crate::health::ToleranceLog;
use crate::limits::TICK;
use crate::{Format, Leaseholder, Node};

const ROUND: Duration = Duration::from_millis(100);
/// Rounds between two searches for the others, and between two looks at their clocks.
const SEARCH_EVERY: u32 = 3;
const CLOCKS_EVERY: u32 = 600;
/// Rounds between two checks of the failure tolerance.
const TOLERANCE_EVERY: u32 = 10;
pub(super) const SEARCH_INTERVAL: Duration = ROUND.saturating_mul(SEARCH_EVERY);
/// The round of the first look at the clocks: a node that has started has heard its leader by then.
const CLOCKS_ROUND: u32 = 20;
/// A member exits if the leader cannot reach its new address for this long, which allows for slow name resolution.
const UNREACHABLE_FOR: Duration = Duration::from_secs(60);

pub(super) async fn tick(net: Arc<Net>) {
    while net.node().map(|node| node.liveness().tick()).is_ok() {
        tokio::time::sleep(TICK).await;
    }
}

pub(super) async fn run(net: Arc<Net>) {
    let (mut is_announced, mut unreachable_since) = (false, None);
    let (mut tolerance_log, mut stored_format) = (ToleranceLog::default(), Format::OLDER);
    tokio::spawn(check_hints(net.clone()));
    for round in (0..CLOCKS_EVERY).cycle() {
        let Ok(node) = net.node() else { return };
        let is_vacant = matches!(*node.leaseholder().borrow(), Leaseholder::Vacant);
        if is_vacant && round % SEARCH_EVERY == 0 {
            search(&net, &node);
        }
        if !is_announced && !is_vacant {
            match announce(&net).await {
                Ok(()) => is_announced = true,
                Err(NetError::Rejected(rejection @ Rejection::Unreachable { .. })) => {
                    bear_unreachable(&net, rejection, &mut unreachable_since);
                }
                Err(error) => tracing::debug!(%error, "not announced"),
            }
        }
        if let Some(leader) = node.leader()
            && let Err(error) = net.remove_decommissioned(&leader).await
        {
            tracing::debug!(%error, "a decommissioned node is not removed yet");
        }
        if let Err(error) = net.follow_format(&mut stored_format).await {
            tracing::debug!(%error, "the format is not recorded yet");
        }
        if round % TOLERANCE_EVERY == 0 {
            match node.health() {
                Some(health) => tolerance_log.check(&health.failure_tolerance()),
                None => tolerance_log = ToleranceLog::default(),
            }
        }
        node.reads().expire_exports();
        if round == CLOCKS_ROUND {
            check_clocks(&node);
            if is_vacant && !is_announced {
                tokio::spawn(check_own_address(net.clone()));
            }
        }
        drop(node);
        tokio::time::sleep(ROUND).await;
    }
}

async fn announce(net: &Arc<Net>) -> Result<(), NetError> {
    let (node, start) = (net.identity.id(), net.identity.start);
    let request = Request::Announce { node, profile: net.profile.clone(), start };
    net.pass_on(request).await.inspect_err(|rejection| net.heed(rejection))?;
    let own = net.clone();
    Ok(tokio::task::spawn_blocking(move || own.identity.announced())
        .await
        .map_err(std::io::Error::other)??)
}

fn bear_unreachable(net: &Net, rejection: Rejection, since: &mut Option<Duration>) {
    let since = *since.get_or_insert_with(|| {
        tracing::warn!("{rejection}");
        net.env.mono()
    });
    if since + UNREACHABLE_FOR <= net.env.mono() {
        net.expelled.send_replace(Some(rejection));
    }
}

/// A hello tells the others where this node is now, and their reply tells it whether it is still one of them.
fn search(net: &Arc<Net>, node: &Node) {
    let known = node.members().present().into_iter().map(|member| member.profile.address);
    let all: std::collections::BTreeSet<String> = known.chain(net.hints.iter().cloned()).collect();
    for address in all.into_iter().filter(|address| address != net.address()) {
        let net = net.clone();
        tokio::spawn(async move { net.dial_at(&address, None, Purpose::Request).await.map(drop) });
    }
}

/// A member does not need the addresses that it was configured to join. The operator should still learn if they belong to
/// another cluster.
async fn check_hints(net: Arc<Net>) {
    for address in net.hints.iter().filter(|address| *address != net.address()) {
        if let Err(NetError::Rejected(rejection @ Rejection::Cluster(_))) =
            net.dial_at(address, None, Purpose::Request).await
        {
            tracing::warn!("this node stays in its cluster, and does not join {address}: {rejection}");
        }
    }
}

/// A node that nobody can reach hears no leader who could tell it so.
async fn check_own_address(net: Arc<Net>) {
    let address = net.address();
    if let Err(error) = net.dial_at(address, Some(net.identity.id()), Purpose::Request).await {
        tracing::warn!(
            "this node hears no leader, and cannot reach itself at {address:?} (--advertise-addr): {error}"
        );
    }
}

fn check_clocks(node: &Node) {
    for member in node.members().present() {
        let liveness = node.liveness();
        if let Some(offset) =
            liveness.clock_offset_millis(member.id).filter(|_| liveness.has_wrong_clock(member.id))
        {
            let what = "the clock of a node disagrees with the majority, so the cluster does not use it";
            tracing::warn!(node = member.id.0, seconds = offset / 1000, "{what}");
        }
    }
}
