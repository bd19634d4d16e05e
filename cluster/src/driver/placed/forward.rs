//! The meta leader's proposals to a placed range, in order, from their arrival to their outcome.
//!
//! A write whose assignment has ended is *in doubt*: it may be applied. It is repeated until it succeeds, and never refused. That
//! is harmless, since its proposer still holds its keys. A change is not repeated: its caller looks at the range again. One that
//! changes which keys the range takes travels alone, so no write in doubt can meet it. Nor is a write sent that such a change has
//! already outdated: if its refusal were lost, it would be repeated for ever.

use std::time::Duration;

use storage::engine::{ApplyState, RangeId};

use super::assign::{Assignment, Phase};
use crate::command::Command;
use crate::driver::{Driver, Shared};
use crate::limits::{FORWARD_TIMEOUT, SLOWEST_LINK_BYTES, UNAVAILABLE_TIMEOUT};
use crate::proto::placement::envelope::Kind;
use crate::proto::placement::propose::Action;
use crate::proto::placement::proposed::{Outcome, Refusal};
use crate::proto::placement::{Propose, Proposed};
use crate::{Applied, Descriptor, ProposeError, Route};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Write,
    /// Of the replicas, or of a mark.
    Change,
    /// A split, a freeze or a merge.
    Exclusive,
}

pub(super) struct Forwarded<W> {
    /// Without a sequence until it is sent first.
    propose: Propose,
    effect: Effect,
    is_in_flight: bool,
    is_in_doubt: bool,
    queued_at: Duration,
    waiter: W,
}

impl<W> Forwarded<W> {
    pub(super) fn put_in_doubt(&mut self) {
        self.is_in_doubt |= std::mem::take(&mut self.is_in_flight);
    }

    fn was_sent(&self) -> bool {
        self.is_in_flight || self.is_in_doubt
    }

    pub(super) fn abandon(self, why: ProposeError) -> (W, Result<Applied, ProposeError>) {
        let is_unknown = self.was_sent() && why == ProposeError::LeadershipLost;
        debug_assert!(
            is_unknown || !self.was_sent() || self.effect != Effect::Write,
            "a write that may be applied is never refused"
        );
        (self.waiter, Err(if is_unknown { ProposeError::Unknown } else { why }))
    }
}

impl<W> Assignment<W> {
    /// What a slow link may need for the proposals that have been sent.
    pub(super) fn transfer_time(&self) -> Duration {
        let sent = self.proposals.iter().filter(|it| it.was_sent());
        let bytes: usize = sent.map(|it| prost::Message::encoded_len(&it.propose)).sum();
        Duration::from_secs((bytes / SLOWEST_LINK_BYTES) as u64)
    }

    /// Whether the oldest proposal has waited too long. Answers to later ones do not show that it has arrived.
    pub(super) fn is_unanswered(&self, now: Duration, shared: &Shared) -> bool {
        let oldest = self.proposals.iter().find(|it| it.is_in_flight);
        oldest.is_some_and(|it| {
            it.queued_at.max(self.since) + shared.scale(FORWARD_TIMEOUT) + self.transfer_time() <= now
        })
    }

    /// The position of a write that is yet to be sent, and that the range would refuse.
    fn outdated_write(&self, known: &Descriptor) -> Option<usize> {
        let is_outdated = |it: &Forwarded<W>| {
            known.frozen_for().is_some() || it.propose.version.is_some_and(|version| version < known.version)
        };
        let mut due = self.proposals.iter().take_while(|it| it.effect != Effect::Exclusive);
        due.position(|it| it.effect == Effect::Write && !it.was_sent() && is_outdated(it))
    }

    pub(super) fn is_changing(&self) -> bool {
        self.proposals.iter().any(|it| it.effect != Effect::Write)
    }
}

impl<W> Driver<W> {
    /// A write or a split.
    pub(in crate::driver) fn forward_command(&mut self, route: Route, command: Command, waiter: W) {
        let effect = match &command {
            Command::Write(batch) if batch.is_load() => {
                return self.replies.push((waiter, Err(ProposeError::LocalFiles)));
            }
            Command::Write(_) => Effect::Write,
            // The new range would hide the parts of commits that are not recovered.
            _ if !self.placed.directory.lists(route.range)
                || self.shared.progress.gate(route.range).is_some() =>
            {
                return self.replies.push((waiter, Err(ProposeError::NotLeader)));
            }
            _ => Effect::Exclusive,
        };
        self.forward(route, effect, Action::Command(command.encode().into()), waiter);
    }

    pub(super) fn forward(&mut self, route: Route, effect: Effect, action: Action, waiter: W) {
        let is_delegated =
            |it: &Assignment<W>| it.assignee.is_gateway || it.successor.is_some_and(|to| to.is_gateway);
        let it = self.placed.assignments.ranges.get_mut(&route.range);
        let Some(it) = it.filter(|it| effect == Effect::Change || !is_delegated(it)) else {
            return self.replies.push((waiter, Err(ProposeError::NotLeader)));
        };
        let (propose, queued_at) =
            (Propose { sequence: 0, version: route.version, action: Some(action) }, self.env.mono());
        it.proposals.push_back(Forwarded {
            propose,
            effect,
            is_in_flight: false,
            is_in_doubt: false,
            queued_at,
            waiter,
        });
        self.placed.assignments.busy.insert(route.range);
        self.send_proposals(route.range);
    }

    /// Sends what may go now, or else makes the next assignment if that is due.
    pub(super) fn send_proposals(&mut self, range: RangeId) {
        let (assignments, now) = (&mut self.placed.assignments, self.env.mono());
        let Some(it) = assignments.ranges.get_mut(&range).filter(|it| it.phase == Phase::Served) else {
            return;
        };
        // Its descriptor has shown what became of them.
        while let Some(at) = it.proposals.iter().position(|it| it.is_in_doubt && it.effect != Effect::Write) {
            self.replies.extend(it.proposals.remove(at).map(|it| it.abandon(ProposeError::RangeChanged)));
        }
        while let Some(at) = self.shared.ranges.get(range).and_then(|known| it.outdated_write(&known)) {
            self.replies.extend(it.proposals.remove(at).map(|it| it.abandon(ProposeError::RangeChanged)));
        }
        let (holds_back, mut due) = (it.successor.is_some_and(|to| !to.is_gateway), vec![]);
        for (at, proposal) in it.proposals.iter_mut().enumerate() {
            let is_exclusive = proposal.effect == Effect::Exclusive;
            if !proposal.is_in_flight && (is_exclusive && at > 0 || holds_back && !proposal.is_in_doubt) {
                break;
            }
            if !std::mem::replace(&mut proposal.is_in_flight, true) {
                if !proposal.is_in_doubt {
                    assignments.last_sequence += 1;
                    (proposal.propose.sequence, proposal.queued_at) = (assignments.last_sequence, now);
                }
                due.push(proposal.propose.clone());
            }
            if is_exclusive {
                break;
            }
        }
        let (node, number) = (it.assignee.node, it.number);
        if let Some(successor) = it.successor.filter(|_| it.proposals.iter().all(|it| !it.is_in_flight)) {
            return self.offer_to(range, successor);
        }
        due.into_iter().for_each(|propose| self.order(node, range, number, Kind::Propose(propose)));
    }

    /// `is_current`: it comes from the assignment that serves now.
    pub(super) fn on_proposed(&mut self, range: RangeId, proposed: Proposed, is_current: bool) {
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else { return };
        let is_meant = |it: &Forwarded<W>| it.was_sent() && it.propose.sequence == proposed.sequence;
        let Some(at) = it.proposals.iter().position(is_meant) else { return };
        let result = match proposed.outcome {
            Some(Outcome::Applied(position)) => Ok(ApplyState::from(position)),
            Some(Outcome::Refusal(refusal)) if is_current && !it.proposals[at].is_in_doubt => {
                Err(match Refusal::try_from(refusal) {
                    Ok(Refusal::RangeChanged) => ProposeError::RangeChanged,
                    Ok(Refusal::DiskFull) => ProposeError::DiskFull,
                    Ok(Refusal::Behind) => ProposeError::Behind,
                    _ => ProposeError::Overloaded,
                })
            }
            _ => return,
        };
        let Some(Forwarded { waiter, .. }) = it.proposals.remove(at) else { return };
        match result {
            Ok(state) => self.reach_proposal(range, state, waiter),
            Err(error) => self.replies.push((waiter, Err(error))),
        }
        self.send_proposals(range);
    }

    /// Of those that were never sent.
    pub(super) fn expire_proposals(&mut self, range: RangeId, now: Duration) {
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else { return };
        let is_late = |it: &Forwarded<W>| {
            !it.was_sent() && it.queued_at + self.shared.scale(UNAVAILABLE_TIMEOUT) <= now
        };
        while let Some(at) = it.proposals.iter().position(is_late) {
            self.replies
                .extend(it.proposals.remove(at).map(|it| it.abandon(ProposeError::Unavailable(range))));
        }
    }

    /// Answers the changes that a gateway or an unavailable range has not. Their callers have other ranges to look after, and
    /// the range's descriptor will show what became of them.
    pub(super) fn give_up_changes(&mut self, range: RangeId) {
        let Some(it) = self.placed.assignments.ranges.get_mut(&range) else { return };
        while let Some(at) = it.proposals.iter().position(|it| it.effect != Effect::Write) {
            self.replies.extend(it.proposals.remove(at).map(|it| it.abandon(ProposeError::RangeChanged)));
        }
    }
}
