//! A leaf in memory: entries in key order, and which of them are garbage.

use std::ops::Range;

use super::format::{EXTENT_BYTES, Extent};
use super::node::Summary;
use super::strings::Strings;
use crate::Ts;
use crate::engine::{Value, versioned};
use crate::mvcc::{self, Version};

/// A value that lies in pages of its own.
#[derive(Clone, Debug)]
pub(super) enum Overflow {
    Dirty(Value),
    Stored(Extent),
}

impl Overflow {
    fn len(&self) -> usize {
        match self {
            Overflow::Dirty(value) => value.len(),
            Overflow::Stored(extent) => extent.bytes as usize,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Leaf {
    pub(super) keys: Strings,
    /// Empty for an entry that is in `overflows`.
    pub(super) values: Strings,
    /// By position, ascending.
    pub(super) overflows: Vec<(usize, Overflow)>,
    /// No safe point below this one finds garbage here.
    ripe: Ts,
    /// The position of the last insert, and whether it was next after the one before.
    inserted: Option<(usize, bool)>,
}

impl Leaf {
    pub(super) fn new(keys: Strings, values: Strings, overflows: Vec<(usize, Overflow)>) -> Leaf {
        let mut leaf = Leaf { keys, values, overflows, ripe: Ts::MAX, inserted: None };
        leaf.find_ripe();
        leaf
    }

    pub(super) fn empty() -> Leaf {
        Leaf::new(Strings::default(), Strings::default(), vec![])
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// The position of the first entry at or after `key`; `len` if there is none.
    pub(super) fn first_ge(&self, key: &[u8]) -> usize {
        self.keys.count_while(|other| other < key)
    }

    pub(super) fn overflow(&self, at: usize) -> Option<&Overflow> {
        let found = self.overflows.binary_search_by_key(&at, |(position, _)| *position).ok()?;
        Some(&self.overflows[found].1)
    }

    /// Bytes of the keys and values of the first `count` entries.
    pub(super) fn bytes_before(&self, count: usize) -> u64 {
        let overflows = self.overflows.iter().take_while(|(at, _)| *at < count).map(|(_, value)| value.len());
        (self.keys.bytes_before(count) + self.values.bytes_before(count) + overflows.sum::<usize>()) as u64
    }

    pub(super) fn stored_bytes(&self) -> usize {
        let overflows = 4 + self.overflows.len() * (4 + EXTENT_BYTES);
        1 + self.keys.stored_bytes() + self.values.stored_bytes() + overflows
    }

    pub(super) fn memory(&self) -> usize {
        let dirty = self.overflows.iter().filter(|(_, value)| matches!(value, Overflow::Dirty(_)));
        let values: usize = dirty.map(|(_, value)| value.len()).sum();
        size_of::<Leaf>()
            + self.keys.memory()
            + self.values.memory()
            + size_of_val(&self.overflows[..])
            + values
    }

    pub(super) fn summary(&self) -> Summary {
        Summary {
            bytes: self.bytes_before(self.len()),
            overflows: self.overflows.len() as u64,
            ripe: self.ripe,
            dirty: self.memory() as u64,
        }
    }

    /// A value of more than `inline` bytes overflows. The pages of a value that is replaced go to `retired`.
    pub(super) fn put(&mut self, key: &[u8], value: &[u8], inline: usize, retired: &mut Vec<Extent>) {
        let at = self.first_ge(key);
        if at < self.len() && self.keys.get(at) == key {
            self.remove(at..at + 1, retired);
        }
        self.keys.insert(at, key);
        let behind = self.overflows.partition_point(|(position, _)| *position < at);
        self.overflows[behind..].iter_mut().for_each(|(position, _)| *position += 1);
        if value.len() > inline {
            self.values.insert(at, &[]);
            self.overflows.insert(behind, (at, Overflow::Dirty(Value::copy_from_slice(value))));
        } else {
            self.values.insert(at, value);
        }
        self.inserted = Some((at, self.inserted.is_some_and(|(last, _)| last + 1 == at)));
        self.ripe = self.ripe.min(self.ripe_at(at)).min(self.ripe_at(at.saturating_sub(1)));
    }

    pub(super) fn remove(&mut self, range: Range<usize>, retired: &mut Vec<Extent>) {
        self.keys.remove(range.clone());
        self.values.remove(range.clone());
        self.overflows.retain_mut(|(at, value)| {
            let goes = range.contains(at);
            match value {
                Overflow::Stored(extent) if goes => retired.push(*extent),
                _ if *at >= range.end => *at -= range.len(),
                _ => {}
            }
            !goes
        });
        self.inserted = None;
    }

    /// Moves the later entries to a new leaf, and returns it with the shortest key that parts the two. Needs two entries.
    pub(super) fn split(&mut self) -> (Vec<u8>, Leaf) {
        let cut = self.cut().clamp(1, self.len() - 1);
        let (last, first) = (self.keys.get(cut - 1), self.keys.get(cut));
        let shared = last.iter().zip(first).take_while(|(a, b)| a == b).count();
        let separator = first[..=shared].to_vec();
        let mut overflows = self.overflows.split_off(self.overflows.partition_point(|(at, _)| *at < cut));
        overflows.iter_mut().for_each(|(at, _)| *at -= cut);
        let mut right = Leaf::new(self.keys.split_off(cut), self.values.split_off(cut), overflows);
        right.inserted = self.inserted.take_if(|(at, _)| *at >= cut).map(|(at, run)| (at - cut, run));
        self.find_ripe();
        (separator, right)
    }

    /// In the middle; but keys that arrive in order leave full leaves behind them.
    fn cut(&self) -> usize {
        if let Some((at, true)) = self.inserted {
            return at + 1;
        }
        let weight = |count| 8 * count + self.keys.bytes_before(count) + self.values.bytes_before(count);
        (0..self.len()).take_while(|count| 2 * weight(*count) < weight(self.len())).count()
    }

    pub(super) fn append(&mut self, right: &Leaf) {
        let shift = self.len();
        self.keys.append(&right.keys);
        self.values.append(&right.values);
        self.overflows.extend(right.overflows.iter().map(|(at, value)| (at + shift, value.clone())));
        self.inserted = None;
        self.find_ripe();
    }

    /// The runs of entries that no reader at or above `safe_point` needs: versions below one at or below it, and that one if it
    /// is a tombstone. Whoever removes them has to remove the last key's versions in later leaves, too.
    pub(super) fn garbage(&self, safe_point: Ts) -> Vec<Range<usize>> {
        let mut runs: Vec<Range<usize>> = vec![];
        let mut settled = None;
        for at in 0..self.len() {
            let Some((user_key, _)) = versioned(self.keys.get(at)).filter(|(_, ts)| *ts <= safe_point) else {
                continue;
            };
            let is_covered = settled.replace(user_key) == Some(user_key);
            match runs.last_mut() {
                _ if !is_covered && !self.is_marker(at) => {}
                Some(run) if run.end == at => run.end += 1,
                _ => runs.push(at..at + 1),
            }
        }
        runs
    }

    pub(super) fn find_ripe(&mut self) {
        self.ripe = (0..self.len()).map(|at| self.ripe_at(at)).min().unwrap_or(Ts::MAX);
    }

    /// The safe point from which this entry makes garbage of itself or of the next one.
    fn ripe_at(&self, at: usize) -> Ts {
        let Some((user_key, ts)) = versioned(self.keys.get(at)) else { return Ts::MAX };
        let next = (at + 1 < self.len()).then(|| self.keys.get(at + 1)).and_then(versioned);
        if next.is_some_and(|(next, _)| next == user_key) || self.is_marker(at) { ts } else { Ts::MAX }
    }

    /// A marker so long that it overflows is not seen as one: it stays until the log purges it.
    fn is_marker(&self, at: usize) -> bool {
        matches!(mvcc::read_version(self.values.get(at)), Ok(Version { row: None, .. }))
    }
}
