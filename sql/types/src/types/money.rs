//! money, as hundredths in an `Int8`, and pg_lsn, as eight bytes.
//!
//! The locale is always C: a dollar sign, two digits after the point, commas between thousands.

use super::Datum;
use super::family::TypeFamily;
use super::io::{fixed, invalid_syntax, is_space, out_of_range};
use crate::{Oid, Result};
use bytes::Bytes;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::MONEY],
    input: |_, _, text| input(text).map(Datum::Int8),
    output: |_, _, value, out| {
        if let Datum::Int8(cents) = value {
            out.extend_from_slice(show(*cents).as_bytes());
        }
    },
    recv: |_, _, bytes| Ok(Datum::Int8(i64::from_be_bytes(fixed(bytes)?))),
    send: |_, _, value, out| {
        if let Datum::Int8(cents) = value {
            out.extend_from_slice(&cents.to_be_bytes());
        }
    },
};

pub(super) const LSN_FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::PG_LSN],
    input: |_, _, text| lsn_in(text).map(lsn),
    output: |_, _, value, out| {
        let at = lsn_number(value);
        out.extend_from_slice(format!("{:X}/{:X}", at >> 32, at & 0xffff_ffff).as_bytes());
    },
    recv: |_, _, bytes| Ok(lsn(u64::from_be_bytes(fixed(bytes)?))),
    send: |_, _, value, out| out.extend_from_slice(&lsn_number(value).to_be_bytes()),
};

/// An LSN as a value.
pub fn lsn(at: u64) -> Datum {
    Datum::Bytes(Bytes::copy_from_slice(&at.to_be_bytes()))
}

/// The LSN in a value.
pub fn lsn_number(value: &Datum) -> u64 {
    match value {
        Datum::Bytes(bytes) => bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
        _ => 0,
    }
}

pub fn lsn_in(text: &str) -> Result<u64> {
    let part = |word: &str| {
        let digits = (1..=8).contains(&word.len()) && word.bytes().all(|b| b.is_ascii_hexdigit());
        u64::from_str_radix(word, 16).ok().filter(|_| digits)
    };
    let halves = text.split_once('/').and_then(|(high, low)| Some((part(high)?, part(low)?)));
    halves.map(|(high, low)| high << 32 | low).ok_or_else(|| invalid_syntax("pg_lsn", text))
}

/// What follows blanks and a dollar sign, which may come before the sign or behind it.
fn after_currency(text: &str) -> &str {
    let rest = text.trim_start_matches(is_space);
    rest.strip_prefix('$').unwrap_or(rest).trim_start_matches(is_space)
}

/// `$1,234.56`, `-2`, `(5)` for a negative one; further digits are rounded.
fn input(text: &str) -> Result<i64> {
    let invalid = || invalid_syntax("money", text);
    let signed = after_currency(text.trim_matches(is_space));
    let unsigned = signed.strip_prefix(['-', '(']);
    let mut negative = unsigned.is_some();
    let rest = after_currency(unsigned.or_else(|| signed.strip_prefix('+')).unwrap_or(signed));
    let (mut cents, mut decimals, mut rounded) = (0i128, None::<u32>, false);
    let mut chars = rest.char_indices();
    let mut end = rest.len();
    for (at, c) in chars.by_ref() {
        match (c, decimals) {
            (digit @ '0'..='9', None | Some(0 | 1)) => {
                cents = cents * 10 + i128::from(digit as u8 - b'0');
                decimals = decimals.map(|d| d + 1);
                if cents > i128::from(u64::MAX) {
                    return Err(out_of_range("money", text));
                }
            }
            (digit @ '0'..='9', Some(_)) => {
                if !rounded && digit >= '5' {
                    cents += 1;
                }
                rounded = true;
            }
            ('.', None) => decimals = Some(0),
            (',', None) => {}
            _ => {
                end = at;
                break;
            }
        }
    }
    for c in rest[end..].chars() {
        match c {
            ')' | '$' => {}
            '-' => negative = true,
            c if is_space(c) => {}
            _ => return Err(invalid()),
        }
    }
    cents *= 10i128.pow(2 - decimals.unwrap_or(0).min(2));
    i64::try_from(if negative { -cents } else { cents }).map_err(|_| out_of_range("money", text))
}

pub(crate) fn show(cents: i64) -> String {
    let magnitude = cents.unsigned_abs();
    let whole = (magnitude / 100).to_string();
    let mut shown = String::new();
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && (whole.len() - at).is_multiple_of(3) {
            shown.push(',');
        }
        shown.push(digit);
    }
    format!("{}${shown}.{:02}", if cents < 0 { "-" } else { "" }, magnitude % 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_prints_amounts() {
        for (text, shown) in [
            ("$1,234.567", "$1,234.57"),
            ("-$2.5", "-$2.50"),
            ("(7)", "-$7.00"),
            (" 12 ", "$12.00"),
            ("-92233720368547758.08", "-$92,233,720,368,547,758.08"),
            ("x", "invalid input syntax for type money: \"x\""),
        ] {
            assert_eq!(input(text).map_or_else(|e| e.message().to_owned(), show), shown);
        }
        assert_eq!(lsn_in("16/B374D848").unwrap(), 0x16_B374_D848);
        assert!(lsn_in("16").is_err());
    }
}
