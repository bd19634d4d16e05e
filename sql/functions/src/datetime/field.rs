//! The fields of dates, times and intervals: extract, date_part, date_trunc, date_bin.

use super::{checked_timestamp, finite, midnight, out_of_range, to_local};
use crate::args::{date, interval, invalid, text, timestamp};
use crate::{KernelContext, Table};
use sql_types::types::datetime::unit::Unit;
use sql_types::types::datetime::{
    Civil, MICROS_PER_DAY, MICROS_PER_SECOND, calendar, civil_of_days, split_timestamp, zone,
};
use sql_types::types::numeric::units::Units;
use sql_types::types::{Datum, Interval, Numeric};
use sql_types::{Result, SqlError, SqlState};

fn find_unit(word: &str, ty: &str) -> Result<Unit> {
    Unit::named(word).ok_or_else(|| unknown(word, ty))
}

/// Fields that extract knows and date_trunc does not.
fn is_field(unit: Unit) -> bool {
    matches!(unit, Unit::Dow | Unit::IsoDow | Unit::Doy | Unit::Epoch | Unit::IsoYear | Unit::Julian)
}

fn unknown(word: &str, ty: &str) -> SqlError {
    invalid(format!("unit \"{}\" not recognized for type {ty}", word.to_ascii_lowercase()))
}

fn unsupported(word: &str, ty: &str) -> SqlError {
    SqlError::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!("unit \"{}\" not supported for type {ty}", word.to_ascii_lowercase()),
    )
}

/// A field's value: `whole` · 10^-scale. The microseconds of an epoch may pass 64 bits.
struct Part {
    whole: i128,
    scale: i32,
}

const fn whole(whole: i64) -> Part {
    parts(whole, 0)
}

const fn parts(whole: i64, scale: i32) -> Part {
    Part { whole: whole as i128, scale }
}

#[inline]
fn time_part(unit: Unit, micros_of_day: i64) -> Option<Part> {
    let minute = micros_of_day % (60 * MICROS_PER_SECOND);
    Some(match unit {
        Unit::Microseconds => whole(minute),
        Unit::Milliseconds => parts(minute, 3),
        Unit::Second => parts(minute, 6),
        Unit::Minute => whole(micros_of_day / (60 * MICROS_PER_SECOND) % 60),
        Unit::Hour => whole(micros_of_day / (3600 * MICROS_PER_SECOND)),
        _ => return None,
    })
}

fn date_part(unit: Unit, days: i64) -> Option<Part> {
    let (year, month, day) = civil_of_days(days);
    let no_zero = |year: i64| if year > 0 { year } else { year - 1 };
    let group =
        |size: i64| if year > 0 { (year + size - 1) / size } else { -((size - 1 - (year - 1)) / size) };
    Some(whole(match unit {
        Unit::Day => day,
        Unit::Month => month,
        Unit::Quarter => (month - 1) / 3 + 1,
        Unit::Week => calendar::iso_week(days).1,
        Unit::Year => no_zero(year),
        Unit::IsoYear => no_zero(calendar::iso_week(days).0),
        Unit::Decade => year.div_euclid(10),
        Unit::Century => group(100),
        Unit::Millennium => group(1000),
        Unit::Dow => calendar::day_of_week(days),
        Unit::IsoDow => (calendar::day_of_week(days) + 6) % 7 + 1,
        Unit::Doy => calendar::day_of_year(year, month, day),
        Unit::Julian => days + calendar::JULIAN_EPOCH,
        _ => return None,
    }))
}

impl Part {
    #[inline]
    fn units(self) -> Option<Units> {
        Some(Units { count: self.whole.try_into().ok()?, scale: self.scale as u8 })
    }
}

fn day_part(unit: Unit, days: i32) -> Option<Part> {
    match unit {
        Unit::Epoch => Some(whole((i64::from(days) + calendar::UNIX_EPOCH_DAYS) * 86_400)),
        _ => date_part(unit, days.into()),
    }
}

/// Of a finite timestamp, which is shown in `zone` if it has one. The Julian day has no fixed scale, and is none of these.
#[inline]
fn timestamp_part(unit: Unit, micros: i64, zone: Option<&jiff::tz::TimeZone>) -> Option<Part> {
    match unit {
        Unit::Julian => None,
        Unit::Epoch => {
            Some(Part { whole: i128::from(micros) + i128::from(calendar::UNIX_EPOCH_MICROS), scale: 6 })
        }
        _ => {
            let east = zone.map(|zone| i64::from(zone::offset_at(zone, micros)));
            let local = micros + east.unwrap_or(0) * MICROS_PER_SECOND;
            time_part(unit, local.rem_euclid(MICROS_PER_DAY))
                .or_else(|| date_part(unit, local.div_euclid(MICROS_PER_DAY)))
                .or_else(|| zone_part(unit, east?))
        }
    }
}

fn zone_part(unit: Unit, east: i64) -> Option<Part> {
    match unit {
        Unit::Timezone => Some(whole(east)),
        Unit::TimezoneHour => Some(whole(east / 3600)),
        Unit::TimezoneMinute => Some(whole(east / 60 % 60)),
        _ => None,
    }
}

/// What `extract` returns for a finite date; `None` for a field that dates do not have.
pub fn field_of_date(unit: Unit, days: i32) -> Option<Units> {
    day_part(unit, days)?.units()
}

/// What `extract` returns for a finite timestamp, with or without a time zone; `None` if that is no short numeric.
#[inline]
pub fn field_of_timestamp(unit: Unit, micros: i64, zone: Option<&jiff::tz::TimeZone>) -> Option<Units> {
    timestamp_part(unit, micros, zone)?.units()
}

fn interval_part(unit: Unit, value: Interval) -> Option<Part> {
    let (years, months) = (i64::from(value.months / 12), i64::from(value.months % 12));
    let rest = value.micros % (60 * MICROS_PER_SECOND);
    Some(match unit {
        Unit::Microseconds => whole(rest),
        Unit::Milliseconds => parts(rest, 3),
        Unit::Second => parts(rest, 6),
        Unit::Minute => whole(value.micros / (60 * MICROS_PER_SECOND) % 60),
        Unit::Hour => whole(value.micros / (3600 * MICROS_PER_SECOND)),
        Unit::Day => whole(value.days.into()),
        Unit::Month => whole(months),
        Unit::Quarter => whole(months / 3 + 1),
        Unit::Year => whole(years),
        Unit::Decade => whole(years / 10),
        Unit::Century => whole(years / 100),
        Unit::Millennium => whole(years / 1000),
        Unit::Epoch => {
            // A year counts 365.25 days: a quarter of a day, 21,600 seconds, more than 365.
            let days = years * 365 + months * 30 + i64::from(value.days);
            let seconds = i128::from(days * 86_400 + years * 21_600);
            Part { whole: seconds * i128::from(MICROS_PER_SECOND) + i128::from(value.micros), scale: 6 }
        }
        _ => return None,
    })
}

/// The types that fields are taken from.
#[derive(Clone, Copy, PartialEq)]
enum FieldSource {
    Date,
    Time,
    TimeTz,
    Timestamp,
    TimestampTz,
    Interval,
}

impl FieldSource {
    fn name(self) -> &'static str {
        match self {
            FieldSource::Date => "date",
            FieldSource::Time => "time without time zone",
            FieldSource::TimeTz => "time with time zone",
            FieldSource::Timestamp => "timestamp without time zone",
            FieldSource::TimestampTz => "timestamp with time zone",
            FieldSource::Interval => "interval",
        }
    }
}

/// A field of a value; `Ok(None)` for a field that an infinite value does not have.
fn part(cx: &KernelContext<'_>, source: FieldSource, args: &[Datum]) -> Result<Option<PartValue>> {
    let word = text(&args[0])?;
    let unit = find_unit(word, source.name())?;
    let missing = || unsupported(word, source.name());
    if let Datum::Interval(value) = args[1] {
        return field_of_interval(cx, unit, value).ok_or_else(missing);
    }
    if let Some(positive) = infinite(&args[1]) {
        let grows = matches!(
            unit,
            Unit::Year
                | Unit::Decade
                | Unit::Century
                | Unit::Millennium
                | Unit::Epoch
                | Unit::IsoYear
                | Unit::Julian
        );
        let known = grows
            || date_part(unit, 0).is_some()
            || (source != FieldSource::Date && time_part(unit, 0).is_some());
        return match (known, grows) {
            (false, _) if source == FieldSource::Date => Err(missing()),
            (_, true) => Ok(Some(PartValue::Infinite(positive))),
            _ => Ok(None),
        };
    }
    if let (Unit::Julian, Datum::Timestamp(micros)) = (unit, &args[1]) {
        let local = if source == FieldSource::TimestampTz { to_local(cx, *micros) } else { *micros };
        return Ok(Some(PartValue::Julian(local)));
    }
    let found = match (&args[1], unit) {
        (Datum::Date(days), _) => day_part(unit, *days),
        (Datum::Time(micros), Unit::Epoch) => Some(parts(*micros, 6)),
        (Datum::Time(micros), _) => time_part(unit, *micros),
        (Datum::TimeTz(value), Unit::Epoch) => {
            Some(parts(value.micros + i64::from(value.zone) * MICROS_PER_SECOND, 6))
        }
        (Datum::TimeTz(value), _) => {
            time_part(unit, value.micros).or_else(|| zone_part(unit, -i64::from(value.zone)))
        }
        (Datum::Timestamp(micros), _) => {
            timestamp_part(unit, *micros, (source == FieldSource::TimestampTz).then_some(&cx.fmt.time_zone))
        }
        _ => None,
    };
    found.map(|part| Some(PartValue::Finite(part))).ok_or_else(missing)
}

/// As `part`, where `None` is a field that intervals do not have.
fn field_of_interval(cx: &KernelContext<'_>, unit: Unit, value: Interval) -> Option<Option<PartValue>> {
    let is_revised = cx.behavior().has_weeks_of_intervals;
    let part = match unit {
        Unit::Week if is_revised => whole(i64::from(value.days / 7)),
        Unit::Quarter if is_revised && value.months < 0 => whole(i64::from(value.months % 12 / 3 - 1)),
        _ => interval_part(unit, value)?,
    };
    if value.is_finite() {
        return Some(Some(PartValue::Finite(part)));
    }
    let grows = matches!(
        unit,
        Unit::Hour | Unit::Day | Unit::Year | Unit::Decade | Unit::Century | Unit::Millennium | Unit::Epoch
    );
    Some(grows.then_some(PartValue::Infinite(value.months > 0)))
}

enum PartValue {
    Finite(Part),
    /// Whether it is the positive infinity.
    Infinite(bool),
    /// The Julian day of a local time, with the day's part that has passed.
    Julian(i64),
}

/// The sign of an infinite date, timestamp or interval.
pub(super) fn infinite(value: &Datum) -> Option<bool> {
    match value {
        Datum::Date(i32::MAX) | Datum::Timestamp(i64::MAX) | Datum::Interval(Interval::INFINITY) => {
            Some(true)
        }
        Datum::Date(i32::MIN) | Datum::Timestamp(i64::MIN) | Datum::Interval(Interval::NEG_INFINITY) => {
            Some(false)
        }
        _ => None,
    }
}

/// Julian day and the microseconds of the day that have passed.
fn julian(local: i64) -> (i64, i64) {
    (local.div_euclid(MICROS_PER_DAY) + calendar::JULIAN_EPOCH, local.rem_euclid(MICROS_PER_DAY))
}

fn extract(cx: &KernelContext<'_>, source: FieldSource, args: &[Datum]) -> Result<Datum> {
    Ok(match part(cx, source, args)? {
        None => Datum::Null,
        Some(PartValue::Infinite(true)) => Datum::Numeric(Numeric::infinity()),
        Some(PartValue::Infinite(false)) => Datum::Numeric(Numeric::neg_infinity()),
        Some(PartValue::Finite(part)) => {
            let unit = Numeric::parse(&format!("1e-{}", part.scale))?;
            Datum::Numeric(Numeric::from_i128(part.whole).mul(&unit)?)
        }
        Some(PartValue::Julian(local)) => {
            let (days, rest) = julian(local);
            let part = Numeric::from_i64(rest).div(&Numeric::from_i64(MICROS_PER_DAY))?;
            Datum::Numeric(Numeric::from_i64(days).add(&part)?)
        }
    })
}

/// The epochs that `date_part` sums up in floating point, part by part.
fn summed_epoch(value: &Datum) -> Option<f64> {
    const DAY: f64 = 86_400.0;
    Some(match value {
        Datum::TimeTz(value) => value.micros as f64 / 1e6 + f64::from(value.zone),
        Datum::Interval(value) if value.is_finite() => {
            let (years, months) = (f64::from(value.months / 12), f64::from(value.months % 12));
            value.micros as f64 / 1e6
                + 365.25 * DAY * years
                + 30.0 * DAY * months
                + DAY * f64::from(value.days)
        }
        _ => return None,
    })
}

fn date_part_float(cx: &KernelContext<'_>, source: FieldSource, args: &[Datum]) -> Result<Datum> {
    if let (Some(Unit::Epoch), Some(sum)) = (Unit::named(text(&args[0])?), summed_epoch(&args[1])) {
        return Ok(Datum::Float8(sum));
    }
    Ok(match part(cx, source, args)? {
        None => Datum::Null,
        Some(PartValue::Infinite(true)) => Datum::Float8(f64::INFINITY),
        Some(PartValue::Infinite(false)) => Datum::Float8(f64::NEG_INFINITY),
        Some(PartValue::Finite(part)) => Datum::Float8(part.whole as f64 / 10f64.powi(part.scale)),
        Some(PartValue::Julian(local)) => {
            let (days, rest) = julian(local);
            Datum::Float8(days as f64 + rest as f64 / MICROS_PER_DAY as f64)
        }
    })
}

/// `date_part(text, date)`: over the date's midnight.
pub(crate) fn date_part_date(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let local = Datum::Timestamp(midnight(date(&args[1])?)?);
    date_part_float(cx, FieldSource::Timestamp, &[args[0].clone(), local])
}

/// Truncates a local time to a unit; `None` for a unit that does not support truncation.
#[inline]
pub fn truncate(unit: Unit, local: i64) -> Option<i64> {
    let cut = |size: i64| Some(local.div_euclid(size) * size);
    match unit {
        Unit::Microseconds => Some(local),
        Unit::Milliseconds => cut(1000),
        Unit::Second => cut(MICROS_PER_SECOND),
        Unit::Minute => cut(60 * MICROS_PER_SECOND),
        Unit::Hour => cut(3600 * MICROS_PER_SECOND),
        Unit::Day => cut(MICROS_PER_DAY),
        _ => truncate_by_calendar(unit, local),
    }
}

fn truncate_by_calendar(unit: Unit, local: i64) -> Option<i64> {
    let c = split_timestamp(local);
    let start = |year: i64, month: i64| Civil { year, month, day: 1, ..Civil::default() }.timestamp();
    let group = |size: i64| {
        let first = if c.year > 0 {
            (c.year + size - 1) / size * size - (size - 1)
        } else {
            -((size - 1 - (c.year - 1)) / size) * size + 1
        };
        start(first, 1)
    };
    match unit {
        Unit::Week => {
            let days = local.div_euclid(MICROS_PER_DAY);
            (days - (calendar::day_of_week(days) + 6) % 7).checked_mul(MICROS_PER_DAY)
        }
        Unit::Month => start(c.year, c.month),
        Unit::Quarter => start(c.year, (c.month - 1) / 3 * 3 + 1),
        Unit::Year => start(c.year, 1),
        Unit::Decade => start(c.year.div_euclid(10) * 10, 1),
        Unit::Century => group(100),
        Unit::Millennium => group(1000),
        _ => None,
    }
}

fn trunc_unit(value: &Datum, ty: &str) -> Result<Unit> {
    let word = text(value)?;
    let unit = find_unit(word, ty)?;
    let cuts = truncate(unit, 0).is_some() || matches!(unit, Unit::Century | Unit::Millennium);
    match (cuts, is_field(unit)) {
        (true, _) => Ok(unit),
        (_, true) => Err(unknown(word, ty)),
        _ => Err(unsupported(word, ty)),
    }
}

/// An infinite timestamp stays as it is.
fn truncate_infinite(cx: &KernelContext<'_>, source: FieldSource, args: &[Datum]) -> Result<Datum> {
    if cx.behavior().checks_datetimes_strictly {
        trunc_unit(&args[0], source.name())?;
    }
    Ok(args[1].clone())
}

fn timestamp_trunc(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = timestamp(&args[1])?;
    if !finite(value) {
        return truncate_infinite(cx, FieldSource::Timestamp, args);
    }
    checked_timestamp(truncate(trunc_unit(&args[0], FieldSource::Timestamp.name())?, value))
}

fn truncate_instant(value: i64, unit: &Datum, zone: &jiff::tz::TimeZone) -> Result<Datum> {
    checked_timestamp(truncate_in_zone(trunc_unit(unit, FieldSource::TimestampTz.name())?, value, zone))
}

/// A finite instant truncated to a unit of the local time in `zone`.
pub fn truncate_in_zone(unit: Unit, value: i64, zone: &jiff::tz::TimeZone) -> Option<i64> {
    let local = zone::to_local(zone, value);
    let cut = truncate(unit, local)?;
    let below_day =
        matches!(unit, Unit::Microseconds | Unit::Milliseconds | Unit::Second | Unit::Minute | Unit::Hour);
    // Below a day the offset stays; a day or more takes the offset of its start.
    if below_day { Some(cut - (local - value)) } else { zone::to_utc(zone, cut) }
}

fn timestamptz_trunc(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = timestamp(&args[1])?;
    if finite(value) {
        truncate_instant(value, &args[0], &cx.fmt.time_zone)
    } else {
        truncate_infinite(cx, FieldSource::TimestampTz, args)
    }
}

fn timestamptz_trunc_zone(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let value = timestamp(&args[1])?;
    if !finite(value) {
        return truncate_infinite(cx, FieldSource::TimestampTz, args);
    }
    truncate_instant(value, &args[0], &zone::named(text(&args[2])?)?)
}

/// An interval without its parts below a unit.
fn interval_trunc(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (word, ty) = (text(&args[0])?, FieldSource::Interval.name());
    let value = interval(&args[1])?;
    let months =
        |size: i32| Ok(Datum::Interval(Interval { months: value.months / size * size, days: 0, micros: 0 }));
    let time = |size: i64| Ok(Datum::Interval(Interval { micros: value.micros / size * size, ..value }));
    let truncated = match find_unit(word, ty)? {
        Unit::Microseconds => time(1),
        Unit::Milliseconds => time(1000),
        Unit::Second => time(MICROS_PER_SECOND),
        Unit::Minute => time(60 * MICROS_PER_SECOND),
        Unit::Hour => time(3600 * MICROS_PER_SECOND),
        Unit::Day => Ok(Datum::Interval(Interval { micros: 0, ..value })),
        Unit::Month => months(1),
        Unit::Quarter => months(3),
        Unit::Year => months(12),
        Unit::Decade => months(120),
        Unit::Century => months(1200),
        Unit::Millennium => months(12000),
        Unit::Week => Err(unsupported(word, ty).with_detail("Months usually have fractional weeks.")),
        unit if is_field(unit) => Err(unknown(word, ty)),
        _ => Err(unsupported(word, ty)),
    }?;
    Ok(if value.is_finite() { truncated } else { Datum::Interval(value) })
}

/// `date_bin(stride, value, origin)`: the start of the bin that the value lies in.
fn bin(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (stride, value, origin) = (interval(&args[0])?, timestamp(&args[1])?, timestamp(&args[2])?);
    if !finite(value) {
        return Ok(args[1].clone());
    }
    if !finite(origin) {
        return Err(out_of_range("origin"));
    }
    if !stride.is_finite() {
        return Err(super::overflow("timestamps cannot be binned into infinite intervals"));
    }
    if stride.months != 0 {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "timestamps cannot be binned into intervals containing months or years",
        ));
    }
    let days = i64::from(stride.days).checked_mul(MICROS_PER_DAY);
    let width =
        days.and_then(|days| days.checked_add(stride.micros)).ok_or_else(|| out_of_range("interval"))?;
    if width <= 0 {
        return Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "stride must be greater than zero"));
    }
    let apart = value.checked_sub(origin).ok_or_else(|| out_of_range("interval"))?;
    checked_timestamp(value.checked_sub(apart.rem_euclid(width)))
}

pub(super) const TABLE: Table = &[
    ("extract_date", |cx, args| extract(cx, FieldSource::Date, args)),
    ("extract_time", |cx, args| extract(cx, FieldSource::Time, args)),
    ("extract_timetz", |cx, args| extract(cx, FieldSource::TimeTz, args)),
    ("extract_timestamp", |cx, args| extract(cx, FieldSource::Timestamp, args)),
    ("extract_timestamptz", |cx, args| extract(cx, FieldSource::TimestampTz, args)),
    ("extract_interval", |cx, args| extract(cx, FieldSource::Interval, args)),
    ("time_part", |cx, args| date_part_float(cx, FieldSource::Time, args)),
    ("timetz_part", |cx, args| date_part_float(cx, FieldSource::TimeTz, args)),
    ("timestamp_part", |cx, args| date_part_float(cx, FieldSource::Timestamp, args)),
    ("timestamptz_part", |cx, args| date_part_float(cx, FieldSource::TimestampTz, args)),
    ("interval_part", |cx, args| date_part_float(cx, FieldSource::Interval, args)),
    ("timestamp_trunc", timestamp_trunc),
    ("timestamptz_trunc", timestamptz_trunc),
    ("timestamptz_trunc_zone", timestamptz_trunc_zone),
    ("interval_trunc", interval_trunc),
    ("timestamp_bin", bin),
    ("timestamptz_bin", bin),
];
