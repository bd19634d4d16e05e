//! `fuzzystrmatch`: edit distances and phonetic codes.
//!
//! `metaphone`: one code by the rules of English spelling; `double_metaphone`: two, for names of other languages too.

mod double_metaphone;
mod metaphone;

use super::args::{int4, integer_range, invalid, text};
use super::{KernelContext, Table};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

/// Maximum characters of an argument, as in PostgreSQL: the running time is quadratic.
const MAX_CHARACTERS: usize = 255;
/// Bytes of a word to be coded, and of its code.
const MAX_BYTES: usize = 255;

/// What each change of a text costs.
#[derive(Clone, Copy)]
struct Costs {
    insert: i64,
    delete: i64,
    replace: i64,
}

/// The minimum cost of editing one text into the other.
fn distance(from: &[char], to: &[char], costs: Costs) -> i64 {
    let mut above: Vec<i64> = (0..=from.len() as i64).map(|n| n * costs.delete).collect();
    for (row, wanted) in to.iter().enumerate() {
        let mut corner = above[0];
        above[0] = (row as i64 + 1) * costs.insert;
        for (at, had) in from.iter().enumerate() {
            let replaced = corner + if had == wanted { 0 } else { costs.replace };
            corner = above[at + 1];
            above[at + 1] = replaced.min(above[at] + costs.delete).min(corner + costs.insert);
        }
    }
    above[from.len()]
}

/// `levenshtein` and `levenshtein_less_equal`: two texts, perhaps the three costs, perhaps the greatest distance that matters.
/// A greater distance is reported as that limit plus one.
fn levenshtein(args: &[Datum], has_limit: bool) -> Result<Datum> {
    let [from, to] = [0, 1].map(|at| text(&args[at]).map(|text| text.chars().collect::<Vec<char>>()));
    let (from, to) = (from?, to?);
    if from.len().max(to.len()) > MAX_CHARACTERS {
        return Err(invalid(format!(
            "levenshtein argument exceeds maximum length of {MAX_CHARACTERS} characters"
        )));
    }
    let numbers = args[2..].iter().map(|arg| int4(arg).map(i64::from)).collect::<Result<Vec<_>>>()?;
    let costs = match numbers[..] {
        [insert, delete, replace, ..] => Costs { insert, delete, replace },
        _ => Costs { insert: 1, delete: 1, replace: 1 },
    };
    let mut distance = distance(&from, &to, costs);
    let limit = numbers.last().filter(|limit| has_limit && **limit >= 0);
    if let Some(limit) = limit.filter(|_| !from.is_empty() && !to.is_empty()) {
        distance = distance.min(limit + 1);
    }
    i32::try_from(distance).map(Datum::Int4).map_err(|_| integer_range("integer"))
}

/// The group of consonants that sound alike; 0: no sound of its own.
fn soundex_group(letter: u8) -> u8 {
    match letter.to_ascii_uppercase() {
        b'B' | b'F' | b'P' | b'V' => b'1',
        b'C' | b'G' | b'J' | b'K' | b'Q' | b'S' | b'X' | b'Z' => b'2',
        b'D' | b'T' => b'3',
        b'L' => b'4',
        b'M' | b'N' => b'5',
        b'R' => b'6',
        b'A'..=b'Z' => b'0',
        other => other,
    }
}

/// The first letter and three groups; empty for a text without letters.
fn soundex(word: &str) -> String {
    let letters = word.trim_start_matches(|c: char| !c.is_ascii_alphabetic()).as_bytes();
    let Some(first) = letters.first() else { return String::new() };
    let groups = letters.windows(2).filter(|pair| pair[1].is_ascii_alphabetic()).filter_map(|pair| {
        let [before, group] = [pair[0], pair[1]].map(soundex_group);
        (group != before && group != b'0').then_some(char::from(group))
    });
    let first = char::from(first.to_ascii_uppercase());
    [first].into_iter().chain(groups).chain(std::iter::repeat('0')).take(4).collect()
}

/// In how many places the codes of two words are the same.
fn difference(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (one, other) = (soundex(text(&args[0])?), soundex(text(&args[1])?));
    let places = (0..4).filter(|at| one.as_bytes().get(*at) == other.as_bytes().get(*at));
    Ok(Datum::Int4(places.count() as i32))
}

/// `metaphone(word, length)`.
fn metaphone(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (word, length) = (text(&args[0])?, int4(&args[1])?);
    if word.is_empty() {
        return Ok(args[0].clone());
    }
    if word.len() > MAX_BYTES {
        return Err(invalid(format!("argument exceeds the maximum length of {MAX_BYTES} bytes")));
    }
    match usize::try_from(length) {
        Ok(length) if length > MAX_BYTES => {
            Err(invalid(format!("output exceeds the maximum length of {MAX_BYTES} bytes")))
        }
        Ok(length) if length > 0 => Ok(Datum::text(metaphone::code(word, length))),
        _ => Err(SqlError::new(SqlState::ZERO_LENGTH_CHARACTER_STRING, "output cannot be empty string")),
    }
}

pub(crate) const TABLE: Table = &[
    ("levenshtein", |_, args| levenshtein(args, false)),
    ("levenshtein_with_costs", |_, args| levenshtein(args, false)),
    ("levenshtein_less_equal", |_, args| levenshtein(args, true)),
    ("levenshtein_less_equal_with_costs", |_, args| levenshtein(args, true)),
    ("soundex", |_, args| Ok(Datum::text(soundex(text(&args[0])?)))),
    ("difference", difference),
    ("metaphone", metaphone),
    ("dmetaphone", |_, args| Ok(Datum::text(double_metaphone::codes(text(&args[0])?).first))),
    ("dmetaphone_alt", |_, args| Ok(Datum::text(double_metaphone::codes(text(&args[0])?).second))),
];
