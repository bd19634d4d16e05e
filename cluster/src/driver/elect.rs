//! Elections: which node campaigns and when, and which messages of other nodes reach raft.
//!
//! Only the meta group has elections of its own. When its lease acknowledgement has expired (`liveness`), a voter waits for its
//! rank's delay and starts a pre-vote. The winner campaigns in all other groups. Where another node has the longer log it
//! cannot win: then that one campaigns, brings it up to date, and transfers leadership of the group.

use std::time::Duration;

use raft::eraftpb::{Message, MessageType};
use storage::engine::RangeId;

use super::{Driver, LeaseState};
use crate::group::{Group, Leadership};
use crate::keys::META;
use crate::limits::{ELECTION, GATHER_TIMEOUT, HEARTBEAT_INTERVAL, RANK_DELAY, RELUCTANCE};
use crate::liveness::{LeaseAck, Quorum};
use crate::metrics::Counters;
use crate::transport::Frame;
use crate::{Error, NodeId};

/// By the monotonic clock.
#[derive(Default)]
pub(super) struct Timers {
    /// The last term in which this node has won the meta group, and when.
    pub(super) led_term: u64,
    pub(super) elected_at: Duration,
    /// Since when it lacks leadership of some range.
    pub(super) gathers_since: Option<Duration>,
    pub(super) reluctant_until: Duration,
    /// Since when it serves although its wall clock disagrees with the majority.
    pub(super) wrong_clock_since: Option<Duration>,
    pub(super) full_logged_at: Option<Duration>,
    /// The log has rejected something since it was cut last.
    pub(super) lacks_room: bool,
    ticked_at: Option<Duration>,
    pub(super) follow_up_at: Duration,
}

impl<W> Driver<W> {
    pub(super) fn tick(&mut self) {
        let now = self.env.mono();
        if self.timers.ticked_at.replace(now).is_some_and(|before| before + ELECTION < now) {
            // This node was paused, and its leader may have been, too.
            self.with_group(META, |meta| meta.hold_back(now + HEARTBEAT_INTERVAL));
        }
        self.watch_disk();
        self.check_epoch();
        self.transfer_leadership_if_low(now);
        self.watch_clock(now);
        if !self.shared.liveness.leads() {
            self.yield_if_leading();
        }
        if matches!(self.lease_state, LeaseState::Following) {
            self.campaign_if_due(now);
        }
        self.tick_placed(now);
        if !self.is_quiesced() {
            self.look_after_groups(now);
        }
    }

    fn look_after_groups(&mut self, now: Duration) {
        match self.lease_state {
            LeaseState::Following => {}
            LeaseState::Leaving { .. } => self.leave_when_followed(),
            LeaseState::Gathering | LeaseState::Opening | LeaseState::Serving(_) => self.gather_or_yield(now),
        }
        self.serve_new_ranges();
        if self.timers.follow_up_at <= now && self.network.is_some() {
            self.timers.follow_up_at = now + HEARTBEAT_INTERVAL;
            let peer_views = self.peer_views();
            self.pass_on_leads();
            self.follow_up();
            self.ping_placed();
            self.ask_for_commits();
            self.yield_if_stalled();
            self.send_truncation_point();
            self.place_replicas();
            self.name_spares();
            self.quiesce_if_quiet(peer_views);
        }
    }

    fn yield_if_leading(&mut self) {
        if !matches!(self.lease_state, LeaseState::Following) {
            self.yield_leadership();
        }
    }

    /// Also under a lease: the range of a split may have gone to a node that had not heard of that lease.
    fn gather_or_yield(&mut self, now: Duration) {
        if !self.cannot_gather(now) {
            return self.gather();
        }
        tracing::warn!("this node gives up leadership: it is too far behind in some range");
        self.yield_leadership();
    }

    /// Whether this node has failed to win some range for too long. A snapshot may be what it takes: one that is in flight is
    /// waited for, and one that has arrived earns more time.
    pub(super) fn is_overdue(&self, now: Duration) -> bool {
        let timeout = self.shared.liveness.backed_off(GATHER_TIMEOUT);
        self.timers.gathers_since.is_some_and(|since| since + timeout < now)
    }

    /// A node that has won a range for this one cannot bring it up to date, and the meta group is passed on to the others.
    fn is_hopeless(&self) -> bool {
        let is_stuck = |group: &Group<W>| group.is_left_behind() && group.has_leader();
        self.groups.get(&META).is_some_and(|meta| meta.leadership != Leadership::None)
            && self.global_groups().any(is_stuck)
    }

    fn cannot_gather(&mut self, now: Duration) -> bool {
        let lacks_ranges = !self.global_groups().all(Group::leads) && !self.is_alone();
        self.timers.gathers_since = lacks_ranges.then(|| self.timers.gathers_since.unwrap_or(now));
        (self.is_overdue(now) || lacks_ranges && self.is_hopeless())
            && !self.transfers.keys().any(|node| self.is_receiving(*node))
    }

    fn campaign_if_due(&mut self, now: Duration) {
        if self.is_full() || self.shared.liveness.has_grants() {
            return;
        }
        let Some(meta) = self.groups.get(&META).filter(|meta| meta.may_campaign(now)) else { return };
        let lease_ack = self.shared.liveness.lease_ack();
        if meta.is_only_voter() {
            // After a restart, a learner may still be a gateway on a grant of the process before.
            if lease_ack.until <= now || meta.is_alone() && !meta.may_have_more_replicas() {
                self.with_group(META, |meta| meta.campaign(now));
            }
            return;
        }
        // The delay looks at every group.
        let expiry = lease_ack.until + self.shared.liveness.campaign_backoff();
        if expiry <= now && expiry + self.delay(lease_ack, now) <= now {
            self.vote(|meta| meta.campaign(now));
        }
    }

    /// How long after the end of its lease acknowledgement this node campaigns.
    fn delay(&self, lease_ack: LeaseAck, now: Duration) -> Duration {
        let mut order = self.shared.ranges.get(META).map(|meta| meta.voters()).unwrap_or_default();
        order.sort_by_key(|id| {
            (Some(*id) != lease_ack.successor, Some(*id) == lease_ack.to, self.unwillingness(*id), *id)
        });
        let rank = order.iter().position(|id| *id == self.node).unwrap_or(order.len());
        let is_reluctant = now < self.timers.reluctant_until
            || self.unwillingness(self.node) > 0
            || self.disk.is_low()
            || self.shared.liveness.has_wrong_clock(self.node);
        let is_named = lease_ack.successor == Some(self.node);
        let reasons = u32::from(is_reluctant && !is_named) + u32::from(self.is_left_behind());
        self.shared.scale(RANK_DELAY * rank as u32 + RELUCTANCE * reasons)
    }

    /// It may well win the meta group, whose log is short; but only a leader sends snapshots.
    fn is_left_behind(&self) -> bool {
        self.global_groups().any(Group::is_left_behind)
    }

    /// Steps the meta group with something that may make it vote, if it is free to.
    fn vote(&mut self, step: impl FnOnce(&mut Group<W>)) {
        let Some((meta, vote_guard)) = self.groups.get_mut(&META).zip(self.shared.liveness.vote_guard())
        else {
            return;
        };
        let before = meta.term();
        step(meta);
        vote_guard.cast(meta.term());
        if meta.is_candidate() && meta.term() > before {
            Counters::add(&self.shared.counters.elections, 1);
        }
        self.touch(META);
    }

    /// The leader of the meta group campaigns in the groups that it does not lead.
    pub(super) fn gather(&mut self) {
        if self.is_full() {
            return;
        }
        let now = self.env.mono();
        for range in self.global_where(|group| group.may_campaign(now) && group.range != META) {
            let Some(group) = self.groups.get_mut(&range) else { continue };
            match group.appeal(now).zip(self.network.as_ref()) {
                // If this is lost the node campaigns again itself.
                Some((node, network)) => drop(network.transport.send(node, vec![Frame::Campaign(range)])),
                None => self.with_group(range, |group| group.campaign(now)),
            }
        }
    }

    /// A node that is alone leads its groups again, after a full disk.
    pub(super) fn campaign_alone(&mut self) {
        let now = self.env.mono();
        for range in self.global_where(|group| group.may_campaign(now)) {
            self.with_group(range, |group| group.campaign(now));
        }
    }

    /// Transfers to the leader the groups that this node has won on its behalf.
    pub(super) fn pass_on_leads(&mut self) {
        if !matches!(self.lease_state, LeaseState::Following) {
            return;
        }
        for range in self.global_where(|group| group.range != META && group.leads()) {
            match self.acked() {
                Some(LeaseAck { to: Some(leader), serves: None, .. }) => self.with_group(range, |group| {
                    if group.leadership == Leadership::Begun {
                        group.transfer_to(leader);
                    }
                }),
                _ => self.leave_group(range),
            }
        }
    }

    pub(super) fn acked(&self) -> Option<LeaseAck> {
        Some(self.shared.liveness.lease_ack()).filter(|lease_ack| self.env.mono() < lease_ack.until)
    }

    pub(super) fn receive(&mut self, from: NodeId, frame: Frame) {
        match frame {
            Frame::Raft { range, retained, message } if message.from == from.0 => {
                self.hear(range, retained, message)
            }
            Frame::Raft { .. } => {
                tracing::warn!(from = from.0, "a node has sent a message in another one's name")
            }
            Frame::TruncationPoint(point) => self.on_truncation_point(point),
            Frame::Placement(envelope) => self.on_placement(from, envelope),
            Frame::Campaign(range) => {
                let is_wanted = self.acked().is_some_and(|p| p.to == Some(from) && p.serves.is_none());
                let now = self.env.mono();
                if is_wanted
                    && self
                        .groups
                        .get(&range)
                        .is_some_and(|g| g.range != META && !g.is_placed() && g.may_campaign(now))
                {
                    self.with_group(range, |group| group.campaign(now));
                }
            }
        }
    }

    /// A range that this node does not have yet will come by a split or a snapshot; raft sends its messages again.
    fn hear(&mut self, range: RangeId, retained: u64, message: Message) {
        let Some(group) = self.groups.get_mut(&range) else { return };
        // A leader announces only commits that the follower has said it holds.
        let is_current = message.msg_type == MessageType::MsgHeartbeat && message.term >= group.term();
        if is_current && message.commit > group.last_index() {
            self.work.fault = Some(Error::Stale { range });
            return;
        }
        if group.is_contradicted_by(&message) {
            self.work.fault = Some(Error::Diverged { range });
            return;
        }
        group.retained = group.retained.max(retained);
        let now = self.env.mono();
        if group.is_placed() {
            return self.hear_placed(range, message, now);
        }
        let is_vote_request =
            matches!(message.msg_type, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        // The reply to its own pre-vote makes a node vote for itself.
        let may_vote = is_vote_request || message.msg_type == MessageType::MsgRequestPreVoteResponse;
        // Only the meta leader is to win a global range.
        let is_following = matches!(self.lease_state, LeaseState::Following);
        if message.msg_type == MessageType::MsgTimeoutNow && (range == META || is_following) {
            return;
        }
        if is_vote_request && range != META && self.would_disturb(&message) {
            return;
        }
        let stagger = if may_vote { self.delay(LeaseAck::default(), now) } else { Duration::ZERO };
        let step = |group: &mut Group<W>| group.receive(message, now, stagger);
        match range {
            META if may_vote => self.vote(step),
            _ => self.with_group(range, step),
        }
    }

    /// Any replica may win a placed range: its fence keeps the winner from serving an old assignment.
    fn hear_placed(&mut self, range: RangeId, message: Message, now: Duration) {
        let heartbeat = (message.msg_type == MessageType::MsgHeartbeat).then(|| message.clone());
        let mut can_follow = true;
        self.with_group(range, |group| {
            group.receive(message, now, Duration::ZERO);
            can_follow = heartbeat.is_none_or(|heartbeat| group.can_follow(&heartbeat));
        });
        if !can_follow {
            self.doom(range);
        }
    }

    /// Whether a candidate would take a range from a node that serves. One that has been told to campaign does not.
    fn would_disturb(&self, request: &Message) -> bool {
        if request.context == raft::CAMPAIGN_TRANSFER {
            return self.lease().is_some();
        }
        let candidate = NodeId(request.from);
        let serves_elsewhere =
            |lease_ack: LeaseAck| lease_ack.serves.is_some() && lease_ack.to != Some(candidate);
        self.lease().is_some() || self.acked().is_some_and(serves_elsewhere)
    }

    pub(super) fn quorum(&self) -> Quorum {
        let meta = self.shared.ranges.get(META);
        Quorum(meta.map_or([vec![self.node], vec![]], |meta| [meta.voters(), meta.former_voters()]))
    }
}
