//! The ranges that this node holds, by id and by key. Readers load one pointer and take no lock; the loop
//! thread alone changes the table.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arc_swap::ArcSwap;
use storage::engine::{RangeId, Span};

use crate::Descriptor;

/// A range as a proposer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    pub range: RangeId,
    /// The version of the span in which the proposer found its keys; a range that has split meanwhile rejects the proposal.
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
    /// Two or more, each with the positions of its keys.
    Many(Vec<(Route, Range<usize>)>),
}

#[derive(Clone, Default)]
struct Table {
    by_id: BTreeMap<RangeId, Arc<Descriptor>>,
    /// In the order of their spans, which do not overlap.
    by_key: Vec<Arc<Descriptor>>,
}

impl Table {
    fn find(&self, key: &[u8]) -> Option<&Arc<Descriptor>> {
        let behind = self.by_key.partition_point(|d| &d.span.lo[..] <= key);
        self.by_key.get(behind.checked_sub(1)?).filter(|d| d.contains(key))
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
        self.0.load().find(key).cloned()
    }

    /// The ranges of keys of tables, which ascend and are not none; `None` when one is not on this node.
    pub fn spread<K: AsRef<[u8]>>(&self, keys: &[K]) -> Option<Spread> {
        let table = self.0.load();
        let first = table.find(keys.first()?.as_ref())?;
        if first.contains(keys.last()?.as_ref()) {
            return Some(Spread::One(first.route()));
        }
        let (mut parts, mut at) = (vec![], 0);
        while let Some(key) = keys.get(at) {
            let descriptor = table.find(key.as_ref())?;
            let end = at + keys[at..].partition_point(|key| descriptor.contains(key.as_ref()));
            parts.push((descriptor.route(), at..end));
            at = end;
        }
        Some(Spread::Many(parts))
    }

    /// The part of a span of tables' keys that begins with it and lies in one range.
    pub fn first_part(&self, span: &Span) -> Option<(Route, Span)> {
        let found = self.find(&span.lo)?;
        let ends_before = !found.span.hi.is_empty() && (span.hi.is_empty() || found.span.hi < span.hi);
        let hi = if ends_before { &found.span.hi } else { &span.hi };
        Some((found.route(), Span { lo: span.lo.clone(), hi: hi.clone() }))
    }

    /// Puts descriptors in, all at once; those of the same ranges are replaced. For who runs the ranges.
    pub fn put(&self, descriptors: impl IntoIterator<Item = Descriptor>) {
        let mut table = Table::clone(&self.0.load());
        table.by_id.extend(descriptors.into_iter().map(|d| (d.range, Arc::new(d))));
        table.by_key = table.by_id.values().cloned().collect();
        table.by_key.sort_by(|a, b| a.span.lo.cmp(&b.span.lo));
        self.0.store(Arc::new(table));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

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
        let many = Spread::Many(vec![(route(2), 0..2), (route(7), 2..3), (route(4), 3..4)]);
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
}
