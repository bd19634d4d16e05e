//! The text of a decoded value. Lists, structs and maps become JSON.

use super::column::Shape;
use super::unreadable;
use crate::export::push_json_string;
use crate::read::record::{Kind, MAX_ROW_BYTES, too_long};
use crate::value::{date, number};
use crate::{Error, Result};
use arrow::array::{Array, AsArray};
use arrow::datatypes::{self as types, DataType, TimeUnit};
use arrow::util::display::array_value_to_string;
use serde_json::value::RawValue;

/// The Gregorian calendar begins on this day since 1970, which is 1582-10-15.
const REFORM_DAY: i64 = -141_427;

pub(super) fn cell(array: &dyn Array, row: usize, shape: &Shape) -> Result<(Kind, String)> {
    let shown = || array_value_to_string(array, row).map_err(unreadable);
    let text = match (array.data_type(), shape) {
        (data_type, _) if array.is_null(row) || data_type.is_null() => {
            return Ok((Kind::Null, String::new()));
        }
        (_, Shape::Padded(min_scale)) => return Ok((Kind::Literal, unpadded(shown()?, *min_scale))),
        (data_type, _) if data_type.is_numeric() || *data_type == DataType::Boolean => {
            return Ok((Kind::Literal, shown()?));
        }
        (_, Shape::Nested(_)) => {
            let mut json = String::new();
            push_json(array, row, shape, &mut json)?;
            return Ok((Kind::Json, json));
        }
        (DataType::FixedSizeBinary(16), Shape::Uuid) => {
            let mut digits = shown()?;
            [8, 13, 18, 23].into_iter().for_each(|at| digits.insert(at, '-'));
            digits
        }
        (DataType::BinaryView, Shape::Enum) => {
            str::from_utf8(array.as_binary_view().value(row)).map_err(unreadable)?.to_owned()
        }
        (DataType::BinaryView | DataType::FixedSizeBinary(_), _) => format!("\\x{}", shown()?),
        (DataType::Date32, _) => {
            let days = array.as_primitive::<types::Date32Type>().value(row);
            check_calendar(days.into(), shape)?;
            date::format_date(days)
        }
        (DataType::Time64(TimeUnit::Microsecond), _) => {
            date::format_time(array.as_primitive::<types::Time64MicrosecondType>().value(row))
        }
        (DataType::Duration(unit), _) => date::format_time(micros(array, row, *unit)),
        (DataType::Timestamp(unit, zone), _) => {
            let micros = micros(array, row, *unit);
            check_calendar(micros.div_euclid(date::DAY_MICROS), shape)?;
            date::format_timestamp(micros, if zone.is_some() { "+00" } else { "" })
        }
        _ => shown()?,
    };
    Ok((Kind::String, if matches!(shape, Shape::UtcTime) { text + "+00" } else { text }))
}

fn unpadded(mut number: String, min_scale: usize) -> String {
    if let Some((whole, decimals)) = number.split_once('.') {
        let scale = decimals.trim_end_matches('0').len().max(min_scale).min(decimals.len());
        number.truncate(whole.len() + usize::from(scale > 0) + scale);
    }
    number
}

fn check_calendar(day: i64, shape: &Shape) -> Result<()> {
    if day >= REFORM_DAY || !matches!(shape, Shape::Julian) {
        return Ok(());
    }
    let mut error =
        Error::input("the date is before 1582-10-15, and Spark has written it in the Julian calendar");
    error.hint =
        Some("Write the file again with Spark 3.1 or later, and with the rebase mode CORRECTED.".to_owned());
    Err(error)
}

/// The array holds timestamps or durations, which have 64 bits in every unit.
fn micros(array: &dyn Array, row: usize, unit: TimeUnit) -> i64 {
    let count = array.to_data().buffer::<i64>(0)[row];
    match unit {
        TimeUnit::Second => count.saturating_mul(1_000_000),
        TimeUnit::Millisecond => count.saturating_mul(1000),
        // The extreme values stand for the infinities in every unit.
        TimeUnit::Nanosecond if count.saturating_abs() < i64::MAX => {
            count.saturating_add(500).div_euclid(1000)
        }
        TimeUnit::Microsecond | TimeUnit::Nanosecond => count,
    }
}

fn push_json(array: &dyn Array, row: usize, shape: &Shape, out: &mut String) -> Result<()> {
    if out.len() > MAX_ROW_BYTES {
        return Err(too_long(0));
    }
    let member = |at: usize, key: &str, out: &mut String| {
        out.extend((at > 0).then_some(','));
        push_json_string(key, out);
        out.push(':');
    };
    match array.data_type() {
        _ if array.is_null(row) => out.push_str("null"),
        DataType::List(_) => {
            let items = array.as_list::<i32>().value(row);
            // A document stays a string here, or a column of `jsonb[]` would take its arrays for dimensions.
            let shape = match part(shape, 0) {
                Shape::Json => &Shape::Plain,
                other => other,
            };
            out.push('[');
            for at in 0..items.len() {
                out.extend((at > 0).then_some(','));
                push_json(&items, at, shape, out)?;
            }
            out.push(']');
        }
        DataType::Struct(fields) => {
            out.push('{');
            for (at, (field, values)) in fields.iter().zip(array.as_struct().columns()).enumerate() {
                member(at, field.name(), out);
                push_json(values, row, part(shape, at), out)?;
            }
            out.push('}');
        }
        DataType::Map(..) => {
            let (entries, entry) = (array.as_map().value(row), part(shape, 0));
            out.push('{');
            for at in 0..entries.len() {
                member(at, &cell(entries.column(0), at, part(entry, 0))?.1, out);
                push_json(entries.column(1), at, part(entry, 1), out)?;
            }
            out.push('}');
        }
        _ => match cell(array, row, shape)? {
            (Kind::Null, _) => out.push_str("null"),
            (Kind::Literal, text) if number::special(&text).is_none() => out.push_str(&text),
            (_, text) if matches!(shape, Shape::Json) => {
                out.push_str(serde_json::from_str::<&RawValue>(&text).map_err(unreadable)?.get())
            }
            (_, text) => push_json_string(&text, out),
        },
    }
    Ok(())
}

fn part(shape: &Shape, at: usize) -> &Shape {
    match shape {
        Shape::Nested(parts) => parts.get(at).unwrap_or(&Shape::Plain),
        _ => &Shape::Plain,
    }
}
