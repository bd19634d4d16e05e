//! The ranges that this node holds, by id and by key. Readers load one pointer and take no lock; the loop
//! thread alone changes the table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use storage::engine::{RangeId, Span};

use crate::Descriptor;
use crate::spans::ends_before;

/// A range as a proposer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    pub range: RangeId,
    /// The version of the spans in which the proposer found its keys; a range whose spans have changed since rejects the proposal.
    /// `None`: the keys belong to the range itself, and no split moves them.
    pub version: Option<u64>,
}

impl From<RangeId> for Route {
    fn from(range: RangeId) -> Route {
        Route { range, version: None }
    }
}

/// How keys in ascending order lie in ranges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Spread {
    One(Route),
    /// Two or more in the order of their first keys, each once, with the ascending positions of its keys.
    Many(Vec<(Route, Vec<usize>)>),
}

/// A span of a range: the range, and the span's position among its others.
type Entry = (Arc<Descriptor>, usize);

fn span_of((range, at): &Entry) -> &Span {
    &range.spans[*at]
}

#[derive(Default)]
struct Table {
    by_id: BTreeMap<RangeId, Arc<Descriptor>>,
    /// The spans of all ranges, in order. They do not overlap.
    by_key: Vec<Entry>,
}

impl Table {
    /// How many spans begin at or below a key.
    fn rank(&self, key: &[u8]) -> usize {
        self.by_key.partition_point(|entry| &span_of(entry).lo[..] <= key)
    }

    fn find(&self, key: &[u8]) -> Option<(&Span, &Arc<Descriptor>)> {
        let entry = self.by_key.get(self.rank(key).checked_sub(1)?)?;
        Some((span_of(entry), &entry.0)).filter(|(span, _)| span.contains(key))
    }

    /// A range comes once for each of its spans.
    fn overlapping(&self, span: &Span) -> impl Iterator<Item = &Arc<Descriptor>> {
        let from = self.by_key[self.rank(&span.lo).saturating_sub(1)..].iter();
        from.take_while(|entry| span.hi.is_empty() || span_of(entry).lo < span.hi)
            .filter(|entry| span_of(entry).meets(span))
            .map(|(range, _)| range)
    }
}

/// See the module documentation.
#[derive(Default)]
pub struct Ranges(ArcSwap<Table>);

impl Ranges {
    /// All ranges, as they are now.
    pub fn all(&self) -> BTreeMap<RangeId, Arc<Descriptor>> {
        self.0.load().by_id.clone()
    }

    pub fn get(&self, range: RangeId) -> Option<Arc<Descriptor>> {
        self.0.load().by_id.get(&range).cloned()
    }

    /// The range that holds a key of a table; `None` when it is not on this node.
    pub fn find(&self, key: &[u8]) -> Option<Arc<Descriptor>> {
        self.0.load().find(key).map(|(_, range)| range.clone())
    }

    /// As `find`, for its id alone.
    pub fn id_of(&self, key: &[u8]) -> Option<RangeId> {
        self.0.load().find(key).map(|(_, range)| range.range)
    }

    /// Whether every range that holds keys of a span satisfies the predicate.
    pub fn all_overlapping(&self, span: &Span, holds: impl Fn(&Descriptor) -> bool) -> bool {
        self.0.load().overlapping(span).all(|range| holds(range))
    }

    /// Whether some range has several spans.
    pub fn has_span_sets(&self) -> bool {
        let table = self.0.load();
        table.by_key.len() > table.by_id.len()
    }

    /// The ranges that hold keys of a span, each once, in the order of their first keys there.
    pub fn overlapping(&self, span: &Span) -> Vec<Arc<Descriptor>> {
        let (table, mut seen) = (self.0.load(), BTreeSet::new());
        table.overlapping(span).filter(|range| seen.insert(range.range)).cloned().collect()
    }

    /// The ranges of keys of tables, which ascend and are not none; `None` when one is not on this node.
    pub fn spread<K: AsRef<[u8]>>(&self, keys: &[K]) -> Option<Spread> {
        let table = self.0.load();
        let (span, first) = table.find(keys.first()?.as_ref())?;
        // The span, and not the range: between two of its spans lie the keys of others.
        if span.contains(keys.last()?.as_ref()) {
            return Some(Spread::One(first.route()));
        }
        let (mut runs, mut at) = (vec![], 0);
        while let Some(key) = keys.get(at) {
            let (span, range) = table.find(key.as_ref())?;
            let end = at + keys[at..].partition_point(|key| span.contains(key.as_ref()));
            runs.push((range.route(), at..end));
            at = end;
        }
        if runs.iter().all(|(route, _)| route.range == first.range) {
            return Some(Spread::One(first.route()));
        }
        runs.sort_by_key(|(route, _)| route.range);
        let mut parts: Vec<(Route, Vec<usize>)> = runs
            .chunk_by(|a, b| a.0 == b.0)
            .map(|runs| (runs[0].0, runs.iter().flat_map(|(_, run)| run.clone()).collect()))
            .collect();
        parts.sort_by_key(|(_, positions)| positions[0]);
        Some(Spread::Many(parts))
    }

    /// The part of a span of tables' keys that begins with it and lies in one span of one range.
    pub fn first_part(&self, span: &Span) -> Option<(Route, Span)> {
        let table = self.0.load();
        let (found, range) = table.find(&span.lo)?;
        let hi = if ends_before(found, span) { &found.hi } else { &span.hi };
        Some((range.route(), Span { lo: span.lo.clone(), hi: hi.clone() }))
    }

    /// Puts descriptors in, all at once; those of the same ranges are replaced. For who runs the ranges.
    pub fn put(&self, descriptors: impl IntoIterator<Item = Descriptor>) {
        let mut by_id = self.all();
        by_id.extend(descriptors.into_iter().map(|d| (d.range, Arc::new(d))));
        let entries = by_id.values().flat_map(|range| (0..range.spans.len()).map(|at| (range.clone(), at)));
        let mut by_key: Vec<Entry> = entries.collect();
        by_key.sort_by(|a, b| span_of(a).lo.cmp(&span_of(b).lo));
        self.0.store(Arc::new(Table { by_id, by_key }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;
    use crate::spans::parse;

    #[test]
    fn keys_are_found_in_the_range_whose_span_holds_them() {
        let ranges = Ranges::default();
        let range = |id, lo: &[u8], hi: &[u8]| {
            Descriptor::first(RangeId(id), Span { lo: lo.to_vec(), hi: hi.to_vec() }, NodeId(1))
        };
        ranges.put([range(2, b"\x03", b"g"), range(7, b"g", b"m"), range(4, b"m", b"")]);
        let found = |key: &[u8]| ranges.find(key).map(|d| d.range.0);
        assert_eq!([b"\x03", b"g", b"l", b"m", b"\xff"].map(|k| found(k)), [2, 7, 7, 4, 4].map(Some));
        assert_eq!(found(b"\x02x"), None);
        let route = |id| Route { range: RangeId(id), version: Some(1) };
        assert_eq!(ranges.spread(&["h", "i"]), Some(Spread::One(route(7))));
        let many = Spread::Many(vec![(route(2), vec![0, 1]), (route(7), vec![2]), (route(4), vec![3])]);
        assert_eq!(ranges.spread(&["a", "b", "g", "z"]), Some(many));
        assert_eq!(ranges.spread(&["\x02", "z"]), None);
        let part = |lo: &[u8], hi: &[u8]| {
            let (route, part) = ranges.first_part(&Span { lo: lo.to_vec(), hi: hi.to_vec() }).unwrap();
            (route.range.0, part.hi)
        };
        assert_eq!(part(b"a", b"b"), (2, b"b".to_vec()));
        assert_eq!(part(b"h", b""), (7, b"m".to_vec()));
        assert_eq!(part(b"m", b""), (4, vec![]));
    }

    #[test]
    fn a_range_of_several_spans_is_one_part() {
        let ranges = Ranges::default();
        ranges.put([(2, "a-c e-g m-"), (9, "c-e g-k"), (4, "k-m")].map(|(id, spans)| Descriptor {
            range: RangeId(id),
            spans: parse(spans),
            conf_version: 1,
            version: 1,
            has_ceded: false,
            replicas: vec![],
        }));
        let route = |id| Route { range: RangeId(id), version: Some(1) };
        assert_eq!(ranges.spread(&["c", "d", "h"]), Some(Spread::One(route(9))));
        let around = Spread::Many(vec![(route(9), vec![0, 2]), (route(2), vec![1])]);
        assert_eq!(ranges.spread(&["c", "f", "h"]), Some(around), "the first and the last key do not decide");
        let overlapping = |span| -> Vec<u64> {
            ranges.overlapping(&parse(span)[0]).iter().map(|range| range.range.0).collect()
        };
        assert_eq!(["d-", "c-e", "-a", "f-l"].map(overlapping), [&[9, 2, 4][..], &[9], &[], &[2, 9, 4]]);
        assert_eq!(ranges.first_part(&parse("d-z")[0]), Some((route(9), parse("d-e")[0].clone())));
    }
}
