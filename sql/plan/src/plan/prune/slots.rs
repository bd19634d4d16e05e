//! The keys of a partitioned table, cut into slots at its bounds, and sets of these.
//!
//! With `n` ranges or listed values, slot `2i + 1` is the one numbered `i`, the even slots are the gaps around them, and slot
//! `2n + 1` has the keys with a null. Under HASH each partition is a slot.

use crate::expr::EvalContext;
use crate::table::{Bounds, KeyRange, Partitions};
use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use sql_catalog::catalog::{CatalogSnapshot, RangeEdge};
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result};
use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

/// Runs of slots: ascending, apart, none empty.
#[derive(Clone, Debug, Default)]
pub(super) struct SlotSet(SmallVec<Range<usize>, 2>);

impl SlotSet {
    pub(super) fn of(run: Range<usize>) -> SlotSet {
        SlotSet(if run.is_empty() { SmallVec::new() } else { [run].into() })
    }

    pub(super) fn union(sets: impl IntoIterator<Item = SlotSet>) -> SlotSet {
        let mut runs: SmallVec<Range<usize>, 2> = sets.into_iter().flat_map(|set| set.0).collect();
        runs.sort_unstable_by_key(|run| run.start);
        runs.dedup_by(|next, run| {
            let touches = next.start <= run.end;
            if touches {
                run.end = run.end.max(next.end);
            }
            touches
        });
        SlotSet(runs)
    }

    pub(super) fn common(&self, other: &SlotSet) -> SlotSet {
        let (mut common, mut mine, mut others) = (SlotSet::default(), 0, 0);
        while let (Some(a), Some(b)) = (self.0.get(mine), other.0.get(others)) {
            common.0.extend(Some(a.start.max(b.start)..a.end.min(b.end)).filter(|run| !run.is_empty()));
            if a.end <= b.end {
                mine += 1;
            } else {
                others += 1;
            }
        }
        common
    }
}

/// A place between keys: on one side of all that begin with some values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Before,
    After,
}

#[derive(Debug)]
pub(super) struct Slots {
    pub(super) partitions: Arc<Partitions>,
    in_order: Vec<Oid>,
    /// Positions in `in_order`.
    places: FxHashMap<Oid, usize>,
    /// By slot: the position of the partition that takes its keys.
    takers: Vec<Option<usize>>,
}

impl Slots {
    /// Compiled once per snapshot.
    pub(super) fn of(catalog: &CatalogSnapshot, table: Oid) -> Result<Arc<Slots>> {
        catalog.compiled.get_or_make(table, || {
            let partitions = Partitions::of(catalog, table)?;
            let in_order = partitions.in_order();
            let places: FxHashMap<Oid, usize> = in_order.iter().copied().zip(0..).collect();
            let takers = takers(&partitions).into_iter().map(|taker| places.get(&taker?).copied()).collect();
            Ok(Arc::new(Slots { partitions, in_order, places, takers }))
        })
    }

    pub(super) fn all(&self) -> SlotSet {
        SlotSet::of(0..self.takers.len())
    }

    /// Of ranges and lists.
    pub(super) fn null(&self) -> SlotSet {
        SlotSet::of(self.takers.len() - 1..self.takers.len())
    }

    /// Under HASH: the slot of a whole key.
    pub(super) fn hashed(&self, eval: &EvalContext<'_>, key: &[Datum]) -> Result<SlotSet> {
        let place = self.partitions.find(Some(eval), key)?.and_then(|partition| self.places.get(&partition));
        Ok(place.map_or_else(SlotSet::default, |place| SlotSet::of(*place..place + 1)))
    }

    /// Of ranges and lists: the slots of the keys between two places.
    pub(super) fn between(&self, low: (&[Datum], Side), high: (&[Datum], Side)) -> SlotSet {
        SlotSet::of(self.edges(low, Ordering::is_le)..self.edges(high, Ordering::is_lt) + 1)
    }

    /// The partitions that take keys of some slots, in the order of their bounds.
    pub(super) fn partitions_of(&self, set: &SlotSet) -> Vec<Oid> {
        let slots = set.0.iter().cloned().flatten();
        let mut places: SmallVec<usize, 8> = slots.filter_map(|slot| self.takers[slot]).collect();
        places.sort_unstable();
        places.dedup();
        places.into_iter().map(|place| self.in_order[place]).collect()
    }

    /// How many edges of slots lie to a place in a way that `counts`.
    fn edges(&self, (key, side): (&[Datum], Side), counts: fn(Ordering) -> bool) -> usize {
        let to_side = |own: Side| (own == Side::After).cmp(&(side == Side::After));
        match &self.partitions.bounds {
            Bounds::Range(ranges) => {
                let is_counted = |end: &[RangeEdge<Datum>]| {
                    counts(self.partitions.compare_to_key(end, key).then_with(|| match end.get(key.len()) {
                        None | Some(RangeEdge::Lowest) => to_side(Side::Before),
                        Some(RangeEdge::Highest) => to_side(Side::After),
                        Some(RangeEdge::Value(_)) if side == Side::Before => Ordering::Greater,
                        Some(RangeEdge::Value(_)) => Ordering::Less,
                    }))
                };
                ranges.partition_point(|range| is_counted(&range.from))
                    + ranges.partition_point(|range| is_counted(&range.to))
            }
            Bounds::List { values, .. } => {
                let Some(key) = key.first() else {
                    return if side == Side::Before { 0 } else { 2 * values.len() };
                };
                let ty = self.partitions.parts[0].ty.oid;
                let count = |own: Side| {
                    values.partition_point(|(value, _)| {
                        counts(types::compare(ty, value, key).then(to_side(own)))
                    })
                };
                count(Side::Before) + count(Side::After)
            }
            Bounds::Hash { .. } => 0,
        }
    }
}

/// By slot: the partition that takes its keys.
fn takers(partitions: &Partitions) -> Vec<Option<Oid>> {
    let default = partitions.default;
    match &partitions.bounds {
        Bounds::Hash { partitions, .. } => partitions.values().copied().map(Some).collect(),
        Bounds::List { values, null } => {
            let listed = values.iter().flat_map(|(_, partition)| [default, Some(*partition)]);
            listed.chain([default, null.or(default)]).collect()
        }
        Bounds::Range(ranges) => {
            let gap = |from: &[RangeEdge<Datum>], to: &[RangeEdge<Datum>]| {
                default.filter(|_| KeyRange::compare(&partitions.parts, from, to).is_lt())
            };
            let (lowest, highest) = ([RangeEdge::Lowest], [RangeEdge::Highest]);
            let (mut takers, mut end) = (vec![], &lowest[..]);
            for range in ranges {
                takers.extend([gap(end, &range.from), Some(range.partition)]);
                end = &range.to;
            }
            takers.extend([gap(end, &highest), default]);
            takers
        }
    }
}
