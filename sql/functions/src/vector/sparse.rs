//! Distances and conversions of `sparsevec`. Sums have pgvector's precision and order.

use super::{array_numbers, cosine_of, wrong};
use crate::args::bytes;
use sql_types::Result;
use sql_types::types::sparse_vector::{dimensions, elements, made};
use sql_types::types::vector::Number;
use sql_types::types::{Datum, vector};

/// Sums what each pair of numbers gives, over the indices that either vector has.
fn sum(args: &[Datum], of: impl Fn(f32, f32) -> f32) -> Result<f64> {
    let (one, other) = (bytes(&args[0])?, bytes(&args[1])?);
    if dimensions(one) != dimensions(other) {
        return Err(wrong(format!(
            "different sparsevec dimensions {} and {}",
            dimensions(one),
            dimensions(other)
        )));
    }
    let (mut others, mut sum) = (elements(other).peekable(), 0.0_f32);
    for (index, number) in elements(one) {
        while let Some((_, earlier)) = others.next_if(|(at, _)| *at < index) {
            sum += of(0.0, earlier);
        }
        sum += of(number, others.next_if(|(at, _)| *at == index).map_or(0.0, |(_, other)| other));
    }
    Ok(f64::from(others.fold(sum, |sum, (_, later)| sum + of(0.0, later))))
}

pub(super) fn squared_distance(args: &[Datum]) -> Result<f64> {
    sum(args, |one, other| (one - other) * (one - other))
}

pub(super) fn sum_of_distances(args: &[Datum]) -> Result<f64> {
    sum(args, |one, other| (one - other).abs())
}

pub(super) fn inner_product(args: &[Datum]) -> Result<f64> {
    sum(args, |one, other| one * other)
}

pub(super) fn cosine_distance(args: &[Datum]) -> Result<f64> {
    let squares = |vector: &[u8]| f64::from(elements(vector).map(|(_, number)| number * number).sum::<f32>());
    Ok(1.0 - cosine_of([inner_product(args)?, squares(bytes(&args[0])?), squares(bytes(&args[1])?)]))
}

pub(super) fn norm(args: &[Datum]) -> Result<f64> {
    Ok(elements(bytes(&args[0])?).fold(0.0_f64, |sum, (_, number)| sum + f64::from(number).powi(2)).sqrt())
}

pub(super) fn normalized(args: &[Datum]) -> Result<Datum> {
    let (vector, norm) = (bytes(&args[0])?, norm(args)?);
    made(
        dimensions(vector),
        elements(vector).map(|(index, number)| (index, (f64::from(number) / norm) as f32)),
    )
}

pub(super) fn from_dense<N: Number>(args: &[Datum]) -> Result<Datum> {
    let numbers = vector::numbers::<N>(bytes(&args[0])?);
    made(numbers.len(), numbers.enumerate())
}

pub(super) fn from_array(args: &[Datum]) -> Result<Datum> {
    let numbers = array_numbers(args)?;
    made(numbers.len(), numbers.into_iter().enumerate())
}

pub(super) fn to_dense<N: Number>(args: &[Datum]) -> Result<Datum> {
    let sparse = bytes(&args[0])?;
    let mut elements = elements(sparse).peekable();
    let number = |index: usize| elements.next_if(|(at, _)| *at == index).map_or(0.0, |(_, number)| number);
    vector::made::<N>((0..dimensions(sparse)).map(number))
}
