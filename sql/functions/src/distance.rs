//! Three-way comparisons whose result PostgreSQL leaves as the distance of the first difference.

use super::Table;
use super::args::{array, bytes, int2, text};
use sql_types::Result;
use sql_types::types::network::Inet;
use sql_types::types::text::char_byte;
use sql_types::types::{Datum, order};

/// The distance of the first two bytes that differ; else the longer one is greater.
fn apart(a: &[u8], b: &[u8]) -> i32 {
    let differ = a.iter().zip(b).find(|(a, b)| a != b);
    differ.map_or_else(|| a.len().cmp(&b.len()) as i32, |(a, b)| i32::from(*a) - i32::from(*b))
}

/// A comparison of the bytes that a function makes of both values.
macro_rules! bytewise {
    ($name:literal, $of:expr) => {
        ($name, |_, args| {
            let of: fn(&Datum) -> Result<&[u8]> = $of;
            Ok(Datum::Int4(apart(of(&args[0])?, of(&args[1])?)))
        })
    };
}

fn letters(value: &Datum) -> Result<&[u8]> {
    text(value).map(str::as_bytes)
}

fn trimmed(value: &Datum) -> Result<&[u8]> {
    text(value).map(|value| order::trim_blanks(value).as_bytes())
}

/// Names are compared with the NUL behind them.
fn names(args: &[Datum]) -> Result<Datum> {
    let ended = |value: &Datum| Ok::<_, sql_types::SqlError>([text(value)?.as_bytes(), b"\0"].concat());
    Ok(Datum::Int4(apart(&ended(&args[0])?, &ended(&args[1])?)))
}

/// Eight bits a byte, zeros at the end.
fn packed(bits: &str) -> Vec<u8> {
    let byte = |bits: &[u8]| {
        bits.iter().enumerate().fold(0, |byte, (at, bit)| byte | u8::from(*bit == b'1') << (7 - at))
    };
    bits.as_bytes().chunks(8).map(byte).collect()
}

fn bits(args: &[Datum]) -> Result<Datum> {
    let (a, b) = (text(&args[0])?, text(&args[1])?);
    let (left, right) = (packed(a), packed(b));
    let shared = left.len().min(right.len());
    let order = apart(&left[..shared], &right[..shared]);
    Ok(Datum::Int4(if order == 0 { a.len().cmp(&b.len()) as i32 } else { order }))
}

/// Addresses: by the bits of the shorter network, then its length, then everything.
fn networks(args: &[Datum]) -> Result<Datum> {
    let (a, b) = (Inet::of(bytes(&args[0])?), Inet::of(bytes(&args[1])?));
    if a.v6 != b.v6 {
        return Ok(Datum::Int4(if a.v6 { 1 } else { -1 }));
    }
    let (left, right) = (a.octets(), b.octets());
    let leading = |bits: u8| {
        let (whole, rest) = (usize::from(bits / 8), bits % 8);
        match apart(&left[..whole], &right[..whole]) {
            0 if rest > 0 => (left[whole] >> (8 - rest)).cmp(&(right[whole] >> (8 - rest))) as i32,
            order => order,
        }
    };
    Ok(Datum::Int4(match (leading(a.bits.min(b.bits)), i32::from(a.bits) - i32::from(b.bits)) {
        (0, 0) => leading(a.width()),
        (0, longer) => longer,
        (order, _) => order,
    }))
}

fn vectors(args: &[Datum]) -> Result<Datum> {
    let (a, b) = (array(&args[0])?, array(&args[1])?);
    if a.items.len() != b.items.len() {
        return Ok(Datum::Int4(a.items.len() as i32 - b.items.len() as i32));
    }
    Ok(Datum::Int4(order::compare(sql_types::Oid::OIDVECTOR, &args[0], &args[1]) as i32))
}

pub(crate) const TABLE: Table = &[
    ("btint2cmp", |_, args| Ok(Datum::Int4(i32::from(int2(&args[0])?) - i32::from(int2(&args[1])?)))),
    ("btcharcmp", |_, args| {
        Ok(Datum::Int4(i32::from(char_byte(text(&args[0])?)) - i32::from(char_byte(text(&args[1])?))))
    }),
    bytewise!("bttextcmp", letters),
    bytewise!("btnametextcmp", letters),
    bytewise!("bttextnamecmp", letters),
    bytewise!("bttext_pattern_cmp", letters),
    bytewise!("bpcharcmp", trimmed),
    bytewise!("btbpchar_pattern_cmp", trimmed),
    bytewise!("byteacmp", bytes),
    ("uuid_cmp", |_, args| match args {
        [Datum::Uuid(a), Datum::Uuid(b)] => Ok(Datum::Int4(apart(a, b))),
        _ => Ok(Datum::Null),
    }),
    ("btnamecmp", |_, args| names(args)),
    ("bitcmp", |_, args| bits(args)),
    ("network_cmp", |_, args| networks(args)),
    ("btoidvectorcmp", |_, args| vectors(args)),
];
