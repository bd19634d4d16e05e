//! Delegation at a follower: as a gateway it leads the ranges that the meta leader delegates to it (`delegate`), for one epoch.
//!
//! A range takes the epoch's proposals from `accept` until `give_back`. If it is lost in between, the epoch ends, so no proposal
//! is taken after another node has led the range.
//!
//! A gateway exchanges no heartbeats with the other followers, and does not know which are live. It pings those that lack
//! something while the meta leader sends truncation points, which that does while a live one lacks something.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft::eraftpb::Message;
use storage::engine::RangeId;

use super::stall_check::Stall;
use super::{Driver, InjectedBug, LeaseState};
use crate::group::{Group, Leadership, Transfer};
use crate::keys::FIRST_DATA;
use crate::limits::{ACCEPT_TIMEOUT, GATHER_TIMEOUT, REPLICATION_STALL_TIMEOUT, SILENCE, SLOWEST_LINK_BYTES};
use crate::{Applied, Lease, NodeId, ProposeError};

pub(super) struct GatewayState<W> {
    epoch: Option<Arc<Lease>>,
    ranges: BTreeMap<RangeId, Phase<W>>,
    /// The meta leader's `MsgTimeoutNow` for ranges that are not accepted yet.
    offers: BTreeMap<RangeId, Message>,
    /// Of the ranges whose entries are not all committed and held by the meta leader.
    stalls: BTreeMap<RangeId, Stall>,
    /// When each node last sent a message for one of the ranges.
    heard_at: BTreeMap<NodeId, Duration>,
    pings_until: Duration,
}

impl<W> Default for GatewayState<W> {
    fn default() -> GatewayState<W> {
        GatewayState {
            epoch: None,
            ranges: BTreeMap::new(),
            offers: BTreeMap::new(),
            stalls: BTreeMap::new(),
            heard_at: BTreeMap::new(),
            pings_until: Duration::ZERO,
        }
    }
}

enum Phase<W> {
    Accepting {
        until: Duration,
        /// Of the range's spans. They leave it by an entry of another log, which may be behind.
        version: u64,
        /// Of a placed range: the fence of this delegation lies behind this index, and those of earlier ones do not.
        after: u64,
        waiters: Vec<W>,
    },
    Serving,
    /// It leads until its proposals are applied and the meta leader holds them.
    Draining(Vec<W>),
    /// It transfers the range to the meta leader: one that it gives back, or has been asked to win. Needs no epoch.
    Returning {
        until: Duration,
    },
}

impl<W> GatewayState<W> {
    pub(super) fn contains(&self, range: RangeId) -> bool {
        self.ranges.contains_key(&range)
    }

    pub(super) fn serves(&self, range: RangeId) -> bool {
        matches!(self.ranges.get(&range), Some(Phase::Serving))
    }

    pub(super) fn has_ranges(&self) -> bool {
        !self.ranges.is_empty()
    }

    pub(super) fn heard(&mut self, range: RangeId, from: NodeId, now: Duration) {
        if self.contains(range) {
            self.heard_at.insert(from, now);
        }
    }

    pub(super) fn has_heard(&self, node: NodeId, now: Duration) -> bool {
        self.heard_at.get(&node).is_some_and(|at| now < *at + SILENCE)
    }

    /// Whether a follower's group needs no timer.
    pub(super) fn is_quiet(&self, group: &Group<W>) -> bool {
        match self.ranges.get(&group.range) {
            None => group.is_placed() || !group.leads(),
            Some(Phase::Serving) => group.is_applied(),
            Some(_) => false,
        }
    }
}

impl<W> Driver<W> {
    pub(super) fn begin_epoch(&mut self, epoch: Arc<Lease>) {
        self.end_epoch();
        self.gateway.epoch = Some(epoch);
        self.check_epoch();
        if self.gateway.epoch.is_some() {
            self.disk.forget_quorum();
        }
    }

    /// Ends the epoch if its lease has been ended, or the term of its meta leader.
    pub(super) fn check_epoch(&mut self) {
        let Some(epoch) = &self.gateway.epoch else { return };
        let is_following = matches!(self.lease_state, LeaseState::Following);
        if epoch.is_over() || !is_following || epoch.term() < self.shared.liveness.newest_term() {
            self.end_epoch();
        }
    }

    /// Gives up the ranges of the epoch. No proposer learns the outcome here.
    pub(super) fn end_epoch(&mut self) {
        let Some(epoch) = self.gateway.epoch.take() else { return };
        epoch.end();
        let held = self.gateway.ranges.iter().filter(|(_, phase)| !matches!(phase, Phase::Returning { .. }));
        for range in Vec::from_iter(held.map(|(range, _)| *range)) {
            self.drop_range(range, ProposeError::LeadershipLost);
        }
    }

    /// The node leads nothing for the meta leader any more: it becomes one itself, or replaces its groups.
    pub(super) fn leave_gateway(&mut self) {
        self.end_epoch();
        self.gateway = GatewayState::default();
    }

    pub(super) fn is_epoch(&self, epoch: &Arc<Lease>) -> bool {
        let is_any = self.injected == Some(InjectedBug::EpochUnchecked);
        self.gateway.epoch.as_ref().is_some_and(|own| !own.is_over() && (is_any || Arc::ptr_eq(own, epoch)))
    }

    pub(super) fn accept(
        &mut self,
        epoch: &Arc<Lease>,
        range: RangeId,
        (version, after): (u64, u64),
        waiter: W,
    ) {
        if !self.is_epoch(epoch) {
            return self.replies.push((waiter, Err(ProposeError::LeadershipLost)));
        }
        match self.gateway.ranges.get_mut(&range) {
            _ if range <= FIRST_DATA => self.replies.push((waiter, Err(ProposeError::CannotDelegate))),
            Some(Phase::Accepting { waiters, version: wanted, after: behind, .. }) => {
                (*wanted, *behind) = (version.max(*wanted), after);
                waiters.push(waiter);
            }
            // The meta leader may have reclaimed it since, unknown to this node.
            Some(Phase::Serving | Phase::Draining(_)) => {
                self.replies.push((waiter, Err(ProposeError::CannotDelegate)))
            }
            Some(Phase::Returning { .. }) | None => {
                // It may not have heard yet that a term in which it led is over.
                if self.groups.get(&range).is_none_or(|group| !group.is_placed()) {
                    self.drop_range(range, ProposeError::NotLeader);
                }
                let until = self.env.mono() + self.shared.scale(ACCEPT_TIMEOUT);
                self.gateway
                    .ranges
                    .insert(range, Phase::Accepting { until, version, after, waiters: vec![waiter] });
                self.touch(range);
                if let Some(offer) = self.gateway.offers.remove(&range) {
                    self.on_timeout_now(range, offer);
                }
            }
        }
    }

    pub(super) fn give_back(&mut self, epoch: &Arc<Lease>, range: RangeId, waiter: W) {
        let Some(meta_leader) = self.meta_leader().filter(|_| self.is_epoch(epoch)) else {
            return self.replies.push((waiter, Err(ProposeError::LeadershipLost)));
        };
        match self.gateway.ranges.get_mut(&range) {
            Some(phase @ Phase::Serving) => {
                *phase = Phase::Draining(vec![waiter]);
                self.with_group(range, |group| {
                    if !group.is_placed() {
                        group.drain(meta_leader);
                    }
                });
            }
            Some(Phase::Draining(waiters)) => waiters.push(waiter),
            Some(Phase::Accepting { .. }) => {
                self.drop_range(range, ProposeError::NotLeader);
                self.reply_applied(range, vec![waiter]);
            }
            Some(Phase::Returning { .. }) | None => self.reply_applied(range, vec![waiter]),
        }
    }

    /// A follower campaigns in a range when its meta leader says so: to return it, or once it has been accepted.
    pub(super) fn on_timeout_now(&mut self, range: RangeId, message: Message) {
        let is_current = self.groups.get(&range).is_some_and(|group| group.term() <= message.term);
        if !is_current || self.meta_leader() != Some(NodeId(message.from)) {
            return;
        }
        let now = self.env.mono();
        match (Transfer::of(&message), self.gateway.ranges.get(&range)) {
            (Transfer::Keep, Some(Phase::Accepting { .. })) => {}
            (Transfer::Keep, _) => return drop(self.gateway.offers.insert(range, message)),
            (Transfer::Return, _) => {
                self.surrender(range);
                self.gateway
                    .ranges
                    .insert(range, Phase::Returning { until: now + self.shared.scale(GATHER_TIMEOUT) });
            }
        }
        self.with_group(range, |group| group.timeout_now(message, now));
    }

    /// The meta leader reclaims a range. It could not win while this node appends to it.
    pub(super) fn surrender(&mut self, range: RangeId) {
        match self.gateway.ranges.get(&range) {
            Some(Phase::Serving | Phase::Draining(_)) => self.end_epoch(),
            Some(Phase::Accepting { .. }) => self.drop_range(range, ProposeError::NotLeader),
            Some(Phase::Returning { .. }) | None => {}
        }
    }

    /// A placed range has a new assignment, which an acceptance may be waiting for.
    pub(super) fn surrender_serving(&mut self, range: RangeId) {
        if matches!(self.gateway.ranges.get(&range), Some(Phase::Serving | Phase::Draining(_))) {
            self.end_epoch();
        }
    }

    /// Follows what raft has made of a range, if it is one of this gateway's.
    pub(super) fn check_gateway_range(&mut self, range: RangeId) {
        let Some((phase, group)) = self.gateway.ranges.get(&range).zip(self.groups.get(&range)) else {
            return;
        };
        let is_begun = group.leads() && group.leadership == Leadership::Begun;
        let has_version = |version: u64| {
            self.shared.ranges.get(range).is_some_and(|own| own.version >= version)
                || self.injected == Some(InjectedBug::LeadsCededSpans)
        };
        match phase {
            Phase::Serving | Phase::Draining(_) if !group.leads() => self.end_epoch(),
            Phase::Accepting { version, after, .. } if group.is_placed() => {
                let term = self.gateway.epoch.as_ref().map(|epoch| epoch.term());
                let is_readable = self.shared.ranges.table().readable_version(range) >= Some(*version);
                if is_readable && term.is_some_and(|term| self.is_led_for_gateway(range, term, *after)) {
                    self.enter(range, Phase::Serving);
                }
            }
            Phase::Draining(_) if group.is_placed() => {
                if group.is_applied()
                    && let Some(Phase::Draining(waiters)) = self.gateway.ranges.remove(&range)
                {
                    self.reply_applied(range, waiters);
                }
            }
            Phase::Accepting { version, .. } if is_begun && has_version(*version) => {
                let meta_leader = self.meta_leader();
                self.with_group(range, |group| {
                    group.leadership = Leadership::Served;
                    group.report_to(meta_leader);
                });
                self.enter(range, Phase::Serving);
            }
            Phase::Draining(_) if self.meta_leader().is_some_and(|node| group.is_drained(node)) => {
                self.enter(
                    range,
                    Phase::Returning { until: self.env.mono() + self.shared.scale(GATHER_TIMEOUT) },
                );
                self.return_range(range);
            }
            Phase::Returning { .. } if is_begun && !group.is_transferring() => self.return_range(range),
            Phase::Returning { .. } if group.has_leader() && !group.leads() => {
                self.gateway.ranges.remove(&range);
            }
            _ => {}
        }
    }

    /// The waiters of the phase before have succeeded.
    fn enter(&mut self, range: RangeId, phase: Phase<W>) {
        if let Some(Phase::Accepting { waiters, .. } | Phase::Draining(waiters)) =
            self.gateway.ranges.insert(range, phase)
        {
            self.reply_applied(range, waiters);
        }
    }

    fn return_range(&mut self, range: RangeId) {
        let Some((group, meta_leader)) =
            self.meta_leader().and_then(|to| Some((self.groups.get_mut(&range)?, to)))
        else {
            return;
        };
        group.transfer_to(meta_leader);
        // Raft transfers to no learner, and a group that is touched comes here again.
        if group.is_transferring() {
            self.touch(range);
        }
    }

    fn drop_range(&mut self, range: RangeId, why: ProposeError) {
        if let Some(Phase::Accepting { waiters, .. } | Phase::Draining(waiters)) =
            self.gateway.ranges.remove(&range)
        {
            self.replies.extend(waiters.into_iter().map(|waiter| (waiter, Err(why))));
        }
        self.leave_group(range);
    }

    fn reply_applied(&mut self, range: RangeId, waiters: Vec<W>) {
        let applied = Applied { range, index: self.groups.get(&range).map_or(0, Group::applied_index) };
        self.replies.extend(waiters.into_iter().map(|waiter| (waiter, Ok(applied))));
    }

    /// The node whose heartbeat this one has acknowledged last.
    fn meta_leader(&self) -> Option<NodeId> {
        self.shared.liveness.lease_ack().to.filter(|node| *node != self.node)
    }

    /// The meta leader has sent a truncation point.
    pub(super) fn resume_pings(&mut self) {
        if self.gateway.has_ranges() {
            self.gateway.pings_until = self.env.mono() + SILENCE;
            self.quiesce.wake();
        }
    }

    /// Must be called with every heartbeat interval.
    pub(super) fn follow_up_gateway(&mut self, now: Duration) {
        let stalls = std::mem::take(&mut self.gateway.stalls);
        for range in Vec::from_iter(self.gateway.ranges.keys().copied()) {
            match self.gateway.ranges.get(&range) {
                Some(Phase::Accepting { until, .. } | Phase::Returning { until }) if *until <= now => {
                    self.drop_range(range, ProposeError::NotLeader)
                }
                Some(Phase::Accepting { .. }) => self.with_group(range, Group::ping),
                Some(Phase::Returning { .. }) => {
                    self.with_group(range, Group::ping);
                    if self.groups.get(&range).is_some_and(Group::is_transferring) {
                        self.return_range(range);
                    }
                }
                Some(Phase::Serving | Phase::Draining(_)) => {
                    self.ping_followers(range, now);
                    self.end_epoch_if_stalled(range, stalls.get(&range));
                }
                None => {}
            }
        }
    }

    fn ping_followers(&mut self, range: RangeId, now: Duration) {
        let Some(group) = self.groups.get(&range) else { return };
        let is_due = |node: &NodeId| match group.reports_to() == Some(*node) {
            true => group.owes(*node) || group.has_news(),
            false => group.owes(*node) && now < self.gateway.pings_until,
        };
        for node in Vec::from_iter(group.matched().map(|(node, _)| node).filter(is_due)) {
            self.with_group(range, |group| group.ping_replica(node));
        }
    }

    /// Entries have to commit, and to reach the meta leader, which reads them. That one may have better links.
    fn end_epoch_if_stalled(&mut self, range: RangeId, before: Option<&Stall>) {
        let Some(group) = self.groups.get(&range) else { return };
        let at_meta_leader = match group.reports_to() {
            _ if group.is_placed() => group.applied_index(),
            meta_leader => meta_leader.and_then(|node| group.matched_by(node)).unwrap_or(0),
        };
        let holds = group.applied_index().min(at_meta_leader);
        if holds == group.last_index() {
            return;
        }
        let stall = Stall::after(before, holds);
        let slowness = group.uncommitted_bytes().max(self.lag_bytes_of_one_entry(range, at_meta_leader));
        if stall.lasts
            < self.shared.scale(REPLICATION_STALL_TIMEOUT)
                + Duration::from_secs((slowness / SLOWEST_LINK_BYTES) as u64)
        {
            self.gateway.stalls.insert(range, stall);
        } else {
            tracing::warn!(
                range = range.0,
                "this node gives up its ranges: their entries are not replicated"
            );
            self.end_epoch();
        }
    }

    /// What a replica lacks behind `matched` may be one entry, which it acknowledges only as a whole.
    fn lag_bytes_of_one_entry(&self, range: RangeId, matched: u64) -> usize {
        let bytes = if matched == 0 { 0 } else { self.log.lock().bytes_after(range, matched) };
        bytes.min(crate::limits::MAX_BATCH_BYTES as u64) as usize
    }
}
