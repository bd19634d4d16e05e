//! What `.datetime()`, `.date()` and the like make of a string: an item that compares as a date or time, and is a string again
//! in the result.

use super::engine::{Failure, Found};
use crate::KernelContext;
use crate::format::{DateTimeValue, Template};
use crate::json::iso;
use sql_types::types::datetime::calendar::timestamp_is_valid;
use sql_types::types::datetime::{MICROS_PER_DAY, MICROS_PER_SECOND, abbreviation, round_micros, zone};
use sql_types::types::jsonpath::TemporalType;
use sql_types::types::{Datum, Numeric, TimeTz};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::cmp::Ordering;
use std::sync::LazyLock;

/// Whether a value without a time zone may meet one with it: in the session's zone, by the functions that end in `_tz`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::json) enum Zone {
    Session,
    Rejected,
}

/// The forms of ISO 8601 that need no template.
static FORMS: LazyLock<Vec<Template>> = LazyLock::new(|| {
    let mut forms = vec!["yyyy-mm-dd".to_owned()];
    for date in ["", "yyyy-mm-dd ", "yyyy-mm-dd\"T\""] {
        for zone in ["TZH:TZM", "TZH", ""] {
            forms.extend([".US", ""].map(|fraction| format!("{date}HH24:MI:SS{fraction}{zone}")));
        }
    }
    forms.iter().filter_map(|form| Template::new(form).ok()).collect()
});

/// A string in one of the forms of ISO 8601. Its zone may be an abbreviation, such as `Z`.
pub(super) fn recognized(text: &str) -> Result<DateTimeValue> {
    let read = |text: &str| FORMS.iter().find_map(|form| form.read(text).ok());
    let with_abbreviation = || {
        let (time, name) = text.split_at(text.trim_end_matches(|c: char| c.is_ascii_alphabetic()).len());
        abbreviation::all().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        let value = read(time).filter(|value| value.time.is_some() && value.offset.is_none())?;
        let offset = zone::named_offset_of_local(name, local(value) as i64).ok()?;
        Some(DateTimeValue { offset: Some(offset.into()), ..value })
    };
    read(text).or_else(with_abbreviation).ok_or_else(|| {
        let message = format!("datetime format is not recognized: \"{text}\"");
        SqlError::new(SqlState::INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME_FUNCTION, message)
            .with_hint("Use a datetime template argument to specify the input data format.")
    })
}

/// `.date()`, `.time()` and the like. A conversion that needs a time zone against `rule` is a hard error.
pub(super) fn converted(
    cx: &KernelContext<'_>,
    rule: Zone,
    text: &str,
    to: TemporalType,
    precision: Option<&Numeric>,
) -> Found<DateTimeValue> {
    use TemporalType::{Date, Time, TimeTz, Timestamp, TimestampTz};
    let wrong = |message| {
        Failure::Soft(SqlError::new(SqlState::INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME_FUNCTION, message))
    };
    let method = to.method();
    let digits = precision.map_or(Some(-1), |it| i32::try_from(it.to_i64()?).ok()).ok_or_else(|| {
        wrong(format!("time precision of jsonpath item method .{method}() is out of range for type integer"))
    })?;
    let unrecognized = || wrong(format!("{method} format is not recognized: \"{text}\""));
    let read = recognized(text).map_err(|_| unrecognized())?;
    let value = match (type_of(read), to) {
        (Date, Time | TimeTz) | (Time | TimeTz, Date | Timestamp | TimestampTz) | (Timestamp, TimeTz) => {
            return Err(unrecognized());
        }
        (Date | Timestamp, TimestampTz) | (Time, TimeTz) => zoned(cx, rule, read).map_err(Failure::Hard)?,
        (TimestampTz, TimeTz) => in_session_zone(cx, read),
        (from @ (TimeTz | TimestampTz), Date | Time | Timestamp) => {
            require_zone(rule, from, to).map_err(Failure::Hard)?;
            if from == TimeTz { read } else { in_session_zone(cx, read) }
        }
        _ => read,
    };
    let (days, time) = (value.date.unwrap_or(0), value.time.unwrap_or(0));
    let offset = value.offset.filter(|_| matches!(to, TimeTz | TimestampTz));
    let rounded = |micros: i64| round_micros(micros, digits.min(6));
    Ok(match to {
        Date => DateTimeValue { date: value.date, time: None, offset },
        Time | TimeTz => DateTimeValue { date: None, time: Some(rounded(time)), offset },
        Timestamp | TimestampTz => {
            let micros =
                days.checked_mul(MICROS_PER_DAY).filter(|it| timestamp_is_valid(*it)).ok_or_else(|| {
                    Failure::Hard(SqlError::new(
                        SqlState::DATETIME_FIELD_OVERFLOW,
                        "date out of range for timestamp",
                    ))
                })?;
            timestamp(rounded(micros + time), offset)
        }
    })
}

fn timestamp(local: i64, offset: Option<i64>) -> DateTimeValue {
    let (days, time) = (local.div_euclid(MICROS_PER_DAY), local.rem_euclid(MICROS_PER_DAY));
    DateTimeValue { date: Some(days), time: Some(time), offset }
}

/// The same instant at the session's offset.
fn in_session_zone(cx: &KernelContext<'_>, temporal: DateTimeValue) -> DateTimeValue {
    let utc = utc(temporal) as i64;
    let offset = i64::from(zone::offset_at(&cx.fmt.time_zone, utc));
    timestamp(utc + offset * MICROS_PER_SECOND, Some(offset))
}

/// An SQL value as an item, if it is a date or time.
pub(in crate::json) fn of_datum(ty: Oid, value: &Datum) -> Option<DateTimeValue> {
    let (date, time, offset) = match value {
        Datum::Date(days) => (Some(i64::from(*days)), None, None),
        Datum::Time(micros) => (None, Some(*micros), None),
        Datum::TimeTz(time) => (None, Some(time.micros), Some(-i64::from(time.zone))),
        Datum::Timestamp(micros) => return Some(timestamp(*micros, (ty == Oid::TIMESTAMPTZ).then_some(0))),
        _ => return None,
    };
    Some(DateTimeValue { date, time, offset })
}

/// As the output function of its SQL type prints it.
pub(in crate::json) fn output(cx: &KernelContext<'_>, temporal: DateTimeValue) -> String {
    let (micros, zone) = (temporal.time.unwrap_or(0), -temporal.offset.unwrap_or(0) as i32);
    let (ty, value) = match type_of(temporal) {
        TemporalType::Date => (Oid::DATE, Datum::Date(temporal.date.unwrap_or(0) as i32)),
        TemporalType::Time => (Oid::TIME, Datum::Time(micros)),
        TemporalType::TimeTz => (Oid::TIMETZ, Datum::TimeTz(TimeTz { micros, zone })),
        TemporalType::Timestamp => (Oid::TIMESTAMP, Datum::Timestamp(utc(temporal) as i64)),
        TemporalType::TimestampTz => (Oid::TIMESTAMPTZ, Datum::Timestamp(utc(temporal) as i64)),
    };
    cx.io().to_text(ty, &value).unwrap_or_default()
}

fn type_of(temporal: DateTimeValue) -> TemporalType {
    match (temporal.date, temporal.time, temporal.offset) {
        (_, None, _) => TemporalType::Date,
        (None, _, None) => TemporalType::Time,
        (None, ..) => TemporalType::TimeTz,
        (_, _, None) => TemporalType::Timestamp,
        _ => TemporalType::TimestampTz,
    }
}

/// As `.type()` names it.
pub(super) fn type_name(temporal: DateTimeValue) -> &'static str {
    match type_of(temporal) {
        TemporalType::Date => "date",
        TemporalType::Time => "time without time zone",
        TemporalType::TimeTz => "time with time zone",
        TemporalType::Timestamp => "timestamp without time zone",
        TemporalType::TimestampTz => "timestamp with time zone",
    }
}

/// In ISO 8601, with the offset that it was written with.
pub(in crate::json) fn shown(cx: &KernelContext<'_>, temporal: DateTimeValue) -> String {
    let mut text = match (temporal.date, temporal.time) {
        (Some(days), None) => iso(cx, Oid::DATE, &Datum::Date(days as i32)),
        (Some(_), Some(_)) => iso(cx, Oid::TIMESTAMP, &Datum::Timestamp(local(temporal) as i64)),
        (None, micros) => iso(cx, Oid::TIME, &Datum::Time(micros.unwrap_or(0))),
    };
    if let Some(offset) = temporal.offset.filter(|_| !text.ends_with("infinity")) {
        let (sign, minutes) = (if offset < 0 { '-' } else { '+' }, offset.abs() / 60);
        let end = text.strip_suffix(" BC").map_or(text.len(), str::len);
        text.insert_str(end, &format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60));
    }
    text
}

/// `None`: only one of them has a date.
pub(super) fn compare(
    cx: &KernelContext<'_>,
    rule: Zone,
    a: DateTimeValue,
    b: DateTimeValue,
) -> Result<Option<Ordering>> {
    if a.date.is_some() != b.date.is_some() {
        return Ok(None);
    }
    let (a, b) = match (a.offset, b.offset) {
        (None, Some(_)) => (zoned(cx, rule, a)?, b),
        (Some(_), None) => (a, zoned(cx, rule, b)?),
        _ => (a, b),
    };
    // Times of day in different zones are never equal.
    let by_zone = if a.date.is_none() { b.offset.cmp(&a.offset) } else { Ordering::Equal };
    Ok(Some(utc(a).cmp(&utc(b)).then(by_zone)))
}

/// Microseconds; dates reach further than timestamps.
fn local(temporal: DateTimeValue) -> i128 {
    i128::from(temporal.date.unwrap_or(0)) * i128::from(MICROS_PER_DAY)
        + i128::from(temporal.time.unwrap_or(0))
}

fn utc(temporal: DateTimeValue) -> i128 {
    local(temporal) - i128::from(temporal.offset.unwrap_or(0) * MICROS_PER_SECOND)
}

fn require_zone(rule: Zone, from: TemporalType, to: TemporalType) -> Result<()> {
    if rule == Zone::Session {
        return Ok(());
    }
    let [from, to] = [from, to].map(|ty| ty.method().replace('_', ""));
    let message = format!("cannot convert value from {from} to {to} without time zone usage");
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_hint("Use *_tz() function for time zone support."))
}

fn zoned(cx: &KernelContext<'_>, rule: Zone, temporal: DateTimeValue) -> Result<DateTimeValue> {
    let to = if temporal.date.is_none() { TemporalType::TimeTz } else { TemporalType::TimestampTz };
    require_zone(rule, type_of(temporal), to)?;
    let session = &cx.fmt.time_zone;
    let today = zone::to_local(session, cx.caller.transaction_start()).div_euclid(MICROS_PER_DAY);
    // A date beyond all timestamps is later than each of them in any zone.
    let at = i64::try_from(local(DateTimeValue { date: temporal.date.or(Some(today)), ..temporal })).ok();
    let at = at.filter(|at| timestamp_is_valid(*at));
    Ok(DateTimeValue {
        offset: Some(at.map_or(0, |at| zone::offset_of_local(session, at).into())),
        ..temporal
    })
}
