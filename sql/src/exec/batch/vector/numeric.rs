//! Numeric arithmetic, comparison and casts, on units where the values are short.

use super::Line;
use super::input::{Input, Lane, widened};
use crate::Result;
use crate::exec::batch::decimal::{NumericBuilder, Numerics, units};
use crate::types::Numeric;
use crate::types::numeric::units::{MOST_UNIT_SCALE, POWERS, Units};
use datafusion::arrow::array::{ArrayRef, AsArray};
use std::cmp::Ordering;

pub(super) const SAFE: &[Line] = &[
    ("numeric_eq", |input| comparison(input, Ordering::is_eq)),
    ("numeric_ne", |input| comparison(input, Ordering::is_ne)),
    ("numeric_lt", |input| comparison(input, Ordering::is_lt)),
    ("numeric_le", |input| comparison(input, Ordering::is_le)),
    ("numeric_gt", |input| comparison(input, Ordering::is_gt)),
    ("numeric_ge", |input| comparison(input, Ordering::is_ge)),
    ("int2_numeric", of_integer),
    ("int4_numeric", of_integer),
    ("int8_numeric", of_integer),
    ("numeric_uminus", |input| mapped(input, |v| Some(Units { count: v.count.checked_neg()?, ..v }))),
    ("numeric_abs", |input| mapped(input, |v| Some(Units { count: v.count.checked_abs()?, ..v }))),
];

pub(super) const FALLIBLE: &[Line] = &[
    ("numeric_add", |input| arithmetic(input, |a, b| sum(a, b, i64::checked_add), Numeric::add)),
    ("numeric_sub", |input| arithmetic(input, |a, b| sum(a, b, i64::checked_sub), Numeric::sub)),
    ("numeric_mul", |input| arithmetic(input, product, Numeric::mul)),
    ("numeric_round", round),
    ("numeric_int2", to_integer::<i16>),
    ("numeric_int4", to_integer::<i32>),
    ("numeric_int8", to_integer::<i64>),
    ("numeric_float8", |input| Some(input.numbers(of_short(input, 0.0, to_double)?))),
];

pub(super) const ZERO: Units = Units { count: 0, scale: 0 };

fn power(digits: u8) -> i64 {
    POWERS[usize::from(digits)] as i64
}

/// The count of a value at another scale, rounded half away from zero.
fn at_scale(value: Units, scale: u8) -> Option<i64> {
    if scale >= value.scale {
        return value.count.checked_mul(power(scale - value.scale));
    }
    let step = power(value.scale - scale);
    Some(value.count / step + value.count % step * 2 / step)
}

/// The result has the greater scale of the two.
fn sum(a: Units, b: Units, combine: impl Fn(i64, i64) -> Option<i64>) -> Option<Units> {
    let scale = a.scale.max(b.scale);
    Some(Units { count: combine(at_scale(a, scale)?, at_scale(b, scale)?)?, scale })
}

/// The result has the sum of the scales.
fn product(a: Units, b: Units) -> Option<Units> {
    let scale = Some(a.scale + b.scale).filter(|scale| *scale <= MOST_UNIT_SCALE)?;
    Some(Units { count: a.count.checked_mul(b.count)?, scale })
}

/// Where count and power are exact as doubles, their quotient is the nearest one.
fn to_double(value: Units) -> Option<f64> {
    let is_exact = value.count.unsigned_abs() < 1 << f64::MANTISSA_DIGITS;
    is_exact.then(|| value.count as f64 / power(value.scale) as f64)
}

fn two<'a>(input: &Input<'a>) -> Option<(Numerics<'a>, Numerics<'a>)> {
    let [a, b] = input.args else { return None };
    Numerics::new(&a.array, a.constant).ok().zip(Numerics::new(&b.array, b.constant).ok())
}

fn arithmetic(
    input: &Input<'_>,
    short: impl Fn(Units, Units) -> Option<Units>,
    long: impl Fn(&Numeric, &Numeric) -> Result<Numeric>,
) -> Option<ArrayRef> {
    let (a, b) = two(input)?;
    let mut out = NumericBuilder::with_capacity(input.rows);
    for row in 0..input.rows {
        let both = units(a.view(row)).zip(units(b.view(row)));
        if let Some(result) = both.and_then(|(a, b)| short(a, b)) {
            out.push_short(result);
        } else if input.is_null(row) {
            out.skip();
        } else {
            out.push(&long(&a.get(row).ok()?, &b.get(row).ok()?).ok()?);
        }
    }
    out.finish(input.nulls.clone()).ok()
}

fn comparison(input: &Input<'_>, test: impl Fn(Ordering) -> bool) -> Option<ArrayRef> {
    let (a, b) = two(input)?;
    input.tested(|row| a.compare(row, &b).ok().map(&test))
}

/// The numerics of a result.
pub(super) fn shorts(input: &Input<'_>, values: impl Iterator<Item = Units>) -> Option<ArrayRef> {
    let mut out = NumericBuilder::with_capacity(input.rows);
    values.for_each(|value| out.push_short(value));
    out.finish(input.nulls.clone()).ok()
}

fn of_integer(input: &Input<'_>) -> Option<ArrayRef> {
    shorts(input, widened::<i64>(input.column(0)?)?.iter().map(|count| Units { count: *count, scale: 0 }))
}

/// A function of a column that has short values only.
fn of_short<R: Copy>(input: &Input<'_>, fill: R, compute: impl Fn(Units) -> Option<R>) -> Option<Vec<R>> {
    let views = input.column(0)?.as_binary_view_opt()?.views();
    input.each(views.iter(), fill, |view| compute(units(*view)?))
}

fn mapped(input: &Input<'_>, compute: impl Fn(Units) -> Option<Units>) -> Option<ArrayRef> {
    shorts(input, of_short(input, ZERO, compute)?.into_iter())
}

fn round(input: &Input<'_>) -> Option<ArrayRef> {
    let scale = u8::try_from(input.constant_integer(1)?).ok().filter(|scale| *scale <= MOST_UNIT_SCALE)?;
    mapped(input, |value| Some(Units { count: at_scale(value, scale)?, scale }))
}

fn to_integer<T: Lane + TryFrom<i64>>(input: &Input<'_>) -> Option<ArrayRef> {
    Some(input.numbers(of_short(input, T::default(), |value| T::try_from(at_scale(value, 0)?).ok())?))
}
