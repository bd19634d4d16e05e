//! money, in hundredths.

use super::args::{self, division_by_zero, float8, int8, integer, integer_range, numeric};
use super::float::compute8;
use super::{KernelContext, Table};
use sql_types::types::{Datum, Numeric, order};
use sql_types::{Oid, Result, SqlError, SqlState};

/// An amount that fits, or 22003.
pub(crate) fn amount(cents: Option<i64>) -> Result<Datum> {
    let range = || SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "money out of range");
    cents.map(Datum::Int8).ok_or_else(range)
}

fn from_float(value: f64) -> Result<Datum> {
    let rounded = value.round_ties_even();
    let bound = -(i64::MIN as f64);
    if rounded.is_nan() || rounded < -bound || rounded >= bound {
        return amount(None);
    }
    Ok(Datum::Int8(rounded as i64))
}

/// Either float type's value.
fn float(value: &Datum) -> Result<f64> {
    match value {
        Datum::Float4(value) => Ok(f64::from(*value)),
        other => float8(other),
    }
}

fn times(value: &Datum, by: &Datum) -> Result<Datum> {
    match by {
        Datum::Float4(_) | Datum::Float8(_) => from_float(compute8('*', int8(value)? as f64, float(by)?)?),
        by => amount(int8(value)?.checked_mul(integer(by)?)),
    }
}

fn divided(value: &Datum, by: &Datum) -> Result<Datum> {
    match by {
        Datum::Float4(_) | Datum::Float8(_) => from_float(compute8('/', int8(value)? as f64, float(by)?)?),
        by => match integer(by)? {
            0 => Err(division_by_zero()),
            by => amount(int8(value)?.checked_div(by)),
        },
    }
}

fn from_integer(value: i64) -> Result<Datum> {
    value.checked_mul(100).map(Datum::Int8).ok_or_else(|| integer_range("bigint"))
}

fn from_numeric(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let cents = numeric(&args[0])?.mul(&Numeric::from_i64(100))?;
    let special = |shown: &str| {
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot convert {shown} to bigint")))
    };
    if cents.is_nan() {
        return special("NaN");
    }
    if cents.is_infinite() {
        return special("infinity");
    }
    cents.to_i64().map(Datum::Int8).ok_or_else(|| integer_range("bigint"))
}

fn to_numeric(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let cents = Numeric::from_i64(int8(&args[0])?);
    Ok(Datum::Numeric(cents.mul(&Numeric::parse("0.01")?)?))
}

fn compare(args: &[Datum]) -> std::cmp::Ordering {
    order::compare(Oid::INT8, &args[0], &args[1])
}

pub(crate) const TABLE: Table = &[
    ("cash_eq", |_, args| Ok(Datum::Bool(compare(args).is_eq()))),
    ("cash_ne", |_, args| Ok(Datum::Bool(compare(args).is_ne()))),
    ("cash_lt", |_, args| Ok(Datum::Bool(compare(args).is_lt()))),
    ("cash_le", |_, args| Ok(Datum::Bool(compare(args).is_le()))),
    ("cash_gt", |_, args| Ok(Datum::Bool(compare(args).is_gt()))),
    ("cash_ge", |_, args| Ok(Datum::Bool(compare(args).is_ge()))),
    ("cash_cmp", |_, args| Ok(Datum::Int4(compare(args) as i32))),
    ("cashlarger", |_, args| Ok(super::compare::pick(Oid::INT8, args, std::cmp::Ordering::Greater))),
    ("cashsmaller", |_, args| Ok(super::compare::pick(Oid::INT8, args, std::cmp::Ordering::Less))),
    ("cash_pl", |_, args| amount(int8(&args[0])?.checked_add(int8(&args[1])?))),
    ("cash_mi", |_, args| amount(int8(&args[0])?.checked_sub(int8(&args[1])?))),
    ("cash_mul_int2", |_, args| times(&args[0], &args[1])),
    ("cash_mul_int4", |_, args| times(&args[0], &args[1])),
    ("cash_mul_int8", |_, args| times(&args[0], &args[1])),
    ("cash_mul_flt4", |_, args| times(&args[0], &args[1])),
    ("cash_mul_flt8", |_, args| times(&args[0], &args[1])),
    ("int2_mul_cash", |_, args| times(&args[1], &args[0])),
    ("int4_mul_cash", |_, args| times(&args[1], &args[0])),
    ("int8_mul_cash", |_, args| times(&args[1], &args[0])),
    ("flt4_mul_cash", |_, args| times(&args[1], &args[0])),
    ("flt8_mul_cash", |_, args| times(&args[1], &args[0])),
    ("cash_div_int2", |_, args| divided(&args[0], &args[1])),
    ("cash_div_int4", |_, args| divided(&args[0], &args[1])),
    ("cash_div_int8", |_, args| divided(&args[0], &args[1])),
    ("cash_div_flt4", |_, args| divided(&args[0], &args[1])),
    ("cash_div_flt8", |_, args| divided(&args[0], &args[1])),
    ("cash_div_cash", |_, args| match int8(&args[1])? {
        0 => Err(division_by_zero()),
        by => Ok(Datum::Float8(int8(&args[0])? as f64 / by as f64)),
    }),
    ("int4_cash", |_, args| from_integer(args::int4(&args[0])?.into())),
    ("int8_cash", |_, args| from_integer(int8(&args[0])?)),
    ("numeric_cash", from_numeric),
    ("cash_numeric", to_numeric),
];
