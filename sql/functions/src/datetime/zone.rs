//! AT TIME ZONE, and `time with time zone`, whose offset a zone gives only for a given timestamp.

use super::{checked_timestamp, finite, midnight, to_local, to_utc};
use crate::args::{date, interval, invalid, text, time, timestamp};
use crate::{KernelContext, Table};
use sql_types::types::datetime::{MICROS_PER_DAY, MICROS_PER_SECOND, calendar, zone};
use sql_types::types::{Datum, Interval, TimeTz};
use sql_types::{Result, SqlError, SqlState};

/// `timestamp AT TIME ZONE zone`.
fn timestamp_zone(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = timestamp(&args[1])?;
    if !finite(value) {
        return Ok(args[1].clone());
    }
    let east = zone::named_offset_of_local(text(&args[0])?, value)?;
    checked_timestamp(Some(value - i64::from(east) * MICROS_PER_SECOND))
}

/// `timestamptz AT TIME ZONE zone`.
fn timestamptz_zone(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = timestamp(&args[1])?;
    if !finite(value) {
        return Ok(args[1].clone());
    }
    let east = zone::named_offset_at(text(&args[0])?, value)?;
    checked_timestamp(Some(value + i64::from(east) * MICROS_PER_SECOND))
}

/// `date_add(timestamptz, interval, zone)`.
fn add_in_zone(args: &[Datum], span: Interval) -> Result<Datum> {
    super::add_interval(Some(&zone::named(text(&args[2])?)?), timestamp(&args[0])?, span)
        .map(Datum::Timestamp)
}

/// An interval as an offset east of UTC, in seconds.
fn offset(cx: &KernelContext<'_>, value: &Datum) -> Result<i64> {
    let span = interval(value)?;
    if span.months != 0 || span.days != 0 {
        let shown = cx.io().to_text(sql_types::Oid::INTERVAL, value).unwrap_or_default();
        return Err(invalid(format!("interval time zone \"{shown}\" must not include months or days")));
    }
    Ok(span.micros / MICROS_PER_SECOND)
}

/// `timestamp AT TIME ZONE interval` and back, by the sign.
fn shifted(cx: &KernelContext<'_>, args: &[Datum], sign: i64) -> Result<Datum> {
    let value = timestamp(&args[1])?;
    if !finite(value) {
        return Ok(args[1].clone());
    }
    checked_timestamp(value.checked_add(sign * offset(cx, &args[0])? * MICROS_PER_SECOND))
}

/// The same instant of the day at another offset.
fn move_to(value: TimeTz, east: i64) -> Datum {
    let utc = value.micros + i64::from(value.zone) * MICROS_PER_SECOND;
    let micros = (utc + east * MICROS_PER_SECOND).rem_euclid(MICROS_PER_DAY);
    Datum::TimeTz(TimeTz { micros, zone: -east as i32 })
}

fn timetz(value: &Datum) -> Result<TimeTz> {
    match value {
        Datum::TimeTz(value) => Ok(*value),
        other => Err(SqlError::internal(format!("kernel argument is not TimeTz: {other:?}"))),
    }
}

/// A zone's offset now: a time of day has no date of its own.
fn timetz_zone(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let east = zone::named_offset_at(text(&args[0])?, cx.caller.transaction_start())?;
    Ok(move_to(timetz(&args[1])?, east.into()))
}

fn timestamptz_timetz(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = timestamp(&args[0])?;
    if !finite(value) {
        return Ok(Datum::Null);
    }
    let micros = to_local(cx, value).rem_euclid(MICROS_PER_DAY);
    Ok(Datum::TimeTz(TimeTz { micros, zone: -zone::offset_at(&cx.fmt.time_zone, value) }))
}

/// A time of today in the session's zone.
fn time_timetz(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let micros = time(&args[0])?;
    let today = to_local(cx, cx.caller.transaction_start()).div_euclid(MICROS_PER_DAY) * MICROS_PER_DAY;
    Ok(Datum::TimeTz(TimeTz { micros, zone: -zone::offset_of_local(&cx.fmt.time_zone, today + micros) }))
}

/// date + timetz, in either order.
fn date_and_timetz(days: &Datum, time: &Datum) -> Result<Datum> {
    let (start, time) = (midnight(date(days)?)?, timetz(time)?);
    if !finite(start) {
        return Ok(Datum::Timestamp(start));
    }
    let micros = start + time.micros + i64::from(time.zone) * MICROS_PER_SECOND;
    if calendar::timestamp_is_valid(micros) {
        return Ok(Datum::Timestamp(micros));
    }
    Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "date out of range for timestamp"))
}

/// date + time, in either order, as a local time.
fn date_and_time(days: &Datum, at: &Datum) -> Result<i64> {
    let start = midnight(date(days)?)?;
    if !finite(start) {
        return Ok(start);
    }
    let micros = start.checked_add(time(at)?).filter(|micros| calendar::timestamp_is_valid(*micros));
    micros.ok_or_else(|| super::out_of_range("timestamp"))
}

/// `time + date`.
pub(crate) fn time_pl_date(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    date_and_time(&args[1], &args[0]).map(Datum::Timestamp)
}

/// `timetz + date`.
pub(crate) fn timetz_pl_date(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    date_and_timetz(&args[1], &args[0])
}

/// `timestamptz(date, time)`.
pub(crate) fn instant_of(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    to_utc(cx, date_and_time(&args[0], &args[1])?).map(Datum::Timestamp)
}

pub(super) const TABLE: Table = &[
    ("timestamptz_pl_interval_at_zone", |_, args| add_in_zone(args, interval(&args[1])?)),
    ("timestamptz_mi_interval_at_zone", |_, args| {
        add_in_zone(args, super::interval::negated(interval(&args[1])?)?)
    }),
    ("timestamp_at_local", |cx, args| match timestamp(&args[0])? {
        value if finite(value) => checked_timestamp(zone::to_utc(&cx.fmt.time_zone, value)),
        _ => Ok(args[0].clone()),
    }),
    ("timestamptz_at_local", |cx, args| match timestamp(&args[0])? {
        value if finite(value) => checked_timestamp(Some(zone::to_local(&cx.fmt.time_zone, value))),
        _ => Ok(args[0].clone()),
    }),
    ("timetz_at_local", |cx, args| {
        Ok(move_to(
            timetz(&args[0])?,
            zone::offset_at(&cx.fmt.time_zone, cx.caller.transaction_start()).into(),
        ))
    }),
    ("timestamp_zone", timestamp_zone),
    ("timestamptz_zone", timestamptz_zone),
    ("timestamp_izone", |cx, args| shifted(cx, args, -1)),
    ("timestamptz_izone", |cx, args| shifted(cx, args, 1)),
    ("timetz_zone", timetz_zone),
    ("timetz_izone", |cx, args| Ok(move_to(timetz(&args[1])?, offset(cx, &args[0])?))),
    ("timestamptz_timetz", timestamptz_timetz),
    ("time_timetz", time_timetz),
    ("timetz_time", |_, args| Ok(Datum::Time(timetz(&args[0])?.micros))),
    ("datetime_timestamp", |_, args| date_and_time(&args[0], &args[1]).map(Datum::Timestamp)),
    ("datetimetz_timestamptz", |_, args| date_and_timetz(&args[0], &args[1])),
];
