//! `vector` and `halfvec`: arrays of 32-bit and 16-bit floats.
//!
//! A value is the numbers one after the other, big-endian, negative ones with all bits flipped, others with the sign bit
//! flipped: so vectors compare as their bytes do. There is no negative zero.
//!
//! Binary format: the count of numbers and a zero (16 bits each), then the numbers in IEEE 754's form.

use super::Datum;
use super::family::TypeFamily;
use super::float::float4_out;
use super::io::invalid_syntax;
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;
use half::f16;

/// Numbers in a vector.
pub(crate) const MAX_DIMENSIONS: usize = 16_000;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::VECTOR, Oid::HALFVEC],
    input: |_, ty, text| match ty {
        Oid::HALFVEC => read::<f16>(text),
        _ => read::<f32>(text),
    },
    output: |_, ty, value, out| {
        let Datum::Bytes(bytes) = value else { return };
        match ty {
            Oid::HALFVEC => print(numbers::<f16>(bytes), out),
            _ => print(numbers::<f32>(bytes), out),
        }
    },
    recv: |_, ty, bytes| match ty {
        Oid::HALFVEC => receive::<f16>(bytes),
        _ => receive::<f32>(bytes),
    },
    send: |_, ty, value, out| {
        let Datum::Bytes(bytes) = value else { return };
        match ty {
            Oid::HALFVEC => send::<f16>(bytes, out),
            _ => send::<f32>(bytes, out),
        }
    },
};

/// A number of a vector.
pub trait Number: Copy + PartialEq + 'static {
    const NAME: &'static str;
    const BYTES: usize;

    /// The nearest one; beyond the greatest: infinity.
    fn near(value: f32) -> Self;
    fn wide(self) -> f32;
    /// From IEEE 754's form, big-endian.
    fn from_wire(bytes: &[u8]) -> Self;
    fn push_wire(self, out: &mut Vec<u8>);
    /// From the form in which vectors are stored.
    fn from_stored(bytes: &[u8]) -> Self;
    fn push_stored(self, out: &mut Vec<u8>);
}

macro_rules! number {
    ($ty:ty, $bits:ty, $name:literal, $near:expr, $wide:expr) => {
        impl Number for $ty {
            const NAME: &'static str = $name;
            const BYTES: usize = size_of::<$bits>();

            #[inline]
            fn near(value: f32) -> $ty {
                $near(value)
            }

            #[inline]
            fn wide(self) -> f32 {
                $wide(self)
            }

            fn from_wire(bytes: &[u8]) -> $ty {
                <$ty>::from_bits(bits(bytes) as $bits)
            }

            fn push_wire(self, out: &mut Vec<u8>) {
                out.extend(self.to_bits().to_be_bytes());
            }

            #[inline]
            fn from_stored(bytes: &[u8]) -> $ty {
                const SIGN: $bits = 1 << (<$bits>::BITS - 1);
                let encoded = bits(bytes) as $bits;
                <$ty>::from_bits(if encoded & SIGN == 0 { !encoded } else { encoded ^ SIGN })
            }

            fn push_stored(self, out: &mut Vec<u8>) {
                const SIGN: $bits = 1 << (<$bits>::BITS - 1);
                let bits = self.to_bits();
                let encoded = match bits & SIGN {
                    0 => bits | SIGN,
                    _ if bits == SIGN => SIGN,
                    _ => !bits,
                };
                out.extend(encoded.to_be_bytes());
            }
        }
    };
}

#[inline]
fn bits(bytes: &[u8]) -> u32 {
    match *bytes {
        [a, b, c, d] => u32::from_be_bytes([a, b, c, d]),
        [a, b] => u32::from(u16::from_be_bytes([a, b])),
        _ => 0,
    }
}

number!(f32, u32, "vector", |value| value, |value| value);
number!(f16, u16, "halfvec", f16::from_f32, f16::to_f32);

/// The numbers of a stored vector.
#[inline]
pub fn numbers<N: Number>(encoded: &[u8]) -> impl ExactSizeIterator<Item = f32> {
    encoded.chunks_exact(N::BYTES).map(|bytes| N::from_stored(bytes).wide())
}

/// Appends the numbers of a stored `vector` or `halfvec`.
pub fn append_numbers(ty: Oid, encoded: &[u8], out: &mut Vec<f32>) {
    match ty {
        Oid::HALFVEC => out.extend(numbers::<f16>(encoded)),
        _ => out.extend(numbers::<f32>(encoded)),
    }
}

/// A vector of these numbers. 22000 for none, too many, or a NaN or infinite one.
pub fn made<N: Number>(numbers: impl ExactSizeIterator<Item = f32>) -> Result<Datum> {
    reject_count::<N>(numbers.len())?;
    let mut encoded = Vec::with_capacity(numbers.len() * N::BYTES);
    for number in numbers {
        finite::<N>(number)?.push_stored(&mut encoded);
    }
    Ok(Datum::Bytes(Bytes::from(encoded)))
}

pub(super) fn wrong(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::DATA_EXCEPTION, message)
}

fn finite<N: Number>(number: f32) -> Result<N> {
    let near = N::near(number);
    if near.wide().is_finite() {
        return Ok(near);
    }
    reject_not_finite(N::NAME, number)?;
    Err(out_of_range(&number.to_string(), N::NAME))
}

pub(super) fn reject_not_finite(ty: &str, number: f32) -> Result<()> {
    match number {
        _ if number.is_nan() => Err(wrong(format!("NaN not allowed in {ty}"))),
        _ if number.is_infinite() => Err(wrong(format!("infinite value not allowed in {ty}"))),
        _ => Ok(()),
    }
}

pub(super) fn out_of_range(number: &str, ty: &str) -> SqlError {
    let message = format!("\"{number}\" is out of range for type {ty}");
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

fn reject_count<N: Number>(count: usize) -> Result<()> {
    reject_dimensions(N::NAME, count, MAX_DIMENSIONS)
}

pub(super) fn reject_dimensions(ty: &str, count: usize, max: usize) -> Result<()> {
    match count {
        0 => Err(wrong(format!("{ty} must have at least 1 dimension"))),
        _ if count <= max => Ok(()),
        _ => {
            let message = format!("{ty} cannot have more than {max} dimensions");
            Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
        }
    }
}

/// 22000 for a vector that a column with a length does not take.
pub(super) fn reject_length(ty: Oid, encoded: &[u8], length: i32) -> Result<()> {
    let count = match ty {
        Oid::SPARSEVEC => super::sparse_vector::dimensions(encoded),
        Oid::HALFVEC => encoded.len() / f16::BYTES,
        _ => encoded.len() / f32::BYTES,
    };
    if usize::try_from(length) == Ok(count) {
        return Ok(());
    }
    Err(wrong(format!("expected {length} dimensions, not {count}")))
}

pub(super) fn is_blank(c: char) -> bool {
    c.is_ascii_whitespace() || c == '\u{b}'
}

/// `[1, 2.5, -3]`.
fn read<N: Number>(text: &str) -> Result<Datum> {
    let invalid = || invalid_syntax(N::NAME, text);
    let Some(inside) = text.trim_start_matches(is_blank).strip_prefix('[') else {
        return Err(invalid().with_detail("Vector contents must start with \"[\"."));
    };
    let (inside, behind) = inside.split_once(']').ok_or_else(invalid)?;
    if inside.trim_matches(is_blank).is_empty() {
        reject_count::<N>(0)?;
    }
    let mut numbers = vec![];
    for word in inside.split(',').map(|word| word.trim_matches(is_blank)) {
        reject_count::<N>(numbers.len() + 1)?;
        let number: f32 = word.parse().map_err(|_| invalid())?;
        let is_written_out = || word.bytes().any(|byte| byte.is_ascii_digit());
        if N::near(number).wide().is_infinite() && is_written_out() {
            return Err(out_of_range(word, N::NAME));
        }
        numbers.push(number);
    }
    if !behind.trim_matches(is_blank).is_empty() {
        return Err(invalid().with_detail("Junk after closing right brace."));
    }
    made::<N>(numbers.into_iter())
}

fn print(numbers: impl Iterator<Item = f32>, out: &mut Vec<u8>) {
    out.push(b'[');
    for (at, number) in numbers.enumerate() {
        if at > 0 {
            out.push(b',');
        }
        float4_out(number, 1, out);
    }
    out.push(b']');
}

fn receive<N: Number>(bytes: &[u8]) -> Result<Datum> {
    let malformed = |message: &str| SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message);
    let Some((&[high, low, zero, also_zero], numbers)) = bytes.split_first_chunk::<4>() else {
        return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message"));
    };
    let count = usize::from(u16::from_be_bytes([high, low]));
    reject_count::<N>(count)?;
    if [zero, also_zero] != [0, 0] {
        let unused = i16::from_be_bytes([zero, also_zero]);
        return Err(wrong(format!("expected unused to be 0, not {unused}")));
    }
    if numbers.len() != count * N::BYTES {
        return Err(malformed(&format!("incorrect binary data format of a {}", N::NAME)));
    }
    made::<N>(numbers.chunks_exact(N::BYTES).map(|bytes| N::from_wire(bytes).wide()))
}

fn send<N: Number>(encoded: &[u8], out: &mut Vec<u8>) {
    let count = u16::try_from(encoded.len() / N::BYTES).unwrap_or_default();
    out.extend(count.to_be_bytes());
    out.extend([0, 0]);
    encoded.chunks_exact(N::BYTES).for_each(|bytes| N::from_stored(bytes).push_wire(out));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_compare_as_their_bytes() {
        let encoded = |text| match read::<f32>(text) {
            Ok(Datum::Bytes(bytes)) => bytes,
            other => panic!("{other:?}"),
        };
        let sorted = ["[-2]", "[-1,5]", "[-1e-45]", "[0]", "[0,-1]", "[1e-45]", "[1]", "[1,1]", "[2]"];
        assert!(sorted.map(encoded).is_sorted());
        assert_eq!(encoded("[-0]"), encoded("[0]"));
        for number in [-1.5f32, 0.0, 2.25, f32::MAX, f32::MIN] {
            let mut bytes = vec![];
            number.push_stored(&mut bytes);
            assert_eq!(f32::from_stored(&bytes), number);
        }
    }
}
