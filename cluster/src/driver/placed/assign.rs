//! The meta leader's side of assignments: which voter leads each placed range, under this lease.
//!
//! A range that nobody serves is offered to one live voter after the other. The lease does not depend on it: a range without a
//! majority is unavailable, and the others go on. A new lease offers the ranges that statements wait for at once, and
//! the others in batches, so that their elections do not hold those up.
//!
//! A node whose disk hangs still acknowledges heartbeats. It counts as *stalled* when it reports trouble and its loop leaves a survey
//! unanswered, and then loses all its ranges at once, except for those of its gateway, which go with the epoch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use storage::engine::RangeId;

use super::connectivity::Connectivity;
use super::forward::Forwarded;
use crate::descriptor::Role;
use crate::driver::Driver;
use crate::lease::nanos;
use crate::limits::{
    ACCEPT_TIMEOUT, ASSIGNMENT_TIMEOUT, EARLY_SURVEY_INTERVAL, FORWARD_TIMEOUT, HEARTBEAT_INTERVAL,
    LOST_MAJORITY_TIMEOUT, RECALL_TIMEOUT, SURVEY_INTERVAL, UNAVAILABLE_TIMEOUT,
};
use crate::proto::placement::envelope::Kind;
use crate::proto::placement::survey::Readiness;
use crate::proto::placement::{Assign, Envelope, Progress, Report, Serving, Survey};
use crate::ranges::Table;
use crate::remote::Gate;
use crate::{Applied, Descriptor, NodeId, ProposeError, SpanSet};

/// Of first offers that nobody waits for, and that are not answered yet.
const MAX_OPEN_OFFERS: usize = 128;
/// It outweighs all other reasons not to lead a range.
const STALLED_RELUCTANCE: u8 = 8;

pub(super) struct Assignments<W> {
    /// Empty without a lease.
    pub(super) ranges: BTreeMap<RangeId, Assignment<W>>,
    /// Those that wait for something.
    pub(super) busy: BTreeSet<RangeId>,
    has_new_ranges: bool,
    last_number: u64,
    pub(super) last_sequence: u64,
    pub(super) live: BTreeSet<NodeId>,
    stalled: BTreeSet<NodeId>,
    /// When each node was sent the first survey since its last answer.
    unanswered_since: BTreeMap<NodeId, Duration>,
    /// `None`: the live nodes are a majority of every range.
    pub(super) connectivity: Option<Connectivity>,
    survey_at: Duration,
    /// `Shared::should_yield` at the last survey.
    should_yield: bool,
    pub(super) has_reset_ranges: bool,
}

impl<W> Default for Assignments<W> {
    fn default() -> Assignments<W> {
        let (ranges, busy, has_new_ranges, last_number, last_sequence, live, survey_at) = Default::default();
        Assignments {
            ranges,
            busy,
            has_new_ranges,
            last_number,
            last_sequence,
            live,
            stalled: BTreeSet::new(),
            unanswered_since: BTreeMap::new(),
            connectivity: None,
            survey_at,
            should_yield: false,
            has_reset_ranges: false,
        }
    }
}

pub(super) struct Assignment<W> {
    pub(super) phase: Phase,
    pub(super) number: u64,
    pub(super) assignee: Assignee,
    /// When the phase began, or its last proposal was answered.
    pub(super) since: Duration,
    /// The range has been unable to commit since then.
    unserved_since: Option<Duration>,
    /// It takes over when the proposals in flight have ended.
    pub(super) successor: Option<Assignee>,
    pub(super) proposals: VecDeque<Forwarded<W>>,
    /// The nodes that have refused since it was last served.
    refusers: Vec<NodeId>,
    /// A gateway may have proposed entries that the meta leader does not know of.
    was_delegated: bool,
    /// Each until some time, for that node or for any that serves the meta leader.
    waiters: Vec<(W, Option<Assignee>, Duration)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Assignee {
    pub(super) node: NodeId,
    pub(super) is_gateway: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Vacant { retry_at: Duration },
    Offered { repeat_at: Duration },
    Served,
}

impl<W> Assignment<W> {
    fn is_unoffered(&self) -> bool {
        self.phase == Phase::Vacant { retry_at: Duration::ZERO }
    }

    /// An offer that takes longer has a dead node to wait for, and holds no other one back.
    fn is_freshly_offered(&self, now: Duration) -> bool {
        matches!(self.phase, Phase::Offered { .. }) && now < self.since + 3 * HEARTBEAT_INTERVAL
    }
}

impl<W> Driver<W> {
    /// Before the lease is announced.
    pub(in crate::driver) fn begin_assignments(&mut self) {
        self.end_assignments();
        for range in self.shared.ranges.table().by_id.values().filter(|range| range.is_placed()) {
            self.set_gate(range.range, Some(Gate::Unfenced));
            self.add_assignment(range.range, None);
        }
        self.directory_recorded();
        self.refresh_readable();
    }

    pub(in crate::driver) fn end_assignments(&mut self) {
        for range in Vec::from_iter(self.placed.assignments.ranges.keys().copied()) {
            self.remove_assignment(range, ProposeError::LeadershipLost);
        }
        self.placed.assignments = Assignments::default();
        *self.shared.reports.lock() = Default::default();
    }

    fn add_assignment(&mut self, range: RangeId, node: Option<NodeId>) {
        let assignment = Assignment {
            phase: Phase::Vacant { retry_at: Duration::ZERO },
            number: 0,
            assignee: Assignee { node: node.unwrap_or(self.node), is_gateway: false },
            since: self.env.mono(),
            unserved_since: None,
            successor: None,
            proposals: VecDeque::new(),
            refusers: vec![],
            was_delegated: false,
            waiters: vec![],
        };
        let assignments = &mut self.placed.assignments;
        assignments.ranges.insert(range, assignment);
        assignments.busy.insert(range);
        assignments.has_new_ranges = true;
        self.survey_early();
    }

    fn remove_assignment(&mut self, range: RangeId, why: ProposeError) {
        let Some(assignment) = self.placed.assignments.ranges.remove(&range) else { return };
        self.replies.extend(assignment.proposals.into_iter().map(|proposal| proposal.abandon(why)));
        self.replies.extend(assignment.waiters.into_iter().map(|(waiter, ..)| (waiter, Err(why))));
        self.shared.leaders.lock().remove(&range);
        self.shared.progress.end_outage(range);
        self.set_gate(range, None);
    }

    /// Before the table takes these descriptors. A new range is as safe to read as those that had its keys.
    pub(super) fn replace_assignments(&mut self, table: &Table, news: &[Arc<Descriptor>]) {
        if self.lease().is_none() {
            return;
        }
        for new in news.iter().filter(|new| new.is_placed()) {
            if !self.placed.assignments.ranges.contains_key(&new.range) {
                let parent = table.replaced_by(new).next().map(|parent| parent.range);
                let is_open = |old: &Arc<Descriptor>| self.shared.progress.gate(old.range).is_none();
                if parent.is_none() || !table.replaced_by(new).all(is_open) {
                    self.set_gate(new.range, Some(Gate::Unfenced));
                }
                let parent = parent.and_then(|parent| self.placed.assignments.ranges.get(&parent));
                self.add_assignment(new.range, parent.map(|parent| parent.assignee.node));
            }
        }
        let kept = BTreeSet::from_iter(news.iter().map(|new| new.range));
        for old in news.iter().flat_map(|new| table.replaced_by(new)).filter(|old| !kept.contains(&old.range))
        {
            self.remove_assignment(old.range, ProposeError::RangeChanged);
        }
    }

    fn set_gate(&mut self, range: RangeId, gate: Option<Gate>) {
        self.shared.progress.set_gate(range, gate);
        self.placed.unreadable.insert(range);
    }

    /// See [`Leader::recovered`](crate::Leader::recovered).
    pub(in crate::driver) fn on_recovered(&mut self, range: RangeId, undecided: SpanSet) {
        match self.shared.progress.gate(range) {
            Some(Gate::Unrecovered) if undecided.is_empty() => self.set_gate(range, None),
            Some(Gate::Unrecovered) => self.shared.progress.set_undecided(range, undecided),
            _ => {}
        }
    }

    pub(super) fn assign_new_ranges(&mut self) {
        if std::mem::take(&mut self.placed.assignments.has_new_ranges) {
            self.look_after_assignments(self.env.mono());
        }
    }

    pub(super) fn look_after_assignments(&mut self, now: Duration) {
        if self.lease().is_none() {
            return;
        }
        let members = self.shared.members.all();
        let live = members.keys().copied().filter(|node| *node == self.node || self.is_live(*node)).collect();
        let stalled = self.stalled_nodes(now);
        let (own, should_yield) = (&mut self.placed.assignments, self.shared.should_yield.load(Relaxed));
        if own.live != live
            || own.stalled != stalled
            || own.should_yield != should_yield
            || own.survey_at <= now
        {
            (own.live, own.stalled) = (live, stalled);
            (own.should_yield, own.survey_at) = (should_yield, now + SURVEY_INTERVAL);
            self.survey_nodes();
        }
        let (busy, awaited) =
            (std::mem::take(&mut self.placed.assignments.busy), self.shared.progress.take_awaited());
        let all = |range| self.placed.assignments.ranges.get(range);
        let open = busy.iter().filter_map(all).filter(|it| it.is_freshly_offered(now)).count();
        let may_wait = |range: &RangeId| {
            let it = self.placed.assignments.ranges.get(range);
            !awaited.contains(range)
                && it.is_some_and(|it| it.is_unoffered() && it.proposals.is_empty() && it.waiters.is_empty())
        };
        let (mut waiting, mut due): (Vec<_>, Vec<_>) = busy.into_iter().partition(may_wait);
        due.extend(waiting.drain(..waiting.len().min(MAX_OPEN_OFFERS.saturating_sub(open))));
        self.placed.assignments.busy.extend(waiting);
        due.into_iter().for_each(|range| self.look_after_assignment(range, now));
    }

    fn stalled_nodes(&self, now: Duration) -> BTreeSet<NodeId> {
        let unanswered = self.placed.assignments.unanswered_since.iter();
        let overdue = unanswered.filter(|(_, since)| **since + self.shared.scale(FORWARD_TIMEOUT) <= now);
        overdue.map(|(node, _)| *node).filter(|node| self.shared.liveness.trouble(*node).is_some()).collect()
    }

    /// Whether a range is assigned to a stalled node, and has another voter to try that is not.
    fn should_leave_stalled(&self, range: RangeId, assignee: NodeId) -> bool {
        let stalled = &self.placed.assignments.stalled;
        stalled.contains(&assignee) && self.choose(range).is_some_and(|other| !stalled.contains(&other))
    }

    /// Also finds the ranges whose leader is gone, or should not lead.
    fn survey_nodes(&mut self) {
        let live = self.placed.assignments.live.clone();
        let unfit = BTreeSet::from_iter(live.iter().copied().filter(|node| self.reluctance(*node) > 0));
        let (mut sums, mut due) = (BTreeMap::<NodeId, u64>::new(), vec![]);
        for (range, it) in self.placed.assignments.ranges.iter().filter(|(_, it)| it.phase == Phase::Served) {
            *sums.entry(it.assignee.node).or_default() += it.number;
            if !live.contains(&it.assignee.node)
                || unfit.contains(&it.assignee.node) && !it.assignee.is_gateway
            {
                due.push((*range, it.assignee.node));
            }
        }
        for (range, node) in due {
            let better = self.choose(range).filter(|better| self.reluctance(*better) < self.reluctance(node));
            match better {
                _ if !live.contains(&node) || self.should_leave_stalled(range, node) => {
                    self.vacate(range, None)
                }
                Some(node) => self.hand_on(range, Assignee { node, is_gateway: false }),
                None => {}
            }
        }
        let assigned = self.placed.assignments.ranges.iter();
        let stalled = assigned.filter(|(range, it)| self.stalls_at_gateway(**range, it));
        let stalled = Vec::from_iter(stalled.map(|(range, _)| *range));
        self.placed.assignments.busy.extend(stalled);
        self.send_surveys(&live, &sums);
    }

    /// `sums` has the sum of the assignments that each node serves.
    fn send_surveys(&mut self, live: &BTreeSet<NodeId>, sums: &BTreeMap<NodeId, u64>) {
        let (ranges, now) = (self.placed.assignments.ranges.iter(), self.env.mono());
        let served = BTreeMap::from_iter(ranges.map(|(range, it)| (*range, it.phase == Phase::Served)));
        let is_pending = self.shared.reports.lock().begin_survey(&served, now);
        if is_pending {
            self.survey_early();
        }
        let health = self.shared.health(self.node, now);
        // A node that is being decommissioned may be dead too.
        let yields_to_clients = self.placed.assignments.should_yield
            && self.shared.members.present().iter().all(|member| live.contains(&member.id));
        let probers = self.choose_probers();
        for node in live {
            if *node != self.node {
                self.placed.assignments.unanswered_since.entry(*node).or_insert(now);
            }
            let readiness: Readiness =
                health.nodes.get(node).map_or(Readiness::Undecided, |it| it.readiness.into());
            let survey = Survey {
                live_nodes: live.iter().map(|node| node.0).collect(),
                assignments: sums.get(node).copied().unwrap_or(0),
                readiness: readiness.into(),
                sent_nanos: nanos(now),
                yields_to_clients,
                asks_for_probes: probers.contains(node),
            };
            self.order(*node, RangeId(0), 0, Kind::Survey(survey));
        }
    }

    pub(super) fn survey_early(&mut self) {
        let assignments = &mut self.placed.assignments;
        assignments.survey_at = assignments.survey_at.min(self.env.mono() + EARLY_SURVEY_INTERVAL);
    }

    fn on_progress(&mut self, from: NodeId, progress: Progress) {
        if progress.is_starting {
            self.survey_early();
        }
        let connected = progress.connected.iter().copied().map(NodeId).collect();
        self.shared.reports.lock().record(from, progress);
        self.on_connected(from, connected);
    }

    fn look_after_assignment(&mut self, range: RangeId, now: Duration) {
        let Some(it) = self.placed.assignments.ranges.get(&range) else { return };
        let (assignee, is_live) = (it.assignee, self.placed.assignments.live.contains(&it.assignee.node));
        match it.phase {
            Phase::Vacant { retry_at } if retry_at <= now => self.offer_to_next(range, now),
            Phase::Offered { .. }
                if !is_live
                    || self.should_leave_stalled(range, assignee.node)
                    || it.since + 2 * self.shared.scale(ASSIGNMENT_TIMEOUT) + it.transfer_time() <= now =>
            {
                self.vacate(range, None);
            }
            Phase::Offered { repeat_at } if repeat_at <= now => self.send_offer(range, now),
            Phase::Served if it.is_unanswered(now, &self.shared) && assignee.is_gateway => {
                self.give_up_changes(range)
            }
            Phase::Served if it.is_unanswered(now, &self.shared) => self.offer_to(range, assignee),
            _ => {}
        }
        self.track_outage(range, now);
        self.expire_proposals(range, now);
        self.wake_waiters(range, now);
        let it = self.placed.assignments.ranges.get(&range);
        if it
            .is_some_and(|it| it.phase != Phase::Served || !it.proposals.is_empty() || !it.waiters.is_empty())
        {
            self.placed.assignments.busy.insert(range);
        }
    }

    /// A gateway goes on leading a range that has lost its majority, and the meta leader does not see its proposals wait.
    fn stalls_at_gateway(&self, range: RangeId, it: &Assignment<W>) -> bool {
        it.assignee.is_gateway && self.lacks_working_majority(range)
    }

    /// Whether half or more of a range's voters are silent or stalled.
    fn lacks_working_majority(&self, range: RangeId) -> bool {
        let Assignments { live, stalled, .. } = &self.placed.assignments;
        self.shared.ranges.get(range).map(|known| known.voters()).is_some_and(|voters| {
            let working = voters.iter().filter(|node| live.contains(*node) && !stalled.contains(*node));
            working.count() <= voters.len() / 2
        })
    }

    fn has_live_majority(&self, range: &Descriptor) -> bool {
        let (voters, live) = (range.voters(), &self.placed.assignments.live);
        voters.iter().filter(|node| live.contains(*node)).count() > voters.len() / 2
    }

    /// Keeps [`Leader::unserved_ranges`](crate::Leader::unserved_ranges) current.
    fn track_outage(&mut self, range: RangeId, now: Duration) {
        let it = self.placed.assignments.ranges.get(&range);
        let is_served = it.is_some_and(|it| it.phase == Phase::Served && !self.stalls_at_gateway(range, it));
        let is_lost = !is_served && self.lacks_working_majority(range);
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else { return };
        if is_served {
            if it.unserved_since.take().is_some() {
                self.shared.progress.end_outage(range);
            }
            return;
        }
        self.placed.assignments.busy.insert(range);
        let since = *it.unserved_since.get_or_insert(now);
        let timeout = if is_lost { LOST_MAJORITY_TIMEOUT } else { UNAVAILABLE_TIMEOUT };
        if since + self.shared.scale(timeout) + it.transfer_time() <= now {
            self.shared.progress.begin_outage(range);
            self.give_up_changes(range);
        }
    }

    pub(super) fn is_stalled(&self, node: NodeId) -> bool {
        self.placed.assignments.stalled.contains(&node)
    }

    pub(super) fn reluctance(&self, node: NodeId) -> u8 {
        self.unwillingness(node)
            + u8::from(self.has_full_disk(node))
            + STALLED_RELUCTANCE * u8::from(self.is_stalled(node))
    }

    /// After the assignee it prefers this node, which alone is known to reach the live voters. `None`: no voter is left to try, or too
    /// few are live.
    fn choose(&self, range: RangeId) -> Option<NodeId> {
        let (it, known) = self.placed.assignments.ranges.get(&range).zip(self.shared.ranges.get(range))?;
        let is_live = |node: &NodeId| self.placed.assignments.live.contains(node);
        let mut voters = known.nodes(&[Role::Voter, Role::Incoming, Role::Outgoing]);
        // The directory may be a change behind, after which the live ones are enough.
        if !self.has_live_majority(&known) && self.shared.progress.gate(range).is_none() && !known.is_joint()
        {
            return None;
        }
        let turn = range.0 as usize % voters.len().max(1);
        voters.rotate_left(turn);
        voters.retain(|node| is_live(node) && !it.refusers.contains(node));
        voters
            .into_iter()
            .min_by_key(|node| (self.reluctance(*node), *node != it.assignee.node, *node != self.node))
    }

    fn offer_to_next(&mut self, range: RangeId, now: Duration) {
        if let Some(node) = self.choose(range) {
            return self.offer_to(range, Assignee { node, is_gateway: false });
        }
        if let Some(it) = self.placed.assignments.ranges.get_mut(&range) {
            it.refusers.clear();
            it.phase = Phase::Vacant { retry_at: now + HEARTBEAT_INTERVAL };
        }
    }

    pub(super) fn next_assignment_number(&mut self) -> u64 {
        self.placed.assignments.last_number += 1;
        self.placed.assignments.last_number
    }

    pub(super) fn offer_to(&mut self, range: RangeId, assignee: Assignee) {
        let number = self.next_assignment_number();
        let (assignments, now) = (&mut self.placed.assignments, self.env.mono());
        let Some(it) = assignments.ranges.get_mut(&range) else { return };
        assignments.busy.insert(range);
        assert!(
            it.number < number,
            "a range's fences rise, so that no earlier assignment can commit after a later one"
        );
        (it.number, it.assignee, it.since, it.successor) = (number, assignee, now, None);
        it.was_delegated |= assignee.is_gateway;
        it.proposals.iter_mut().for_each(Forwarded::put_in_doubt);
        self.shared.leaders.lock().remove(&range);
        self.send_offer(range, now);
    }

    fn send_offer(&mut self, range: RangeId, now: Duration) {
        let asks_for_intents = self.shared.progress.gate(range) == Some(Gate::Unfenced);
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else { return };
        it.phase = Phase::Offered { repeat_at: now + 3 * HEARTBEAT_INTERVAL };
        let (Assignee { node, is_gateway: is_for_gateway }, number) = (it.assignee, it.number);
        self.order(node, range, number, Kind::Assign(Assign { is_for_gateway, asks_for_intents }));
    }

    pub(super) fn order(&mut self, to: NodeId, range: RangeId, assignment: u64, kind: Kind) {
        let Some(term) = self.lease().map(|lease| lease.term().0) else { return };
        self.send_placement(
            to,
            Envelope { term, range: range.0, assignment, descriptors: vec![], kind: Some(kind) },
        );
    }

    /// The assignee does not serve the range. The next one is that with the longer log, if it has named one.
    fn vacate(&mut self, range: RangeId, ahead: Option<NodeId>) {
        let now = self.env.mono();
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else { return };
        if it.phase != Phase::Served {
            it.refusers.push(it.assignee.node);
        }
        let failed = std::mem::replace(&mut it.assignee.is_gateway, false).then_some(it.assignee.node);
        let is_failed =
            |(_, wanted, _): &mut (W, Option<Assignee>, _)| wanted.is_some_and(|to| Some(to.node) == failed);
        let waiters = it.waiters.extract_if(.., is_failed);
        self.replies.extend(waiters.map(|(waiter, ..)| (waiter, Err(ProposeError::CannotDelegate))));
        it.assignee.node = ahead.unwrap_or(it.assignee.node);
        it.successor = None;
        self.placed.assignments.busy.insert(range);
        self.shared.leaders.lock().remove(&range);
        self.offer_to_next(range, now);
    }

    /// Moves the leadership without putting a proposal in doubt.
    pub(super) fn hand_on(&mut self, range: RangeId, to: Assignee) {
        if let Some(it) = self.placed.assignments.ranges.get_mut(&range) {
            it.successor = Some(to).filter(|to| *to != it.assignee);
            self.send_proposals(range);
        }
    }

    pub(super) fn on_answer(&mut self, from: NodeId, envelope: &Envelope, answer: Kind) {
        self.placed.assignments.unanswered_since.remove(&from);
        let range = RangeId(envelope.range);
        let it = self.placed.assignments.ranges.get(&range);
        let phase =
            it.filter(|it| it.number == envelope.assignment && it.assignee.node == from).map(|it| it.phase);
        match (answer, phase) {
            (Kind::Serving(serving), Some(Phase::Offered { .. })) => self.on_serving(range, serving),
            (Kind::Refused(refused), Some(Phase::Offered { .. } | Phase::Served)) => {
                self.on_refused(range, refused.ahead.map(NodeId));
            }
            (Kind::Proposed(proposed), _) => self.on_proposed(range, proposed, phase == Some(Phase::Served)),
            (Kind::Report(report), _) => self.on_report(from, report),
            (Kind::Progress(progress), _) => self.on_progress(from, progress),
            _ => {}
        }
    }

    /// A gateway stops serving by itself when its epoch ends, perhaps because it cannot reach a majority. Its node then needs an election
    /// as any other does, so the others come first.
    fn on_refused(&mut self, range: RangeId, ahead: Option<NodeId>) {
        let it = self.placed.assignments.ranges.get_mut(&range);
        if let Some(it) = it.filter(|it| it.phase == Phase::Served && it.assignee.is_gateway) {
            it.refusers.push(it.assignee.node);
        }
        self.vacate(range, ahead);
    }

    fn on_serving(&mut self, range: RangeId, serving: Serving) {
        // Otherwise its descriptor has left a gap, which the report of another replica will close.
        let is_known = |known: Arc<Descriptor>| {
            (known.version, known.conf_version) >= (serving.version, serving.conf_version)
        };
        let now = self.env.mono();
        let it = self.placed.assignments.ranges.get_mut(&range);
        let Some(it) = it.filter(|_| self.shared.ranges.get(range).is_some_and(is_known)) else { return };
        (it.phase, it.since, it.was_delegated) = (Phase::Served, now, it.assignee.is_gateway);
        it.refusers.clear();
        self.shared.leaders.lock().insert(range, it.assignee.node);
        self.require(range, serving.applied.unwrap_or_default().into());
        match self.shared.progress.gate(range) {
            Some(Gate::Unfenced) if serving.has_intents => self.set_gate(range, Some(Gate::Unrecovered)),
            Some(Gate::Unfenced | Gate::Reclaiming) => self.set_gate(range, None),
            Some(Gate::Unrecovered) | None => {}
        }
        self.track_outage(range, now);
        self.send_proposals(range);
        self.wake_waiters(range, now);
    }

    /// A node that has restarted has forgotten its assignments.
    fn on_report(&mut self, from: NodeId, report: Report) {
        let (served, now) = (BTreeSet::from_iter(report.assignments), self.env.mono());
        let is_lost = |it: &Assignment<W>| {
            it.phase == Phase::Served
                && it.assignee.node == from
                && it.since + SURVEY_INTERVAL <= now
                && !served.contains(&it.number)
        };
        let ranges = self.placed.assignments.ranges.iter();
        for range in Vec::from_iter(ranges.filter(|(_, it)| is_lost(it)).map(|(range, _)| *range)) {
            self.vacate(range, None);
        }
    }

    /// See [`Leader::delegate`](crate::Leader::delegate) and [`Change::Leader`](super::Change::Leader).
    pub(in crate::driver) fn assign_to(&mut self, range: RangeId, node: NodeId, is_gateway: bool, waiter: W) {
        let is_voter = self
            .shared
            .ranges
            .get(range)
            .is_some_and(|it| it.voters().contains(&node) && it.frozen_for().is_none());
        let is_fit = is_voter
            && self.placed.assignments.live.contains(&node)
            && !self.is_stalled(node)
            && self.shared.progress.gate(range).is_none();
        let it = self.placed.assignments.ranges.get_mut(&range);
        let Some(it) = it.filter(|it| is_fit && it.phase == Phase::Served && !it.assignee.is_gateway) else {
            return self.replies.push((waiter, Err(ProposeError::CannotDelegate)));
        };
        let (to, now) = (Assignee { node, is_gateway }, self.env.mono());
        it.waiters.push((waiter, Some(to), now + self.shared.scale(ACCEPT_TIMEOUT)));
        self.placed.assignments.busy.insert(range);
        self.hand_on(range, to);
        self.wake_waiters(range, now);
    }

    /// See [`Leader::reclaim`](crate::Leader::reclaim). Its gateway's node goes on leading it, which needs no election, unless that
    /// has missed a heartbeat: it would still count as live for a while.
    pub(in crate::driver) fn reclaim(&mut self, range: RangeId, waiter: W) {
        let now = self.env.mono();
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else {
            return self.replies.push((waiter, Err(ProposeError::NotLeader)));
        };
        it.waiters.push((waiter, None, now + RECALL_TIMEOUT));
        it.successor.take_if(|successor| successor.is_gateway);
        if it.assignee.is_gateway {
            let heard = self.shared.liveness.heard(it.assignee.node);
            let is_silent = heard.is_none_or(|heard| heard.at + 2 * HEARTBEAT_INTERVAL <= now);
            it.refusers.extend(is_silent.then_some(it.assignee.node));
            self.vacate(range, is_silent.then_some(self.node));
        }
        self.placed.assignments.busy.insert(range);
        self.wake_waiters(range, now);
    }

    fn wake_waiters(&mut self, range: RangeId, now: Duration) {
        let index = self.shared.known_state(range).applied;
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else { return };
        let serving = (it.phase == Phase::Served).then_some(it.assignee);
        let mut is_unsettled = false;
        for (waiter, wanted, until) in std::mem::take(&mut it.waiters) {
            let result = match (wanted, serving) {
                (Some(_), _) if wanted == serving => Ok(Applied { range, index }),
                (None, Some(Assignee { is_gateway: false, .. })) => Ok(Applied { range, index }),
                _ if now < until => {
                    it.waiters.push((waiter, wanted, until));
                    continue;
                }
                (Some(_), _) => {
                    it.successor.take_if(|successor| Some(*successor) == wanted);
                    Err(ProposeError::CannotDelegate)
                }
                (None, _) => {
                    is_unsettled |= it.was_delegated;
                    Ok(Applied { range, index: u64::MAX })
                }
            };
            self.replies.push((waiter, result));
        }
        if is_unsettled && self.shared.progress.gate(range).is_none() {
            self.set_gate(range, Some(Gate::Reclaiming));
        }
    }
}
