//! `vector`: distances and arithmetic of vectors. `sparse` has those of `sparsevec`.

pub mod distance;
mod sparse;
mod sums;

use super::args::{array, bytes, float4, float8, int4, integer, numeric, text};
use super::{KernelContext, Table};
use distance::{cosine, cosine_of, inner_product, l1, l2, l2_squared};
use half::f16;
use sql_types::types::vector::{Number, made, numbers};
use sql_types::types::{Coercion, Datum, TypeRef, apply_typmod};
use sql_types::{Oid, Result, SqlError, SqlState};

pub(super) fn wrong(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::DATA_EXCEPTION, message)
}

fn out_of_range(what: &str) -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value out of range: {what}"))
}

/// Two vectors of the same length.
fn pair<N: Number>(args: &[Datum]) -> Result<[&[u8]; 2]> {
    let (one, other) = (bytes(&args[0])?, bytes(&args[1])?);
    if one.len() != other.len() {
        let [one, other] = [one, other].map(|vector| vector.len() / N::BYTES);
        return Err(wrong(format!("different {} dimensions {one} and {other}", N::NAME)));
    }
    Ok([one, other])
}

/// The angle between vectors of length 1, divided by π.
fn angle<N: Number>(args: &[Datum]) -> Result<f64> {
    Ok(inner_product::<N>(pair::<N>(args)?).clamp(-1.0, 1.0).acos() / std::f64::consts::PI)
}

fn norm<N: Number>(vector: &[u8]) -> f64 {
    numbers::<N>(vector).map(|number| f64::from(number) * f64::from(number)).sum::<f64>().sqrt()
}

fn normalized<N: Number>(args: &[Datum]) -> Result<Datum> {
    let vector = bytes(&args[0])?;
    let norm = norm::<N>(vector);
    let part = |number: f32| if norm > 0.0 { (f64::from(number) / norm) as f32 } else { 0.0 };
    checked::<N>(numbers::<N>(vector).map(part))
}

/// A vector that was computed. 22003 on overflow.
pub(super) fn checked<N: Number>(numbers: impl ExactSizeIterator<Item = f32>) -> Result<Datum> {
    let numbers: Vec<f32> = numbers.collect();
    if numbers.iter().any(|number| N::near(*number).wide().is_infinite()) {
        return Err(out_of_range("overflow"));
    }
    made::<N>(numbers.into_iter())
}

fn combined<N: Number>(args: &[Datum], of: impl Fn(f32, f32) -> f32) -> Result<Datum> {
    let [one, other] = pair::<N>(args)?;
    checked::<N>(numbers::<N>(one).zip(numbers::<N>(other)).map(|(one, other)| of(one, other)))
}

fn product<N: Number>(args: &[Datum]) -> Result<Datum> {
    let [one, other] = pair::<N>(args)?;
    let vanishes =
        |(one, other): (f32, f32)| one != 0.0 && other != 0.0 && N::near(one * other).wide() == 0.0;
    let product = combined::<N>(args, |one, other| one * other)?;
    if numbers::<N>(one).zip(numbers::<N>(other)).any(vanishes) {
        return Err(out_of_range("underflow"));
    }
    Ok(product)
}

/// `subvector(vector, start, count)`; numbers before the first one count, as in `substring`.
fn part<N: Number>(args: &[Datum]) -> Result<Datum> {
    let (vector, start, count) = (bytes(&args[0])?, i64::from(int4(&args[1])?), i64::from(int4(&args[2])?));
    let place = |number: i64| (number - 1).clamp(0, (vector.len() / N::BYTES) as i64) as usize * N::BYTES;
    let (from, to) = (place(start), place(start + count.max(0)));
    made::<N>(numbers::<N>(&vector[from..to.max(from)]))
}

fn concatenated<N: Number>(args: &[Datum]) -> Result<Datum> {
    let all: Vec<f32> = numbers::<N>(bytes(&args[0])?).chain(numbers::<N>(bytes(&args[1])?)).collect();
    made::<N>(all.into_iter())
}

/// A bit for each number: whether it is positive.
fn signs<N: Number>(args: &[Datum]) -> Result<Datum> {
    let bit = |number| if number > 0.0 { '1' } else { '0' };
    Ok(Datum::text(numbers::<N>(bytes(&args[0])?).map(bit).collect::<String>()))
}

fn dimensions<N: Number>(args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(numbers::<N>(bytes(&args[0])?).len() as i32))
}

/// A vector with numbers of the other size.
fn other_kind<N: Number, M: Number>(vector: &Datum) -> Result<Datum> {
    made::<M>(numbers::<N>(bytes(vector)?))
}

/// An array of numbers of any type as a vector.
fn from_array<N: Number>(args: &[Datum]) -> Result<Datum> {
    made::<N>(array_numbers(args)?.into_iter())
}

fn array_numbers(args: &[Datum]) -> Result<Vec<f32>> {
    let array = array(&args[0])?;
    if array.dims.len() > 1 {
        return Err(wrong("array must be 1-D"));
    }
    let number = |item: &Datum| match item {
        Datum::Null => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls")),
        Datum::Float4(_) => float4(item),
        Datum::Float8(_) => float8(item).map(|number| number as f32),
        Datum::Numeric(_) => sql_types::types::float::float4_in(&numeric(item)?.to_string()),
        _ => integer(item).map(|number| number as f32),
    };
    array.items.iter().map(number).collect()
}

fn to_array<N: Number>(args: &[Datum]) -> Result<Datum> {
    Ok(Datum::array(Oid::FLOAT4, numbers::<N>(bytes(&args[0])?).map(Datum::Float4).collect()))
}

/// A cast function's result under the length that its second argument requests.
fn of_length(ty: Oid, args: &[Datum], value: Datum) -> Result<Datum> {
    let length = args.get(1).map_or(Ok(-1), int4)?;
    apply_typmod(TypeRef::of(ty).with_typmod(length), value, Coercion::Explicit)
}

/// A function of two strings of bits.
fn of_bits(args: &[Datum], of: impl Fn(f64, f64) -> f64) -> Result<Datum> {
    let (one, other) = (text(&args[0])?, text(&args[1])?);
    if one.len() != other.len() {
        return Err(wrong(format!("different bit lengths {} and {}", one.len(), other.len())));
    }
    let pairs = || one.bytes().zip(other.bytes());
    let shared = pairs().filter(|pair| *pair == (b'1', b'1')).count();
    let different = pairs().filter(|(one, other)| one != other).count();
    Ok(Datum::Float8(of(shared as f64, different as f64)))
}

/// A function that gives a number.
macro_rules! number {
    ($name:literal, $of:expr) => {
        ($name, |_, args| {
            let of: fn(&[Datum]) -> Result<f64> = $of;
            of(args).map(Datum::Float8)
        })
    };
}

/// A function of its arguments alone.
macro_rules! plain {
    ($name:literal, $of:expr) => {
        ($name, |_, args| {
            let of: fn(&[Datum]) -> Result<Datum> = $of;
            of(args)
        })
    };
}

macro_rules! compares {
    ($name:literal, $is:ident) => {
        ($name, |_, args| Ok(Datum::Bool(bytes(&args[0])?.cmp(bytes(&args[1])?).$is())))
    };
}

fn compare(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(bytes(&args[0])?.cmp(bytes(&args[1])?) as i32))
}

pub(crate) const TABLE: Table = &[
    number!("l2_distance", |args| pair::<f32>(args).map(l2::<f32>)),
    number!("halfvec_l2_distance", |args| pair::<f16>(args).map(l2::<f16>)),
    number!("vector_l2_squared_distance", |args| pair::<f32>(args).map(l2_squared::<f32>)),
    number!("halfvec_l2_squared_distance", |args| pair::<f16>(args).map(l2_squared::<f16>)),
    number!("inner_product", |args| Ok(inner_product::<f32>(pair::<f32>(args)?))),
    number!("halfvec_inner_product", |args| Ok(inner_product::<f16>(pair::<f16>(args)?))),
    number!("vector_negative_inner_product", |args| Ok(-inner_product::<f32>(pair::<f32>(args)?))),
    number!("halfvec_negative_inner_product", |args| Ok(-inner_product::<f16>(pair::<f16>(args)?))),
    number!("cosine_distance", |args| pair::<f32>(args).map(cosine::<f32>)),
    number!("halfvec_cosine_distance", |args| pair::<f16>(args).map(cosine::<f16>)),
    number!("vector_spherical_distance", angle::<f32>),
    number!("halfvec_spherical_distance", angle::<f16>),
    number!("l1_distance", |args| pair::<f32>(args).map(l1::<f32>)),
    number!("halfvec_l1_distance", |args| pair::<f16>(args).map(l1::<f16>)),
    number!("vector_norm", |args| Ok(norm::<f32>(bytes(&args[0])?))),
    number!("halfvec_l2_norm", |args| Ok(norm::<f16>(bytes(&args[0])?))),
    plain!("vector_dims", dimensions::<f32>),
    plain!("halfvec_vector_dims", dimensions::<f16>),
    plain!("l2_normalize", normalized::<f32>),
    plain!("halfvec_l2_normalize", normalized::<f16>),
    plain!("binary_quantize", signs::<f32>),
    plain!("halfvec_binary_quantize", signs::<f16>),
    plain!("subvector", part::<f32>),
    plain!("halfvec_subvector", part::<f16>),
    plain!("vector_add", |args| combined::<f32>(args, |one, other| one + other)),
    plain!("halfvec_add", |args| combined::<f16>(args, |one, other| one + other)),
    plain!("vector_sub", |args| combined::<f32>(args, |one, other| one - other)),
    plain!("halfvec_sub", |args| combined::<f16>(args, |one, other| one - other)),
    plain!("vector_mul", product::<f32>),
    plain!("halfvec_mul", product::<f16>),
    plain!("vector_concat", concatenated::<f32>),
    plain!("halfvec_concat", concatenated::<f16>),
    plain!("vector", |args| of_length(Oid::VECTOR, args, args[0].clone())),
    plain!("halfvec", |args| of_length(Oid::HALFVEC, args, args[0].clone())),
    plain!("vector_to_halfvec", |args| of_length(Oid::HALFVEC, args, other_kind::<f32, f16>(&args[0])?)),
    plain!("halfvec_to_vector", |args| of_length(Oid::VECTOR, args, other_kind::<f16, f32>(&args[0])?)),
    plain!("array_to_vector", |args| of_length(Oid::VECTOR, args, from_array::<f32>(args)?)),
    plain!("array_to_halfvec", |args| of_length(Oid::HALFVEC, args, from_array::<f16>(args)?)),
    plain!("vector_to_float4", to_array::<f32>),
    plain!("halfvec_to_float4", to_array::<f16>),
    plain!("hamming_distance", |args| of_bits(args, |_, different| different)),
    plain!("jaccard_distance", |args| {
        of_bits(
            args,
            |shared, different| if shared == 0.0 { 1.0 } else { 1.0 - shared / (shared + different) },
        )
    }),
    ("vector_cmp", compare),
    ("halfvec_cmp", compare),
    compares!("vector_lt", is_lt),
    compares!("halfvec_lt", is_lt),
    compares!("vector_le", is_le),
    compares!("halfvec_le", is_le),
    compares!("vector_eq", is_eq),
    compares!("halfvec_eq", is_eq),
    compares!("vector_ne", is_ne),
    compares!("halfvec_ne", is_ne),
    compares!("vector_ge", is_ge),
    compares!("halfvec_ge", is_ge),
    compares!("vector_gt", is_gt),
    compares!("halfvec_gt", is_gt),
    number!("sparsevec_l2_distance", |args| Ok(sparse::squared_distance(args)?.sqrt())),
    number!("sparsevec_l2_squared_distance", sparse::squared_distance),
    number!("sparsevec_inner_product", sparse::inner_product),
    number!("sparsevec_negative_inner_product", |args| Ok(-sparse::inner_product(args)?)),
    number!("sparsevec_cosine_distance", sparse::cosine_distance),
    number!("sparsevec_l1_distance", sparse::sum_of_distances),
    number!("sparsevec_l2_norm", sparse::norm),
    plain!("sparsevec_l2_normalize", sparse::normalized),
    plain!("sparsevec", |args| of_length(Oid::SPARSEVEC, args, args[0].clone())),
    plain!("vector_to_sparsevec", |args| of_length(Oid::SPARSEVEC, args, sparse::from_dense::<f32>(args)?)),
    plain!("halfvec_to_sparsevec", |args| of_length(Oid::SPARSEVEC, args, sparse::from_dense::<f16>(args)?)),
    plain!("array_to_sparsevec", |args| of_length(Oid::SPARSEVEC, args, sparse::from_array(args)?)),
    plain!("sparsevec_to_vector", |args| of_length(Oid::VECTOR, args, sparse::to_dense::<f32>(args)?)),
    plain!("sparsevec_to_halfvec", |args| of_length(Oid::HALFVEC, args, sparse::to_dense::<f16>(args)?)),
    ("sparsevec_cmp", compare),
    compares!("sparsevec_lt", is_lt),
    compares!("sparsevec_le", is_le),
    compares!("sparsevec_eq", is_eq),
    compares!("sparsevec_ne", is_ne),
    compares!("sparsevec_ge", is_ge),
    compares!("sparsevec_gt", is_gt),
];
