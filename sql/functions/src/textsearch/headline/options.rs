//! How a headline looks: `StartSel=<em>, StopSel=</em>, MaxWords=20, …`.

use crate::args::invalid;
use sql_types::{Result, SqlError, SqlState};

#[derive(Clone)]
pub(super) struct Options {
    pub(super) max: usize,
    pub(super) min: usize,
    /// A headline does not end with words up to this length.
    pub(super) short: usize,
    pub(super) fragments: usize,
    /// The whole text is shown.
    pub(super) all: bool,
    pub(super) open: String,
    pub(super) close: String,
    pub(super) delimiter: String,
}

impl Options {
    pub(super) fn read(text: &str) -> Result<Options> {
        let (mut max, mut min, mut short, mut fragments) = (35_i32, 15_i32, 3_i32, 0_i32);
        let mut options = Options {
            max: 0,
            min: 0,
            short: 0,
            fragments: 0,
            all: false,
            open: "<b>".to_owned(),
            close: "</b>".to_owned(),
            delimiter: " ... ".to_owned(),
        };
        for (name, value) in pairs(text)? {
            match name.to_ascii_lowercase().as_str() {
                "maxwords" => max = integer(&value)?,
                "minwords" => min = integer(&value)?,
                "shortword" => short = integer(&value)?,
                "maxfragments" => fragments = integer(&value)?,
                "startsel" => options.open = value,
                "stopsel" => options.close = value,
                "fragmentdelimiter" => options.delimiter = value,
                "highlightall" => {
                    let value = value.to_ascii_lowercase();
                    options.all = matches!(value.as_str(), "1" | "on" | "true" | "t" | "y" | "yes");
                }
                _ => return Err(invalid(format!("unrecognized headline parameter: \"{name}\""))),
            }
        }
        let checks = [
            (min >= max, "MinWords should be less than MaxWords"),
            (min <= 0, "MinWords should be positive"),
            (short < 0, "ShortWord should be >= 0"),
            (fragments < 0, "MaxFragments should be >= 0"),
        ];
        if let Some((_, message)) = checks.iter().find(|(wrong, _)| *wrong && !options.all) {
            return Err(invalid(*message));
        }
        let size = |value: i32| usize::try_from(value).unwrap_or_default();
        (options.max, options.min) = (size(max), size(min));
        (options.short, options.fragments) = (size(short), size(fragments));
        Ok(options)
    }

    /// Longer extents are not looked at.
    pub(super) fn max_cover(&self) -> usize {
        (self.max * 10).max(100).saturating_mul(self.fragments.max(1))
    }
}

fn integer(value: &str) -> Result<i32> {
    value.trim().parse().map_err(|_| {
        let message = format!("invalid input syntax for type integer: \"{value}\"");
        SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
    })
}

/// `name = value` with commas between; values may appear in quotes.
fn pairs(text: &str) -> Result<Vec<(String, String)>> {
    let wrong =
        || SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid parameter list format: \"{text}\""));
    let mut pairs = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').ok_or_else(wrong)?;
        let after = after.trim_start();
        let (value, after) = match after.chars().next() {
            Some(quote @ ('\'' | '"')) => quoted(&after[1..], quote).ok_or_else(wrong)?,
            _ => {
                let end = after.find(|c: char| c == ',' || c.is_ascii_whitespace()).unwrap_or(after.len());
                (after[..end].to_owned(), &after[end..])
            }
        };
        let name = name.trim_end().trim_matches('"');
        if name.is_empty() || name.contains(|c: char| c.is_ascii_whitespace()) {
            return Err(wrong());
        }
        pairs.push((name.to_owned(), value));
        rest = after.trim_start();
        rest = rest.strip_prefix(',').unwrap_or(rest).trim_start();
    }
    Ok(pairs)
}

/// What comes before the closing quote, which is doubled inside, and what follows.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut rest = text;
    loop {
        let (part, after) = rest.split_once(quote)?;
        value.push_str(part);
        match after.strip_prefix(quote) {
            Some(after) => {
                value.push(quote);
                rest = after;
            }
            None => return Some((value, after)),
        }
    }
}
