//! Text functions. Lengths and positions count characters; case follows collation C: ASCII only.
//!
//! - `quote`: quoting. `format`: `format()`. `encode`: digests and encodings. `unicode`: normal forms, `unistr`.

mod encode;
mod format;
mod quote;
mod unicode;

pub(super) use quote::{quote_literal_any, quote_nullable_any};

use super::args::{self, bytes, int4, int8, integer_range, invalid, text};
use super::collation::Matcher;
use super::{KernelContext, Table};
use bytes::Bytes;
use sql_types::memory::{reserve, reserve_text};
use sql_types::types::{Datum, order};
use sql_types::{Oid, Result, SqlError, SqlState, interrupt};

/// Maximum length of the result of a text function, PostgreSQL's 1 GB limit on a value.
const MAX_BYTES: usize = 0x3fff_ffff;

fn too_large() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "requested length too large")
}

/// A function of one text.
macro_rules! function {
    ($name:literal, $of:expr) => {
        ($name, |_, args| {
            let of: fn(&str) -> Datum = $of;
            Ok(of(text(&args[0])?))
        })
    };
}

/// `text || anything`: a non-text operand is cast to text, which for some types differs from their output.
pub(super) fn concat_any(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let io = cx.io();
    let part = |at: usize| match (cx.arg_type(at), &args[at]) {
        (Oid::BOOL, Datum::Bool(value)) => Ok(value.to_string()),
        (Oid::INET, address) => super::network::with_length(address),
        (ty, value) => Ok(io.try_to_text(ty, value)?.unwrap_or_default()),
    };
    Ok(Datum::text(part(0)? + &part(1)?))
}

pub(super) fn bit_length(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(match &args[0] {
        Datum::Bytes(bytes) => (bytes.len() * 8) as i32,
        digits if cx.arg_type(0) == Oid::BIT => text(digits)?.len() as i32,
        other => (text(other)?.len() * 8) as i32,
    }))
}

/// Characters `start..start + length` counted from 1; positions before the text count.
pub fn substring(value: &str, start: i32, length: Option<i32>) -> Result<&str> {
    let start = i64::from(start);
    let end = match length {
        None => i64::MAX,
        Some(length) if length < 0 => {
            return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
        }
        Some(length) => start + i64::from(length),
    };
    let first = start.max(1) as usize - 1;
    if end <= first as i64 + 1 {
        return Ok("");
    }
    Ok(slice(value, first, usize::try_from(end - 1).unwrap_or(usize::MAX)))
}

/// Characters from `first` (from 0) up to `end`.
fn slice(value: &str, first: usize, end: usize) -> &str {
    let at = |n: usize| {
        if value.is_ascii() {
            n.min(value.len())
        } else {
            value.char_indices().nth(n).map_or(value.len(), |(at, _)| at)
        }
    };
    let (from, to) = (at(first), at(end));
    &value[from..to.max(from)]
}

fn substr(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let length = args.get(2).map(int4).transpose()?;
    Ok(Datum::text(substring(text(&args[0])?, int4(&args[1])?, length)?))
}

fn bytea_substr(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = bytes(&args[0])?;
    let start = i64::from(int4(&args[1])?);
    let end = match args.get(2).map(int4).transpose()? {
        None => i64::MAX,
        Some(length) if length < 0 => {
            return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
        }
        Some(length) => start + i64::from(length),
    };
    let clamp = |at: i64| (at - 1).clamp(0, value.len() as i64) as usize;
    let (from, to) = (clamp(start), clamp(end));
    Ok(Datum::Bytes(Bytes::copy_from_slice(&value[from..to.max(from)])))
}

fn overlay(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, new, start) = (text(&args[0])?, text(&args[1])?, int4(&args[2])?);
    let length = match args.get(3) {
        Some(length) => int4(length)?,
        None => new.chars().count() as i32,
    };
    if start <= 0 {
        return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let after = start.checked_add(length).ok_or_else(|| integer_range("integer"))?;
    let mut out = substring(value, 1, Some(start - 1))?.to_owned();
    out.push_str(new);
    out.push_str(substring(value, after, None)?);
    Ok(Datum::text(out))
}

pub(super) fn position(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, wanted) = (text(&args[0])?, text(&args[1])?);
    let at = match Matcher::of_call(cx)? {
        Some(matcher) if !wanted.is_empty() => matcher.find(value, 0, wanted)?.map(|found| found.start),
        _ => value.find(wanted),
    };
    Ok(Datum::Int4(at.map_or(0, |at| value[..at].chars().count() as i32 + 1)))
}

fn initcap(value: &str) -> Datum {
    Datum::text(sql_types::types::locale::Ctype::Ascii.initcap(value))
}

fn pad(value: &str, length: i32, fill: &str, left: bool) -> Result<Datum> {
    let length = length.max(0) as usize;
    if length * 4 > MAX_BYTES {
        return Err(too_large());
    }
    let own = value.chars().count();
    if own >= length || fill.is_empty() {
        return Ok(Datum::text(slice(value, 0, length)));
    }
    let _memory =
        reserve_text(2 * (value.len() + (length - own).div_ceil(fill.chars().count()) * fill.len()))?;
    let padding: String = fill.chars().cycle().take(length - own).collect();
    Ok(Datum::text(if left { padding + value } else { value.to_owned() + &padding }))
}

pub(super) fn lpad2(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    pad(text(&args[0])?, int4(&args[1])?, " ", true)
}

pub(super) fn rpad2(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    pad(text(&args[0])?, int4(&args[1])?, " ", false)
}

/// Cuts the given characters (blanks without a second argument) off the ends.
fn trim(args: &[Datum], left: bool, right: bool) -> Result<Datum> {
    let value = text(&args[0])?;
    let set = args.get(1).map_or(Ok(" "), text)?;
    let is_cut = |c: char| interrupt::check(1 + set.len() / 16).map(|()| set.contains(c));
    let mut rest = value;
    while left
        && let Some(first) = rest.chars().next()
        && is_cut(first)?
    {
        rest = &rest[first.len_utf8()..];
    }
    while right
        && let Some(last) = rest.chars().next_back()
        && is_cut(last)?
    {
        rest = &rest[..rest.len() - last.len_utf8()];
    }
    Ok(Datum::text(rest))
}

fn replace(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, from) = (text(&args[0])?, text(&args[1])?);
    if from.is_empty() {
        return Ok(args[0].clone());
    }
    let to = text(&args[2])?;
    if let Some(matcher) = Matcher::of_call(cx)? {
        let parts = matcher.split(value, from)?;
        let _memory = reserve_text(value.len() + parts.len() * to.len())?;
        return Ok(Datum::text(parts.join(to)));
    }
    let growth =
        if to.len() > from.len() { value.matches(from).count() * (to.len() - from.len()) } else { 0 };
    let _memory = reserve_text(value.len() + growth)?;
    Ok(Datum::text(value.replace(from, to)))
}

pub(super) fn translate(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, from, to) = (text(&args[0])?, text(&args[1])?, text(&args[2])?);
    let _memory =
        reserve_text(value.len() * to.chars().map(char::len_utf8).max().unwrap_or(1) + 2 * to.len())?;
    let to: Vec<char> = to.chars().collect();
    let mut out = String::new();
    for c in value.chars() {
        interrupt::check(from.len())?;
        out.extend(from.chars().position(|own| own == c).map_or(Some(c), |at| to.get(at).copied()));
    }
    Ok(Datum::text(out))
}

fn split_part(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, delimiter, field) = (text(&args[0])?, text(&args[1])?, int4(&args[2])?);
    if field == 0 {
        return Err(invalid("field position must not be zero"));
    }
    if delimiter.is_empty() {
        return Ok(Datum::text(if matches!(field, 1 | -1) { value } else { "" }));
    }
    Ok(Datum::text(match Matcher::of_call(cx)? {
        Some(matcher) => nth_part(matcher.split(value, delimiter)?.iter().copied(), field),
        None => nth_part(value.split(delimiter), field),
    }))
}

/// A negative `field` counts from the end.
fn nth_part<'t>(mut parts: impl Iterator<Item = &'t str> + Clone, field: i32) -> &'t str {
    let at = if field > 0 { i64::from(field) - 1 } else { parts.clone().count() as i64 + i64::from(field) };
    usize::try_from(at).ok().and_then(|at| parts.nth(at)).unwrap_or("")
}

/// The first n characters; all but the last -n for a negative n.
fn left(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, n) = (text(&args[0])?, i64::from(int4(&args[1])?));
    let end = if n < 0 { value.chars().count() as i64 + n } else { n };
    Ok(Datum::text(slice(value, 0, end.max(0) as usize)))
}

fn right(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, n) = (text(&args[0])?, i64::from(int4(&args[1])?));
    let start = match n {
        // Its negation wraps in PostgreSQL: nothing is left out.
        n if n == i64::from(i32::MIN) => 0,
        n if n < 0 => -n,
        n => value.chars().count() as i64 - n,
    };
    Ok(Datum::text(slice(value, start.max(0) as usize, usize::MAX)))
}

fn repeat(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, count) = (text(&args[0])?, int4(&args[1])?.max(0) as usize);
    if value.len().checked_mul(count).is_none_or(|bytes| bytes > MAX_BYTES) {
        return Err(too_large());
    }
    let _memory = reserve_text(value.len() * count)?;
    Ok(Datum::text(value.repeat(count)))
}

fn chr(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let code = int4(&args[0])?;
    let limit = |message: String| Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    match code {
        0 => limit("null character not permitted".to_owned()),
        code if code < 0 => Err(invalid("character number must be positive")),
        code if code > 0x10_ffff => limit(format!("requested character too large for encoding: {code}")),
        code => match char::from_u32(code as u32) {
            Some(c) => Ok(Datum::text(c.encode_utf8(&mut [0; 4]))),
            None => limit(format!("requested character not valid for encoding: {code}")),
        },
    }
}

/// Every argument's text, nulls left out.
fn concat(cx: &KernelContext<'_>, args: &[Datum], from: usize, separator: &str) -> Result<Datum> {
    let io = cx.io();
    let mut parts = Vec::new();
    for (at, value) in args.iter().enumerate().skip(from) {
        sql_types::memory::check()?;
        parts.extend(io.try_to_text(cx.arg_type(at), value)?);
    }
    joined(&parts, separator)
}

pub(crate) fn joined<S: std::borrow::Borrow<str>>(parts: &[S], separator: &str) -> Result<Datum> {
    let _memory = reserve_text(parts.iter().map(|part| part.borrow().len() + separator.len()).sum())?;
    Ok(Datum::text(parts.join(separator)))
}

fn concat_bytes(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = (bytes(&args[0])?, bytes(&args[1])?);
    let _memory = reserve(a.len() + b.len())?;
    Ok(Datum::Bytes([a, b].concat().into()))
}

fn concat_ws(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    match &args[0] {
        Datum::Null => Ok(Datum::Null),
        separator => concat(cx, args, 1, text(separator)?),
    }
}

/// The function groups' tables.
pub(super) const TABLES: &[Table] = &[TABLE, quote::TABLE, format::TABLE, encode::TABLE, unicode::TABLE];

const TABLE: Table = &[
    ("textcat", |_, args| joined(&[text(&args[0])?, text(&args[1])?], "")),
    ("byteacat", concat_bytes),
    function!("textlen", |v| Datum::Int4(v.chars().count() as i32)),
    function!("bpcharlen", |v| Datum::Int4(order::trim_blanks(v).chars().count() as i32)),
    function!("textoctetlen", |v| Datum::Int4(v.len() as i32)),
    function!("bpcharoctetlen", |v| Datum::Int4(v.len() as i32)),
    ("byteaoctetlen", |_, args| Ok(Datum::Int4(bytes(&args[0])?.len() as i32))),
    function!("lower", |v| Datum::text(v.to_ascii_lowercase())),
    function!("upper", |v| Datum::text(v.to_ascii_uppercase())),
    function!("initcap", initcap),
    ("text_substr", substr),
    ("text_substr_no_len", substr),
    ("bytea_substr", bytea_substr),
    ("bytea_substr_no_len", bytea_substr),
    ("textoverlay", overlay),
    ("textoverlay_no_len", overlay),
    ("textpos", position),
    ("lpad", |_, args| pad(text(&args[0])?, int4(&args[1])?, text(&args[2])?, true)),
    ("rpad", |_, args| pad(text(&args[0])?, int4(&args[1])?, text(&args[2])?, false)),
    ("btrim", |_, args| trim(args, true, true)),
    ("btrim1", |_, args| trim(args, true, true)),
    ("ltrim", |_, args| trim(args, true, false)),
    ("ltrim1", |_, args| trim(args, true, false)),
    ("rtrim", |_, args| trim(args, false, true)),
    ("rtrim1", |_, args| trim(args, false, true)),
    ("replace_text", replace),
    ("translate", translate),
    ("split_part", split_part),
    ("text_left", left),
    ("text_right", right),
    function!("text_reverse", |v| Datum::text(v.chars().rev().collect::<String>())),
    ("repeat", repeat),
    function!("ascii", |v| Datum::Int4(v.chars().next().map_or(0, |c| c as i32))),
    ("chr", chr),
    ("to_bin32", |_, args| Ok(Datum::text(format!("{:b}", int4(&args[0])?)))),
    ("to_bin64", |_, args| Ok(Datum::text(format!("{:b}", int8(&args[0])?)))),
    ("to_oct32", |_, args| Ok(Datum::text(format!("{:o}", int4(&args[0])?)))),
    ("to_oct64", |_, args| Ok(Datum::text(format!("{:o}", int8(&args[0])?)))),
    ("bytea_reverse", |_, args| Ok(Datum::Bytes(bytes(&args[0])?.iter().rev().copied().collect()))),
    ("to_hex32", |_, args| Ok(Datum::text(format!("{:x}", int4(&args[0])?)))),
    ("to_hex64", |_, args| Ok(Datum::text(format!("{:x}", args::int8(&args[0])?)))),
    ("text_concat", |cx, args| concat(cx, args, 0, "")),
    ("text_concat_ws", concat_ws),
    ("text_starts_with", |_, args| Ok(Datum::Bool(text(&args[0])?.starts_with(text(&args[1])?)))),
];
