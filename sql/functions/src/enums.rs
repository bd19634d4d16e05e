//! Functions over enums.

use super::compare::pick;
use super::{KernelContext, Table};
use sql_types::types::{Datum, EnumLabel, EnumLabels};
use sql_types::{Result, SqlError, SqlState};
use std::cmp::Ordering;

/// The labels of the arguments' type; the arguments themselves may be null.
fn labels<'c>(cx: &'c KernelContext<'_>) -> Result<EnumLabels<'c>> {
    cx.args
        .iter()
        .find_map(|ty| cx.caller.enum_labels(*ty))
        .ok_or_else(|| SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "could not determine actual enum type"))
}

/// The labels from one to the other; null bounds are open.
fn range(cx: &KernelContext<'_>, lower: &Datum, upper: &Datum) -> Result<Datum> {
    let order = |bound: &Datum| match bound {
        Datum::Enum(EnumLabel { order, .. }) => Some(*order),
        _ => None,
    };
    let (lower, upper) = (order(lower), order(upper));
    let within = |value: &Datum| {
        let at = order(value);
        lower.is_none_or(|lower| at >= Some(lower)) && upper.is_none_or(|upper| at <= Some(upper))
    };
    let items = labels(cx)?.all().filter(within).collect();
    Ok(Datum::array(cx.arg_type(0), items))
}

fn end(cx: &KernelContext<'_>, last: bool) -> Result<Datum> {
    let labels = labels(cx)?;
    let mut all = labels.all();
    let found = if last { all.next_back() } else { all.next() };
    found.ok_or_else(|| {
        let name = cx.caller.type_name(cx.arg_type(0)).unwrap_or_default();
        let message = format!("enum {name} contains no values");
        SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    })
}

pub(super) const TABLE: Table = &[
    ("enum_first", |cx, _| end(cx, false)),
    ("enum_last", |cx, _| end(cx, true)),
    ("enum_range_bounds", |cx, args| range(cx, &args[0], &args[1])),
    ("enum_range_all", |cx, _| range(cx, &Datum::Null, &Datum::Null)),
    ("enum_larger", |cx, args| Ok(pick(cx.arg_type(0), args, Ordering::Greater))),
    ("enum_smaller", |cx, args| Ok(pick(cx.arg_type(0), args, Ordering::Less))),
];
