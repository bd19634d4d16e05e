//! Intervals: their input (`read`), modifiers, the four output styles, and their order.

mod read;

use super::calendar::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND};
use super::print::fraction;
use crate::Result;
use crate::types::datum::Interval;
use crate::types::format::IntervalStyle;
use std::io::Write;

pub use read::input;

macro_rules! put {
    ($out:expr, $($arg:tt)*) => {
        write!($out, $($arg)*).expect("a Vec takes every write")
    };
}

/// Field bits of an interval's modifier, as PostgreSQL numbers them.
const MONTH: i32 = 1 << 1;
const YEAR: i32 = 1 << 2;
const DAY: i32 = 1 << 3;
const HOUR: i32 = 1 << 10;
const MINUTE: i32 = 1 << 11;
const SECOND: i32 = 1 << 12;

/// The field bits of a modifier that names every field, or none.
const ALL_FIELDS: i32 = 0x7fff;

fn fields_of(typmod: i32) -> i32 {
    if typmod < 0 { ALL_FIELDS } else { typmod >> 16 & ALL_FIELDS }
}

/// Cuts an interval to the fields and precision of its modifier.
pub fn apply_typmod(value: Interval, typmod: i32) -> Result<Interval> {
    if typmod < 0 || !value.is_finite() {
        return Ok(value);
    }
    let precision = typmod & 0xffff;
    let mut value = value;
    let unit = match fields_of(typmod) {
        ALL_FIELDS => 1,
        YEAR => {
            return Ok(Interval { months: value.months / 12 * 12, days: 0, micros: 0 });
        }
        range if range & (DAY | HOUR | MINUTE | SECOND) == 0 => {
            return Ok(Interval { days: 0, micros: 0, ..value });
        }
        range if range & SECOND != 0 => 1,
        range if range & MINUTE != 0 => MICROS_PER_MINUTE,
        range if range & HOUR != 0 => MICROS_PER_HOUR,
        _ => MICROS_PER_DAY,
    };
    if unit == MICROS_PER_DAY {
        value.micros = 0;
    } else {
        value.micros = value.micros / unit * unit;
    }
    if precision < 6 {
        let half = 10_u64.pow(6 - precision as u32) / 2;
        i64::try_from(value.micros.unsigned_abs() + half).map_err(|_| super::overflow("interval"))?;
        value.micros = super::round_micros(value.micros, precision);
    }
    Ok(value)
}

/// An interval by fields, each with its own sign.
struct Fields {
    year: i64,
    month: i64,
    day: i64,
    hour: i64,
    minute: i64,
    second: i64,
    micros: i64,
}

pub fn output(value: Interval, style: IntervalStyle, out: &mut Vec<u8>) {
    let fields = Fields {
        year: i64::from(value.months / 12),
        month: i64::from(value.months % 12),
        day: i64::from(value.days),
        hour: value.micros / MICROS_PER_HOUR,
        minute: value.micros / MICROS_PER_MINUTE % 60,
        second: value.micros / MICROS_PER_SECOND % 60,
        micros: value.micros % MICROS_PER_SECOND,
    };
    match style {
        IntervalStyle::Postgres => postgres(&fields, out),
        IntervalStyle::PostgresVerbose => verbose(&fields, out),
        IntervalStyle::Iso8601 => iso(&fields, out),
        IntervalStyle::SqlStandard => sql_standard(fields, out),
    }
}

fn postgres(f: &Fields, out: &mut Vec<u8>) {
    let (mut first, mut before) = (true, false);
    for (value, unit) in [(f.year, "year"), (f.month, "mon"), (f.day, "day")] {
        if value == 0 {
            continue;
        }
        let space = if first { "" } else { " " };
        let plus = if before && value > 0 { "+" } else { "" };
        let plural = if value == 1 { "" } else { "s" };
        put!(out, "{space}{plus}{value} {unit}{plural}");
        before = value < 0;
        first = false;
    }
    let negative = f.hour < 0 || f.minute < 0 || f.second < 0 || f.micros < 0;
    let zero = f.hour == 0 && f.minute == 0 && f.second == 0 && f.micros == 0;
    if first || !zero {
        let space = if first { "" } else { " " };
        let sign = if negative {
            "-"
        } else if before {
            "+"
        } else {
            ""
        };
        put!(out, "{space}{sign}{:02}:{:02}:{:02}", f.hour.abs(), f.minute.abs(), f.second.abs());
        fraction(f.micros.abs(), out);
    }
}

fn verbose(f: &Fields, out: &mut Vec<u8>) {
    let (mut first, mut before) = (true, false);
    out.push(b'@');
    for (value, unit) in
        [(f.year, "year"), (f.month, "mon"), (f.day, "day"), (f.hour, "hour"), (f.minute, "min")]
    {
        if value == 0 {
            continue;
        }
        let shown = if first {
            before = value < 0;
            value.abs()
        } else if before {
            -value
        } else {
            value
        };
        put!(out, " {shown} {unit}{}", if shown == 1 { "" } else { "s" });
        first = false;
    }
    if f.second != 0 || f.micros != 0 {
        out.push(b' ');
        if f.second < 0 || f.micros < 0 {
            if first {
                before = true;
            } else if !before {
                out.push(b'-');
            }
        } else if before {
            out.push(b'-');
        }
        put!(out, "{}", f.second.abs());
        fraction(f.micros.abs(), out);
        put!(out, " sec{}", if f.second.abs() != 1 || f.micros != 0 { "s" } else { "" });
        first = false;
    }
    if first {
        out.extend_from_slice(b" 0");
    }
    if before {
        out.extend_from_slice(b" ago");
    }
}

fn iso(f: &Fields, out: &mut Vec<u8>) {
    let all = [f.year, f.month, f.day, f.hour, f.minute, f.second, f.micros];
    if all.iter().all(|value| *value == 0) {
        return out.extend_from_slice(b"PT0S");
    }
    out.push(b'P');
    for (value, letter) in [(f.year, 'Y'), (f.month, 'M'), (f.day, 'D')] {
        if value != 0 {
            put!(out, "{value}{letter}");
        }
    }
    if all[3..].iter().any(|value| *value != 0) {
        out.push(b'T');
    }
    for (value, letter) in [(f.hour, 'H'), (f.minute, 'M')] {
        if value != 0 {
            put!(out, "{value}{letter}");
        }
    }
    if f.second != 0 || f.micros != 0 {
        if f.second < 0 || f.micros < 0 {
            out.push(b'-');
        }
        put!(out, "{}", f.second.abs());
        fraction(f.micros.abs(), out);
        out.push(b'S');
    }
}

fn sql_standard(mut f: Fields, out: &mut Vec<u8>) {
    let all = [f.year, f.month, f.day, f.hour, f.minute, f.second, f.micros];
    let negative = all.iter().any(|value| *value < 0);
    let positive = all.iter().any(|value| *value > 0);
    let year_month = f.year != 0 || f.month != 0;
    let has_day = f.day != 0;
    let day_time = all[2..].iter().any(|value| *value != 0);
    let standard = !(negative && positive || year_month && day_time);
    if negative && standard {
        out.push(b'-');
        for value in
            [&mut f.year, &mut f.month, &mut f.day, &mut f.hour, &mut f.minute, &mut f.second, &mut f.micros]
        {
            *value = -*value;
        }
    }
    let time_negative = f.hour < 0 || f.minute < 0 || f.second < 0 || f.micros < 0;
    if !negative && !positive {
        return out.push(b'0');
    }
    if !standard {
        let sign = |negative: bool| if negative { '-' } else { '+' };
        put!(out, "{}{}-{} ", sign(f.year < 0 || f.month < 0), f.year.abs(), f.month.abs());
        put!(out, "{}{} ", sign(f.day < 0), f.day.abs());
        put!(out, "{}{}:{:02}:{:02}", sign(time_negative), f.hour.abs(), f.minute.abs(), f.second.abs());
        return fraction(f.micros.abs(), out);
    }
    if year_month {
        return put!(out, "{}-{}", f.year, f.month);
    }
    if has_day {
        put!(out, "{} ", f.day);
    }
    put!(out, "{}:{:02}:{:02}", f.hour, f.minute, f.second);
    fraction(f.micros, out);
}

/// Microseconds of an interval as intervals compare: a month is 30 days, a day 24 hours.
pub fn sort_key(value: &Interval) -> i128 {
    (i128::from(value.months) * 30 + i128::from(value.days)) * i128::from(MICROS_PER_DAY)
        + i128::from(value.micros)
}
