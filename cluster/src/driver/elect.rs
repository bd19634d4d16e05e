//! Elections: which node campaigns and when, and which messages of other nodes reach raft.
//!
//! Only the meta group has elections of its own. When its lease acknowledgement has expired (`liveness`), a voter waits for its
//! rank's delay and starts a pre-vote. The winner campaigns in all other groups. Where another node has the longer log it
//! cannot win: then that one campaigns, brings it up to date, and transfers leadership of the group.

use std::time::Duration;

use raft::eraftpb::{Message, MessageType};
use storage::engine::RangeId;

use super::{Driver, Office};
use crate::group::{Group, Lead};
use crate::keys::META;
use crate::limits::{BEAT_EVERY, ELECTION, GATHER_LIMIT, RANK_DELAY, RELUCTANCE};
use crate::liveness::{Promise, Quorum};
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
    pub(super) full_told_at: Option<Duration>,
    /// The log has rejected something since it was cut last.
    pub(super) lacks_room: bool,
    ticked_at: Option<Duration>,
    pub(super) follow_up_at: Duration,
}

impl<W> Driver<W> {
    pub(super) fn tick(&mut self) {
        let now = self.env.mono();
        if self.timers.ticked_at.replace(now).is_some_and(|before| before + ELECTION < now) {
            // This node has stood still, and its leader may have, too.
            self.with_group(META, |meta| meta.hold_back(now + BEAT_EVERY));
        }
        self.watch_disk();
        self.transfer_leadership_if_low(now);
        if !self.shared.liveness.leads() {
            self.give_way_if_in_office();
        }
        if matches!(self.office, Office::Following) {
            self.stand_if_due(now);
        }
        if !self.rests() {
            self.look_after_groups(now);
        }
    }

    fn look_after_groups(&mut self, now: Duration) {
        match self.office {
            Office::Following => {}
            Office::Leaving { .. } => self.leave_when_followed(),
            Office::Gathering | Office::Opening | Office::Serving(_) => self.gather_or_give_way(now),
        }
        self.serve_new_ranges();
        if self.timers.follow_up_at <= now && self.network.is_some() {
            self.timers.follow_up_at = now + BEAT_EVERY;
            let company = self.company();
            self.pass_on_leads();
            self.follow_up();
            self.give_way_if_starved();
            self.draw_line();
            self.place_replicas();
            self.name_spares();
            self.rest_if_quiet(company);
        }
    }

    fn give_way_if_in_office(&mut self) {
        if !matches!(self.office, Office::Following) {
            self.give_way();
        }
    }

    /// Also under a lease: the range of a split may have gone to a node that had not heard of that lease.
    fn gather_or_give_way(&mut self, now: Duration) {
        if !self.cannot_gather(now) {
            return self.gather();
        }
        tracing::warn!("this node gives up the lead: it is too far behind in some range");
        self.give_way();
    }

    /// Whether some range has withstood this node for too long. A snapshot may be what it takes: one that is in flight is
    /// waited for, and one that has arrived earns more time.
    pub(super) fn is_overdue(&self, now: Duration) -> bool {
        self.timers.gathers_since.is_some_and(|since| since + GATHER_LIMIT < now)
    }

    /// A node that has won a range for this one cannot bring it up to date, and the meta group is passed on to the others.
    fn is_hopeless(&self) -> bool {
        let is_stuck = |group: &Group<W>| group.is_left_behind() && group.has_leader();
        self.groups.get(&META).is_some_and(|meta| meta.lead != Lead::None)
            && self.groups.values().any(is_stuck)
    }

    fn cannot_gather(&mut self, now: Duration) -> bool {
        if self.groups.values().all(Group::leads) || self.is_alone() {
            self.timers.gathers_since = None;
            return false;
        }
        self.timers.gathers_since.get_or_insert(now);
        (self.is_overdue(now) || self.is_hopeless())
            && !self.transfers.keys().any(|node| self.is_receiving(*node))
    }

    fn stand_if_due(&mut self, now: Duration) {
        if self.is_full() {
            return;
        }
        let Some(meta) = self.groups.get(&META).filter(|meta| meta.may_stand(now)) else { return };
        if meta.is_only_voter() {
            return self.with_group(META, |meta| meta.campaign(now));
        }
        let promise = self.shared.liveness.promise();
        // The delay looks at every group.
        if promise.until <= now && promise.until + self.delay(promise, now) <= now {
            self.vote(|meta| meta.campaign(now));
        }
    }

    /// How long after the end of its lease acknowledgement this node campaigns.
    fn delay(&self, promise: Promise, now: Duration) -> Duration {
        let mut order = self.shared.ranges.get(META).map(|meta| meta.voters()).unwrap_or_default();
        order.sort_by_key(|id| {
            (Some(*id) != promise.successor, Some(*id) == promise.to, self.unwillingness(*id), *id)
        });
        let rank = order.iter().position(|id| *id == self.node).unwrap_or(order.len());
        let is_reluctant =
            now < self.timers.reluctant_until || self.unwillingness(self.node) > 0 || self.disk.is_low();
        let is_named = promise.successor == Some(self.node);
        let reasons = u32::from(is_reluctant && !is_named) + u32::from(self.is_left_behind());
        RANK_DELAY * rank as u32 + RELUCTANCE * reasons
    }

    /// It may well win the meta group, whose log is short; but only a leader sends snapshots.
    fn is_left_behind(&self) -> bool {
        self.groups.values().any(Group::is_left_behind)
    }

    /// Steps the meta group with something that may make it vote, if it is free to.
    fn vote(&mut self, step: impl FnOnce(&mut Group<W>)) {
        let Some((meta, ballot)) = self.groups.get_mut(&META).zip(self.shared.liveness.ballot()) else {
            return;
        };
        let before = meta.term();
        step(meta);
        ballot.cast(meta.term());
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
        for range in self.ranges_where(|group| group.range != META && group.may_stand(now)) {
            let Some(group) = self.groups.get_mut(&range) else { continue };
            match group.appeal(now).zip(self.network.as_ref()) {
                // If this is lost the node campaigns again itself.
                Some((node, network)) => drop(network.transport.send(node, vec![Frame::Stand(range)])),
                None => self.with_group(range, |group| group.campaign(now)),
            }
        }
    }

    /// A node that is alone leads its groups again, after a full disk.
    pub(super) fn campaign_alone(&mut self) {
        let now = self.env.mono();
        for range in self.ranges_where(|group| group.may_stand(now)) {
            self.with_group(range, |group| group.campaign(now));
        }
    }

    /// Gives the groups that this node has won for its leader to that one.
    pub(super) fn pass_on_leads(&mut self) {
        if !matches!(self.office, Office::Following) {
            return;
        }
        match self.promised() {
            Some(Promise { to: Some(leader), serves: None, .. }) => {
                for range in self.ranges_where(|group| group.range != META && group.lead == Lead::Begun) {
                    self.with_group(range, |group| group.transfer_to(leader));
                }
            }
            _ => self.leave_groups(|group| group.range != META && group.leads()),
        }
    }

    pub(super) fn promised(&self) -> Option<Promise> {
        Some(self.shared.liveness.promise()).filter(|promise| self.env.mono() < promise.until)
    }

    pub(super) fn receive(&mut self, from: NodeId, frame: Frame) {
        match frame {
            Frame::Raft { range, kept, message } if message.from == from.0 => self.hear(range, kept, message),
            Frame::Raft { .. } => {
                tracing::warn!(from = from.0, "a node has sent a message in another one's name")
            }
            Frame::Line(line) => self.hear_line(line),
            Frame::Stand(range) => {
                let is_wanted = self.promised().is_some_and(|p| p.to == Some(from) && p.serves.is_none());
                let now = self.env.mono();
                if is_wanted && self.groups.get(&range).is_some_and(|g| g.range != META && g.may_stand(now)) {
                    self.with_group(range, |group| group.campaign(now));
                }
            }
        }
    }

    /// A range that this node does not have yet will come by a split or a snapshot; raft sends its messages again.
    fn hear(&mut self, range: RangeId, kept: u64, message: Message) {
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
        group.kept = group.kept.max(kept);
        let (now, from) = (self.env.mono(), NodeId(message.from));
        let asks = matches!(message.msg_type, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        // The reply to its own pre-vote makes a node vote for itself.
        let may_vote = asks || message.msg_type == MessageType::MsgRequestPreVoteResponse;
        let is_order = message.msg_type == MessageType::MsgTimeoutNow;
        let stagger = if may_vote { self.delay(Promise::default(), now) } else { Duration::ZERO };
        let step = |group: &mut Group<W>| group.receive(message, now, stagger);
        match range {
            META if may_vote => self.vote(step),
            META if is_order => {}
            _ if is_order && matches!(self.office, Office::Following) => {}
            _ if asks && self.would_disturb(from) => {}
            _ => self.with_group(range, step),
        }
    }

    /// Whether a candidate would take a range from a node that serves.
    fn would_disturb(&self, candidate: NodeId) -> bool {
        let serves_elsewhere = |promise: Promise| promise.serves.is_some() && promise.to != Some(candidate);
        self.lease().is_some() || self.promised().is_some_and(serves_elsewhere)
    }

    pub(super) fn quorum(&self) -> Quorum {
        let meta = self.shared.ranges.get(META);
        Quorum(meta.map_or([vec![self.node], vec![]], |meta| [meta.voters(), meta.former_voters()]))
    }
}
