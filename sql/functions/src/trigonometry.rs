//! Trigonometric and hyperbolic functions of float8; the `…d` ones count degrees and are exact at 0, 30, 45, 60, 90.

use super::Table;
use super::args::float8;
use super::float::compute8;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

const RADIANS: f64 = 0.017_453_292_519_943_295;

fn input_range() -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "input is out of range")
}

/// sin over 0 to 30 degrees, scaled so that 30 gives 0.5 exactly.
fn sin_to_30(x: f64) -> f64 {
    (x * RADIANS).sin() / (30.0 * RADIANS).sin() / 2.0
}

/// cos over 0 to 60 degrees, scaled so that 60 gives 0.5 exactly.
fn cos_to_60(x: f64) -> f64 {
    let below_one = |x: f64| 1.0 - (x * RADIANS).cos();
    1.0 - below_one(x) / below_one(60.0) / 2.0
}

fn sin_to_90(x: f64) -> f64 {
    if x <= 30.0 { sin_to_30(x) } else { cos_to_60(90.0 - x) }
}

fn cos_to_90(x: f64) -> f64 {
    if x <= 60.0 { cos_to_60(x) } else { sin_to_30(90.0 - x) }
}

/// An angle brought to 0..=90 degrees, and whether it was turned from below zero, from the lower half, from the left.
fn first_quadrant(x: f64) -> (f64, bool, bool, bool) {
    let mut x = x % 360.0;
    let below = x < 0.0;
    if below {
        x = -x;
    }
    let lower = x > 180.0;
    if lower {
        x = 360.0 - x;
    }
    let left = x > 90.0;
    (if left { 180.0 - x } else { x }, below, lower, left)
}

fn signed(value: f64, negative: bool) -> f64 {
    if negative { -value } else { value }
}

fn sin_degrees(x: f64) -> f64 {
    let (x, below, lower, _) = first_quadrant(x);
    signed(sin_to_90(x), below != lower)
}

fn cos_degrees(x: f64) -> f64 {
    let (x, _, _, left) = first_quadrant(x);
    signed(cos_to_90(x), left)
}

/// tan, or cot with the two swapped; a zero has no sign.
fn ratio(x: f64, above: fn(f64) -> f64, below_line: fn(f64) -> f64) -> f64 {
    let (x, below, lower, left) = first_quadrant(x);
    let one = above(45.0) / below_line(45.0);
    signed(above(x) / below_line(x) / one, below ^ lower ^ left) + 0.0
}

/// asin of 0..=1 in degrees.
fn asin_positive(x: f64) -> f64 {
    if x <= 0.5 { x.asin() / 0.5f64.asin() * 30.0 } else { 90.0 - x.acos() / 0.5f64.acos() * 60.0 }
}

fn acos_positive(x: f64) -> f64 {
    if x <= 0.5 { 90.0 - x.asin() / 0.5f64.asin() * 30.0 } else { x.acos() / 0.5f64.acos() * 60.0 }
}

/// A function of a finite number; NaN stays.
macro_rules! finite {
    ($name:literal, $of:expr) => {
        ($name, |_, args| {
            let (value, of): (f64, fn(f64) -> f64) = (float8(&args[0])?, $of);
            if value.is_infinite() { Err(input_range()) } else { Ok(Datum::Float8(of(value))) }
        })
    };
}

/// A function of numbers in a range; NaN stays.
macro_rules! within {
    ($name:literal, $range:expr, $of:expr) => {
        ($name, |_, args| {
            let (value, of): (f64, fn(f64) -> f64) = (float8(&args[0])?, $of);
            if value.is_nan() || $range.contains(&value) {
                Ok(Datum::Float8(of(value)))
            } else {
                Err(input_range())
            }
        })
    };
}

/// A function of any number.
macro_rules! total {
    ($name:literal, $of:expr) => {
        ($name, |_, args| {
            let of: fn(f64) -> f64 = $of;
            Ok(Datum::Float8(of(float8(&args[0])?)))
        })
    };
}

fn atan2_degrees(args: &[Datum]) -> Result<Datum> {
    let angle = float8(&args[0])?.atan2(float8(&args[1])?);
    Ok(Datum::Float8(angle / 1.0f64.atan() * 45.0))
}

/// 2^28: beyond it the square of a number hides 1.
const LARGE: f64 = 268_435_456.0;

/// The steps of the C library, for the same last digit.
fn acosh(x: f64) -> f64 {
    if x > LARGE {
        return x.ln() + std::f64::consts::LN_2;
    }
    if x > 2.0 {
        return (2.0 * x - 1.0 / (x + (x * x - 1.0).sqrt())).ln();
    }
    let above = x - 1.0;
    (above + (2.0 * above + above * above).sqrt()).ln_1p()
}

fn asinh(x: f64) -> f64 {
    let size = x.abs();
    if !x.is_finite() || size < 1.0 / LARGE {
        return x;
    }
    let value = if size > LARGE {
        size.ln() + std::f64::consts::LN_2
    } else if size > 2.0 {
        (2.0 * size + 1.0 / ((x * x + 1.0).sqrt() + size)).ln()
    } else {
        (size + x * x / (1.0 + (1.0 + x * x).sqrt())).ln_1p()
    };
    value.copysign(x)
}

pub(crate) const TABLE: Table = &[
    finite!("dsin", f64::sin),
    finite!("dcos", f64::cos),
    finite!("dtan", f64::tan),
    finite!("dcot", |v| 1.0 / v.tan()),
    within!("dasin", -1.0..=1.0, f64::asin),
    within!("dacos", -1.0..=1.0, f64::acos),
    total!("datan", f64::atan),
    ("datan2", |_, args| Ok(Datum::Float8(float8(&args[0])?.atan2(float8(&args[1])?)))),
    ("degrees", |_, args| Ok(Datum::Float8(compute8('/', float8(&args[0])?, RADIANS)?))),
    ("radians", |_, args| Ok(Datum::Float8(compute8('*', float8(&args[0])?, RADIANS)?))),
    finite!("dsind", sin_degrees),
    finite!("dcosd", cos_degrees),
    finite!("dtand", |v| ratio(v, sin_to_90, cos_to_90)),
    finite!("dcotd", |v| ratio(v, cos_to_90, sin_to_90)),
    within!("dasind", -1.0..=1.0, |v| if v >= 0.0 { asin_positive(v) } else { -asin_positive(-v) }),
    within!("dacosd", -1.0..=1.0, |v| if v >= 0.0 { acos_positive(v) } else { 90.0 + asin_positive(-v) }),
    total!("datand", |v| v.atan() / 1.0f64.atan() * 45.0),
    ("datan2d", |_, args| atan2_degrees(args)),
    total!("dsinh", f64::sinh),
    total!("dcosh", f64::cosh),
    total!("dtanh", f64::tanh),
    total!("dasinh", asinh),
    within!("dacosh", 1.0.., acosh),
    within!("datanh", -1.0..=1.0, f64::atanh),
    total!("dcbrt", f64::cbrt),
];
