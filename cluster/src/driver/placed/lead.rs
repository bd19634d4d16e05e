//! A replica's side of an assignment: it wins the range, fences it, and then proposes what the meta leader sends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use storage::engine::{AnySnapshot, Engine as _, RangeId, WriteBatch};

use crate::command::Command;
use crate::driver::Driver;
use crate::group::{Group, Leadership, Origin};
use crate::limits::{ASSIGNMENT_TIMEOUT, HEARTBEAT_INTERVAL, MAX_PROMOTION_LAG, SLOWEST_LINK_BYTES};
use crate::placement::Target;
use crate::proto::placement::envelope::Kind;
use crate::proto::placement::propose::Action;
use crate::proto::placement::proposed::{Outcome, Refusal};
use crate::proto::placement::{Assign, Envelope, Propose, Proposed, Refused, Report, Serving, Survey};
use crate::{Descriptor, NodeId, ProposeError, Result, Term, keys, remote};

/// Orders the assignments of a range over all leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fence {
    pub(crate) term: u64,
    pub(crate) assignment: u64,
}

impl Fence {
    /// Before the first assignment of a lease.
    pub(crate) fn of_term(term: Term) -> Fence {
        Fence { term: term.0, assignment: 0 }
    }

    pub(crate) fn put(self, batch: &mut WriteBatch, range: RangeId) {
        keys::put(batch, keys::fence(range), &[self.term, self.assignment].map(u64::to_be_bytes).concat());
    }

    fn load(engine: &AnySnapshot, range: RangeId) -> Result<Fence> {
        match keys::get(engine, &keys::fence(range))?.unwrap_or_default().as_chunks() {
            ([term, assignment], []) => {
                Ok(Fence { term: u64::from_be_bytes(*term), assignment: u64::from_be_bytes(*assignment) })
            }
            _ => Err(storage::Error::Malformed { what: "fence of a range" }.into()),
        }
    }

    fn of(envelope: &Envelope) -> Fence {
        Fence { term: envelope.term, assignment: envelope.assignment }
    }
}

#[derive(Default)]
pub(super) struct Leads {
    ranges: BTreeMap<RangeId, Lead>,
    /// Those that may not be served yet.
    starting: BTreeSet<RangeId>,
    /// As the meta leader has said last.
    live: BTreeSet<NodeId>,
}

struct Lead {
    fence: Fence,
    meta_leader: NodeId,
    assign: Assign,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Electing { since: Duration },
    Fencing { since: Duration },
    Serving { fenced_at: u64, last_sequence: u64 },
}

impl<W> Driver<W> {
    pub(super) fn on_assign(&mut self, from: NodeId, envelope: &Envelope, assign: Assign) {
        let (range, fence) = (RangeId(envelope.range), Fence::of(envelope));
        match self.placed.leads.ranges.get(&range) {
            _ if Term(fence.term) < self.shared.liveness.newest_term() => return,
            Some(lead) if lead.fence == fence => return self.announce_serving(range),
            Some(lead) if lead.fence > fence => return,
            _ => {}
        }
        self.surrender_serving(range);
        let now = self.env.mono();
        let lead = Lead { fence, meta_leader: from, assign, phase: Phase::Electing { since: now } };
        self.placed.leads.ranges.insert(range, lead);
        match self.groups.get_mut(&range).filter(|group| group.is_placed() && group.is_voter()) {
            Some(group) => {
                if group.leadership == Leadership::Served {
                    group.leadership = Leadership::Begun;
                }
                group.forget_rejections();
                self.placed.leads.starting.insert(range);
                self.campaign_for_lead(range, now);
            }
            None => self.end_lead(range, None),
        }
    }

    fn campaign_for_lead(&mut self, range: RangeId, now: Duration) {
        let is_full = self.is_full();
        self.with_group(range, |group| {
            if !is_full && group.may_campaign(now) {
                group.campaign(now);
            }
        });
    }

    pub(super) fn look_after_leads(&mut self, now: Duration) {
        let timeout = self.shared.scale(ASSIGNMENT_TIMEOUT);
        for range in Vec::from_iter(self.placed.leads.starting.iter().copied()) {
            let phase = self.placed.leads.ranges.get(&range).map(|lead| lead.phase);
            match phase.zip(self.groups.get(&range)) {
                Some((Phase::Electing { .. }, group)) if group.leads() => {}
                Some((Phase::Electing { since }, group)) => {
                    let ahead =
                        group.ahead().filter(|_| since + HEARTBEAT_INTERVAL <= now && !group.is_candidate());
                    match ahead.is_some() || since + timeout <= now {
                        true => self.end_lead(range, ahead),
                        false => self.campaign_for_lead(range, now),
                    }
                }
                // A node that has led the range before needs no election, so only this shows that it is cut off from the majority.
                Some((Phase::Fencing { since }, group)) => {
                    let transfer_time =
                        Duration::from_secs((group.uncommitted_bytes() / SLOWEST_LINK_BYTES) as u64);
                    if since + timeout + transfer_time <= now {
                        self.end_lead(range, None);
                    }
                }
                Some((Phase::Serving { .. }, _)) | None => _ = self.placed.leads.starting.remove(&range),
            }
        }
    }

    /// Follows what raft has made of a placed range.
    pub(in crate::driver) fn check_lead(&mut self, range: RangeId) {
        let Some(group) = self.groups.get(&range) else { return };
        let (leads, leadership) = (group.leads(), group.leadership);
        let phase = self.placed.leads.ranges.get(&range).map(|lead| lead.phase);
        // An outgoing voter can win the range, and then commit the end of the joint configuration that its predecessor proposed.
        // Raft would let it go on leading as a learner, but moves and merges need a leader that votes.
        if !group.is_voter() && (leads || phase.is_some()) {
            self.leave_group(range);
            return self.end_lead(range, None);
        }
        if !leads && leadership != Leadership::None {
            self.leave_group(range);
        }
        match phase {
            Some(Phase::Electing { .. }) if leads && leadership != Leadership::None => {
                self.write_fence(range)
            }
            Some(Phase::Fencing { .. } | Phase::Serving { .. })
                if !leads || leadership == Leadership::None =>
            {
                self.end_lead(range, None);
            }
            _ => {}
        }
    }

    /// All entries of earlier leaders are applied, and so their fences.
    fn write_fence(&mut self, range: RangeId) {
        let stored = match Fence::load(&self.engine.snapshot(), range) {
            Ok(stored) => stored,
            Err(error) => return self.work.fault = Some(error),
        };
        // Its own last fence may not be applied yet.
        let proposed = self.groups.get(&range).and_then(Group::proposed_fence).unwrap_or_default();
        let Some(lead) = self.placed.leads.ranges.get_mut(&range) else { return };
        if lead.fence <= stored.max(proposed) {
            return self.end_lead(range, None);
        }
        let (fence, mut batch) = (lead.fence, WriteBatch::new());
        lead.phase = Phase::Fencing { since: self.env.mono() };
        fence.put(&mut batch, range);
        self.propose(range, Command::Write(batch), Origin::Fence { range, fence });
    }

    /// The proposal of a fence has ended.
    pub(in crate::driver) fn on_fenced(&mut self, range: RangeId, fence: Fence, index: Option<u64>) {
        let Some(lead) = self.placed.leads.ranges.get_mut(&range).filter(|lead| lead.fence == fence) else {
            return;
        };
        let Some(fenced_at) = index else { return self.end_lead(range, None) };
        lead.phase = Phase::Serving { fenced_at, last_sequence: 0 };
        self.with_group(range, |group| group.leadership = Leadership::Served);
        self.announce_serving(range);
    }

    fn announce_serving(&mut self, range: RangeId) {
        let Some(Lead { fence, meta_leader, assign, phase: Phase::Serving { .. } }) =
            self.placed.leads.ranges.get(&range)
        else {
            return;
        };
        let Some(own) = self.own_descriptor(range) else { return };
        let has_intents = match assign.asks_for_intents.then(|| self.has_intents(own)).transpose() {
            Ok(has_intents) => has_intents.unwrap_or(false),
            Err(error) => return self.work.fault = Some(error),
        };
        let applied = self.shared.apply_state(range).map(Into::into);
        let serving = Serving { applied, has_intents, version: own.version, conf_version: own.conf_version };
        self.answer(*meta_leader, range, *fence, Kind::Serving(serving));
    }

    fn has_intents(&self, own: &Descriptor) -> Result<bool> {
        Ok(!remote::intents(&self.engine.snapshot(), own, 1)?.is_empty())
    }

    /// Tells the meta leader, if the range is assigned to this node, that it serves it no more.
    pub(in crate::driver) fn end_lead(&mut self, range: RangeId, ahead: Option<NodeId>) {
        if let Some(lead) = self.placed.leads.ranges.remove(&range) {
            let refused = Refused { ahead: ahead.map(|node| node.0) };
            self.answer(lead.meta_leader, range, lead.fence, Kind::Refused(refused));
        }
    }

    pub(in crate::driver) fn end_leads(&mut self) {
        for range in Vec::from_iter(self.placed.leads.ranges.keys().copied()) {
            self.end_lead(range, None);
        }
    }

    /// The index of the fence, if the range is served for a gateway of that lease.
    pub(in crate::driver) fn fenced_for_gateway(&self, range: RangeId, term: Term) -> Option<u64> {
        let lead = self.placed.leads.ranges.get(&range)?;
        let Phase::Serving { fenced_at, .. } = lead.phase else { return None };
        (lead.assign.is_for_gateway && lead.fence.term == term.0).then_some(fenced_at)
    }

    fn answer(&mut self, to: NodeId, range: RangeId, fence: Fence, kind: Kind) {
        let (Fence { term, assignment }, descriptors) = (fence, self.placed.directory.unlisted());
        self.send_placement(to, Envelope { term, range: range.0, assignment, descriptors, kind: Some(kind) });
    }

    pub(super) fn on_propose(&mut self, from: NodeId, envelope: &Envelope, propose: Propose) {
        let (range, fence, sequence) = (RangeId(envelope.range), Fence::of(envelope), propose.sequence);
        match self.placed.leads.ranges.get_mut(&range).filter(|lead| lead.fence == fence) {
            Some(Lead { phase: Phase::Serving { last_sequence, .. }, .. }) if *last_sequence < sequence => {
                *last_sequence = sequence;
            }
            Some(_) => return,
            None => return self.answer(from, range, fence, Kind::Refused(Refused::default())),
        }
        let origin = Origin::Forwarded { range, from, fence, sequence };
        match self.command_of(range, propose) {
            Ok(Some(command)) => self.propose(range, command, origin),
            Ok(None) => self.reply(origin, Ok(crate::Applied { range, index: 0 })),
            Err(error) => self.reply(origin, Err(error)),
        }
    }

    /// `None`: there is nothing left to do.
    fn command_of(&mut self, range: RangeId, propose: Propose) -> Result<Option<Command>, ProposeError> {
        self.watch_disk();
        let (own, group) =
            self.own_descriptor(range).zip(self.groups.get(&range)).ok_or(ProposeError::NotLeader)?;
        if propose.version.is_some_and(|version| version != own.version || group.is_splitting()) {
            return Err(ProposeError::RangeChanged);
        }
        let command = match propose.action.ok_or(ProposeError::RangeChanged)? {
            Action::Replicas(target) => return self.replicas_step(own, group, &Target::from(&target)),
            Action::Merge(source) => self.merge_command(own, RangeId(source))?,
            Action::Command(bytes) => {
                Command::decode(range, &bytes).map_err(|_| ProposeError::RangeChanged)?
            }
        };
        match &command {
            Command::Write(_) | Command::Split(_) if own.frozen_for().is_some() => {
                Err(ProposeError::RangeChanged)
            }
            // Nothing would take its records along.
            Command::Mark(marks) if marks.frozen_for.is_some() && self.has_intents(own).unwrap_or(true) => {
                Err(ProposeError::Behind)
            }
            Command::Write(_) if !self.disk.admits(&command) => Err(ProposeError::DiskFull),
            _ => Ok(Some(command)),
        }
    }

    fn replicas_step(
        &self,
        own: &Descriptor,
        group: &Group<W>,
        target: &Target,
    ) -> Result<Option<Command>, ProposeError> {
        let Some(change) = target.next_change(own) else { return Ok(None) };
        let is_close = |node: &NodeId| {
            own.voters().contains(node) || group.lag(*node).is_some_and(|lag| lag <= MAX_PROMOTION_LAG)
        };
        let promotes = change.enter_joint().is_some();
        if group.is_changing() || promotes && !target.voters.iter().all(is_close) {
            return Err(ProposeError::Behind);
        }
        Ok(Some(Command::Replicas(change)))
    }

    /// Every replica has the source's whole log, so that none needs a snapshot for the merge.
    fn merge_command(&self, own: &Descriptor, source: RangeId) -> Result<Command, ProposeError> {
        let frozen = self.own_descriptor(source).filter(|frozen| frozen.frozen_for() == Some(own.range));
        let (frozen, group) = frozen.zip(self.groups.get(&source)).ok_or(ProposeError::RangeChanged)?;
        if Target::of(frozen) != Target::of(own) || own.frozen_for().is_some() {
            return Err(ProposeError::RangeChanged);
        }
        let is_everywhere =
            group.leads() && group.is_applied() && group.matched().all(|(_, at)| at == group.last_index());
        let state = self.shared.apply_state(source).filter(|_| is_everywhere).ok_or(ProposeError::Behind)?;
        Ok(Command::Merge { source, state })
    }

    /// The outcome of a forwarded proposal. An unknown one follows from the end of the assignment.
    pub(in crate::driver) fn answer_proposal(
        &mut self,
        (range, from, fence, sequence): (RangeId, NodeId, Fence, u64),
        result: Result<(), ProposeError>,
    ) {
        let outcome = match result {
            Ok(()) => Outcome::Applied(self.shared.apply_state(range).unwrap_or_default().into()),
            Err(ProposeError::RangeChanged) => Outcome::Refusal(Refusal::RangeChanged.into()),
            Err(ProposeError::DiskFull) => Outcome::Refusal(Refusal::DiskFull.into()),
            Err(ProposeError::Behind) => Outcome::Refusal(Refusal::Behind.into()),
            Err(ProposeError::Overloaded | ProposeError::NotLeader) => {
                Outcome::Refusal(Refusal::Overloaded.into())
            }
            Err(_) => return,
        };
        self.answer(from, range, fence, Kind::Proposed(Proposed { sequence, outcome: Some(outcome) }));
    }

    pub(super) fn on_survey(&mut self, from: NodeId, envelope: &Envelope, survey: Survey) {
        if Term(envelope.term) < self.shared.liveness.newest_term() {
            return;
        }
        self.shared.yields_to_clients.store(survey.yields_to_clients, Relaxed);
        let live = survey.live_nodes.iter().copied().map(NodeId).collect();
        if self.placed.leads.live != live {
            self.placed.leads.live = live;
            self.quiesce.wake();
        }
        let is_served =
            |lead: &&Lead| lead.fence.term == envelope.term && matches!(lead.phase, Phase::Serving { .. });
        let assignments = Vec::from_iter(
            self.placed.leads.ranges.values().filter(is_served).map(|lead| lead.fence.assignment),
        );
        if assignments.iter().sum::<u64>() != survey.assignments
            || !self.placed.directory.unlisted().is_empty()
        {
            self.answer(from, RangeId(0), Fence::of(envelope), Kind::Report(Report { assignments }));
        }
        let served =
            Vec::from_iter(self.placed.leads.ranges.iter().filter_map(|(range, lead)| match lead.phase {
                Phase::Serving { fenced_at, .. } if lead.fence.term == envelope.term => {
                    Some((*range, fenced_at))
                }
                _ => None,
            }));
        let mut progress = self.answer_survey(&survey, served);
        progress.connected = self.probe_if_asked(&survey);
        self.answer(from, RangeId(0), Fence::of(envelope), Kind::Progress(progress));
    }

    pub(in crate::driver) fn is_live_replica(&self, node: NodeId) -> bool {
        self.placed.leads.live.contains(&node)
    }

    /// Whether this node leads the range, and a live replica lacks something.
    pub(in crate::driver) fn owes_live_replica(&self, group: &Group<W>) -> bool {
        group.leads() && group.matched().any(|(node, _)| self.is_live_replica(node) && group.owes(node))
    }

    /// With every heartbeat interval.
    pub(in crate::driver) fn ping_placed(&mut self) {
        for range in self.ranges_where(|group| group.is_placed() && self.owes_live_replica(group)) {
            self.with_group(range, Group::ping);
        }
    }
}
