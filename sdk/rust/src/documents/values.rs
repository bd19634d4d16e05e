//! The server's spellings of dates, bytes and UUIDs, and of an `_id` as the primary key of its row.

use crate::BoxError;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::collections::BTreeMap;
use std::fmt;
use std::time::SystemTime;

/// A date, which is stored in microseconds. The types of chrono, time and jiff convert from and to a `SystemTime`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date(pub SystemTime);

/// Bytes. A bare `Vec<u8>` is stored as an array of numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(pub Vec<u8>);

/// A UUID, with the bytes of the crate uuid's `into_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Uuid(pub [u8; 16]);

/// The [`Document::id`](super::Document::id) of the document that has this integer as its `_id`.
pub fn int_id(id: i64) -> String {
    format!("\u{1}{:020}", i128::from(id) + 10_i128.pow(19))
}

impl Uuid {
    /// The [`Document::id`](super::Document::id) of the document that has this UUID as its `_id`.
    pub fn id(self) -> String {
        format!("{}{self}", char::MAX)
    }
}

/// The same for the JSON of any `_id`.
pub(super) fn id_of(json: &str) -> Result<String, BoxError> {
    Ok(match json.as_bytes() {
        [b'"', ..] => serde_json::from_str(json)?,
        [b'{', ..] => serde_json::from_str::<Uuid>(json)?.id(),
        _ => int_id(json.split('.').next().unwrap_or(json).parse()?),
    })
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&[0..4, 4..6, 6..8, 8..10, 10..16].map(|part| to_hex(&self.0[part])).join("-"))
    }
}

impl Serialize for Date {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = Timestamp::try_from(self.0).ok().map(|time| format!("{time:.6}"));
        match text.filter(|text| text.as_str() >= "0001") {
            Some(text) => serializer.collect_map([("$date", text)]),
            None => Err(ser::Error::custom("a date must lie in the years 1 to 9999")),
        }
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([("$bytes", to_hex(&self.0))])
    }
}

impl Serialize for Uuid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([("$uuid", self.to_string())])
    }
}

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Date, D::Error> {
        only_member(deserializer, "$date", |text| {
            Some(Date(text.parse::<Timestamp>().ok()?.try_into().ok()?))
        })
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        only_member(deserializer, "$bytes", |text| from_hex(text).map(Bytes))
    }
}

impl<'de> Deserialize<'de> for Uuid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Uuid, D::Error> {
        only_member(deserializer, "$uuid", |text| from_hex(&text.replace('-', ""))?.try_into().ok().map(Uuid))
    }
}

fn only_member<'de, D: Deserializer<'de>, T>(
    deserializer: D,
    key: &str,
    read: fn(&str) -> Option<T>,
) -> Result<T, D::Error> {
    let members = BTreeMap::<String, String>::deserialize(deserializer)?;
    let value = members.get(key).filter(|_| members.len() == 1).and_then(|text| read(text));
    value.ok_or_else(|| de::Error::custom(format!("expected an object with only a valid {key}")))
}

fn to_hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok()).collect()
}
