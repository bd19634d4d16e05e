//! Rewrites a cell as the server's input for its column.

use crate::export::push_json_string;
use crate::read::Kind;
use crate::value::date::Epoch;
use crate::value::{self, date, number};
use crate::{DateOrder, Decimal, Error, Result};
use serde_json::value::RawValue;
use std::borrow::Cow;

/// An array of PostgreSQL has at most this many dimensions.
const MAX_DIMENSIONS: usize = 6;

/// Types of one class are read alike.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Integer,
    Number,
    Date,
    Timestamp,
    Timestamptz,
    Time,
    Boolean,
    Uuid,
    Json,
    Array,
    Bytes,
    /// The server gets the text as it is.
    Text,
}

impl Class {
    pub(super) fn is_number(self) -> bool {
        matches!(self, Class::Integer | Class::Number)
    }

    pub(super) fn is_date(self) -> bool {
        matches!(self, Class::Date | Class::Timestamp | Class::Timestamptz)
    }

    /// Returns whether no value of the class is spelled like a missing one.
    pub(super) fn is_scalar(self) -> bool {
        !matches!(self, Class::Json | Class::Array | Class::Bytes | Class::Text)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Conversion {
    pub(super) class: Class,
    pub(super) mark: Decimal,
    pub(super) order: DateOrder,
    /// A number in a column of dates is a spreadsheet's count of days.
    pub(super) reads_serials: bool,
    /// The file's schema gives the values this class, if that is `Bytes` or `Uuid`.
    pub(super) stored: Option<Class>,
}

impl Conversion {
    pub(super) fn new(class: Class) -> Conversion {
        Conversion { class, mark: Decimal::Point, order: DateOrder::Ymd, reads_serials: false, stored: None }
    }

    /// Returns whether the text is a scalar that needs no rewriting and no escapes, and cannot change an inferred type.
    #[inline]
    pub(super) fn is_plain(&self, text: &str) -> bool {
        let has_zone =
            || date::parse_iso(text).map(|moment| moment.time.is_some_and(|time| !time.zone.is_empty()));
        match self.class {
            Class::Integer => number::plain_scale(text) == Some(0),
            Class::Number => {
                number::plain_scale(text).is_some_and(|scale| scale == 0 || self.mark == Decimal::Point)
            }
            Class::Date => text.len() == 10 && has_zone().is_some(),
            Class::Timestamp => has_zone() == Some(false),
            Class::Timestamptz => has_zone() == Some(true),
            Class::Time => text.len() == 8 && date::parse_time(text).is_some_and(|time| time.zone.is_empty()),
            Class::Boolean => value::boolean(text).is_some(),
            Class::Uuid => value::is_uuid(text),
            Class::Json | Class::Array | Class::Bytes | Class::Text => false,
        }
    }

    /// Returns the server's input, or `None` for NULL.
    #[inline]
    pub(super) fn apply<'t>(&self, kind: Kind, text: &'t str, epoch: Epoch) -> Result<Option<Cow<'t, str>>> {
        let trimmed = text.trim_ascii();
        Ok(Some(match (self.class, kind) {
            (_, Kind::Null) => return Ok(None),
            (Class::Text, _) if self.stored == Some(Class::Bytes) => decode_bytes(text)?.into(),
            (Class::Bytes, _) if self.stored == Some(Class::Uuid) => {
                format!("\\x{}", text.replace('-', "")).into()
            }
            (Class::Text | Class::Bytes, _) => text.into(),
            (Class::Json, Kind::String) => {
                let mut json = String::new();
                push_json_string(text, &mut json);
                json.into()
            }
            (class, _) if trimmed.is_empty() || (class.is_scalar() && value::is_missing(trimmed)) => {
                return Ok(None);
            }
            (Class::Integer | Class::Number, _) => self.number(kind, trimmed)?.into(),
            (Class::Date | Class::Timestamp | Class::Timestamptz, _) => self.date(trimmed, epoch)?,
            (Class::Array, Kind::Json) => array_literal(text, MAX_DIMENSIONS)?.into(),
            (Class::Json | Class::Array, _) => text.into(),
            // Some programs write a UUID to Parquet as plain bytes.
            (Class::Uuid, _) => trimmed.trim_start_matches("\\x").into(),
            (Class::Time | Class::Boolean, _) => trimmed.into(),
        }))
    }

    fn number(&self, kind: Kind, text: &str) -> Result<String> {
        let mut reading = String::new();
        if let Some(special) = number::special(text) {
            reading.push_str(special);
        } else if number::parse(
            text,
            if kind == Kind::Literal { Decimal::Point } else { self.mark },
            &mut reading,
        )
        .is_none()
        {
            return Err(Error::input("not a number")
                .settled_by("decimal", "Check --decimal. If it means NULL, add it to --null."));
        }
        match self.class {
            Class::Integer => number::as_integer(&reading)
                .map(|whole| whole.to_string())
                .ok_or_else(|| Error::input("not an integer")),
            _ => Ok(reading),
        }
    }

    fn date<'t>(&self, text: &'t str, epoch: Epoch) -> Result<Cow<'t, str>> {
        if let Some(moment) = date::parse(text, self.order) {
            return Ok(moment.to_string().into());
        }
        if self.reads_serials
            && let Some(moment) =
                text.replace(',', ".").parse().ok().and_then(|days| date::format_serial(days, epoch))
        {
            return Ok(moment.into());
        }
        // The server would guess the order of any text that does not begin with its year.
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        if digits == "20250304".len()
            || (digits >= 4 && text[digits..].starts_with('-'))
            || number::special(text).is_some()
        {
            return Ok(text.into());
        }
        let hint =
            "Check --date-order. For a spreadsheet's serial numbers, name the column's type with --type.";
        Err(Error::input("not a date").settled_by("date_order", hint))
    }

    /// Appends the result of [`Conversion::apply`] to a document.
    pub(super) fn push_json(&self, text: &str, out: &mut String) -> Result<()> {
        match self.class {
            Class::Json => out.push_str(serde_json::from_str::<&RawValue>(text).map_err(Error::input)?.get()),
            Class::Boolean => {
                out.push_str(&value::boolean(text).ok_or_else(|| Error::input("not a boolean"))?.to_string())
            }
            class if class.is_number() && number::special(text).is_none() => out.push_str(text),
            _ => push_json_string(text, out),
        }
        Ok(())
    }
}

/// Impala and old versions of Hive write their strings to Parquet as plain bytes.
fn decode_bytes(text: &str) -> Result<String> {
    let bytes = text.strip_prefix("\\x").and_then(value::from_hex);
    bytes
        .and_then(|bytes| String::from_utf8(bytes).ok())
        .ok_or_else(|| Error::input("the bytes are not UTF-8 text: load them as bytea"))
}

fn array_literal(json: &str, dimensions: usize) -> Result<String> {
    let quote = |text: &str| format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""));
    let items = serde_json::from_str::<Vec<&RawValue>>(json).map_err(|_| Error::input("not an array"))?;
    let items = items.iter().map(|item| match item.get() {
        "null" => Ok("NULL".to_owned()),
        inner if inner.starts_with('[') && dimensions > 1 => array_literal(inner, dimensions - 1),
        text if text.starts_with('"') => {
            Ok(quote(&serde_json::from_str::<String>(text).map_err(Error::input)?))
        }
        other => Ok(quote(other)),
    });
    Ok(format!("{{{}}}", items.collect::<Result<Vec<_>>>()?.join(",")))
}
