//! Moves the leadership of a placed range from the meta leader to a gateway and back. Between two gateways it goes by way of the
//! meta leader.
//!
//! 1. The old leader stops serving, or its epoch expires. The meta leader first *drains*: it latches nothing new, and waits for the
//!    commits that hold latches. A gateway waits for no commit, since it may be cut off from their coordinators.
//! 2. Every node restores its locks and latches at the next leader (`assign`).
//! 3. The next leader wins the Raft group, applies all earlier entries, and serves.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use cluster::driver::Change;
use cluster::limits::UNAVAILABLE_TIMEOUT;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, CatchUp, Recall, Resolve};
use cluster::{Descriptor, NodeId, ProposeError};

use futures::future::{Either, select, try_join_all};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::RangeId;
use tokio::sync::Notify;

use super::epoch::{Epoch, Phase};
use super::peer::Peer;
use super::routing::Lead;
use super::{assign, recovery, wire};
use crate::detach::detach;
use crate::injected::Bug;
use crate::large::spill_area::Layout;
use crate::outage::OUTAGE_POLL;
use crate::{Error, MoveRefusal, Result, TxnDb, Uncancellable};

/// Each recall is an election, and a walk over the lock table. Too many at once could outlast the time that a reclaim is given,
/// which costs the lease.
pub(crate) const MAX_CONCURRENT_RECALLS: usize = 32;

/// How long a range takes no commits while it waits for those in progress. One may wait for a range that is unavailable.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// The same before a move, which is refused after that. A commit may wait for a sick range, or for a recall that is queued behind the move.
const MOVE_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// A gateway that has not given a range back after so long loses its epoch. One that notices why gives up sooner.
const SURRENDER_TIMEOUT: Duration = Duration::from_secs(10);

/// A gateway that needs longer to catch up in a range does not get it.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The moves that are under way, one a range.
#[derive(Default)]
pub(super) struct Moves {
    claimed: Mutex<BTreeSet<RangeId>>,
    released: Notify,

    /// How many calls of `with_ranges_drained` there are.
    drainers: AtomicUsize,
}

struct Claim<'m>(&'m Moves, RangeId);

impl Moves {
    pub(super) fn is_draining(&self) -> bool {
        self.drainers.load(SeqCst) > 0
    }

    fn try_claim(&self, range: RangeId) -> Option<Claim<'_>> {
        let is_free = self.claimed.lock().insert(range);
        is_free.then(|| Claim(self, range))
    }

    async fn claim(&self, range: RangeId) -> Claim<'_> {
        loop {
            let released = self.released.notified();
            if let Some(claim) = self.try_claim(range) {
                return claim;
            }
            released.await;
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.0.claimed.lock().remove(&self.1);
        self.0.released.notify_waiters();
    }
}

impl TxnDb {
    /// At the meta leader: makes `to` the leader of a range. A move that has begun ends even if the caller stops waiting.
    pub async fn move_leader(self: &Arc<Self>, range: RangeId, to: NodeId) -> Result<()> {
        let db = self.clone();
        Uncancellable::new(async move {
            let _claim = db.peers.moves.claim(range).await;
            let target = target(&db, range, to)?;
            let leader = db.peers.routing.of_range(range).peer().map(|peer| peer.epoch);
            if leader.is_some() && leader == target.as_ref().map(|epoch| epoch.peer.epoch) {
                return Ok(());
            }
            recall(&db, range).await?;
            // The meta leader saves a hop if it is the Raft leader too.
            let Some(target) = target else { return change_leader(&db, range, to).await };
            delegate(&db, range, &target).await
        })
        .await
    }

    /// At the meta leader: gives a placed range another Raft leader, unless it has a gateway or is on its way to one.
    pub(crate) async fn move_raft_leader(&self, range: RangeId, to: NodeId) -> Result<()> {
        let claim = self.peers.moves.try_claim(range);
        match claim.is_some() && self.peers.routing.of_range(range).is_here() {
            true => change_leader(self, range, to).await,
            false => Ok(()),
        }
    }

    /// At the meta leader: the ranges that other nodes lead.
    pub fn leaders(&self) -> BTreeMap<RangeId, NodeId> {
        let table = self.peers.routing.table();
        table.leads.iter().filter_map(|(range, lead)| Some((*range, lead.peer()?.channel.peer()))).collect()
    }

    /// At the meta leader: brings ranges here, where they stay until `work` has ended. Neither can be cancelled.
    pub(crate) async fn with_ranges_here<T: Send + 'static>(
        self: &Arc<Self>,
        ranges: BTreeSet<RangeId>,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        if self.peers.is_gateway() {
            return Err(Error::NotLeader);
        }
        let db = self.clone();
        Uncancellable::new(async move {
            // In ascending order, so that two callers cannot wait for each other.
            let mut claims = vec![];
            for range in ranges {
                claims.push(db.peers.moves.claim(range).await);
                recall(&db, range).await?;
            }
            work.await
        })
        .await
    }

    /// As `with_ranges_here`, and no commit is in progress in them meanwhile. `false`: some commit has not ended in time.
    pub(crate) async fn with_ranges_drained(
        self: &Arc<Self>,
        ranges: BTreeSet<RangeId>,
        work: impl Future<Output = Result<bool>> + Send + 'static,
    ) -> Result<bool> {
        let (db, drained) = (self.clone(), ranges.clone());
        self.with_ranges_here(ranges, async move {
            db.peers.moves.drainers.fetch_add(1, SeqCst);
            let drains = try_join_all(drained.iter().map(|range| drain(&db, *range)));
            let is_drained =
                matches!(select(drains, db.backend.pause(DRAIN_TIMEOUT)).await, Either::Left((Ok(_), _)));
            db.resolver.hurry();
            db.peers.routing.table().gateways().for_each(|peer| peer.notify(Kind::Resolve(Resolve {})));
            let result = if is_drained { work.await } else { Ok(false) };
            drained.iter().for_each(|range| end_drain(&db, *range));
            db.peers.moves.drainers.fetch_sub(1, SeqCst);
            if !is_drained {
                // A range that is closed fails at once, and the caller may ask again at once.
                db.await_leader().await?;
            }
            result
        })
        .await
    }

    /// At the meta leader: brings all ranges here.
    pub async fn recall_all(self: &Arc<Self>) -> Result<()> {
        recall_where(self, |_, _| true).await
    }
}

/// The epoch that a range may go to; `None`: it is to be led here.
fn target(db: &TxnDb, range: RangeId, to: NodeId) -> Result<Option<Arc<Epoch>>> {
    let refuse = |reason| Err(Error::CannotMove { reason });
    let Ok(node) = db.peers.leader_node() else { return refuse(MoveRefusal::NotMetaLeader) };
    let epoch = db.epochs().into_iter().find(|epoch| epoch.peer.channel.peer() == to && epoch.takes_ranges());
    let Some(known) = db.backend.ranges().get(range) else { return refuse(MoveRefusal::NoSuchRange) };
    match epoch {
        _ if to == node.id() => Ok(None),
        _ if known.stays_global() => refuse(MoveRefusal::SystemRange),
        None => refuse(MoveRefusal::NotGateway),
        _ if !known.is_placed() => refuse(MoveRefusal::NotPlaced),
        _ if db.unrestored.check_spans(&known.spans).is_err() => refuse(MoveRefusal::Unavailable),
        _ if !node.can_lead(to, &known) => refuse(MoveRefusal::UnhealthyNode),
        _ if db.participant.large.all().iter().any(|large| large.layout == Layout::Global) => {
            refuse(MoveRefusal::GlobalSpillArea)
        }
        epoch => Ok(epoch),
    }
}

/// Brings back all ranges of an epoch, which gets no others.
pub(super) async fn give_back(db: &Arc<TxnDb>, epoch: &Epoch) -> Result<()> {
    epoch.begin_leaving();
    recall_from(db, epoch.peer.epoch).await
}

pub(super) async fn recall_from(db: &Arc<TxnDb>, epoch: u32) -> Result<()> {
    recall_where(db, move |_, leader| leader == epoch).await
}

/// Statements on an unavailable range fail at the meta leader, but would wait at a gateway.
pub(super) async fn gather_unavailable(db: &Arc<TxnDb>) -> Result<()> {
    let unavailable = Arc::new(db.unavailable_ranges());
    if unavailable.iter().all(|range| db.peers.routing.of_range(*range).peer().is_none()) {
        return Ok(());
    }
    recall_where(db, move |range, _| unavailable.contains(&range)).await
}

/// Recalls some ranges of some epochs, also those that are on their way there.
async fn recall_where(
    db: &Arc<TxnDb>,
    of: impl Fn(RangeId, u32) -> bool + Clone + Send + Sync + 'static,
) -> Result<()> {
    let is_wanted = move |range: RangeId, lead: &Lead| lead.peer().is_some_and(|peer| of(range, peer.epoch));
    let mut ranges = db.peers.moves.claimed.lock().clone();
    ranges.extend(
        db.peers.routing.table().leads.iter().filter(|(id, lead)| is_wanted(**id, lead)).map(|(id, _)| *id),
    );
    let recall_one = |range| {
        let (db, is_wanted) = (db.clone(), is_wanted.clone());
        Uncancellable::new(async move {
            let _claim = db.peers.moves.claim(range).await;
            if is_wanted(range, &db.peers.routing.of_range(range)) {
                recall(&db, range).await
            } else {
                Ok(())
            }
        })
    };
    futures::stream::iter(ranges).map(recall_one).buffer_unordered(MAX_CONCURRENT_RECALLS).try_collect().await
}

/// The range is claimed, and led here.
async fn delegate(db: &Arc<TxnDb>, range: RangeId, to: &Epoch) -> Result<()> {
    assert!(db.peers.moves.claimed.lock().contains(&range), "a range has one move at a time");
    let (node, peer) = (db.peers.leader_node()?, &to.peer);
    if assign::connect_all(db, peer).await.is_err() {
        return Err(Error::CannotMove { reason: MoveRefusal::Unreachable });
    }
    // A range that has just been split off may have no leader yet.
    let after = node.reclaim(range).await.map_err(loop_error)?.index;
    // A commit in an unavailable range would never drain.
    if after == u64::MAX || db.peers.member()?.apply_state(range).is_none() {
        return Err(Error::CannotMove { reason: MoveRefusal::Unavailable });
    }
    // Before commits pause.
    let timeout = db.backend.pause(node.scale(CATCH_UP_TIMEOUT));
    if !matches!(select(pin!(await_replica(db, range, peer)), timeout).await, Either::Left((Ok(()), _))) {
        return Err(Error::CannotMove { reason: MoveRefusal::UnhealthyNode });
    }
    let timeout = db.backend.pause(node.scale(MOVE_DRAIN_TIMEOUT));
    if !matches!(select(pin!(drain(db, range)), timeout).await, Either::Left((Ok(()), _))) {
        end_drain(db, range);
        return Err(Error::CannotMove { reason: MoveRefusal::Unavailable });
    }
    super::read_lease::recall_for_range(db, range).await;
    let delegated = async {
        let known = descriptor(db, range);
        assign::to_gateway(db, &known, peer).await?;
        let lead =
            proto::Lead { range: range.0, version: known.version, after, snapshot: db.snapshot_ts().0 };
        let accepted = peer.call::<()>(Kind::Lead(lead));
        node.delegate(range, peer.channel.peer()).await.map_err(loop_error)?;
        accepted.await
    };
    if let Err(error) = delegated.await {
        tracing::warn!(%error, range = range.0, node = peer.channel.peer().0, "a gateway did not take a range");
        recall(db, range).await?;
        return Err(Error::CannotMove { reason: MoveRefusal::NotTaken });
    }
    db.participant.metrics.leader_transfers.add(1);
    Ok(())
}

/// Until a gateway has caught up in its replica of a range. It may not even have applied the range's birth.
async fn await_replica(db: &TxnDb, range: RangeId, gateway: &Peer) -> Result<()> {
    loop {
        let spans = descriptor(db, range).spans.first().map(wire::put_span).into_iter().collect();
        match gateway.call(Kind::CatchUp(CatchUp { spans, needs_replica: true })).await {
            Err(Error::NotLeader) => db.backend.pause(OUTAGE_POLL).await,
            outcome => return outcome,
        }
    }
}

/// The range is claimed. If it is unavailable, it may open only after this has returned.
async fn recall(db: &Arc<TxnDb>, range: RangeId) -> Result<()> {
    assert!(db.peers.moves.claimed.lock().contains(&range), "a range has one move at a time");
    let Lead::At(peer) = db.peers.routing.of_range(range) else { return Ok(()) };
    let (node, known) = (db.peers.leader_node()?, descriptor(db, range));
    let reply = pin!(peer.call::<()>(Kind::Recall(Recall { range: range.0 })));
    let is_overdue = Box::pin(cannot_drain(db, range, node.scale(SURRENDER_TIMEOUT)));
    let is_surrendered = matches!(select(reply, is_overdue).await, Either::Left((Ok(()), _)));
    if !is_surrendered {
        peer.channel.close();
        if let Some(epoch) = db.epoch_of(peer.epoch) {
            epoch.reaches(Phase::Expired).await;
        }
    }
    let (reclaimed, ()) = futures::join!(node.reclaim(range), assign::to_meta_leader(db, &known));
    reclaimed.map_err(loop_error)?;
    // Until now, parts may have been applied that the gateway has not relayed.
    if !is_surrendered {
        db.participant.taps.missed(db.backend.next_ts()?);
    }
    db.participant.metrics.leader_transfers.add(1);
    let until = node.mono() + node.scale(UNAVAILABLE_TIMEOUT);
    while let Err(error) = open(db, &known).await {
        if db.backend.is_over() {
            return Err(Error::LeadershipLost);
        }
        if until <= node.mono() || db.unavailable_ranges().contains(&range) {
            tracing::warn!(%error, range = range.0, "a recalled range stays closed until it can be read");
            db.peers.unavailable.send_modify(|ranges| _ = ranges.insert(range));
            detach(open_later(db.clone(), known));
            break;
        }
        db.backend.pause(OUTAGE_POLL).await;
    }
    Ok(())
}

async fn open_later(db: Arc<TxnDb>, known: Arc<Descriptor>) {
    while !db.backend.is_over() && open(&db, &known).await.is_err() {
        db.pause_for(&[known.range].into()).await;
    }
    db.peers.unavailable.send_modify(|ranges| _ = ranges.remove(&known.range));
}

/// Serves a range that has been reclaimed.
async fn open(db: &Arc<TxnDb>, known: &Descriptor) -> Result<()> {
    recovery::latch_orphans(db, known.range).await?;
    if !known.spans.iter().all(|span| db.ranges().is_span_local(span)) {
        db.participant.on_gap(&known.spans);
    }
    // This node's snapshot has to be fresh for the range from here on, although it may not have heard of the gateway's commits.
    db.observe(db.backend.next_ts()?);
    db.peers.routing.change(|table| table.leads.remove(&known.range));
    Ok(())
}

/// Returns after the timeout, or when a range is unavailable and its gateway has had the time to give it back. A commit of that gateway
/// then waits for the range, and only the end of its epoch ends it.
async fn cannot_drain(db: &TxnDb, range: RangeId, timeout: Duration) {
    if db.unless_unavailable(&|ranges| ranges.get(&range).copied(), db.backend.pause(timeout)).await.is_err()
    {
        db.backend.pause(DRAIN_TIMEOUT).await;
    }
}

/// The range is claimed, and has no gateway. Nothing happens unless the node is a voter and takes it.
async fn change_leader(db: &TxnDb, range: RangeId, to: NodeId) -> Result<()> {
    let known = db.ranges().get(range).filter(|known| known.is_placed());
    match db.backend.leader().zip(known) {
        Some((leader, known)) if known.voters().contains(&to) => {
            match leader.change(&known, Change::Leader(to)).await {
                Err(ProposeError::LeadershipLost) => Err(Error::LeadershipLost),
                _ => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

/// A gateway's half of `delegate`.
pub(super) async fn accept(db: &TxnDb, lead: proto::Lead) -> Result<()> {
    let range = RangeId(lead.range);
    db.observe(Ts(lead.snapshot));
    db.peers.own_epoch()?.term().node.accept(range, lead.version, lead.after).await.map_err(loop_error)?;
    db.peers.routing.change(|table| table.leads.insert(range, Lead::Here));
    Ok(())
}

/// A gateway's half of `recall`.
pub(super) async fn surrender(db: &TxnDb, recall: Recall) -> Result<()> {
    let range = RangeId(recall.range);
    db.peers.routing.change(|table| {
        if table.of_range(range).is_here() {
            table.leads.insert(range, Lead::Leaving);
        }
    });
    db.peers.own_epoch()?.term().node.give_back(range).await.map(drop).map_err(loop_error)
}

/// Step 1. A commit latches and then looks at the routing table, so one of the two sees the other.
async fn drain(db: &TxnDb, range: RangeId) -> Result<()> {
    if !db.peers.routing.of_range(range).is_here() {
        return Err(crate::outage::unavailable(range));
    }
    db.peers.routing.change(|table| table.leads.insert(range, Lead::Draining));
    if db.participant.injected.has(Bug::MovesWithoutDraining) {
        return Ok(());
    }
    for commit in db.participant.inflight.slots_where(|key| db.is_in(range, key)) {
        db.await_release(&commit, &|| !commit.is_done(), &|key| db.is_in(range, key)).await?;
    }
    Ok(())
}

fn end_drain(db: &TxnDb, range: RangeId) {
    db.peers.routing.change(|table| {
        if matches!(table.of_range(range), Lead::Draining) {
            table.leads.remove(&range);
        }
    });
}

/// At the meta leader. Its spans do not change while the range is claimed.
fn descriptor(db: &TxnDb, range: RangeId) -> Arc<Descriptor> {
    db.backend.ranges().get(range).expect("only a range that exists is moved")
}

fn loop_error(error: ProposeError) -> Error {
    match error {
        ProposeError::LeadershipLost | ProposeError::Unknown => Error::LeadershipLost,
        other => Error::Cluster(Box::new(other)),
    }
}
