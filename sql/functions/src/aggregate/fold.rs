//! Aggregates that keep one value: bool_and, the bit ones, intersections of ranges.

use super::{AggregateState, Kept};
use crate::{KernelContext, ScalarFn, args};
use sql_types::Result;
use sql_types::types::Datum;

/// bool_and and bool_or.
pub(super) struct BoolCounts {
    /// One row with this value makes it the result.
    decisive: bool,
    /// The rows that are false, and those that are true.
    rows: [u64; 2],
}

impl BoolCounts {
    pub(super) fn all() -> BoolCounts {
        BoolCounts { decisive: false, rows: [0; 2] }
    }

    pub(super) fn any() -> BoolCounts {
        BoolCounts { decisive: true, rows: [0; 2] }
    }
}

impl AggregateState for BoolCounts {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        if let Some(value) = args.first().filter(|value| !value.is_null()) {
            self.rows[usize::from(args::boolean(value)?)] += 1;
        }
        Ok(())
    }

    fn retract(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        if let Some(value) = args.first().filter(|value| !value.is_null()) {
            self.rows[usize::from(args::boolean(value)?)] -= 1;
        }
        Ok(true)
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        let result =
            [self.decisive, !self.decisive].into_iter().find(|value| self.rows[usize::from(*value)] > 0);
        Ok(result.map_or(Datum::Null, Datum::Bool))
    }
}

/// An aggregate that combines its value with each row's by a function.
pub(super) struct Fold {
    with: ScalarFn,
    kept: Kept,
}

impl AggregateState for Fold {
    fn accumulate(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        match args.first() {
            None | Some(Datum::Null) => {}
            Some(value) if self.kept.value.is_null() => self.kept.set(value.clone()),
            Some(value) => self.kept.set((self.with)(cx, &[self.kept.value.clone(), value.clone()])?),
        }
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(self.kept.value.clone())
    }

    fn bytes(&self) -> usize {
        self.kept.peak_bytes
    }
}

/// Integers by `op`; bit strings by the operator of that internal name, which checks their lengths.
pub(super) fn fold_bits(
    cx: &KernelContext<'_>,
    args: &[Datum],
    operator: &str,
    op: fn(i64, i64) -> i64,
) -> Result<Datum> {
    if matches!(args[0], Datum::Text(_)) {
        let found = crate::bit::TABLE.iter().find(|(name, _)| *name == operator);
        return found.map_or_else(|| Ok(Datum::Null), |(_, kernel)| kernel(cx, args));
    }
    let value = op(args::integer(&args[0])?, args::integer(&args[1])?);
    Ok(match args[0] {
        Datum::Int2(_) => Datum::Int2(value as i16),
        Datum::Int4(_) => Datum::Int4(value as i32),
        _ => Datum::Int8(value),
    })
}

pub(super) fn fold(with: ScalarFn) -> Fold {
    Fold { with, kept: Kept::NONE }
}
