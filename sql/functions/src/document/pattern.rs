//! The regular expressions of `$regex` and of schemas, in Perl's syntax.

use fancy_regex::{Regex, RegexBuilder};
use sql_types::{Result, SqlError, SqlState};

/// MongoDB's limit.
const MAX_BYTES: usize = 32 << 10;

#[derive(Debug)]
pub(super) struct Pattern {
    regex: Regex,
    /// What every match begins with, if the pattern says so plainly.
    pub(super) prefix: String,
}

impl Pattern {
    /// `options` are letters of `imsxu`.
    pub(super) fn new(source: &str, options: &str) -> Result<Pattern> {
        if let Some(letter) = options.chars().find(|letter| !"imsxu".contains(*letter)) {
            return Err(crate::args::invalid(format!("invalid regular expression option: \"{letter}\"")));
        }
        if source.len() > MAX_BYTES {
            return Err(invalid("it is too long"));
        }
        let flags: String = "imsx".chars().filter(|letter| options.contains(*letter)).collect();
        let head = if flags.is_empty() { String::new() } else { format!("(?{flags})") };
        let is_multiline = flags.contains('m') || source.contains("(?m");
        let regex =
            RegexBuilder::new(&(head + &translated(source, is_multiline))).build().map_err(invalid)?;
        let prefix = if flags.is_empty() || flags == "s" { prefix(source) } else { "" };
        Ok(Pattern { regex, prefix: prefix.to_owned() })
    }

    pub(super) fn is_match(&self, text: &[u8]) -> Result<bool> {
        self.regex.is_match(super::name(text)).map_err(invalid)
    }
}

fn invalid(reason: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {reason}"))
}

/// In PCRE, `\d`, `\s` and `\w` are ASCII, and `$` also matches before a last line feed.
fn translated(source: &str, is_multiline: bool) -> String {
    let (mut out, mut chars, mut is_in_class) = (String::new(), source.chars(), false);
    while let Some(next) = chars.next() {
        match next {
            '\\' => match chars.next() {
                Some('d') => out.push_str("[0-9]"),
                Some('D') => out.push_str("[^0-9]"),
                Some('s') => out.push_str("[[:space:]]"),
                Some('S') => out.push_str("[[:^space:]]"),
                Some('w') => out.push_str("[0-9A-Za-z_]"),
                Some('W') => out.push_str("[^0-9A-Za-z_]"),
                escaped => out.extend(Some('\\').into_iter().chain(escaped)),
            },
            '$' if !is_in_class && !is_multiline => {
                // A lookahead would take the whole pattern to the backtracking engine.
                out.push_str(if chars.as_str().is_empty() { r"\n?\z" } else { r"(?=\n?\z)" });
            }
            _ => {
                is_in_class = next == '[' || (is_in_class && next != ']');
                out.push(next);
            }
        }
    }
    out
}

fn prefix(source: &str) -> &str {
    let Some(rest) = source.strip_prefix('^').filter(|rest| !rest.contains('|')) else { return "" };
    let (plain, behind) =
        rest.split_at(rest.find(|next| r"\^$.[]()?*+{}".contains(next)).unwrap_or(rest.len()));
    match behind.starts_with(['?', '*', '{']) {
        true => plain.char_indices().next_back().map_or("", |(last, _)| &plain[..last]),
        false => plain,
    }
}
