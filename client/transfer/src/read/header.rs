//! Finds where a table begins among the first rows of a file, and whether it has a header. All rows here have some text.

use super::record::Record;
use super::snake_case;
use crate::value::{date, is_missing, number};
use crate::{Error, Result};
use std::collections::BTreeMap;

const UNITS: &str = "- % $ € £ ¥ usd eur gbp jpy cny kg g mg t lb km m cm mm ms s min h l ml hz v w kw kwh kb mb gb °c °f pcs m/s km/h";
const TOTALS: [&str; 12] = [
    "total",
    "totals",
    "grand total",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "totale",
    "totaal",
    "итого",
    "合计",
    "合計",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Missing,
    Word,
    Year,
    Number,
    Date,
    Boolean,
}

fn shape(text: &str) -> Shape {
    match text.trim() {
        text if text.is_empty() || is_missing(text) || number::special(text).is_some() => Shape::Missing,
        text if text.parse::<u16>().is_ok_and(|year| (1900..2100).contains(&year)) => Shape::Year,
        text if number::MARKS.iter().any(|mark| number::parse(text, *mark, &mut String::new()).is_some()) => {
            Shape::Number
        }
        text if date::ORDERS.iter().any(|order| date::parse(text, *order).is_some()) => Shape::Date,
        text if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") => Shape::Boolean,
        _ => Shape::Word,
    }
}

fn is_value(text: &str) -> bool {
    !matches!(shape(text), Shape::Word | Shape::Missing)
}

/// Returns whether a column has values and no words.
fn is_typed(rows: &[&Record], column: usize) -> bool {
    let cells = || rows.iter().map(|row| row.get(column).1);
    cells().all(|text| shape(text) != Shape::Word) && cells().any(is_value)
}

fn has_only_words(row: &Record) -> bool {
    !row.filled().any(|(_, text)| is_value(text))
}

/// Returns whether the first row has a word above a column of values.
fn labels_values(rows: &[&Record]) -> bool {
    rows[0].filled().any(|(at, text)| shape(text) == Shape::Word && is_typed(&rows[1..], at))
}

/// Returns the most frequent number and its count. The larger number wins a tie.
pub(super) fn most_common(numbers: impl Iterator<Item = usize>) -> (usize, usize) {
    let mut counts = BTreeMap::<usize, usize>::new();
    numbers.for_each(|number| *counts.entry(number).or_default() += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).unwrap_or_default()
}

/// Returns whether the row consists of names of the existing table's columns.
pub(super) fn names_columns(row: &Record, columns: &[String]) -> bool {
    row.filled().all(|(_, text)| columns.iter().any(|name| name == text || *name == snake_case(text)))
}

/// Returns the number of rows above the table.
pub(super) fn titles(rows: &[&Record], columns: &[String]) -> Result<usize> {
    let (width, _) = most_common(rows.iter().map(|row| row.cells.len()));
    let regular = || rows.iter().filter(|row| row.cells.len() == width);
    let full = regular().map(|row| row.filled().count()).max().unwrap_or(0);
    let extent = regular().map(|row| row.extent()).max().unwrap_or(0);
    let is_comment = |row: &Record| {
        row.text.starts_with('#') && (row.cells.len() != width || row.filled().count() * 2 <= full)
    };
    let is_title = |row: &Record| {
        let filled = row.filled().count();
        is_comment(row)
            || (row.extent() < extent && (filled * 2 <= full || (filled == 2 && row.cells.len() < width)))
    };
    let mut first = rows.iter().position(|row| !is_title(row)).unwrap_or(0);
    if names_columns(rows[first], columns) {
        return Ok(first);
    }
    let adjoins = |at: usize| at > 0 && rows[at - 1].line + 1 == rows[at].line && !is_comment(rows[at - 1]);
    // Sparse rows directly above data are data too, or its header.
    while adjoins(first) && !has_only_words(rows[first]) && !labels_values(&rows[first..]) {
        first -= 1;
    }
    if adjoins(first) && !labels_values(&rows[first..]) {
        return Err(two_headers(rows[first - 1], rows[first]));
    }
    let (top, below) = (rows[first], &rows[first + 1..]);
    if below.len() > 2 && has_only_words(below[0]) && below[0].filled().count() >= full && !is_units(below) {
        match (labels_values(below), adjoins(first + 1)) {
            // Names of groups of columns have gaps between them.
            (true, _) if top.filled().count() < full => return Ok(first + 1),
            (true, _) => return Err(two_headers(top, below[0])),
            (false, false) if full == 1 && adjoins(first + 2) => return Err(two_headers(top, below[0])),
            _ => {}
        }
    }
    Ok(first)
}

fn two_headers(upper: &Record, lower: &Record) -> Error {
    Error::input(format!("the header could be line {} or line {}", upper.line, lower.line))
        .settled_by("skip", format!("Set --skip to {} or {}.", upper.line - 1, lower.line - 1))
}

/// Returns whether the first row names the columns.
pub(super) fn is_header(rows: &[&Record]) -> Result<bool> {
    if has_only_words(rows[0]) || labels_values(rows) {
        return Ok(true);
    }
    let recurs = |at: usize, text: &str| rows[1..].iter().any(|row| shape(row.get(at).1) == shape(text));
    match rows[0].filled().find(|(at, text)| rows.len() > 1 && is_value(text) && !recurs(*at, text)) {
        None => Ok(false),
        Some((_, text)) => Err(Error::input("the first row could be a header or data")
            .at_line(rows[0].line)
            .with_value(text)
            .settled_by("header", "Set --header to true or false.")),
    }
}

/// Returns whether the first row has only units, above columns of values.
pub(super) fn is_units(rows: &[&Record]) -> bool {
    let is_unit = |text: &str| {
        let name = text.trim_matches(['(', ')', '[', ']']).to_lowercase();
        UNITS.split(' ').any(|unit| unit == name)
    };
    rows.first().is_some_and(|row| {
        row.cells.len() > 1 && row.filled().all(|(at, text)| is_unit(text) && is_typed(&rows[1..], at))
    })
}

/// Returns whether the row has only one cell with text, and several words in it.
pub(super) fn is_note(row: &Record) -> bool {
    row.filled().count() == 1 && row.text.contains(' ') && has_only_words(row)
}

/// Returns whether the row has numbers and a word such as "Total".
pub(super) fn is_total(row: &Record) -> bool {
    let is_label = |text: &str| TOTALS.contains(&text.trim_end_matches(':').to_lowercase().as_str());
    let words = Vec::from_iter(row.filled().filter(|(_, text)| shape(text) == Shape::Word));
    matches!(words[..], [(_, word)] if is_label(word)) && !has_only_words(row)
}
