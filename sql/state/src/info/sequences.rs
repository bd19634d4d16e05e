//! The state of `currval` and `lastval`, and sequence values passed to and from expressions.

use crate::Oid;
use crate::shared::{SequenceGeneration, SequenceState};
use serde::{Deserialize, Serialize};

/// The values that `nextval` gave to this session.
#[derive(Debug, Default)]
pub struct SessionSequences(parking_lot::Mutex<SequenceValues>);

#[derive(Debug, Default)]
struct SequenceValues {
    by_sequence: std::collections::HashMap<Oid, i64>,
    last: Option<Oid>,
    /// Values fetched for calls of `nextval` that are still to come. A call that was not reached leaves its value to the next.
    fetched: std::collections::HashMap<Oid, Fetched>,
    /// What `setval` requested and the statement has still to store.
    unstored: Vec<(Oid, SequenceState)>,
    /// The calls of `nextval` and `setval` so far.
    calls: u64,
}

#[derive(Debug, Default)]
struct Fetched {
    generation: SequenceGeneration,
    values: std::collections::VecDeque<i64>,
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
        let value = self.0.lock().fetched.get_mut(&sequence)?.values.pop_front()?;
        self.record(sequence, value);
        Some(value)
    }

    /// How many values are fetched and not given yet. Those of another generation are dropped.
    pub fn fetched(&self, sequence: Oid, generation: SequenceGeneration) -> usize {
        let mut values = self.0.lock();
        let fetched = values.fetched.entry(sequence).or_default();
        if std::mem::replace(&mut fetched.generation, generation) != generation {
            fetched.values.clear();
        }
        fetched.values.len()
    }

    /// They count as of the generation in the last call of `fetched`.
    pub fn add_fetched(&self, sequence: Oid, values: Vec<i64>) {
        self.0.lock().fetched.entry(sequence).or_default().values.extend(values);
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
