//! Numeric arithmetic, comparison and casts, on units where the values are short.

use super::Line;
use super::input::{Input, Lane, widened};
use crate::decimal::{NumericBuilder, Numerics, count, units};
use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use sql_types::Result;
use sql_types::types::Numeric;
use sql_types::types::numeric::units::{MAX_UNIT_SCALE, POWERS, Units};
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
    ("numeric_add", |input| sums(input, i64::checked_add, Numeric::add)),
    ("numeric_sub", |input| sums(input, i64::checked_sub, Numeric::sub)),
    ("numeric_mul", products),
    ("numeric_div", |input| arithmetic(input, Units::wide_quotient, Numeric::div)),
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
fn sum(a: Units, b: Units, combine: impl Fn(i64, i64) -> Option<i64>) -> Option<(i128, u8)> {
    let scale = a.scale.max(b.scale);
    Some((combine(at_scale(a, scale)?, at_scale(b, scale)?)?.into(), scale))
}

/// The result has the sum of the scales.
fn product(a: Units, b: Units) -> Option<(i128, u8)> {
    Some((i128::from(a.count).wrapping_mul(b.count.into()), a.scale + b.scale))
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

/// Two operands that have one scale each, as the columns of `numeric(p, s)` do. A constant has one view.
struct Regular<'a> {
    scales: (u8, u8),
    views: (&'a [u128], &'a [u128]),
}

impl<'a> Regular<'a> {
    fn of(input: &Input<'a>) -> Option<Regular<'a>> {
        let (a, b) = two(input)?;
        let (a, b) = (a.of_one_scale()?, b.of_one_scale()?);
        Some(Regular { scales: (a.0, b.0), views: (a.1, b.1) })
    }

    /// The greater scale, and what takes the counts of each operand there.
    fn aligned(&self) -> (u8, i64, i64) {
        let scale = self.scales.0.max(self.scales.1);
        (scale, power(scale - self.scales.0), power(scale - self.scales.1))
    }

    /// `None`: a result is not short.
    fn counts(
        &self,
        input: &Input<'_>,
        scale: u8,
        compute: impl Fn(i64, i64) -> Option<i64>,
    ) -> Option<ArrayRef> {
        let (mut out, mut failed) = (NumericBuilder::with_capacity(input.rows), false);
        let mut result = |a: &u128, b: &u128| {
            let result = compute(count(*a), count(*b));
            failed |= result.is_none();
            Units { count: result.unwrap_or(0), scale }
        };
        match self.views {
            (a, [b]) => out.extend_short(a.iter().map(|a| result(a, b))),
            ([a], b) => out.extend_short(b.iter().map(|b| result(a, b))),
            (a, b) => out.extend_short(a.iter().zip(b).map(|(a, b)| result(a, b))),
        }
        out.finish(input.nulls.clone()).ok().filter(|out| !failed && out.len() == input.rows)
    }
}

fn sums(
    input: &Input<'_>,
    combine: impl Fn(i64, i64) -> Option<i64>,
    long: impl Fn(&Numeric, &Numeric) -> Result<Numeric>,
) -> Option<ArrayRef> {
    let regular = Regular::of(input).and_then(|both| {
        let (scale, first, second) = both.aligned();
        both.counts(input, scale, |a, b| combine(a.checked_mul(first)?, b.checked_mul(second)?))
    });
    regular.or_else(|| arithmetic(input, |a, b| sum(a, b, &combine), long))
}

fn products(input: &Input<'_>) -> Option<ArrayRef> {
    let regular = Regular::of(input).and_then(|both| {
        let scale = Some(both.scales.0 + both.scales.1).filter(|scale| *scale <= MAX_UNIT_SCALE)?;
        both.counts(input, scale, i64::checked_mul)
    });
    regular.or_else(|| arithmetic(input, product, Numeric::mul))
}

fn arithmetic(
    input: &Input<'_>,
    short: impl Fn(Units, Units) -> Option<(i128, u8)>,
    long: impl Fn(&Numeric, &Numeric) -> Result<Numeric>,
) -> Option<ArrayRef> {
    let (a, b) = two(input)?;
    let mut out = NumericBuilder::with_capacity(input.rows);
    for row in 0..input.rows {
        let both = units(a.view(row)).zip(units(b.view(row)));
        if input.is_null(row) {
            out.skip();
        } else if let Some((count, scale)) = both.and_then(|(a, b)| short(a, b)) {
            out.push_wide(count, scale);
        } else {
            out.push(&long(&a.get(row).ok()?, &b.get(row).ok()?).ok()?);
        }
    }
    out.finish(input.nulls.clone()).ok()
}

fn comparison(input: &Input<'_>, test: impl Fn(Ordering) -> bool) -> Option<ArrayRef> {
    if let Some(both @ Regular { views: (column, &[constant]), .. }) = Regular::of(input)
        && let (_, 1, factor) = both.aligned()
        && let Some(constant) = count(constant).checked_mul(factor).filter(|_| column.len() == input.rows)
    {
        return Some(input.booleans(|row| test(count(column[row]).cmp(&constant))));
    }
    let (a, b) = two(input)?;
    input.tested(|row| a.compare(row, &b).ok().map(&test))
}

/// The numerics of a result.
pub(super) fn shorts(input: &Input<'_>, values: impl Iterator<Item = Units>) -> Option<ArrayRef> {
    let mut out = NumericBuilder::with_capacity(input.rows);
    out.extend_short(values);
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
    let scale = u8::try_from(input.constant_integer(1)?).ok().filter(|scale| *scale <= MAX_UNIT_SCALE)?;
    mapped(input, |value| Some(Units { count: at_scale(value, scale)?, scale }))
}

fn to_integer<T: Lane + TryFrom<i64>>(input: &Input<'_>) -> Option<ArrayRef> {
    Some(input.numbers(of_short(input, T::default(), |value| T::try_from(at_scale(value, 0)?).ok())?))
}
