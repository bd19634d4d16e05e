//! bit(n) and bit varying(n): a value is the text of its digits.
//!
//! Binary format: the number of bits as a big-endian i32, then the bits, filled up with zeros to whole bytes. The digits
//! compare as the bits do, a shorter string before a longer one that begins with it.

use super::family::TypeFamily;
use super::{Coercion, Datum};
use crate::{Oid, Result, SqlError, SqlState};

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::BIT, Oid::VARBIT],
    input: |_, _, text| input(text).map(Datum::text),
    output: |_, _, value, out| out.extend_from_slice(digits(value).as_bytes()),
    recv: |_, _, bytes| recv(bytes),
    send: |_, _, value, out| {
        let digits = digits(value);
        out.extend_from_slice(&(digits.len() as i32).to_be_bytes());
        out.extend(pack(digits));
    },
};

fn digits(value: &Datum) -> &str {
    match value {
        Datum::Text(digits) => digits,
        _ => "",
    }
}

fn invalid(c: char, kind: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("\"{c}\" is not a valid {kind} digit"))
}

/// Binary digits, with `b` before them or not; hexadecimal ones behind `x`.
pub fn input(text: &str) -> Result<String> {
    if let Some(hex) = text.strip_prefix(['x', 'X']) {
        let four =
            |c: char| c.to_digit(16).map(|v| format!("{v:04b}")).ok_or_else(|| invalid(c, "hexadecimal"));
        return hex.chars().map(four).collect();
    }
    let binary = text.strip_prefix(['b', 'B']).unwrap_or(text);
    match binary.chars().find(|c| !matches!(c, '0' | '1')) {
        Some(c) => Err(invalid(c, "binary")),
        None => Ok(binary.to_owned()),
    }
}

/// The bits in bytes, the last one filled up with zeros.
pub(crate) fn pack(digits: &str) -> Vec<u8> {
    let byte = |chunk: &[u8]| {
        chunk.iter().enumerate().fold(0u8, |sum, (at, digit)| sum | (digit - b'0') << (7 - at))
    };
    digits.as_bytes().chunks(8).map(byte).collect()
}

fn recv(bytes: &[u8]) -> Result<Datum> {
    let invalid =
        || SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "invalid length in external bit string");
    let Some((length, packed)) = bytes.split_first_chunk::<4>() else {
        return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message"));
    };
    let length = usize::try_from(i32::from_be_bytes(*length)).map_err(|_| invalid())?;
    if packed.len() != length.div_ceil(8) {
        return Err(invalid());
    }
    let digit = |at: usize| if packed[at / 8] >> (7 - at % 8) & 1 == 1 { '1' } else { '0' };
    Ok(Datum::text((0..length).map(digit).collect::<String>()))
}

/// `bit(n)`: an explicit cast cuts or fills up with zeros on the right, anything else must have n bits.
pub(super) fn apply_bit(digits: &str, length: usize, coercion: Coercion) -> Result<Option<Datum>> {
    if digits.len() == length {
        return Ok(None);
    }
    if coercion != Coercion::Explicit {
        return Err(SqlError::new(
            SqlState::STRING_DATA_LENGTH_MISMATCH,
            format!("bit string length {} does not match type bit({length})", digits.len()),
        ));
    }
    Ok(Some(Datum::text(digits.chars().chain(std::iter::repeat('0')).take(length).collect::<String>())))
}

/// `bit varying(n)`: an explicit cast cuts.
pub(super) fn apply_varbit(digits: &str, length: usize, coercion: Coercion) -> Result<Option<Datum>> {
    if digits.len() <= length {
        return Ok(None);
    }
    if coercion != Coercion::Explicit {
        return Err(SqlError::new(
            SqlState::STRING_DATA_RIGHT_TRUNCATION,
            format!("bit string too long for type bit varying({length})"),
        ));
    }
    Ok(Some(Datum::text(&digits[..length])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_binary_and_hexadecimal_digits() {
        assert_eq!(input("b0101").unwrap(), "0101");
        assert_eq!(input("x1F").unwrap(), "00011111");
        assert_eq!(input("102").unwrap_err().message(), "\"2\" is not a valid binary digit");
        assert_eq!(input("xG").unwrap_err().message(), "\"G\" is not a valid hexadecimal digit");
    }

    #[test]
    fn packs_bits_from_the_left() {
        assert_eq!(pack("101100111"), [0b1011_0011, 0b1000_0000]);
        let mut sent = Vec::new();
        (FAMILY.send)(&crate::types::Io::new(&Default::default()), Oid::BIT, &Datum::text("101"), &mut sent);
        assert_eq!(sent, [0, 0, 0, 3, 0b1010_0000]);
        assert!(matches!(recv(&sent).unwrap(), Datum::Text(digits) if digits == "101"));
        assert!(recv(&[0, 0, 0, 9, 1]).is_err());
    }
}
