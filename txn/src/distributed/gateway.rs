//! A gateway's side of its epoch: it joins, renews, and leaves. The epoch and the channel end together.

use std::sync::Arc;
use std::time::Duration;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Garbage, GiveBack, Join, Joined, Leave, Renew, Renewed, SafePoints};
use cluster::rpc::{Channel, Service};
use futures::future::select;
use futures::pin_mut;
use storage::Ts;
use storage::engine::RangeId;

use super::epoch::RENEW_INTERVAL;
use super::peer::Peer;
use super::service::GatewayService;
use super::{Dial, GatewayNode, PROTOCOL, Role, assign, large, links, locks};
use crate::large::resolve;
use crate::outage::RangeSet;
use crate::{Limits, Participant, Result, TxnDb};

/// How long a gateway waits for the meta leader to hear that it has left.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(200);

impl TxnDb {
    /// The transactions of one epoch. They become the node's handler, and end when the channel closes or the epoch's lease ends.
    pub async fn join(
        node: cluster::Gateway,
        channel: Arc<Channel>,
        dial: Dial,
        limits: Limits,
    ) -> Result<Arc<TxnDb>> {
        let participant = Participant::new(&limits);
        // The participant hears of every batch from here on, and the floor lies above all that it has missed.
        node.set_handler(participant.clone());
        let node = Arc::new(node);
        let meta_leader = Peer { epoch: 0, channel: channel.clone() };
        let Joined { epoch, floor, holds, assignments, large_transactions } =
            meta_leader.call(Kind::Join(Join { protocol: PROTOCOL })).await?;
        participant.on_lease_gained(Ts(floor));
        let role = Role::Gateway { node: node.clone(), epoch, meta_leader: meta_leader.clone(), dial };
        let db = TxnDb::unrecovered(node.clone(), role, participant, limits);
        locks::install(&db, holds);
        large_transactions.into_iter().for_each(|state| large::receive(&db, state));
        assign::learn(&db, assignments).await?;
        channel.serve(Service::Txn, Arc::new(GatewayService(db.clone())));
        let renewed = renew(&db, &*node, &meta_leader).await;
        channel.spawn(run(db.clone(), node, meta_leader));
        renewed.map(|()| db)
    }

    /// At a gateway whose sessions have gone: gives its ranges back and ends the epoch, so that nobody waits for it to expire.
    pub async fn leave(&self) {
        let Role::Gateway { node, meta_leader, .. } = &self.peers.role else { return };
        // If this fails, the meta leader takes the ranges.
        let _ = meta_leader.call::<()>(Kind::GiveBack(GiveBack {})).await;
        node.end();
        meta_leader.channel.closed().await;
    }

    /// The channel of a gateway.
    pub fn meta_leader(&self) -> Option<&Arc<Channel>> {
        self.peers.meta_leader().map(|peer| &peer.channel)
    }

    pub(super) fn raise_safe_points(&self, safe_points: SafePoints) {
        self.participant.raise_gc_floor(Ts(safe_points.lsm));
        self.btree_gc.raise_floor(Ts(safe_points.btree));
    }
}

async fn run(db: Arc<TxnDb>, node: Arc<dyn GatewayNode>, meta_leader: Peer) {
    let renewals = async {
        loop {
            db.backend.pause(RENEW_INTERVAL).await;
            if renew(&db, &*node, &meta_leader).await.is_err() {
                break;
            }
        }
    };
    let (ended, closed) = (node.lease().ended(), meta_leader.channel.closed());
    pin_mut!(renewals, ended, closed);
    select(renewals, select(ended, closed)).await;
    // The epoch ends before the latches go: they hide parts of commits that are not decided.
    node.end();
    db.peers.latches.release_where(&db, |_, _| true);
    db.participant.large.all().iter().for_each(|large| resolve::forget(&db, large));
    select(meta_leader.call::<()>(Kind::Leave(Leave {})), db.backend.pause(LEAVE_TIMEOUT)).await;
    meta_leader.channel.close();
}

async fn renew(db: &TxnDb, node: &dyn GatewayNode, meta_leader: &Peer) -> Result<()> {
    db.peers.stale.expire(node.mono());
    // First: a snapshot that is taken after the look at the pins is not older.
    let snapshot = db.snapshot_ts();
    let oldest = db.pins.oldest().into_iter().chain(db.btree_gc.oldest_view()).fold(snapshot, Ts::min);
    let covered = db.participant.covered.take(|_| true).into_iter();
    let garbage =
        covered.map(|(index, of)| Garbage { index: index.into(), bytes: of.bytes, deletes: of.deletes });
    let waiting = u32::try_from(db.participant.locks.waiting()).unwrap_or(u32::MAX);
    let renew = Renew {
        oldest_snapshot: oldest.0,
        waiting,
        garbage: garbage.collect(),
        unreachable: links::unreachable(db),
    };
    let sent = node.mono();
    let renewed: Renewed = meta_leader.call(Kind::Renew(renew)).await?;
    db.observe(Ts(renewed.snapshot));
    db.raise_safe_points(renewed.safe_points.unwrap_or_default());
    let unavailable = RangeSet::from_iter(renewed.unavailable_ranges.into_iter().map(RangeId));
    db.peers.unavailable.send_if_modified(|known| std::mem::replace(known, unavailable) != *known);
    node.renew(sent, Duration::from_micros(renewed.granted_micros));
    db.close_gaps().await
}
