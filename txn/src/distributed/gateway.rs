//! A gateway's side of its epoch: it joins, renews, lapses, resumes and leaves.
//!
//! When a term is over, the gateway forgets what it held as a leader of ranges, and keeps what its own sessions hold. It sends
//! that to the next meta leader (`resumption`), ahead of all other requests. It answers clients again only when the layer above
//! has caught up (`open`). Until then the table locks of other nodes stay in force, because their DDL may have committed.
//!
//! Other nodes wait for a gateway as long as its epoch lasts. So one that cannot apply ends its epoch (`give_up`), and with it its
//! ranges, locks and sessions. One that cannot even do that misses its renewals.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{
    EpochRequest, Garbage, GiveBack, Join, Joined, Leave, Renew, Renewed, Resume, Resumed, SafePoints,
};
use cluster::rpc::{Channel, Service};
use cluster::{Gateway, Lease, Moment, RangeHandler};
use futures::future::{Either, select};
use storage::Ts;
use storage::engine::{RangeId, Span, WriteBatch};

use super::epoch::RENEW_INTERVAL;
use super::own_epoch::{GatewayTerm, OwnEpoch};
use super::routing::Lead;
use super::service::GatewayService;
use super::{Dial, PROTOCOL, Role, assign, large, links, locks, placement, wire};
use crate::injected::Bug;
use crate::large::resolve;
use crate::lock::TxnId;
use crate::outage::RangeSet;
use crate::{Error, Limits, Participant, Result, TxnDb};

/// How long a gateway waits for the meta leader to hear that it has left.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(200);

struct Handler {
    participant: Arc<Participant>,
    /// That of the epoch, and that of stale reads.
    leases: [Arc<Lease>; 2],
}

impl RangeHandler for Handler {
    fn applied(&self, range: RangeId, index: u64, batch: &WriteBatch) {
        self.participant.applied(range, index, batch);
    }

    /// The temporary tables go with the engine.
    fn replaced(&self) {
        self.leases.iter().for_each(|lease| lease.end());
    }

    fn gained(&self, spans: &[Span]) {
        self.participant.gained(spans);
    }
}

impl TxnDb {
    /// The transactions of a new epoch. They become the node's gateway handler. `open` has to follow.
    pub async fn join(
        node: Gateway,
        channel: Arc<Channel>,
        dial: Dial,
        limits: Limits,
    ) -> Result<Arc<TxnDb>> {
        let participant = Participant::new(&limits);
        let leases = [(); 2].map(|()| Lease::epoch(node.lease().term(), node.env().clone()));
        // The participant hears of every batch from here on, and the floor lies above all that it has missed.
        node.set_gateway_handler(Arc::new(Handler {
            participant: participant.clone(),
            leases: leases.clone(),
        }));
        let term = GatewayTerm::new(node, channel, dial);
        let joined: Joined = term.meta_leader.call(Kind::Join(Join { protocol: PROTOCOL })).await?;
        participant.on_lease_gained(Ts(joined.floor));
        let epoch = OwnEpoch::new(joined.epoch, leases, term.clone());
        let db = TxnDb::unrecovered(epoch.clone(), Role::Gateway(epoch.clone()), participant, limits);
        follow(&db, &term, joined).await?;
        term.has_caught_up.store(true, SeqCst);
        start(&db, &epoch, &term).await;
        match select(pin!(epoch.lease.confirmed()), pin!(term.ended())).await {
            Either::Left((true, _)) => Ok(db),
            _ => Err(Error::LeadershipLost).inspect_err(|_| epoch.end()),
        }
    }

    /// At a gateway: goes on under the meta leader at the other end of a channel. The epoch ends if that one refuses it, and
    /// lapses again if the channel closes. `open` has to follow.
    pub async fn resume(self: &Arc<Self>, node: Gateway, channel: Arc<Channel>, dial: Dial) -> Result<()> {
        let epoch = self.peers.own_epoch()?;
        let earlier = epoch.term();
        earlier.end();
        drop(earlier.running.lock().await);
        let term = GatewayTerm::new(node, channel.clone(), dial);
        let reply = self.peers.routing.change(|table| {
            table.reset(Lead::At(term.meta_leader.clone()));
            // First: what a session gives up from here on, it reports to the new meta leader.
            epoch.begin_term(term.clone());
            channel.call(Service::Epoch, &EpochRequest { resume: Some(held(self, epoch)) })
        });
        start(self, epoch, &term).await;
        let Resumed { joined } = wire::decode(reply.await.map_err(|_| Error::Disconnected)?)?;
        let Some(joined) = joined else {
            epoch.end();
            return Err(Error::LeadershipLost);
        };
        self.participant.highwater.raise_floor(Ts(joined.floor));
        self.observe(Ts(joined.floor));
        if self.is_beside_meta_leader() {
            self.participant.disable_caches();
        }
        follow(self, &term, joined).await?;
        channel.notify(Service::Epoch, &EpochRequest { resume: None });
        Ok(())
    }

    /// After `join` and each `resume`: the layer above has the catalog as it is now.
    pub fn open(&self) -> Result<()> {
        let epoch = self.peers.own_epoch()?;
        // A meta leader that could not store the epoch's end has waited for this long instead.
        if epoch.time_left().is_zero() {
            epoch.end();
        }
        // Under this guard no lapse leaves further locks behind.
        let (_table, term) = (self.peers.routing.table(), epoch.term());
        if term.is_over() {
            return Err(Error::LeadershipLost);
        }
        self.participant.locks.end_epoch(TxnId::EARLIER_TERM.epoch());
        term.has_caught_up.store(true, SeqCst);
        term.renew_now.notify_one();
        epoch.is_resumable.store(true, SeqCst);
        Ok(())
    }

    /// At a gateway whose sessions have gone: gives its ranges back and ends the epoch, so that nobody waits for it to expire.
    pub async fn leave(&self) {
        let Some(meta_leader) = self.peers.meta_leader() else { return };
        // If this fails, the meta leader takes the ranges.
        let _ = meta_leader.call::<()>(Kind::GiveBack(GiveBack {})).await;
        self.end_epoch();
        meta_leader.channel.closed().await;
    }

    /// At a gateway: ends the epoch for good.
    pub fn end_epoch(&self) {
        self.peers.own_epoch().iter().for_each(|epoch| epoch.end());
    }

    pub(super) fn raise_safe_points(&self, safe_points: SafePoints) {
        self.participant.raise_gc_floor(Ts(safe_points.lsm));
        self.btree_gc.raise_floor(Ts(safe_points.btree));
    }
}

/// All that the next meta leader has to know of this node's sessions.
fn held(db: &TxnDb, epoch: &OwnEpoch) -> Resume {
    let forgets = db.participant.injected.has(Bug::LocksEndWithTheirTerm);
    Resume {
        epoch: epoch.number,
        oldest_snapshot: oldest_snapshot(db).0,
        holds: if forgets { vec![] } else { locks::held_beyond_this_node(db) },
        large_transactions: large::open_here(db, epoch),
        reservations: placement::held(db, epoch),
        bulk_locks: large::bulk_locks::held_in(db, &Span { lo: vec![], hi: vec![] }.into()),
    }
}

/// Takes over the meta leader's state, and serves its requests from then on.
async fn follow(db: &Arc<TxnDb>, term: &GatewayTerm, joined: Joined) -> Result<()> {
    let Joined { holds, assignments, large_transactions, .. } = joined;
    locks::install(db, holds);
    large::replace_all(db, large_transactions);
    assign::learn(db, assignments).await?;
    term.meta_leader.channel.serve(Service::Txn, Arc::new(GatewayService(db.clone())));
    Ok(())
}

async fn start(db: &Arc<TxnDb>, epoch: &Arc<OwnEpoch>, term: &Arc<GatewayTerm>) {
    let running = term.running.clone().lock_owned().await;
    let (db, epoch, own) = (db.clone(), epoch.clone(), term.clone());
    term.meta_leader.channel.spawn(async move {
        select(pin!(keep_renewing(&db, &epoch, &own)), select(pin!(own.ended()), pin!(epoch.lease.ended())))
            .await;
        own.node.end();
        if !epoch.is_resumable.load(SeqCst) {
            epoch.end();
        }
        let renewed_at = epoch.lapse();
        forget_term(&db, &epoch, &own).await;
        drop(running);
        select(db.backend.pause(epoch.time_left()), pin!(epoch.lease.ended())).await;
        if !epoch.is_renewed_since(renewed_at) {
            epoch.end();
            // Stale readers would miss the rows that are still in a spill area.
            if db.stale_ts().is_none() {
                epoch.stale_lease.end();
            }
            db.participant.large.all().iter().for_each(|large| resolve::forget(&db, large));
        }
    });
}

async fn forget_term(db: &TxnDb, epoch: &OwnEpoch, term: &GatewayTerm) {
    let leave = term.meta_leader.call::<()>(Kind::Leave(Leave { is_final: epoch.lease.is_over() }));
    select(leave, db.backend.pause(LEAVE_TIMEOUT)).await;
    term.end();
    term.meta_leader.channel.closed().await;
    db.peers.links.close_all().await;
    // The routing table changes first. The latches hide parts of commits that are not decided, from readers who trust it.
    db.peers.routing.change(|table| {
        table.reset(Lead::At(term.meta_leader.clone()));
        if !db.participant.injected.has(Bug::ReadLeasesOutliveTheirTerm) {
            db.peers.read_leases.give_back_all();
        }
        db.peers.commits.clear();
        db.peers.latches.end_term(db);
        db.participant.locks.end_other_epochs(epoch.number, TxnId::EARLIER_TERM);
    });
    db.resolver.clear();
    db.peers.oracle.forget_distance();
}

async fn keep_renewing(db: &TxnDb, epoch: &OwnEpoch, term: &GatewayTerm) {
    loop {
        if term.node.is_stalled() && give_up(db, "its disk does not respond, or has no room") {
            return;
        }
        let is_suspended = !term.node.lease().is_valid() && !epoch.lease.is_valid();
        if renew(db, epoch, term, is_suspended).await.is_err() {
            return;
        }
        // A meta leader that has withdrawn its grants waits to hear of that.
        if is_suspended || term.node.lease().is_valid() {
            select(db.backend.pause(RENEW_INTERVAL), pin!(term.renew_now.notified())).await;
        }
    }
}

/// Ends the epoch of a gateway that cannot apply, and returns whether it has. While the meta leader grants nothing, the epoch goes on:
/// all nodes may be stalled together, and then nobody could take over.
pub(super) fn give_up(db: &TxnDb, why: &str) -> bool {
    let epoch = db.peers.own_epoch().ok().filter(|epoch| epoch.term().node.lease().is_valid());
    let epoch = epoch.filter(|_| !db.participant.injected.has(Bug::SickGatewayRenews));
    if let Some(epoch) = epoch {
        tracing::warn!("this node gives up its sessions and ranges: {why}");
        epoch.end();
    }
    epoch.is_some()
}

fn oldest_snapshot(db: &TxnDb) -> Ts {
    // First: a snapshot that is taken after the look at the pins is not older.
    let snapshot = db.snapshot_ts();
    db.pins.oldest().into_iter().chain(db.btree_gc.oldest_view()).fold(snapshot, Ts::min)
}

async fn renew(db: &TxnDb, epoch: &OwnEpoch, term: &GatewayTerm, is_suspended: bool) -> Result<()> {
    db.peers.stale.expire(term.node.env().mono());
    let oldest = oldest_snapshot(db);
    let covered = db.participant.covered.take(|_| true).into_iter();
    let garbage =
        covered.map(|(index, of)| Garbage { index: index.into(), bytes: of.bytes, deletes: of.deletes });
    let waiting = u32::try_from(db.participant.locks.waiting()).unwrap_or(u32::MAX);
    let renew = Renew {
        oldest_snapshot: oldest.0,
        waiting,
        garbage: garbage.collect(),
        unreachable: links::unreachable(db),
        is_suspended,
    };
    let sent = Moment::now(&**term.node.env());
    let renewed: Renewed = term.meta_leader.call(Kind::Renew(renew)).await?;
    db.observe(Ts(renewed.snapshot));
    db.raise_safe_points(renewed.safe_points.unwrap_or_default());
    let unavailable = RangeSet::from_iter(renewed.unavailable_ranges.into_iter().map(RangeId));
    db.peers.unavailable.send_if_modified(|known| std::mem::replace(known, unavailable) != *known);
    epoch.renew(term, sent, Duration::from_micros(renewed.granted_micros));
    db.close_gaps().await
}
