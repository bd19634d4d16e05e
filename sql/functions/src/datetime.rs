//! Date and time functions: sums with intervals, differences, casts, the clock.
//!
//! - `interval`: arithmetic of intervals.
//! - `field`: extract, date_trunc, date_bin.
//! - `make`: values from numbers.
//! - `zone`: AT TIME ZONE, and `time with time zone` in a session's zone.
//! - `overlap`: OVERLAPS.

mod field;
mod interval;
mod make;
mod overlap;
mod zone;

pub(super) use field::date_part_date;
pub use field::{field_of_date, field_of_timestamp, truncate, truncate_in_zone};
pub(super) use interval::{add_intervals, divide_interval, multiply_interval, subtract_intervals};
pub(super) use overlap::overlaps_with_intervals;
pub(super) use zone::{instant_of, time_pl_date, timetz_pl_date};

use super::args::{date, int4, integer_range, interval, time, timestamp};
use super::{KernelContext, Table};
use field::infinite;
use interval::negated;
use jiff::tz::TimeZone;
use sql_types::types::datetime::{Civil, MICROS_PER_DAY, calendar, split_timestamp, zone as zones};
use sql_types::types::{Datum, Interval, TimeTz};
use sql_types::{Oid, Result, SqlError, SqlState};

/// The function groups' tables.
pub(super) const TABLES: &[Table] =
    &[TABLE, interval::TABLE, field::TABLE, make::TABLE, zone::TABLE, overlap::TABLE];

fn out_of_range(what: &str) -> SqlError {
    SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, format!("{what} out of range"))
}

fn overflow(message: &str) -> SqlError {
    SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, message)
}

fn finite(micros: i64) -> bool {
    !matches!(micros, i64::MIN | i64::MAX)
}

fn checked_timestamp(micros: Option<i64>) -> Result<Datum> {
    let micros = micros.filter(|micros| calendar::timestamp_is_valid(*micros));
    micros.map(Datum::Timestamp).ok_or_else(|| out_of_range("timestamp"))
}

/// Days to midnight, infinities kept.
fn midnight(days: i32) -> Result<i64> {
    match days {
        i32::MIN => Ok(i64::MIN),
        i32::MAX => Ok(i64::MAX),
        days => {
            let micros = i64::from(days).checked_mul(MICROS_PER_DAY);
            micros.filter(|micros| calendar::timestamp_is_valid(*micros)).ok_or_else(|| {
                SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "date out of range for timestamp")
            })
        }
    }
}

fn to_days(micros: i64) -> i32 {
    match micros {
        i64::MIN => i32::MIN,
        i64::MAX => i32::MAX,
        micros => micros.div_euclid(MICROS_PER_DAY) as i32,
    }
}

fn to_utc(cx: &KernelContext<'_>, local: i64) -> Result<i64> {
    if !finite(local) {
        return Ok(local);
    }
    zones::to_utc(&cx.fmt.time_zone, local).ok_or_else(|| out_of_range("timestamp"))
}

fn to_local(cx: &KernelContext<'_>, micros: i64) -> i64 {
    if finite(micros) { zones::to_local(&cx.fmt.time_zone, micros) } else { micros }
}

fn date_plus(days: i32, more: i64) -> Result<Datum> {
    if matches!(days, i32::MIN | i32::MAX) {
        return Ok(Datum::Date(days));
    }
    let sum = i64::from(days) + more;
    if calendar::date_is_valid(sum) { Ok(Datum::Date(sum as i32)) } else { Err(out_of_range("date")) }
}

pub(super) fn integer_pl_date(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    date_plus(date(&args[1])?, i64::from(int4(&args[0])?))
}

fn date_minus_date(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = (date(&args[0])?, date(&args[1])?);
    if [a, b].iter().any(|days| matches!(*days, i32::MIN | i32::MAX)) {
        return Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "cannot subtract infinite dates"));
    }
    Ok(Datum::Int4(a - b))
}

/// Adds months (to the same day, or the month's last), then days, to a local time.
fn add_calendar(local: i64, span: Interval) -> Option<i64> {
    let mut local = local;
    if span.months != 0 {
        let c = split_timestamp(local);
        let months = c.month - 1 + i64::from(span.months);
        let (year, month) = (c.year + months.div_euclid(12), months.rem_euclid(12) + 1);
        let day = c.day.min(calendar::days_in_month(year, month));
        local = Civil { year, month, day, ..c }.timestamp()?;
    }
    i64::try_from(i128::from(local) + i128::from(span.days) * i128::from(MICROS_PER_DAY))
        .ok()
        .filter(|l| calendar::timestamp_is_valid(*l))
}

/// A timestamp and an interval. With a zone the timestamp is an instant, and months and days count on that calendar.
pub fn add_interval(zone: Option<&TimeZone>, micros: i64, span: Interval) -> Result<i64> {
    if !span.is_finite() {
        return if finite(micros) || micros == span.micros {
            Ok(span.micros)
        } else {
            Err(out_of_range("timestamp"))
        };
    }
    if !finite(micros) {
        return Ok(micros);
    }
    let moved = match zone {
        None => add_calendar(micros, span),
        Some(_) if span.months == 0 && span.days == 0 => Some(micros),
        Some(zone) => {
            add_calendar(zones::to_local(zone, micros), span).and_then(|local| zones::to_utc(zone, local))
        }
    };
    let sum = moved.and_then(|micros| micros.checked_add(span.micros));
    sum.filter(|micros| calendar::timestamp_is_valid(*micros)).ok_or_else(|| out_of_range("timestamp"))
}

/// `value + interval` or `-`, by the type of the value.
fn shift(cx: &KernelContext<'_>, value: &Datum, ty: Oid, span: Interval) -> Result<Datum> {
    match value {
        Datum::Date(days) => add_interval(None, midnight(*days)?, span).map(Datum::Timestamp),
        Datum::Timestamp(micros) => {
            let zone = (ty == Oid::TIMESTAMPTZ).then_some(&cx.fmt.time_zone);
            add_interval(zone, *micros, span).map(Datum::Timestamp)
        }
        _ if !span.is_finite() => Err(overflow("cannot add infinite interval to time")),
        Datum::Time(micros) => {
            Ok(Datum::Time((micros + span.micros % MICROS_PER_DAY).rem_euclid(MICROS_PER_DAY)))
        }
        Datum::TimeTz(value) => Ok(Datum::TimeTz(TimeTz {
            micros: (value.micros + span.micros % MICROS_PER_DAY).rem_euclid(MICROS_PER_DAY),
            ..*value
        })),
        other => Err(SqlError::internal(format!("no date or time: {other:?}"))),
    }
}

/// Operators of a date or time type and an interval.
macro_rules! plus_minus {
    ($plus:literal, $minus:literal, $ty:ident) => {
        [
            ($plus, |cx, args| shift(cx, &args[0], Oid::$ty, interval(&args[1])?)),
            ($minus, |cx, args| shift(cx, &args[0], Oid::$ty, negated(interval(&args[1])?)?)),
        ]
    };
}

/// `interval + value`.
pub(super) fn swap_pl_interval(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    shift(cx, &args[1], cx.arg_type(1), interval(&args[0])?)
}

/// The difference of two timestamps, one or both of which are infinite. `refusal` is the message of PostgreSQL 15.
fn infinite_difference(cx: &KernelContext<'_>, a: i64, b: i64, refusal: &str) -> Result<Datum> {
    match cx.behavior().has_infinite_intervals {
        false => Err(overflow(refusal)),
        true if a == b => Err(out_of_range("interval")),
        true => Ok(Datum::Interval(Interval::infinity(a > b))),
    }
}

fn timestamp_minus(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = (timestamp(&args[0])?, timestamp(&args[1])?);
    if !finite(a) || !finite(b) {
        return infinite_difference(cx, a, b, "cannot subtract infinite timestamps");
    }
    // The ends of the range are further apart than an interval's time reaches: PostgreSQL 15 wraps there.
    let (micros, wraps) = a.overflowing_sub(b);
    if wraps && cx.behavior().checks_datetimes_strictly {
        return Err(out_of_range("interval"));
    }
    Ok(Datum::Interval(Interval {
        months: 0,
        days: (micros / MICROS_PER_DAY) as i32,
        micros: micros % MICROS_PER_DAY,
    }))
}

/// The difference of two local times in years, months, days and time.
fn age_between(cx: &KernelContext<'_>, a: i64, b: i64) -> Result<Datum> {
    if !finite(a) || !finite(b) {
        return infinite_difference(cx, a, b, "timestamp out of range");
    }
    let (later, earlier) = if a >= b { (a, b) } else { (b, a) };
    let (l, e) = (split_timestamp(later), split_timestamp(earlier));
    let mut micros = l.time_micros() - e.time_micros();
    let mut days = l.day - e.day;
    let mut months = (l.year - e.year) * 12 + l.month - e.month;
    if micros < 0 {
        micros += MICROS_PER_DAY;
        days -= 1;
    }
    // Days are borrowed from the month of the first argument when it is the earlier one, else of
    // the second: in both cases the earlier date's.
    while days < 0 {
        days += calendar::days_in_month(e.year, e.month);
        months -= 1;
    }
    let value = Interval {
        months: i32::try_from(months).map_err(|_| out_of_range("interval"))?,
        days: days as i32,
        micros,
    };
    Ok(Datum::Interval(if a >= b { value } else { negated(value)? }))
}

fn age2(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    age_between(cx, timestamp(&args[0])?, timestamp(&args[1])?)
}

fn age2_instant(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    age_between(cx, to_local(cx, timestamp(&args[0])?), to_local(cx, timestamp(&args[1])?))
}

/// The age at today's midnight.
pub(super) fn age1(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let today = to_local(cx, cx.caller.transaction_start()).div_euclid(MICROS_PER_DAY) * MICROS_PER_DAY;
    let value = timestamp(&args[0])?;
    let local = if cx.arg_type(0) == Oid::TIMESTAMPTZ { to_local(cx, value) } else { value };
    age_between(cx, today, local)
}

fn time_of(micros: i64) -> Datum {
    if finite(micros) { Datum::Time(micros.rem_euclid(MICROS_PER_DAY)) } else { Datum::Null }
}

const PLUS_MINUS: [[(&str, super::ScalarFn); 2]; 5] = [
    plus_minus!("date_pl_interval", "date_mi_interval", DATE),
    plus_minus!("timestamp_pl_interval", "timestamp_mi_interval", TIMESTAMP),
    plus_minus!("timestamptz_pl_interval", "timestamptz_mi_interval", TIMESTAMPTZ),
    plus_minus!("time_pl_interval", "time_mi_interval", TIME),
    plus_minus!("timetz_pl_interval", "timetz_mi_interval", TIMETZ),
];

const TABLE: Table = &[
    PLUS_MINUS[0][0],
    PLUS_MINUS[0][1],
    PLUS_MINUS[1][0],
    PLUS_MINUS[1][1],
    PLUS_MINUS[2][0],
    PLUS_MINUS[2][1],
    PLUS_MINUS[3][0],
    PLUS_MINUS[3][1],
    PLUS_MINUS[4][0],
    PLUS_MINUS[4][1],
    ("date_pli", |_, args| date_plus(date(&args[0])?, int4(&args[1])?.into())),
    ("date_mii", |_, args| date_plus(date(&args[0])?, -i64::from(int4(&args[1])?))),
    ("date_mi", date_minus_date),
    ("timestamp_mi", timestamp_minus),
    ("time_mi_time", |_, args| {
        Ok(Datum::Interval(Interval { micros: time(&args[0])? - time(&args[1])?, ..Interval::default() }))
    }),
    ("interval_finite", |_, args| Ok(Datum::Bool(infinite(&args[0]).is_none()))),
    ("timestamp_finite", |_, args| Ok(Datum::Bool(infinite(&args[0]).is_none()))),
    ("date_finite", |_, args| Ok(Datum::Bool(infinite(&args[0]).is_none()))),
    ("timestamp_age", age2),
    ("timestamptz_age", age2_instant),
    ("date_timestamp", |_, args| Ok(Datum::Timestamp(midnight(date(&args[0])?)?))),
    ("date_timestamptz", |cx, args| Ok(Datum::Timestamp(to_utc(cx, midnight(date(&args[0])?)?)?))),
    ("timestamp_date", |_, args| Ok(Datum::Date(to_days(timestamp(&args[0])?)))),
    ("timestamptz_date", |cx, args| Ok(Datum::Date(to_days(to_local(cx, timestamp(&args[0])?))))),
    ("timestamp_timestamptz", |cx, args| Ok(Datum::Timestamp(to_utc(cx, timestamp(&args[0])?)?))),
    ("timestamptz_timestamp", |cx, args| Ok(Datum::Timestamp(to_local(cx, timestamp(&args[0])?)))),
    ("timestamp_time", |_, args| Ok(time_of(timestamp(&args[0])?))),
    ("timestamptz_time", |cx, args| Ok(time_of(to_local(cx, timestamp(&args[0])?)))),
    ("time_interval", |_, args| {
        Ok(Datum::Interval(Interval { micros: time(&args[0])?, ..Interval::default() }))
    }),
    ("interval_time", |_, args| match interval(&args[0])? {
        span if span.is_finite() => Ok(Datum::Time(span.micros.rem_euclid(MICROS_PER_DAY))),
        _ => Err(overflow("cannot convert infinite interval to time")),
    }),
    ("now", |cx, _| Ok(Datum::Timestamp(cx.caller.transaction_start()))),
    ("statement_timestamp", |cx, _| Ok(Datum::Timestamp(cx.caller.statement_start()))),
    ("timeofday", |cx, _| {
        let now = jiff::Timestamp::from_microsecond(calendar::now() + calendar::UNIX_EPOCH_MICROS)
            .map_err(|_| integer_range("timestamp"))?;
        let shown = now.to_zoned_datetime(cx.fmt.time_zone.clone()).strftime("%a %b %d %H:%M:%S.%6f %Y %Z");
        Ok(Datum::text(shown.to_string()))
    }),
    ("clock_timestamp", |_, _| {
        let now = calendar::now();
        if calendar::timestamp_is_valid(now) {
            Ok(Datum::Timestamp(now))
        } else {
            Err(integer_range("timestamp"))
        }
    }),
];
