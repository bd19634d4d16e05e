//! Intervals as text: `1 day 2:03`, `1-2`, `@ 3 mins ago`, and what is left to ISO 8601 (`iso`).

mod iso;

use super::{ALL_FIELDS, DAY, HOUR, MINUTE, MONTH, SECOND, YEAR, fields_of};
use crate::types::datetime::calendar::{
    MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND,
};
use crate::types::datetime::field::{Field, split};
use crate::types::datetime::unit::Unit;
use crate::types::datum::Interval;
use crate::types::format::{IntervalStyle, OutputFormat};
use crate::types::io::invalid_syntax;
use crate::{Result, SqlError, SqlState};

/// Maximum length of the text that is read.
const MAX_LEN: usize = 240;

/// This is how `-infinity` prints under PostgreSQL 15. Its time is out of range without the sign.
const LOWEST: &str = "-178956970 years -8 mons -2147483648 days -2562047788:00:54.775808";

enum Fault {
    Format,
    /// A field too large for its place.
    Range,
}

/// Reads an interval; the modifier's fields decide what a bare number means and what is kept.
pub fn input(text: &str, typmod: i32, fmt: &OutputFormat) -> Result<Interval> {
    let read = match read(text, fields_of(typmod), fmt) {
        Err(Fault::Format) => match &*text.trim().to_ascii_lowercase() {
            "infinity" | "+infinity" => return Ok(Interval::INFINITY),
            "-infinity" | LOWEST => return Ok(Interval::NEG_INFINITY),
            _ => iso::read(text),
        },
        read => read,
    };
    let sum = read.map_err(|fault| match fault {
        Fault::Format => SqlError::new(
            SqlState::INVALID_DATETIME_FORMAT,
            invalid_syntax("interval", text).message().to_owned(),
        ),
        Fault::Range => SqlError::new(
            SqlState::INTERVAL_FIELD_OVERFLOW,
            format!("interval field value out of range: \"{text}\""),
        ),
    })?;
    let months = i64::from(sum.years) * 12 + i64::from(sum.months);
    let months = i32::try_from(months)
        .map_err(|_| SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "interval out of range"))?;
    Ok(Interval { months, days: sum.days, micros: sum.micros })
}

/// The fields while they are summed; each overflows on its own.
#[derive(Default)]
struct Sum {
    years: i32,
    months: i32,
    days: i32,
    micros: i64,
}

/// Adds a field's value times the size of its unit.
fn add_to(total: &mut i32, value: i64, size: i32) -> Result<(), Fault> {
    let value = i32::try_from(value).ok().and_then(|value| value.checked_mul(size));
    *total = value.and_then(|value| total.checked_add(value)).ok_or(Fault::Range)?;
    Ok(())
}

impl Sum {
    /// `value` and `fraction` (of the same sign) of a unit of that many microseconds.
    fn add_micros(&mut self, value: i64, fraction: f64, size: i64) -> Result<(), Fault> {
        let whole = value.checked_mul(size).and_then(|value| self.micros.checked_add(value));
        self.micros = whole.ok_or(Fault::Range)?;
        let part = fraction * size as f64;
        let mut micros = part as i64;
        let rest = part - micros as f64;
        if rest.abs() > 0.5 {
            micros += if rest > 0.0 { 1 } else { -1 };
        }
        self.micros = self.micros.checked_add(micros).ok_or(Fault::Range)?;
        Ok(())
    }

    /// A fraction of a unit of that many days.
    fn add_part_of_days(&mut self, fraction: f64, size: i32) -> Result<(), Fault> {
        let part = fraction * f64::from(size);
        add_to(&mut self.days, part as i64, 1)?;
        self.add_micros(0, part - part.trunc(), MICROS_PER_DAY)
    }

    fn add_years(&mut self, value: i64, fraction: f64, size: i32) -> Result<(), Fault> {
        add_to(&mut self.years, value, size)?;
        add_to(&mut self.months, (fraction * f64::from(size) * 12.0).round_ties_even() as i64, 1)
    }

    fn add(&mut self, unit: Unit, value: i64, fraction: f64) -> Result<(), Fault> {
        match unit {
            Unit::Microseconds => self.add_micros(value, fraction, 1),
            Unit::Milliseconds => self.add_micros(value, fraction, 1000),
            Unit::Second => self.add_micros(value, fraction, MICROS_PER_SECOND),
            Unit::Minute => self.add_micros(value, fraction, MICROS_PER_MINUTE),
            Unit::Hour => self.add_micros(value, fraction, MICROS_PER_HOUR),
            Unit::Day => {
                add_to(&mut self.days, value, 1)?;
                self.add_micros(0, fraction, MICROS_PER_DAY)
            }
            Unit::Week => {
                add_to(&mut self.days, value, 7)?;
                self.add_part_of_days(fraction, 7)
            }
            Unit::Month => {
                add_to(&mut self.months, value, 1)?;
                self.add_part_of_days(fraction, 30)
            }
            Unit::Year => self.add_years(value, fraction, 1),
            Unit::Decade => self.add_years(value, fraction, 10),
            Unit::Century => self.add_years(value, fraction, 100),
            Unit::Millennium => self.add_years(value, fraction, 1000),
            _ => Err(Fault::Format),
        }
    }

    fn negate(&mut self) -> Result<(), Fault> {
        let turned = |value: i32| value.checked_neg().ok_or(Fault::Range);
        self.micros = self.micros.checked_neg().ok_or(Fault::Range)?;
        (self.days, self.months, self.years) =
            (turned(self.days)?, turned(self.months)?, turned(self.years)?);
        Ok(())
    }
}

/// The unit of a number without one: the last field of the modifier.
fn default_unit(fields: i32) -> Unit {
    match fields {
        ALL_FIELDS => Unit::Second,
        fields if fields & SECOND != 0 => Unit::Second,
        fields if fields & MINUTE != 0 => Unit::Minute,
        fields if fields & HOUR != 0 => Unit::Hour,
        fields if fields & DAY != 0 => Unit::Day,
        fields if fields & MONTH != 0 => Unit::Month,
        fields if fields & YEAR != 0 => Unit::Year,
        _ => Unit::Second,
    }
}

/// The places that fields took: no unit comes twice, and a time takes all of its units.
#[derive(Default)]
struct Seen(u32);

impl Seen {
    const SECONDS: [Unit; 3] = [Unit::Second, Unit::Milliseconds, Unit::Microseconds];
    const TIME: [Unit; 5] = [Unit::Hour, Unit::Minute, Unit::Second, Unit::Milliseconds, Unit::Microseconds];

    fn mark(&mut self, units: &[Unit]) -> Result<(), Fault> {
        let mask = units.iter().fold(0, |mask, unit| mask | 1 << *unit as u32);
        if self.0 & mask != 0 {
            return Err(Fault::Format);
        }
        self.0 |= mask;
        Ok(())
    }
}

fn read(text: &str, range: i32, fmt: &OutputFormat) -> Result<Sum, Fault> {
    let fields = split(text, MAX_LEN).ok_or(Fault::Format)?;
    if fmt.postgres_version.behavior().checks_datetimes_strictly && has_stray_word(&fields) {
        return Err(Fault::Format);
    }
    let signed = |field: &Field| matches!(field, Field::Zone(_) | Field::Signed(_));
    // In the SQL standard's style a leading sign counts for every field, if it is the only one.
    let all_negative = fmt.interval_style == IntervalStyle::SqlStandard
        && matches!(fields.first(), Some(Field::Zone(text)) if text.starts_with('-'))
        && !fields.iter().skip(1).any(signed);
    let mut sum = Sum::default();
    let mut seen = Seen::default();
    let mut ago = false;
    let mut unit: Option<Unit> = None;
    // From the end: a unit comes after its number, and holds until another one comes.
    for field in fields.iter().rev() {
        let time = match field {
            Field::Time(text) => Some(clock(text, range)?),
            Field::Zone(text) if text.contains(':') => {
                let micros = clock(&text[1..], range).map_err(|_| Fault::Format)?;
                Some(if text.starts_with('-') { -micros } else { micros })
            }
            _ => None,
        };
        if let Some(micros) = time {
            seen.mark(&Seen::TIME)?;
            sum.micros = if all_negative { -micros.abs() } else { micros };
            // A bare number in front of a time is days.
            unit = Some(Unit::Day);
            continue;
        }
        match field {
            Field::Word(word) if word == "ago" => {
                ago = true;
                // Before it a number needs a unit of its own: this one is none of an interval.
                unit = Some(Unit::Timezone);
                continue;
            }
            Field::Word(word) => unit = Some(Unit::of_interval(word).ok_or(Fault::Format)?),
            Field::Signed(_) | Field::Time(_) => return Err(Fault::Format),
            Field::Number(text) | Field::Date(text) | Field::Zone(text) => {
                let amount = Amount::read(text)?;
                let of = if amount.months { Unit::Month } else { unit.unwrap_or(default_unit(range)) };
                let sign = |negative: bool| if all_negative && !negative { -1 } else { 1 };
                let value = amount.value * sign(amount.value < 0);
                let part = amount.part * f64::from(sign(amount.part < 0.0) as i32);
                sum.add(of, value, part)?;
                match of {
                    Unit::Second if part != 0.0 => seen.mark(&Seen::SECONDS)?,
                    of => seen.mark(&[of])?,
                }
                unit = Some(if of == Unit::Hour { Unit::Day } else { of });
            }
        }
    }
    if seen.0 == 0 {
        return Err(Fault::Format);
    }
    if ago {
        sum.negate()?;
    }
    Ok(sum)
}

/// Whether a unit follows no number, or `ago` is not last.
fn has_stray_word(fields: &[Field]) -> bool {
    fields.iter().enumerate().any(|(at, field)| match field {
        Field::Word(word) if word == "ago" => at + 1 < fields.len(),
        Field::Word(_) => at == 0 || matches!(fields[at - 1], Field::Word(_)),
        _ => false,
    })
}

/// A signed number, or `years-months`.
struct Amount {
    value: i64,
    part: f64,
    months: bool,
}

impl Amount {
    fn read(text: &str) -> Result<Amount, Fault> {
        let negative = text.starts_with('-');
        let (value, rest) = whole(text)?;
        if let Some(months) = rest.strip_prefix('-') {
            let (months, rest) = whole(months)?;
            if !(0..12).contains(&months) {
                return Err(Fault::Range);
            }
            if !rest.is_empty() {
                return Err(Fault::Format);
            }
            let months = if negative { -months } else { months };
            let value = value.checked_mul(12).and_then(|value| value.checked_add(months));
            return Ok(Amount { value: value.ok_or(Fault::Range)?, part: 0.0, months: true });
        }
        let part = fraction(rest)?;
        Ok(Amount { value, part: if negative { -part } else { part }, months: false })
    }
}

/// The whole number that a text starts with (0 without one), and what follows it.
fn whole(text: &str) -> Result<(i64, &str), Fault> {
    let sign = usize::from(text.starts_with(['+', '-']));
    let digits = text[sign..].bytes().take_while(u8::is_ascii_digit).count();
    if digits == 0 {
        return Ok((0, text));
    }
    let (number, rest) = text.split_at(sign + digits);
    Ok((number.parse().map_err(|_| Fault::Range)?, rest))
}

/// Nothing, or a point and digits.
fn fraction(text: &str) -> Result<f64, Fault> {
    match text.strip_prefix('.') {
        None if text.is_empty() => Ok(0.0),
        Some("") => Ok(0.0),
        Some(digits) if digits.bytes().all(|b| b.is_ascii_digit()) => text.parse().map_err(|_| Fault::Format),
        _ => Err(Fault::Format),
    }
}

/// `h:m[:s[.f]]`; two parts are `m:s` with a fraction, or where the modifier is MINUTE TO SECOND.
fn clock(text: &str, range: i32) -> Result<i64, Fault> {
    let small = |value: i64| i32::try_from(value).map(i64::from).map_err(|_| Fault::Range);
    let (first, rest) = whole(text)?;
    let (second, rest) = whole(rest.strip_prefix(':').ok_or(Fault::Format)?)?;
    let second = small(second)?;
    let (hours, minutes, seconds, part) = match rest.strip_prefix(':') {
        Some(rest) => {
            let (seconds, rest) = whole(rest)?;
            (first, second, small(seconds)?, fraction(rest)?)
        }
        None if !rest.is_empty() || range == MINUTE | SECOND => (0, small(first)?, second, fraction(rest)?),
        None => (first, second, 0, 0.0),
    };
    if hours < 0 || !(0..60).contains(&minutes) || !(0..=60).contains(&seconds) {
        return Err(Fault::Range);
    }
    let rest = minutes * MICROS_PER_MINUTE
        + seconds * MICROS_PER_SECOND
        + (part * MICROS_PER_SECOND as f64).round_ties_even() as i64;
    hours.checked_mul(MICROS_PER_HOUR).and_then(|hours| hours.checked_add(rest)).ok_or(Fault::Range)
}
