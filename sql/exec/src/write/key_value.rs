//! The values of a foreign key whose two sides have different types of numbers, or are a date and a timestamp.

use sql_runtime::access::read::as_type;
use sql_types::Oid;
use sql_types::types::datetime::calendar::MICROS_PER_DAY;
use sql_types::types::{Datum, Numeric, compare};

fn number_type(value: &Datum) -> Option<Oid> {
    Some(match value {
        Datum::Int2(_) => Oid::INT2,
        Datum::Int4(_) => Oid::INT4,
        Datum::Int8(_) => Oid::INT8,
        Datum::Float4(_) => Oid::FLOAT4,
        Datum::Float8(_) => Oid::FLOAT8,
        Datum::Numeric(_) => Oid::NUMERIC,
        _ => return None,
    })
}

/// The equal value of another type; `None`: that has none. Each value has at most one, and is that one's: both sides of a
/// key agree on who refers to whom.
pub(super) fn as_key(value: &Datum, ty: Oid) -> Option<Datum> {
    match (value, ty) {
        (Datum::Date(i32::MIN), Oid::TIMESTAMP) => Some(Datum::Timestamp(i64::MIN)),
        (Datum::Date(i32::MAX), Oid::TIMESTAMP) => Some(Datum::Timestamp(i64::MAX)),
        (Datum::Date(days), Oid::TIMESTAMP) => {
            i64::from(*days).checked_mul(MICROS_PER_DAY).map(Datum::Timestamp)
        }
        (Datum::Timestamp(i64::MIN), Oid::DATE) => Some(Datum::Date(i32::MIN)),
        (Datum::Timestamp(i64::MAX), Oid::DATE) => Some(Datum::Date(i32::MAX)),
        (Datum::Timestamp(micros), Oid::DATE) => {
            (micros % MICROS_PER_DAY == 0).then_some(Datum::Date((micros / MICROS_PER_DAY) as i32))
        }
        _ => as_number(value, ty),
    }
}

fn as_number(value: &Datum, ty: Oid) -> Option<Datum> {
    let Some(own) = number_type(value).filter(|own| *own != ty) else { return Some(value.clone()) };
    let there = assigned(value, ty)?;
    compare(own, &assigned(&there, own)?, value).is_eq().then_some(there)
}

/// The nearest value of another type; `None`: it is out of range.
fn assigned(value: &Datum, ty: Oid) -> Option<Datum> {
    let is_integer = |ty| matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8);
    if number_type(value).is_none_or(|own| own == ty || (is_integer(own) && is_integer(ty))) {
        return as_type(value.clone(), ty);
    }
    let exact = |float: f64| match is_integer(ty) && float.abs() < 1e30 {
        true => Some(Numeric::from_i128(float.round_ties_even() as i128)),
        false => Numeric::from_f64(float).ok(),
    };
    let number = match (value, ty) {
        (Datum::Float4(float), Oid::FLOAT8) => return Some(Datum::Float8(f64::from(*float))),
        (Datum::Float8(float), Oid::FLOAT4) => return Some(Datum::Float4(*float as f32)),
        (Datum::Float4(float), Oid::NUMERIC) => Numeric::from_f32(*float).ok()?,
        (Datum::Float4(float), _) => exact(f64::from(*float))?,
        (Datum::Float8(float), _) => exact(*float)?,
        (Datum::Int2(integer), _) => Numeric::from_i64(i64::from(*integer)),
        (Datum::Int4(integer), _) => Numeric::from_i64(i64::from(*integer)),
        (Datum::Int8(integer), _) => Numeric::from_i64(*integer),
        (Datum::Numeric(number), _) => number.clone(),
        _ => return None,
    };
    match ty {
        Oid::NUMERIC => Some(Datum::Numeric(number)),
        Oid::FLOAT8 => number.to_f64().map(Datum::Float8),
        Oid::FLOAT4 => number.to_f64().map(|float| Datum::Float4(float as f32)),
        _ => as_type(Datum::Int8(number.round(0).to_i64()?), ty),
    }
}
