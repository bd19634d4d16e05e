//! Aggregates that keep one value: min, max, bool_and, the bit ones, intersections of ranges.

use super::AggregateState;
use crate::{KernelContext, ScalarFn, args};
use sql_types::types::{Datum, compare};
use sql_types::{Oid, Result};

/// min and max of a type.
pub(super) struct Extreme {
    pub(super) ty: Oid,
    pub(super) greatest: bool,
    pub(super) value: Datum,
}

impl Extreme {
    /// Enums order by the actual type.
    fn ordered_as(&self, cx: &KernelContext<'_>) -> Oid {
        if self.ty == Oid::ANYENUM { cx.arg_type(0) } else { self.ty }
    }

    fn take(&mut self, cx: &KernelContext<'_>, value: &Datum) {
        if value.is_null() {
            return;
        }
        let ty = self.ordered_as(cx);
        // Of equal values that look different the later one stays, of padded texts the earlier.
        let better = self.value.is_null() || {
            let order = compare(ty, value, &self.value);
            let beyond = if self.greatest { order.is_gt() } else { order.is_lt() };
            beyond || order.is_eq() && ty != Oid::BPCHAR
        };
        if better {
            self.value = value.clone();
        }
    }
}

impl AggregateState for Extreme {
    fn retract(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        Ok(args
            .iter()
            .all(|value| value.is_null() || compare(self.ordered_as(cx), value, &self.value).is_ne()))
    }

    fn accumulate(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        args.first().into_iter().for_each(|value| self.take(cx, value));
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(self.value.clone())
    }
}

/// bool_and, bool_or, and the bit aggregates.
pub(super) struct Fold {
    with: ScalarFn,
    value: Datum,
}

impl AggregateState for Fold {
    fn accumulate(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        match args.first() {
            None | Some(Datum::Null) => {}
            Some(value) if self.value.is_null() => self.value = value.clone(),
            Some(value) => self.value = (self.with)(cx, &[self.value.clone(), value.clone()])?,
        }
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(self.value.clone())
    }
}

pub(super) fn fold_bool(args: &[Datum], op: fn(bool, bool) -> bool) -> Result<Datum> {
    Ok(Datum::Bool(op(args::boolean(&args[0])?, args::boolean(&args[1])?)))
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
    Fold { with, value: Datum::Null }
}
