//! Ranges `[1,5)` and multiranges `{[1,3),[5,7)}`.
//!
//! Binary format of a range: a byte of flags (1 empty, 2 and 4 the lower and upper end belong to it, 8 and 16 there is no lower
//! or upper end), then each end that is there as length and binary value. A multirange: the number of ranges, then each as
//! length and binary format.
//!
//! The discrete ranges (int4range, int8range, daterange) are stored as `[a,b)`, so that equal sets of values are equal.

use super::array::send_item;
use super::family::TypeFamily;
use super::io::{Io, is_space};
use super::{ArrayValue, Bound, Datum, RangeValue, TypeRef, compare};
use crate::registry::{RangeRow, Registry};
use crate::{Oid, Result, SqlError, SqlState, interrupt};
use std::cmp::Ordering;
use std::sync::Arc;

const EMPTY: u8 = 1;
const LOWER_INCLUSIVE: u8 = 2;
const UPPER_INCLUSIVE: u8 = 4;
const NO_LOWER: u8 = 8;
const NO_UPPER: u8 = 16;

/// int4range, numrange, tsrange, tstzrange, daterange, int8range, then their multiranges.
pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[
        Oid::INT4RANGE,
        Oid::NUMRANGE,
        Oid(3908),
        Oid(3910),
        Oid::DATERANGE,
        Oid::INT8RANGE,
        Oid(4451),
        Oid(4532),
        Oid(4533),
        Oid(4534),
        Oid(4535),
        Oid(4536),
    ],
    input: |io, ty, text| {
        if is_multirange(ty) { multirange_in(io, ty, text) } else { range_in(io, ty, text) }
    },
    output: |io, ty, value, out| match value {
        Datum::Array(ranges) => multirange_out(io, ranges, out),
        Datum::Range(range) => range_out(io, ty, range, out),
        _ => {}
    },
    recv: |io, ty, bytes| {
        if is_multirange(ty) { multirange_recv(io, ty, bytes) } else { range_recv(io, ty, bytes) }
    },
    send: |io, ty, value, out| match value {
        Datum::Array(ranges) => {
            out.extend_from_slice(&(ranges.items.len() as i32).to_be_bytes());
            ranges.items.iter().for_each(|range| send_item(io, ranges.element, range, out));
        }
        Datum::Range(range) => range_send(io, ty, range, out),
        _ => {}
    },
};

/// Whether the type is a multirange. It compares OIDs, because it runs for every printed array.
pub fn is_multirange(ty: Oid) -> bool {
    matches!(ty.0, 4451 | 4532..=4536) || RangeRow::of_user(ty).is_some_and(|row| row.multirange == ty)
}

/// The element type of a range or multirange type.
pub fn element(ty: Oid) -> Oid {
    Registry::get().range(ty).map_or(Oid::UNKNOWN, |row| row.element)
}

fn wrong(message: &str) -> SqlError {
    SqlError::new(SqlState::DATA_EXCEPTION, message)
}

/// Which end of a range a bound is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Lower,
    Upper,
}

/// The order of two ends as places on the line of elements.
pub fn compare_bounds(ty: Oid, (a, a_side): (&Bound, Side), (b, b_side): (&Bound, Side)) -> Ordering {
    let open = |side| if side == Side::Lower { Ordering::Less } else { Ordering::Greater };
    match (&a.value, &b.value) {
        (None, None) if a_side == b_side => Ordering::Equal,
        (None, _) => open(a_side),
        (_, None) => open(b_side).reverse(),
        (Some(x), Some(y)) => compare(ty, x, y).then_with(|| {
            // An end that does not belong to its range lies just inside it.
            let inside = |bound: &Bound, side| match (bound.inclusive, side) {
                (true, _) => 0,
                (false, Side::Lower) => 1,
                (false, Side::Upper) => -1,
            };
            inside(a, a_side).cmp(&inside(b, b_side))
        }),
    }
}

/// btree order: the empty range first, then by lower and upper end.
pub fn compare_ranges(ty: Oid, a: &RangeValue, b: &RangeValue) -> Ordering {
    match (a, b) {
        (RangeValue::Empty, RangeValue::Empty) => Ordering::Equal,
        (RangeValue::Empty, _) => Ordering::Less,
        (_, RangeValue::Empty) => Ordering::Greater,
        (RangeValue::Span { lower: al, upper: au }, RangeValue::Span { lower: bl, upper: bu }) => {
            compare_bounds(ty, (al, Side::Lower), (bl, Side::Lower))
                .then_with(|| compare_bounds(ty, (au, Side::Upper), (bu, Side::Upper)))
        }
    }
}

/// A range of a type from its ends: checked, canonical, empty where nothing lies between them.
pub fn make(ty: Oid, lower: Bound, upper: Bound) -> Result<RangeValue> {
    let element = element(ty);
    let (lower, upper) = (closed_with_value(lower), closed_with_value(upper));
    if is_empty(element, &lower, &upper)? {
        return Ok(RangeValue::Empty);
    }
    let (lower, upper) = if ty < Oid::FIRST_USER { canonical(lower, upper)? } else { (lower, upper) };
    if is_empty(element, &lower, &upper)? {
        Ok(RangeValue::Empty)
    } else {
        Ok(RangeValue::Span { lower, upper })
    }
}

/// An end without a value never belongs to the range.
fn closed_with_value(bound: Bound) -> Bound {
    Bound { inclusive: bound.inclusive && bound.value.is_some(), ..bound }
}

/// Whether nothing lies between two ends; 22000 when they are the wrong way round.
fn is_empty(element: Oid, lower: &Bound, upper: &Bound) -> Result<bool> {
    let (Some(low), Some(high)) = (&lower.value, &upper.value) else { return Ok(false) };
    match compare(element, low, high) {
        Ordering::Greater => Err(wrong("range lower bound must be less than or equal to range upper bound")),
        Ordering::Equal => Ok(!(lower.inclusive && upper.inclusive)),
        Ordering::Less => Ok(false),
    }
}

/// `[a,b)` for elements that have a next one; others stay.
fn canonical(lower: Bound, upper: Bound) -> Result<(Bound, Bound)> {
    let lower = if lower.inclusive {
        lower
    } else {
        successor(&lower)?.map(|next| Bound { value: Some(next), inclusive: true }).unwrap_or(lower)
    };
    let upper = if upper.inclusive {
        successor(&upper)?.map(|next| Bound { value: Some(next), inclusive: false }).unwrap_or(upper)
    } else {
        upper
    };
    Ok((lower, upper))
}

/// The element after an end's, for integers and finite dates.
fn successor(bound: &Bound) -> Result<Option<Datum>> {
    let range =
        |what: &str| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{what} out of range"));
    Ok(match &bound.value {
        Some(Datum::Int4(v)) => Some(Datum::Int4(v.checked_add(1).ok_or_else(|| range("integer"))?)),
        Some(Datum::Int8(v)) => Some(Datum::Int8(v.checked_add(1).ok_or_else(|| range("bigint"))?)),
        Some(Datum::Date(i32::MIN | i32::MAX)) => None,
        Some(Datum::Date(v)) if super::datetime::calendar::date_is_valid(i64::from(*v) + 1) => {
            Some(Datum::Date(v + 1))
        }
        Some(Datum::Date(_)) => {
            return Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "date out of range"));
        }
        _ => None,
    })
}

/// A multirange of ranges in any order: sorted, empty ones left out, those that touch joined.
pub fn normalize(ty: Oid, ranges: Vec<RangeValue>) -> Datum {
    let row = Registry::get().range(ty);
    let (range, element) = row.map_or((Oid::UNKNOWN, Oid::UNKNOWN), |row| (row.range, row.element));
    let mut sorted: Vec<RangeValue> =
        ranges.into_iter().filter(|r| !matches!(r, RangeValue::Empty)).collect();
    sorted.sort_by(|a, b| compare_ranges(element, a, b));
    let mut joined: Vec<RangeValue> = Vec::with_capacity(sorted.len());
    for next in sorted {
        match (joined.last_mut(), &next) {
            (Some(RangeValue::Span { upper, .. }), RangeValue::Span { lower: from, upper: to })
                if touches(element, upper, from) =>
            {
                if compare_bounds(element, (to, Side::Upper), (upper, Side::Upper)).is_gt() {
                    *upper = to.clone();
                }
            }
            _ => joined.push(next),
        }
    }
    let items = joined.into_iter().map(|range| Datum::Range(Arc::new(range))).collect();
    Datum::Array(Arc::new(ArrayValue::of(range, items)))
}

/// Whether a range that ends at `upper` and one that begins at `lower` leave nothing out between them.
pub fn touches(element: Oid, upper: &Bound, lower: &Bound) -> bool {
    match (&upper.value, &lower.value) {
        (Some(a), Some(b)) => match compare(element, a, b) {
            Ordering::Greater => true,
            Ordering::Equal => upper.inclusive || lower.inclusive,
            Ordering::Less => false,
        },
        _ => true,
    }
}

fn malformed(kind: &str, text: &str, detail: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("malformed {kind} literal: \"{text}\""))
        .with_detail(detail)
}

fn range_in(io: &Io<'_>, ty: Oid, text: &str) -> Result<Datum> {
    let wrong = |detail| malformed("range", text, detail);
    let trimmed = text.trim_start_matches(is_space);
    if trimmed.get(..5).is_some_and(|word| word.eq_ignore_ascii_case("empty")) {
        return match trimmed[5..].trim_matches(is_space) {
            "" => Ok(Datum::Range(Arc::new(RangeValue::Empty))),
            _ => Err(wrong("Junk after \"empty\" key word.")),
        };
    }
    let lower_inclusive = trimmed.starts_with('[');
    let rest =
        trimmed.strip_prefix(['[', '(']).ok_or_else(|| wrong("Missing left parenthesis or bracket."))?;
    let (lower, rest) = bound_text(rest).ok_or_else(|| wrong("Unexpected end of input."))?;
    let rest = rest.strip_prefix(',').ok_or_else(|| wrong("Missing comma after lower bound."))?;
    let (upper, rest) = bound_text(rest).ok_or_else(|| wrong("Unexpected end of input."))?;
    let upper_inclusive = rest.starts_with(']');
    let rest = rest.strip_prefix([']', ')']).ok_or_else(|| wrong("Too many commas."))?;
    if !rest.trim_matches(is_space).is_empty() {
        return Err(wrong("Junk after right parenthesis or bracket."));
    }
    let element = TypeRef::of(element(ty));
    let read = |text: Option<String>| text.map(|text| io.input(element, &text)).transpose();
    let lower = Bound { value: read(lower)?, inclusive: lower_inclusive };
    let upper = Bound { value: read(upper)?, inclusive: upper_inclusive };
    Ok(Datum::Range(Arc::new(make(ty, lower, upper)?)))
}

/// One end's text without its quotes, and what follows; an end with nothing at all is open. `None`: the text ended.
fn bound_text(text: &str) -> Option<(Option<String>, &str)> {
    let (mut out, mut quoted, mut any) = (String::new(), false, false);
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        match c {
            ',' | ')' | ']' if !quoted => return Some((any.then_some(out), &text[at..])),
            '\\' => out.push(chars.next()?.1),
            '"' if quoted && chars.peek().is_some_and(|(_, c)| *c == '"') => {
                chars.next();
                out.push('"');
            }
            '"' => quoted = !quoted,
            c => out.push(c),
        }
        any = true;
    }
    None
}

fn range_out(io: &Io<'_>, ty: Oid, range: &RangeValue, out: &mut Vec<u8>) {
    let RangeValue::Span { lower, upper } = range else { return out.extend_from_slice(b"empty") };
    let element = element(ty);
    out.push(if lower.inclusive { b'[' } else { b'(' });
    bound_out(io, element, lower, out);
    out.push(b',');
    bound_out(io, element, upper, out);
    out.push(if upper.inclusive { b']' } else { b')' });
}

fn bound_out(io: &Io<'_>, element: Oid, bound: &Bound, out: &mut Vec<u8>) {
    let Some(text) = bound.value.as_ref().and_then(|value| io.to_text(element, value)) else { return };
    let special = |c: char| matches!(c, '"' | '\\' | '(' | ')' | '[' | ']' | ',') || is_space(c);
    if !text.is_empty() && !text.contains(special) {
        return out.extend_from_slice(text.as_bytes());
    }
    out.push(b'"');
    for byte in text.bytes() {
        if matches!(byte, b'"' | b'\\') {
            out.push(byte);
        }
        out.push(byte);
    }
    out.push(b'"');
}

fn range_send(io: &Io<'_>, ty: Oid, range: &RangeValue, out: &mut Vec<u8>) {
    let RangeValue::Span { lower, upper } = range else { return out.push(EMPTY) };
    let flag = |set: bool, flag: u8| if set { flag } else { 0 };
    out.push(
        flag(lower.inclusive, LOWER_INCLUSIVE)
            | flag(upper.inclusive, UPPER_INCLUSIVE)
            | flag(lower.value.is_none(), NO_LOWER)
            | flag(upper.value.is_none(), NO_UPPER),
    );
    let element = element(ty);
    [lower, upper]
        .into_iter()
        .filter_map(|bound| bound.value.as_ref())
        .for_each(|v| send_item(io, element, v, out));
}

/// Length and bytes, from the front of a message.
fn item<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8]> {
    let short = || SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message");
    let (length, rest) = bytes.split_first_chunk::<4>().ok_or_else(short)?;
    let length = usize::try_from(i32::from_be_bytes(*length)).map_err(|_| short())?;
    let (value, rest) = rest.split_at_checked(length).ok_or_else(short)?;
    *bytes = rest;
    Ok(value)
}

fn range_recv(io: &Io<'_>, ty: Oid, bytes: &[u8]) -> Result<Datum> {
    let Some((flags, mut rest)) = bytes.split_first() else {
        return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "no data left in message"));
    };
    if flags & EMPTY != 0 {
        return Ok(Datum::Range(Arc::new(RangeValue::Empty)));
    }
    let element = TypeRef::of(element(ty));
    let mut end = |missing: u8, inclusive: u8| -> Result<Bound> {
        let value = if flags & missing != 0 { None } else { Some(io.recv(element, item(&mut rest)?)?) };
        Ok(Bound { value, inclusive: flags & inclusive != 0 })
    };
    let (lower, upper) = (end(NO_LOWER, LOWER_INCLUSIVE)?, end(NO_UPPER, UPPER_INCLUSIVE)?);
    Ok(Datum::Range(Arc::new(make(ty, lower, upper)?)))
}

fn multirange_in(io: &Io<'_>, ty: Oid, text: &str) -> Result<Datum> {
    let wrong = |detail| malformed("multirange", text, detail);
    let range = Registry::get().range(ty).map_or(Oid::UNKNOWN, |row| row.range);
    let mut rest =
        text.trim_start_matches(is_space).strip_prefix('{').ok_or_else(|| wrong("Missing left brace."))?;
    let mut ranges = Vec::new();
    rest = rest.trim_start_matches(is_space);
    if let Some(after) = rest.strip_prefix('}') {
        rest = after;
    } else {
        loop {
            rest = rest.trim_start_matches(is_space);
            let length = match rest.chars().next() {
                Some('[' | '(') => range_length(rest).ok_or_else(|| wrong("Unexpected end of input."))?,
                Some(_) if rest.get(..5).is_some_and(|word| word.eq_ignore_ascii_case("empty")) => 5,
                None => return Err(wrong("Unexpected end of input.")),
                Some(_) => return Err(wrong("Expected range start.")),
            };
            interrupt::check(length)?;
            if let Datum::Range(value) = range_in(io, range, &rest[..length])? {
                ranges.push((*value).clone());
            }
            rest = rest[length..].trim_start_matches(is_space);
            match rest.chars().next() {
                Some(',') => rest = &rest[1..],
                Some('}') => {
                    rest = &rest[1..];
                    break;
                }
                None => return Err(wrong("Unexpected end of input.")),
                Some(_) => return Err(wrong("Expected comma or end of multirange.")),
            }
        }
    }
    if !rest.trim_matches(is_space).is_empty() {
        return Err(wrong("Junk after closing right brace."));
    }
    Ok(normalize(ty, ranges))
}

/// Bytes of the range at the start of a text: up to a closing bracket outside quotes.
fn range_length(text: &str) -> Option<usize> {
    let (mut quoted, mut escaped) = (false, false);
    for (at, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => quoted = !quoted,
            ')' | ']' if !quoted => return Some(at + 1),
            _ => {}
        }
    }
    None
}

fn multirange_out(io: &Io<'_>, ranges: &ArrayValue, out: &mut Vec<u8>) {
    out.push(b'{');
    for (at, range) in ranges.items.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        io.output(ranges.element, range, out);
    }
    out.push(b'}');
}

fn multirange_recv(io: &Io<'_>, ty: Oid, bytes: &[u8]) -> Result<Datum> {
    let short = || SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message");
    let (count, mut rest) = bytes.split_first_chunk::<4>().ok_or_else(short)?;
    let range = Registry::get().range(ty).map_or(Oid::UNKNOWN, |row| row.range);
    let mut ranges = Vec::new();
    for _ in 0..u32::from_be_bytes(*count) {
        if let Datum::Range(value) = range_recv(io, range, item(&mut rest)?)? {
            ranges.push((*value).clone());
        }
    }
    Ok(normalize(ty, ranges))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(ty: Oid, text: &str) -> String {
        let fmt = Default::default();
        let io = Io::new(&fmt);
        match io.input(TypeRef::of(ty), text) {
            Ok(value) => {
                let mut sent = Vec::new();
                io.send(ty, &value, &mut sent);
                let back = io.recv(TypeRef::of(ty), &sent).unwrap();
                assert_eq!(io.to_text(ty, &back), io.to_text(ty, &value));
                io.to_text(ty, &value).unwrap()
            }
            Err(error) => error.fields().detail.clone().unwrap_or_else(|| error.message().to_owned()),
        }
    }

    #[test]
    fn reads_and_prints_as_postgres() {
        for (ty, text, expected) in [
            (Oid::INT4RANGE, "[1,5]", "[1,6)"),
            (Oid::INT4RANGE, "(1,2)", "empty"),
            (Oid::INT4RANGE, " (, 3 ) ", "(,3)"),
            (Oid::NUMRANGE, "(1.5,2]", "(1.5,2]"),
            (Oid::DATERANGE, "[2024-02-28,2024-02-29]", "[2024-02-28,2024-03-01)"),
            (Oid(3908), "[2024-01-01 10:00,)", "[\"2024-01-01 10:00:00\",)"),
            (Oid::INT4RANGE, "[5,1]", "range lower bound must be less than or equal to range upper bound"),
            (Oid::INT4RANGE, "1,2", "Missing left parenthesis or bracket."),
            (Oid::INT4RANGE, "[1,2,3]", "Too many commas."),
            (Oid(4451), "{[5,7),[1,3],(,0)}", "{(,0),[1,4),[5,7)}"),
            (Oid(4451), "{[1,3),[3,5), empty}", "{[1,5)}"),
            (Oid(4451), "{1}", "Expected range start."),
        ] {
            assert_eq!(shown(ty, text), expected, "{text}");
        }
    }
}
