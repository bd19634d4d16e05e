//! Interprets the fields of a text (`field`) as a date and time.
//!
//! A field's meaning depends on the parts that are known when it comes, and no part may be given twice. So odd texts are taken,
//! or rejected, as PostgreSQL takes them: `20240105 1030`, `mon 5 jan 10:00 2024`, `y2024m3d5`.

use super::abbreviation::{self, Meaning};
use super::calendar::{self, Civil, MICROS_PER_DAY, MICROS_PER_SECOND, days_in_month};
use super::field::{Field, split};
use super::unit::Unit;
use super::word::{Era, Label, Meridiem, SpecialTime, Word};
use super::zone;
use crate::types::format::DateOrder;
use crate::types::io::Io;
use jiff::tz::TimeZone;

/// Maximum length of the text that is read; PostgreSQL's limit is of the same size.
const MAX_LEN: usize = 128;

/// Why a text is not a valid date or time.
#[derive(Debug)]
pub(super) enum Fault {
    Format,
    /// A field outside its range.
    Range,
    /// Month or day outside its range, where another DateStyle might help.
    Order,
    Displacement,
    /// No zone has this name.
    Zone(String),
}

/// What a text is read for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    /// A date, perhaps with a time.
    Date,
    /// A time of day, perhaps with a date that determines a zone's offset.
    Time,
}

/// A set of the parts that a text gives.
type Parts = u16;
const YEAR: Parts = 1;
const MONTH: Parts = 1 << 1;
const DAY: Parts = 1 << 2;
const DATE: Parts = YEAR | MONTH | DAY;
const YEAR_DAY: Parts = 1 << 3;
const HOUR: Parts = 1 << 4;
const MINUTE: Parts = 1 << 5;
const SECOND: Parts = 1 << 6;
const FRACTION: Parts = 1 << 7;
const TIME: Parts = HOUR | MINUTE | SECOND | FRACTION;
const ZONE: Parts = 1 << 8;
const SUMMER: Parts = 1 << 9;
/// An hour was added to the zone's offset.
const SHIFT: Parts = 1 << 10;
const MERIDIAN: Parts = 1 << 11;
const ERA: Parts = 1 << 12;
const WEEKDAY: Parts = 1 << 13;
const SPECIAL: Parts = 1 << 14;
/// The zone is an abbreviation that has meant several offsets.
const CHANGING: Parts = 1 << 15;

/// What a text stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meant {
    Fields,
    Epoch,
    Infinity,
    NegInfinity,
}

/// A time's relation to UTC.
#[derive(Clone, Debug)]
pub(super) enum ZoneField {
    /// Seconds east.
    Offset(i32),
    Named(TimeZone),
    /// A zone's abbreviation that has meant several offsets.
    Changing(TimeZone, String),
}

/// The fields of a text, checked.
pub(super) struct Reading {
    pub(super) meant: Meant,
    pub(super) civil: Civil,
    pub(super) has_date: bool,
    /// The date has some, not all, of its parts.
    pub(super) part_of_date: bool,
    pub(super) zone: Option<ZoneField>,
}

pub(super) fn read(io: &Io<'_>, text: &str, wanted: Wanted) -> Result<Reading, Fault> {
    let fields = split(text, MAX_LEN).ok_or(Fault::Format)?;
    let mut reader = DateTimeParser {
        io,
        wanted,
        order: io.fmt.date_order,
        given: 0,
        label: None,
        meant: Meant::Fields,
        civil: Civil::default(),
        year_day: 0,
        text_month: false,
        short_year: false,
        julian: false,
        era: Era::Ad,
        half: None,
        east: 0,
        zone: None,
    };
    for at in 0..fields.len() {
        let parts = reader.take(&fields, at)?;
        if parts & reader.given != 0 {
            return Err(Fault::Format);
        }
        reader.given |= parts;
    }
    reader.finish()
}

struct DateTimeParser<'a> {
    io: &'a Io<'a>,
    wanted: Wanted,
    order: DateOrder,
    given: Parts,
    /// What the word before said of the next number.
    label: Option<Label>,
    meant: Meant,
    civil: Civil,
    year_day: i64,
    text_month: bool,
    /// The year has one or two digits.
    short_year: bool,
    /// The date came as a number of days.
    julian: bool,
    era: Era,
    half: Option<Meridiem>,
    /// Seconds east of UTC, unless `zone` is set.
    east: i32,
    zone: Option<ZoneField>,
}

impl DateTimeParser<'_> {
    fn is_strict(&self) -> bool {
        self.io.fmt.postgres_version.behavior().checks_datetimes_strictly
    }

    /// Takes a field and returns the parts that it gives.
    fn take(&mut self, fields: &[Field], at: usize) -> Result<Parts, Fault> {
        match &fields[at] {
            Field::Time(text) => {
                let takes_label = self.wanted == Wanted::Date || self.is_strict();
                if takes_label && self.label.take().is_some_and(|label| label != Label::Time) {
                    return Err(Fault::Format);
                }
                self.clock(text)
            }
            Field::Zone(text) => self.offset(text),
            Field::Date(text) => self.date_or_zone(fields, at, text),
            Field::Number(text) => match self.label.take() {
                Some(label) => self.labelled(label, text),
                None => self.unlabelled(fields, at, text),
            },
            Field::Word(word) | Field::Signed(word) => self.word(fields, at, word),
        }
    }

    /// A field of several parts: a date, a zone's name (`europe/berlin`), or a time with its offset (`1030-05`).
    fn date_or_zone(&mut self, fields: &[Field], at: usize, text: &str) -> Result<Parts, Fault> {
        let is_date = match self.wanted {
            Wanted::Date if self.label == Some(Label::Unit(Unit::Julian)) => {
                return self.julian_with_zone(text);
            }
            Wanted::Date => self.label.is_none() && self.given & (MONTH | DAY) != MONTH | DAY,
            Wanted::Time => {
                at == 0
                    && fields.len() >= 2
                    && (matches!(fields.last(), Some(Field::Date(_))) || matches!(fields[1], Field::Time(_)))
            }
        };
        if is_date {
            return self.date(text);
        }
        let labelled = self.wanted == Wanted::Date && self.label.is_some();
        if !labelled && !text.starts_with(|c: char| c.is_ascii_digit()) {
            self.zone =
                Some(ZoneField::Named(zone::in_database(text).ok_or_else(|| Fault::Zone(text.into()))?));
            return Ok(ZONE);
        }
        if labelled && self.label.take() != Some(Label::Time) || self.given & TIME == TIME {
            return Err(Fault::Format);
        }
        let (time, offset) = text.split_at(text.find('-').ok_or(Fault::Format)?);
        self.east = offset_east(offset)?;
        let known = if self.wanted == Wanted::Time { self.given | DATE } else { self.given };
        Ok(self.packed(time, known)? | ZONE)
    }

    fn julian_with_zone(&mut self, text: &str) -> Result<Parts, Fault> {
        self.label = None;
        let (days, rest) = leading_number(text)?;
        self.set_julian(days);
        self.east = offset_east(rest)?;
        Ok(DATE | TIME | ZONE)
    }

    fn set_julian(&mut self, days: i64) {
        let (year, month, day) = calendar::civil_of_days(days - calendar::JULIAN_EPOCH);
        self.civil = Civil { year, month, day, ..self.civil };
        self.julian = true;
    }

    /// Numbers and perhaps a month's name, with separators between.
    fn date(&mut self, text: &str) -> Result<Parts, Fault> {
        let runs = runs(text).ok_or(Fault::Format)?;
        let (mut known, mut text_month) = (self.given, false);
        let add = |known: &mut Parts, part: Parts| {
            let is_repeated = *known & part != 0;
            *known |= part;
            if is_repeated { Err(Fault::Format) } else { Ok(()) }
        };
        let (numbers, names): (Vec<&str>, Vec<&str>) =
            runs.into_iter().partition(|run| run.starts_with(|c: char| c.is_ascii_digit()));
        // The name indicates which number is which.
        for name in names {
            let Some(Word::Month(month)) = Word::named(name) else { return Err(Fault::Format) };
            (self.civil.month, text_month) = (month, true);
            add(&mut known, MONTH)?;
        }
        for number in numbers {
            let part = self.number(number, text_month, known)?;
            add(&mut known, part)?;
        }
        if known & !(YEAR_DAY | ZONE) != DATE {
            return Err(Fault::Format);
        }
        Ok(known & !self.given)
    }

    /// A number after a word that says what it is.
    fn labelled(&mut self, label: Label, text: &str) -> Result<Parts, Fault> {
        self.meant = Meant::Fields;
        let (value, rest) = leading_number(text)?;
        let may_have_point = matches!(label, Label::Time | Label::Unit(Unit::Julian | Unit::Second));
        if !rest.is_empty() && !may_have_point {
            return Err(Fault::Format);
        }
        let unit = match label {
            Label::Time => {
                let parts = self.packed(text, self.given | DATE)?;
                return if parts == TIME { Ok(parts) } else { Err(Fault::Format) };
            }
            Label::Unit(unit) if unit != Unit::Julian && self.is_strict() => return Err(Fault::Format),
            Label::Unit(unit) => unit,
        };
        let c = &mut self.civil;
        let (place, part) = match unit {
            Unit::Year => (&mut c.year, YEAR),
            // After a month and an hour it is the minute.
            Unit::Month if self.given & (MONTH | HOUR) == MONTH | HOUR => (&mut c.minute, MINUTE),
            Unit::Month => (&mut c.month, MONTH),
            Unit::Day => (&mut c.day, DAY),
            Unit::Hour => (&mut c.hour, HOUR),
            Unit::Minute => (&mut c.minute, MINUTE),
            Unit::Second if rest.is_empty() => (&mut c.second, SECOND),
            Unit::Second => {
                c.micros = micros_of(rest)?;
                (&mut c.second, SECOND | FRACTION)
            }
            Unit::Julian => {
                self.set_julian(value);
                if rest.is_empty() {
                    return Ok(DATE);
                }
                let part: f64 = format!("0{rest}").parse().map_err(|_| Fault::Format)?;
                if rest.len() == 1 {
                    return Err(Fault::Format);
                }
                self.set_time((part * MICROS_PER_DAY as f64) as i64);
                return Ok(DATE | TIME);
            }
            _ => return Err(Fault::Format),
        };
        *place = value;
        Ok(part)
    }

    fn unlabelled(&mut self, fields: &[Field], at: usize, text: &str) -> Result<Parts, Fault> {
        // Digits before the point.
        let whole = text.find('.');
        let long = whole.is_some_and(|digits| digits > 2);
        if self.wanted == Wanted::Time {
            let known = self.given | DATE;
            return match whole {
                Some(_) if at == 0 && fields.len() >= 2 && matches!(fields.last(), Some(Field::Date(_))) => {
                    self.date(text)
                }
                Some(_) if !long => Err(Fault::Format),
                None if text.len() <= 4 => self.number(text, false, known),
                _ => self.packed(text, known),
            };
        }
        match whole {
            Some(_) if self.given & DATE == 0 => self.date(text),
            Some(_) if long => self.packed(text, self.given),
            // Six digits and more are a date or a time, while one of them is missing.
            _ if text.len() >= 6 && (self.given & DATE == 0 || self.given & TIME == 0) => {
                self.packed(text, self.given)
            }
            _ => self.number(text, self.text_month, self.given),
        }
    }

    /// A single number, by the parts of the date that are known and the order of the session's DateStyle.
    fn number(&mut self, text: &str, text_month: bool, known: Parts) -> Result<Parts, Fault> {
        let (value, rest) = leading_number(text)?;
        let digits = text.len() - rest.len();
        match rest {
            _ if digits == 0 => return Err(Fault::Format),
            "" => {}
            _ if digits > 2 => return self.packed(text, known | DATE),
            fraction => self.civil.micros = micros_of(fraction)?,
        }
        let long = text.len() >= 3;
        if text.len() == 3 && known & DATE == YEAR && (1..=366).contains(&value) {
            self.year_day = value;
            return Ok(YEAR_DAY | MONTH | DAY);
        }
        const YEAR_MONTH: Parts = YEAR | MONTH;
        const MONTH_DAY: Parts = MONTH | DAY;
        let part = match known & DATE {
            0 if long || self.order == DateOrder::Ymd => YEAR,
            0 if self.order == DateOrder::Dmy => DAY,
            0 => MONTH,
            MONTH if text_month && (long || self.order == DateOrder::Ymd) => YEAR,
            YEAR_MONTH if text_month && long && self.short_year => {
                // dd-mon-yyyy where the year was expected first: that was the day.
                (self.civil.day, self.civil.year, self.short_year) = (self.civil.year, value, false);
                return Ok(DAY);
            }
            MONTH | YEAR_MONTH => DAY,
            YEAR | DAY => MONTH,
            MONTH_DAY => YEAR,
            DATE => return self.packed(text, known),
            _ => return Err(Fault::Format),
        };
        match part {
            YEAR => (self.civil.year, self.short_year) = (value, text.len() <= 2),
            MONTH => self.civil.month = value,
            _ => self.civil.day = value,
        }
        Ok(part)
    }

    /// `yymmdd` and `yyyymmdd` while there is no date, else `hhmm` and `hhmmss`, perhaps with a fraction.
    fn packed(&mut self, text: &str, known: Parts) -> Result<Parts, Fault> {
        let (digits, fraction) = text.split_at(text.find('.').unwrap_or(text.len()));
        let number = |digits: &str| digits.parse::<i32>().map(i64::from).map_err(|_| Fault::Range);
        if !fraction.is_empty() {
            self.civil.micros = micros_of(fraction)?;
        } else if known & DATE != DATE && digits.len() >= 6 {
            let (year, month_and_day) = digits.split_at(digits.len() - 4);
            let (month, day) = month_and_day.split_at(2);
            self.civil =
                Civil { year: number(year)?, month: number(month)?, day: number(day)?, ..self.civil };
            self.short_year |= year.len() == 2;
            return Ok(DATE);
        }
        if known & TIME == TIME || !matches!(digits.len(), 4 | 6) {
            return Err(Fault::Format);
        }
        self.civil.hour = number(&digits[..2])?;
        self.civil.minute = number(&digits[2..4])?;
        self.civil.second = if digits.len() == 6 { number(&digits[4..])? } else { 0 };
        Ok(TIME)
    }

    /// `hh:mm[:ss[.ffffff]]`, or `mm:ss.fff`.
    fn clock(&mut self, text: &str) -> Result<Parts, Fault> {
        let (first, rest) = leading_number(text)?;
        let (second, rest) = leading_number(rest.strip_prefix(':').ok_or(Fault::Format)?)?;
        let (hour, minute, (second, fraction)) = match rest.strip_prefix(':') {
            Some(rest) => (first, second, leading_number(rest)?),
            None if rest.is_empty() => (first, second, (0, "")),
            None => (0, first, (second, rest)),
        };
        let micros = if fraction.is_empty() { 0 } else { micros_of(fraction)? };
        self.civil = Civil { hour, minute, second, micros, ..self.civil };
        if !(0..60).contains(&minute) || !(0..=60).contains(&second) {
            return Err(Fault::Range);
        }
        if self.wanted == Wanted::Date {
            self.reject_long_day()?;
        }
        Ok(TIME)
    }

    fn reject_long_day(&self) -> Result<(), Fault> {
        let c = &self.civil;
        let fits = (0..=24).contains(&c.hour) && (0..60).contains(&c.minute) && (0..=60).contains(&c.second);
        if fits && c.time_micros() <= MICROS_PER_DAY { Ok(()) } else { Err(Fault::Range) }
    }

    fn set_time(&mut self, micros: i64) {
        let Civil { year, month, day, .. } = self.civil;
        self.civil = Civil { year, month, day, ..calendar::split_time(micros) };
    }

    fn offset(&mut self, text: &str) -> Result<Parts, Fault> {
        self.east = offset_east(text)?;
        Ok(ZONE)
    }

    fn word(&mut self, fields: &[Field], at: usize, text: &str) -> Result<Parts, Fault> {
        if let Some(meaning) = abbreviation::meaning(text) {
            return self.abbreviation(text, meaning);
        }
        let Some(word) = Word::named(text) else {
            self.zone = Some(ZoneField::Named(zone::in_database(text).ok_or(Fault::Format)?));
            return Ok(ZONE);
        };
        let in_time = self.wanted == Wanted::Time;
        Ok(match word {
            Word::Filler => 0,
            Word::Month(_) | Word::Weekday if in_time => return Err(Fault::Format),
            Word::Month(month) => self.month(month),
            Word::Weekday => WEEKDAY,
            Word::Era(era) => {
                self.era = era;
                ERA
            }
            Word::Meridiem(half) => {
                self.half = Some(half);
                MERIDIAN
            }
            Word::DaylightSaving => {
                self.east += 3600;
                SUMMER | SHIFT
            }
            Word::Label(_) if self.label.is_some() && self.is_strict() => return Err(Fault::Format),
            Word::Label(Label::Time) => {
                let follows =
                    matches!(fields.get(at + 1), Some(Field::Number(_) | Field::Time(_) | Field::Date(_)));
                if !follows || (!in_time && self.given & DATE != DATE) {
                    return Err(Fault::Format);
                }
                self.label = Some(Label::Time);
                0
            }
            Word::Label(label) => {
                self.label = Some(label);
                0
            }
            Word::SpecialTime(special_time) => self.special_time(special_time)?,
        })
    }

    fn abbreviation(&mut self, text: &str, meaning: Meaning) -> Result<Parts, Fault> {
        match meaning {
            Meaning::Fixed { east, summer } => {
                self.east = east;
                Ok(if summer { ZONE | SUMMER } else { ZONE })
            }
            Meaning::Changing(name) => {
                let zone = TimeZone::get(name).map_err(|_| Fault::Format)?;
                self.zone = Some(ZoneField::Changing(zone, text.to_owned()));
                Ok(ZONE | CHANGING)
            }
        }
    }

    /// A month's name. A number that was taken for the month was the day.
    fn month(&mut self, month: i64) -> Parts {
        let was_day =
            self.given & (MONTH | DAY) == MONTH && !self.text_month && (1..=31).contains(&self.civil.month);
        if was_day {
            self.civil.day = self.civil.month;
        }
        (self.civil.month, self.text_month) = (month, true);
        if was_day { DAY } else { MONTH }
    }

    fn special_time(&mut self, special_time: SpecialTime) -> Result<Parts, Fault> {
        let now = now(self.io);
        let local = zone::to_local(&self.io.fmt.time_zone, now);
        let days = match special_time {
            SpecialTime::Now => {
                self.set_time(local.rem_euclid(MICROS_PER_DAY));
                if self.wanted == Wanted::Time {
                    return Ok(TIME);
                }
                self.east = zone::offset_at(&self.io.fmt.time_zone, now);
                0
            }
            SpecialTime::Allballs => {
                self.set_time(0);
                (self.meant, self.east) = (Meant::Fields, 0);
                return Ok(TIME | ZONE);
            }
            _ if self.wanted == Wanted::Time => return Err(Fault::Format),
            SpecialTime::Today => 0,
            SpecialTime::Yesterday => -1,
            SpecialTime::Tomorrow => 1,
            SpecialTime::Epoch | SpecialTime::Infinity | SpecialTime::NegInfinity => {
                self.meant = match special_time {
                    SpecialTime::Epoch => Meant::Epoch,
                    SpecialTime::Infinity => Meant::Infinity,
                    _ => Meant::NegInfinity,
                };
                return Ok(if self.is_strict() { DATE | TIME | ZONE } else { SPECIAL });
            }
        };
        let (year, month, day) = calendar::civil_of_days(local.div_euclid(MICROS_PER_DAY) + days);
        self.civil = Civil { year, month, day, ..self.civil };
        self.meant = Meant::Fields;
        Ok(if special_time == SpecialTime::Now { DATE | TIME | ZONE } else { DATE })
    }

    /// Checks and completes the parts.
    fn finish(mut self) -> Result<Reading, Fault> {
        if self.label.is_some() && self.is_strict() {
            return Err(Fault::Format);
        }
        if self.meant == Meant::Fields || !self.is_strict() {
            self.check_date()?;
        }
        let c = &mut self.civil;
        match self.half {
            Some(_) if c.hour > 12 => return Err(Fault::Range),
            Some(Meridiem::Am) if c.hour == 12 => c.hour = 0,
            Some(Meridiem::Pm) if c.hour != 12 => c.hour += 12,
            _ => {}
        }
        let complete = match self.wanted {
            Wanted::Date => self.meant != Meant::Fields || self.given & DATE == DATE,
            Wanted::Time => {
                self.reject_long_day()?;
                self.given & TIME == TIME
            }
        };
        // An hour more needs an offset that it is added to.
        let shifts_nothing = self.given & SHIFT != 0 && (self.zone.is_some() || self.given & ZONE == 0);
        if !complete || (self.meant == Meant::Fields && shifts_nothing) {
            return Err(Fault::Format);
        }
        let offset = (self.given & ZONE != 0).then_some(ZoneField::Offset(self.east));
        Ok(Reading {
            meant: self.meant,
            civil: self.civil,
            has_date: self.given & DATE == DATE,
            part_of_date: !matches!(self.given & DATE, 0 | DATE),
            zone: self.zone.or(offset),
        })
    }

    fn check_date(&mut self) -> Result<(), Fault> {
        let c = &mut self.civil;
        if self.given & YEAR != 0 && !self.julian {
            match self.era {
                Era::Ad if self.short_year && c.year < 70 => c.year += 2000,
                Era::Ad if self.short_year && c.year < 100 => c.year += 1900,
                _ if c.year <= 0 => return Err(Fault::Range),
                Era::Ad => {}
                Era::Bc => c.year = 1 - c.year,
            }
        }
        if self.given & YEAR_DAY != 0 {
            let days = calendar::days_of_civil(c.year, 1, 1) + self.year_day - 1;
            (c.year, c.month, c.day) = calendar::civil_of_days(days);
        }
        let month = self.given & MONTH == 0 || (1..=12).contains(&c.month);
        if !month || (self.given & DAY != 0 && !(1..=31).contains(&c.day)) {
            return Err(Fault::Order);
        }
        if self.given & DATE == DATE && c.day > days_in_month(c.year, c.month) {
            return Err(Fault::Range);
        }
        Ok(())
    }
}

/// Now in microseconds since 2000-01-01 UTC.
pub(super) fn now(io: &Io<'_>) -> i64 {
    io.now.unwrap_or_else(calendar::now)
}

/// The number that a text starts with, 0 without one, and the rest.
fn leading_number(text: &str) -> Result<(i64, &str), Fault> {
    let (digits, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    if digits.is_empty() {
        return Ok((0, rest));
    }
    Ok((digits.parse::<i32>().map_err(|_| Fault::Range)?.into(), rest))
}

/// `.ffffff` as microseconds.
fn micros_of(fraction: &str) -> Result<i64, Fault> {
    if fraction == "." {
        return Ok(0);
    }
    let plain = fraction.starts_with('.') && fraction[1..].bytes().all(|b| b.is_ascii_digit());
    let part: f64 = fraction.parse().ok().filter(|_| plain).ok_or(Fault::Format)?;
    Ok((part * MICROS_PER_SECOND as f64).round_ties_even() as i64)
}

/// As `leading_number`, in an offset: nothing there is negative.
fn part_of_offset(text: &str) -> Result<(i64, &str), Fault> {
    if text.starts_with('-') {
        return Err(Fault::Displacement);
    }
    leading_number(text).map_err(|_| Fault::Displacement)
}

/// `±hh`, `±hhmm`, `±hh:mm[:ss]` as seconds east of UTC.
fn offset_east(text: &str) -> Result<i32, Fault> {
    let body = text.strip_prefix(['+', '-']).ok_or(Fault::Format)?;
    let (mut hours, mut rest) = part_of_offset(body)?;
    let (mut minutes, mut seconds) = (0, 0);
    if let Some(behind) = rest.strip_prefix(':') {
        (minutes, rest) = part_of_offset(behind)?;
        if let Some(behind) = rest.strip_prefix(':') {
            (seconds, rest) = part_of_offset(behind)?;
        }
    } else if rest.is_empty() && body.len() > 2 {
        (hours, minutes) = (hours / 100, hours % 100);
    }
    if !(0..16).contains(&hours) || !(0..60).contains(&minutes) || !(0..60).contains(&seconds) {
        return Err(Fault::Displacement);
    }
    if !rest.is_empty() {
        return Err(Fault::Format);
    }
    let size = ((hours * 60 + minutes) * 60 + seconds) as i32;
    Ok(if text.starts_with('-') { -size } else { size })
}

/// The runs of digits and of letters in a date. The character after a run separates, whatever it is; `None`: a separator ends
/// the text.
fn runs(text: &str) -> Option<Vec<&str>> {
    let mut runs = vec![];
    let mut rest = text;
    while !rest.is_empty() {
        rest = rest.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
        let digits = rest.starts_with(|c: char| c.is_ascii_digit());
        let other = |c: char| if digits { !c.is_ascii_digit() } else { !c.is_ascii_alphabetic() };
        let (run, behind) = rest.split_at(rest.find(other).unwrap_or(rest.len()));
        if run.is_empty() {
            return None;
        }
        runs.push(run);
        rest = behind.get(1..).unwrap_or_default();
    }
    Some(runs)
}
