//! The channels between gateways. Each gateway dials those that lead ranges, and sends its own requests over that *link*.
//!
//! A link belongs to one pair of epochs and one term, and is never resumed. When it fails, its owner says so with its next renewal, and the meta
//! leader recalls the ranges at the other end. That restores locks and latches as any move does, and ends no epoch. Only then is a
//! new link dialed, and the other end closes the old one first. So the requests of one epoch reach another one in order.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Address, Hello, Ping};
use cluster::rpc::{Channel, Service};
use futures::future::{BoxFuture, Either, select};
use parking_lot::Mutex;

use super::epoch::RENEW_INTERVAL;
use super::peer::Peer;
use super::service::LinkService;
use crate::injected::Bug;
use crate::{Error, Result, TxnDb};

/// A link to a leader is tested this often, because TCP takes much longer to notice a partition.
const PING_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout of a dial or a ping counts renewal intervals, so that a stall of this node fails no link. A broken link is noticed no
/// later than a silent gateway.
const TIMEOUT_INTERVALS: u32 = 15;

/// Opens a channel to another gateway of the same term.
pub type Dial = Box<dyn Fn(NodeId) -> BoxFuture<'static, Option<Arc<Channel>>> + Send + Sync>;

/// A gateway's links, by the epoch at the other end.
#[derive(Default)]
pub(super) struct Links {
    outgoing: Mutex<BTreeMap<u32, Peer>>,
    incoming: Mutex<BTreeMap<u32, Arc<Channel>>>,
    dialing: tokio::sync::Mutex<()>,
}

impl Links {
    pub(super) fn to(&self, epoch: u32) -> Option<Peer> {
        self.outgoing.lock().get(&epoch).filter(|peer| !peer.channel.is_closed()).cloned()
    }

    pub(super) fn all(&self) -> Vec<Peer> {
        self.outgoing.lock().values().cloned().collect()
    }

    /// Closes both links with an epoch, and returns when none of its requests runs any more.
    pub(super) async fn close(&self, epoch: u32) {
        self.outgoing.lock().remove(&epoch).inspect(|peer| peer.channel.close());
        let incoming = self.incoming.lock().remove(&epoch);
        close_and_wait(incoming).await;
    }

    /// The same with all epochs.
    pub(super) async fn close_all(&self) {
        let mut epochs = Vec::from_iter(self.outgoing.lock().keys().copied());
        epochs.extend(self.incoming.lock().keys());
        for epoch in epochs {
            self.close(epoch).await;
        }
    }
}

impl TxnDb {
    /// At a gateway: answers the one that has dialed, until either epoch ends, or the term.
    pub fn serve_link(self: &Arc<Self>, channel: &Arc<Channel>) {
        let Some(term) = self.peers.term().filter(|term| !term.is_over()) else { return channel.close() };
        channel.spawn(close_with(term.meta_leader.channel.clone(), channel.clone()));
        channel.serve(Service::Txn, Arc::new(LinkService { db: self.clone(), term, from: Arc::default() }));
    }
}

/// Answers the first request of a link.
pub(super) async fn accept(db: &TxnDb, channel: Arc<Channel>, hello: Hello) -> Result<()> {
    if hello.to != db.peers.epoch() {
        return Err(Error::LeadershipLost);
    }
    let older = db.peers.links.incoming.lock().insert(hello.from, channel);
    close_and_wait(older).await;
    if db.peers.latches.is_fenced(hello.from) { Err(Error::LeadershipLost) } else { Ok(()) }
}

/// Makes sure of a link to a gateway that is about to get a range. One that exists may have been cut unnoticed, and the range would
/// then take no commits until its move has failed.
pub(super) async fn connect(db: &Arc<TxnDb>, to: Address) -> Result<()> {
    if to.epoch == db.peers.epoch() {
        return Ok(());
    }
    let one_at_a_time = db.peers.links.dialing.lock().await;
    if let Some(peer) = db.peers.links.to(to.epoch) {
        drop(one_at_a_time);
        return ping(db, &peer).await;
    }
    if db.peers.routing.table().routes_to(to.epoch) {
        return Err(Error::Disconnected);
    }
    dial(db, to).await
}

pub(super) async fn dial(db: &Arc<TxnDb>, to: Address) -> Result<()> {
    let term = db.peers.own_epoch()?.term();
    let channel = within(db, (term.dial)(NodeId(to.node))).await?.ok_or(Error::Disconnected)?;
    channel.spawn(close_with(term.meta_leader.channel.clone(), channel.clone()));
    let peer = Peer { epoch: to.epoch, channel };
    let hello = peer.call::<()>(Kind::Hello(Hello { from: db.peers.epoch(), to: to.epoch }));
    within(db, hello).await.flatten().inspect_err(|_| peer.channel.close())?;
    peer.channel.spawn(keep_alive(db.clone(), peer.clone()));
    db.peers.links.outgoing.lock().insert(to.epoch, peer);
    Ok(())
}

/// The gateways that lead ranges, and to which this one has lost its link.
pub(super) fn unreachable(db: &TxnDb) -> Vec<u32> {
    if db.participant.injected.has(Bug::LostLinksUnreported) {
        return vec![];
    }
    let mut lost = Vec::from_iter(db.peers.links.outgoing.lock().values().cloned());
    lost.retain(|peer| peer.channel.is_closed() && db.peers.routing.table().routes_to(peer.epoch));
    lost.into_iter().map(|peer| peer.epoch).collect()
}

async fn keep_alive(db: Arc<TxnDb>, peer: Peer) {
    let mut closed = pin!(peer.channel.closed());
    while let Either::Right(_) = select(&mut closed, db.backend.pause(PING_INTERVAL)).await {
        let is_used = db.peers.routing.table().routes_to(peer.epoch);
        if is_used && ping(&db, &peer).await.is_err() {
            return;
        }
    }
}

/// Closes a link that does not answer.
async fn ping(db: &TxnDb, peer: &Peer) -> Result<()> {
    let answer = within(db, peer.call::<()>(Kind::Ping(Ping {}))).await;
    answer.flatten().inspect_err(|_| {
        tracing::warn!(node = peer.channel.peer().0, "another gateway does not answer");
        peer.channel.close();
    })
}

async fn within<T>(db: &TxnDb, mut work: impl Future<Output = T> + Unpin) -> Result<T> {
    let interval = db.peers.member()?.scale(RENEW_INTERVAL);
    for _ in 0..TIMEOUT_INTERVALS {
        if let Either::Left((output, _)) = select(&mut work, db.backend.pause(interval)).await {
            return Ok(output);
        }
    }
    Err(Error::Disconnected)
}

async fn close_and_wait(channel: Option<Arc<Channel>>) {
    if let Some(channel) = channel {
        channel.close();
        channel.closed().await;
    }
}

async fn close_with(meta_leader: Arc<Channel>, link: Arc<Channel>) {
    select(pin!(meta_leader.closed()), pin!(link.closed())).await;
    link.close();
}
