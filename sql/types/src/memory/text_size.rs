//! How long the text of a value is, roughly, before it is printed.
//!
//! An array, a row or a range puts the text of each part in quotes, and escapes the quotes and backslashes in it with one more. So
//! their number doubles with each level, and the text of 31 nested rows takes gigabytes.

use crate::types::{Datum, RangeValue};
use crate::{Result, SqlError, SqlState, interrupt};

/// PostgreSQL's limit on the size of a value.
const MAX_BYTES: usize = 0x3fff_ffff;
/// What counts for the text of a value of fixed size.
const SCALAR_BYTES: usize = 20;

#[derive(Clone, Copy)]
struct TextSize {
    bytes: usize,
    /// How many of them are quotes or backslashes.
    escaped: usize,
}

#[inline]
pub(super) fn is_nested(value: &Datum) -> bool {
    matches!(value, Datum::Array(_) | Datum::Record(_) | Datum::Range(_))
}

/// Fails with 54000 for a nested value whose text exceeds PostgreSQL's limit.
pub(super) fn of(value: &Datum) -> Result<usize> {
    Ok(if is_nested(value) { measured(value)?.bytes } else { scalar_bytes(value) })
}

fn scalar_bytes(value: &Datum) -> usize {
    match value {
        Datum::Null => 0,
        Datum::Text(text) => text.len(),
        Datum::Enum(label) => label.text.len(),
        Datum::Bytes(bytes) => bytes.len(),
        Datum::Numeric(number) => 4 * (number.weight.max(0) as usize + 1) + usize::from(number.scale),
        _ => SCALAR_BYTES,
    }
}

fn measured(value: &Datum) -> Result<TextSize> {
    let escaped = match value {
        Datum::Array(array) => return of_parts(&mut array.items.iter()),
        Datum::Record(row) => return of_parts(&mut row.iter().map(|(_, field)| field)),
        Datum::Range(range) if let RangeValue::Span { lower, upper } = &**range => {
            return of_parts(&mut lower.value.iter().chain(&upper.value));
        }
        Datum::Text(text) => text.bytes().filter(|byte| matches!(byte, b'"' | b'\\')).count(),
        // `jsonb` and `hstore` have two quotes for each string, which takes at least five bytes.
        Datum::Bytes(bytes) => bytes.len() / 4,
        _ => 0,
    };
    Ok(TextSize { bytes: scalar_bytes(value), escaped })
}

fn of_parts(parts: &mut dyn Iterator<Item = &Datum>) -> Result<TextSize> {
    let mut all = TextSize { bytes: 2, escaped: 0 };
    for part in parts {
        let TextSize { bytes, escaped } = measured(part)?;
        interrupt::check(1 + bytes / 64)?;
        all.bytes += bytes + escaped + 3;
        all.escaped += 2 * escaped + 2;
        if all.bytes > MAX_BYTES {
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "out of memory")
                .with_detail("The text of a value cannot be larger than 1 GB."));
        }
    }
    Ok(all)
}
