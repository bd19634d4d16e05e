//! A gateway's epoch across the terms of meta leaders.
//!
//! Ranges, channels and commits in flight belong to one `GatewayTerm`, and fail when that is over. The epoch then *lapses*: its
//! sessions keep their locks, snapshots and writes, and answer no client until a later meta leader has resumed it (`gateway`).

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use arc_swap::ArcSwap;
use cluster::proto::txn::request::Kind;
use cluster::rpc::Channel;
use cluster::{Gateway, Lease, Moment, Node, Ranges, Route};
use futures::future::{BoxFuture, select};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{AnyEngine, WriteBatch};
use tokio::sync::Notify;

use super::Dial;
use super::peer::Peer;
use crate::backend::{Backend, Job, Proposed};
use crate::placer::Reservation;
use crate::{Error, Result, TxnDb};

/// An epoch ends when it has not been renewed for so long, at the default election timeout.
pub(super) const MAX_LAPSE: Duration = Duration::from_secs(10);

/// A gateway under one meta leader.
pub(crate) struct GatewayTerm {
    pub(super) node: Arc<Gateway>,
    pub(super) meta_leader: Peer,
    pub(super) dial: Dial,
    /// The node has all that it missed while the epoch had lapsed. Only then do renewals extend the epoch.
    pub(super) has_caught_up: AtomicBool,
    /// Asks for a renewal ahead of its time.
    pub(super) renew_now: Notify,
    /// Held until the routing table and the lock table have forgotten the term.
    pub(super) running: Arc<tokio::sync::Mutex<()>>,
}

impl GatewayTerm {
    pub(super) fn new(node: Gateway, channel: Arc<Channel>, dial: Dial) -> Arc<GatewayTerm> {
        let (has_caught_up, renew_now, running) = Default::default();
        let meta_leader = Peer { epoch: 0, channel };
        Arc::new(GatewayTerm { node: Arc::new(node), meta_leader, dial, has_caught_up, renew_now, running })
    }

    pub(crate) fn is_over(&self) -> bool {
        self.node.lease().is_over() || self.meta_leader.channel.is_closed()
    }

    pub(super) async fn ended(&self) {
        select(pin!(self.node.lease().ended()), pin!(self.meta_leader.channel.closed())).await;
    }

    pub(super) fn end(&self) {
        self.node.end();
        self.meta_leader.channel.close();
    }
}

/// See the module. As a `Backend` it stands for the current term.
pub(crate) struct OwnEpoch {
    pub(super) number: u32,
    /// Clients get answers while it is valid.
    pub(super) lease: Arc<Lease>,
    /// The same for the readers of a `stale` snapshot, once the epoch has ended.
    pub(super) stale_lease: Arc<Lease>,
    /// Of the first term; used only for what no term changes.
    pub(super) node: Arc<Gateway>,
    term: ArcSwap<GatewayTerm>,
    term_begun: Notify,
    /// The layer above has started. Before that, the epoch ends with its term.
    pub(super) is_resumable: AtomicBool,
    /// When the last renewal was sent. Its lock orders a renewal against the lapse.
    renewed_at: Mutex<Duration>,
    /// The ids of the sessions' large transactions that have not begun to end.
    pub(super) open_large: Mutex<BTreeSet<u64>>,
    /// Of new storage. Some may have ended.
    pub(super) reservations: Mutex<Vec<Reservation>>,
}

impl OwnEpoch {
    pub(super) fn new(
        number: u32,
        [lease, stale_lease]: [Arc<Lease>; 2],
        term: Arc<GatewayTerm>,
    ) -> Arc<OwnEpoch> {
        Arc::new(OwnEpoch {
            number,
            lease,
            stale_lease,
            node: term.node.clone(),
            renewed_at: Mutex::new(term.node.env().mono()),
            term: ArcSwap::new(term),
            term_begun: Notify::new(),
            is_resumable: AtomicBool::new(false),
            open_large: Mutex::default(),
            reservations: Mutex::default(),
        })
    }

    /// The newest, which may be over.
    pub(super) fn term(&self) -> Arc<GatewayTerm> {
        self.term.load_full()
    }

    pub(super) fn meta_leader(&self) -> Peer {
        self.term.load().meta_leader.clone()
    }

    pub(super) fn begin_term(&self, term: Arc<GatewayTerm>) {
        self.lease.set_term(term.node.lease().term());
        self.term.store(term);
        self.term_begun.notify_waiters();
    }

    /// Waits out a lapse. It needs no timer, so a thread may block on it.
    pub(super) async fn await_term(&self) -> Result<Arc<GatewayTerm>> {
        loop {
            let (begun, term) = (self.term_begun.notified(), self.term());
            match () {
                () if self.lease.is_over() => return Err(Error::LeadershipLost),
                () if !term.is_over() => return Ok(term),
                () => _ = select(pin!(begun), pin!(self.lease.ended())).await,
            }
        }
    }

    pub(super) fn renew(&self, term: &GatewayTerm, sent: Moment, granted: Duration) {
        if granted.is_zero() {
            term.node.lease().lapse();
            return self.lease.lapse();
        }
        term.node.renew(sent, granted);
        let mut renewed_at = self.renewed_at.lock();
        if term.has_caught_up.load(SeqCst) && !term.is_over() {
            *renewed_at = sent.mono;
            self.lease.renew_since(sent, granted);
        }
    }

    /// The term is over. Returns the time of the last renewal.
    pub(super) fn lapse(&self) -> Duration {
        let renewed_at = self.renewed_at.lock();
        self.lease.lapse();
        *renewed_at
    }

    /// How much longer the epoch may stay without a renewal.
    pub(super) fn time_left(&self) -> Duration {
        (*self.renewed_at.lock() + self.node.scale(MAX_LAPSE)).saturating_sub(self.node.env().mono())
    }

    pub(super) fn is_renewed_since(&self, time: Duration) -> bool {
        *self.renewed_at.lock() > time
    }

    pub(super) fn end(&self) {
        self.lease.end();
        self.term().node.end();
    }
}

impl Backend for OwnEpoch {
    fn next_ts(&self) -> Result<Ts> {
        Backend::next_ts(&*self.node)
    }

    fn clock(&self) -> Ts {
        self.node.clock()
    }

    fn engine(&self) -> &AnyEngine {
        Node::engine(&self.node)
    }

    fn ranges(&self) -> &Ranges {
        Node::ranges(&self.node)
    }

    fn node(&self) -> Option<&Node> {
        Some(&self.node)
    }

    fn propose(&self, route: Route, batch: WriteBatch) -> Proposed {
        Backend::propose(&*self.term.load().node, route, batch)
    }

    fn loads_files(&self) -> bool {
        false
    }

    fn is_over(&self) -> bool {
        self.term.load().node.lease().is_over()
    }

    fn has_ended(&self) -> bool {
        self.lease.is_over()
    }

    fn spawn(&self, job: Job) {
        Backend::spawn(&*self.node, job);
    }

    fn pause(&self, time: Duration) -> BoxFuture<'static, ()> {
        self.node.pause(time)
    }
}

impl TxnDb {
    /// At a gateway: the channel to the meta leader. It is closed while the epoch has lapsed.
    pub fn meta_leader(&self) -> Option<Arc<Channel>> {
        self.peers.meta_leader().map(|peer| peer.channel)
    }

    /// At a gateway: the channel to the meta leader, once there is one. Fails when the epoch ends.
    pub async fn await_meta_leader(&self) -> Result<Arc<Channel>> {
        Ok(self.peers.own_epoch()?.await_term().await?.meta_leader.channel.clone())
    }

    /// At a gateway: waits until the node has caught up with the current meta leader. Fails when the epoch ends.
    pub async fn await_resumption(&self) -> Result<()> {
        let epoch = self.peers.own_epoch()?;
        epoch.await_term().await?;
        if epoch.lease.confirmed().await { Ok(()) } else { Err(Error::LeadershipLost) }
    }

    /// A gateway's epoch, as the right to answer clients.
    pub fn epoch_lease(&self) -> Option<Arc<Lease>> {
        self.peers.own_epoch().ok().map(|epoch| epoch.lease.clone())
    }

    /// Whether this is a gateway on the meta leader's own node: one that was elected while it ran sessions.
    pub fn is_beside_meta_leader(&self) -> bool {
        self.peers.own_epoch().is_ok_and(|epoch| epoch.meta_leader().channel.peer() == epoch.node.id())
    }

    /// At a gateway: sends a request that may be repeated, to one meta leader after the other until one answers.
    pub(super) async fn ask_meta_leader<R>(&self, request: impl Fn() -> Kind) -> Result<R>
    where
        R: prost::Message + Default,
    {
        loop {
            let term = self.peers.own_epoch()?.await_term().await?;
            match term.meta_leader.call(request()).await {
                Err(_) if term.is_over() => {}
                answer => return answer,
            }
        }
    }
}
