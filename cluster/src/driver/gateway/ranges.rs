//! The placed ranges that a gateway leads in its epoch, as a state machine. The driver reports on their replicas, and carries out the
//! actions.
//!
//! A range takes the epoch's proposals from `accept` until `give_back`. If it is lost in between, the epoch ends, so no proposal is
//! taken after another node has led the range.

use std::collections::BTreeMap;
use std::time::Duration;

use storage::engine::RangeId;

use crate::ProposeError;
use crate::driver::stall_check::Stall;

pub(in crate::driver) struct GatewayRanges<W>(BTreeMap<RangeId, Lead<W>>);

struct Lead<W> {
    phase: Phase,
    /// They succeed when the phase ends as planned.
    waiters: Vec<W>,
    /// While its entries do not commit.
    stall: Option<Stall>,
}

#[derive(Clone, Copy)]
enum Phase {
    Accepting(Acceptance),
    Serving,
    /// It takes no proposals, and waits until the earlier ones are applied.
    Draining,
}

/// What the replica has to reach before the range is served.
#[derive(Clone, Copy)]
pub(super) struct Acceptance {
    /// Of the range's spans, as the meta leader knows them.
    pub(super) version: u64,
    /// The fence of this assignment lies behind this index, and those of earlier ones do not.
    pub(super) after: u64,
    pub(super) until: Duration,
}

/// This node's replica of a range.
#[derive(Clone, Copy)]
pub(super) struct Replica {
    pub(super) leads: bool,
    /// Its whole log is applied.
    pub(super) is_applied: bool,
    pub(super) readable_version: Option<u64>,
    /// The index of the fence, if it serves an assignment for a gateway of the epoch's term.
    pub(super) fenced_at: Option<u64>,
}

#[derive(Debug, PartialEq, Eq)]
#[must_use]
pub(super) enum Action<W> {
    Wait,
    Reply(Vec<W>, Result<(), ProposeError>),
    /// The replica stops leading, and the waiters fail.
    StepDown(Vec<W>, ProposeError),
    EndEpoch,
}

impl<W> Default for GatewayRanges<W> {
    fn default() -> GatewayRanges<W> {
        GatewayRanges(BTreeMap::new())
    }
}

impl<W> GatewayRanges<W> {
    fn phase(&self, range: RangeId) -> Option<Phase> {
        self.0.get(&range).map(|lead| lead.phase)
    }

    pub(in crate::driver) fn contains(&self, range: RangeId) -> bool {
        self.0.contains_key(&range)
    }

    pub(in crate::driver) fn serves(&self, range: RangeId) -> bool {
        matches!(self.phase(range), Some(Phase::Serving))
    }

    pub(super) fn all(&self) -> Vec<RangeId> {
        self.0.keys().copied().collect()
    }

    pub(super) fn accept(&mut self, range: RangeId, mut acceptance: Acceptance, waiter: W) -> Action<W> {
        let new = || Lead { phase: Phase::Accepting(acceptance), waiters: vec![], stall: None };
        let lead = self.0.entry(range).or_insert_with(new);
        // The meta leader may have reclaimed it since, unknown to this node.
        let Phase::Accepting(earlier) = lead.phase else {
            return Action::Reply(vec![waiter], Err(ProposeError::CannotDelegate));
        };
        (acceptance.version, acceptance.until) = (acceptance.version.max(earlier.version), earlier.until);
        lead.phase = Phase::Accepting(acceptance);
        lead.waiters.push(waiter);
        Action::Wait
    }

    /// Must follow `cancel_acceptance`.
    pub(super) fn give_back(&mut self, range: RangeId, waiter: W) -> Action<W> {
        let Some(lead) = self.0.get_mut(&range) else { return Action::Reply(vec![waiter], Ok(())) };
        assert!(!matches!(lead.phase, Phase::Accepting(_)), "an acceptance was cancelled first");
        lead.phase = Phase::Draining;
        lead.waiters.push(waiter);
        Action::Wait
    }

    /// After every change of the replica.
    pub(super) fn observe(&mut self, range: RangeId, replica: Replica) -> Action<W> {
        let Some(lead) = self.0.get_mut(&range) else { return Action::Wait };
        match lead.phase {
            Phase::Accepting(Acceptance { version, after, .. })
                if replica.readable_version >= Some(version) && replica.fenced_at > Some(after) =>
            {
                lead.phase = Phase::Serving;
                Action::Reply(std::mem::take(&mut lead.waiters), Ok(()))
            }
            Phase::Serving | Phase::Draining if !replica.leads => Action::EndEpoch,
            Phase::Draining if replica.is_applied => Action::Reply(self.remove(range), Ok(())),
            Phase::Accepting(_) | Phase::Serving | Phase::Draining => Action::Wait,
        }
    }

    /// The range has a new assignment, which an acceptance may be waiting for.
    pub(super) fn reassigned(&self, range: RangeId) -> Action<W> {
        match self.phase(range) {
            Some(Phase::Serving | Phase::Draining) => Action::EndEpoch,
            Some(Phase::Accepting(_)) | None => Action::Wait,
        }
    }

    pub(super) fn cancel_acceptance(&mut self, range: RangeId) -> Action<W> {
        match self.phase(range) {
            Some(Phase::Accepting(_)) => Action::StepDown(self.remove(range), ProposeError::NotLeader),
            _ => Action::Wait,
        }
    }

    /// With every heartbeat interval. `stuck`: the applied index, while entries wait behind it, and how long it may stay there.
    pub(super) fn tick(
        &mut self,
        range: RangeId,
        now: Duration,
        stuck: Option<(u64, Duration)>,
    ) -> Action<W> {
        let Some(lead) = self.0.get_mut(&range) else { return Action::Wait };
        if let Phase::Accepting(acceptance) = lead.phase {
            return if acceptance.until <= now { self.cancel_acceptance(range) } else { Action::Wait };
        }
        lead.stall = stuck.map(|(applied, _)| Stall::after(lead.stall.as_ref(), applied));
        // A range is often recalled because its clients have waited for a broken link already.
        let divisor = if matches!(lead.phase, Phase::Draining) { 2 } else { 1 };
        match lead.stall.as_ref().zip(stuck) {
            Some((stall, (_, timeout))) if timeout / divisor <= stall.lasts => Action::EndEpoch,
            _ => Action::Wait,
        }
    }

    /// The epoch is over.
    pub(super) fn end(&mut self, range: RangeId) -> Action<W> {
        Action::StepDown(self.remove(range), ProposeError::LeadershipLost)
    }

    fn remove(&mut self, range: RangeId) -> Vec<W> {
        self.0.remove(&range).map(|lead| lead.waiters).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::HEARTBEAT_INTERVAL;

    const RANGE: RangeId = RangeId(7);
    const WANTED: Acceptance = Acceptance { version: 3, after: 10, until: Duration::from_secs(2) };
    const READY: Replica =
        Replica { leads: true, is_applied: true, readable_version: Some(3), fenced_at: Some(11) };

    fn accepting() -> GatewayRanges<&'static str> {
        let mut ranges = GatewayRanges::default();
        assert_eq!(ranges.accept(RANGE, WANTED, "accept"), Action::Wait);
        ranges
    }

    fn serving() -> GatewayRanges<&'static str> {
        let mut ranges = accepting();
        assert_eq!(ranges.observe(RANGE, READY), Action::Reply(vec!["accept"], Ok(())));
        assert!(ranges.serves(RANGE));
        ranges
    }

    #[test]
    fn a_range_is_not_served_under_an_earlier_fence_or_with_outdated_spans() {
        let mut ranges = accepting();
        for early in [
            Replica { fenced_at: None, ..READY },
            Replica { fenced_at: Some(10), ..READY },
            Replica { readable_version: None, ..READY },
            Replica { readable_version: Some(2), ..READY },
        ] {
            assert_eq!(ranges.observe(RANGE, early), Action::Wait);
        }
        assert_eq!(ranges.reassigned(RANGE), Action::Wait);
        assert_eq!(ranges.tick(RANGE, HEARTBEAT_INTERVAL, None), Action::Wait);
        assert!(!ranges.serves(RANGE));
        let late = ranges.tick(RANGE, WANTED.until, None);
        assert_eq!((late, ranges.all()), (Action::StepDown(vec!["accept"], ProposeError::NotLeader), vec![]));
    }

    #[test]
    fn a_range_is_given_back_when_its_proposals_are_applied() {
        let mut ranges = serving();
        assert_eq!(ranges.give_back(RANGE, "first"), Action::Wait);
        assert!(!ranges.serves(RANGE));
        let again = ranges.accept(RANGE, WANTED, "again");
        assert_eq!(again, Action::Reply(vec!["again"], Err(ProposeError::CannotDelegate)));
        assert_eq!(ranges.observe(RANGE, Replica { is_applied: false, ..READY }), Action::Wait);
        assert_eq!(ranges.observe(RANGE, READY), Action::Reply(vec!["first"], Ok(())));
        assert_eq!(ranges.give_back(RANGE, "second"), Action::Reply(vec!["second"], Ok(())));
    }

    #[test]
    fn the_loss_of_a_range_ends_the_epoch() {
        let mut ranges = serving();
        assert_eq!(ranges.observe(RANGE, Replica { leads: false, ..READY }), Action::EndEpoch);
        assert_eq!(ranges.reassigned(RANGE), Action::EndEpoch);
        assert_eq!(ranges.end(RANGE), Action::StepDown(vec![], ProposeError::LeadershipLost));
        assert!(!ranges.contains(RANGE));
    }

    #[test]
    fn so_do_entries_that_do_not_commit() {
        let mut ranges = serving();
        let mut tick = |applied| ranges.tick(RANGE, Duration::ZERO, Some((applied, 2 * HEARTBEAT_INTERVAL)));
        assert!([20, 20, 21, 21].map(&mut tick).iter().all(|action| *action == Action::Wait));
        assert_eq!(tick(21), Action::EndEpoch);
    }

    #[test]
    fn a_range_that_is_being_given_back_waits_half_as_long_for_them() {
        let mut ranges = serving();
        assert_eq!(ranges.give_back(RANGE, "recall"), Action::Wait);
        let tick = |()| ranges.tick(RANGE, Duration::ZERO, Some((20, 2 * HEARTBEAT_INTERVAL)));
        assert_eq!([(); 2].map(tick), [Action::Wait, Action::EndEpoch]);
    }
}
