//! Settings whose text has a grammar of its own, and settings that may only keep some values because another value would change
//! results in a way this server does not do.

use sql_types::types::format::OutputFormat;
use sql_types::types::{Datum, Encoding, Io, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::definition::Definition;
use super::value::canonical;

/// The values a setting may take here; anything else is rejected with 0A000.
const ONLY: [(&str, &[&str]); 9] = [
    ("scram_iterations", &["4096"]),
    ("default_with_oids", &["off"]),
    ("transform_null_equals", &["off"]),
    ("array_nulls", &["on"]),
    ("temp_tablespaces", &["", "pg_default"]),
    ("default_table_access_method", &["heap", "lsm", "btree"]),
    ("lc_monetary", &["C", "POSIX"]),
    ("lc_numeric", &["C", "POSIX"]),
    ("lc_time", &["C", "POSIX"]),
];

/// The longest application_name, as NAMEDATALEN cuts it.
const NAME_BYTES: usize = 63;

impl Definition {
    /// The only values that are built, where PostgreSQL has more.
    pub fn only(&self) -> Option<&'static [&'static str]> {
        ONLY.iter().find(|(name, _)| *name == self.name).map(|(_, values)| *values)
    }
}

/// The canonical form of a value that the server accepts for a setting.
pub(super) fn accept(definition: &Definition, text: &str) -> Result<String> {
    let value = canonical(definition, text)?;
    if definition.only().is_some_and(|allowed| !allowed.contains(&value.as_str())) {
        return Err(SqlError::not_built(format!("{} = {value}", definition.name)));
    }
    match definition.name {
        "DateStyle" => date_style(&value, "ISO, MDY"),
        "TimeZone" => normal_time_zone(&value),
        "client_encoding" => encoding(&value),
        "application_name" => Ok(printable(&value)),
        "createrole_self_grant" => grant_options(definition.name, value),
        _ => Ok(value),
    }
}

fn invalid(name: &str, text: &str) -> SqlError {
    SqlError::new(
        SqlState::INVALID_PARAMETER_VALUE,
        format!("invalid value for parameter \"{name}\": \"{text}\""),
    )
}

/// A list of the words `set` and `inherit`.
fn grant_options(name: &str, text: String) -> Result<String> {
    let words = super::split_identifiers(&text);
    let words = words.ok_or_else(|| invalid(name, &text).with_detail("List syntax is invalid."))?;
    match words.iter().find(|word| !["set", "inherit"].iter().any(|it| word.eq_ignore_ascii_case(it))) {
        Some(word) => Err(invalid(name, &text).with_detail(format!("Unrecognized key word: \"{word}\"."))),
        None => Ok(text),
    }
}

/// Letters, digits and punctuation of ASCII; other bytes become `?` as PostgreSQL writes them.
fn printable(text: &str) -> String {
    text.bytes()
        .take(NAME_BYTES)
        .map(|b| if (0x20..0x7f).contains(&b) { char::from(b) } else { '?' })
        .collect()
}

/// `style, order` in any order, either alone; the other half stays as it is in `before`.
pub(super) fn date_style(text: &str, before: &str) -> Result<String> {
    let (mut style, mut order) = (None, None);
    for word in text.split(',').map(|w| w.trim().to_ascii_lowercase()) {
        match word.as_str() {
            "iso" => style = Some("ISO"),
            "sql" => style = Some("SQL"),
            w if w.starts_with("postgres") => style = Some("Postgres"),
            "german" => {
                style = Some("German");
                order = order.or(Some("DMY"));
            }
            "ymd" => order = Some("YMD"),
            "dmy" => order = Some("DMY"),
            w if w.starts_with("euro") => order = Some("DMY"),
            "mdy" | "us" => order = Some("MDY"),
            w if w.starts_with("noneuro") => order = Some("MDY"),
            "default" => (style, order) = (style.or(Some("ISO")), order.or(Some("MDY"))),
            other => {
                return Err(
                    invalid("DateStyle", text).with_detail(format!("Unrecognized key word: \"{other}\"."))
                );
            }
        }
    }
    let before = before.split_once(", ").unwrap_or(("ISO", "MDY"));
    Ok(format!("{}, {}", style.unwrap_or(before.0), order.unwrap_or(before.1)))
}

/// The name of a time zone in its own spelling: IANA names in any case, `UTC`, offsets in hours
/// (ISO sign, as SET TIME ZONE takes them) or as an interval, and POSIX forms such as `UTC+3`.
pub fn normal_time_zone(text: &str) -> Result<String> {
    let trimmed = text.trim();
    if let Some(interval) = quoted_interval(trimmed) {
        return interval_zone(text, interval);
    }
    if let Ok(hours) = trimmed.parse::<f64>() {
        return offset_zone((hours * 3600.0).round() as i64).ok_or_else(|| invalid("TimeZone", text));
    }
    if super::live::time_zone(trimmed).is_none() {
        return Err(invalid("TimeZone", text));
    }
    match jiff::tz::TimeZone::get(trimmed) {
        Ok(zone) => Ok(zone.iana_name().unwrap_or(trimmed).to_owned()),
        Err(_) => Ok(trimmed.to_owned()),
    }
}

/// The text inside `INTERVAL '…'`.
fn quoted_interval(text: &str) -> Option<&str> {
    let (word, rest) = text.split_at_checked("interval".len())?;
    let rest = rest.trim_start().strip_prefix('\'')?.strip_suffix('\'')?;
    (word.eq_ignore_ascii_case("interval") && !rest.contains('\'')).then_some(rest)
}

fn interval_zone(text: &str, interval: &str) -> Result<String> {
    let format = OutputFormat::default();
    let rejected = |what| {
        let detail = format!("Cannot specify {what} in time zone interval.");
        Err(invalid("TimeZone", text).with_detail(detail))
    };
    match Io::new(&format).input(TypeRef::of(Oid::INTERVAL), interval)? {
        Datum::Interval(value) if value.months != 0 => rejected("months"),
        Datum::Interval(value) if value.days != 0 => rejected("days"),
        Datum::Interval(value) => {
            offset_zone(value.micros / 1_000_000).ok_or_else(|| invalid("TimeZone", text))
        }
        _ => Err(invalid("TimeZone", text)),
    }
}

/// PostgreSQL's name for a zone given in hours: `<+03>-03`, POSIX sign after the name.
fn offset_zone(seconds: i64) -> Option<String> {
    const LIMIT: i64 = 168 * 3600;
    if seconds.abs() >= LIMIT {
        return None;
    }
    let (hours, minutes, rest) = (seconds.abs() / 3600, seconds.abs() % 3600 / 60, seconds.abs() % 60);
    let minutes = match (minutes, rest) {
        (0, 0) => String::new(),
        (minutes, 0) => format!(":{minutes:02}"),
        (minutes, rest) => format!(":{minutes:02}:{rest:02}"),
    };
    let (shown, posix) = if seconds < 0 { ('-', '+') } else { ('+', '-') };
    Some(format!("<{shown}{hours:02}{minutes}>{posix}{hours:02}{minutes}"))
}

fn encoding(text: &str) -> Result<String> {
    let encoding = Encoding::named(text).ok_or_else(|| invalid("client_encoding", text))?;
    Ok(encoding.supported()?.name().to_owned())
}
