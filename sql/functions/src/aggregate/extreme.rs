//! min and max.

use super::{AggregateState, Kept};
use crate::KernelContext;
use sql_types::memory::bytes_of;
use sql_types::types::{Datum, compare};
use sql_types::{Oid, Result};
use std::collections::VecDeque;

/// Enums order by the actual type.
fn ordered_as(ty: Oid, cx: &KernelContext<'_>) -> Oid {
    if ty == Oid::ANYENUM { cx.arg_type(0) } else { ty }
}

/// Of equal values that look different the later one stays, of padded texts the earlier.
fn replaces(ty: Oid, greatest: bool, later: &Datum, earlier: &Datum) -> bool {
    let order = compare(ty, later, earlier);
    let is_beyond = if greatest { order.is_gt() } else { order.is_lt() };
    is_beyond || order.is_eq() && ty != Oid::BPCHAR
}

pub(super) struct Extreme {
    pub(super) ty: Oid,
    pub(super) greatest: bool,
    pub(super) kept: Kept,
}

impl AggregateState for Extreme {
    fn accumulate(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let best = &self.kept.value;
        if let Some(value) = args.first().filter(|value| !value.is_null())
            && (best.is_null() || replaces(ordered_as(self.ty, cx), self.greatest, value, best))
        {
            self.kept.set(value.clone());
        }
        Ok(())
    }

    fn retract(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        let ty = ordered_as(self.ty, cx);
        Ok(args.iter().all(|value| value.is_null() || compare(ty, value, &self.kept.value).is_ne()))
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(self.kept.value.clone())
    }

    fn bytes(&self) -> usize {
        self.kept.peak_bytes
    }
}

/// A monotonic queue: it keeps the values that no later one replaces. The first is the result.
pub(super) struct MovingExtreme {
    ty: Oid,
    greatest: bool,
    /// Each value has the number of its row.
    candidates: VecDeque<(u64, Datum)>,
    candidate_bytes: usize,
    accumulated: u64,
    retracted: u64,
}

impl MovingExtreme {
    pub(super) fn new(ty: Oid, greatest: bool) -> MovingExtreme {
        let candidates = VecDeque::new();
        MovingExtreme { ty, greatest, candidates, candidate_bytes: 0, accumulated: 0, retracted: 0 }
    }
}

impl AggregateState for MovingExtreme {
    fn accumulate(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        self.accumulated += 1;
        let Some(value) = args.first().filter(|value| !value.is_null()) else { return Ok(()) };
        let (ty, greatest) = (ordered_as(self.ty, cx), self.greatest);
        while let Some((_, last)) =
            self.candidates.pop_back_if(|(_, last)| replaces(ty, greatest, value, last))
        {
            self.candidate_bytes -= bytes_of(&last);
        }
        self.candidate_bytes += bytes_of(value);
        self.candidates.push_back((self.accumulated, value.clone()));
        Ok(())
    }

    fn retract(&mut self, _: &KernelContext<'_>, _: &[Datum]) -> Result<bool> {
        self.retracted += 1;
        if let Some((_, first)) = self.candidates.pop_front_if(|(row, _)| *row == self.retracted) {
            self.candidate_bytes -= bytes_of(&first);
        }
        Ok(true)
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(self.candidates.front().map_or(Datum::Null, |(_, value)| value.clone()))
    }

    fn bytes(&self) -> usize {
        self.candidate_bytes
    }
}
