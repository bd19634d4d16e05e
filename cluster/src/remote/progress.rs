//! How far a replica of each placed range must have come to serve this node's reads.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::{Mutex, RwLock};
use storage::engine::{ApplyState, RangeId, Span};
use tokio::sync::Notify;

use crate::SpanSet;
use crate::proto::placement::Position;

/// Why the meta leader cannot read a placed range yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gate {
    /// Proposals of an earlier lease may still commit.
    Unfenced,
    /// It may show parts of commits that have not happened.
    Unrecovered,
    /// Proposals of a gateway may still commit.
    Reclaiming,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Ordinary,
    /// Also to ranges that await [`Leader::recovered`](crate::Leader::recovered).
    Recovery,
}

/// The loop thread alone changes it, but for `awaited`.
#[derive(Default)]
pub(crate) struct Progress {
    /// Only rises. The handler is not notified of the entries up to it.
    required: RwLock<BTreeMap<RangeId, ApplyState>>,
    gates: RwLock<BTreeMap<RangeId, Gate>>,
    /// An `Unrecovered` range that is listed here can be read outside these keys, which undecided commits have written.
    undecided: RwLock<BTreeMap<RangeId, SpanSet>>,
    /// See [`Leader::unserved_ranges`](crate::Leader::unserved_ranges).
    unserved: RwLock<BTreeSet<RangeId>>,
    /// It is notified when a range joins `unserved`.
    pub(crate) outage_begun: Notify,
    /// It is notified when a range leaves `unserved`.
    pub(crate) outage_ended: Notify,
    /// The ranges at whose gates readers wait.
    pub(super) awaited: Mutex<BTreeSet<RangeId>>,
}

impl Progress {
    pub(crate) fn required(&self, range: RangeId) -> ApplyState {
        self.required.read().get(&range).copied().unwrap_or_default()
    }

    pub(crate) fn require(&self, range: RangeId, state: ApplyState) {
        let mut required = self.required.write();
        let known = required.entry(range).or_default();
        if known.applied < state.applied {
            *known = state;
        }
    }

    pub(crate) fn gate(&self, range: RangeId) -> Option<Gate> {
        self.gates.read().get(&range).copied()
    }

    pub(crate) fn is_open(&self, range: RangeId, access: Access) -> bool {
        self.gate(range).is_none_or(|gate| gate == Gate::Unrecovered && access == Access::Recovery)
    }

    /// Whether a span of a range can be read although the range is not open.
    pub(crate) fn is_decided(&self, range: RangeId, span: &Span) -> bool {
        self.undecided.read().get(&range).is_some_and(|undecided| !undecided.meets(span))
    }

    pub(crate) fn undecided(&self) -> SpanSet {
        self.undecided.read().values().flat_map(|keys| keys.iter().cloned()).collect()
    }

    pub(crate) fn set_undecided(&self, range: RangeId, keys: SpanSet) {
        self.undecided.write().insert(range, keys);
    }

    pub(crate) fn unserved(&self) -> BTreeSet<RangeId> {
        self.unserved.read().clone()
    }

    pub(crate) fn begin_outage(&self, range: RangeId) {
        if self.unserved.write().insert(range) {
            self.outage_begun.notify_waiters();
        }
    }

    pub(crate) fn end_outage(&self, range: RangeId) {
        if self.unserved.write().remove(&range) {
            self.outage_ended.notify_waiters();
        }
    }

    pub(crate) fn set_gate(&self, range: RangeId, gate: Option<Gate>) {
        self.undecided.write().remove(&range);
        match gate {
            Some(gate) => self.gates.write().insert(range, gate),
            None => self.gates.write().remove(&range),
        };
    }

    pub(crate) fn take_awaited(&self) -> BTreeSet<RangeId> {
        std::mem::take(&mut self.awaited.lock())
    }

    pub(crate) fn gates(&self) -> BTreeMap<RangeId, Gate> {
        self.gates.read().clone()
    }
}

impl From<ApplyState> for Position {
    fn from(state: ApplyState) -> Position {
        Position { index: state.applied, term: state.term }
    }
}

impl From<Position> for ApplyState {
    fn from(position: Position) -> ApplyState {
        ApplyState { applied: position.index, term: position.term }
    }
}
