//! Bit strings, as texts of their digits, and the bits and bytes of bytea.

use super::args::{bytes, int4, int8, integer_range, invalid, text};
use super::{KernelContext, Table};
use sql_types::types::{Datum, order};
use sql_types::{Oid, Result, SqlError, SqlState};

fn no_place(value: i64, last: i64) -> SqlError {
    SqlError::new(
        SqlState::ARRAY_SUBSCRIPT_ERROR,
        format!("bit index {value} out of valid range (0..{last})"),
    )
}

/// An operation on two strings of one length, digit by digit.
fn combine(args: &[Datum], name: &str, op: fn(u8, u8) -> u8) -> Result<Datum> {
    let (a, b) = (text(&args[0])?, text(&args[1])?);
    if a.len() != b.len() {
        let message = format!("cannot {name} bit strings of different sizes");
        return Err(SqlError::new(SqlState::STRING_DATA_LENGTH_MISMATCH, message));
    }
    Ok(Datum::text(
        a.bytes().zip(b.bytes()).map(|(a, b)| char::from(b'0' + op(a - b'0', b - b'0'))).collect::<String>(),
    ))
}

/// Moves the digits, to the right for a negative number; zeros come in.
fn shift(args: &[Datum], left: bool) -> Result<Datum> {
    let (value, by) = (text(&args[0])?, int4(&args[1])?);
    let left = left == (by >= 0);
    let by = (by.unsigned_abs() as usize).min(value.len());
    let zeros = "0".repeat(by);
    Ok(Datum::text(if left { value[by..].to_owned() + &zeros } else { zeros + &value[..value.len() - by] }))
}

/// An integer's lowest bits; the sign fills a longer string.
fn from_integer(value: i64, width: i32, own: i32) -> Result<Datum> {
    let width = if width < 1 { 1 } else { width };
    let digit = |at: i32| if at >= own { value < 0 } else { value >> at & 1 == 1 };
    Ok(Datum::text((0..width).rev().map(|at| if digit(at) { '1' } else { '0' }).collect::<String>()))
}

fn to_integer(value: &str, width: usize, what: &str) -> Result<u64> {
    if value.len() > width {
        return Err(integer_range(what));
    }
    Ok(value.bytes().fold(0, |sum, digit| sum << 1 | u64::from(digit - b'0')))
}

/// Digits `start..start + length` counted from 1; positions before the string count.
fn substring(value: &str, start: i32, length: Option<i32>) -> Result<&str> {
    let start = i64::from(start);
    let end = match length {
        None => i64::MAX,
        Some(length) if length < 0 => return Err(negative_length()),
        Some(length) => start + i64::from(length),
    };
    let clamp = |at: i64| (at - 1).clamp(0, value.len() as i64) as usize;
    let (from, to) = (clamp(start), clamp(end));
    Ok(&value[from..to.max(from)])
}

fn negative_length() -> SqlError {
    SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed")
}

/// Where the second part of an overlay begins again; the first must be a place in the value.
fn overlay_end(start: i32, length: i32) -> Result<i32> {
    if start <= 0 {
        return Err(negative_length());
    }
    start.checked_add(length).ok_or_else(|| integer_range("integer"))
}

fn overlay(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, new, start) = (text(&args[0])?, text(&args[1])?, int4(&args[2])?);
    let length = args.get(3).map_or(Ok(new.len() as i32), int4)?;
    let after = overlay_end(start, length)?;
    let parts = [substring(value, 1, Some(start - 1))?, new, substring(value, after, None)?];
    Ok(Datum::text(parts.concat()))
}

fn position(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, wanted) = (text(&args[0])?, text(&args[1])?);
    let found = if value.is_empty() { None } else { value.find(wanted) };
    Ok(Datum::Int4(found.map_or(0, |at| at as i32 + 1)))
}

fn new_bit(value: i32) -> Result<bool> {
    match value {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(invalid("new bit must be 0 or 1")),
    }
}

fn get_bit(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, at) = (text(&args[0])?, int4(&args[1])?);
    let digit = usize::try_from(at).ok().and_then(|at| value.as_bytes().get(at));
    let digit = digit.ok_or_else(|| no_place(at.into(), value.len() as i64 - 1))?;
    Ok(Datum::Int4(i32::from(digit - b'0')))
}

fn set_bit(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, at) = (text(&args[0])?, int4(&args[1])?);
    let place = usize::try_from(at).ok().filter(|at| *at < value.len());
    let place = place.ok_or_else(|| no_place(at.into(), value.len() as i64 - 1))?;
    let digit = if new_bit(int4(&args[2])?)? { "1" } else { "0" };
    Ok(Datum::text([&value[..place], digit, &value[place + 1..]].concat()))
}

/// A bit of bytea, counted from the lowest one of each byte: its byte and its place in it.
fn bytea_bit(data: &[u8], at: i64) -> Result<(usize, u8)> {
    let place = usize::try_from(at / 8).ok().filter(|byte| at >= 0 && *byte < data.len());
    let place = place.ok_or_else(|| {
        let message = format!("index {at} out of valid range, 0..{}", data.len() as i64 * 8 - 1);
        SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
    })?;
    Ok((place, (at % 8) as u8))
}

fn bytea_byte(data: &[u8], at: i32) -> Result<usize> {
    usize::try_from(at).ok().filter(|at| *at < data.len()).ok_or_else(|| {
        let message = format!("index {at} out of valid range, 0..{}", data.len() as i64 - 1);
        SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
    })
}

fn bytea_set_bit(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut data = bytes(&args[0])?.to_vec();
    let (byte, bit) = bytea_bit(&data, int8(&args[1])?)?;
    let on = new_bit(int4(&args[2])?)?;
    data[byte] = data[byte] & !(1 << bit) | u8::from(on) << bit;
    Ok(Datum::Bytes(data.into()))
}

fn bytea_set_byte(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut data = bytes(&args[0])?.to_vec();
    let at = bytea_byte(&data, int4(&args[1])?)?;
    data[at] = int4(&args[2])? as u8;
    Ok(Datum::Bytes(data.into()))
}

fn bytea_overlay(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, new, start) = (bytes(&args[0])?, bytes(&args[1])?, int4(&args[2])?);
    let length = args.get(3).map_or(Ok(new.len() as i32), int4)?;
    let after = overlay_end(start, length)?;
    let clamp = |at: i32| (i64::from(at) - 1).clamp(0, value.len() as i64) as usize;
    Ok(Datum::Bytes([&value[..clamp(start)], new, &value[clamp(after)..]].concat().into()))
}

/// Cuts bytes of a set off the ends.
fn bytea_trim(args: &[Datum], left: bool, right: bool) -> Result<Datum> {
    let (value, set) = (bytes(&args[0])?, bytes(&args[1])?);
    let is_retained = |byte: &u8| !set.contains(byte);
    let from = if left { value.iter().position(is_retained).unwrap_or(value.len()) } else { 0 };
    let to = if right { value.iter().rposition(is_retained).map_or(0, |at| at + 1) } else { value.len() };
    Ok(Datum::Bytes(bytes::Bytes::copy_from_slice(&value[from..to.max(from)])))
}

fn bytea_position(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, wanted) = (bytes(&args[0])?, bytes(&args[1])?);
    if wanted.is_empty() {
        return Ok(Datum::Int4(1));
    }
    let found = value.windows(wanted.len()).position(|part| part == wanted);
    Ok(Datum::Int4(found.map_or(0, |at| at as i32 + 1)))
}

/// An operator over the order of bit strings.
macro_rules! operator {
    ($name:literal, $test:ident) => {
        ($name, |_, args| Ok(Datum::Bool(order::compare(Oid::BIT, &args[0], &args[1]).$test())))
    };
}

pub(crate) const TABLE: Table = &[
    operator!("biteq", is_eq),
    operator!("bitne", is_ne),
    operator!("bitlt", is_lt),
    operator!("bitle", is_le),
    operator!("bitgt", is_gt),
    operator!("bitge", is_ge),
    ("bit_and", |_, args| combine(args, "AND", |a, b| a & b)),
    ("bit_or", |_, args| combine(args, "OR", |a, b| a | b)),
    ("bitxor", |_, args| combine(args, "XOR", |a, b| a ^ b)),
    ("bitnot", |_, args| {
        let flip = |c: char| if c == '0' { '1' } else { '0' };
        Ok(Datum::text(text(&args[0])?.chars().map(flip).collect::<String>()))
    }),
    ("bitshiftleft", |_, args| shift(args, true)),
    ("bitshiftright", |_, args| shift(args, false)),
    ("bitcat", |_, args| Ok(Datum::text([text(&args[0])?, text(&args[1])?].concat()))),
    ("bitlength", |_, args| Ok(Datum::Int4(text(&args[0])?.len() as i32))),
    ("bitoctetlength", |_, args| Ok(Datum::Int4(text(&args[0])?.len().div_ceil(8) as i32))),
    ("bitsubstr", |_, args| {
        Ok(Datum::text(substring(text(&args[0])?, int4(&args[1])?, Some(int4(&args[2])?))?))
    }),
    ("bitsubstr_no_len", |_, args| Ok(Datum::text(substring(text(&args[0])?, int4(&args[1])?, None)?))),
    ("bitoverlay", overlay),
    ("bitoverlay_no_len", overlay),
    ("bitposition", position),
    ("bitgetbit", get_bit),
    ("bitsetbit", set_bit),
    ("bit_bit_count", |_, args| Ok(Datum::Int8(text(&args[0])?.matches('1').count() as i64))),
    ("bitfromint4", |_, args| from_integer(int4(&args[0])?.into(), int4(&args[1])?, 32)),
    ("bitfromint8", |_, args| from_integer(int8(&args[0])?, int4(&args[1])?, 64)),
    ("bittoint4", |_, args| Ok(Datum::Int4(to_integer(text(&args[0])?, 32, "integer")? as i32))),
    ("bittoint8", |_, args| Ok(Datum::Int8(to_integer(text(&args[0])?, 64, "bigint")? as i64))),
    ("byteaGetBit", |_, args| {
        let data = bytes(&args[0])?;
        let (byte, bit) = bytea_bit(data, int8(&args[1])?)?;
        Ok(Datum::Int4(i32::from(data[byte] >> bit & 1)))
    }),
    ("byteaGetByte", |_, args| {
        let data = bytes(&args[0])?;
        Ok(Datum::Int4(data[bytea_byte(data, int4(&args[1])?)?].into()))
    }),
    ("byteaSetBit", bytea_set_bit),
    ("byteaSetByte", bytea_set_byte),
    ("byteaoverlay", bytea_overlay),
    ("byteaoverlay_no_len", bytea_overlay),
    ("byteatrim", |_, args| bytea_trim(args, true, true)),
    ("bytealtrim", |_, args| bytea_trim(args, true, false)),
    ("byteartrim", |_, args| bytea_trim(args, false, true)),
    ("byteapos", bytea_position),
    ("bytea_bit_count", |_, args| {
        Ok(Datum::Int8(bytes(&args[0])?.iter().map(|byte| i64::from(byte.count_ones())).sum()))
    }),
];
