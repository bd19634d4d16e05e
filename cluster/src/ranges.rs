//! The ranges that this node knows of, by id and by key, and which of them it reads from its own engine. Readers load one
//! pointer and take no lock; the loop thread alone changes the table.

mod shared_map;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use arc_swap::ArcSwap;
use bytes::Bytes;
use storage::engine::{RangeId, Span};

use crate::keys::FIRST_DATA;
use crate::spans::ends_before;
use crate::{Descriptor, SpanSet};
use shared_map::SharedMap;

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

pub(crate) type Descriptors = BTreeMap<RangeId, Arc<Descriptor>>;

#[derive(Clone, Default)]
pub(crate) struct Table {
    pub(crate) by_id: SharedMap<RangeId, Arc<Descriptor>>,
    global: SharedMap<RangeId, Arc<Descriptor>>,
    /// The spans of all ranges, by their first keys. They do not overlap.
    by_key: SharedMap<Bytes, Entry>,
    /// Once a range is placed: those of tables whose replica here may be read, each with the version of its spans.
    readable: SharedMap<RangeId, u64>,
    has_placed: bool,
}

impl Table {
    pub(crate) fn is_local(&self, range: &Descriptor) -> bool {
        !self.has_placed
            || range.range <= FIRST_DATA
            || self.readable_version(range.range) == Some(range.version)
    }

    pub(crate) fn has_placed(&self) -> bool {
        self.has_placed
    }

    /// The span and the range of the last keys before a bound; an empty one is behind all.
    pub(crate) fn before(&self, bound: &[u8]) -> Option<(&Span, &Arc<Descriptor>)> {
        let entry = self.by_key.last_where(|lo| bound.is_empty() || &lo[..] < bound)?;
        let reaches = |span: &Span| span.hi.is_empty() || !bound.is_empty() && bound <= &span.hi[..];
        Some((span_of(entry), &entry.0)).filter(|(span, _)| reaches(span))
    }

    /// The known ranges that have the id of `new`, or some of its keys.
    pub(crate) fn replaced_by(&self, new: &Descriptor) -> impl Iterator<Item = &Arc<Descriptor>> {
        self.by_id.get(&new.range).into_iter().chain(new.spans.iter().flat_map(|span| self.overlapping(span)))
    }

    /// Whether a descriptor is later than all that it would replace.
    pub(crate) fn is_behind(&self, new: &Descriptor) -> bool {
        self.replaced_by(new).all(|known| new.supersedes(known))
    }

    /// Those of some descriptors, which do not overlap, that are later than the known ones and leave no key without a range.
    pub(crate) fn news<'d>(&self, all: impl Iterator<Item = &'d Arc<Descriptor>>) -> Vec<Arc<Descriptor>> {
        let mut news: Vec<Arc<Descriptor>> = all.filter(|new| self.is_behind(new)).cloned().collect();
        loop {
            let covered: SpanSet = news.iter().flat_map(|new| new.spans.iter().cloned()).collect();
            let is_covered = |span: &Span| covered.span_of(&span.lo).is_some_and(|it| !ends_before(it, span));
            let before = news.len();
            news.retain(|new| self.replaced_by(new).all(|known| known.spans.iter().all(is_covered)));
            if news.len() == before {
                return news;
            }
        }
    }

    /// With these in place of the ranges that they replace.
    pub(crate) fn with(&self, news: &[Arc<Descriptor>]) -> Table {
        let mut table = self.clone();
        let replaced = news.iter().flat_map(|new| self.replaced_by(new)).map(|old| (old.range, old));
        for old in BTreeMap::from_iter(replaced).into_values() {
            table.by_id.remove(&old.range);
            table.global.remove(&old.range);
            old.spans.iter().for_each(|span| table.by_key.remove(&span.lo[..]));
        }
        for new in news {
            table.by_id.insert(new.range, new.clone());
            match new.is_placed() {
                true => table.has_placed = true,
                false => table.global.insert(new.range, new.clone()),
            }
            for (at, span) in new.spans.iter().enumerate() {
                table.by_key.insert(Bytes::copy_from_slice(&span.lo), (new.clone(), at));
            }
        }
        table
    }

    /// Without any range.
    pub(crate) fn emptied(&self) -> Table {
        Table { has_placed: self.has_placed, ..Table::default() }
    }

    pub(crate) fn readable_version(&self, range: RangeId) -> Option<u64> {
        self.readable.get(&range).copied()
    }

    pub(crate) fn set_readable(&mut self, range: RangeId, version: Option<u64>) {
        match version {
            Some(version) => self.readable.insert(range, version),
            None => self.readable.remove(&range),
        }
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<(&Span, &Arc<Descriptor>)> {
        let entry = self.by_key.last_where(|lo| &lo[..] <= key)?;
        Some((span_of(entry), &entry.0)).filter(|(span, _)| span.contains(key))
    }

    /// A range comes once for each of its spans.
    pub(crate) fn overlapping(&self, span: &Span) -> impl Iterator<Item = &Arc<Descriptor>> {
        let from = self.by_key.values_from(|lo| lo[..] <= span.lo[..]);
        from.take_while(|entry| span.hi.is_empty() || span_of(entry).lo < span.hi)
            .filter(|entry| span_of(entry).meets(span))
            .map(|(range, _)| range)
    }
}

/// See the module documentation.
#[derive(Default)]
pub struct Ranges(ArcSwap<Table>, AtomicBool);

impl Ranges {
    /// All ranges, as they are now.
    pub fn all(&self) -> BTreeMap<RangeId, Arc<Descriptor>> {
        self.0.load().by_id.values().map(|range| (range.range, range.clone())).collect()
    }

    pub fn count(&self) -> usize {
        self.0.load().by_id.len()
    }

    /// Those that every node stores.
    pub fn global(&self) -> BTreeMap<RangeId, Arc<Descriptor>> {
        self.0.load().global.values().map(|range| (range.range, range.clone())).collect()
    }

    /// Whether some range is placed. Once true, it stays so.
    pub fn has_placed(&self) -> bool {
        self.1.load(SeqCst)
    }

    pub fn is_placed(&self, range: RangeId) -> bool {
        self.has_placed() && self.0.load().by_id.get(&range).is_some_and(|range| range.is_placed())
    }

    /// Whether a key is read from this node's engine. Then the handler hears of every batch that writes it.
    pub fn is_local(&self, key: &[u8]) -> bool {
        !self.has_placed() || {
            let table = self.0.load();
            table.find(key).is_some_and(|(_, range)| table.is_local(range))
        }
    }

    /// The same of all keys of a span.
    pub fn is_span_local(&self, span: &Span) -> bool {
        !self.has_placed() || self.local_parts(span).first() == Some(span)
    }

    /// The same of any key of a span.
    pub fn has_local_part(&self, span: &Span) -> bool {
        !self.has_placed() || {
            let table = self.0.load();
            table.overlapping(span).any(|range| table.is_local(range))
        }
    }

    /// The parts of a span that are read from this node's engine.
    pub fn local_parts(&self, span: &Span) -> SpanSet {
        let table = self.0.load();
        let local = table.overlapping(span).filter(|range| table.is_local(range));
        let mut seen = BTreeSet::new();
        let spans =
            local.filter(|range| seen.insert(range.range)).flat_map(|range| range.spans.iter().cloned());
        SpanSet::from_iter(spans).intersection(&span.clone().into())
    }

    pub(crate) fn table(&self) -> Arc<Table> {
        self.0.load_full()
    }

    pub(crate) fn publish(&self, table: Table) {
        self.1.fetch_or(table.has_placed, SeqCst);
        self.0.store(Arc::new(table));
    }

    pub fn get(&self, range: RangeId) -> Option<Arc<Descriptor>> {
        self.0.load().by_id.get(&range).cloned()
    }

    /// The range that holds a key of a table; `None` when this node knows of none.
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

    /// The ranges that have the keys just before and behind the spans of one.
    pub fn neighbours(&self, range: &Descriptor) -> BTreeSet<RangeId> {
        let table = self.0.load();
        let behind =
            range.spans.iter().filter(|span| !span.hi.is_empty()).filter_map(|span| table.find(&span.hi));
        range
            .spans
            .iter()
            .filter_map(|span| table.before(&span.lo))
            .chain(behind)
            .map(|(_, it)| it.range)
            .collect()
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

    /// The ranges of keys of tables, which ascend and are not none; `None` when this node knows none for one.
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

    /// Puts descriptors in, all at once; those of the same ranges or keys are replaced. For who runs the ranges.
    pub fn put(&self, descriptors: impl IntoIterator<Item = Descriptor>) {
        self.publish(self.table().with(&Vec::from_iter(descriptors.into_iter().map(Arc::new))));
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
            placed: None,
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
