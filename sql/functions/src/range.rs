//! Ranges and multiranges.
//!
//! A range is a multirange of one part, or of none: each relation and operation is written once, over parts in order
//! that do not touch, and serves both.

use super::args::{array, invalid, numeric, text};
use super::{KernelContext, Table};
use sql_types::types::range::{self, Side, compare_bounds, make, normalize};
use sql_types::types::{Bound, Datum, RangeValue, order};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// One part: its ends.
type Part = (Bound, Bound);

/// The parts of a value of either kind.
fn parts(value: &Datum) -> Result<Vec<Part>> {
    let part = |range: &RangeValue| match range {
        RangeValue::Empty => None,
        RangeValue::Span { lower, upper } => Some((lower.clone(), upper.clone())),
    };
    match value {
        Datum::Range(range) => Ok(part(range).into_iter().collect()),
        Datum::Array(ranges) => Ok(ranges
            .items
            .iter()
            .filter_map(|item| if let Datum::Range(range) = item { part(range) } else { None })
            .collect()),
        other => Err(SqlError::internal(format!("no range: {other:?}"))),
    }
}

/// A value of a range or multirange type from parts in any order. A range takes at most one.
fn from_parts(ty: Oid, parts: Vec<Part>, contiguous: &str) -> Result<Datum> {
    let ranges = parts.into_iter().map(|(lower, upper)| make(ty_of_range(ty), lower, upper));
    let all = normalize(ty, ranges.collect::<Result<_>>()?);
    if range::is_multirange(ty) {
        return Ok(all);
    }
    match &array(&all)?.items[..] {
        [] => Ok(Datum::Range(Arc::new(RangeValue::Empty))),
        [one] => Ok(one.clone()),
        _ => Err(SqlError::new(
            SqlState::DATA_EXCEPTION,
            format!("result of range {contiguous} would not be contiguous"),
        )),
    }
}

fn ty_of_range(ty: Oid) -> Oid {
    sql_types::registry::Registry::get().range(ty).map_or(ty, |row| row.range)
}

/// Both operands' parts and their element type.
struct Pair {
    element: Oid,
    a: Vec<Part>,
    b: Vec<Part>,
}

impl Pair {
    fn of(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Pair> {
        Ok(Pair { element: range::element(cx.arg_type(0)), a: parts(&args[0])?, b: parts(&args[1])? })
    }

    fn swapped(self) -> Pair {
        Pair { element: self.element, a: self.b, b: self.a }
    }

    fn ends(&self) -> Option<(&Part, &Part, &Part, &Part)> {
        Some((self.a.first()?, self.a.last()?, self.b.first()?, self.b.last()?))
    }

    fn is_below(&self, x: &Part, y: &Part) -> bool {
        compare_bounds(self.element, (&x.1, Side::Upper), (&y.0, Side::Lower)).is_lt()
    }

    /// Those of some sorted, disjoint parts that have a value in common with another one.
    fn meeting<'p>(&self, parts: &'p [Part], other: &Part) -> &'p [Part] {
        let rest = &parts[parts.partition_point(|part| self.is_below(part, other))..];
        &rest[..rest.partition_point(|part| !self.is_below(other, part))]
    }

    fn covers(&self, outer: &Part, inner: &Part) -> bool {
        compare_bounds(self.element, (&outer.0, Side::Lower), (&inner.0, Side::Lower)).is_le()
            && compare_bounds(self.element, (&outer.1, Side::Upper), (&inner.1, Side::Upper)).is_ge()
    }

    fn contains(&self) -> bool {
        self.b.iter().all(|inner| self.meeting(&self.a, inner).iter().any(|outer| self.covers(outer, inner)))
    }

    fn overlaps(&self) -> bool {
        self.a.iter().any(|x| !self.meeting(&self.b, x).is_empty())
    }

    /// Whether all of `a` lies below all of `b`; never for an empty one.
    fn before(&self) -> bool {
        self.ends().is_some_and(|(_, a, b, _)| {
            compare_bounds(self.element, (&a.1, Side::Upper), (&b.0, Side::Lower)).is_lt()
        })
    }

    /// Whether `a` does not reach above `b`.
    fn over_left(&self) -> bool {
        self.ends().is_some_and(|(_, a, _, b)| {
            compare_bounds(self.element, (&a.1, Side::Upper), (&b.1, Side::Upper)).is_le()
        })
    }

    fn over_right(&self) -> bool {
        self.ends().is_some_and(|(a, _, b, _)| {
            compare_bounds(self.element, (&a.0, Side::Lower), (&b.0, Side::Lower)).is_ge()
        })
    }

    /// Whether one begins exactly where the other ends.
    fn adjacent(&self) -> bool {
        self.ends().is_some_and(|(a_first, a_last, b_first, b_last)| {
            self.abut(&a_last.1, &b_first.0) || self.abut(&b_last.1, &a_first.0)
        })
    }

    fn abut(&self, upper: &Bound, lower: &Bound) -> bool {
        match (&upper.value, &lower.value) {
            (Some(x), Some(y)) => {
                order::compare(self.element, x, y).is_eq() && upper.inclusive != lower.inclusive
            }
            _ => false,
        }
    }

    fn intersection(&self) -> Vec<Part> {
        let pairs = self.a.iter().flat_map(|x| self.meeting(&self.b, x).iter().map(move |y| (x, y)));
        let common = |(x, y): (&Part, &Part)| {
            let lower = if compare_bounds(self.element, (&x.0, Side::Lower), (&y.0, Side::Lower)).is_ge() {
                &x.0
            } else {
                &y.0
            };
            let upper = if compare_bounds(self.element, (&x.1, Side::Upper), (&y.1, Side::Upper)).is_le() {
                &x.1
            } else {
                &y.1
            };
            (lower.clone(), upper.clone())
        };
        pairs.map(common).collect()
    }

    /// What of `a` is not in `b`.
    fn difference(&self) -> Vec<Part> {
        // What ends where a cut begins has that value exactly when the cut does not.
        let turned = |bound: &Bound| Bound { value: bound.value.clone(), inclusive: !bound.inclusive };
        let mut left = vec![];
        for part in &self.a {
            let mut from = Some(part.0.clone());
            for cut in self.meeting(&self.b, part) {
                let is_before = |from: &Bound| {
                    compare_bounds(self.element, (from, Side::Lower), (&cut.0, Side::Lower)).is_lt()
                };
                left.extend(from.filter(is_before).map(|from| (from, turned(&cut.0))));
                let goes_on =
                    compare_bounds(self.element, (&part.1, Side::Upper), (&cut.1, Side::Upper)).is_gt();
                from = goes_on.then(|| turned(&cut.1));
            }
            left.extend(from.map(|from| (from, part.1.clone())));
        }
        left
    }
}

/// Whether an element lies in any part.
fn contains_element(ty: Oid, value: &Datum, element: &Datum) -> Result<bool> {
    let point = Bound { value: Some(element.clone()), inclusive: true };
    let pair = Pair { element: range::element(ty), a: parts(value)?, b: vec![(point.clone(), point)] };
    Ok(pair.contains())
}

fn construct(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let flags = match args.get(2) {
        None => "[)",
        Some(Datum::Null) => {
            let message = "range constructor flags argument must not be null";
            return Err(SqlError::new(SqlState::DATA_EXCEPTION, message));
        }
        Some(flags) => text(flags)?,
    };
    let (lower_inclusive, upper_inclusive) = match flags {
        "[]" => (true, true),
        "[)" => (true, false),
        "(]" => (false, true),
        "()" => (false, false),
        _ => {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "invalid range bound flags")
                .with_hint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\"."));
        }
    };
    let bound =
        |value: &Datum, inclusive| Bound { value: (!value.is_null()).then(|| value.clone()), inclusive };
    let range = make(cx.result, bound(&args[0], lower_inclusive), bound(&args[1], upper_inclusive))?;
    Ok(Datum::Range(Arc::new(range)))
}

/// A multirange of nothing, of one range, or of an array of ranges.
fn construct_multirange(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let null =
        || SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "multirange values cannot contain null members");
    let ranges = match args.first() {
        None => Vec::new(),
        Some(Datum::Array(ranges)) if ranges.dims.len() > 1 => {
            let message = "multiranges cannot be constructed from multidimensional arrays";
            return Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message));
        }
        Some(Datum::Array(ranges)) => ranges.items.clone(),
        Some(one) => vec![one.clone()],
    };
    let value = |range: &Datum| match range {
        Datum::Range(range) => Ok((**range).clone()),
        _ => Err(null()),
    };
    Ok(normalize(cx.result, ranges.iter().map(value).collect::<Result<_>>()?))
}

/// The smallest range over all parts.
fn merge(all: Vec<Part>) -> Datum {
    let range = match (all.first(), all.last()) {
        (Some(first), Some(last)) => RangeValue::Span { lower: first.0.clone(), upper: last.1.clone() },
        _ => RangeValue::Empty,
    };
    Datum::Range(Arc::new(range))
}

fn merge_ranges(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let pair = Pair::of(cx, args)?;
    let mut all = [pair.a, pair.b].concat();
    let element = pair.element;
    all.sort_by(|x, y| compare_bounds(element, (&x.0, Side::Lower), (&y.0, Side::Lower)));
    let upper = all.iter().map(|part| part.1.clone()).reduce(|x, y| {
        if compare_bounds(element, (&x, Side::Upper), (&y, Side::Upper)).is_ge() { x } else { y }
    });
    Ok(merge(all.first().zip(upper).map(|(first, upper)| (first.0.clone(), upper)).into_iter().collect()))
}

/// An end's value, or something about the end; NULL where there is none.
fn end(value: &Datum, side: Side) -> Result<Option<Bound>> {
    let parts = parts(value)?;
    Ok(match side {
        Side::Lower => parts.first().map(|part| part.0.clone()),
        Side::Upper => parts.last().map(|part| part.1.clone()),
    })
}

fn end_value(args: &[Datum], side: Side) -> Result<Datum> {
    Ok(end(&args[0], side)?.and_then(|bound| bound.value).unwrap_or(Datum::Null))
}

fn end_test(args: &[Datum], side: Side, test: fn(&Bound) -> bool) -> Result<Datum> {
    Ok(Datum::Bool(end(&args[0], side)?.is_some_and(|bound| test(&bound))))
}

/// How far apart two elements are, for indexes over ranges.
fn distance(args: &[Datum], scale: f64) -> Result<Datum> {
    let number = |value: &Datum| match value {
        Datum::Date(days) => Ok(f64::from(*days)),
        Datum::Timestamp(micros) => Ok(*micros as f64),
        Datum::Numeric(number) => number.to_f64().ok_or_else(|| invalid("value out of range")),
        other => super::args::integer(other).map(|v| v as f64),
    };
    Ok(Datum::Float8((number(&args[0])? - number(&args[1])?) / scale))
}

/// A relation between two values, by the name of each of its functions.
macro_rules! relation {
    ($test:expr) => {
        |cx, args| {
            let test: fn(Pair) -> bool = $test;
            Ok(Datum::Bool(test(Pair::of(cx, args)?)))
        }
    };
}

fn compare_values(cx: &KernelContext<'_>, args: &[Datum]) -> std::cmp::Ordering {
    order::compare(cx.arg_type(0), &args[0], &args[1])
}

const CONTAINS: super::ScalarFn = relation!(|pair| pair.contains());
const CONTAINED: super::ScalarFn = relation!(|pair| pair.swapped().contains());
const OVERLAPS: super::ScalarFn = relation!(|pair| pair.overlaps());
const BEFORE: super::ScalarFn = relation!(|pair| pair.before());
const AFTER: super::ScalarFn = relation!(|pair| pair.swapped().before());
const OVER_LEFT: super::ScalarFn = relation!(|pair| pair.over_left());
const OVER_RIGHT: super::ScalarFn = relation!(|pair| pair.over_right());
const ADJACENT: super::ScalarFn = relation!(|pair| pair.adjacent());

fn union(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let pair = Pair::of(cx, args)?;
    from_parts(cx.arg_type(0), [pair.a, pair.b].concat(), "union")
}

fn difference(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    from_parts(cx.arg_type(0), Pair::of(cx, args)?.difference(), "difference")
}

pub(super) fn intersection(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    from_parts(cx.arg_type(0), Pair::of(cx, args)?.intersection(), "intersection")
}

pub(crate) const TABLE: Table = &[
    ("range_constructor2", construct),
    ("range_constructor3", construct),
    ("multirange_constructor0", construct_multirange),
    ("multirange_constructor1", construct_multirange),
    ("multirange_constructor2", construct_multirange),
    ("range_lower", |_, args| end_value(args, Side::Lower)),
    ("range_upper", |_, args| end_value(args, Side::Upper)),
    ("multirange_lower", |_, args| end_value(args, Side::Lower)),
    ("multirange_upper", |_, args| end_value(args, Side::Upper)),
    ("range_lower_inc", |_, args| end_test(args, Side::Lower, |bound| bound.inclusive)),
    ("range_upper_inc", |_, args| end_test(args, Side::Upper, |bound| bound.inclusive)),
    ("multirange_lower_inc", |_, args| end_test(args, Side::Lower, |bound| bound.inclusive)),
    ("multirange_upper_inc", |_, args| end_test(args, Side::Upper, |bound| bound.inclusive)),
    ("range_lower_inf", |_, args| end_test(args, Side::Lower, |bound| bound.value.is_none())),
    ("range_upper_inf", |_, args| end_test(args, Side::Upper, |bound| bound.value.is_none())),
    ("multirange_lower_inf", |_, args| end_test(args, Side::Lower, |bound| bound.value.is_none())),
    ("multirange_upper_inf", |_, args| end_test(args, Side::Upper, |bound| bound.value.is_none())),
    ("range_empty", |_, args| Ok(Datum::Bool(parts(&args[0])?.is_empty()))),
    ("multirange_empty", |_, args| Ok(Datum::Bool(parts(&args[0])?.is_empty()))),
    ("range_merge", merge_ranges),
    ("range_merge_from_multirange", |_, args| Ok(merge(parts(&args[0])?))),
    ("range_contains_elem", |cx, args| contains_element(cx.arg_type(0), &args[0], &args[1]).map(Datum::Bool)),
    ("elem_contained_by_range", |cx, args| {
        contains_element(cx.arg_type(1), &args[1], &args[0]).map(Datum::Bool)
    }),
    ("multirange_contains_elem", |cx, args| {
        contains_element(cx.arg_type(0), &args[0], &args[1]).map(Datum::Bool)
    }),
    ("elem_contained_by_multirange", |cx, args| {
        contains_element(cx.arg_type(1), &args[1], &args[0]).map(Datum::Bool)
    }),
    ("range_contains", CONTAINS),
    ("range_contains_multirange", CONTAINS),
    ("multirange_contains_range", CONTAINS),
    ("multirange_contains_multirange", CONTAINS),
    ("range_contained_by", CONTAINED),
    ("range_contained_by_multirange", CONTAINED),
    ("multirange_contained_by_range", CONTAINED),
    ("multirange_contained_by_multirange", CONTAINED),
    ("range_overlaps", OVERLAPS),
    ("range_overlaps_multirange", OVERLAPS),
    ("multirange_overlaps_range", OVERLAPS),
    ("multirange_overlaps_multirange", OVERLAPS),
    ("range_before", BEFORE),
    ("range_before_multirange", BEFORE),
    ("multirange_before_range", BEFORE),
    ("multirange_before_multirange", BEFORE),
    ("range_after", AFTER),
    ("range_after_multirange", AFTER),
    ("multirange_after_range", AFTER),
    ("multirange_after_multirange", AFTER),
    ("range_overleft", OVER_LEFT),
    ("range_overleft_multirange", OVER_LEFT),
    ("multirange_overleft_range", OVER_LEFT),
    ("multirange_overleft_multirange", OVER_LEFT),
    ("range_overright", OVER_RIGHT),
    ("range_overright_multirange", OVER_RIGHT),
    ("multirange_overright_range", OVER_RIGHT),
    ("multirange_overright_multirange", OVER_RIGHT),
    ("range_adjacent", ADJACENT),
    ("range_adjacent_multirange", ADJACENT),
    ("multirange_adjacent_range", ADJACENT),
    ("multirange_adjacent_multirange", ADJACENT),
    ("range_union", union),
    ("range_minus", difference),
    ("range_intersect", intersection),
    ("multirange_union", union),
    ("multirange_minus", difference),
    ("multirange_intersect", intersection),
    ("range_eq", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_eq()))),
    ("range_ne", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_ne()))),
    ("range_lt", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_lt()))),
    ("range_le", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_le()))),
    ("range_gt", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_gt()))),
    ("range_ge", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_ge()))),
    ("range_cmp", |cx, args| Ok(Datum::Int4(compare_values(cx, args) as i32))),
    ("multirange_eq", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_eq()))),
    ("multirange_ne", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_ne()))),
    ("multirange_lt", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_lt()))),
    ("multirange_le", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_le()))),
    ("multirange_gt", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_gt()))),
    ("multirange_ge", |cx, args| Ok(Datum::Bool(compare_values(cx, args).is_ge()))),
    ("multirange_cmp", |cx, args| Ok(Datum::Int4(compare_values(cx, args) as i32))),
    ("int4range_canonical", |_, args| Ok(args[0].clone())),
    ("int8range_canonical", |_, args| Ok(args[0].clone())),
    ("daterange_canonical", |_, args| Ok(args[0].clone())),
    ("int4range_subdiff", |_, args| distance(args, 1.0)),
    ("int8range_subdiff", |_, args| distance(args, 1.0)),
    ("numrange_subdiff", |_, args| {
        let apart = numeric(&args[0])?.sub(numeric(&args[1])?)?;
        Ok(Datum::Float8(apart.to_f64().unwrap_or(f64::NAN)))
    }),
    ("daterange_subdiff", |_, args| distance(args, 1.0)),
    ("tsrange_subdiff", |_, args| distance(args, 1e6)),
    ("tstzrange_subdiff", |_, args| distance(args, 1e6)),
];
