//! The words that a date or time may hold.

use super::unit::Unit;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    /// Says nothing: `on`, `at`.
    Filler,
    Month(i64),
    Weekday,
    Era(Era),
    Meridiem(Meridiem),
    /// Names the number after it: `y2024m3d5`, `J2451187`.
    Label(Label),
    SpecialTime(SpecialTime),
    /// One hour more than the zone: `MET DST`.
    DaylightSaving,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Era {
    Ad,
    Bc,
}

/// Halves of a day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meridiem {
    Am,
    Pm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    /// The `T` of ISO 8601, in front of a time.
    Time,
    Unit(Unit),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpecialTime {
    Epoch,
    Infinity,
    NegInfinity,
    Now,
    Yesterday,
    Today,
    Tomorrow,
    /// Midnight, UTC.
    Allballs,
}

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

const WEEKDAYS: [&str; 7] = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];

impl Word {
    /// What a word in lower case means; `None`: perhaps a zone.
    pub(super) fn named(word: &str) -> Option<Word> {
        if let Some(at) = MONTHS.iter().position(|month| is_short_for(word, month)) {
            return Some(Word::Month(at as i64 + 1));
        }
        if WEEKDAYS.iter().any(|day| is_short_for(word, day)) {
            return Some(Word::Weekday);
        }
        Some(match word {
            "at" | "on" => Word::Filler,
            "sept" => Word::Month(9),
            "tues" | "weds" | "thur" | "thurs" => Word::Weekday,
            "ad" => Word::Era(Era::Ad),
            "bc" => Word::Era(Era::Bc),
            "am" => Word::Meridiem(Meridiem::Am),
            "pm" => Word::Meridiem(Meridiem::Pm),
            "t" => Word::Label(Label::Time),
            "y" => Word::Label(Label::Unit(Unit::Year)),
            "m" => Word::Label(Label::Unit(Unit::Month)),
            "d" => Word::Label(Label::Unit(Unit::Day)),
            "h" => Word::Label(Label::Unit(Unit::Hour)),
            "mm" => Word::Label(Label::Unit(Unit::Minute)),
            "s" => Word::Label(Label::Unit(Unit::Second)),
            "j" | "jd" | "julian" => Word::Label(Label::Unit(Unit::Julian)),
            "dow" => Word::Label(Label::Unit(Unit::Dow)),
            "doy" => Word::Label(Label::Unit(Unit::Doy)),
            "isodow" => Word::Label(Label::Unit(Unit::IsoDow)),
            "isoyear" => Word::Label(Label::Unit(Unit::IsoYear)),
            "epoch" => Word::SpecialTime(SpecialTime::Epoch),
            "infinity" | "+infinity" => Word::SpecialTime(SpecialTime::Infinity),
            "-infinity" => Word::SpecialTime(SpecialTime::NegInfinity),
            "now" => Word::SpecialTime(SpecialTime::Now),
            "yesterday" => Word::SpecialTime(SpecialTime::Yesterday),
            "today" => Word::SpecialTime(SpecialTime::Today),
            "tomorrow" => Word::SpecialTime(SpecialTime::Tomorrow),
            "allballs" => Word::SpecialTime(SpecialTime::Allballs),
            "dst" => Word::DaylightSaving,
            _ => return None,
        })
    }
}

/// The whole name or its first three letters.
fn is_short_for(word: &str, name: &str) -> bool {
    word == name || (word.len() == 3 && name.starts_with(word))
}
