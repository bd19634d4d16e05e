//! The values that JSON lacks. Each is an object with one member, in exactly one spelling:
//!
//! | type | object |
//! |---|---|
//! | date | `{"$date": "2024-02-29T12:00:00.000000Z"}` |
//! | bytes | `{"$bytes": "00ff"}` |
//! | UUID | `{"$uuid": "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}` |
//!
//! The texts sort as their values do, so an index stores them with the `key` of any other object. An object in another spelling
//! is an ordinary one.

use crate::args::invalid;
use jiff::SignedDuration;
use jiff::civil::DateTime;
use sql_types::Result;
use sql_types::types::Numeric;
use sql_types::types::json::Json;
use sql_types::types::jsonb::Value;

const EPOCH: DateTime = DateTime::constant(2000, 1, 1, 0, 0, 0, 0);

/// What `$type` tells apart. A comparison in a filter matches only values of its operand's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Null,
    Number,
    String,
    Object,
    Array,
    Bool,
    Binary,
    Date,
}

impl Type {
    pub(super) fn of(value: Value<'_>) -> Type {
        match value {
            Value::Null => Type::Null,
            Value::Number(_) => Type::Number,
            Value::String(_) => Type::String,
            Value::Array(_) => Type::Array,
            Value::Bool(_) => Type::Bool,
            Value::Object(object) if object.len() == 1 => match object.iter().next() {
                Some((key, Value::String(text))) => Type::of_member(key, text),
                _ => Type::Object,
            },
            Value::Object(_) => Type::Object,
        }
    }

    fn of_member(key: &[u8], text: &[u8]) -> Type {
        match key {
            b"$date" if fits(text, b"9999-99-99T99:99:99.999999Z") => Type::Date,
            b"$uuid" if is_uuid(text) => Type::Binary,
            b"$bytes" if text.len() & 1 == 0 && text.iter().all(is_hex) => Type::Binary,
            _ => Type::Object,
        }
    }
}

/// Whether a value has fields.
pub(super) fn is_object(value: Value<'_>) -> bool {
    Type::of(value) == Type::Object
}

/// Whether these members spell a date, bytes or a UUID.
pub(super) fn is_scalar(members: &[(String, Json)]) -> bool {
    matches!(members, [(key, Json::String(text))] if Type::of_member(key.as_bytes(), text.as_bytes()) != Type::Object)
}

pub(super) fn is_uuid(text: &[u8]) -> bool {
    fits(text, b"ffffffff-ffff-ffff-ffff-ffffffffffff")
}

fn is_hex(byte: &u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'a'..=b'f')
}

/// In the picture, `9` stands for a decimal digit and `f` for a hexadecimal one.
fn fits(text: &[u8], picture: &[u8]) -> bool {
    text.len() == picture.len()
        && text.iter().zip(picture).all(|(byte, wanted)| match wanted {
            b'9' => byte.is_ascii_digit(),
            b'f' => is_hex(byte),
            _ => byte == wanted,
        })
}

/// The date at a `timestamptz`, which counts microseconds since 2000.
pub(super) fn date(micros: i64) -> Result<Json> {
    let time = EPOCH.checked_add(SignedDuration::from_micros(micros)).ok().filter(|time| time.year() > 0);
    let time = time.ok_or_else(|| invalid("a date must lie in the years 1 to 9999"))?;
    Ok(Json::Object(vec![("$date".to_owned(), Json::String(format!("{time:.6}Z")))]))
}

/// The time in UTC, if the value is a date.
pub(super) fn time_of(value: &Json) -> Option<DateTime> {
    let Json::Object(members) = value else { return None };
    match &members[..] {
        [(_, Json::String(text))] if is_scalar(members) => text.strip_suffix('Z')?.parse().ok(),
        _ => None,
    }
}

/// The inverse of `date`.
pub(super) fn micros_of(value: &Json) -> Option<i64> {
    i64::try_from(time_of(value)?.duration_since(EPOCH).as_micros()).ok()
}

/// Rounds a fraction to the shortest digits of the nearest double. An integer stays exact.
pub(super) fn to_double(number: &Numeric) -> Result<Numeric> {
    match number.to_f64().filter(|_| number.trunc(0).compare(number).is_ne()) {
        Some(double) => Numeric::parse(&double.to_string()),
        None => Ok(number.clone()),
    }
}

pub(super) fn is_double(number: &Numeric) -> bool {
    to_double(number).is_ok_and(|double| double.compare(number).is_eq())
}

/// Unlike `is_double`, this is false for an integer that has more digits than a double.
pub(super) fn fits_double(number: &Numeric) -> bool {
    let nearest = number.to_f64().and_then(|double| Numeric::parse(&double.to_string()).ok());
    nearest.is_some_and(|nearest| nearest.compare(number).is_eq())
}
