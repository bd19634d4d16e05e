//! A follower as a gateway: for one epoch it takes the proposals of the placed ranges that the meta leader assigns to it.
//! `ranges` decides, and this module connects it to the groups.

mod ranges;

use std::sync::Arc;
use std::time::Duration;

use storage::engine::RangeId;

use super::{Driver, LeaseState};
use crate::group::Group;
use crate::keys::FIRST_DATA;
use crate::limits::{ACCEPT_TIMEOUT, MAX_BATCH_BYTES, REPLICATION_STALL_TIMEOUT, SLOWEST_LINK_BYTES};
use crate::{Applied, Lease, ProposeError};
use ranges::{Acceptance, Action, GatewayRanges, Replica};

pub(super) struct GatewayState<W> {
    epoch: Option<Arc<Lease>>,
    pub(super) ranges: GatewayRanges<W>,
}

impl<W> Default for GatewayState<W> {
    fn default() -> GatewayState<W> {
        GatewayState { epoch: None, ranges: GatewayRanges::default() }
    }
}

impl<W> GatewayState<W> {
    /// Whether the gateway needs no timer for a group.
    pub(super) fn is_quiet(&self, group: &Group<W>) -> bool {
        !self.ranges.contains(group.range) || self.ranges.serves(group.range) && group.is_applied()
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
        for range in self.gateway.ranges.all() {
            self.step_gateway(range, |ranges| ranges.end(range));
        }
    }

    pub(super) fn is_epoch(&self, epoch: &Arc<Lease>) -> bool {
        self.gateway.epoch.as_ref().is_some_and(|own| !own.is_over() && Arc::ptr_eq(own, epoch))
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
        if range <= FIRST_DATA {
            return self.replies.push((waiter, Err(ProposeError::CannotDelegate)));
        }
        let until = self.env.mono() + self.shared.scale(ACCEPT_TIMEOUT);
        self.step_gateway(range, |ranges| ranges.accept(range, Acceptance { version, after, until }, waiter));
        self.touch(range);
    }

    pub(super) fn give_back(&mut self, epoch: &Arc<Lease>, range: RangeId, waiter: W) {
        if !self.is_epoch(epoch) {
            return self.replies.push((waiter, Err(ProposeError::LeadershipLost)));
        }
        self.step_gateway(range, |ranges| ranges.cancel_acceptance(range));
        self.step_gateway(range, |ranges| ranges.give_back(range, waiter));
        self.touch(range);
    }

    /// The replica is about to be closed.
    pub(super) fn surrender(&mut self, range: RangeId) {
        self.step_gateway(range, |ranges| ranges.cancel_acceptance(range));
        self.surrender_serving(range);
    }

    /// The range has a new assignment.
    pub(super) fn surrender_serving(&mut self, range: RangeId) {
        self.step_gateway(range, |ranges| ranges.reassigned(range));
    }

    /// Follows what raft has made of a range, if it is one of this gateway's.
    pub(super) fn check_gateway_range(&mut self, range: RangeId) {
        let epoch = self.gateway.epoch.as_ref().filter(|_| self.gateway.ranges.contains(range));
        let Some((epoch, group)) = epoch.zip(self.groups.get(&range)) else { return };
        // These take a lookup each, and matter only until the range is served.
        let is_due = !self.gateway.ranges.serves(range);
        let replica = Replica {
            leads: group.leads(),
            is_applied: group.is_applied(),
            readable_version: is_due.then(|| self.shared.ranges.table().readable_version(range)).flatten(),
            fenced_at: is_due.then(|| self.fenced_for_gateway(range, epoch.term())).flatten(),
        };
        self.step_gateway(range, |ranges| ranges.observe(range, replica));
    }

    /// Must be called with every heartbeat interval.
    pub(super) fn follow_up_gateway(&mut self, now: Duration) {
        for range in self.gateway.ranges.all() {
            let waiting = self.groups.get(&range).filter(|group| !group.is_applied());
            let stuck = waiting.map(|group| (group.applied_index(), self.stall_timeout(group)));
            let action = self.gateway.ranges.tick(range, now, stuck);
            if matches!(action, Action::EndEpoch) {
                tracing::warn!(
                    range = range.0,
                    "this node gives up its ranges: their entries are not replicated"
                );
            }
            self.step_gateway(range, |_| action);
        }
    }

    /// What waits may be one entry, which a replica acknowledges only as a whole.
    fn stall_timeout(&self, group: &Group<W>) -> Duration {
        let unapplied = self.log.lock().bytes_after(group.range, group.applied_index());
        let bytes = group.uncommitted_bytes().max(unapplied.min(MAX_BATCH_BYTES as u64) as usize);
        self.shared.scale(REPLICATION_STALL_TIMEOUT)
            + Duration::from_secs((bytes / SLOWEST_LINK_BYTES) as u64)
    }

    fn step_gateway(&mut self, range: RangeId, step: impl FnOnce(&mut GatewayRanges<W>) -> Action<W>) {
        let (waiters, result) = match step(&mut self.gateway.ranges) {
            Action::Wait => return,
            Action::EndEpoch => return self.end_epoch(),
            Action::Reply(waiters, result) => (waiters, result),
            Action::StepDown(waiters, why) => {
                self.leave_group(range);
                (waiters, Err(why))
            }
        };
        let applied = Applied { range, index: self.groups.get(&range).map_or(0, Group::applied_index) };
        self.replies.extend(waiters.into_iter().map(|waiter| (waiter, result.map(|()| applied))));
    }
}
