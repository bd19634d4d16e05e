//! Text input of dates and times: the readings of `reader` as values, and their errors.

use super::calendar::{self, MICROS_PER_DAY, MICROS_PER_SECOND};
use super::reader::{Fault, Meant, Reading, Wanted, ZoneField, now, read};
use super::{abbreviation, zone};
use crate::types::datum::TimeTz;
use crate::types::io::{Io, invalid_syntax};
use crate::{Result, SqlError, SqlState};

fn error(fault: Fault, text: &str, ty: &str) -> SqlError {
    let out_of_range = || {
        let message = format!("date/time field value out of range: \"{text}\"");
        SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, message)
    };
    match fault {
        Fault::Format => {
            SqlError::new(SqlState::INVALID_DATETIME_FORMAT, invalid_syntax(ty, text).message().to_owned())
        }
        Fault::Range => out_of_range(),
        Fault::Order => out_of_range().with_hint("Perhaps you need a different \"datestyle\" setting."),
        Fault::Displacement => SqlError::new(
            SqlState::INVALID_TIME_ZONE_DISPLACEMENT_VALUE,
            format!("time zone displacement out of range: \"{text}\""),
        ),
        Fault::Zone(name) => {
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("time zone \"{name}\" not recognized"))
        }
    }
}

fn timestamp_range(text: &str) -> SqlError {
    SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, format!("timestamp out of range: \"{text}\""))
}

/// Microseconds of the local time that a text names.
fn local(reading: &Reading, text: &str) -> Result<i64> {
    let days = reading.civil.days();
    let micros = days.checked_mul(MICROS_PER_DAY).and_then(|d| d.checked_add(reading.civil.time_micros()));
    // The day before the first one can be in range in UTC.
    micros
        .filter(|_| calendar::date_is_valid(days) || calendar::date_is_valid(days + 1))
        .ok_or_else(|| timestamp_range(text))
}

pub(crate) fn timestamp_in(io: &Io<'_>, text: &str) -> Result<i64> {
    let reading = read(io, text, Wanted::Date).map_err(|fault| error(fault, text, "timestamp"))?;
    let micros = match reading.meant {
        Meant::NegInfinity => return Ok(i64::MIN),
        Meant::Infinity => return Ok(i64::MAX),
        Meant::Epoch => -calendar::UNIX_EPOCH_MICROS,
        Meant::Fields => local(&reading, text)?,
    };
    if calendar::timestamp_is_valid(micros) { Ok(micros) } else { Err(timestamp_range(text)) }
}

pub(crate) fn timestamptz_in(io: &Io<'_>, text: &str) -> Result<i64> {
    let ty = "timestamp with time zone";
    let reading = read(io, text, Wanted::Date).map_err(|fault| error(fault, text, ty))?;
    let micros = match reading.meant {
        Meant::NegInfinity => return Ok(i64::MIN),
        Meant::Infinity => return Ok(i64::MAX),
        Meant::Epoch => -calendar::UNIX_EPOCH_MICROS,
        Meant::Fields => {
            let local = local(&reading, text)?;
            local - i64::from(offset_of(io, reading.zone.as_ref(), local)) * MICROS_PER_SECOND
        }
    };
    if calendar::timestamp_is_valid(micros) { Ok(micros) } else { Err(timestamp_range(text)) }
}

/// The offset of a local time in the zone that a text names, or else in the session's.
fn offset_of(io: &Io<'_>, zone: Option<&ZoneField>, local: i64) -> i32 {
    match zone {
        None => zone::offset_of_local(&io.fmt.time_zone, local),
        Some(ZoneField::Offset(east)) => *east,
        Some(ZoneField::Named(zone)) => zone::offset_of_local(zone, local),
        Some(ZoneField::Changing(zone, word)) => abbreviation::offset_of_local(zone, word, local),
    }
}

/// A date's range is wider than a timestamp's, so it does not pass through microseconds.
pub(crate) fn date_in(io: &Io<'_>, text: &str) -> Result<i32> {
    let reading = read(io, text, Wanted::Date).map_err(|fault| error(fault, text, "date"))?;
    let days = match reading.meant {
        Meant::NegInfinity => return Ok(i32::MIN),
        Meant::Infinity => return Ok(i32::MAX),
        Meant::Epoch => -calendar::UNIX_EPOCH_DAYS,
        Meant::Fields => reading.civil.days(),
    };
    if calendar::date_is_valid(days) {
        return Ok(days as i32);
    }
    Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, format!("date out of range: \"{text}\"")))
}

pub(crate) fn time_in(io: &Io<'_>, text: &str) -> Result<i64> {
    Ok(time_and_offset(io, text, "time")?.0)
}

pub(crate) fn timetz_in(io: &Io<'_>, text: &str) -> Result<TimeTz> {
    let (micros, east) = time_and_offset(io, text, "time with time zone")?;
    Ok(TimeTz { micros, zone: -east })
}

/// A time of day and its offset. A date only decides what a zone's offset is; without one, today does where the
/// text names no zone, or an abbreviation.
fn time_and_offset(io: &Io<'_>, text: &str, ty: &str) -> Result<(i64, i32)> {
    let reading = read(io, text, Wanted::Time).map_err(|fault| error(fault, text, ty))?;
    let micros = reading.civil.time_micros();
    let named = matches!(&reading.zone, Some(ZoneField::Named(zone)) if !zone::is_fixed(zone));
    let by_offset = matches!(reading.zone, Some(ZoneField::Offset(_)));
    if !by_offset && (reading.part_of_date || (named && !reading.has_date)) {
        return Err(error(Fault::Format, text, ty));
    }
    let today = || zone::to_local(&io.fmt.time_zone, now(io)).div_euclid(MICROS_PER_DAY);
    let days = if reading.has_date { reading.civil.days() } else { today() };
    let local = days.saturating_mul(MICROS_PER_DAY).saturating_add(micros);
    Ok((micros, offset_of(io, reading.zone.as_ref(), local)))
}
