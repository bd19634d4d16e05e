//! LIKE over a column with one pattern.

use super::{Arg, Line, nulls_of};
use crate::kernels::pattern::like;
use crate::{Result, SqlError};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, StringViewArray};
use datafusion::arrow::buffer::BooleanBuffer;
use memchr::memmem::Finder;
use std::sync::Arc;

pub(super) const TABLE: &[Line] = &[
    ("textlike", |args, rows| matches(args, rows, true)),
    ("textnlike", |args, rows| matches(args, rows, false)),
];

fn matches(args: &[Arg], rows: usize, wanted: bool) -> Result<ArrayRef> {
    let [text, pattern] = args else { return Err(SqlError::internal("arguments of LIKE")) };
    let nulls = nulls_of(args, rows);
    let (values, patterns) = (strings(text)?, strings(pattern)?);
    let pieces = match pattern.constant && patterns.is_valid(0) {
        true => Pieces::new(patterns.value(0)),
        false => None,
    };
    let mut failed = None;
    let values = BooleanBuffer::collect_bool(rows, |row| {
        let value = values.value(text.row(row));
        if let Some(pieces) = &pieces {
            return pieces.match_whole(value.as_bytes()) == wanted;
        }
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return false;
        }
        like(value, patterns.value(pattern.row(row))).unwrap_or_else(|error| {
            failed = Some(error);
            false
        }) == wanted
    });
    match failed {
        Some(error) => Err(error),
        None => Ok(Arc::new(BooleanArray::new(values, nulls))),
    }
}

fn strings(arg: &Arg) -> Result<&StringViewArray> {
    arg.array.as_string_view_opt().ok_or_else(|| SqlError::internal("text column of another Arrow type"))
}

/// A pattern of literal pieces between `%`.
struct Pieces<'p> {
    first: &'p [u8],
    middle: Vec<Finder<'p>>,
    /// `None`: the pattern has no `%`, and `first` is all of it.
    last: Option<&'p [u8]>,
}

impl<'p> Pieces<'p> {
    /// `None` for a pattern with `_` or an escape.
    fn new(pattern: &'p str) -> Option<Pieces<'p>> {
        if pattern.contains(['_', '\\']) {
            return None;
        }
        let mut pieces = pattern.split('%').map(str::as_bytes);
        let first = pieces.next().unwrap_or_default();
        let last = pieces.next_back();
        let middle = pieces.filter(|piece| !piece.is_empty()).map(Finder::new).collect();
        Some(Pieces { first, middle, last })
    }

    fn match_whole(&self, value: &[u8]) -> bool {
        let Some(last) = self.last else { return value == self.first };
        let Some(rest) = value.strip_prefix(self.first) else { return false };
        let Some(mut rest) = rest.strip_suffix(last) else { return false };
        for piece in &self.middle {
            let Some(at) = piece.find(rest) else { return false };
            rest = &rest[at + piece.needle().len()..];
        }
        true
    }
}
