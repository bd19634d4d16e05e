//! Dates and times from numbers: `make_…`, `to_timestamp(seconds)`.

use super::{midnight, out_of_range};
use crate::args::{self, int4, invalid, text};
use crate::{KernelContext, Table};
use sql_types::types::datetime::{MICROS_PER_SECOND, calendar, zone};
use sql_types::types::float::format_general;
use sql_types::types::{Datum, Interval};
use sql_types::{Result, SqlError, SqlState};

/// `to_timestamp(seconds)`.
fn float8_timestamptz(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let seconds = args::float8(&args[0])?;
    let range = || {
        SqlError::new(
            SqlState::DATETIME_FIELD_OVERFLOW,
            format!("timestamp out of range: \"{}\"", format_general(seconds, 6)),
        )
    };
    if seconds.is_nan() {
        return Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "timestamp cannot be NaN"));
    }
    if seconds.is_infinite() {
        return Ok(Datum::Timestamp(if seconds > 0.0 { i64::MAX } else { i64::MIN }));
    }
    let micros = ((seconds - calendar::UNIX_EPOCH_DAYS as f64 * 86_400.0) * 1e6).round_ties_even();
    if micros.abs() >= 9.2e18 || !calendar::timestamp_is_valid(micros as i64) {
        return Err(range());
    }
    Ok(Datum::Timestamp(micros as i64))
}

fn date_from(args: &[Datum]) -> Result<Datum> {
    let (year, month, day) = (int4(&args[0])?, int4(&args[1])?, int4(&args[2])?);
    // A negative year is BC; there is no year 0.
    let full = if year < 0 { i64::from(year) + 1 } else { i64::from(year) };
    let wrong = || {
        SqlError::new(
            SqlState::DATETIME_FIELD_OVERFLOW,
            format!("date field value out of range: {full}-{month:02}-{day:02}"),
        )
    };
    if year == 0 {
        return Err(wrong());
    }
    let (month, day) = (i64::from(month), i64::from(day));
    if !(1..=12).contains(&month) || day < 1 || day > calendar::days_in_month(full, month) {
        return Err(wrong());
    }
    let days = calendar::days_of_civil(full, month, day);
    if calendar::date_is_valid(days) {
        return Ok(Datum::Date(days as i32));
    }
    Err(SqlError::new(
        SqlState::DATETIME_FIELD_OVERFLOW,
        format!("date out of range: {full}-{month:02}-{day:02}"),
    ))
}

/// The time of day of `make_time`'s arguments: hour, minute, seconds.
fn time_from(args: &[Datum]) -> Result<i64> {
    let (hour, minute, second) = (int4(&args[0])?, int4(&args[1])?, args::float8(&args[2])?);
    let micros = (second * 1e6).round_ties_even();
    let whole = (0..24).contains(&hour) && (0..60).contains(&minute) && (0.0..=60e6).contains(&micros);
    let last = hour == 24 && minute == 0 && micros == 0.0;
    if !whole && !last {
        return Err(SqlError::new(
            SqlState::DATETIME_FIELD_OVERFLOW,
            format!("time field value out of range: {hour}:{minute:02}:{}", padded_seconds(second)),
        ));
    }
    let minutes = i64::from(hour) * 60 + i64::from(minute);
    Ok(minutes * 60 * MICROS_PER_SECOND + micros as i64)
}

/// Seconds as messages show them: at least two characters, six significant digits.
fn padded_seconds(seconds: f64) -> String {
    format!("{:0>2}", format_general(seconds, 6))
}

fn timestamp_from(args: &[Datum]) -> Result<i64> {
    let Datum::Date(days) = date_from(&args[..3])? else { return Err(out_of_range("timestamp")) };
    let micros = midnight(days)?.checked_add(time_from(&args[3..])?);
    micros.filter(|micros| calendar::timestamp_is_valid(*micros)).ok_or_else(|| out_of_range("timestamp"))
}

/// Years, months, weeks, days, hours, minutes, seconds. They wrap under PostgreSQL 15.
fn make_interval(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let counts = args[..6].iter().map(int4).collect::<Result<Vec<_>>>()?;
    let seconds = args::float8(&args[6])?;
    if !seconds.is_finite() {
        return Err(out_of_range("interval"));
    }
    let whole = (i64::from(counts[4]) * 3600 + i64::from(counts[5]) * 60) * MICROS_PER_SECOND;
    let micros = (seconds * 1e6).round_ties_even();
    if cx.behavior().checks_datetimes_strictly {
        let sum = |at: usize, size: i32| counts[at].checked_mul(size)?.checked_add(counts[at + 1]);
        let time = i64::try_from(micros as i128).ok().and_then(|micros| micros.checked_add(whole));
        return super::interval::finite_result(sum(0, 12), sum(2, 7), time).map(Datum::Interval);
    }
    let micros = if micros.abs() < 9.2e18 { micros as i64 } else { i64::MIN };
    Ok(Datum::Interval(Interval {
        months: counts[0].wrapping_mul(12).wrapping_add(counts[1]),
        days: counts[2].wrapping_mul(7).wrapping_add(counts[3]),
        micros: whole.wrapping_add(micros),
    }))
}

/// The last argument names the zone; a number there counts hours east.
fn make_timestamptz_at_zone(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (local, name) = (timestamp_from(&args[..6])?, text(&args[6])?);
    if name.starts_with(|c: char| c.is_ascii_digit()) {
        return Err(invalid(format!("invalid input syntax for type numeric time zone: \"{name}\""))
            .with_hint("Numeric time zones must have \"-\" or \"+\" as first character."));
    }
    let east = match name.strip_prefix(['+', '-']) {
        Some(digits) => {
            let east =
                zone::numeric(digits).map(|seconds| if name.starts_with('-') { -seconds } else { seconds });
            east.ok_or_else(|| invalid(format!("time zone \"{name}\" not recognized")))?
        }
        None => zone::named_offset_of_local(name, local)?,
    };
    super::checked_timestamp(Some(local - i64::from(east) * MICROS_PER_SECOND))
}

pub(super) const TABLE: Table = &[
    ("make_date", |_, args| date_from(args)),
    ("make_time", |_, args| Ok(Datum::Time(time_from(args)?))),
    ("make_timestamp", |_, args| Ok(Datum::Timestamp(timestamp_from(args)?))),
    ("make_timestamptz", |cx, args| Ok(Datum::Timestamp(super::to_utc(cx, timestamp_from(args)?)?))),
    ("make_timestamptz_at_timezone", make_timestamptz_at_zone),
    ("make_interval", make_interval),
    ("float8_timestamptz", float8_timestamptz),
];
