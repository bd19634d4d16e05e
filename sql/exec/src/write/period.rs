//! Foreign keys with PERIOD. The last value of a key is a range or multirange, which the referenced rows have to cover together.
//!
//! Those rows are locked FOR SHARE, because an update can shorten a period without changing a unique key.

use super::children::{has_children_during, referring};
use super::key_side::{Side, enter_referenced};
use crate::row::select::decode_and_test;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::LockWait;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::ForeignKeyPlan;
use sql_plan::table::is_out_of_line;
use sql_runtime::access::ExecContext;
use sql_runtime::access::lock::{Taken, policy, take};
use sql_runtime::access::out_of_line::decode_if_passes;
use sql_runtime::access::read::Cursor;
use sql_state::info::SessionInfo;
use sql_syntax::words::LockStrength;
use sql_types::types::range::{
    self,
    Side::{Lower, Upper},
    compare_bounds,
};
use sql_types::types::{Bound, Datum, RangeValue};
use sql_types::{Oid, Result};
use txn::{Key, ReadView};

/// A set of points, as ranges that are not empty.
pub(super) struct Period {
    element: Oid,
    ranges: Vec<(Bound, Bound)>,
}

/// The bounds of a range, or of each range in a multirange. A null and an empty range have none.
fn bounds(value: &Datum) -> impl Iterator<Item = (&Bound, &Bound)> {
    let ranges = match value {
        Datum::Array(multirange) => &multirange.items[..],
        other => std::slice::from_ref(other),
    };
    ranges.iter().filter_map(|range| match range {
        Datum::Range(range) if let RangeValue::Span { lower, upper } = &**range => Some((lower, upper)),
        _ => None,
    })
}

impl Period {
    fn of(side: Side<'_>, key: &[&Datum]) -> Period {
        let last = key.len() - 1;
        let ranges = bounds(key[last]).map(|(lower, upper)| (lower.clone(), upper.clone())).collect();
        Period { element: range::element(side.codec.column_type(side.columns[last]).oid), ranges }
    }

    fn reaches(&self, lower: &Bound, upper: &Bound) -> bool {
        compare_bounds(self.element, (lower, Lower), (upper, Upper)).is_le()
    }

    pub(super) fn overlaps(&self, value: &Datum) -> bool {
        bounds(value).any(|(from, to)| {
            self.ranges.iter().any(|(lower, upper)| self.reaches(lower, to) && self.reaches(from, upper))
        })
    }

    fn subtract(&mut self, value: &Datum) {
        let beside = |bound: &Bound| Bound { value: bound.value.clone(), inclusive: !bound.inclusive };
        for (from, to) in bounds(value) {
            for (lower, upper) in std::mem::take(&mut self.ranges) {
                if !self.reaches(&lower, to) || !self.reaches(from, &upper) {
                    self.ranges.push((lower, upper));
                    continue;
                }
                if compare_bounds(self.element, (&lower, Lower), (from, Lower)).is_lt() {
                    self.ranges.push((lower, beside(from)));
                }
                if compare_bounds(self.element, (to, Upper), (&upper, Upper)).is_lt() {
                    self.ranges.push((beside(to), upper));
                }
            }
        }
    }
}

/// The part of a key's period that the rows of a view leave uncovered, and the rows that cover the rest.
async fn gaps_in(
    side: Side<'_>,
    key: &[&Datum],
    catalog: &CatalogSnapshot,
    view: &ReadView,
) -> Result<(Period, Vec<Key>)> {
    let (mut gaps, mut covering) = (Period::of(side, key), vec![]);
    let equal: Vec<Datum> = key.iter().copied().cloned().collect();
    let Some(params) = side.without_period().values(&equal) else { return Ok((gaps, covering)) };
    let read = referring(side.without_period(), &params, catalog)?;
    let session = SessionInfo::neutral();
    let eval = EvalContext { call: CallContext::new(&session, catalog), params: &params };
    let (mut values, last) = (vec![Datum::Null; side.codec.width()], side.columns[key.len() - 1]);
    let mut rows = Cursor::open(&read, view.clone(), &eval).await?;
    loop {
        while let Some(((row_key, row), view)) = rows.next_with_view() {
            let passes = match is_out_of_line(row, &read.wanted) {
                true => decode_if_passes(&read, view, (row_key, row), &eval, &mut values).await?,
                false => decode_and_test(&read, &read.wanted, (row_key, row), &eval, &mut values)?,
            };
            if passes && gaps.overlaps(&values[last]) {
                gaps.subtract(&values[last]);
                covering.push(Key::copy_from_slice(row_key));
            }
        }
        if gaps.ranges.is_empty() || !rows.refill(side.codec).await? {
            return Ok((gaps, covering));
        }
    }
}

/// As `gaps_in`, for the newest rows, which are locked. The search repeats while a row may have changed before its lock was granted.
async fn locked_gaps(reference: &ForeignKeyPlan, key: &[&Datum], cx: &mut ExecContext<'_>) -> Result<Period> {
    let Some(leaf) = enter_referenced(reference, key, cx).await? else {
        return Ok(Period::of(Side::referenced(reference), key));
    };
    let (catalog, wait) = (cx.txn.catalog().shared().clone(), policy(LockWait::Block, cx.info));
    let mut locked = FxHashSet::default();
    loop {
        cx.cancel.check()?;
        let view = cx.txn.fresh_view(cx.node).await?;
        let (gaps, covering) = gaps_in(leaf.side(), key, &catalog, &view).await?;
        let mut is_current = true;
        for row in covering {
            if locked.insert(row.clone()) {
                let taken = take(cx, &leaf.codec, &row, view.ts(), LockStrength::Share, wait).await?;
                is_current &= matches!(taken, Taken::Same);
            }
        }
        if is_current {
            return Ok(gaps);
        }
    }
}

/// Whether referenced rows, which are locked, cover a key. As in PostgreSQL, none covers an empty period.
pub(super) async fn is_covered(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let is_empty = bounds(key[key.len() - 1]).next().is_none();
    Ok(!is_empty && locked_gaps(reference, key, cx).await?.ranges.is_empty())
}

/// As `is_covered`, in a view and without locks.
pub(super) async fn is_covered_in(
    side: Side<'_>,
    key: &[&Datum],
    catalog: &CatalogSnapshot,
    view: &ReadView,
) -> Result<bool> {
    let (gaps, covering) = gaps_in(side, key, catalog, view).await?;
    Ok(gaps.ranges.is_empty() && !covering.is_empty())
}

/// Whether a row refers to a part of a former key's period that is no longer covered.
pub(super) async fn has_orphans(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let gaps = locked_gaps(reference, key, cx).await?;
    Ok(!gaps.ranges.is_empty() && has_children_during(reference, key, Some(&gaps), cx).await?)
}
