//! What a spill area may hold. It is noted before it is written.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use storage::engine::Span;
use txn_buffer::Position;

use super::spill_area::Kind;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    /// By `Kind`.
    pub(crate) extents: [Extent; 3],
    /// Positions `[from, to)` that were rolled back to a savepoint: ascending, apart from each other.
    pub(crate) rolled_back: Vec<(u64, u64)>,
    /// The first position after each spill: what lies on both sides did not know of each other.
    pub(crate) spills: Vec<Position>,
    /// Indexes that have writes from elsewhere than a load (`crate::bulk`), whose keys are new ones.
    pub(crate) mixed_indexes: BTreeSet<Vec<u8>>,
}

/// Spans that do not overlap, each within one index: their ends by their first keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extent(BTreeMap<Vec<u8>, Vec<u8>>);

impl Contents {
    pub(crate) fn of(&self, kind: Kind) -> &Extent {
        &self.extents[kind as usize]
    }

    /// Adds ascending keys. All that lie in the span that `neighbours` returns for one of them share a span.
    pub(super) fn include<K: AsRef<[u8]>>(
        &mut self,
        kind: Kind,
        keys: impl Iterator<Item = K>,
        neighbours: impl Fn(&[u8]) -> Span,
    ) {
        let mut keys = keys.peekable();
        while let Some(mut last) = keys.next() {
            let (lo, neighbours) = (last.as_ref().to_vec(), neighbours(last.as_ref()));
            while let Some(next) = keys.next_if(|key| neighbours.contains(key.as_ref())) {
                last = next;
            }
            self.extents[kind as usize].add(Span { lo, hi: [last.as_ref(), &[0]].concat() }, &neighbours);
        }
    }

    /// Writes of these keys, ascending, may change rows, or write a key again.
    pub(super) fn include_changes<'k>(&mut self, keys: impl Iterator<Item = &'k [u8]>) {
        let mut last: &[u8] = &[];
        for index in keys.map(txn_keys::index_prefix) {
            if std::mem::replace(&mut last, index) != index {
                self.mixed_indexes.insert(index.to_vec());
            }
        }
    }

    /// The prefixes of all indexes that it has entries of, and whether those are writes.
    pub(super) fn indexes(&self) -> BTreeSet<(Vec<u8>, bool)> {
        let of_kind = |kind: Kind| {
            self.of(kind).0.keys().map(move |lo| (txn_keys::index_prefix(lo).to_vec(), kind == Kind::Writes))
        };
        Kind::ALL.into_iter().flat_map(of_kind).collect()
    }

    /// Savepoints inside of this one are gone with it.
    pub(super) fn roll_back(&mut self, from: u64, to: u64) {
        self.rolled_back.retain(|(other, _)| *other < from);
        self.rolled_back.push((from, to));
    }

    pub(super) fn keeps(&self, at: Position) -> bool {
        let behind = self.rolled_back.partition_point(|(from, _)| *from <= at.0);
        behind == 0 || self.rolled_back[behind - 1].1 <= at.0
    }

    /// Whether all writes of the index that `span` is of are new rows and entries, each key once.
    pub(super) fn only_loads(&self, span: &Span) -> bool {
        !self.mixed_indexes.contains(txn_keys::index_prefix(&span.lo))
    }

    /// Whether a spill lies between two writes.
    pub(crate) fn spilled_between(&self, before: Position, after: Position) -> bool {
        self.spills.iter().any(|end| before < *end && *end <= after)
    }
}

impl Extent {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.0.range::<[u8], _>((Unbounded, Included(key))).next_back().is_some_and(|(_, hi)| key < &hi[..])
    }

    pub(crate) fn meets(&self, span: &Span) -> bool {
        self.meeting(span).next().is_some()
    }

    pub(crate) fn spans(&self) -> Vec<Span> {
        self.0.iter().map(|(lo, hi)| Span { lo: lo.clone(), hi: hi.clone() }).collect()
    }

    /// The first keys of the spans that meet one, descending.
    fn meeting<'e>(&'e self, span: &'e Span) -> impl Iterator<Item = &'e Vec<u8>> {
        let end = if span.hi.is_empty() { Unbounded } else { Excluded(&span.hi[..]) };
        self.0.range::<[u8], _>((Unbounded, end)).rev().take_while(|(_, hi)| span.lo < **hi).map(|(lo, _)| lo)
    }

    /// Joins a span with all that meet its `neighbours`.
    pub(super) fn add(&mut self, mut new: Span, neighbours: &Span) {
        for lo in Vec::from_iter(self.meeting(neighbours).cloned()) {
            new.hi = new.hi.max(self.0.remove(&lo).unwrap_or_default());
            new.lo = new.lo.min(lo);
        }
        self.0.insert(new.lo, new.hi);
    }
}

impl FromIterator<Span> for Extent {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Extent {
        Extent(spans.into_iter().map(|span| (span.lo, span.hi)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_share_a_span_with_their_neighbours_and_with_no_others() {
        let mut contents = Contents::default();
        for keys in [&["ac", "ae", "cc"][..], &["ab", "cx"], &["ad"]] {
            contents.include(Kind::Writes, keys.iter(), |key| txn_keys::span_of_prefix(&key[..1]));
        }
        let (writes, span) =
            (contents.of(Kind::Writes), |lo: &str, hi: &str| Span { lo: lo.into(), hi: hi.into() });
        assert_eq!(writes.spans(), [span("ab", "ae\0"), span("cc", "cx\0")]);
        assert_eq!(
            ["aa", "ab", "ae", "b", "cd"].map(|key| writes.contains(key.as_bytes())),
            [false, true, true, false, true]
        );
        assert_eq!(
            [span("af", "cc"), span("af", "cd"), span("cx", ""), span("cy", "")].map(|it| writes.meets(&it)),
            [false, true, true, false]
        );
        assert!(contents.of(Kind::Locks).spans().is_empty());
    }
}
