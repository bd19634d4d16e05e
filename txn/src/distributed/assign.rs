//! Tells every node of a range's next leader, and has each restore there what its own sessions hold in the range.
//!
//! A node changes its routing table and sends `Restore` in one step, on the channel that its later requests take. So no unlock
//! overtakes its lock, and whatever was sent under an earlier assignment arrives first and is refused. The next leader serves only
//! when every epoch has restored or expired. Hence an owner never loses a lock or a latch, and no request needs a version.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Assign, Hold, Restore};
use cluster::{Descriptor, SpanSet};
use futures::future::{BoxFuture, join_all, try_join_all};
use futures::{FutureExt, TryFutureExt};
use storage::engine::RangeId;

use super::epoch::{Epoch, Phase};
use super::large::bulk_locks;
use super::peer::{Peer, Reply};
use super::routing::{Lead, RoutingTable};
use super::{links, locks, wire};
use crate::injected::Bug;
use crate::lock::TxnId;
use crate::lock::object::LockObject;
use crate::{Error, Result, TxnDb};

/// At the meta leader: has all gateways dial one that is about to get a range.
pub(super) async fn connect_all(db: &TxnDb, to: &Peer) -> Result<()> {
    let others = db.epochs().into_iter().filter(|epoch| epoch.peer.epoch != to.epoch);
    let asked = Vec::from_iter(others.map(|epoch| ask(epoch, Kind::Connect(to.address()))));
    join_all(asked).await.into_iter().collect()
}

/// At the meta leader, which has drained the range. After an error the range has to be recalled.
pub(super) async fn to_gateway(db: &TxnDb, range: &Descriptor, to: &Peer) -> Result<()> {
    let request = || Kind::Assign(message(range, Some(to)));
    let expected = to.call::<()>(request()).await;
    let restored = db.peers.routing.change(|table| {
        assert!(matches!(table.of_range(range.range), Lead::Draining), "locks leave only a drained range");
        let own = leave_to(db, table, range.range, &range.spans, to).boxed();
        let others = table.epochs.values().filter(|epoch| epoch.peer.epoch != to.epoch);
        Vec::from_iter(others.map(|epoch| ask(epoch.clone(), request())).chain([own]))
    });
    join_all(restored).await.into_iter().chain([expected]).collect()
}

/// At the meta leader, when the range's gateway has stopped serving it. A gateway that fails to restore loses its epoch.
pub(super) async fn to_meta_leader(db: &TxnDb, range: &Descriptor) {
    let restored = db.peers.routing.change(|table| {
        let before = table.leads.insert(range.range, Lead::Arriving);
        assert!(matches!(before, Some(Lead::At(_))), "locks come back only from a gateway that has had them");
        db.peers.latches.restore(db, 0, db.peers.commits.reassign(db, &range.spans));
        let restore = |epoch: &Arc<Epoch>| {
            let epoch = epoch.clone();
            epoch.peer.call::<()>(Kind::Assign(message(range, None))).or_else(|error| async move {
                epoch.peer.channel.close();
                epoch.reaches(Phase::Expired).await;
                Err(error)
            })
        };
        Vec::from_iter(table.epochs.values().map(restore))
    });
    join_all(restored).await;
}

/// Sends a request at once. It also succeeds when the epoch has expired.
pub(super) fn ask(epoch: Arc<Epoch>, request: Kind) -> BoxFuture<'static, Result<()>> {
    let reply = epoch.peer.call::<()>(request);
    Box::pin(async move {
        match reply.await {
            Err(Error::Disconnected) => epoch.reaches(Phase::Expired).map(Ok).await,
            outcome => outcome,
        }
    })
}

fn message(range: &Descriptor, leader: Option<&Peer>) -> Assign {
    Assign { range: range.range.0, spans: wire::put_spans(&range.spans), leader: leader.map(Peer::address) }
}

/// The assignments that a new gateway has to know.
pub(super) fn current(db: &TxnDb, table: &RoutingTable) -> Vec<Assign> {
    let assigned = table.leads.iter().filter_map(|(range, lead)| db.ranges().get(*range).zip(lead.peer()));
    assigned.map(|(range, leader)| message(&range, Some(leader))).collect()
}

/// At a new gateway, which holds nothing yet. It fails unless it reaches every leader.
pub(super) async fn learn(db: &Arc<TxnDb>, assignments: Vec<Assign>) -> Result<()> {
    let leaders = BTreeMap::from_iter(assignments.iter().filter_map(|it| it.leader).map(|it| (it.epoch, it)));
    try_join_all(leaders.into_values().map(|leader| links::dial(db, leader))).await?;
    db.peers.routing.change(|table| {
        for Assign { range, spans, leader } in assignments {
            let link =
                leader.and_then(|leader| db.peers.links.to(leader.epoch)).ok_or(Error::Disconnected)?;
            table.assign(RangeId(range), &wire::spans(spans), Lead::At(link));
        }
        Ok(())
    })
}

/// A gateway's half of `to_gateway` and `to_meta_leader`.
pub(super) async fn serve(db: &TxnDb, assign: Assign) -> Result<()> {
    let (range, spans) = (RangeId(assign.range), wire::spans(assign.spans));
    let leader = match assign.leader {
        None => db.peers.meta_leader(),
        Some(leader) if leader.epoch == db.peers.epoch() => {
            db.peers.routing.change(|table| table.assign(range, &spans, Lead::Arriving));
            return Ok(());
        }
        Some(leader) => db.peers.links.to(leader.epoch),
    };
    let leader = leader.ok_or(Error::Disconnected)?;
    db.peers.routing.change(|table| leave_to(db, table, range, &spans, &leader)).await
}

/// Routes a range to another node, restores there what this node's sessions hold, and forgets what it kept as the leader.
fn leave_to(
    db: &TxnDb,
    table: &mut RoutingTable,
    range: RangeId,
    spans: &SpanSet,
    leader: &Peer,
) -> Reply<()> {
    table.assign(range, spans, Lead::At(leader.clone()));
    let (own, restores) = (db.peers.epoch(), !db.participant.injected.has(Bug::LocksStayBehind));
    let holds =
        locks::holds_where(db, |key, owner, _| restores && owner.epoch() == own && is_row(spans, key));
    // A range goes to a gateway only when no commit holds a latch in it.
    let commits = if leader.epoch == 0 { db.peers.commits.reassign(db, spans) } else { vec![] };
    // This grants waiting requests, which start again. So it comes behind the look at the locks.
    db.participant.locks.release_where(|key, owner| owner.epoch() != own && is_row(spans, key));
    db.peers.latches.release_where(db, |_, key| spans.contains(key));
    let bulk_locks = bulk_locks::held_in(db, spans);
    leader.call(Kind::Restore(Restore {
        range: range.0,
        spans: wire::put_spans(spans),
        holds,
        commits,
        bulk_locks,
    }))
}

/// At the next leader. The locks replace those of an attempt that has failed.
pub(super) fn restore(db: &TxnDb, from: u32, restore: Restore) -> Result<()> {
    let (table, spans) = (db.peers.routing.table(), wire::spans(restore.spans));
    if !matches!(table.of_range(RangeId(restore.range)), Lead::Arriving) {
        return Err(Error::NotLeader);
    }
    let is_own = |hold: &Hold| TxnId(hold.owner).epoch() == from && is_row(&spans, &hold.key);
    assert!(restore.holds.iter().all(is_own), "a node restores only its own locks of the range's rows");
    db.participant.locks.release_where(|key, owner| owner.epoch() == from && is_row(&spans, key));
    locks::install(db, restore.holds);
    bulk_locks::restore(db, restore.bulk_locks);
    db.peers.latches.restore(db, from, restore.commits);
    Ok(())
}

fn is_row(spans: &SpanSet, key: &[u8]) -> bool {
    LockObject::of_key(key).is_none() && !storage::key::is_unlogged(key) && spans.contains(key)
}
