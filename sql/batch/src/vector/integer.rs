//! Arithmetic of integers, and casts among them.

use super::Line;
use super::input::Input;
use datafusion::arrow::array::{ArrayRef, AsArray};

pub(super) const SAFE: &[Line] = &[
    ("i2toi4", |input| input.unary(0, Some::<i32>)),
    ("int28", |input| input.unary(0, Some::<i64>)),
    ("int48", |input| input.unary(0, Some::<i64>)),
    ("bool_int4", of_boolean),
    ("int2and", |input| input.binary(|a: i16, b| Some(a & b))),
    ("int4and", |input| input.binary(|a: i32, b| Some(a & b))),
    ("int8and", |input| input.binary(|a: i64, b| Some(a & b))),
    ("int2or", |input| input.binary(|a: i16, b| Some(a | b))),
    ("int4or", |input| input.binary(|a: i32, b| Some(a | b))),
    ("int8or", |input| input.binary(|a: i64, b| Some(a | b))),
    ("int2xor", |input| input.binary(|a: i16, b| Some(a ^ b))),
    ("int4xor", |input| input.binary(|a: i32, b| Some(a ^ b))),
    ("int8xor", |input| input.binary(|a: i64, b| Some(a ^ b))),
    ("int4shl", |input| input.binary(|a: i32, b| Some(a.wrapping_shl(b as u32)))),
    ("int8shl", |input| input.binary(|a: i64, b| Some(a.wrapping_shl(b as u32)))),
    ("int4shr", |input| input.binary(|a: i32, b| Some(a.wrapping_shr(b as u32)))),
    ("int8shr", |input| input.binary(|a: i64, b| Some(a.wrapping_shr(b as u32)))),
];

pub(super) const FALLIBLE: &[Line] = &[
    ("i4toi2", |input| input.unary(0, |value: i32| i16::try_from(value).ok())),
    ("int82", |input| input.unary(0, |value: i64| i16::try_from(value).ok())),
    ("int84", |input| input.unary(0, |value: i64| i32::try_from(value).ok())),
    ("int2pl", |input| input.binary(i16::checked_add)),
    ("int4pl", |input| input.binary(i32::checked_add)),
    ("int8pl", |input| input.binary(i64::checked_add)),
    ("int24pl", |input| input.binary(i32::checked_add)),
    ("int42pl", |input| input.binary(i32::checked_add)),
    ("int28pl", |input| input.binary(i64::checked_add)),
    ("int82pl", |input| input.binary(i64::checked_add)),
    ("int48pl", |input| input.binary(i64::checked_add)),
    ("int84pl", |input| input.binary(i64::checked_add)),
    ("int2mi", |input| input.binary(i16::checked_sub)),
    ("int4mi", |input| input.binary(i32::checked_sub)),
    ("int8mi", |input| input.binary(i64::checked_sub)),
    ("int24mi", |input| input.binary(i32::checked_sub)),
    ("int42mi", |input| input.binary(i32::checked_sub)),
    ("int28mi", |input| input.binary(i64::checked_sub)),
    ("int82mi", |input| input.binary(i64::checked_sub)),
    ("int48mi", |input| input.binary(i64::checked_sub)),
    ("int84mi", |input| input.binary(i64::checked_sub)),
    ("int2mul", |input| input.binary(i16::checked_mul)),
    ("int4mul", |input| input.binary(i32::checked_mul)),
    ("int8mul", |input| input.binary(i64::checked_mul)),
    ("int24mul", |input| input.binary(i32::checked_mul)),
    ("int42mul", |input| input.binary(i32::checked_mul)),
    ("int28mul", |input| input.binary(i64::checked_mul)),
    ("int82mul", |input| input.binary(i64::checked_mul)),
    ("int48mul", |input| input.binary(i64::checked_mul)),
    ("int84mul", |input| input.binary(i64::checked_mul)),
    ("int2div", |input| input.binary(i16::checked_div)),
    ("int4div", |input| input.binary(i32::checked_div)),
    ("int8div", |input| input.binary(i64::checked_div)),
    ("int24div", |input| input.binary(i32::checked_div)),
    ("int42div", |input| input.binary(i32::checked_div)),
    ("int28div", |input| input.binary(i64::checked_div)),
    ("int82div", |input| input.binary(i64::checked_div)),
    ("int48div", |input| input.binary(i64::checked_div)),
    ("int84div", |input| input.binary(i64::checked_div)),
    ("int2mod", |input| input.binary(|a: i16, b| (b != 0).then(|| a.wrapping_rem(b)))),
    ("int4mod", |input| input.binary(|a: i32, b| (b != 0).then(|| a.wrapping_rem(b)))),
    ("int8mod", |input| input.binary(|a: i64, b| (b != 0).then(|| a.wrapping_rem(b)))),
    ("int2um", |input| input.unary(0, i16::checked_neg)),
    ("int4um", |input| input.unary(0, i32::checked_neg)),
    ("int8um", |input| input.unary(0, i64::checked_neg)),
    ("int2abs", |input| input.unary(0, i16::checked_abs)),
    ("int4abs", |input| input.unary(0, i32::checked_abs)),
    ("int8abs", |input| input.unary(0, i64::checked_abs)),
];

fn of_boolean(input: &Input<'_>) -> Option<ArrayRef> {
    let values = input.column(0)?.as_boolean_opt()?.values();
    Some(input.numbers(values.iter().map(i32::from).collect()))
}
