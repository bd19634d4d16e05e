//! Dates and times by a template in the strict mode of the SQL standard, for jsonpath: separators have to match, and the
//! template's fields decide the type.

use super::parse::{invalid, read_strictly};
use super::pattern::{Node, date_template};
use sql_types::types::datetime::{MICROS_PER_SECOND, calendar, round_micros};
use sql_types::{Result, SqlError, SqlState};

/// A date, a time of day or both, as it was written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DateTimeValue {
    /// Days since 2000-01-01.
    pub(crate) date: Option<i64>,
    /// Microseconds since midnight.
    pub(crate) time: Option<i64>,
    /// Seconds east of UTC.
    pub(crate) offset: Option<i64>,
}

/// A template that has been checked.
pub(crate) struct Template(Vec<Node>);

impl Template {
    /// 22007 for a character outside quotes that is not a separator.
    pub(crate) fn new(text: &str) -> Result<Template> {
        let (mut is_quoted, mut is_escaped) = (false, false);
        let mut bare = String::new();
        for c in text.chars() {
            match c {
                _ if is_escaped => is_escaped = false,
                '\\' if is_quoted => is_escaped = true,
                '"' => {
                    is_quoted = !is_quoted;
                    bare.push(' ');
                }
                _ if is_quoted => {}
                c => bare.push(c),
            }
        }
        for node in date_template(&bare).iter().cloned() {
            if let Node::Separator(c) | Node::Space(c) | Node::Literal(c) = node
                && !"-./,':; ".contains(c)
            {
                return Err(invalid(format!("invalid datetime format separator: \"{c}\"")));
            }
        }
        Ok(Template(date_template(text).to_vec()))
    }

    pub(crate) fn read(&self, text: &str) -> Result<DateTimeValue> {
        let (civil, offset) = read_strictly(text, &self.0)?;
        let (mut dated, mut timed, mut precision) = (false, false, -1);
        for node in &self.0 {
            let Node::Key { word, .. } = node else { continue };
            match &word.to_ascii_uppercase()[..] {
                "FX" | "TZH" | "TZM" => {}
                "A.M." | "P.M." | "AM" | "PM" | "HH" | "HH12" | "HH24" | "MI" | "SS" | "MS" | "US"
                | "SSSS" | "SSSSS" => timed = true,
                other => match other.strip_prefix("FF") {
                    Some(digits) => (timed, precision) = (true, digits.parse().unwrap_or(-1)),
                    None => dated = true,
                },
            }
        }
        let beyond = |message: String| Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, message));
        let is_valid =
            |local: i64| calendar::timestamp_is_valid(local - offset.unwrap_or(0) * MICROS_PER_SECOND);
        match (dated, timed) {
            (false, false) => Err(invalid("datetime format is not dated and not timed")),
            (true, false) if offset.is_some() => Err(invalid("datetime format is zoned but not timed")),
            (true, false) if !calendar::date_is_valid(civil.days()) => {
                beyond(format!("date out of range: \"{text}\""))
            }
            (true, true) if !civil.timestamp().is_some_and(is_valid) => {
                beyond(format!("timestamp{} out of range", if offset.is_some() { "tz" } else { "" }))
            }
            _ => Ok(DateTimeValue {
                date: dated.then(|| civil.days()),
                time: timed.then(|| round_micros(civil.time_micros(), precision)),
                offset,
            }),
        }
    }
}
