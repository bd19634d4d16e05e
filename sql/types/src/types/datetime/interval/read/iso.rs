//! Intervals of ISO 8601: with designators (`P1Y2M3DT4H5M6S`), and the alternative form
//! (`P0001-02-03T04:05:06`, `P00010203T040506`).

use super::{Fault, Sum};
use crate::types::datetime::unit::Unit;

/// Numbers up to here keep their fraction.
const LARGEST: f64 = 1e15;

/// What is left of a text.
struct Rest<'a>(&'a str);

struct Number {
    whole: i64,
    part: f64,
    /// Digits before the point.
    width: usize,
}

impl Rest<'_> {
    fn next(&mut self) -> Option<char> {
        let first = self.0.chars().next()?;
        self.0 = &self.0[first.len_utf8()..];
        Some(first)
    }

    /// A number, with an exponent where one appears.
    fn number(&mut self) -> Result<Number, Fault> {
        let bytes = self.0.as_bytes();
        let digits = |at: usize| bytes.iter().skip(at).take_while(|b| b.is_ascii_digit()).count();
        let sign = usize::from(bytes.first() == Some(&b'-'));
        let width = digits(sign);
        let mut end = sign + width;
        let mut any = width;
        if bytes.get(end) == Some(&b'.') {
            any += digits(end + 1);
            end += 1 + digits(end + 1);
        }
        if any == 0 {
            return Err(Fault::Format);
        }
        if matches!(bytes.get(end), Some(b'e' | b'E')) {
            let sign = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
            let power = digits(end + 1 + sign);
            end += if power == 0 { 0 } else { 1 + sign + power };
        }
        let (text, rest) = self.0.split_at(end);
        let value: f64 = text.parse().map_err(|_| Fault::Format)?;
        if value.is_infinite() {
            return Err(Fault::Format);
        }
        if value.abs() > LARGEST {
            return Err(Fault::Range);
        }
        self.0 = rest;
        Ok(Number { whole: value as i64, part: value.fract(), width })
    }
}

pub(super) fn read(text: &str) -> Result<Sum, Fault> {
    let mut rest = Rest(text.strip_prefix('P').filter(|rest| !rest.is_empty()).ok_or(Fault::Format)?);
    let mut sum = Sum::default();
    let (mut in_date, mut first) = (true, true);
    while !rest.0.is_empty() {
        if let Some(time) = rest.0.strip_prefix('T') {
            (rest, in_date, first) = (Rest(time), false, true);
            continue;
        }
        let number = rest.number()?;
        let unit = match (in_date, rest.next()) {
            (true, Some('Y')) => Unit::Year,
            (true, Some('M')) => Unit::Month,
            (true, Some('W')) => Unit::Week,
            (true, Some('D')) => Unit::Day,
            (false, Some('H')) => Unit::Hour,
            (false, Some('M')) => Unit::Minute,
            (false, Some('S')) => Unit::Second,
            (true, end @ (None | Some('T' | '-'))) => {
                date(number, end, first, &mut rest, &mut sum)?;
                (in_date, first) = (false, true);
                continue;
            }
            (false, end @ (None | Some(':'))) => {
                time(number, end.is_none(), first, &mut rest, &mut sum)?;
                return Ok(sum);
            }
            _ => return Err(Fault::Format),
        };
        sum.add(unit, number.whole, number.part)?;
        first = false;
    }
    Ok(sum)
}

/// `yyyymmdd`, `yyyy`, `yyyy-mm` or `yyyy-mm-dd`, up to the `T` of a time.
fn date(
    year: Number,
    end: Option<char>,
    first: bool,
    rest: &mut Rest<'_>,
    sum: &mut Sum,
) -> Result<(), Fault> {
    if !first {
        return Err(Fault::Format);
    }
    if end != Some('-') {
        if year.width != 8 {
            return sum.add(Unit::Year, year.whole, year.part);
        }
        sum.add(Unit::Year, year.whole / 10_000, 0.0)?;
        sum.add(Unit::Month, year.whole / 100 % 100, 0.0)?;
        return sum.add(Unit::Day, year.whole % 100, year.part);
    }
    sum.add(Unit::Year, year.whole, year.part)?;
    let month = rest.number()?;
    sum.add(Unit::Month, month.whole, month.part)?;
    if rest.0.starts_with('-') {
        rest.next();
        let day = rest.number()?;
        sum.add(Unit::Day, day.whole, day.part)?;
    }
    if rest.0.is_empty() || rest.0.starts_with('T') { Ok(()) } else { Err(Fault::Format) }
}

/// `hhmmss`, `hh`, `hh:mm` or `hh:mm:ss`, up to the end.
fn time(hour: Number, ends: bool, first: bool, rest: &mut Rest<'_>, sum: &mut Sum) -> Result<(), Fault> {
    if !first {
        return Err(Fault::Format);
    }
    if ends && hour.width == 6 {
        sum.add(Unit::Hour, hour.whole / 10_000, 0.0)?;
        sum.add(Unit::Minute, hour.whole / 100 % 100, 0.0)?;
        sum.add(Unit::Second, hour.whole % 100, 0.0)?;
        return sum.add(Unit::Microseconds, 0, hour.part);
    }
    sum.add(Unit::Hour, hour.whole, hour.part)?;
    if ends {
        return Ok(());
    }
    let minute = rest.number()?;
    sum.add(Unit::Minute, minute.whole, minute.part)?;
    if rest.0.starts_with(':') {
        rest.next();
        let second = rest.number()?;
        sum.add(Unit::Second, second.whole, second.part)?;
    }
    if rest.0.is_empty() { Ok(()) } else { Err(Fault::Format) }
}
