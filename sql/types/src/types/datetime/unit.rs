//! The units of time and the words for them, shared by an interval's text and by extract and date_trunc.

/// A unit, or a field that is computed from a date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Microseconds,
    Milliseconds,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
    Epoch,
    Dow,
    IsoDow,
    Doy,
    IsoYear,
    Julian,
    Timezone,
    TimezoneHour,
    TimezoneMinute,
}

/// Words are distinguished by that many letters.
const SIGNIFICANT: usize = 10;

fn significant(word: &str) -> &str {
    word.get(..SIGNIFICANT).unwrap_or(word)
}

impl Unit {
    /// A unit as intervals write it, in lower case.
    pub(crate) fn of_interval(word: &str) -> Option<Unit> {
        Some(match significant(word) {
            "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecon" => Unit::Microseconds,
            "ms" | "msec" | "msecs" | "msecond" | "mseconds" | "millisecon" => Unit::Milliseconds,
            "s" | "sec" | "secs" | "second" | "seconds" => Unit::Second,
            "m" | "min" | "mins" | "minute" | "minutes" => Unit::Minute,
            "h" | "hr" | "hrs" | "hour" | "hours" => Unit::Hour,
            "d" | "day" | "days" => Unit::Day,
            "w" | "week" | "weeks" => Unit::Week,
            "mon" | "mons" | "month" | "months" => Unit::Month,
            "qtr" | "quarter" => Unit::Quarter,
            "y" | "yr" | "yrs" | "year" | "years" => Unit::Year,
            "dec" | "decs" | "decade" | "decades" => Unit::Decade,
            "c" | "cent" | "century" | "centuries" => Unit::Century,
            "mil" | "mils" | "millennium" | "millennia" => Unit::Millennium,
            "timezone" => Unit::Timezone,
            "timezone_h" => Unit::TimezoneHour,
            "timezone_m" => Unit::TimezoneMinute,
            _ => return None,
        })
    }

    /// A unit or field as extract and date_trunc name it.
    pub fn named(word: &str) -> Option<Unit> {
        let word = word.to_ascii_lowercase();
        Unit::of_interval(&word).or_else(|| {
            Some(match significant(&word) {
                "epoch" => Unit::Epoch,
                "dow" => Unit::Dow,
                "isodow" => Unit::IsoDow,
                "doy" => Unit::Doy,
                "isoyear" => Unit::IsoYear,
                "j" | "jd" | "julian" => Unit::Julian,
                "mm" => Unit::Minute,
                _ => return None,
            })
        })
    }
}
