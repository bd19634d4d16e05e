//! Dates and timestamps: their fields, cuts to a unit, casts, days added, and comparisons of the one with the other.

use super::Line;
use super::input::{Arg, Input, widened};
use super::numeric::{ZERO, shorts};
use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{Int32Type, Int64Type};
use jiff::tz::TimeZone;
use sql_functions::datetime::{field_of_date, field_of_timestamp, truncate, truncate_in_zone};
use sql_types::types::datetime::unit::Unit;
use sql_types::types::datetime::{MICROS_PER_DAY, calendar, zone};
use sql_types::types::numeric::units::{POWERS, Units};
use std::cmp::Ordering;

pub(super) const SAFE: &[Line] = &[
    ("date_eq_timestamp", |input| compare(input, Ordering::is_eq)),
    ("date_ne_timestamp", |input| compare(input, Ordering::is_ne)),
    ("date_lt_timestamp", |input| compare(input, Ordering::is_lt)),
    ("date_le_timestamp", |input| compare(input, Ordering::is_le)),
    ("date_gt_timestamp", |input| compare(input, Ordering::is_gt)),
    ("date_ge_timestamp", |input| compare(input, Ordering::is_ge)),
    ("timestamp_eq_date", |input| compare(input, Ordering::is_eq)),
    ("timestamp_ne_date", |input| compare(input, Ordering::is_ne)),
    ("timestamp_lt_date", |input| compare(input, Ordering::is_lt)),
    ("timestamp_le_date", |input| compare(input, Ordering::is_le)),
    ("timestamp_gt_date", |input| compare(input, Ordering::is_gt)),
    ("timestamp_ge_date", |input| compare(input, Ordering::is_ge)),
    ("timestamp_date", |input| input.unary(0, day_of)),
];

pub(super) const FALLIBLE: &[Line] = &[
    ("extract_date", |input| shorts(input, fields_of_dates(input)?.into_iter())),
    ("extract_timestamp", |input| shorts(input, fields(input, None)?.into_iter())),
    ("extract_timestamptz", |input| shorts(input, fields(input, Some(input.zone))?.into_iter())),
    ("timestamp_part", |input| Some(doubles(input, &fields(input, None)?))),
    ("timestamptz_part", |input| Some(doubles(input, &fields(input, Some(input.zone))?))),
    ("timestamp_trunc", |input| cut(input, truncate)),
    ("timestamptz_trunc", |input| cut(input, |unit, at| truncate_in_zone(unit, at, input.zone))),
    ("timestamptz_date", |input| input.unary(0, |at| day_of(zone::to_local(input.zone, finite(at)?)))),
    ("date_timestamp", |input| input.unary(0, |day: i64| finite(day.checked_mul(MICROS_PER_DAY)?))),
    ("date_pli", |input| input.binary(|day, more| finite_day(finite_day(day)?.checked_add(more)?))),
    ("date_mii", |input| input.binary(|day, less| finite_day(finite_day(day)?.checked_sub(less)?))),
    ("date_mi", |input| input.binary(|a, b| finite_day(a)?.checked_sub(finite_day(b)?))),
];

fn finite(micros: i64) -> Option<i64> {
    calendar::timestamp_is_valid(micros).then_some(micros)
}

fn finite_day(day: i32) -> Option<i32> {
    calendar::date_is_valid(day.into()).then_some(day)
}

fn day_of(micros: i64) -> Option<i32> {
    Some(finite(micros)?.div_euclid(MICROS_PER_DAY) as i32)
}

fn unit(input: &Input<'_>) -> Option<Unit> {
    Unit::named(input.constant_text(0)?)
}

fn fields_of_dates(input: &Input<'_>) -> Option<Vec<Units>> {
    let (unit, days) = (unit(input)?, widened::<i32>(input.column(1)?)?);
    input.each(days.iter(), ZERO, |day| field_of_date(unit, finite_day(*day)?))
}

fn fields(input: &Input<'_>, zone: Option<&TimeZone>) -> Option<Vec<Units>> {
    let (unit, times) = (unit(input)?, widened::<i64>(input.column(1)?)?);
    input.each(times.iter(), ZERO, |at| field_of_timestamp(unit, finite(*at)?, zone))
}

fn doubles(input: &Input<'_>, fields: &[Units]) -> ArrayRef {
    let double = |field: &Units| field.count as f64 / POWERS[usize::from(field.scale)] as i64 as f64;
    input.numbers(fields.iter().map(double).collect())
}

fn cut(input: &Input<'_>, to: impl Fn(Unit, i64) -> Option<i64>) -> Option<ArrayRef> {
    let unit = unit(input)?;
    input.unary(1, |at| finite(to(unit, finite(at)?)?))
}

fn compare(input: &Input<'_>, test: impl Fn(Ordering) -> bool) -> Option<ArrayRef> {
    let [a, b] = input.args else { return None };
    let (left, right) = (micros(a)?, micros(b)?);
    Some(input.booleans(|row| test(left[a.row(row)].cmp(&right[b.row(row)]))))
}

/// Microseconds of each value. A day beyond all timestamps is between them and infinity.
fn micros(arg: &Arg) -> Option<Vec<i64>> {
    let Some(days) = arg.array.as_primitive_opt::<Int32Type>() else {
        return Some(arg.array.as_primitive_opt::<Int64Type>()?.values().to_vec());
    };
    let of = |day: &i32| match *day {
        i32::MIN => i64::MIN,
        i32::MAX => i64::MAX,
        day => i64::from(day).saturating_mul(MICROS_PER_DAY).clamp(i64::MIN + 1, i64::MAX - 1),
    };
    Some(days.values().iter().map(of).collect())
}
