//! The node's event loop as a state machine: the caller feeds it events and advances it step by step. It has no thread.
//!
//! In one iteration the driver steps events into their groups, appends their new entries to the log (`append`), syncs once for
//! all groups and notifies them. It then applies the committed entries to the engine as one batch (`apply`) and replies to the
//! waiters. `split` splits a range, and `move_spans` gives keys to another one, in the order of their
//! `prerequisites`. `cut` truncates the log, earlier when the `disk` fills up. `open` restarts a node: it
//! compares engine, log and groups, and `replay` applies what the engine has lost.
//!
//! In a cluster, `elect` wins the meta group and then all others, and `lease_state` begins and ends the lease. The leader
//! tracks its followers (`follow_up`, `catch_up`), changes membership (`replicas`), and steps down when replication stalls
//! (`stall_check`). Followers install snapshots (`install`). Timers skip idle ranges (`quiesce`). `recover` handles the loss of
//! a majority. All that concerns the global ranges, which the leaseholder always leads. The others are `placed`, and a follower may
//! lead them as a `gateway`. `health` observes both kinds.
//!
//! Order that must hold: log durable -> votes and acknowledgements leave; log durable -> engine applied -> handler notified ->
//! proposer acknowledged; and for dropping log entries: engine durable -> log truncated. An error of `advance` leaves memory
//! and disk inconsistent: the caller ends the process and restarts from the disk. The one exception is a full device under the
//! engine (see [`Driver::advance`]).
//!
//! The threads of a node (`crate::Node`) and the simulator both run this state machine.

mod append;
mod apply;
mod apply_states;
mod catch_up;
mod cut;
mod disk;
mod elect;
mod follow_up;
mod gateway;
mod health;
mod install;
mod lease_state;
mod move_spans;
mod open;
mod placed;
mod prerequisites;
mod quiesce;
mod recover;
mod replay;
mod replicas;
mod split;
mod stall_check;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use raft::eraftpb::Entry;
use storage::engine::{AnyEngine, ApplyState, RangeId, Space, Span, WriteBatch};
use storage::log::RaftLog;

use crate::command::{Command, Split};
use crate::descriptor::Role;
use crate::group::{Group, Leadership, Origin, SharedLog};
use crate::keys::META;
use crate::limits::SILENCE;
use crate::liveness::Timeouts;
use crate::members::MemberState;
use crate::metrics::Counters;
use crate::remote::Progress;
use crate::snapshot::{AppliedIndexes, Inbox};
use crate::transport::{Frame, Transport};
use crate::{
    Applied, Env, Lease, Liveness, Members, NodeId, ProposeError, RangeHandler, Ranges, ReserveOptions,
    Result, Route, SpanSet, SplitAt, Term, Tso,
};
pub(crate) use disk::durable_indexes;
pub use follow_up::{Follower, Followers};
pub use install::covers;
use lease_state::LeaseState;
pub use placed::Change;
pub(crate) use placed::Fence;
pub use recover::Recovery;

/// An input of the driver. `W` identifies a waiter.
pub enum Event<W> {
    /// `term` names the lease under which the batch was validated.
    Propose {
        term: Term,
        route: Route,
        batch: WriteBatch,
        waiter: W,
    },
    /// The range gives some of its keys to the new range `child`; see `Descriptor::can_split`.
    Split {
        term: Term,
        route: Route,
        at: SplitAt,
        child: RangeId,
        waiter: W,
    },
    /// See [`Leader::move_spans`](crate::Leader::move_spans).
    MoveSpans {
        term: Term,
        source: Route,
        target: Route,
        spans: SpanSet,
        waiter: W,
    },
    /// See [`Leader::change`](crate::Leader::change).
    Change {
        term: Term,
        route: Route,
        change: Change,
        waiter: W,
    },
    /// See [`Leader::recovered`](crate::Leader::recovered).
    Recovered {
        term: Term,
        range: RangeId,
        undecided: SpanSet,
    },
    /// Another node knows that this entry is committed.
    Committed {
        range: RangeId,
        state: ApplyState,
    },
    /// What became of `Transport::fetch`.
    Fetched {
        range: RangeId,
        is_installed: bool,
    },
    /// See [`Leader::delegate`](crate::Leader::delegate).
    Delegate {
        term: Term,
        range: RangeId,
        to: NodeId,
        waiter: W,
    },
    /// See [`Leader::reclaim`](crate::Leader::reclaim).
    Reclaim {
        term: Term,
        range: RangeId,
        waiter: W,
    },
    /// The node is a gateway under this [`Lease::epoch`]; an earlier epoch ends.
    BeginEpoch(Arc<Lease>),
    /// [`Lease::end`] has been called on an epoch.
    EpochEnded,
    /// See [`Gateway::accept`](crate::Gateway::accept).
    Accept {
        epoch: Arc<Lease>,
        range: RangeId,
        version: u64,
        after: u64,
        waiter: W,
    },
    /// See [`Gateway::give_back`](crate::Gateway::give_back).
    GiveBack {
        epoch: Arc<Lease>,
        range: RangeId,
        waiter: W,
    },
    /// A gateway's proposal, validated in `epoch`.
    ProposeInEpoch {
        epoch: Arc<Lease>,
        route: Route,
        batch: WriteBatch,
        waiter: W,
    },
    /// The timestamp oracle comes close to its limit.
    RaiseTsoLimit,
    /// A crash right now would leave each range applied up to this index.
    Durable(Vec<(RangeId, u64)>),
    /// Time has passed: every [`TICK`](crate::limits::TICK). A node without network needs the first one only.
    Tick,
    Frames(NodeId, Vec<Frame>),
    /// The node ends its lease and names a successor, if there can be one.
    HandOver,
    /// Completes when this node has reached these applied indexes of another node, and the handler has been notified.
    Reach {
        applied_indexes: AppliedIndexes,
        waiter: W,
    },
    /// A snapshot lies in the inbox. Rejected when it would take back what this node has applied.
    Install {
        applied_indexes: AppliedIndexes,
        waiter: W,
    },
    /// What became of `Transport::send_snapshot`.
    SnapshotSent {
        to: NodeId,
        installed: bool,
    },
}

impl<W> Event<W> {
    /// Whoever waits for it.
    pub fn into_waiter(self) -> Option<W> {
        match self {
            Event::Propose { waiter, .. } | Event::Split { waiter, .. } => Some(waiter),
            Event::Reach { waiter, .. } | Event::Install { waiter, .. } => Some(waiter),
            Event::Delegate { waiter, .. } | Event::Reclaim { waiter, .. } => Some(waiter),
            Event::Accept { waiter, .. } | Event::GiveBack { waiter, .. } => Some(waiter),
            Event::ProposeInEpoch { waiter, .. } | Event::MoveSpans { waiter, .. } => Some(waiter),
            Event::Change { waiter, .. } => Some(waiter),
            _ => None,
        }
    }
}

/// What the last call of `advance` did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Entries were appended to the log; they are not durable yet.
    Appended,
    /// Everything appended is durable.
    Synced,
    /// The engine holds what became committed; replies wait to be taken.
    Applied,
    /// The device is full: what was to be appended is rejected, nothing of it is in the log.
    Rejected,
    /// Nothing is left to do.
    Idle,
}

/// Injected bugs, which the tests must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// The applied index reaches the engine in a batch of its own, ahead of the data.
    IndexApartFromData,
    /// The log is truncated to what is applied instead of what the engine holds durably.
    CutToApplied,
    /// Proposers are acknowledged when their entry is appended.
    ReplyBeforeSync,
    /// Votes and acknowledgements leave before the sync.
    AckBeforeSync,
    /// Batches that name files of the leader are replicated.
    FilesByName,
    /// A proposal is taken whichever lease it was validated under.
    TermUnchecked,
    /// A lease stays valid without acknowledgements.
    LeaseNeverLapses,
    /// A node votes at once after its start.
    RestartForgetsLeaseAck,
    /// Entries go to the followers before the leader's log has had room for them.
    SentBeforeRejected,
    /// A follower cuts the log of each range without regard to the others.
    CutPastTruncationPoint,
    /// Ranges change their voters by way of one set of the old and the new ones.
    UnionOfVoters,
    /// There is no reserve, and a full disk releases log only after a checkpoint.
    TruncationNeedsCheckpoint,
    /// A lease is released while gateways may still rely on it.
    ReleaseBeforeGrantsExpire,
    /// A replica applies a move of spans before the source's entries that precede it.
    MoveOvertakesSource,
    /// Each node takes its own wall clock for the time, and timestamps follow every step of the leader's.
    OwnClockTrusted,
    /// The meta leader keeps its lease although another voter reaches the majorities of more placed ranges.
    LeaderKeepsUnreachedRanges,
}

/// What a driver is made of.
pub struct Parts {
    /// Node 1 bootstraps a cluster on an empty disk; any other is blank there, and waits for a snapshot.
    pub node: NodeId,
    pub engine: Arc<AnyEngine>,
    pub log: RaftLog,
    pub handler: Arc<dyn RangeHandler>,
    pub env: Arc<dyn Env>,
    pub tso: Arc<Tso>,
    /// `None`: the node is alone.
    pub network: Option<Network>,
    /// `None`: no disk space is held back.
    pub reserve: Option<ReserveOptions>,
    /// Always `None` outside tests.
    pub injected: Option<InjectedBug>,
}

/// What a node needs to be one of several.
#[derive(Clone)]
pub struct Network {
    pub transport: Arc<dyn Transport>,
    pub inbox: Inbox,
    /// A voter that has been silent for this long loses its vote to a spare node.
    pub replace_after: Duration,
    pub timeouts: Timeouts,
}

/// The state that the loop publishes to other threads.
pub struct Shared {
    pub ranges: Ranges,
    pub members: Members,
    pub liveness: Liveness,
    /// Empty unless this node leads.
    pub followers: ArcSwap<Followers>,
    pub(crate) counters: Counters,
    apply_states: apply_states::ApplyStates,
    pub(crate) progress: Progress,
    /// At the leaseholder: who leads the placed ranges that are served.
    pub(crate) leaders: Mutex<BTreeMap<RangeId, NodeId>>,
    /// At the leaseholder: other nodes may not learn of some placed range from the meta group yet.
    pub(crate) is_directory_behind: AtomicBool,
    /// At the leaseholder: how far the replicas of the placed ranges are.
    reports: Mutex<health::ProgressReports>,
    /// The meta leader has found that no placed range waits for this node.
    has_replicas: AtomicBool,
    /// At the leaseholder: the layer above wants moves to yield to clients.
    pub(crate) should_yield: AtomicBool,
    /// What the last survey has said of that.
    pub(crate) yields_to_clients: AtomicBool,
    /// Of removed replicas. Their disk space can be given back after the next checkpoint.
    pub(crate) removed_spans: Mutex<Vec<(Space, Span)>>,
}

impl Shared {
    /// See [`Timeouts::scale`].
    pub(crate) fn scale(&self, time: Duration) -> Duration {
        self.liveness.timeouts().scale(time)
    }

    /// Whether a heartbeat of another node has come lately. Only the meta leader hears from all nodes.
    pub(crate) fn has_heard(&self, node: NodeId, now: Duration) -> bool {
        self.liveness.heard(node).is_some_and(|heard| now < heard.at + self.scale(SILENCE))
    }

    /// How far a range is applied. Includes an entry before the handler is notified of it.
    pub fn apply_state(&self, range: RangeId) -> Option<ApplyState> {
        self.apply_states.get(range)
    }

    /// The reply to [`Event::Reach`], if the handler has been notified of all of it already.
    pub fn reached(&self, applied_indexes: &AppliedIndexes) -> Option<Applied> {
        if !self.ranges.has_placed() {
            return self.apply_states.reached(applied_indexes);
        }
        let is_required = |(range, state): &(RangeId, ApplyState)| {
            // In this order: the range becomes readable only with all that is required.
            state.applied <= self.progress.required(*range).applied
                && self.ranges.table().readable_version(*range).is_none()
        };
        self.apply_states.reached(&applied_indexes.iter().copied().filter(|it| !is_required(it)).collect())
    }

    /// As far as this node has applied a range, or knows it to be applied elsewhere.
    pub fn known_state(&self, range: RangeId) -> ApplyState {
        // In this order: what a removed replica had applied becomes required.
        let own = self.apply_state(range).unwrap_or_default();
        std::cmp::max_by_key(own, self.progress.required(range), |state| state.applied)
    }

    /// At the leaseholder: whether a follower is a live, active voter that has caught up and has room on its disk.
    pub fn can_lead(&self, follower: NodeId) -> bool {
        self.followers.load().get(&follower).is_some_and(|follower| follower.is_caught_up())
            && self.members.get(follower).is_some_and(|member| member.state == MemberState::Active)
            && self.ranges.get(META).is_some_and(|meta| meta.nodes(&[Role::Voter]).contains(&follower))
    }

    /// Whether `node`, this one, has its place, so that another node may be stopped: it has caught up, and has its vote in
    /// every global range or is not about to get one. The first three nodes wait for each other: until they vote the cluster would not
    /// survive its first node.
    pub fn is_settled(&self, node: NodeId) -> bool {
        let Some(voters) = self.ranges.get(META).map(|meta| meta.nodes(&[Role::Voter])) else { return false };
        let votes = self.ranges.global().values().all(|range| range.nodes(&[Role::Voter]).contains(&node));
        let staying = self.members.present().iter().filter(|member| member.state.stays()).count();
        let is_spare = self.liveness.is_spare() && (voters.len() > 1 || staying < 3);
        self.liveness.is_caught_up() && (votes || is_spare) && !self.awaits_replicas()
    }

    /// Whether a placed range keeps this node from being ready; see [`Readiness`](crate::health::Readiness).
    pub fn awaits_replicas(&self) -> bool {
        self.ranges.has_placed() && !self.has_replicas.load(SeqCst)
    }
}

/// See the module documentation.
pub struct Driver<W> {
    node: NodeId,
    engine: Arc<AnyEngine>,
    log: SharedLog,
    handler: Arc<dyn RangeHandler>,
    env: Arc<dyn Env>,
    tso: Arc<Tso>,
    network: Option<Network>,
    shared: Arc<Shared>,
    groups: BTreeMap<RangeId, Group<W>>,
    lease_state: LeaseState,
    gateway: gateway::GatewayState<W>,
    span_move: Option<move_spans::SpanMove<W>>,
    placed: placed::PlacedRanges<W>,
    timers: elect::Timers,
    /// Snapshots in transit to followers, or just arrived there.
    transfers: BTreeMap<NodeId, follow_up::Transfer>,
    catch_up: catch_up::CatchUp,
    stalled_voters: stall_check::StalledVoters,
    truncation_points: cut::TruncationPoints,
    disk: disk::DiskState,
    quiesce: quiesce::Quiescence,
    work: Work<W>,
    replies: Vec<(W, Result<Applied, ProposeError>)>,
    /// Set while the log's device is full: proposals are rejected until then.
    full_until: Option<Duration>,
    applied_bytes: u64,
    injected: Option<InjectedBug>,
}

/// What `advance` has to do.
struct Work<W> {
    /// Groups that may have something to do.
    dirty: Vec<RangeId>,
    task: append::Task,
    /// What was appended last, until it is synced.
    unsynced: Option<append::Task>,
    commits: VecDeque<(RangeId, Entry)>,
    blocked: prerequisites::Blocked,
    /// What was found while applying was tried and the engine was full: not looked up twice.
    iteration: Vec<apply::Committed<W>>,
    /// How far the engine is durable, to be passed on to the log.
    durable: Vec<(RangeId, u64)>,
    install: Option<install::Install<W>>,
    reaches: Vec<follow_up::Reach<W>>,
    /// An event has shown that the node must not go on.
    fault: Option<crate::Error>,
}

impl<W> Default for Work<W> {
    fn default() -> Work<W> {
        Work {
            dirty: vec![],
            task: append::Task::default(),
            unsynced: None,
            commits: VecDeque::new(),
            blocked: BTreeMap::new(),
            iteration: vec![],
            durable: vec![],
            install: None,
            reaches: vec![],
            fault: None,
        }
    }
}

impl<W> Driver<W> {
    /// Steps one event. Nothing is written before `advance`.
    pub fn step(&mut self, event: Event<W>) {
        match event {
            Event::Propose { term, route, batch, waiter } => {
                self.offer(term, route, Command::Write(batch), waiter)
            }
            Event::Split { term, route, at, child, waiter } => {
                let version = self.shared.ranges.get(route.range).filter(|d| d.has_ceded).map(|d| d.version);
                let fence = self.shared.ranges.is_placed(route.range).then_some(term);
                self.offer(term, route, Command::Split(Split { at, child, version, term: fence }), waiter);
            }
            Event::Change { term, route, change, waiter } => self.change(term, route, change, waiter),
            Event::Recovered { term, range, undecided }
                if self.lease().is_some_and(|it| it.term() == term) =>
            {
                self.on_recovered(range, undecided)
            }
            Event::Recovered { .. } => {}
            Event::Committed { range, state } => self.commit_to(range, state),
            Event::Fetched { range, is_installed } => self.on_fetched(range, is_installed),
            Event::MoveSpans { term, source, target, spans, waiter } => {
                self.move_spans(term, [source, target], spans, waiter);
            }
            Event::Delegate { term, waiter, .. } | Event::Reclaim { term, waiter, .. }
                if self.lease().is_none_or(|lease| lease.term() != term) =>
            {
                self.replies.push((waiter, Err(ProposeError::LeadershipLost)))
            }
            Event::Delegate { range, to, waiter, .. } => self.assign_to(range, to, true, waiter),
            Event::Reclaim { range, waiter, .. } => self.reclaim(range, waiter),
            Event::BeginEpoch(epoch) => self.begin_epoch(epoch),
            Event::EpochEnded => self.check_epoch(),
            Event::Accept { epoch, range, version, after, waiter } => {
                self.accept(&epoch, range, (version, after), waiter)
            }
            Event::GiveBack { epoch, range, waiter } => self.give_back(&epoch, range, waiter),
            Event::ProposeInEpoch { epoch, route, batch, waiter } => match self.is_epoch(&epoch) {
                true if self.gateway.ranges.serves(route.range) => {
                    self.admit(route, Command::Write(batch), waiter)
                }
                true => self.reply(Origin::Client(waiter), Err(ProposeError::NotLeader)),
                false => self.reply(Origin::Client(waiter), Err(ProposeError::LeadershipLost)),
            },
            Event::RaiseTsoLimit => self.raise_tso_limit(),
            Event::Durable(ranges) => self.work.durable = ranges,
            Event::Tick => self.tick(),
            Event::Frames(from, frames) => frames.into_iter().for_each(|frame| self.receive(from, frame)),
            Event::HandOver => self.hand_over(),
            Event::Reach { applied_indexes, waiter } => self.reach(applied_indexes, waiter),
            Event::Install { applied_indexes, waiter } => self.offer_snapshot(applied_indexes, waiter),
            Event::SnapshotSent { to, installed } => self.snapshot_sent(to, installed),
        }
    }

    /// Does the next thing that is due. After an error the machine must be thrown away, except after
    /// `DiskFull`, which comes from the engine alone: `advance` may then be called again later.
    pub fn advance(&mut self) -> Result<Step> {
        let step = self.next_step();
        self.refresh_readable();
        if matches!(step, Ok(Step::Rejected) | Err(crate::Error::Storage(storage::Error::DiskFull { .. }))) {
            self.shared.liveness.lacks_room();
            self.make_room()?;
        }
        step
    }

    fn next_step(&mut self) -> Result<Step> {
        if let Some(fault) = self.work.fault.take() {
            return Err(fault);
        }
        if !self.work.durable.is_empty() && self.work.install.is_none() {
            self.cut_log()?;
        }
        if self.work.unsynced.is_some() {
            self.sync()?;
            return Ok(Step::Synced);
        }
        if self.work.install.is_some() && self.work.iteration.is_empty() {
            self.install()?;
            return Ok(Step::Applied);
        }
        loop {
            self.step_placed();
            self.collect();
            // A leader has clients waiting for what is committed, a follower has its leader waiting for the sync.
            let acknowledges = self.work.task.must_sync()
                && matches!(self.lease_state, LeaseState::Following)
                && !self.shared.ranges.has_placed();
            if !self.work.iteration.is_empty() || !self.work.commits.is_empty() && !acknowledges {
                self.apply()?;
                return Ok(Step::Applied);
            }
            if self.work.task.must_sync() {
                return self.append();
            }
            self.pass_task();
            self.check_reaches();
            if !self.settle_placed()? && self.work.dirty.is_empty() {
                return Ok(Step::Idle);
            }
        }
    }

    /// Takes the replies that are due.
    pub fn take_replies(&mut self) -> Vec<(W, Result<Applied, ProposeError>)> {
        std::mem::take(&mut self.replies)
    }

    /// Bytes applied since this was last called.
    pub fn take_applied_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.applied_bytes)
    }

    /// How far each range is applied.
    pub fn applied(&self) -> Vec<(RangeId, u64)> {
        self.groups.iter().map(|(range, g)| (*range, g.applied_index())).collect()
    }

    /// Where the log of this node's replica of a range ends.
    pub fn last_index(&self, range: RangeId) -> Option<u64> {
        self.groups.get(&range).map(Group::last_index)
    }

    fn global_groups(&self) -> impl Iterator<Item = &Group<W>> + Clone {
        self.groups.values().filter(|group| !group.is_placed())
    }

    /// How far each global range is applied.
    fn applied_global(&self) -> Vec<(RangeId, u64)> {
        self.global_groups().map(|group| (group.range, group.applied_index())).collect()
    }

    /// The groups that this node leads, each with its raft term.
    pub fn leads(&self) -> Vec<(RangeId, u64)> {
        self.groups.iter().filter(|(_, g)| g.leads()).map(|(range, g)| (*range, g.term())).collect()
    }

    pub fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// A proposal from above.
    fn offer(&mut self, term: Term, route: Route, command: Command, waiter: W) {
        let any_term = self.injected == Some(InjectedBug::TermUnchecked);
        match self.lease().is_some_and(|lease| any_term || lease.term() == term) {
            true if self.shared.ranges.is_placed(route.range) => self.forward_command(route, command, waiter),
            true => self.admit(route, command, waiter),
            false => self.reply(Origin::Client(waiter), Err(ProposeError::LeadershipLost)),
        }
    }

    /// A proposal of this node's lease or epoch.
    fn admit(&mut self, route: Route, command: Command, waiter: W) {
        self.watch_disk();
        let names_files = matches!(&command, Command::Write(batch) if batch.is_load())
            && self.injected != Some(InjectedBug::FilesByName);
        let rejected = match self.groups.get(&route.range).map(|group| group.leadership) {
            _ if names_files && self.network.is_some() => ProposeError::LocalFiles,
            // After a recovery the allocator of ids may know less than the ranges do.
            _ if matches!(&command, Command::Split(split) if self.groups.contains_key(&split.child)) => {
                ProposeError::RangeChanged
            }
            _ if !self.is_current(route) => ProposeError::RangeChanged,
            // It has been merged.
            None if self.shared.ranges.has_placed() => ProposeError::RangeChanged,
            _ if self.groups.get(&route.range).is_some_and(Group::is_placing) => ProposeError::NotLeader,
            _ if !self.disk.admits(&command) => ProposeError::DiskFull,
            Some(Leadership::Served) => {
                return self.propose(route.range, command, Origin::Client(waiter));
            }
            _ if self.is_full() => ProposeError::DiskFull,
            _ => ProposeError::NotLeader,
        };
        self.reply(Origin::Client(waiter), Err(rejected));
    }

    fn propose(&mut self, range: RangeId, command: Command, origin: Origin<W>) {
        let is_full = self.is_full();
        let proposed = match self.groups.get_mut(&range) {
            _ if is_full => Err((origin, ProposeError::DiskFull)),
            Some(group) => group.propose(command, origin),
            None => Err((origin, ProposeError::NotLeader)),
        };
        match proposed {
            Ok(()) => self.touch(range),
            Err((origin, error)) => self.reply(origin, Err(error)),
        }
    }

    /// Whether the keys of a proposal are where its proposer found them, and will be when it is applied.
    fn is_current(&self, route: Route) -> bool {
        let Some(version) = route.version else { return true };
        let unchanged = self.shared.ranges.get(route.range).is_some_and(|d| d.version == version);
        unchanged
            && !self.is_moving_spans(route.range)
            && self.groups.get(&route.range).is_some_and(|group| !group.is_splitting() && !group.is_placing())
    }

    fn reply(&mut self, origin: Origin<W>, result: Result<Applied, ProposeError>) {
        match origin {
            Origin::Client(waiter) => self.replies.push((waiter, result)),
            Origin::Directory => self.directory_recorded(),
            Origin::Fence { range, fence } => self.on_fenced(range, fence, result.ok().map(|at| at.index)),
            Origin::Forwarded { range, from, fence, sequence } => {
                self.answer_proposal((range, from, fence, sequence), result.map(drop));
            }
            _ if result.is_ok() => {}
            Origin::TsoLimit(_) => self.tso.rejected(),
            Origin::Descriptor | Origin::Opening { .. } => self.resign(None),
        }
        if result.is_err() {
            Counters::add(&self.shared.counters.rejected, 1);
        }
    }

    /// Remembers that a group may have something to do.
    fn touch(&mut self, range: RangeId) {
        let Some(group) = self.groups.get_mut(&range) else { return };
        if !std::mem::replace(&mut group.queued, true) {
            self.work.dirty.push(range);
        }
        self.quiesce.wake();
    }

    /// Does something to a group, which may then have work.
    fn with_group(&mut self, range: RangeId, act: impl FnOnce(&mut Group<W>)) {
        if let Some(group) = self.groups.get_mut(&range) {
            act(group);
            self.touch(range);
        }
    }

    /// An entry is known to be committed: if the log has it, it will be applied.
    fn commit_to(&mut self, range: RangeId, state: ApplyState) {
        if self.groups.get_mut(&range).is_some_and(|group| group.commit_to(state.applied, state.term)) {
            self.touch(range);
        }
    }

    /// The ranges whose groups satisfy the predicate.
    fn ranges_where(&self, like: impl Fn(&Group<W>) -> bool) -> Vec<RangeId> {
        self.groups.iter().filter(|(_, group)| like(group)).map(|(range, _)| *range).collect()
    }

    fn global_where(&self, like: impl Fn(&Group<W>) -> bool) -> Vec<RangeId> {
        self.ranges_where(|group| !group.is_placed() && like(group))
    }

    /// Whether no other node holds a global range: no other node can become leader.
    fn is_alone(&self) -> bool {
        self.groups.contains_key(&META) && self.global_groups().all(Group::is_alone)
    }

    fn is_full(&mut self) -> bool {
        let full = self.full_until.is_some_and(|until| self.env.mono() < until);
        if !full && self.full_until.take().is_some() && self.is_alone() {
            self.campaign_alone();
        }
        full
    }
}
