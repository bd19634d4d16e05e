//! `(a, b) OVERLAPS (c, d)`: an end may be null, and the ends of a pair may appear in any order.

use super::shift;
use crate::args::interval;
use crate::{KernelContext, Table};
use sql_types::types::{Datum, compare};
use sql_types::{Oid, Result};

/// A pair with its earlier end first; `None` when both are null.
fn ordered<'a>(ty: Oid, a: &'a Datum, b: &'a Datum) -> Option<(&'a Datum, &'a Datum)> {
    match (a.is_null(), b.is_null()) {
        (true, true) => None,
        (true, false) => Some((b, a)),
        (false, false) if compare(ty, a, b).is_gt() => Some((b, a)),
        _ => Some((a, b)),
    }
}

fn overlaps(ty: Oid, args: &[Datum]) -> Datum {
    let (Some(first), Some(second)) = (ordered(ty, &args[0], &args[1]), ordered(ty, &args[2], &args[3]))
    else {
        return Datum::Null;
    };
    // The pair that begins first decides: the other one begins inside it or not.
    let ((_, end), (start, other_end)) = match compare(ty, first.0, second.0) {
        std::cmp::Ordering::Greater => (second, first),
        std::cmp::Ordering::Less => (first, second),
        std::cmp::Ordering::Equal => {
            return if first.1.is_null() || second.1.is_null() { Datum::Null } else { Datum::Bool(true) };
        }
    };
    if end.is_null() {
        return Datum::Null;
    }
    match (compare(ty, start, end).is_lt(), other_end.is_null()) {
        (true, _) => Datum::Bool(true),
        (false, true) => Datum::Null,
        (false, false) => Datum::Bool(false),
    }
}

/// The forms where an end is given as an interval from the start.
pub(crate) fn overlaps_with_intervals(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let ty = cx.arg_type(0);
    let mut ends = args.to_vec();
    for at in [1, 3] {
        if let (Datum::Interval(_), false) = (&args[at], args[at - 1].is_null()) {
            ends[at] = shift(cx, &args[at - 1], ty, interval(&args[at])?)?;
        } else if matches!(args[at], Datum::Interval(_)) {
            ends[at] = Datum::Null;
        }
    }
    Ok(overlaps(ty, &ends))
}

pub(super) const TABLE: Table = &[
    ("overlaps_timestamp", |_, args| Ok(overlaps(Oid::TIMESTAMP, args))),
    ("overlaps_time", |_, args| Ok(overlaps(Oid::TIME, args))),
    ("overlaps_timetz", |_, args| Ok(overlaps(Oid::TIMETZ, args))),
];
