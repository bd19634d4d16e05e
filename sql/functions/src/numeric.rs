//! numeric: operators and mathematics over `types::numeric`.

use super::args::{self, numeric};
use super::{KernelContext, Table};
use sql_types::interrupt;
use sql_types::types::{Datum, Numeric};
use sql_types::{Result, SqlError, SqlState};

/// An operation on two numerics.
macro_rules! binary {
    ($name:literal, $method:ident) => {
        ($name, |_, args| Ok(Datum::Numeric(numeric(&args[0])?.$method(numeric(&args[1])?)?)))
    };
}

/// A fallible function of one numeric.
macro_rules! unary {
    ($name:literal, $method:ident) => {
        ($name, |_, args| Ok(Datum::Numeric(numeric(&args[0])?.$method()?)))
    };
}

pub(super) fn round1(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Numeric(numeric(&args[0])?.round(0)))
}

pub(super) fn trunc1(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Numeric(numeric(&args[0])?.trunc(0)))
}

/// From beyond the first digit that there can be to the last one that is shown.
fn scale(value: &Datum) -> Result<i32> {
    Ok(args::int4(value)?.clamp(-131_073, 16_383))
}

fn round2(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Numeric(numeric(&args[0])?.round(scale(&args[1])?)))
}

fn trunc2(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Numeric(numeric(&args[0])?.trunc(scale(&args[1])?)))
}

pub(super) fn log10(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Numeric(numeric(&args[0])?.log(&Numeric::from_i64(10))?))
}

fn sign(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = numeric(&args[0])?;
    Ok(Datum::Numeric(if value.is_nan() { Numeric::nan() } else { Numeric::from_i64(value.signum().into()) }))
}

/// The least scale that shows the value, or NULL for NaN and infinities.
fn min_scale(value: &Numeric) -> Option<i32> {
    if !value.is_finite() {
        return None;
    }
    let last = value.digits.last().copied().unwrap_or(0);
    if last == 0 {
        return Some(0);
    }
    let below = (value.digits.len() as i32 - 1 - value.weight) * 4;
    let zeros = (0..4).take_while(|n| last % 10u16.pow(n + 1) == 0).count() as i32;
    Some((below - zeros).max(0))
}

fn numeric_min_scale(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(min_scale(numeric(&args[0])?).map_or(Datum::Null, Datum::Int4))
}

fn numeric_scale(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = numeric(&args[0])?;
    Ok(if value.is_finite() { Datum::Int4(value.scale.into()) } else { Datum::Null })
}

fn trim_scale(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = numeric(&args[0])?;
    Ok(Datum::Numeric(match min_scale(value) {
        Some(scale) => value.trunc(scale),
        None => value.clone(),
    }))
}

fn factorial(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let n = args::int8(&args[0])?;
    if n < 0 {
        return Err(SqlError::new(
            SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
            "factorial of a negative number is undefined",
        ));
    }
    // 32178! is beyond the format.
    if n > 32177 {
        return Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format"));
    }
    let mut value = Numeric::from_i64(1);
    for factor in 2..=n {
        interrupt::check(value.digits.len())?;
        value = value.mul(&Numeric::from_i64(factor))?;
    }
    Ok(Datum::Numeric(value))
}

/// The greatest common divisor with the larger scale; NaN for a special value.
fn gcd(a: &Numeric, b: &Numeric) -> Result<Numeric> {
    if !a.is_finite() || !b.is_finite() {
        return Ok(Numeric::nan());
    }
    let scale = a.scale.max(b.scale);
    let (mut a, mut b) = (a.abs(), b.abs());
    while !b.is_zero() {
        interrupt::check(a.digits.len())?;
        (a, b) = (b.clone(), a.rem(&b)?);
    }
    Ok(a.round(scale.into()))
}

fn lcm(a: &Numeric, b: &Numeric) -> Result<Numeric> {
    if !a.is_finite() || !b.is_finite() {
        return Ok(Numeric::nan());
    }
    let scale = a.scale.max(b.scale);
    if a.is_zero() || b.is_zero() {
        return Ok(Numeric::zero(scale));
    }
    Ok(a.div_trunc(&gcd(a, b)?)?.mul(b)?.abs().round(scale.into()))
}

fn bucket_error(message: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION, message)
}

/// The bucket of equal width that a value falls into, from 1; 0 below and one more above.
fn width_bucket(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, low, high) = (numeric(&args[0])?, numeric(&args[1])?, numeric(&args[2])?);
    let count = args::int4(&args[3])?;
    if count <= 0 {
        return Err(bucket_error("count must be greater than zero"));
    }
    if [value, low, high].iter().any(|v| v.is_nan()) {
        return Err(bucket_error("operand, lower bound, and upper bound cannot be NaN"));
    }
    if low.is_infinite() || high.is_infinite() {
        return Err(bucket_error("lower and upper bounds must be finite"));
    }
    let order = low.compare(high);
    if order.is_eq() {
        return Err(bucket_error("lower bound cannot equal upper bound"));
    }
    let (below, above) = (value.compare(low), value.compare(high));
    let (below, above) = if order.is_lt() { (below, above) } else { (below.reverse(), above.reverse()) };
    if below.is_lt() {
        return Ok(Datum::Int4(0));
    }
    if above.is_ge() {
        return count.checked_add(1).map(Datum::Int4).ok_or_else(|| args::integer_range("integer"));
    }
    // The quotient is rounded, so that a value just below the upper bound may lie beyond it.
    let passed = value.sub(low)?.mul(&Numeric::from_i64(count.into()))?;
    let bucket = passed.div(&high.sub(low)?)?.add(&Numeric::from_i64(1))?.floor()?;
    let bucket = bucket.to_i64().and_then(|bucket| i32::try_from(bucket).ok());
    bucket.map(Datum::Int4).ok_or_else(|| args::integer_range("integer"))
}

pub const TABLE: Table = &[
    ("numeric_gcd", |_, args| Ok(Datum::Numeric(gcd(numeric(&args[0])?, numeric(&args[1])?)?))),
    ("numeric_lcm", |_, args| Ok(Datum::Numeric(lcm(numeric(&args[0])?, numeric(&args[1])?)?))),
    ("width_bucket_numeric", width_bucket),
    ("numeric_inc", |_, args| Ok(Datum::Numeric(numeric(&args[0])?.add(&Numeric::from_i64(1))?))),
    binary!("numeric_add", add),
    binary!("numeric_sub", sub),
    binary!("numeric_mul", mul),
    binary!("numeric_div", div),
    binary!("numeric_mod", rem),
    binary!("numeric_div_trunc", div_trunc),
    binary!("numeric_power", power),
    unary!("numeric_sqrt", sqrt),
    unary!("numeric_exp", exp),
    unary!("numeric_ln", ln),
    unary!("numeric_ceil", ceil),
    unary!("numeric_floor", floor),
    ("numeric_log", |_, args| Ok(Datum::Numeric(numeric(&args[1])?.log(numeric(&args[0])?)?))),
    ("numeric_uminus", |_, args| Ok(Datum::Numeric(numeric(&args[0])?.negate()))),
    ("numeric_uplus", |_, args| Ok(args[0].clone())),
    ("numeric_abs", |_, args| Ok(Datum::Numeric(numeric(&args[0])?.abs()))),
    ("numeric_sign", sign),
    ("numeric_round", round2),
    ("numeric_trunc", trunc2),
    ("numeric_scale", numeric_scale),
    ("numeric_min_scale", numeric_min_scale),
    ("numeric_trim_scale", trim_scale),
    ("numeric_fac", factorial),
];
