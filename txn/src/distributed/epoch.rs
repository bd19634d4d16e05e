//! The meta leader's side of epochs. An epoch lasts as long as its channel, unless the term ends first (`resumption`).
//!
//! A gateway answers clients only for the time that its last renewal has granted. So when the channel closes, the meta leader
//! waits that time out, and stores that it cannot resume: then the epoch has *expired*, and its locks go.
//! It has *ended* when its ranges are led here again,
//! and its commits are decided as far as their ranges are available (`recovery`).

use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Join, Joined, Leave, Ping, Renew, Renewed, SafePoints};
use cluster::rpc::{Channel, Service};
use futures::future::{BoxFuture, join_all, select};
use futures::{FutureExt, pin_mut};
use parking_lot::Mutex;
use storage::Ts;
use tokio::sync::Notify;

use super::large::{self, StandIns};
use super::peer::Peer;
use super::recovery::{Progress, Recovery};
use super::service::LeaderService;
use super::{PROTOCOL, assign, deadlock, locks, resumption, transfer};
use crate::backend::QUEUE_PAUSE;
use crate::gc::Covered;
use crate::injected::Bug;
use crate::{Error, Result, TxnDb};

/// How often a gateway renews its epoch, and the meta leader looks at all of them.
pub(super) const RENEW_INTERVAL: Duration = Duration::from_millis(100);
/// An epoch is closed after so many intervals without a renewal: 2 s at the default election timeout. They are counted, so that a stall of the meta leader's own
/// does not end any.
const MAX_MISSED_RENEWALS: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Live,
    Expired,
    Ended,
}

/// One gateway, from its join on.
pub(super) struct Epoch {
    pub(super) peer: Peer,
    pub(super) stand_ins: StandIns,
    state: Mutex<EpochState>,
    phase: Mutex<Phase>,
    /// A `watch` would wake the recalls of one task in a random order, which no seed of the simulator can replay.
    advanced: Notify,
}

#[derive(Default)]
struct EpochState {
    /// By this node's monotonic clock.
    granted_until: Duration,
    missed_renewals: u32,
    /// The oldest snapshots of the last two renewals: one may have been on its way while an older snapshot was sealed.
    oldest_snapshots: [Ts; 2],
    waiting: u32,
    is_leaving: bool,
    /// The gateway has ended it for good, or has failed to join.
    has_left: bool,
    /// Its ranges are being recalled, because it is unfit to lead them.
    is_recalling: bool,
}

impl Epoch {
    pub(super) fn new(number: u32, channel: Arc<Channel>, oldest_snapshot: Ts) -> Arc<Epoch> {
        Arc::new(Epoch {
            peer: Peer { epoch: number, channel },
            stand_ins: StandIns::default(),
            state: Mutex::new(EpochState { oldest_snapshots: [oldest_snapshot; 2], ..EpochState::default() }),
            phase: Mutex::new(Phase::Live),
            advanced: Notify::new(),
        })
    }

    pub(super) fn renew(self: &Arc<Self>, db: &Arc<TxnDb>, renew: Renew) -> Result<Renewed> {
        for epoch in renew.unreachable.iter().filter_map(|epoch| db.epoch_of(*epoch)) {
            epoch.recall_ranges(db.clone(), "another gateway cannot reach it");
        }
        if self.has_full_disk(db) && db.peers.routing.table().routes_to(self.peer.epoch) {
            self.clone().recall_ranges(db.clone(), "its disk is full");
        }
        let unavailable_ranges = db.unavailable_ranges().into_iter().map(|range| range.0).collect();
        let (node, mut state) = (db.peers.leader_node()?, self.state.lock());
        if self.peer.channel.is_closed() {
            return Err(Error::LeadershipLost);
        }
        if renew.is_suspended {
            state.granted_until = Duration::ZERO;
        }
        let granted =
            if db.peers.withholds_grants.load(SeqCst) { Duration::ZERO } else { node.lease().grant() };
        state.granted_until = state.granted_until.max(node.mono() + granted);
        state.oldest_snapshots = [Ts(renew.oldest_snapshot), state.oldest_snapshots[0]];
        (state.missed_renewals, state.waiting) = (0, renew.waiting);
        for garbage in renew.garbage {
            let covered = Covered { bytes: garbage.bytes, deletes: garbage.deletes };
            db.participant.covered.add(garbage.index.into(), covered);
        }
        let granted_micros = u64::try_from(granted.as_micros()).unwrap_or(u64::MAX);
        Ok(Renewed {
            granted_micros,
            snapshot: db.snapshot_ts().0,
            safe_points: Some(safe_points(db)),
            unavailable_ranges,
        })
    }

    /// Its ranges would take no new rows. It can run sessions for as long as its reserve lets it apply.
    fn has_full_disk(&self, db: &TxnDb) -> bool {
        let followers = db.backend.leader().map(|leader| leader.followers());
        followers.is_some_and(|all| all.get(&self.peer.channel.peer()).is_some_and(|it| it.has_full_disk))
    }

    fn recall_ranges(self: Arc<Self>, db: Arc<TxnDb>, why: &str) {
        if std::mem::replace(&mut self.state.lock().is_recalling, true) {
            return;
        }
        tracing::info!(node = self.peer.channel.peer().0, "recalling the ranges of a gateway: {why}");
        self.peer.channel.clone().spawn(async move {
            // It fails only when the lease ends.
            drop(transfer::recall_from(&db, self.peer.epoch).await);
            self.state.lock().is_recalling = false;
        });
    }

    /// The gateway has given up its grant: there is nothing to wait out.
    pub(super) fn leave(&self, leave: Leave) {
        let mut state = self.state.lock();
        self.peer.channel.close();
        (state.granted_until, state.has_left) = (Duration::ZERO, leave.is_final);
    }

    /// Holds garbage collection back until the gateway's renewals do.
    pub(super) fn pin(&self, ts: Ts) {
        self.state.lock().oldest_snapshots.iter_mut().for_each(|oldest| *oldest = ts.min(*oldest));
    }

    pub(super) fn waiting(&self) -> u32 {
        self.state.lock().waiting
    }

    pub(super) fn begin_leaving(&self) {
        self.state.lock().is_leaving = true;
    }

    pub(super) fn takes_ranges(&self) -> bool {
        !self.state.lock().is_leaving && !self.peer.channel.is_closed()
    }

    fn is_live(&self) -> bool {
        *self.phase.lock() == Phase::Live
    }

    pub(super) async fn reaches(&self, phase: Phase) {
        loop {
            let advanced = self.advanced.notified();
            if *self.phase.lock() >= phase {
                return;
            }
            advanced.await;
        }
    }

    fn advance(&self, phase: Phase) {
        let before = std::mem::replace(&mut *self.phase.lock(), phase);
        assert!(before < phase, "an epoch expires once, and ends after that");
        assert!(self.peer.channel.is_closed(), "an epoch that has lost its locks takes no more requests");
        self.advanced.notify_waiters();
    }

    fn miss_renewal(&self) {
        let mut state = self.state.lock();
        state.missed_renewals += 1;
        if state.missed_renewals == MAX_MISSED_RENEWALS {
            tracing::warn!(node = self.peer.channel.peer().0, "a gateway has not renewed its epoch");
            self.peer.channel.close();
        }
    }
}

pub(super) fn safe_points(db: &TxnDb) -> SafePoints {
    SafePoints { lsm: db.gc_safe_point().0, btree: db.btree_safe_point().0 }
}

pub(super) async fn join(
    db: &Arc<TxnDb>,
    channel: Arc<Channel>,
    request: Join,
    joined: &OnceLock<Arc<Epoch>>,
) -> Result<Joined> {
    if request.protocol != PROTOCOL {
        let reason = format!(
            "the meta leader has version {PROTOCOL} of the transaction protocol, not {}",
            request.protocol
        );
        return Err(Error::Cluster(reason.into()));
    }
    let floor = db.backend.next_ts()?;
    let epoch = Epoch::new(db.peers.stored_epochs.add(channel.peer()), channel, floor);
    let response = begin(db, joined.get_or_init(|| epoch.clone()).clone(), floor);
    // A gateway that never learns its number cannot resume, so nobody need wait for that.
    resumption::store(db).await.map(|()| response).inspect_err(|_| epoch.state.lock().has_left = true)
}

/// Of a new epoch, or one that resumes. Its commits in this term lie above `floor`.
pub(super) fn begin(db: &Arc<TxnDb>, epoch: Arc<Epoch>, floor: Ts) -> Joined {
    let Peer { epoch: number, channel } = epoch.peer.clone();
    let (had_epochs, holds, assignments, large_transactions) = db.peers.routing.change(|table| {
        table.epochs.insert(number, epoch.clone());
        let had_epochs = std::mem::replace(&mut table.had_epochs, true);
        (had_epochs, locks::held_everywhere(db, number), assign::current(db, table), large::current(db))
    });
    tracing::info!(node = channel.peer().0, epoch = number, "a gateway has joined");
    channel.spawn(run(db.clone(), epoch, floor));
    if !had_epochs {
        channel.spawn(monitor(Arc::downgrade(db)));
        channel.spawn(deadlock::search(Arc::downgrade(db)));
    }
    Joined { epoch: number, floor: floor.0, holds, assignments, large_transactions }
}

/// Serves the requests of a gateway that has resumed, first those that have waited.
pub(super) fn serve_resumed(db: &Arc<TxnDb>, channel: &Arc<Channel>) {
    match db.epoch_on(channel) {
        Some(epoch) => channel
            .serve(Service::Txn, Arc::new(LeaderService { db: db.clone(), epoch: Arc::new(epoch.into()) })),
        None => channel.close(),
    }
}

/// From an epoch's beginning to its end.
async fn run(db: Arc<TxnDb>, epoch: Arc<Epoch>, floor: Ts) {
    let Ok(node) = db.peers.leader_node() else { return };
    let Peer { epoch: number, channel } = &epoch.peer;
    let (closed, lease_ended) = (channel.closed(), node.lease().ended());
    pin_mut!(closed, lease_ended);
    let mut over = select(closed, lease_ended);
    while let futures::future::Either::Right(_) =
        select(&mut over, db.backend.pause(node.scale(RENEW_INTERVAL))).await
    {
        epoch.miss_renewal();
    }
    channel.close();
    channel.closed().await;
    let has_left = epoch.state.lock().has_left;
    resumption::remove(&db, *number, has_left).await;
    // The epoch may resume then, so no other gateway may hear of its end.
    if db.backend.is_over() {
        db.gateways().iter().for_each(|(_, channel)| channel.close());
    }
    let granted_until = epoch.state.lock().granted_until;
    if !db.participant.injected.has(Bug::EpochNotWaitedOut) {
        db.backend.pause(granted_until.saturating_sub(node.mono())).await;
    }
    epoch.stand_ins.clear();
    let [newer, older] = epoch.state.lock().oldest_snapshots;
    let pin = db.pins.pin(newer.min(older));
    let mut recovery = db.peers.routing.change(|table| Recovery::begin(&db, table, *number, floor, pin));
    epoch.advance(Phase::Expired);
    let (recalled, progress) =
        futures::join!(transfer::give_back(&db, &epoch), recovery.run_until(&db, Progress::Stuck));
    if let Err(error) = recalled {
        tracing::debug!(%error, "the ranges of an ended epoch are left to the next meta leader");
    }
    db.peers.routing.change(|table| {
        table.epochs.remove(number);
        if table.epochs.is_empty() {
            node.lease().forget_grants();
        }
    });
    epoch.advance(Phase::Ended);
    tracing::info!(node = channel.peer().0, epoch = number, "a gateway has left");
    if progress != Progress::Done {
        recovery.run_until(&db, Progress::Done).await;
    }
}

/// At the meta leader: has every gateway answer a request. If an epoch expires instead, the others are asked again: they have fenced
/// it then, and take no further word from it.
pub(super) async fn ask_all(db: &TxnDb, request: impl Fn() -> Kind) -> Result<()> {
    let is_lost = |answer: &Result<()>| matches!(answer, Err(Error::Disconnected | Error::LeadershipLost));
    let ask = |epoch: Arc<Epoch>| {
        let reply = epoch.peer.call::<()>(request());
        async move {
            let answer = reply.await;
            if is_lost(&answer) {
                epoch.reaches(Phase::Expired).await;
            }
            answer
        }
    };
    loop {
        let live = db.epochs().into_iter().filter(|epoch| epoch.is_live());
        let asked = Vec::from_iter(live.map(&ask));
        let answers = join_all(asked).await;
        if !answers.iter().any(is_lost) {
            return answers.into_iter().collect();
        }
    }
}

/// Gathers the unavailable ranges, for as long as the lease lasts.
async fn monitor(db: Weak<TxnDb>) {
    while let Some(pause) = db.upgrade().map(|db| db.backend.pause(RENEW_INTERVAL)) {
        pause.await;
        let Some(db) = db.upgrade().filter(|db| !db.backend.is_over()) else { return };
        // It fails only when the lease ends.
        drop(transfer::gather_unavailable(&db).await);
    }
}

impl TxnDb {
    /// At the meta leader: lets the other end of a channel join as a gateway, unless it has resumed.
    pub fn serve_gateway(self: &Arc<Self>, channel: &Arc<Channel>) {
        if self.epoch_on(channel).is_none() {
            channel.serve(Service::Txn, Arc::new(LeaderService { db: self.clone(), epoch: Arc::default() }));
        }
    }

    /// At the meta leader: runs the handover of its lease while no gateway relies on a grant, which the successor would have to wait
    /// out. If the lease stays, the gateways go on afterwards.
    pub async fn without_grants<T>(&self, hand_over: impl Future<Output = T>) -> T {
        let Ok(node) = self.peers.leader_node() else { return hand_over.await };
        self.peers.withholds_grants.store(true, SeqCst);
        self.peers.routing.table().gateways().for_each(|peer| peer.notify(Kind::RenewNow(Ping {})));
        while self.epochs().iter().any(|epoch| epoch.state.lock().granted_until > node.mono()) {
            self.backend.pause(QUEUE_PAUSE).await;
        }
        node.lease().forget_grants();
        let outcome = hand_over.await;
        self.peers.withholds_grants.store(false, SeqCst);
        outcome
    }

    /// Numbers the gateways of a cluster from 1 on. Zero at the meta leader.
    pub fn epoch(&self) -> u32 {
        self.peers.epoch()
    }

    /// At the meta leader: the epochs whose channels are open.
    pub fn gateways(&self) -> Vec<(u32, Arc<Channel>)> {
        let table = self.peers.routing.table();
        let open = table.gateways().filter(|peer| !peer.channel.is_closed());
        open.map(|peer| (peer.epoch, peer.channel.clone())).collect()
    }

    /// At the meta leader: the epochs whose sessions may go on, also those that have closed their channels to resume elsewhere.
    /// `None`: the lease is over, and only the next meta leader can tell.
    pub fn live_epochs(&self) -> Option<Vec<(u32, Arc<Channel>)>> {
        let live = self.epochs().into_iter().filter(|epoch| epoch.is_live());
        let live = live.map(|epoch| (epoch.peer.epoch, epoch.peer.channel.clone())).collect();
        // In this order: after the lease, epochs expire here without their ends being stored.
        (!self.backend.is_over()).then_some(live)
    }

    /// At the meta leader: waits until an epoch is no longer among the `live_epochs`.
    pub async fn epoch_expired(&self, epoch: u32) {
        if let Some(epoch) = self.epoch_of(epoch) {
            epoch.reaches(Phase::Expired).await;
        }
    }

    /// At the meta leader: waits until nothing of an epoch can commit or answer a client any more.
    pub async fn epoch_ended(&self, epoch: u32) {
        if let Some(epoch) = self.epoch_of(epoch) {
            epoch.reaches(Phase::Ended).await;
        }
    }

    /// At the meta leader: sends a request to all gateways before it returns. The future ends when each has answered, or can
    /// answer no client any more.
    pub fn call_gateways(
        &self,
        service: Service,
        request: &impl prost::Message,
    ) -> BoxFuture<'static, Vec<(NodeId, Bytes)>> {
        let call = |epoch: Arc<Epoch>| {
            let call = epoch.peer.channel.call(service, request);
            async move {
                let response = call.await.ok();
                if response.is_none() {
                    epoch.reaches(Phase::Expired).await;
                }
                Some((epoch.peer.channel.peer(), response?))
            }
        };
        let calls = join_all(self.epochs().into_iter().map(call).collect::<Vec<_>>());
        calls.map(|responses| responses.into_iter().flatten().collect()).boxed()
    }

    /// At the meta leader: whether any epoch has yet to end.
    pub(crate) fn has_gateways(&self) -> bool {
        !self.peers.routing.table().epochs.is_empty()
    }

    pub(super) fn epochs(&self) -> Vec<Arc<Epoch>> {
        self.peers.routing.table().epochs.values().cloned().collect()
    }

    pub(super) fn epoch_of(&self, epoch: u32) -> Option<Arc<Epoch>> {
        self.peers.routing.table().epochs.get(&epoch).cloned()
    }

    /// At the meta leader: the epoch at the other end of a channel.
    pub fn epoch_number_on(&self, channel: &Arc<Channel>) -> Option<u32> {
        self.epoch_on(channel).map(|epoch| epoch.peer.epoch)
    }

    fn epoch_on(&self, channel: &Arc<Channel>) -> Option<Arc<Epoch>> {
        self.epochs().into_iter().find(|epoch| Arc::ptr_eq(&epoch.peer.channel, channel))
    }

    /// The oldest snapshot that a gateway may be reading.
    pub(crate) fn oldest_of_gateways(&self) -> Option<Ts> {
        self.epochs().iter().flat_map(|epoch| epoch.state.lock().oldest_snapshots).min()
    }
}
