//! Dates and times as people spell them, and as counts since 1970 over PostgreSQL's whole range.

use super::split_digits;
use crate::DateOrder;
use jiff::SignedDuration;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use std::fmt;

pub(crate) const ORDERS: [DateOrder; 3] = [DateOrder::Dmy, DateOrder::Mdy, DateOrder::Ymd];
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const EPOCH: Date = Date::constant(1970, 1, 1);
pub(crate) const DAY_MICROS: i64 = 86_400_000_000;
/// The calendar repeats after 400 years, which have this many days.
const CYCLE_DAYS: i64 = 146_097;
/// Spreadsheets give these numbers to 1970-01-01 and 10000-01-01.
const EPOCH_SERIAL: f64 = 25_569.0;
pub(crate) const MAX_SERIAL: f64 = 2_958_466.0;
/// Counted from 1900, 1904-01-01 has this number.
const SERIAL_OF_1904: f64 = 1462.0;

/// A workbook counts its days from the start of one of these years.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
pub(crate) enum Epoch {
    #[default]
    Year1900,
    Year1904,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Moment<'t> {
    date: Date,
    pub(crate) time: Option<Time<'t>>,
    pub(crate) has_short_year: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Time<'t> {
    hour: u8,
    /// This is the text from the first colon to the last decimal.
    rest: &'t str,
    /// The zone is empty if there is none.
    pub(crate) zone: &'t str,
}

impl fmt::Display for Moment<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.date)?;
        self.time
            .map_or(Ok(()), |time| write!(f, " {:02}{}{}", time.hour, time.rest.replace(',', "."), time.zone))
    }
}

/// Parses only ISO 8601, which the server reads as it stands.
#[inline]
pub(crate) fn parse_iso(text: &str) -> Option<Moment<'_>> {
    let (date, rest) = text.split_at_checked(10)?;
    let [y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2] = *date.as_bytes() else { return None };
    let year = i16::from(pair(y1, y2)?) * 100 + i16::from(pair(y3, y4)?);
    let date = Date::new(year, pair(m1, m2)?, pair(d1, d2)?).ok().filter(|_| year > 0)?;
    let time = match rest.as_bytes() {
        [] => None,
        [b' ' | b'T', clock @ ..]
            if !clock.iter().any(|byte| matches!(byte, b',' | b'M' | b'm' | 0x80..)) =>
        {
            Some(parse_time(&rest[1..])?)
        }
        _ => return None,
    };
    Some(Moment { date, time, has_short_year: false })
}

fn pair(tens: u8, ones: u8) -> Option<i8> {
    (tens.is_ascii_digit() && ones.is_ascii_digit())
        .then(|| ((tens - b'0') * 10 + (ones - b'0')).cast_signed())
}

/// The order matters only if the text leaves it open. A year of two digits is between 1970 and 2069, as in PostgreSQL.
pub(crate) fn parse(text: &str, order: DateOrder) -> Option<Moment<'_>> {
    let (a, first, rest) = token(text)?;
    let (b, second, rest) = token(rest)?;
    let (c, rest) = split_digits(rest);
    let is_numeric =
        (first == second && ["/", "-", ".", ". "].contains(&first)) || (first, second) == ("年", "月");
    let is_padded = [a, b, c].iter().all(|part| part.len() == 2);
    let (year, month, day) = match (month_number(a), month_number(b), order) {
        (Some(month), ..) => (c, month, b),
        (_, Some(month), _) if a.len() == 4 => (a, month, c),
        (_, Some(month), _) => (c, month, a),
        _ if !is_numeric || b.len() > 2 => return None,
        _ if a.len() == 4 => (a, b.parse().ok()?, c),
        // This is a version number, such as 1.2.10.
        _ if a.len() > 2 || (first == "." && c.len() == 2 && !is_padded) => return None,
        (.., DateOrder::Dmy) => (c, b.parse().ok()?, a),
        (.., DateOrder::Mdy) => (c, a.parse().ok()?, b),
        (.., DateOrder::Ymd) if is_padded => (a, b.parse().ok()?, c),
        _ => return None,
    };
    let full_year = match (year.len(), year.parse::<i16>().ok()?) {
        (4, year @ 1000..) => year,
        (2, year) => year + if year < 70 { 2000 } else { 1900 },
        _ => return None,
    };
    let date = Date::new(full_year, month, day.parse().ok().filter(|_| day.len() <= 2)?).ok()?;
    let time = match rest.strip_prefix('日').unwrap_or(rest) {
        "" => None,
        rest => Some(parse_time(rest.strip_prefix(['T', ' ', ','])?.trim_start())?),
    };
    Some(Moment { date, time, has_short_year: year.len() == 2 })
}

/// Returns a word or number, the separator after it, and the rest.
fn token(text: &str) -> Option<(&str, &str, &str)> {
    let (word, rest) = text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric())?);
    let (separator, rest) = rest.split_at(rest.find(|c: char| !"/-., 年月".contains(c))?);
    (!word.is_empty() && !separator.is_empty()).then_some((word, separator, rest))
}

fn month_number(word: &str) -> Option<i8> {
    let fits = |name: &str| {
        word.len() >= 3 && name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
    };
    (1..).zip(MONTHS).find(|(_, name)| fits(name)).map(|(number, _)| number)
}

pub(crate) fn parse_time(text: &str) -> Option<Time<'_>> {
    fn after_sixtieths(text: &str) -> Option<&str> {
        matches!(text.as_bytes(), [b':', b'0'..=b'5', b'0'..=b'9', ..]).then(|| &text[3..])
    }
    let (hour, rest) = split_digits(text);
    let mut hour = hour.parse::<u8>().ok().filter(|number| *number < 24 && hour.len() <= 2)?;
    let mut suffix = after_sixtieths(rest)?;
    if let Some(after) = after_sixtieths(suffix) {
        let fraction =
            after.strip_prefix(['.', ',']).map(split_digits).filter(|parts| (1..=9).contains(&parts.0.len()));
        suffix = fraction.map_or(after, |parts| parts.1);
    }
    let (rest, mut zone) = (&rest[..rest.len() - suffix.len()], suffix.trim_start_matches([' ', '\u{202f}']));
    if let Some((half @ ("AM" | "am" | "PM" | "pm"), after)) = zone.split_at_checked(2) {
        hour = (1..=12)
            .contains(&hour)
            .then_some(hour % 12 + if half.starts_with(['P', 'p']) { 12 } else { 0 })?;
        zone = after.trim_start_matches(' ');
    }
    match *zone.as_bytes() {
        [] => {}
        _ if ["Z", "UTC", "GMT"].contains(&zone) => zone = "+00",
        [b'+' | b'-', tens, ones]
        | [b'+' | b'-', tens, ones, b':', b'0'..=b'5', b'0'..=b'9']
        | [b'+' | b'-', tens, ones, b'0'..=b'5', b'0'..=b'9']
            if pair(tens, ones)? < 16 => {}
        _ => return None,
    }
    Some(Time { hour, rest, zone })
}

/// Converts a spreadsheet's days, which are exact to a millisecond.
pub(crate) fn serial_micros(days: f64) -> i64 {
    ((days * 86_400_000.0).round() as i64).saturating_mul(1000)
}

/// Spreadsheets count a 29 February 1900, so their numbers agree only from 61 on.
pub(crate) fn format_serial(days: f64, epoch: Epoch) -> Option<String> {
    let days = match epoch {
        Epoch::Year1900 => days,
        Epoch::Year1904 => days + SERIAL_OF_1904,
    };
    (61.0..MAX_SERIAL).contains(&days).then(|| format_timestamp(serial_micros(days - EPOCH_SERIAL), ""))
}

pub(crate) fn format_time(micros: i64) -> String {
    let (sign, seconds, fraction) = (
        if micros < 0 { "-" } else { "" },
        micros.unsigned_abs() / 1_000_000,
        micros.unsigned_abs() % 1_000_000,
    );
    let text =
        format!("{sign}{:02}:{:02}:{:02}.{fraction:06}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// The extreme values stand for the infinities, here and in the functions below.
pub(crate) fn format_date(days: i32) -> String {
    if days.saturating_abs() == i32::MAX { infinity(days.into()) } else { format_day(days.into(), "") }
}

pub(crate) fn format_timestamp(micros: i64, zone: &str) -> String {
    if micros.saturating_abs() == i64::MAX {
        return infinity(micros);
    }
    format_day(
        micros.div_euclid(DAY_MICROS),
        &format!(" {}{zone}", format_time(micros.rem_euclid(DAY_MICROS))),
    )
}

fn infinity(sign: i64) -> String {
    if sign < 0 { "-infinity" } else { "infinity" }.to_owned()
}

fn format_day(days: i64, time: &str) -> String {
    let date = EPOCH.saturating_add(SignedDuration::from_hours(days.rem_euclid(CYCLE_DAYS) * 24));
    let year = i64::from(date.year()) + days.div_euclid(CYCLE_DAYS) * 400;
    let (year, era) = if year > 0 { (year, "") } else { (1 - year, " BC") };
    format!("{year:04}-{:02}-{:02}{time}{era}", date.month(), date.day())
}

/// Reads the server's output of a date, or the date of a timestamp.
pub(crate) fn days_of(text: &str) -> Option<i32> {
    if text.ends_with("infinity") {
        return Some(if text.starts_with('-') { -i32::MAX } else { i32::MAX });
    }
    let mut parts = text.split(['-', ' ']);
    let year = i64::from(parts.next()?.parse::<i32>().ok()?);
    let year = if text.ends_with("BC") { 1 - year } else { year };
    let date =
        Date::new(year.rem_euclid(400) as i16, parts.next()?.parse().ok()?, parts.next()?.parse().ok()?)
            .ok()?;
    (date.duration_since(EPOCH).as_hours() / 24 + year.div_euclid(400) * CYCLE_DAYS).try_into().ok()
}

/// Reads the server's output of a time, or of a zone's offset without its sign.
pub(crate) fn time_micros(text: &str) -> Option<i64> {
    let parts = text.split(':').zip([3.6e9, 6e7, 1e6]);
    parts.map(|(part, unit)| Some((part.parse::<f64>().ok()? * unit).round() as i64)).sum()
}

/// Reads the server's output of a timestamp, with or without a zone.
pub(crate) fn timestamp_micros(text: &str) -> Option<i64> {
    let days = i64::from(days_of(text)?);
    let Some(time) = text.split(' ').nth(1) else { return Some(days.signum() * i64::MAX) };
    let (clock, offset) = time.split_once(['+', '-']).unwrap_or((time, "0"));
    let offset = time_micros(offset)? * if time.contains('-') { -1 } else { 1 };
    days.checked_mul(DAY_MICROS)?.checked_add(time_micros(clock)? - offset)
}
