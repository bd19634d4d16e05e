//! Heartbeats and lease acknowledgements: they make a lease valid, and let followers detect that their leader is gone.
//!
//! The leader of the meta group sends a heartbeat to every node. A node that acknowledges it does not vote in the meta group,
//! not even for itself, for its election timeout (`timeouts`) after receiving it. The leader counts each lease acknowledgement from when it sent the
//! heartbeat, and for a shorter time: clocks may differ in rate by an eighth. Only durations count, and never the difference of two nodes' clocks.
//!
//! Why two leases are never valid at once: a new leader needs the votes of a majority, which shares a node with the one that
//! the old lease counts. That node votes only when its lease acknowledgement has expired, or was released by a leader that had
//! ended its lease before. After a restart it waits out the lease acknowledgement that it may have given. Having voted it
//! acknowledges no lease of an older term. Gateways rely on the same acknowledgements, so a leader releases them, and votes
//! itself, only when its grants have expired.
//!
//! This machine runs beside the loop, so that a loop that applies a large batch keeps its lease. It stops sending heartbeats
//! when the loop waits for its disk for too long: the others then elect another leader.
//!
//! The same messages compare the nodes' wall `clocks`.
//!
//! One lock, held briefly; a [`VoteGuard`] holds it while raft casts a vote.

mod clocks;
mod leadership;
mod timeouts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::driver::InjectedBug;
use crate::lease::{nanos, reliable_part};
use crate::limits::{
    CAUGHT_UP_FOR, FULL_FOR, HEARTBEAT_INTERVAL, IN_SYNC_HEARTBEATS, ITERATION_STALL, SYNC_STALL,
};
use crate::transport::{HeartbeatMessage, Transport, Trouble};
use crate::{ClusterClock, Env, Lease, Leaseholder, NodeId, Term};
use clocks::ClockReading;
use leadership::Leadership;
pub(crate) use leadership::Quorum;
pub use timeouts::Timeouts;
use timeouts::{Backoff, STARVATION};

/// A trouble report comes with every heartbeat while it holds; some may be lost.
const TROUBLE_FOR: Duration = HEARTBEAT_INTERVAL.saturating_mul(5);
/// A heartbeat that comes sooner after a start may speak of a time before it, when the node had missed nothing yet.
const IN_SYNC_DELAY: Duration = HEARTBEAT_INTERVAL.saturating_mul(IN_SYNC_HEARTBEATS as u32 + 2);

/// See the module documentation.
pub struct Liveness {
    node: NodeId,
    started_at: Duration,
    timeouts: Timeouts,
    /// [`SYNC_STALL`], scaled.
    sync_stall: Duration,
    env: Arc<dyn Env>,
    clock: Arc<ClusterClock>,
    transport: Option<Arc<dyn Transport>>,
    state: Mutex<LivenessState>,
    leaseholder: watch::Sender<Leaseholder>,
    /// When the loop counts as stalled, for the disk and for any reason: nanoseconds, `u64::MAX` while it is not busy.
    disk_stalls_at: AtomicU64,
    iteration_stalls_at: AtomicU64,
    injected: Option<InjectedBug>,
}

#[derive(Default)]
struct LivenessState {
    /// No lease of a lower term is acknowledged: this node has voted in it, or the leader before it has left.
    min_term: u64,
    lease_ack: LeaseAck,
    leadership: Option<Leadership>,
    /// This node's last lease, whose grants may outlast it.
    last_lease: Option<Arc<Lease>>,
    /// The term and the successor of a release that waits for those grants.
    pending_release: Option<(u64, Option<NodeId>)>,
    /// The nodes to which a leader sends heartbeats.
    peers: Vec<NodeId>,
    /// This node holds no range yet.
    is_blank: bool,
    heard: BTreeMap<NodeId, Heard>,
    clocks: BTreeMap<NodeId, ClockReading>,
    /// The last trouble report of each other node, and its expiry.
    troubles: BTreeMap<NodeId, (Trouble, Duration)>,
    /// This node's disk counts as full until then.
    full_until: Duration,
    has_low_disk: bool,
    /// Those whom a leader calls spare; and what the last one that served has called this node.
    spares: Vec<NodeId>,
    is_spare: bool,
    /// The followers that a leader calls in sync; and until when this node counts as caught up for having been called so.
    in_sync: Vec<NodeId>,
    caught_up_until: Duration,
    backoff: Backoff,
    ticked_at: Option<Duration>,
}

impl LivenessState {
    /// Some node leads in `term`. Must be called before the lease acknowledgement is replaced.
    fn count_election(&mut self, term: u64, now: Duration) {
        if self.lease_ack.to.is_some() && self.lease_ack.term < term && self.lease_ack.successor.is_none() {
            self.backoff.elected(now);
        }
    }
}

/// The last lease acknowledgement, which may have expired.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaseAck {
    /// `None`: to whoever led before this process began.
    pub(crate) to: Option<NodeId>,
    pub(crate) until: Duration,
    term: u64,
    pub(crate) serves: Option<Term>,
    /// The successor that the leader named when it released the lease.
    pub(crate) successor: Option<NodeId>,
}

/// The last heartbeat of another node.
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    /// By this node's monotonic clock.
    pub at: Duration,
    pub is_blank: bool,
}

/// Permission to vote in the meta group: no lease is acknowledged while it is held.
pub(crate) struct VoteGuard<'l>(MutexGuard<'l, LivenessState>);

impl VoteGuard<'_> {
    /// Raft is in `term` now, and may have voted.
    pub(crate) fn cast(mut self, term: u64) {
        self.0.min_term = self.0.min_term.max(term);
    }
}

impl Liveness {
    pub(crate) fn new(
        node: NodeId,
        env: Arc<dyn Env>,
        clock: Arc<ClusterClock>,
        transport: Option<Arc<dyn Transport>>,
        timeouts: Timeouts,
        injected: Option<InjectedBug>,
    ) -> Liveness {
        let forgets = injected == Some(InjectedBug::RestartForgetsLeaseAck);
        let until = env.mono() + if forgets { Duration::ZERO } else { timeouts.before_restart };
        let state = LivenessState {
            lease_ack: LeaseAck { until, ..LeaseAck::default() },
            ..LivenessState::default()
        };
        Liveness {
            node,
            started_at: env.mono(),
            timeouts,
            sync_stall: timeouts.scale(SYNC_STALL),
            env,
            clock,
            transport,
            state: Mutex::new(state),
            leaseholder: watch::Sender::default(),
            disk_stalls_at: AtomicU64::new(u64::MAX),
            iteration_stalls_at: AtomicU64::new(u64::MAX),
            injected,
        }
    }

    /// Subscribes to changes of the leaseholder.
    pub fn leaseholder(&self) -> watch::Receiver<Leaseholder> {
        self.leaseholder.subscribe()
    }

    pub fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    /// Stretches a time by the election timeout and by the backoff.
    pub(crate) fn backed_off(&self, time: Duration) -> Duration {
        self.timeouts.scale(time) * self.state.lock().backoff.factor(self.env.mono())
    }

    /// How much longer than its election timeout this node waits for a silent leader. It is zero once that leader has resigned.
    pub(crate) fn campaign_backoff(&self) -> Duration {
        let state = self.state.lock();
        let has_resigned = state.lease_ack.term < state.min_term || state.lease_ack.to == Some(self.node);
        self.timeouts.election * if has_resigned { 0 } else { state.backoff.factor(self.env.mono()) - 1 }
    }

    pub fn heard(&self, node: NodeId) -> Option<Heard> {
        self.state.lock().heard.get(&node).copied()
    }

    /// What keeps a node from taking entries: this one, or one that it leads.
    pub fn trouble(&self, node: NodeId) -> Option<Trouble> {
        let (state, now) = (self.state.lock(), self.env.mono());
        if node == self.node {
            return self.own_trouble(&state, now);
        }
        state.troubles.get(&node).filter(|(_, until)| now < *until).map(|(trouble, _)| *trouble)
    }

    /// Whether this node's loop has waited for its disk for `time`, or has been in one iteration for [`ITERATION_STALL`].
    pub(crate) fn is_stalled_for(&self, time: Duration) -> bool {
        let now = self.env.mono();
        self.disk_stalls_at.load(SeqCst) <= nanos((now + self.sync_stall).saturating_sub(time))
            || self.iteration_stalls_at.load(SeqCst) <= nanos(now)
    }

    /// Whether its leader has said that this node is not about to get a vote.
    pub fn is_spare(&self) -> bool {
        self.state.lock().is_spare
    }

    /// Whether this node serves, or its leader has lately called it in sync.
    pub fn is_caught_up(&self) -> bool {
        let state = self.state.lock();
        state.leadership.as_ref().and_then(Leadership::lease).is_some()
            || self.env.mono() < state.caught_up_until
    }

    /// Sends heartbeats and handles expired timers. Must be called every [`TICK`](crate::limits::TICK).
    pub fn tick(&self) {
        let (mut state, now) = (self.state.lock(), self.env.mono());
        let is_late = state.ticked_at.replace(now).is_some_and(|before| before + STARVATION < now);
        if is_late || self.own_trouble(&state, now) == Some(Trouble::Busy) {
            state.backoff.starved(now);
        }
        self.send_heartbeats(&mut state, now);
        self.release_if_due(&mut state, now);
        self.publish(&state, now);
    }

    pub fn receive(&self, from: NodeId, heartbeat: HeartbeatMessage) {
        let (mut state, now) = (self.state.lock(), self.env.mono());
        match heartbeat {
            HeartbeatMessage::Heartbeat {
                term,
                sent,
                serves,
                is_spare,
                is_in_sync,
                wall_millis,
                clock_offset_millis,
            } => {
                state.heard.insert(from, Heard { at: now, is_blank: false });
                let lease_ack = LeaseAck {
                    to: Some(from),
                    // The leader may still count a longer acknowledgement of the process before.
                    until: (now + self.timeouts.election).max(self.started_at + self.timeouts.before_restart),
                    term,
                    serves,
                    successor: None,
                };
                self.support(&mut state, lease_ack, sent, now);
                if let Some(offset) =
                    clock_offset_millis.filter(|_| state.lease_ack.term == term && state.leadership.is_none())
                {
                    self.follow_clock(wall_millis, offset);
                }
                if serves.is_some() && state.lease_ack.term == term {
                    state.is_spare = is_spare;
                    if is_in_sync && self.started_at + self.timeouts.scale(IN_SYNC_DELAY) <= now {
                        state.caught_up_until = now + self.timeouts.scale(CAUGHT_UP_FOR);
                    }
                }
                if let Some(trouble) = self.own_trouble(&state, now) {
                    self.send(from, HeartbeatMessage::Trouble(trouble));
                }
            }
            HeartbeatMessage::Trouble(trouble) => {
                state.troubles.insert(from, (trouble, now + TROUBLE_FOR));
            }
            HeartbeatMessage::LeaseAck { term, sent, duration, is_blank, wall_millis } => {
                state.heard.insert(from, Heard { at: now, is_blank });
                self.note_clock(&mut state, from, sent, wall_millis);
                if let Some(leadership) = &mut state.leadership {
                    leadership.supported(from, term, sent, reliable_part(duration));
                }
                self.renew(&state);
            }
            HeartbeatMessage::Release { term, successor } => {
                state.min_term = state.min_term.max(term.saturating_add(1));
                let lease_ack = &mut state.lease_ack;
                if lease_ack.to == Some(from) && lease_ack.term == term {
                    (lease_ack.until, lease_ack.successor) = (lease_ack.until.min(now), successor);
                }
            }
        }
        self.publish(&state, now);
    }

    /// The loop begins to wait for its disk, or has finished waiting.
    pub fn waits_for_disk(&self, since: Option<Duration>) {
        self.disk_stalls_at.store(since.map_or(u64::MAX, |since| nanos(since + self.sync_stall)), SeqCst);
    }

    /// The loop begins an iteration, or has ended it.
    pub fn iterations(&self, since: Option<Duration>) {
        self.iteration_stalls_at
            .store(since.map_or(u64::MAX, |since| nanos(since + ITERATION_STALL)), SeqCst);
    }

    /// What the loop has found on its disk, or in a snapshot.
    pub(crate) fn opened(&self, meta_term: Option<u64>) {
        let mut state = self.state.lock();
        state.is_blank = meta_term.is_none();
        state.min_term = state.min_term.max(meta_term.unwrap_or(0));
    }

    /// A blank node gets a snapshot of the global ranges.
    pub(crate) fn set_blank(&self, is_blank: bool) {
        self.state.lock().is_blank = is_blank;
    }

    pub(crate) fn set_peers(&self, peers: Vec<NodeId>) {
        self.state.lock().peers = peers;
    }

    pub(crate) fn set_spares(&self, spares: Vec<NodeId>) {
        self.state.lock().spares = spares;
    }

    pub(crate) fn set_in_sync(&self, followers: Vec<NodeId>) {
        self.state.lock().in_sync = followers;
    }

    /// The log or the engine has just found no room.
    pub(crate) fn lacks_room(&self) {
        self.state.lock().full_until = self.env.mono() + FULL_FOR;
    }

    pub(crate) fn set_low_disk(&self, is_low: bool) {
        self.state.lock().has_low_disk = is_low;
    }

    pub(crate) fn lease_ack(&self) -> LeaseAck {
        self.state.lock().lease_ack
    }

    /// No lease of a lower term will be acknowledged again.
    pub(crate) fn newest_term(&self) -> Term {
        let state = self.state.lock();
        Term(state.min_term.max(state.lease_ack.term))
    }

    /// Whether a gateway may still rely on a lease of this node.
    pub(crate) fn has_grants(&self) -> bool {
        self.is_bound_by_grants(&self.state.lock())
    }

    fn is_bound_by_grants(&self, state: &LivenessState) -> bool {
        state.last_lease.as_ref().is_some_and(|lease| lease.has_grants())
            && self.injected != Some(InjectedBug::ReleaseBeforeGrantsExpire)
    }

    /// `None`: this node is bound by a lease acknowledgement, or counts itself for its own lease or the grants of that.
    pub(crate) fn vote_guard(&self) -> Option<VoteGuard<'_>> {
        let state = self.state.lock();
        let is_free = state.leadership.is_none()
            && state.lease_ack.until <= self.env.mono()
            && !self.is_bound_by_grants(&state);
        is_free.then_some(VoteGuard(state))
    }

    /// Acknowledges the lease, if this node may.
    fn support(&self, state: &mut LivenessState, lease_ack: LeaseAck, sent: Duration, now: Duration) {
        let LeaseAck { to: Some(leader), term, .. } = lease_ack else { return };
        let own_term = state.leadership.as_ref().map_or(0, Leadership::term);
        if term < state.min_term.max(state.lease_ack.term).max(own_term) {
            return;
        }
        self.end_leadership(state, None, now);
        state.count_election(term, now);
        state.lease_ack = lease_ack;
        // A node that hangs is of no use to its leader, who has to know.
        if nanos(now) < self.iteration_stalls_at.load(SeqCst) {
            let (duration, is_blank, wall_millis) =
                (self.timeouts.election, state.is_blank, self.env.wall_millis());
            self.send(leader, HeartbeatMessage::LeaseAck { term, sent, duration, is_blank, wall_millis });
        }
    }

    fn own_trouble(&self, state: &LivenessState, now: Duration) -> Option<Trouble> {
        // An iteration counts as long when a wait for the disk would.
        let is_busy = self.disk_stalls_at.load(SeqCst) <= nanos(now)
            || self.iteration_stalls_at.load(SeqCst) <= nanos(now + ITERATION_STALL - self.sync_stall);
        let full = (now < state.full_until).then_some(Trouble::DiskFull);
        full.or(state.has_low_disk.then_some(Trouble::DiskLow)).or(is_busy.then_some(Trouble::Busy))
    }

    fn send(&self, to: NodeId, heartbeat: HeartbeatMessage) {
        if let Some(transport) = &self.transport {
            transport.heartbeat(to, heartbeat);
        }
    }

    fn publish(&self, state: &LivenessState, now: Duration) {
        let leaseholder = match (state.leadership.as_ref().map(Leadership::lease), state.lease_ack) {
            (Some(lease), _) => {
                lease.map_or(Leaseholder::Vacant, |lease: &Arc<Lease>| Leaseholder::Here(lease.clone()))
            }
            (None, LeaseAck { to: Some(node), serves: Some(term), until, .. }) if now < until => {
                Leaseholder::At(node, term)
            }
            _ => Leaseholder::Vacant,
        };
        self.leaseholder.send_if_modified(|known| {
            std::mem::replace(known, leaseholder.clone()).term() != leaseholder.term()
        });
    }
}
