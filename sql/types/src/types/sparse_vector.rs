//! `sparsevec`: the numbers of a vector that are not zero, with their indices.
//!
//! A value is its elements by ascending index, and an end mark. Each is two big-endian words of 32 bits, chosen so that the bytes
//! compare as the dense vectors would:
//!
//! | | First word | Second word |
//! |---|---|---|
//! | a negative element | its index, from 0 | its number, as `vector` stores it |
//! | a positive element | its index, with all bits flipped | the same |
//! | the end mark | the dimensions | 0 |
//!
//! Binary format: the dimensions, the count of elements and a zero, then all indices, then all numbers (32 bits each).

use super::Datum;
use super::family::TypeFamily;
use super::float::float4_out;
use super::io::invalid_syntax;
use super::vector::{Number, is_blank, out_of_range, reject_dimensions, reject_not_finite, wrong};
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;
use std::num::IntErrorKind;

const NAME: &str = "sparsevec";
pub(super) const MAX_DIMENSIONS: usize = 1_000_000_000;
const MAX_ELEMENTS: usize = 16_000;
const ELEMENT_BYTES: usize = 8;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::SPARSEVEC],
    input: |_, _, text| read(text),
    output: |_, _, value, out| {
        if let Datum::Bytes(bytes) = value {
            print(bytes, out);
        }
    },
    recv: |_, _, bytes| receive(bytes),
    send: |_, _, value, out| {
        if let Datum::Bytes(bytes) = value {
            send(bytes, out);
        }
    },
};

/// The dimensions of a stored value.
pub fn dimensions(encoded: &[u8]) -> usize {
    encoded
        .last_chunk::<ELEMENT_BYTES>()
        .map_or(0, |&[a, b, c, d, ..]| u32::from_be_bytes([a, b, c, d]) as usize)
}

/// The elements of a stored value, with their indices from 0.
pub fn elements(encoded: &[u8]) -> impl ExactSizeIterator<Item = (usize, f32)> {
    let (all, _) = encoded[..encoded.len().saturating_sub(ELEMENT_BYTES)].as_chunks::<ELEMENT_BYTES>();
    all.iter().map(|&[a, b, c, d, number @ ..]| {
        let word = u32::from_be_bytes([a, b, c, d]);
        (word.min(!word) as usize, f32::from_stored(&number))
    })
}

/// A value of elements whose indices must ascend. Zeros are left out.
pub fn made(dimensions: usize, elements: impl Iterator<Item = (usize, f32)>) -> Result<Datum> {
    reject_dimensions(NAME, dimensions, MAX_DIMENSIONS)?;
    let (mut encoded, mut last) = (vec![], None);
    for (index, number) in elements.filter(|(_, number)| *number != 0.0) {
        reject_elements(encoded.len() / ELEMENT_BYTES + 1)?;
        reject_not_finite(NAME, number)?;
        match last.replace(index) {
            _ if index >= dimensions => return Err(wrong("sparsevec index out of bounds")),
            Some(last) if index < last => return Err(wrong("sparsevec indices must be in ascending order")),
            Some(last) if index == last => {
                return Err(wrong("sparsevec indices must not contain duplicates"));
            }
            _ => {}
        }
        let word = if number < 0.0 { index as u32 } else { !(index as u32) };
        encoded.extend(word.to_be_bytes());
        number.push_stored(&mut encoded);
    }
    encoded.extend((dimensions as u32).to_be_bytes());
    encoded.extend([0; 4]);
    Ok(Datum::Bytes(Bytes::from(encoded)))
}

fn reject_elements(count: usize) -> Result<()> {
    if count <= MAX_ELEMENTS {
        return Ok(());
    }
    let message = format!("sparsevec cannot have more than {MAX_ELEMENTS} non-zero elements");
    Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
}

/// `{1:1.5, 3:-2}/5`, with indices from 1.
fn read(text: &str) -> Result<Datum> {
    let invalid = || invalid_syntax(NAME, text);
    reject_elements(text.split(',').count())?;
    let Some(inside) = text.trim_start_matches(is_blank).strip_prefix('{') else {
        return Err(invalid().with_detail("Vector contents must start with \"{\"."));
    };
    let (inside, behind) = inside.split_once('}').ok_or_else(invalid)?;
    let (inside, mut elements) = (inside.trim_matches(is_blank), vec![]);
    for element in inside.split(',').filter(|_| !inside.is_empty()) {
        let (index, number) = element.split_once(':').ok_or_else(invalid)?;
        let index = read_count(index.trim_matches(is_blank)).ok_or_else(invalid)?;
        elements
            .push((index.wrapping_sub(1), read_number(number.trim_matches(is_blank))?.ok_or_else(invalid)?));
    }
    let Some(behind) = behind.trim_start_matches(is_blank).strip_prefix('/') else {
        return Err(invalid().with_detail("Unexpected end of input."));
    };
    let behind = behind.trim_matches(is_blank);
    let junk = behind.trim_start_matches(['+', '-']).trim_start_matches(|c: char| c.is_ascii_digit());
    let dimensions = behind.strip_suffix(junk).and_then(read_count).ok_or_else(invalid)?;
    if !junk.is_empty() {
        return Err(invalid().with_detail("Junk after closing."));
    }
    elements.sort_by_key(|(index, _)| *index);
    made(dimensions, elements.into_iter())
}

/// Reads an integer, and clamps it to what `usize` holds.
fn read_count(word: &str) -> Option<usize> {
    match word.parse::<i64>() {
        Ok(count) => Some(usize::try_from(count).unwrap_or(0)),
        Err(error) if *error.kind() == IntErrorKind::PosOverflow => Some(usize::MAX),
        Err(error) => (*error.kind() == IntErrorKind::NegOverflow).then_some(0),
    }
}

/// `None`: it is no number.
fn read_number(word: &str) -> Result<Option<f32>> {
    let Ok(number) = word.parse::<f32>() else { return Ok(None) };
    let mut mantissa = word.bytes().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    if (number == 0.0 || number.is_infinite()) && mantissa.any(|byte| matches!(byte, b'1'..=b'9')) {
        return Err(out_of_range(word, NAME));
    }
    reject_not_finite(NAME, number).map(|()| Some(number))
}

fn print(encoded: &[u8], out: &mut Vec<u8>) {
    out.push(b'{');
    for (at, (index, number)) in elements(encoded).enumerate() {
        out.extend(format!("{}{}:", if at > 0 { "," } else { "" }, index + 1).bytes());
        float4_out(number, 1, out);
    }
    out.extend(format!("}}/{}", dimensions(encoded)).bytes());
}

fn receive(bytes: &[u8]) -> Result<Datum> {
    let too_short = || SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message");
    let (words, rest) = bytes.as_chunks::<4>();
    let (header, words) = words.split_first_chunk::<3>().ok_or_else(too_short)?;
    let [dimensions, count, unused] = header.map(i32::from_be_bytes);
    let dimensions = usize::try_from(dimensions).unwrap_or(0);
    reject_dimensions(NAME, dimensions, MAX_DIMENSIONS)?;
    let count =
        usize::try_from(count).map_err(|_| wrong("sparsevec cannot have negative number of elements"))?;
    reject_elements(count)?;
    if count > dimensions {
        let message = "sparsevec cannot have more elements than dimensions";
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    if unused != 0 {
        return Err(wrong(format!("expected unused to be 0, not {unused}")));
    }
    let (indices, numbers) = words.get(..2 * count).ok_or_else(too_short)?.split_at(count);
    if words.len() > 2 * count || !rest.is_empty() {
        let message = "incorrect binary data format of a sparsevec";
        return Err(SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message));
    }
    let numbers = numbers.iter().map(|word| f32::from_be_bytes(*word));
    if numbers.clone().any(|number| number == 0.0) {
        return Err(wrong("binary representation of sparsevec cannot contain zero values"));
    }
    made(dimensions, indices.iter().map(|word| u32::from_be_bytes(*word) as usize).zip(numbers))
}

fn send(encoded: &[u8], out: &mut Vec<u8>) {
    let header = [dimensions(encoded), elements(encoded).len(), 0];
    let words = header.into_iter().chain(elements(encoded).map(|(index, _)| index));
    out.extend(words.flat_map(|word| (word as u32).to_be_bytes()));
    elements(encoded).for_each(|(_, number)| number.push_wire(out));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_has_the_documented_bytes() {
        let Ok(Datum::Bytes(encoded)) = read("{3:1,2:-1}/5") else { panic!("the text is valid") };
        let words = [1, 0x407f_ffff, !2, 0xbf80_0000, 5, 0].map(u32::to_be_bytes);
        assert_eq!(encoded.to_vec(), words.concat());
    }
}
