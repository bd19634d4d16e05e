//! Keys of floats and numerics, which columns give without a value being made of each row.
//!
//! A numeric's key, big-endian; that of a short value fits into its view:
//!
//! | Bytes | |
//! |---|---|
//! | 1 | `Class`; all of a zero and of a special value |
//! | 3 | digits before the point, plus 2^23 |
//! | 8 | the first 19 significant digits, filled with zeros |
//! | any | further digits, one a byte, without zeros at the end |
//!
//! A negative value has all but the class inverted. If it has further digits it lies below the value of its first 19,
//! so it takes the next greater 19 for them, and ends in 255: below all that would go on there.

use crate::decimal::{Numerics, units};
use datafusion::arrow::array::{Array, ArrayRef, BinaryViewBuilder};
use sql_types::Result;
use sql_types::types::Numeric;
use sql_types::types::numeric::DIGIT_WIDTH;
use sql_types::types::numeric::units::{POWERS, Units};
use std::sync::Arc;

/// Digits that 64 bits hold; a short value has no more.
const FIRST_DIGITS: usize = 19;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    NegativeInfinity,
    Negative,
    Zero,
    Positive,
    Infinity,
    NaN,
}

/// An integer in the order of floats: NaN is one value above all, -0 is 0.
pub(super) fn float_key(value: f64) -> i64 {
    let magnitude = value.abs().to_bits() as i64;
    match value {
        value if value.is_nan() => i64::MAX,
        value if value < 0.0 => -magnitude,
        _ => magnitude,
    }
}

pub(super) fn numeric_keys(array: &ArrayRef) -> Result<ArrayRef> {
    let values = Numerics::new(array, false)?;
    let mut keys = BinaryViewBuilder::with_capacity(array.len());
    let nulls = array.nulls();
    for row in 0..array.len() {
        match units(values.view(row)) {
            _ if nulls.is_some_and(|nulls| nulls.is_null(row)) => keys.append_null(),
            Some(Units { count: 0, .. }) => keys.append_value([Class::Zero as u8]),
            Some(short) => keys.append_value(of_short(short)),
            None => keys.append_value(of_long(&values.get(row)?)),
        }
    }
    Ok(Arc::new(keys.finish()))
}

fn head(class: Class, before_point: i32, first: u64) -> [u8; 12] {
    let size = u128::from((before_point + (1 << 23)) as u32) << 64 | u128::from(first);
    let size = if class == Class::Negative { size ^ ((1 << 88) - 1) } else { size };
    let [_, _, _, _, key @ ..] = (u128::from(class as u8) << 88 | size).to_be_bytes();
    key
}

/// Returns the value of a key in scientific notation, unless it is special or has further digits.
pub(super) fn numeric_text(key: &[u8]) -> Option<String> {
    let (class, size) = key.split_first()?;
    if size.len() != 11 {
        return (*class == Class::Zero as u8).then(|| "0".to_owned());
    }
    let (sign, inverted) = if *class == Class::Negative as u8 { ("-", u8::MAX) } else { ("", 0) };
    let size = size.iter().fold(0_u128, |all, byte| all << 8 | u128::from(byte ^ inverted));
    Some(format!("{sign}0.{}e{}", size as u64, (size >> 64) as i32 - (1 << 23)))
}

fn of_short(value: Units) -> [u8; 12] {
    let magnitude = value.count.unsigned_abs();
    let digits = magnitude.ilog10() as usize + 1;
    let class = if value.count < 0 { Class::Negative } else { Class::Positive };
    head(class, digits as i32 - i32::from(value.scale), magnitude * POWERS[FIRST_DIGITS - digits] as u64)
}

fn of_long(value: &Numeric) -> Vec<u8> {
    let class = match value.signum() {
        _ if value.is_nan() => Class::NaN,
        0 => Class::Zero,
        1 if value.is_infinite() => Class::Infinity,
        1 => Class::Positive,
        _ if value.is_infinite() => Class::NegativeInfinity,
        _ => Class::Negative,
    };
    if !matches!(class, Class::Negative | Class::Positive) {
        return vec![class as u8];
    }
    let all = value.digits.iter().flat_map(|four| [1000, 100, 10, 1].map(|place| (four / place % 10) as u8));
    let mut digits: Vec<u8> = all.skip_while(|digit| *digit == 0).collect();
    let before_point = (value.weight + 1 - value.digits.len() as i32) * DIGIT_WIDTH + digits.len() as i32;
    let significant = digits.iter().rposition(|digit| *digit != 0).map_or(0, |last| last + 1);
    digits.resize(significant.max(FIRST_DIGITS), 0);
    let (first, further) = digits.split_at(FIRST_DIGITS);
    let first = first.iter().fold(0, |sum, digit| sum * 10 + u64::from(*digit));
    if class == Class::Positive || further.is_empty() {
        return [&head(class, before_point, first)[..], further].concat();
    }
    let further = further.iter().map(|digit| 9 - digit).chain([u8::MAX]);
    head(class, before_point, first + 1).into_iter().chain(further).collect()
}
