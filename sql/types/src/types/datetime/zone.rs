//! Time zones. Offsets are seconds east of UTC, unless said otherwise.

use super::abbreviation::{self, Meaning};
use super::calendar::{self, MICROS_PER_SECOND, UNIX_EPOCH_MICROS};
use crate::{Result, SqlError, SqlState};
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

/// Offsets stay below 16 hours, as PostgreSQL's do.
pub const LIMIT_SECONDS: i32 = 16 * 3600;

/// A zone by a name that functions take: an abbreviation, or what `in_database` finds. Of an abbreviation that has
/// meant several offsets it is the whole zone.
pub fn named(name: &str) -> Result<TimeZone> {
    let found = match abbreviation::meaning(name) {
        Some(Meaning::Fixed { east, .. }) => fixed(east),
        Some(Meaning::Changing(name)) => TimeZone::get(name).ok(),
        None => in_database(name),
    };
    found.ok_or_else(|| unknown(name))
}

fn unknown(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("time zone \"{name}\" not recognized"))
}

/// A zone by its name in the tz database, in any case, or by a POSIX offset (`UTC+3`, `<+03>-3`: hours west).
pub(crate) fn in_database(name: &str) -> Option<TimeZone> {
    TimeZone::get(name).ok().or_else(|| posix(name))
}

/// `local AT TIME ZONE name`: the offset that counts there, in seconds east.
pub fn named_offset_of_local(name: &str, local: i64) -> Result<i32> {
    let zone = named(name)?;
    Ok(match abbreviation::meaning(name) {
        Some(Meaning::Changing(_)) => abbreviation::offset_of_local(&zone, name, local),
        _ => offset_of_local(&zone, local),
    })
}

/// `instant AT TIME ZONE name`: the offset that counts there, in seconds east.
pub fn named_offset_at(name: &str, micros: i64) -> Result<i32> {
    let zone = named(name)?;
    Ok(match abbreviation::meaning(name) {
        Some(Meaning::Changing(_)) => abbreviation::offset_at(&zone, name, micros),
        _ => offset_at(&zone, micros),
    })
}

/// Whether the zone has had one offset at all times.
pub(crate) fn is_fixed(zone: &TimeZone) -> bool {
    zone.following(jiff::Timestamp::MIN).next().is_none()
}

/// Seconds of `h`, `hhmm` or `h:mm[:ss]`, at most 15 hours.
pub fn numeric(digits: &str) -> Option<i32> {
    let number = |part: &str| {
        let plain = !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        part.parse::<i32>().ok().filter(|_| plain)
    };
    let parts: Vec<i32> = digits.split(':').map(number).collect::<Option<_>>()?;
    let (hours, minutes, seconds) = match parts[..] {
        [packed] if digits.len() > 2 => (packed / 100, packed % 100, 0),
        [hours] => (hours, 0, 0),
        [hours, minutes] => (hours, minutes, 0),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return None,
    };
    let fits = hours <= 15 && minutes < 60 && seconds < 60;
    fits.then_some(hours * 3600 + minutes * 60 + seconds)
}

/// `ABC+h[:mm[:ss]]`: hours west of UTC; the name may be missing. After it daylight saving time may have a name, and perhaps
/// its rule, as in the United States otherwise.
fn posix(name: &str) -> Option<TimeZone> {
    let at = match name.strip_prefix('<') {
        Some(_) => name.find('>')? + 1,
        None => name.find(|c: char| c.is_ascii_digit() || matches!(c, ',' | '+' | '-'))?,
    };
    let (sign, text) = match name.as_bytes().get(at)? {
        b'-' => (1, &name[at + 1..]),
        b'+' => (-1, &name[at + 1..]),
        _ => (-1, &name[at..]),
    };
    let (digits, summer) = text.split_at(text.find(|c| !matches!(c, '0'..='9' | ':')).unwrap_or(text.len()));
    if !summer.is_empty() {
        let zone = TimeZone::posix(name).or_else(|_| TimeZone::posix(&format!("{name},M3.2.0,M11.1.0")));
        return zone.ok();
    }
    let mut seconds = 0;
    let parts: Vec<_> = digits.split(':').collect();
    if parts.len() > 3 {
        return None;
    }
    for (part, (unit, max)) in parts.iter().zip([(3600, 167), (60, 59), (1, 60)]) {
        let value = part.parse::<i32>().ok().filter(|value| part.len() <= 3 && *value <= max)?;
        seconds += value * unit;
    }
    fixed(sign * seconds)
}

/// The zone with a fixed offset.
pub fn fixed(seconds: i32) -> Option<TimeZone> {
    Offset::from_seconds(seconds).ok().map(TimeZone::fixed)
}

/// The offset in force at an instant.
pub fn offset_at(zone: &TimeZone, micros: i64) -> i32 {
    zone.to_offset(instant(micros)).seconds()
}

/// The abbreviation in force at an instant (`UTC`, `CEST`).
pub fn abbreviation_at(zone: &TimeZone, micros: i64) -> String {
    zone.to_offset_info(instant(micros)).abbreviation().to_owned()
}

/// The instant in jiff's terms; beyond its range, one 400-year cycle or more nearer.
pub(super) fn instant(micros: i64) -> jiff::Timestamp {
    const CYCLE: i64 = 146_097 * 86_400;
    let mut seconds = micros.div_euclid(MICROS_PER_SECOND) + UNIX_EPOCH_MICROS / MICROS_PER_SECOND;
    let last = jiff::Timestamp::MAX.as_second();
    let first = jiff::Timestamp::MIN.as_second();
    if seconds >= last {
        seconds -= ((seconds - last) / CYCLE + 1) * CYCLE;
    }
    jiff::Timestamp::from_second(seconds.max(first)).unwrap_or(jiff::Timestamp::MIN)
}

/// The offset of a local time. In a gap the offset before it counts, in a fold the one after.
pub fn offset_of_local(zone: &TimeZone, local: i64) -> i32 {
    let civil = calendar::split_timestamp(local);
    let year = match civil.year {
        // Far years take a year of the same shape in the same 400-year cycle.
        year if year > 9998 => 9600 + year.rem_euclid(400) - if year.rem_euclid(400) > 398 { 400 } else { 0 },
        year => year.max(-9998),
    };
    let date_time = jiff::civil::DateTime::new(
        year as i16,
        civil.month as i8,
        civil.day as i8,
        civil.hour as i8,
        civil.minute as i8,
        civil.second as i8,
        0,
    );
    let Ok(date_time) = date_time else { return 0 };
    match zone.to_ambiguous_timestamp(date_time).offset() {
        AmbiguousOffset::Unambiguous { offset } => offset.seconds(),
        AmbiguousOffset::Gap { before, .. } => before.seconds(),
        AmbiguousOffset::Fold { after, .. } => after.seconds(),
    }
}

/// Local time to UTC; `None` outside a timestamp's range.
pub fn to_utc(zone: &TimeZone, local: i64) -> Option<i64> {
    let micros = local - i64::from(offset_of_local(zone, local)) * MICROS_PER_SECOND;
    Some(micros).filter(|micros| calendar::timestamp_is_valid(*micros))
}

/// UTC to local time.
pub fn to_local(zone: &TimeZone, micros: i64) -> i64 {
    micros + i64::from(offset_at(zone, micros)) * MICROS_PER_SECOND
}
