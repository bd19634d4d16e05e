//! The product numbers of the extension `isn`.
//!
//! A value of any of its eight types is `Datum::Bytes`: the 13 ASCII digits of its EAN, then `!` if it is marked as invalid.
//! So the types compare with each other by their bytes, and differ only in what they accept and how they print.

use super::Datum;
use super::family::TypeFamily;
use super::text::check_utf8;
use crate::{Oid, Result, SqlError, SqlState};
use std::sync::LazyLock;

const EAN13: Oid = Oid(11_000);
const ISBN13: Oid = Oid(11_002);
const ISMN13: Oid = Oid(11_004);
const ISSN13: Oid = Oid(11_006);
const ISBN: Oid = Oid(11_008);
const ISMN: Oid = Oid(11_010);
const ISSN: Oid = Oid(11_012);
const UPC: Oid = Oid(11_014);

pub const DIGITS: usize = 13;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[EAN13, ISBN13, ISMN13, ISSN13, ISBN, ISMN, ISSN, UPC],
    input: |_, ty, text| read(Standard::of_type(ty), text),
    output: |_, ty, value, out| {
        if let Some((ean, mark)) = parts(value) {
            out.extend_from_slice(print(ty, ean, mark).as_bytes());
        }
    },
    recv: |_, ty, bytes| read(Standard::of_type(ty), check_utf8(bytes)?),
    send: |_, _, value, out| {
        if let Datum::Bytes(bytes) = value {
            out.extend_from_slice(bytes);
        }
    },
};

#[derive(Clone, Copy, PartialEq)]
enum Standard {
    Ean,
    Isbn,
    Ismn,
    Issn,
    Upc,
}

impl Standard {
    fn of_type(ty: Oid) -> Standard {
        match ty {
            ISBN | ISBN13 => Standard::Isbn,
            ISMN | ISMN13 => Standard::Ismn,
            ISSN | ISSN13 => Standard::Issn,
            UPC => Standard::Upc,
            _ => Standard::Ean,
        }
    }

    fn of_ean(ean: &str) -> Standard {
        match ean.as_bytes() {
            [b'0', ..] => Standard::Upc,
            [b'9', b'7', b'7', ..] => Standard::Issn,
            [b'9', b'7', b'9', b'0', ..] => Standard::Ismn,
            [b'9', b'7', b'8' | b'9', ..] => Standard::Isbn,
            _ => Standard::Ean,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Standard::Ean => "EAN13",
            Standard::Isbn => "ISBN",
            Standard::Ismn => "ISMN",
            Standard::Issn => "ISSN",
            Standard::Upc => "UPC",
        }
    }
}

/// Returns the digits of a value, and `!` or nothing.
fn parts(value: &Datum) -> Option<(&str, &str)> {
    let Datum::Bytes(bytes) = value else { return None };
    std::str::from_utf8(bytes).ok().filter(|text| text.is_ascii())?.split_at_checked(DIGITS)
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
}

fn cannot_cast(from: &str, to: Standard, text: &str) -> SqlError {
    invalid(format!("cannot cast {from} to {} for number: \"{text}\"", to.name()))
}

/// Casts an `ean13` to another of the types. Fails with 22P02 if its prefix belongs to another standard.
pub fn narrow(value: &Datum, ty: Oid) -> Result<Datum> {
    let (ean, _) = parts(value).ok_or_else(|| SqlError::internal("an EAN without its digits"))?;
    match (Standard::of_ean(ean), Standard::of_type(ty)) {
        (own, wanted) if own == wanted => Ok(value.clone()),
        (Standard::Ean, wanted) => Err(cannot_cast("EAN13", wanted, ean)),
        (own, wanted) => Err(cannot_cast(&format!("EAN13({})", own.name()), wanted, ean)),
    }
}

/// A `?` stands for the right check digit. After a check digit, `!` accepts a wrong one and marks the value.
fn read(wanted: Standard, text: &str) -> Result<Datum> {
    let (number, mark) = text.strip_suffix('!').map_or((text, ""), |number| (number, "!"));
    let mut body = number.replace(['-', ' '], "").to_ascii_uppercase();
    let name = wanted.name();
    if body.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'?')).count() > DIGITS {
        let message = format!("value \"{text}\" is out of range for {name} type");
        return Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    let malformed = || invalid(format!("invalid input syntax for {name} number: \"{text}\""));
    let given = body.pop().ok_or_else(malformed)?;
    let (notation, ean) = widen(&body, given).ok_or_else(malformed)?;
    let own = if notation == Standard::Ean && wanted != notation { Standard::of_ean(&ean) } else { notation };
    if own != wanted {
        return Err(cannot_cast(own.name(), wanted, text));
    }
    let check = ean_check(&ean);
    let right = if matches!(notation, Standard::Isbn | Standard::Issn) { short_check(&body) } else { check };
    if given != right && given != '?' && mark.is_empty() {
        return Err(invalid(format!("invalid check digit for {name} number: \"{text}\", should be {right}")));
    }
    Ok(Datum::Bytes(format!("{ean}{check}{}", if given == '?' { "" } else { mark }).into()))
}

/// Recognizes a notation by its length, and returns it with the first 12 digits of the EAN.
fn widen(body: &str, check: char) -> Option<(Standard, String)> {
    let (notation, ean) = match (body.len(), body.strip_prefix('M')) {
        (12, _) => (Standard::Ean, body.to_owned()),
        (11, _) => (Standard::Upc, format!("0{body}")),
        (9, Some(rest)) => (Standard::Ismn, format!("9790{rest}")),
        (9, None) => (Standard::Isbn, format!("978{body}")),
        (7, _) => (Standard::Issn, format!("977{body}00")),
        _ => return None,
    };
    let allows_ten = !matches!(notation, Standard::Ean | Standard::Upc);
    let has_check = matches!(check, '0'..='9' | '?') || (check == 'X' && allows_ten);
    (has_check && ean.bytes().all(|byte| byte.is_ascii_digit())).then_some((notation, ean))
}

/// Returns the digit that makes the weighted sum a multiple of `modulus`. The weights begin at the right.
fn check_digit(body: &str, weights: impl Iterator<Item = u32>, modulus: u32) -> char {
    let digits = body.chars().rev().filter_map(|c| c.to_digit(10));
    let sum: u32 = digits.zip(weights).map(|(digit, weight)| digit * weight).sum();
    char::from_digit((modulus - sum % modulus) % modulus, 10).unwrap_or('X')
}

fn ean_check(body: &str) -> char {
    check_digit(body, [3, 1].into_iter().cycle(), 10)
}

/// Returns the check digit of a ten-digit ISBN or an eight-digit ISSN.
fn short_check(body: &str) -> char {
    check_digit(body, 2.., 11)
}

/// As in PostgreSQL, a short ISSN and a UPC do not show the mark.
fn print(ty: Oid, ean: &str, mark: &str) -> String {
    let long = hyphenate(ean);
    match ty {
        ISBN if ean.starts_with("978") => {
            let body = &long["978-".len()..long.len() - 1];
            format!("{body}{}{mark}", short_check(body))
        }
        ISMN => long.replacen("979-0", "M", 1) + mark,
        ISSN => format!("{}-{}{}", &ean[3..7], &ean[7..10], short_check(&ean[3..10])),
        UPC => ean[1..].to_owned(),
        _ => long + mark,
    }
}

/// The agencies assign groups and publishers of different lengths. The file has the first number of each range, in order.
fn hyphenate(ean: &str) -> String {
    static RANGES: LazyLock<Vec<(String, &str)>> = LazyLock::new(|| {
        let numbers = include_str!("../registry/extension/isn-ranges.txt").split_whitespace();
        numbers.map(|first| (first.replace('-', ""), first)).collect()
    });
    let (_, pattern) = RANGES[RANGES.partition_point(|(first, _)| first.as_str() <= ean).saturating_sub(1)];
    let mut digits = ean.chars();
    pattern.chars().filter_map(|c| if c == '-' { Some(c) } else { digits.next() }).collect()
}
