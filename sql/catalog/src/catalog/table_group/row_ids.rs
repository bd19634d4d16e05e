//! Keeps new rows of a table without a primary key in the range of the rows that they refer to.
//!
//! A row id is `slice << 48 | counter`. The counter alone makes it unique, and is what `ctid` shows. Each range of a group
//! owns some slices of each such table, and new rows take the first of them. A split hands slices to the new range and
//! moves no row. Slice 0 has the rows from before the first split, and those of ranges that own no slice.

use super::{GroupValue, KeylessTable, SpanMove, SpanParts, TableGroup};
use sql_types::Oid;
use std::collections::BTreeSet;
use std::ops::Range;
use storage::engine::{RangeId, Span};
use storage::key::{ColumnOrder, KeyReader, KeyWriter, prefix_end, prefix_span};
use txn::SpanSet;

/// The low bits of a row id.
pub const ROW_COUNTER_BITS: u32 = 48;
/// Row ids are positive.
const SLICES: i64 = 1 << (63 - ROW_COUNTER_BITS);
/// Splits often come in ascending or descending order. The side that will not split again keeps one slice in so many.
const OUTER_SHARE: i64 = 32;

impl TableGroup {
    /// The number of the column by which the rows of a table without a primary key belong to the group.
    pub fn keyless_column(&self, table: Oid) -> Option<i16> {
        Some(self.keyless.iter().find(|keyless| keyless.oid == table)?.column)
    }

    /// What to add to the counter for a row id of `table` that lies in the spans of a range.
    pub fn first_row_id(&self, table: Oid, held: &SpanSet) -> Option<i64> {
        Some(
            self.keyless.iter().find(|keyless| keyless.oid == table)?.slices(held)?.start << ROW_COUNTER_BITS,
        )
    }

    /// The slices that go to the new range when the one that holds `held` splits at `value`.
    pub(super) fn row_ids_to_give(&self, held: &SpanSet, value: &GroupValue) -> impl Iterator<Item = Span> {
        let upper: SpanSet = self.first().span_from(value).into_iter().collect();
        let lower = SpanSet::from(self.first().span()).difference(&upper);
        let (is_lowest, is_highest) = (lower.difference(held).is_empty(), upper.difference(held).is_empty());
        self.keyless.iter().filter_map(move |table| {
            let Range { start, end } = table.slices(held).filter(|slices| slices.end - slices.start > 1)?;
            let few = ((end - start) / OUTER_SHARE).max(1);
            let first = match (is_lowest, is_highest) {
                (false, true) => start + few,
                (true, false) => end - few,
                _ => start.midpoint(end),
            };
            Some(Span { lo: table.slice_start(first), hi: table.slice_start(end) })
        })
    }
}

impl KeylessTable {
    /// Each of `ranges` that holds none of the table gets an equal share from the range that has most slices.
    pub(super) fn share_row_ids(
        &self,
        ranges: &BTreeSet<RangeId>,
        parts_of: &dyn Fn(&Span) -> SpanParts,
    ) -> Vec<SpanMove> {
        let parts = parts_of(&prefix_span(&self.prefix));
        let lacking =
            Vec::from_iter(ranges.difference(&parts.iter().map(|(range, _)| *range).collect()).copied());
        let owned = parts.into_iter().filter_map(|(range, span)| Some((range, self.slices(&span.into())?)));
        let Some((source, slices)) = owned.max_by_key(|(_, slices)| slices.end - slices.start) else {
            return vec![];
        };
        let share = (slices.end - slices.start) / (lacking.len() as i64 + 1);
        let given = |(target, nth): (RangeId, i64)| {
            let first = slices.end - nth * share;
            SpanMove {
                source,
                target,
                span: Span { lo: self.slice_start(first), hi: self.slice_start(first + share) },
            }
        };
        lacking.into_iter().zip(1..).filter(|_| share > 0).map(given).collect()
    }

    fn slice_start(&self, slice: i64) -> Vec<u8> {
        if slice == SLICES {
            return prefix_end(&self.prefix);
        }
        let mut key = KeyWriter::after(self.prefix.clone());
        key.push_i64(slice << ROW_COUNTER_BITS, ColumnOrder::KEY);
        key.finish()
    }

    /// The first run of whole slices in the spans of a range.
    fn slices(&self, held: &SpanSet) -> Option<Range<i64>> {
        let all = Span { lo: self.slice_start(0), hi: self.slice_start(SLICES) };
        let id = |bound: &[u8]| {
            KeyReader::new(bound.strip_prefix(&self.prefix[..])?).read_i64(ColumnOrder::KEY).ok().flatten()
        };
        held.iter().filter(|span| span.meets(&all)).find_map(|span| {
            let start = if span.lo <= all.lo { 0 } else { ((id(&span.lo)? - 1) >> ROW_COUNTER_BITS) + 1 };
            let end = if span.hi.is_empty() || span.hi >= all.hi {
                SLICES
            } else {
                id(&span.hi)? >> ROW_COUNTER_BITS
            };
            (start < end).then_some(start..end)
        })
    }
}
