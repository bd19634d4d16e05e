//! A gateway asks another one directly to close a timestamp, so that a read within a region stays there.
//!
//! It learns who leads a range from answers that have come by way of the meta leader. That is only a hint: a gateway closes
//! nothing but the ranges that it leads, and whatever fails here is asked of the meta leader again.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Close, Closed, ClosedIndex};
use cluster::rpc::{Channel, Service};
use futures::future::{BoxFuture, Either, select};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{RangeId, Span};

use super::peer::Peer;
use super::service::DirectService;
use super::wire;
use crate::TxnDb;

/// Two gateways may be cut off from each other, and not from the meta leader.
const TIMEOUT: Duration = Duration::from_millis(500);
const REDIAL_INTERVAL: Duration = Duration::from_secs(5);

/// Opens a channel to another gateway of the same term.
pub type Dial = Box<dyn Fn(NodeId) -> BoxFuture<'static, Option<Arc<Channel>>> + Send + Sync>;

#[derive(Default)]
pub(super) struct DirectLinks {
    dial: OnceLock<Dial>,
    leaders: Mutex<BTreeMap<RangeId, NodeId>>,
    /// With the time from which a link that is down may be dialed again.
    links: Mutex<BTreeMap<NodeId, (Option<Arc<Channel>>, Duration)>>,
}

impl TxnDb {
    /// At a gateway. Without this it asks only the meta leader.
    pub fn dial_gateways_with(&self, dial: Dial) {
        self.peers.direct.dial.get_or_init(|| dial);
    }

    /// At a gateway: answers the one that has dialed, until this epoch ends.
    pub fn serve_direct(self: &Arc<Self>, channel: &Arc<Channel>) {
        channel.serve(Service::Txn, Arc::new(DirectService(self.clone())));
        let Some((epoch, own)) = self.meta_leader().cloned().zip(Some(channel.clone())) else {
            return channel.close();
        };
        channel.spawn(async move { close_with(&epoch, &own).await });
    }

    pub(super) fn note_leaders(&self, indexes: &[ClosedIndex]) {
        if self.peers.direct.dial.get().is_none() {
            return;
        }
        let mut leaders = self.peers.direct.leaders.lock();
        for (leader, range) in indexes.iter().flat_map(|it| it.ranges.iter().map(|of| (it.gateway, of.range)))
        {
            match leader {
                Some(node) => leaders.insert(RangeId(range), NodeId(node)),
                None => leaders.remove(&RangeId(range)),
            };
        }
    }

    /// Has the one gateway that leads all of these spans close `ts`, or with `is_fresh` its own snapshot if that is newer. `None`:
    /// there is none, or it has not.
    pub(super) async fn close_directly(&self, spans: &[Span], ts: Ts, is_fresh: bool) -> Option<Closed> {
        let node = self.sole_leader(spans)?;
        let peer = Peer { epoch: 0, channel: self.link_to(node)? };
        self.participant.metrics.remote_requests.add(1);
        let close = Close { ts: ts.0, spans: spans.iter().map(wire::put_span).collect(), is_fresh };
        let closed = match select(peer.call::<Closed>(Kind::Close(close)), self.backend.pause(TIMEOUT)).await
        {
            Either::Left((closed, _)) => closed.ok(),
            Either::Right(_) => {
                peer.channel.close();
                self.peers
                    .direct
                    .links
                    .lock()
                    .insert(node, (None, self.peers.member().ok()?.mono() + REDIAL_INTERVAL));
                None
            }
        };
        if closed.is_none() {
            self.peers.direct.leaders.lock().retain(|_, leader| *leader != node);
        }
        closed
    }

    fn sole_leader(&self, spans: &[Span]) -> Option<NodeId> {
        let leaders = self.peers.direct.leaders.lock();
        let mut leader = None;
        let is_sole = |range: RangeId, leader: &mut Option<NodeId>| {
            leaders.get(&range).is_some_and(|node| leader.get_or_insert(*node) == node)
        };
        let mut ranges = spans.iter().flat_map(|span| self.backend.ranges().overlapping(span));
        (!leaders.is_empty() && ranges.all(|range| is_sole(range.range, &mut leader))).then_some(leader)?
    }

    /// Dials in the background.
    fn link_to(&self, node: NodeId) -> Option<Arc<Channel>> {
        let (member, mut links) = (self.peers.member().ok()?, self.peers.direct.links.lock());
        let (channel, dial_at) = links.entry(node).or_default();
        if let Some(open) = channel.as_ref().filter(|channel| !channel.is_closed()) {
            return Some(open.clone());
        }
        if node != member.id() && *dial_at <= member.mono() {
            *dial_at = member.mono() + REDIAL_INTERVAL;
            let (dialed, peers, epoch) =
                (self.peers.direct.dial.get()?(node), self.peers.clone(), self.meta_leader()?.clone());
            epoch.clone().spawn(async move {
                let Some(channel) = dialed.await else { return };
                peers.direct.links.lock().entry(node).or_default().0 = Some(channel.clone());
                close_with(&epoch, &channel).await;
            });
        }
        None
    }
}

async fn close_with(epoch: &Channel, channel: &Channel) {
    select(std::pin::pin!(epoch.closed()), std::pin::pin!(channel.closed())).await;
    channel.close();
}
