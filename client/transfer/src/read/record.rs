//! One row of a file, and its limits.

use crate::{Error, Result};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// No row or cell may be longer. This is also the size of the largest document.
pub(super) const MAX_ROW_BYTES: usize = 16 << 20;
/// A table can have this many columns.
pub(super) const MAX_COLUMNS: usize = 1600;

pub(super) fn too_long(line: u64) -> Error {
    Error::input(format!("the row is longer than the limit of {} MiB", MAX_ROW_BYTES >> 20)).at_line(line)
}

pub(super) fn too_wide() -> Error {
    Error::input(format!("there are more columns than the limit of {MAX_COLUMNS}"))
}

/// The kind is what the format says about a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) enum Kind {
    Null,
    /// The text may spell a value of any type.
    Bare,
    /// The text stood in quotes, so it can be empty and have spaces around it.
    Quoted,
    /// The format has numbers and booleans, and this is neither.
    String,
    /// The text is a number or a boolean as SQL writes it.
    Literal,
    /// The text is JSON.
    Json,
}

#[derive(Clone, Default)]
pub(super) struct Record {
    /// Lines count from 1. In a sheet or a Parquet file this is the number of the row.
    pub(super) line: u64,
    pub(super) text: String,
    pub(super) cells: Vec<(Kind, Range<usize>)>,
    /// The record is malformed, but the next one can be read.
    pub(super) fault: Option<Error>,
}

impl Record {
    pub(super) fn reset(&mut self, line: u64) {
        self.text.clear();
        self.cells.clear();
        (self.line, self.fault) = (line, None);
    }

    pub(super) fn set(&mut self, at: usize, kind: Kind, text: &str) -> Result<()> {
        let range = self.text.len()..self.text.len() + text.len();
        if range.end > MAX_ROW_BYTES {
            return Err(too_long(self.line));
        }
        if at >= MAX_COLUMNS {
            return Err(too_wide().at_line(self.line));
        }
        if at >= self.cells.len() {
            self.cells.resize(at + 1, (Kind::Null, 0..0));
        }
        self.text.push_str(text);
        self.cells[at] = (kind, range);
        Ok(())
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> (Kind, &str) {
        self.cells.get(at).map_or((Kind::Null, ""), |(kind, range)| (*kind, &self.text[range.clone()]))
    }

    /// Returns the cells that have text, with their positions.
    pub(super) fn filled(&self) -> impl DoubleEndedIterator<Item = (usize, &str)> {
        (0..self.cells.len()).map(|at| (at, self.get(at).1.trim())).filter(|(_, text)| !text.is_empty())
    }

    /// Returns the number of cells up to the last one with text.
    pub(super) fn extent(&self) -> usize {
        self.filled().next_back().map_or(0, |(at, _)| at + 1)
    }

    /// Returns the cells as a line of CSV.
    pub(super) fn to_line(&self) -> String {
        let mut line = String::new();
        for at in 0..self.extent() {
            line.push_str(if at > 0 { "," } else { "" });
            match self.get(at) {
                (Kind::Null, _) => {}
                (_, text) if self.cells.len() == 1 => line.push_str(text),
                (_, text) => crate::export::push_csv_field(text, &mut line),
            }
        }
        line
    }
}
