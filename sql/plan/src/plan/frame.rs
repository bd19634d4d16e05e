//! The frame of a window, and the checks of its offsets.

use sql_catalog::ir::{Expr, FrameBound, FrameExclude, FrameMode, WindowSpec};
use sql_types::types::{self, Datum, Interval, NumericSign};
use sql_types::{Oid, Result, SqlError, SqlState};

#[derive(Clone, Copy, Debug)]
pub struct FrameSpec {
    pub mode: FrameMode,
    pub start: Bound,
    pub end: Bound,
    pub exclude: FrameExclude,
    pub range: Option<RangeLimits>,
    /// Positions among the values read of the start's and the end's offset, where only the running query knows them.
    pub offsets: [Option<usize>; 2],
}

/// RANGE with an offset: positions among the values read of the sort key and of its limits.
#[derive(Clone, Copy, Debug)]
pub struct RangeLimits {
    pub ty: Oid,
    pub key: usize,
    pub start: Option<usize>,
    pub end: Option<usize>,
    pub descending: bool,
}

/// Rows or groups of peers away from the current row.
#[derive(Clone, Copy, Debug)]
pub enum Bound {
    UnboundedPreceding,
    Preceding(u64),
    CurrentRow,
    Following(u64),
    UnboundedFollowing,
}

impl FrameSpec {
    /// `place` adds an expression to the values read. `offset_of` returns an offset that is known now.
    pub(super) fn of(
        spec: &WindowSpec,
        place: &mut dyn FnMut(&Expr) -> usize,
        offset_of: &dyn Fn(&Expr) -> Result<Option<Datum>>,
    ) -> Result<FrameSpec> {
        let frame = &spec.frame;
        let range = frame.range.as_ref().map(|range| {
            let key = place(&range.key);
            let (start, end) = (range.start.as_ref().map(&mut *place), range.end.as_ref().map(&mut *place));
            let descending = spec.order_by.first().is_some_and(|key| key.descending);
            RangeLimits { ty: range.key.ty.oid, key, start, end, descending }
        });
        let ((start, start_offset), (end, end_offset)) = (bound(&frame.start), bound(&frame.end));
        let (mut offsets, mut known) = ([None, None], [None, None]);
        for (side, offset) in [start_offset, end_offset].into_iter().enumerate() {
            let Some(offset) = offset else { continue };
            known[side] = offset_of(offset)?;
            offsets[side] = known[side].is_none().then(|| place(offset));
        }
        FrameSpec { mode: frame.mode, start, end, exclude: frame.exclude, range, offsets }
            .with_offsets(known.each_ref().map(Option::as_ref))
    }

    /// The frame with these offsets of its start and end. Fails on one that is null or negative.
    pub fn with_offsets(mut self, [start, end]: [Option<&Datum>; 2]) -> Result<FrameSpec> {
        for (bound, value, which) in [(&mut self.start, start, "starting"), (&mut self.end, end, "ending")] {
            if let (Bound::Preceding(count) | Bound::Following(count), Some(value)) = (bound, value) {
                *count = offset(value, self.mode, which)?;
            }
        }
        Ok(self)
    }
}

/// A bound, and the expression of the offset that it still lacks.
fn bound(bound: &FrameBound) -> (Bound, Option<&Expr>) {
    match bound {
        FrameBound::UnboundedPreceding => (Bound::UnboundedPreceding, None),
        FrameBound::Preceding(e) => (Bound::Preceding(0), Some(&**e)),
        FrameBound::CurrentRow => (Bound::CurrentRow, None),
        FrameBound::Following(e) => (Bound::Following(0), Some(&**e)),
        FrameBound::UnboundedFollowing => (Bound::UnboundedFollowing, None),
    }
}

pub(super) fn offset(value: &Datum, mode: FrameMode, which: &str) -> Result<u64> {
    let invalid = |message: String| SqlError::new(SqlState::INVALID_PRECEDING_OR_FOLLOWING_SIZE, message);
    match value {
        Datum::Null => Err(SqlError::new(
            SqlState::NULL_VALUE_NOT_ALLOWED,
            format!("frame {which} offset must not be null"),
        )),
        // The limits are values of their own; only the sign counts.
        value if mode == FrameMode::Range => match is_negative(value) {
            true => Err(invalid("invalid preceding or following size in window function".into())),
            false => Ok(0),
        },
        Datum::Int8(v) => {
            u64::try_from(*v).map_err(|_| invalid(format!("frame {which} offset must not be negative")))
        }
        other => Err(SqlError::internal(format!("frame offset {other:?}"))),
    }
}

fn is_negative(offset: &Datum) -> bool {
    match offset {
        Datum::Float8(v) => *v < 0.0 || v.is_nan(),
        Datum::Numeric(v) => {
            matches!(v.sign, NumericSign::Negative | NumericSign::NegInfinity | NumericSign::NaN)
        }
        Datum::Interval(v) => {
            let zero = Datum::Interval(Interval { months: 0, days: 0, micros: 0 });
            types::compare(Oid::INTERVAL, &Datum::Interval(*v), &zero).is_lt()
        }
        _ => false,
    }
}
