//! How far each range is applied, for other threads. The loop updates it twice an iteration, however many entries that has.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use storage::engine::{ApplyState, RangeId};

use crate::Applied;
use crate::keys::META;
use crate::snapshot::AppliedIndexes;

#[derive(Default)]
pub(super) struct ApplyStates(RwLock<Inner>);

#[derive(Default)]
struct Inner {
    applied: BTreeMap<RangeId, ApplyState>,
    /// The ranges with entries that the handler has yet to be notified of, each with its applied index before them.
    notifying: Vec<(RangeId, u64)>,
    /// A snapshot replaces the engine's contents.
    is_installing: bool,
}

impl ApplyStates {
    pub(super) fn get(&self, range: RangeId) -> Option<ApplyState> {
        self.0.read().applied.get(&range).copied()
    }

    pub(super) fn reached(&self, wanted: &AppliedIndexes) -> Option<Applied> {
        let inner = self.0.read();
        let notified = |range: RangeId| {
            let before = inner.notifying.iter().find(|(of, _)| *of == range).map(|(_, index)| *index);
            before.or_else(|| Some(inner.applied.get(&range)?.applied))
        };
        let has_all = wanted.iter().all(|(range, state)| notified(*range) >= Some(state.applied));
        let index = notified(META).filter(|_| has_all && !inner.is_installing)?;
        Some(Applied { range: META, index })
    }

    /// A group is opened: the handler is not notified of what the engine holds already.
    pub(super) fn opened(&self, range: RangeId, state: ApplyState) {
        self.0.write().applied.insert(range, state);
    }

    pub(super) fn closed(&self, range: RangeId) {
        self.0.write().applied.remove(&range);
    }

    pub(super) fn ranges(&self) -> Vec<RangeId> {
        self.0.read().applied.keys().copied().collect()
    }

    /// The engine holds these entries, in this order.
    pub(super) fn applied(&self, entries: impl Iterator<Item = (RangeId, ApplyState)>) {
        let (mut inner, mut entries) = (self.0.write(), entries.peekable());
        while let Some((range, state)) = entries.next() {
            if entries.peek().is_none_or(|(next, _)| *next != range) {
                let before = inner.applied.insert(range, state).unwrap_or_default();
                inner.notifying.push((range, before.applied));
            }
        }
    }

    /// The handler has been notified of all that is applied.
    pub(super) fn notified(&self) {
        self.0.write().notifying.clear();
    }

    pub(super) fn set_installing(&self, is_installing: bool) {
        self.0.write().is_installing = is_installing;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_applied_before_the_handler_hears_of_it_and_reached_after() {
        let (states, range, at) =
            (ApplyStates::default(), RangeId(3), |applied| ApplyState { applied, term: 6 });
        let has_reached = |index| states.reached(&vec![(range, at(index))]).is_some();
        states.opened(META, at(1));
        assert!(!has_reached(0), "the range is not here yet");
        states.opened(range, at(10));
        states.applied([(range, at(11)), (META, at(2)), (range, at(12)), (range, at(13))].into_iter());
        assert_eq!(states.get(range), Some(at(13)));
        assert!(has_reached(10) && !has_reached(11));
        states.notified();
        assert!(has_reached(13) && !has_reached(14));
        states.set_installing(true);
        assert!(!has_reached(10));
    }
}
