//! The distances of two stored vectors of the same length.

use super::sums::sums;
use sql_types::types::vector::Number;

/// The sum of what each pair of numbers gives.
fn sum<N: Number>(vectors: [&[u8]; 2], of: impl Fn(f32, f32) -> f32) -> f64 {
    f64::from(sums::<N, 1>(vectors, |one, other| [of(one, other)])[0])
}

pub fn l1<N: Number>(vectors: [&[u8]; 2]) -> f64 {
    sum::<N>(vectors, |one, other| (one - other).abs())
}

pub(super) fn l2_squared<N: Number>(vectors: [&[u8]; 2]) -> f64 {
    sum::<N>(vectors, |one, other| (one - other) * (one - other))
}

pub fn l2<N: Number>(vectors: [&[u8]; 2]) -> f64 {
    l2_squared::<N>(vectors).sqrt()
}

pub fn inner_product<N: Number>(vectors: [&[u8]; 2]) -> f64 {
    sum::<N>(vectors, |one, other| one * other)
}

/// 1 less the cosine of the angle between them.
pub fn cosine<N: Number>(vectors: [&[u8]; 2]) -> f64 {
    let terms = |one: f32, other: f32| [one * other, one * one, other * other];
    1.0 - cosine_of(sums::<N, 3>(vectors, terms).map(f64::from))
}

/// From the inner product of two vectors and their squared norms.
pub(super) fn cosine_of([product, one, other]: [f64; 3]) -> f64 {
    (product / (one * other).sqrt()).clamp(-1.0, 1.0)
}
