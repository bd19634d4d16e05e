//! The extension `isn`. Its comparisons are those of `bytea`.

use super::Table;
use super::args::bytes;
use super::hash::hash;
use sql_types::types::Datum;
use sql_types::types::isn::{DIGITS, narrow};

/// Returns the integer that PostgreSQL stores and hashes: twice the number, plus 1 if it is marked as invalid.
fn as_integer(value: &[u8]) -> Datum {
    let number = value.iter().take(DIGITS).fold(0, |number, digit| number * 10 + i64::from(digit & 0x0f));
    Datum::Int8(number * 2 + i64::from(value.len() > DIGITS))
}

pub(crate) const TABLE: Table = &[
    ("isbn_cast_from_ean13", |cx, args| narrow(&args[0], cx.result)),
    ("ismn_cast_from_ean13", |cx, args| narrow(&args[0], cx.result)),
    ("issn_cast_from_ean13", |cx, args| narrow(&args[0], cx.result)),
    ("upc_cast_from_ean13", |cx, args| narrow(&args[0], cx.result)),
    ("is_valid", |_, args| Ok(Datum::Bool(bytes(&args[0])?.len() == DIGITS))),
    ("make_valid", |_, args| Ok(Datum::Bytes(bytes(&args[0])?.iter().take(DIGITS).copied().collect()))),
    ("isn_hash", |_, args| Ok(Datum::Int4(hash(&as_integer(bytes(&args[0])?), 0)? as u32 as i32))),
];
