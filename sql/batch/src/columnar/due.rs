//! Finds the key ranges of a table that need new segments.

use sql_catalog::txn_error;
use sql_plan::table::{Columnar, ColumnarFormat, TableCodec};
use sql_types::Result;
use std::sync::Arc;
use storage::engine::Span;
use storage::engine::lsm::{Copies, Segment};
use txn::TxnDb;

/// A segment is rebuilt when this part of its rows has changed.
const CHANGED_PART: usize = 32;
/// Making a segment costs as much as reading its rows so many times. It is rebuilt once readers have paid that much for its
/// changes: at most twice the optimal cost.
const BUILD_COST: u64 = 4;
/// Rows outside of segments that are not worth one.
const FEW_ROWS: usize = 1024;
/// Bytes of rows that are worth several threads.
const MANY_BYTES: u64 = 32 << 20;

/// How much is put right.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RebuildScope {
    /// What readers feel.
    Enough,
    All,
}

/// Rows that become segments together.
pub(super) struct KeyRange {
    pub(super) span: Span,
    /// The segments that it has now.
    pub(super) old: Vec<Arc<Segment>>,
}

/// Whether a segment has so many changes that it is due.
pub(crate) fn is_worn(segment: &Segment) -> bool {
    let rows = segment.contents.rows;
    segment.delta_keys() > rows / CHANGED_PART || segment.pay(0) > BUILD_COST * rows as u64
}

/// Rows between segments from which on they are due.
pub(crate) fn min_rows(format: &ColumnarFormat) -> usize {
    FEW_ROWS.min(format.segment_rows / 2)
}

/// Ascending. The segments of a table that wants none are dropped.
pub(super) fn key_ranges(db: &TxnDb, codec: &TableCodec, care: RebuildScope) -> Result<Vec<KeyRange>> {
    let Some(copies) = db.copies() else { return Ok(vec![]) };
    let (format, whole) = (codec.columnar_format(), codec.span());
    let segments = copies.segments(&whole);
    if format.mode == Columnar::Off {
        if !segments.is_empty() {
            copies.discard(&segments)?;
        }
        return Ok(vec![]);
    }
    if !db.ranges().has_placed() {
        return due_within(copies, format, &whole, &segments, care);
    }
    // A segment covers only rows that this node stores.
    let (local, mut due) = (db.ranges().local_parts(&whole), vec![]);
    for part in local.iter() {
        let is_inside = |segment: &Arc<Segment>| part.lo <= segment.span.lo && segment.span.hi <= part.hi;
        let inside = Vec::from_iter(copies.segments(part).into_iter().filter(is_inside));
        due.extend(due_within(copies, format, part, &inside, care)?);
    }
    Ok(due)
}

/// `segments` are those in the span `whole`.
fn due_within(
    copies: Copies<'_>,
    format: &ColumnarFormat,
    whole: &Span,
    segments: &[Arc<Segment>],
    care: RebuildScope,
) -> Result<Vec<KeyRange>> {
    let min = if care == RebuildScope::All || segments.is_empty() { 1 } else { min_rows(format) };
    let (mut due, mut from) = (vec![], whole.lo.clone());
    // A small segment goes into the key range behind it.
    let mut small: Option<KeyRange> = None;
    for segment in segments.iter().map(Some).chain([None]) {
        let gap = Span { lo: from.clone(), hi: segment.map_or(&whole.hi, |next| &next.span.lo).clone() };
        if gap.lo < gap.hi {
            let before = small.take();
            if has_rows(copies, &gap, min)? {
                due.push(joined(before, KeyRange { span: gap, old: vec![] }));
            }
        }
        let Some(segment) = segment else { break };
        let (before, own) =
            (small.take(), KeyRange { span: segment.span.clone(), old: vec![segment.clone()] });
        if segment.shape != format.shape
            || is_worn(segment)
            || care == RebuildScope::All && segment.changed().is_some()
        {
            due.push(joined(before, own));
        } else if segment.contents.rows < format.segment_rows / 2 {
            small = Some(own);
        }
        from.clone_from(&segment.span.hi);
    }
    Ok(due)
}

fn joined(before: Option<KeyRange>, own: KeyRange) -> KeyRange {
    let Some(before) = before else { return own };
    KeyRange { span: Span { lo: before.span.lo, hi: own.span.hi }, old: [before.old, own.old].concat() }
}

fn has_rows(copies: Copies<'_>, span: &Span, min: usize) -> Result<bool> {
    let mut segment_builder = copies.segment_builder(span)?;
    for _ in 0..min {
        if !segment_builder.next(|_, _| ())? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Deals key ranges out to threads; long ones are cut for it.
pub(super) fn shares(
    db: &Arc<TxnDb>,
    key_ranges: Vec<KeyRange>,
    threads: usize,
) -> Result<Vec<Vec<KeyRange>>> {
    let view = db.view(db.snapshot_ts());
    let mut all = vec![];
    for key_range in key_ranges {
        if !key_range.old.is_empty() || view.approx_bytes(&key_range.span).map_err(txn_error)? < MANY_BYTES {
            all.push(key_range);
            continue;
        }
        let spans = view.split_span(&key_range.span, threads).map_err(txn_error)?;
        all.extend(spans.into_iter().map(|span| KeyRange { span, old: vec![] }));
    }
    let mut shares: Vec<Vec<KeyRange>> = (0..threads.min(all.len())).map(|_| vec![]).collect();
    all.into_iter().enumerate().for_each(|(at, key_range)| shares[at % threads].push(key_range));
    Ok(shares)
}
