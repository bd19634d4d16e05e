//! Changes of a range that the placement planner asks for.
//!
//! A merge takes two entries. One freezes the source, so that a later meta leader that finds it gives it no writes. The other, in
//! the target's log, takes its keys. A frozen range thaws only while its target is served and has no change in flight: then no
//! merge can still commit.

use storage::engine::RangeId;

use super::assign::{Assignee, Assignment, Phase};
use super::forward::Effect;
use crate::command::Command;
use crate::descriptor::Placed;
use crate::driver::Driver;
use crate::group::{Leadership, Origin};
use crate::keys::FIRST_DATA;
use crate::placement::Target;
use crate::proto::placement::propose::Action;
use crate::{Descriptor, NodeId, ProposeError, Route, Term};

/// After `NotLeader`, `Behind` or `RangeChanged` the caller looks at the range again, and may repeat it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Makes a global range a placed one, with the replicas that it has.
    Place,
    /// One step towards these replicas. `CannotDelegate`: a gateway leads the range, and would lose its vote.
    Replicas(Target),
    /// Another voter is to lead it for the meta leader.
    Leader(NodeId),
    Mark(Placed),
    /// Takes all keys of a range that is frozen for this one, and has the same replicas.
    Merge(RangeId),
    /// Asks a node to become the only voter, which loses commits. The lease has to end afterwards.
    Reset(NodeId),
}

impl<W> Driver<W> {
    pub(in crate::driver) fn change(&mut self, term: Term, route: Route, change: Change, waiter: W) {
        let known = self.shared.ranges.get(route.range).filter(|known| Some(known.version) == route.version);
        let checked = match (known, change) {
            _ if self.lease().is_none_or(|lease| lease.term() != term) => Err(ProposeError::LeadershipLost),
            (None, _) => Err(ProposeError::RangeChanged),
            (Some(known), Change::Place) => return self.place(term, &known, waiter),
            (Some(_), Change::Leader(node)) => return self.assign_to(route.range, node, false, waiter),
            // A new meta leader would take it for a global range.
            _ if !self.placed.directory.lists(route.range) => Err(ProposeError::NotLeader),
            (Some(known), Change::Reset(node)) => return self.request_reset(term, &known, node, waiter),
            (Some(known), Change::Replicas(target)) => self.check_replicas(&known, target),
            (Some(known), Change::Mark(marks)) => self.check_mark(&known, marks),
            (Some(known), Change::Merge(source)) => self.check_merge(&known, source),
        };
        match checked {
            Ok((effect, action)) => self.forward(route, effect, action, waiter),
            Err(error) => self.replies.push((waiter, Err(error))),
        }
    }

    fn place(&mut self, term: Term, known: &Descriptor, waiter: W) {
        let group = self.groups.get(&known.range).filter(|group| group.leadership == Leadership::Served);
        let refusal = match group {
            _ if known.range <= FIRST_DATA => ProposeError::CannotDelegate,
            _ if known.is_placed() || !self.is_current(known.route()) => ProposeError::RangeChanged,
            Some(group) if !group.is_changing() => {
                let command = Command::Place { version: known.version, term };
                return self.propose(known.range, command, Origin::Client(waiter));
            }
            _ => ProposeError::NotLeader,
        };
        self.replies.push((waiter, Err(refusal)));
    }

    /// Of a range that is served, and has no change in flight.
    fn settled(&self, range: RangeId) -> Result<&Assignment<W>, ProposeError> {
        let it = self.placed.assignments.ranges.get(&range);
        it.filter(|it| it.phase == Phase::Served && it.successor.is_none() && !it.is_changing())
            .ok_or(ProposeError::NotLeader)
    }

    fn check_replicas(
        &mut self,
        known: &Descriptor,
        target: Target,
    ) -> Result<(Effect, Action), ProposeError> {
        let Assignee { node, is_gateway } = self.settled(known.range)?.assignee;
        if known.frozen_for().is_some() {
            return Err(ProposeError::RangeChanged);
        }
        let target = target.by_way_of(known, node);
        let mut staying = known.voters();
        staying.retain(|voter| known.is_joint() || target.voters.contains(voter));
        if staying.contains(&node) {
            return Ok((Effect::Change, Action::Replicas((&target).into())));
        }
        if is_gateway {
            return Err(ProposeError::CannotDelegate);
        }
        staying.retain(|voter| *voter == self.node || self.is_live(*voter) && !self.is_stalled(*voter));
        // The choice is the same in every round, so it must not fall on a node that cannot campaign for lack of disk space.
        let least = staying.iter().map(|voter| self.reluctance(*voter)).min();
        staying.retain(|voter| Some(self.reluctance(*voter)) == least);
        if let Some(node) = staying.get(known.range.0 as usize % staying.len().max(1)).copied() {
            self.hand_on(known.range, Assignee { node, is_gateway: false });
        }
        Err(ProposeError::NotLeader)
    }

    fn check_mark(&self, known: &Descriptor, marks: Placed) -> Result<(Effect, Action), ProposeError> {
        self.settled(known.range)?;
        if let Some(target) = known.frozen_for().filter(|target| self.shared.ranges.get(*target).is_some()) {
            self.settled(target)?;
        }
        let effect = if marks.frozen_for.or(known.frozen_for()).is_some() {
            Effect::Exclusive
        } else {
            Effect::Change
        };
        Ok((effect, Action::Command(Command::Mark(marks).encode().into())))
    }

    fn check_merge(&mut self, known: &Descriptor, source: RangeId) -> Result<(Effect, Action), ProposeError> {
        let (leader, of_source) = (self.settled(known.range)?.assignee, self.settled(source)?.assignee);
        let is_open = |range| self.shared.progress.gate(range).is_none();
        let is_frozen = self.shared.ranges.get(source).is_some_and(|it| it.frozen_for() == Some(known.range));
        if !is_frozen || !is_open(source) || !is_open(known.range) || leader.is_gateway {
            return Err(ProposeError::RangeChanged);
        }
        if leader != of_source {
            self.hand_on(source, leader);
            return Err(ProposeError::NotLeader);
        }
        Ok((Effect::Exclusive, Action::Merge(source.0)))
    }
}
