//! Abbreviations of time zones: PostgreSQL's default set.
//!
//! Some always mean the same offset. The others mean what their zone used them for at a given time, or nearest to it.

use super::calendar::MICROS_PER_SECOND;
use super::zone;
use Meaning::{Changing, Fixed};
use jiff::tz::TimeZone;

/// What an abbreviation stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// Seconds east of UTC, and whether that is daylight saving time.
    Fixed { east: i32, summer: bool },
    /// What the zone of this name used it for.
    Changing(&'static str),
}

/// In order of their names, in lower case.
#[rustfmt::skip]
const ABBREVIATIONS: &[(&str, Meaning)] = &[
    ("acdt", Fixed { east: 37_800, summer: true }),
    ("acsst", Fixed { east: 37_800, summer: true }),
    ("acst", Fixed { east: 34_200, summer: false }),
    ("act", Fixed { east: -18_000, summer: false }),
    ("acwst", Fixed { east: 31_500, summer: false }),
    ("adt", Fixed { east: -10_800, summer: true }),
    ("aedt", Fixed { east: 39_600, summer: true }),
    ("aesst", Fixed { east: 39_600, summer: true }),
    ("aest", Fixed { east: 36_000, summer: false }),
    ("aft", Fixed { east: 16_200, summer: false }),
    ("akdt", Fixed { east: -28_800, summer: true }),
    ("akst", Fixed { east: -32_400, summer: false }),
    ("almst", Fixed { east: 25_200, summer: true }),
    ("almt", Fixed { east: 21_600, summer: false }),
    ("amst", Changing("Asia/Yerevan")),
    ("amt", Fixed { east: -14_400, summer: false }),
    ("anast", Changing("Asia/Anadyr")),
    ("anat", Changing("Asia/Anadyr")),
    ("arst", Changing("America/Argentina/Buenos_Aires")),
    ("art", Changing("America/Argentina/Buenos_Aires")),
    ("ast", Fixed { east: -14_400, summer: false }),
    ("awsst", Fixed { east: 32_400, summer: true }),
    ("awst", Fixed { east: 28_800, summer: false }),
    ("azost", Fixed { east: 0, summer: true }),
    ("azot", Fixed { east: -3600, summer: false }),
    ("azst", Changing("Asia/Baku")),
    ("azt", Changing("Asia/Baku")),
    ("bdst", Fixed { east: 7200, summer: true }),
    ("bdt", Fixed { east: 21_600, summer: false }),
    ("bnt", Fixed { east: 28_800, summer: false }),
    ("bort", Fixed { east: 28_800, summer: false }),
    ("bot", Fixed { east: -14_400, summer: false }),
    ("bra", Fixed { east: -10_800, summer: false }),
    ("brst", Fixed { east: -7200, summer: true }),
    ("brt", Fixed { east: -10_800, summer: false }),
    ("bst", Fixed { east: 3600, summer: true }),
    ("btt", Fixed { east: 21_600, summer: false }),
    ("cadt", Fixed { east: 37_800, summer: true }),
    ("cast", Fixed { east: 34_200, summer: false }),
    ("cct", Fixed { east: 28_800, summer: false }),
    ("cdt", Fixed { east: -18_000, summer: true }),
    ("cest", Fixed { east: 7200, summer: true }),
    ("cet", Fixed { east: 3600, summer: false }),
    ("cetdst", Fixed { east: 7200, summer: true }),
    ("chadt", Fixed { east: 49_500, summer: true }),
    ("chast", Fixed { east: 45_900, summer: false }),
    ("chut", Fixed { east: 36_000, summer: false }),
    ("ckt", Changing("Pacific/Rarotonga")),
    ("clst", Fixed { east: -10_800, summer: true }),
    ("clt", Changing("America/Santiago")),
    ("cot", Fixed { east: -18_000, summer: false }),
    ("cst", Fixed { east: -21_600, summer: false }),
    ("cxt", Fixed { east: 25_200, summer: false }),
    ("davt", Changing("Antarctica/Davis")),
    ("ddut", Fixed { east: 36_000, summer: false }),
    ("easst", Changing("Pacific/Easter")),
    ("east", Changing("Pacific/Easter")),
    ("eat", Fixed { east: 10_800, summer: false }),
    ("edt", Fixed { east: -14_400, summer: true }),
    ("eest", Fixed { east: 10_800, summer: true }),
    ("eet", Fixed { east: 7200, summer: false }),
    ("eetdst", Fixed { east: 10_800, summer: true }),
    ("egst", Fixed { east: 0, summer: true }),
    ("egt", Fixed { east: -3600, summer: false }),
    ("est", Fixed { east: -18_000, summer: false }),
    ("fet", Fixed { east: 10_800, summer: false }),
    ("fjst", Fixed { east: 46_800, summer: true }),
    ("fjt", Fixed { east: 43_200, summer: false }),
    ("fkst", Changing("Atlantic/Stanley")),
    ("fkt", Changing("Atlantic/Stanley")),
    ("fnst", Fixed { east: -3600, summer: true }),
    ("fnt", Fixed { east: -7200, summer: false }),
    ("galt", Fixed { east: -21_600, summer: false }),
    ("gamt", Fixed { east: -32_400, summer: false }),
    ("gest", Changing("Asia/Tbilisi")),
    ("get", Changing("Asia/Tbilisi")),
    ("gft", Fixed { east: -10_800, summer: false }),
    ("gilt", Fixed { east: 43_200, summer: false }),
    ("gmt", Fixed { east: 0, summer: false }),
    ("gyt", Changing("America/Guyana")),
    ("hkt", Fixed { east: 28_800, summer: false }),
    ("hst", Fixed { east: -36_000, summer: false }),
    ("ict", Fixed { east: 25_200, summer: false }),
    ("idt", Fixed { east: 10_800, summer: true }),
    ("iot", Changing("Indian/Chagos")),
    ("irkst", Changing("Asia/Irkutsk")),
    ("irkt", Changing("Asia/Irkutsk")),
    ("irt", Fixed { east: 12_600, summer: false }),
    ("ist", Fixed { east: 7200, summer: false }),
    ("jayt", Fixed { east: 32_400, summer: false }),
    ("jst", Fixed { east: 32_400, summer: false }),
    ("kdt", Fixed { east: 36_000, summer: true }),
    ("kgst", Fixed { east: 21_600, summer: true }),
    ("kgt", Changing("Asia/Bishkek")),
    ("kost", Changing("Pacific/Kosrae")),
    ("krast", Changing("Asia/Krasnoyarsk")),
    ("krat", Changing("Asia/Krasnoyarsk")),
    ("kst", Fixed { east: 32_400, summer: false }),
    ("lhdt", Changing("Australia/Lord_Howe")),
    ("lhst", Fixed { east: 37_800, summer: false }),
    ("ligt", Fixed { east: 36_000, summer: false }),
    ("lint", Changing("Pacific/Kiritimati")),
    ("lkt", Changing("Asia/Colombo")),
    ("magst", Changing("Asia/Magadan")),
    ("magt", Changing("Asia/Magadan")),
    ("mart", Fixed { east: -34_200, summer: false }),
    ("mawt", Changing("Antarctica/Mawson")),
    ("mdt", Fixed { east: -21_600, summer: true }),
    ("mest", Fixed { east: 7200, summer: true }),
    ("mesz", Fixed { east: 7200, summer: true }),
    ("met", Fixed { east: 3600, summer: false }),
    ("metdst", Fixed { east: 7200, summer: true }),
    ("mez", Fixed { east: 3600, summer: false }),
    ("mht", Fixed { east: 43_200, summer: false }),
    ("mmt", Fixed { east: 23_400, summer: false }),
    ("mpt", Fixed { east: 36_000, summer: false }),
    ("msd", Fixed { east: 14_400, summer: true }),
    ("msk", Changing("Europe/Moscow")),
    ("mst", Fixed { east: -25_200, summer: false }),
    ("must", Fixed { east: 18_000, summer: true }),
    ("mut", Fixed { east: 14_400, summer: false }),
    ("mvt", Fixed { east: 18_000, summer: false }),
    ("myt", Fixed { east: 28_800, summer: false }),
    ("ndt", Fixed { east: -9000, summer: true }),
    ("nft", Fixed { east: -12_600, summer: false }),
    ("novst", Changing("Asia/Novosibirsk")),
    ("novt", Changing("Asia/Novosibirsk")),
    ("npt", Fixed { east: 20_700, summer: false }),
    ("nst", Fixed { east: -12_600, summer: false }),
    ("nut", Changing("Pacific/Niue")),
    ("nzdt", Fixed { east: 46_800, summer: true }),
    ("nzst", Fixed { east: 43_200, summer: false }),
    ("nzt", Fixed { east: 43_200, summer: false }),
    ("omsst", Changing("Asia/Omsk")),
    ("omst", Changing("Asia/Omsk")),
    ("pdt", Fixed { east: -25_200, summer: true }),
    ("pet", Fixed { east: -18_000, summer: false }),
    ("petst", Changing("Asia/Kamchatka")),
    ("pett", Changing("Asia/Kamchatka")),
    ("pgt", Fixed { east: 36_000, summer: false }),
    ("pht", Fixed { east: 28_800, summer: false }),
    ("pkst", Fixed { east: 21_600, summer: true }),
    ("pkt", Fixed { east: 18_000, summer: false }),
    ("pmdt", Fixed { east: -7200, summer: true }),
    ("pmst", Fixed { east: -10_800, summer: false }),
    ("pont", Fixed { east: 39_600, summer: false }),
    ("pst", Fixed { east: -28_800, summer: false }),
    ("pwt", Fixed { east: 32_400, summer: false }),
    ("pyst", Fixed { east: -10_800, summer: true }),
    ("pyt", Changing("America/Asuncion")),
    ("ret", Fixed { east: 14_400, summer: false }),
    ("sadt", Fixed { east: 37_800, summer: true }),
    ("sast", Fixed { east: 7200, summer: false }),
    ("sct", Fixed { east: 14_400, summer: false }),
    ("sgt", Changing("Asia/Singapore")),
    ("taht", Fixed { east: -36_000, summer: false }),
    ("tft", Fixed { east: 18_000, summer: false }),
    ("tjt", Fixed { east: 18_000, summer: false }),
    ("tkt", Changing("Pacific/Fakaofo")),
    ("tmt", Changing("Asia/Ashgabat")),
    ("tot", Fixed { east: 46_800, summer: false }),
    ("trut", Fixed { east: 36_000, summer: false }),
    ("tvt", Fixed { east: 43_200, summer: false }),
    ("uct", Fixed { east: 0, summer: false }),
    ("ulast", Fixed { east: 32_400, summer: true }),
    ("ulat", Changing("Asia/Ulaanbaatar")),
    ("ut", Fixed { east: 0, summer: false }),
    ("utc", Fixed { east: 0, summer: false }),
    ("uyst", Fixed { east: -7200, summer: true }),
    ("uyt", Fixed { east: -10_800, summer: false }),
    ("uzst", Fixed { east: 21_600, summer: true }),
    ("uzt", Fixed { east: 18_000, summer: false }),
    ("vet", Changing("America/Caracas")),
    ("vlast", Changing("Asia/Vladivostok")),
    ("vlat", Changing("Asia/Vladivostok")),
    ("volt", Changing("Europe/Volgograd")),
    ("vut", Fixed { east: 39_600, summer: false }),
    ("wadt", Fixed { east: 28_800, summer: true }),
    ("wakt", Fixed { east: 43_200, summer: false }),
    ("wast", Fixed { east: 25_200, summer: false }),
    ("wat", Fixed { east: 3600, summer: false }),
    ("wdt", Fixed { east: 32_400, summer: true }),
    ("wet", Fixed { east: 0, summer: false }),
    ("wetdst", Fixed { east: 3600, summer: true }),
    ("wft", Fixed { east: 43_200, summer: false }),
    ("wgst", Fixed { east: -7200, summer: true }),
    ("wgt", Fixed { east: -10_800, summer: false }),
    ("xjt", Fixed { east: 21_600, summer: false }),
    ("yakst", Changing("Asia/Yakutsk")),
    ("yakt", Changing("Asia/Yakutsk")),
    ("yapt", Fixed { east: 36_000, summer: false }),
    ("yekst", Fixed { east: 21_600, summer: true }),
    ("yekt", Changing("Asia/Yekaterinburg")),
    ("z", Fixed { east: 0, summer: false }),
    ("zulu", Fixed { east: 0, summer: false }),
];

/// The meaning of an abbreviation, in any case.
pub(crate) fn meaning(word: &str) -> Option<Meaning> {
    let word = word.to_ascii_lowercase();
    let at = ABBREVIATIONS.binary_search_by(|(name, _)| (*name).cmp(&word)).ok()?;
    Some(ABBREVIATIONS[at].1)
}

/// All of them, in lower case.
pub fn all() -> impl Iterator<Item = (&'static str, Meaning)> {
    ABBREVIATIONS.iter().copied()
}

/// The offset that `word` meant in its zone at an instant, and whether that was daylight saving time: at its last use
/// until then, or else at its first one. A zone that never used it gives its own offset.
pub fn meant_at(zone: &TimeZone, word: &str, micros: i64) -> (i32, bool) {
    let instant = zone::instant(micros);
    let info = zone.to_offset_info(instant);
    let own = (info.offset().seconds(), info.dst().is_dst());
    if info.abbreviation().eq_ignore_ascii_case(word) {
        return own;
    }
    let used = |abbreviation: &str| abbreviation.eq_ignore_ascii_case(word);
    let before = zone.preceding(instant).find(|change| used(change.abbreviation()));
    let found = before.or_else(|| zone.following(instant).find(|change| used(change.abbreviation())));
    found.map_or(own, |change| (change.offset().seconds(), change.dst().is_dst()))
}

/// The offset alone.
pub fn offset_at(zone: &TimeZone, word: &str, micros: i64) -> i32 {
    meant_at(zone, word, micros).0
}

/// As `offset_at`, at a local time.
pub fn offset_of_local(zone: &TimeZone, word: &str, local: i64) -> i32 {
    let east = zone::offset_of_local(zone, local);
    offset_at(zone, word, local.saturating_sub(i64::from(east) * MICROS_PER_SECOND))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_sorted_and_zones_exist() {
        assert!(ABBREVIATIONS.is_sorted_by(|a, b| a.0 < b.0));
        for (name, meaning) in ABBREVIATIONS {
            if let Changing(zone) = meaning {
                assert!(TimeZone::get(zone).is_ok(), "{name}: {zone}");
            }
        }
    }
}
