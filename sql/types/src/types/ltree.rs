//! ltree: a path of labels, `Top.Science.Physics`. A value is that text: no letter of a label sorts before the point, so
//! that paths compare by their bytes.
//!
//! - `pattern`: lquery, a pattern over whole paths. `words`: ltxtquery, a condition on the labels of a path.
//!
//! The binary format of all three is the version 1 and the text.

pub mod pattern;
pub mod words;

use super::Datum;
use super::family::TypeFamily;
use crate::{Oid, Result, SqlError, SqlState};

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::LTREE, Oid::LQUERY, Oid::LTXTQUERY],
    input: |_, ty, text| input(ty, text),
    output: |_, _, value, out| out.extend_from_slice(text_of(value).as_bytes()),
    recv: |io, ty, bytes| match bytes {
        [1, text @ ..] => input(ty, &io.received(text)?),
        [version, ..] => {
            let message = format!("unsupported {} version number {version}", name(ty));
            Err(SqlError::internal(message))
        }
        [] => Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "no data left in message")),
    },
    send: |io, _, value, out| {
        out.push(1);
        io.fmt.client_encoding.put(text_of(value), out);
    },
};

/// Maximum number of labels of a path, items of a pattern, and labels that one item stands for.
const MAX_LABELS: usize = 65_535;
/// Maximum number of characters of a label.
const MAX_LABEL_LENGTH: usize = 255;

fn name(ty: Oid) -> &'static str {
    match ty {
        Oid::LTREE => "ltree",
        Oid::LQUERY => "lquery",
        _ => "ltxtquery",
    }
}

fn input(ty: Oid, text: &str) -> Result<Datum> {
    Ok(match ty {
        Oid::LTREE => {
            check(text)?;
            Datum::text(text)
        }
        Oid::LQUERY => Datum::text(pattern::parse(text)?.to_string()),
        _ => Datum::text(words::parse(text)?.to_string()),
    })
}

fn text_of(value: &Datum) -> &str {
    match value {
        Datum::Text(text) => text,
        _ => "",
    }
}

/// The labels of a path; none for the empty one.
pub fn labels(path: &str) -> Vec<&str> {
    if path.is_empty() { vec![] } else { path.split('.').collect() }
}

fn is_letter(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// 42601 for a text that is not a path.
pub fn check(path: &str) -> Result<()> {
    let count = path.matches('.').count() + 1;
    if count > MAX_LABELS {
        return Err(too_many("ltree labels", count));
    }
    let end = path.chars().count();
    // Where the label in hand begins, in characters from 1.
    let mut start = 1;
    for label in labels(path) {
        let letters = label.chars().take_while(|c| is_letter(*c)).count();
        let is_last = start > end;
        match letters {
            0 if label.is_empty() && is_last => return Err(unfinished("ltree")),
            letters if letters == 0 || letters < label.len() => {
                return Err(unexpected("ltree", start + letters));
            }
            letters => reject_long(letters, start + letters)?,
        }
        start += letters + 1;
    }
    Ok(())
}

fn too_many(what: &str, count: usize) -> SqlError {
    let message = format!("number of {what} ({count}) exceeds the maximum allowed ({MAX_LABELS})");
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
}

/// 42601 at a character, counted from 1.
fn unexpected(ty: &str, place: usize) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, format!("{ty} syntax error at character {place}"))
}

fn unfinished(ty: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, format!("{ty} syntax error"))
        .with_detail("Unexpected end of input.")
}

/// 42622 for a label that ends before a character.
fn reject_long(letters: usize, end: usize) -> Result<()> {
    if letters <= MAX_LABEL_LENGTH {
        return Ok(());
    }
    let detail =
        format!("Label length is {letters}, must be at most {MAX_LABEL_LENGTH}, at character {end}.");
    Err(SqlError::new(SqlState::NAME_TOO_LONG, "label string is too long").with_detail(detail))
}

/// What is between the underscores of a label.
fn parts(label: &str) -> impl Iterator<Item = &str> {
    label.split('_').filter(|part| !part.is_empty())
}

/// A label to look for, and how: `@` without regard to case, `*` as the beginning, `%` among the parts between underscores.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    label: String,
    ignores_case: bool,
    is_prefix: bool,
    by_parts: bool,
}

impl Wanted {
    /// Takes a letter behind the label, if it is one that says how.
    fn modify(&mut self, letter: char) -> bool {
        match letter {
            '@' => self.ignores_case = true,
            '*' => self.is_prefix = true,
            '%' => self.by_parts = true,
            _ => return false,
        }
        true
    }

    fn is_modified(&self) -> bool {
        self.ignores_case || self.is_prefix || self.by_parts
    }

    pub fn finds(&self, label: &str) -> bool {
        if !self.by_parts {
            return self.same(&self.label, label);
        }
        parts(&self.label).all(|wanted| parts(label).any(|found| self.same(wanted, found)))
    }

    fn same(&self, wanted: &str, found: &str) -> bool {
        let Some(begin) = found.get(..wanted.len()) else { return false };
        let fits = self.is_prefix || found.len() == wanted.len();
        fits && if self.ignores_case { begin.eq_ignore_ascii_case(wanted) } else { begin == wanted }
    }
}

impl std::fmt::Display for Wanted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.label)?;
        let letters = [(self.by_parts, "%"), (self.ignores_case, "@"), (self.is_prefix, "*")];
        letters.into_iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, letter)| f.write_str(letter))
    }
}
