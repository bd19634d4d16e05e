//! What `.datetime()` makes of a string: an item that compares as a date or time, and is a string again in the result.

use crate::KernelContext;
use crate::format::{DateTimeValue, Template};
use crate::json::iso;
use sql_types::types::Datum;
use sql_types::types::datetime::{MICROS_PER_DAY, MICROS_PER_SECOND, zone};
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

/// A string in one of the forms of ISO 8601.
pub(super) fn recognized(text: &str) -> Result<DateTimeValue> {
    FORMS.iter().find_map(|form| form.read(text).ok()).ok_or_else(|| {
        let message = format!("datetime format is not recognized: \"{text}\"");
        SqlError::new(SqlState::INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME_FUNCTION, message)
            .with_hint("Use a datetime template argument to specify the input data format.")
    })
}

/// As `.type()` names it.
pub(super) fn type_name(temporal: DateTimeValue) -> &'static str {
    match (temporal.date, temporal.time, temporal.offset) {
        (_, None, _) => "date",
        (None, _, None) => "time without time zone",
        (None, ..) => "time with time zone",
        (_, _, None) => "timestamp without time zone",
        _ => "timestamp with time zone",
    }
}

/// In ISO 8601, with the offset that it was written with.
pub(super) fn shown(cx: &KernelContext<'_>, temporal: DateTimeValue) -> String {
    let mut text = match (temporal.date, temporal.time) {
        (Some(days), None) => iso(cx, Oid::DATE, &Datum::Date(days as i32)),
        (Some(days), Some(micros)) => {
            iso(cx, Oid::TIMESTAMP, &Datum::Timestamp(days * MICROS_PER_DAY + micros))
        }
        (None, micros) => iso(cx, Oid::TIME, &Datum::Time(micros.unwrap_or(0))),
    };
    if let Some(offset) = temporal.offset {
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
    let utc = |m: DateTimeValue| local(m) - i128::from(m.offset.unwrap_or(0) * MICROS_PER_SECOND);
    // Times of day in different zones are never equal.
    let by_zone = if a.date.is_none() { b.offset.cmp(&a.offset) } else { Ordering::Equal };
    Ok(Some(utc(a).cmp(&utc(b)).then(by_zone)))
}

/// Microseconds; dates reach further than timestamps.
fn local(temporal: DateTimeValue) -> i128 {
    i128::from(temporal.date.unwrap_or(0)) * i128::from(MICROS_PER_DAY)
        + i128::from(temporal.time.unwrap_or(0))
}

fn zoned(cx: &KernelContext<'_>, rule: Zone, temporal: DateTimeValue) -> Result<DateTimeValue> {
    if rule == Zone::Rejected {
        let (from, to) = match (temporal.date, temporal.time) {
            (None, _) => ("time", "timetz"),
            (_, None) => ("date", "timestamptz"),
            _ => ("timestamp", "timestamptz"),
        };
        let message = format!("cannot convert value from {from} to {to} without time zone usage");
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Use *_tz() function for time zone support."));
    }
    let session = &cx.fmt.time_zone;
    let today = zone::to_local(session, cx.caller.transaction_start()).div_euclid(MICROS_PER_DAY);
    // A date beyond all timestamps is later than each of them in any zone.
    let at = i64::try_from(local(DateTimeValue { date: temporal.date.or(Some(today)), ..temporal })).ok();
    let at = at.filter(|at| sql_types::types::datetime::calendar::timestamp_is_valid(*at));
    Ok(DateTimeValue {
        offset: Some(at.map_or(0, |at| zone::offset_of_local(session, at).into())),
        ..temporal
    })
}
