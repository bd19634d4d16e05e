//! The lease of all global ranges, from its beginning to its end.
//!
//! 1. The node wins the meta group (`elect`), and then every other one: it *gathers*. A group is *begun* when the first
//!    entry of its term is applied, and with it everything older.
//! 2. When all are begun, a limit for the timestamp oracle goes through the meta group: it *opens*. That this commits
//!    shows that nobody has been elected since, so nobody has served since the groups were begun.
//! 3. It *serves*, with a timestamp taken after that as floor.
//!
//! The cluster's `time` is settled before the opening.
//!
//! A node that loses any of these groups *resigns* from all. So each lease has a new raft term in every one, whose first entry
//! comes after all that older leases have proposed.

mod time;

use std::sync::Arc;
use std::time::Duration;

use storage::Ts;
use storage::engine::{Engine as _, RangeId, WriteBatch};

use super::Driver;
use crate::command::Command;
use crate::group::{Group, Leadership, Origin};
use crate::keys::{self, META};
use crate::limits::{LEADER_TRANSFER_TIMEOUT, RELUCTANT_FOR};
use crate::members::MemberState;
use crate::metrics::Counters;
use crate::{Descriptor, Error, Lease, NodeId, ProposeError, Result, Term};

pub(super) enum LeaseState {
    Following,
    Gathering,
    Opening,
    Serving(Arc<Lease>),
    /// The lease is over; the node waits until another one holds all of its log.
    Leaving {
        until: Duration,
        /// The successor that it hands over to. `None`: any will do.
        wanted: Option<NodeId>,
    },
}

impl<W> Driver<W> {
    /// The lease that this node serves under.
    pub fn lease(&self) -> Option<&Arc<Lease>> {
        match &self.lease_state {
            LeaseState::Serving(lease) if !lease.is_over() => Some(lease),
            _ => None,
        }
    }

    /// Stores a higher limit for the timestamp oracle.
    pub(super) fn raise_tso_limit(&mut self) {
        if self.lease().is_none() {
            return self.tso.rejected();
        }
        let limit = self.tso.wanted_limit();
        assert!(limit > self.tso.current(), "a stored limit lies above every timestamp that was issued");
        let batch = self.with_timeline(tso_limit(limit));
        self.propose(META, Command::Write(batch), Origin::TsoLimit(limit));
    }

    /// Follows what raft has made of a group.
    pub(super) fn check_leadership(&mut self, range: RangeId) {
        self.check_gateway_range(range);
        let Some(group) = self.groups.get(&range) else { return };
        if group.is_placed() {
            return self.check_lead(range);
        }
        if group.leads() {
            if range == META && self.timers.led_term != group.term() && group.is_term_durable() {
                self.acquire_lease(group.term());
            }
            return;
        }
        let was_led = group.leadership != Leadership::None || range == META;
        // A node that is alone has met a full disk, and will lead the group again.
        if !was_led || group.leadership == Leadership::Served && self.is_alone() {
            return;
        }
        match self.lease_state {
            LeaseState::Gathering | LeaseState::Following if range != META => {
                self.groups.entry(range).and_modify(|group| group.leadership = Leadership::None);
            }
            _ => self.resign(None),
        }
    }

    fn acquire_lease(&mut self, term: u64) {
        (self.timers.led_term, self.timers.elected_at) = (term, self.env.mono());
        self.timers.gathers_since = None;
        self.end_epoch();
        if self.lease().is_none() || !self.is_alone() {
            self.abandon_span_move();
            self.leave_groups(|group| group.range != META);
            self.lease_state = LeaseState::Gathering;
        }
        self.shared.liveness.start_leading(term, self.quorum());
        self.gather();
    }

    /// The first entry of this node's `term` is applied.
    pub(super) fn begin_leadership(&mut self, range: RangeId, term: u64) -> Result<()> {
        let is_new =
            |group: &Group<W>| group.leads() && group.term() == term && group.leadership == Leadership::None;
        if !self.groups.get(&range).is_some_and(is_new) {
            return Ok(());
        }
        let Some(descriptor) = self.stored_descriptor(range)? else {
            let Some(span) = keys::first_span(range) else { return self.remove_undescribed(range) };
            let first = Descriptor::first(range, span, self.node);
            self.propose(range, Command::Write(first.stored()), Origin::Descriptor);
            return Ok(());
        };
        self.put_replicas([descriptor]);
        self.with_group(range, |group| group.leadership = Leadership::Begun);
        if self.groups.get(&range).is_some_and(|group| !group.is_placed()) {
            self.serve_new_ranges();
            self.pass_on_leads();
        }
        Ok(())
    }

    pub(super) fn open_when_gathered(&mut self) -> Result<()> {
        let is_begun = |group: &Group<W>| group.leads() && group.leadership == Leadership::Begun;
        if !matches!(self.lease_state, LeaseState::Gathering)
            || !self.global_groups().all(is_begun)
            || self.awaits_clocks()
        {
            return Ok(());
        }
        let stored = Ts(keys::get_u64(&self.engine.snapshot(), &keys::tso_limit())?.unwrap_or(0));
        self.tso.cluster_clock().open(stored, &self.shared.liveness.clock_origins());
        let limit = self.tso.first_limit(stored);
        assert!(limit > stored, "a lease issues timestamps above those of all earlier leases");
        let mut batch = self.with_timeline(tso_limit(limit));
        if self.shared.members.get(self.node).is_none() {
            keys::put(&mut batch, keys::node(self.node), &[]);
        }
        self.lease_state = LeaseState::Opening;
        self.propose(META, Command::Write(batch), Origin::Opening { stored, limit });
        Ok(())
    }

    /// The opening is applied.
    pub(super) fn serve(&mut self, stored: Ts, limit: Ts) -> Result<()> {
        if !matches!(self.lease_state, LeaseState::Opening) {
            return Ok(());
        }
        self.tso.open(stored, limit);
        let floor = self.tso.try_next()?.ok_or(Error::TimestampsExhausted)?;
        let lease = Lease::new(
            Term(self.timers.led_term),
            floor,
            self.shared.liveness.timeouts().election,
            self.env.clone(),
        );
        let global = self.groups.values_mut().filter(|group| !group.is_placed());
        global.for_each(|group| group.leadership = Leadership::Served);
        self.lease_state = LeaseState::Serving(lease.clone());
        self.begin_assignments();
        Counters::add(&self.shared.counters.leases, 1);
        if !self.is_alone() {
            tracing::info!(term = lease.term().0, "this node leads");
        }
        self.catch_up = Default::default();
        self.shared.liveness.set_in_sync(vec![]);
        self.timers.follow_up_at = Duration::ZERO;
        self.watch_disks_of_voters();
        self.name_spares();
        self.shared.liveness.serve(Some(lease));
        Ok(())
    }

    /// Takes the ranges that splits have made into the lease. Only while that is valid: a node that has slept may have won
    /// one in which a later lease has written.
    pub(super) fn serve_new_ranges(&mut self) {
        if self.lease().is_some_and(|lease| lease.is_valid()) {
            let own = self.groups.values_mut().filter(|group| !group.is_placed());
            let begun = own.filter(|group| group.leadership == Leadership::Begun);
            begun.for_each(|group| group.leadership = Leadership::Served);
        }
    }

    pub(super) fn hand_over(&mut self) {
        if self.successors().next().is_none() {
            if self.has_reset_ranges() {
                self.resign(None);
            }
        } else {
            self.hand_over_to(None);
        }
    }

    /// Ends the lease, if there is one, in favor of one of the `successors`, or with `None` of any of them.
    pub(super) fn hand_over_to(&mut self, wanted: Option<NodeId>) {
        if self.lease().is_some() {
            self.shared.liveness.serve(None);
            let until = self.env.mono() + self.shared.scale(LEADER_TRANSFER_TIMEOUT);
            self.lease_state = LeaseState::Leaving { until, wanted };
            self.leave_when_followed();
        }
    }

    /// Resigns as soon as that leaves no proposal open, and lets the successor win at once.
    pub(super) fn leave_when_followed(&mut self) {
        let LeaseState::Leaving { until, wanted } = self.lease_state else { return };
        let successors = || self.successors().filter(move |node| wanted.is_none_or(|it| it == *node));
        let has_all = |node: &NodeId| {
            let is_settled = |g: &Group<W>| g.lag(*node) == Some(0) && g.applied_index() == g.last_index();
            self.global_groups().all(is_settled)
        };
        let successor = successors().find(has_all);
        if successor.is_some() || until <= self.env.mono() {
            let lag = |node: &NodeId| self.follower(*node).lag_bytes.unwrap_or(u64::MAX);
            let successor = successor.or_else(|| successors().min_by_key(lag));
            tracing::info!(to = successor.map(|node| node.0), "this node transfers leadership");
            self.timers.reluctant_until = self.env.mono() + RELUCTANT_FOR;
            self.resign(successor);
        }
    }

    /// The voters that could lead now and are most willing to. A node that drains gives leadership only to a more willing one,
    /// which would not hand it back. Among these, nodes with a wrong clock count only if there are no others.
    pub(super) fn successors(&self) -> impl Iterator<Item = NodeId> + use<W> {
        let mut live = self.shared.ranges.get(META).map(|meta| meta.voters()).unwrap_or_default();
        live.retain(|node| *node != self.node && self.is_live(*node) && !self.has_full_disk(*node));
        let min = live.iter().map(|node| self.unwillingness(*node)).min();
        let is_better = min == Some(0) || min < Some(self.unwillingness(self.node));
        live.retain(|node| is_better && Some(self.unwillingness(*node)) == min);
        if !live.iter().all(|node| self.shared.liveness.has_wrong_clock(*node)) {
            live.retain(|node| !self.shared.liveness.has_wrong_clock(*node));
        }
        live.into_iter()
    }

    /// Reluctance to become leader: zero for a node that is active.
    pub(super) fn unwillingness(&self, node: NodeId) -> u8 {
        match self.shared.members.all().get(&node).map(|member| member.state) {
            None | Some(MemberState::Active) => 0,
            Some(MemberState::Draining) => 1,
            Some(MemberState::Decommissioning | MemberState::Removed) => 2,
        }
    }

    /// The node stops: the others need not wait for its lease to expire.
    pub fn leave(&mut self) {
        self.end_epoch();
        self.resign(None);
    }

    /// Resigns, and lets the others campaign first.
    pub(super) fn yield_leadership(&mut self) {
        self.timers.reluctant_until = self.env.mono() + RELUCTANT_FOR;
        self.resign(None);
    }

    /// Ends the lease, if there is one, and leadership of every group. No waiter learns the outcome here.
    pub(super) fn resign(&mut self, successor: Option<NodeId>) {
        if matches!(std::mem::replace(&mut self.lease_state, LeaseState::Following), LeaseState::Following) {
            return;
        }
        self.shared.liveness.release(successor);
        self.tso.close();
        self.shared.followers.store(Arc::default());
        self.disk.forget_quorum();
        self.end_assignments();
        self.abandon_span_move();
        self.leave_groups(|_| true);
    }

    pub(super) fn leave_groups(&mut self, which: impl Fn(&Group<W>) -> bool) {
        self.global_where(which).into_iter().for_each(|range| self.leave_group(range));
    }

    pub(super) fn leave_group(&mut self, range: RangeId) {
        let mut abandoned = vec![];
        self.with_group(range, |group| {
            group.step_down();
            group.leadership = Leadership::None;
            abandoned = group.abandon();
        });
        abandoned.into_iter().for_each(|(_, origin)| self.reply(origin, Err(ProposeError::Unknown)));
    }
}

fn tso_limit(limit: Ts) -> WriteBatch {
    let mut batch = WriteBatch::new();
    keys::put(&mut batch, keys::tso_limit(), &limit.0.to_be_bytes());
    batch
}
