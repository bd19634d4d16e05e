//! Arithmetic of intervals, whose months, days and time do not convert into each other by themselves.

use super::out_of_range;
use crate::args::{self, division_by_zero, interval};
use crate::{KernelContext, Table};
use sql_types::Result;
use sql_types::types::datetime::MICROS_PER_DAY;
use sql_types::types::datetime::interval::sort_key;
use sql_types::types::{Datum, Interval};

/// The result of finite operands must be finite too.
pub(super) fn finite_result(months: Option<i32>, days: Option<i32>, micros: Option<i64>) -> Result<Interval> {
    let value =
        months.zip(days).zip(micros).map(|((months, days), micros)| Interval { months, days, micros });
    value.filter(|value| value.is_finite()).ok_or_else(|| out_of_range("interval"))
}

pub(super) fn negated(value: Interval) -> Result<Interval> {
    subtract_intervals(Interval::default(), value)
}

/// The sum of two intervals, field by field.
pub(crate) fn add_intervals(a: Interval, b: Interval) -> Result<Interval> {
    match (a.is_finite(), b.is_finite()) {
        (true, true) => finite_result(
            a.months.checked_add(b.months),
            a.days.checked_add(b.days),
            a.micros.checked_add(b.micros),
        ),
        (false, false) if a != b => Err(out_of_range("interval")),
        (false, _) => Ok(a),
        (true, false) => Ok(b),
    }
}

/// Six digits after the point.
fn round6(value: f64) -> f64 {
    (value * 1e6).round_ties_even() / 1e6
}

/// Scales an interval; fractions of months become days, of days time.
fn scale_interval(value: Interval, by: impl Fn(f64) -> f64) -> Result<Interval> {
    // An infinite operand gives an infinity, or NaN where the result is undefined.
    if !value.is_finite() {
        return infinite_result(by(f64::from(value.months) * f64::INFINITY));
    }
    let fits = |value: f64| value.is_finite() && value.abs() < 2_147_483_648.0;
    let (months, days) = (by(f64::from(value.months)), by(f64::from(value.days)));
    if !fits(months) || !fits(days) {
        return Err(out_of_range("interval"));
    }
    let whole_months = months.trunc();
    let mut whole_days = days.trunc();
    let month_days = round6((months - whole_months) * 30.0);
    let mut seconds = round6((days - whole_days + month_days - month_days.trunc()) * 86_400.0);
    if seconds.abs() >= 86_400.0 {
        let extra = (seconds / 86_400.0).trunc();
        whole_days += extra;
        seconds -= extra * 86_400.0;
    }
    whole_days += month_days.trunc();
    let micros = (by(value.micros as f64) + seconds * 1e6).round_ties_even();
    if !fits(whole_days) || !micros.is_finite() || micros.abs() >= 9_223_372_036_854_775_808.0 {
        return Err(out_of_range("interval"));
    }
    Ok(Interval { months: whole_months as i32, days: whole_days as i32, micros: micros as i64 })
}

/// The difference of two intervals, field by field.
pub(crate) fn subtract_intervals(a: Interval, b: Interval) -> Result<Interval> {
    match (a.is_finite(), b.is_finite()) {
        (true, true) => finite_result(
            a.months.checked_sub(b.months),
            a.days.checked_sub(b.days),
            a.micros.checked_sub(b.micros),
        ),
        (false, true) => Ok(a),
        (_, false) => add_intervals(a, Interval::infinity(b.months < 0)),
    }
}

fn infinite_result(sign: f64) -> Result<Interval> {
    if sign.is_nan() { Err(out_of_range("interval")) } else { Ok(Interval::infinity(sign > 0.0)) }
}

fn product(cx: &KernelContext<'_>, value: &Datum, factor: &Datum) -> Result<Datum> {
    let (value, factor) = (interval(value)?, args::float8(factor)?);
    match factor.is_infinite() && cx.behavior().has_infinite_intervals {
        true => infinite_result(sort_key(&value).signum() as f64 * factor),
        false => multiply_interval(value, factor),
    }
    .map(Datum::Interval)
}

fn justified(value: &Datum, justify: fn(Interval) -> Result<Interval>) -> Result<Datum> {
    let value = interval(value)?;
    Ok(Datum::Interval(if value.is_finite() { justify(value)? } else { value }))
}

/// An interval times a number.
pub(crate) fn multiply_interval(value: Interval, by: f64) -> Result<Interval> {
    scale_interval(value, |field| field * by)
}

/// An interval divided by a number.
pub(crate) fn divide_interval(value: Interval, by: f64) -> Result<Interval> {
    if by == 0.0 {
        return Err(division_by_zero());
    }
    scale_interval(value, |field| field / by)
}

fn justify_hours(value: Interval) -> Result<Interval> {
    let mut days = i64::from(value.days) + value.micros / MICROS_PER_DAY;
    let mut micros = value.micros % MICROS_PER_DAY;
    if days > 0 && micros < 0 {
        micros += MICROS_PER_DAY;
        days -= 1;
    } else if days < 0 && micros > 0 {
        micros -= MICROS_PER_DAY;
        days += 1;
    }
    Ok(Interval { days: i32::try_from(days).map_err(|_| out_of_range("interval"))?, micros, ..value })
}

fn justify_days(value: Interval) -> Result<Interval> {
    let mut months = i64::from(value.months) + i64::from(value.days / 30);
    let mut days = value.days % 30;
    if months > 0 && days < 0 {
        days += 30;
        months -= 1;
    } else if months < 0 && days > 0 {
        days -= 30;
        months += 1;
    }
    Ok(Interval { months: i32::try_from(months).map_err(|_| out_of_range("interval"))?, days, ..value })
}

/// Both at once: 30 days are a month and 24 hours a day, and all parts get one sign.
fn justify_interval(value: Interval) -> Result<Interval> {
    // The days are brought near the months first, so that the sum of both steps cannot overflow between them.
    let grows = i64::from(value.days.signum()) * value.micros.signum() > 0;
    let value = justify_hours(if grows { justify_days(value)? } else { value })?;
    let mut value = justify_days(value)?;
    if value.months > 0 && (value.days < 0 || (value.days == 0 && value.micros < 0)) {
        value.days += 30;
        value.months -= 1;
    } else if value.months < 0 && (value.days > 0 || (value.days == 0 && value.micros > 0)) {
        value.days -= 30;
        value.months += 1;
    }
    if value.days > 0 && value.micros < 0 {
        value.micros += MICROS_PER_DAY;
        value.days -= 1;
    } else if value.days < 0 && value.micros > 0 {
        value.micros -= MICROS_PER_DAY;
        value.days += 1;
    }
    Ok(value)
}

pub(super) const TABLE: Table = &[
    ("interval_pl", |_, args| Ok(Datum::Interval(add_intervals(interval(&args[0])?, interval(&args[1])?)?))),
    ("interval_mi", |_, args| {
        Ok(Datum::Interval(subtract_intervals(interval(&args[0])?, interval(&args[1])?)?))
    }),
    ("interval_um", |_, args| Ok(Datum::Interval(negated(interval(&args[0])?)?))),
    ("interval_mul", |cx, args| product(cx, &args[0], &args[1])),
    ("mul_d_interval", |cx, args| product(cx, &args[1], &args[0])),
    ("interval_div", |_, args| {
        Ok(Datum::Interval(divide_interval(interval(&args[0])?, args::float8(&args[1])?)?))
    }),
    ("interval_justify_hours", |_, args| justified(&args[0], justify_hours)),
    ("interval_justify_days", |_, args| justified(&args[0], justify_days)),
    ("interval_justify_interval", |_, args| justified(&args[0], justify_interval)),
];
