//! Arithmetic, comparison and casts of floats, with PostgreSQL's overflow and its order: NaN equals NaN and is above
//! everything, -0 equals 0.

use super::input::{Input, Lane};
use super::{Line, VectorFn};
use datafusion::arrow::array::ArrayRef;
use sql_functions::float::{compute4, compute8};

pub(super) const SAFE: &[Line] = &[
    ("float4eq", EQ),
    ("float8eq", EQ),
    ("float48eq", EQ),
    ("float84eq", EQ),
    ("float4ne", NE),
    ("float8ne", NE),
    ("float48ne", NE),
    ("float84ne", NE),
    ("float4lt", LT),
    ("float8lt", LT),
    ("float48lt", LT),
    ("float84lt", LT),
    ("float4le", LE),
    ("float8le", LE),
    ("float48le", LE),
    ("float84le", LE),
    ("float4gt", GT),
    ("float8gt", GT),
    ("float48gt", GT),
    ("float84gt", GT),
    ("float4ge", GE),
    ("float8ge", GE),
    ("float48ge", GE),
    ("float84ge", GE),
    ("i2tod", TO_DOUBLE),
    ("i4tod", TO_DOUBLE),
    ("i8tod", TO_DOUBLE),
    ("ftod", TO_DOUBLE),
    ("i2tof", TO_SINGLE),
    ("i4tof", TO_SINGLE),
    ("i8tof", TO_SINGLE),
    ("float4um", |input| input.unary(0, |value: f32| Some(-value))),
    ("float8um", |input| input.unary(0, |value: f64| Some(-value))),
    ("float4abs", |input| input.unary(0, |value: f32| Some(value.abs()))),
    ("float8abs", |input| input.unary(0, |value: f64| Some(value.abs()))),
    ("dround", |input| input.unary(0, |value: f64| Some(value.round_ties_even()))),
    ("dtrunc", |input| input.unary(0, |value: f64| Some(value.trunc()))),
    ("dceil", |input| input.unary(0, |value: f64| Some(value.ceil()))),
    ("dfloor", |input| input.unary(0, |value: f64| Some(value.floor()))),
];

pub(super) const FALLIBLE: &[Line] = &[
    ("float4pl", |input| single(input, '+', |a, b| a + b)),
    ("float8pl", PL),
    ("float48pl", PL),
    ("float84pl", PL),
    ("float4mi", |input| single(input, '-', |a, b| a - b)),
    ("float8mi", MI),
    ("float48mi", MI),
    ("float84mi", MI),
    ("float4mul", |input| single(input, '*', |a, b| a * b)),
    ("float8mul", MUL),
    ("float48mul", MUL),
    ("float84mul", MUL),
    ("float4div", |input| single(input, '/', |a, b| a / b)),
    ("float8div", DIV),
    ("float48div", DIV),
    ("float84div", DIV),
    ("dtoi2", to_integer::<i16>),
    ("dtoi4", to_integer::<i32>),
    ("dtoi8", to_integer::<i64>),
    ("ftoi2", to_integer::<i16>),
    ("ftoi4", to_integer::<i32>),
    ("ftoi8", to_integer::<i64>),
    ("dtof", |input| {
        input.unary(0, |value: f64| Some(value as f32).filter(|to| to.is_normal() || value == 0.0))
    }),
    ("dsqrt", |input| input.unary(0, |value: f64| (value >= 0.0).then(|| value.sqrt()))),
    ("dlog1", |input| input.unary(0, |value: f64| (value > 0.0).then(|| value.ln()))),
    ("dlog10", |input| input.unary(0, |value: f64| (value > 0.0).then(|| value.log10()))),
];

const EQ: VectorFn = |input| input.comparison(is_equal);
const NE: VectorFn = |input| input.comparison(|a, b| !is_equal(a, b));
const LT: VectorFn = |input| input.comparison(is_less);
const LE: VectorFn = |input| input.comparison(|a, b| !is_less(b, a));
const GT: VectorFn = |input| input.comparison(|a, b| is_less(b, a));
const GE: VectorFn = |input| input.comparison(|a, b| !is_less(a, b));
const PL: VectorFn = |input| double(input, '+', |a, b| a + b);
const MI: VectorFn = |input| double(input, '-', |a, b| a - b);
const MUL: VectorFn = |input| double(input, '*', |a, b| a * b);
const DIV: VectorFn = |input| double(input, '/', |a, b| a / b);
const TO_DOUBLE: VectorFn = |input| input.unary(0, Some::<f64>);
const TO_SINGLE: VectorFn = |input| input.unary(0, Some::<f32>);

fn is_equal(a: f64, b: f64) -> bool {
    (a == b) | (a.is_nan() & b.is_nan())
}

fn is_less(a: f64, b: f64) -> bool {
    (a < b) | (!a.is_nan() & b.is_nan())
}

/// Only a result that is zero, tiny or no number can represent an error.
fn double(input: &Input<'_>, op: char, plain: impl Fn(f64, f64) -> f64) -> Option<ArrayRef> {
    input.binary(|a, b| Some(plain(a, b)).filter(|v| v.is_normal()).or_else(|| compute8(op, a, b).ok()))
}

fn single(input: &Input<'_>, op: char, plain: impl Fn(f32, f32) -> f32) -> Option<ArrayRef> {
    input.binary(|a, b| Some(plain(a, b)).filter(|v| v.is_normal()).or_else(|| compute4(op, a, b).ok()))
}

fn to_integer<T: Lane + TryFrom<i64>>(input: &Input<'_>) -> Option<ArrayRef> {
    const END: f64 = -(i64::MIN as f64);
    input.unary(0, |value: f64| {
        let whole = Some(value.round_ties_even()).filter(|whole| (-END..END).contains(whole))?;
        T::try_from(whole as i64).ok()
    })
}
