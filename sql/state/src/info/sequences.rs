//! The state of `currval` and `lastval`, and sequence values passed to and from expressions.

use crate::shared::SequenceState;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use sql_types::Oid;

/// The values that `nextval` gave to this session.
#[derive(Debug, Default)]
pub struct SessionSequences(parking_lot::Mutex<SequenceValues>);

#[derive(Debug, Default)]
struct SequenceValues {
    by_sequence: FxHashMap<Oid, i64>,
    last: Option<Oid>,
    /// Values fetched for the calls of `nextval` in the expression that is evaluated next.
    fetched: FxHashMap<Oid, std::vec::IntoIter<i64>>,
    /// What `setval` requested and the statement has still to store.
    unstored: Vec<(Oid, SequenceState)>,
    /// The calls of `nextval` and `setval` so far.
    calls: u64,
}

/// What an idle session takes along to another node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SerializedSequences {
    current: Vec<(Oid, i64)>,
    last: Option<Oid>,
}

impl SessionSequences {
    pub fn serialize(&self) -> SerializedSequences {
        let values = self.0.lock();
        let current = values.by_sequence.iter().map(|(sequence, value)| (*sequence, *value)).collect();
        SerializedSequences { current, last: values.last }
    }

    pub fn resume(&self, serialized: &SerializedSequences) {
        let mut values = self.0.lock();
        (values.by_sequence, values.last) = (serialized.current.iter().copied().collect(), serialized.last);
    }

    pub fn record(&self, sequence: Oid, value: i64) {
        let mut values = self.0.lock();
        values.by_sequence.insert(sequence, value);
        values.last = Some(sequence);
        values.calls += 1;
    }

    pub(super) fn calls(&self) -> u64 {
        self.0.lock().calls
    }

    /// `currval`; `None`: not yet defined in this session.
    pub fn current(&self, sequence: Oid) -> Option<i64> {
        self.0.lock().by_sequence.get(&sequence).copied()
    }

    /// The sequence of `lastval`.
    pub fn last(&self) -> Option<Oid> {
        self.0.lock().last
    }

    /// `nextval` inside an expression: a value that was fetched for it. `None`: there is none left.
    pub fn give(&self, sequence: Oid) -> Option<i64> {
        let value = self.0.lock().fetched.get_mut(&sequence)?.next()?;
        self.record(sequence, value);
        Some(value)
    }

    /// Holds values for the next expression. Those that a failed one has left are dropped: other sessions may have later ones.
    pub fn set_fetched(&self, sequence: Oid, values: Vec<i64>) {
        self.0.lock().fetched.insert(sequence, values.into_iter());
    }

    /// `setval` inside an expression: `currval` sees the value at once, the statement stores it at its end.
    pub fn set(&self, sequence: Oid, state: SequenceState) {
        let mut values = self.0.lock();
        values.fetched.remove(&sequence);
        if state.called {
            values.by_sequence.insert(sequence, state.last);
        }
        values.unstored.push((sequence, state));
        values.calls += 1;
    }

    /// Whether the statement has set the sequence and not stored it.
    pub fn is_unstored(&self, sequence: Oid) -> bool {
        self.0.lock().unstored.iter().any(|(oid, _)| *oid == sequence)
    }

    /// What is to be stored, in the order of the calls.
    pub fn take_unstored(&self) -> Vec<(Oid, SequenceState)> {
        std::mem::take(&mut self.0.lock().unstored)
    }

    /// DISCARD SEQUENCES.
    pub fn clear(&self) {
        *self.0.lock() = SequenceValues::default();
    }
}
