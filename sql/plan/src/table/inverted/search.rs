//! Predicates over the terms of a row. One holds for every row that its operator is true of, and may hold for others.

use super::term::Term;
use super::{BoxSearch, RangeSearch};

/// Parts of a conjunction that are looked up. Further ones would hardly leave fewer candidates.
pub(crate) const MAX_OF_ALL: usize = 32;

#[derive(Debug)]
pub enum Search {
    /// The terms rule out nothing: any row may match.
    Everything,
    /// The row has this term in a column of the index.
    Term(u8, Term),
    /// It has one that begins so.
    Prefix(u8, Term),
    /// It has the term of such a range.
    Ranges(u8, RangeSearch),
    /// It has the term of such a bounding box.
    Boxes(u8, Box<BoxSearch>),
    /// So many of these hold, one at least. None of them is `Everything`.
    AtMin(usize, Vec<Search>),
}

impl Search {
    pub(crate) fn at_least(count: usize, mut parts: Vec<Search>) -> Search {
        let before = parts.len();
        parts.retain(|part| !matches!(part, Search::Everything));
        match count.saturating_sub(before - parts.len()) {
            0 => Search::Everything,
            1 if parts.len() == 1 => parts.remove(0),
            count => Search::AtMin(count, parts),
        }
    }

    pub fn all(parts: impl IntoIterator<Item = Search>) -> Search {
        let telling = parts.into_iter().filter(|part| !matches!(part, Search::Everything));
        let parts: Vec<Search> = telling.take(MAX_OF_ALL).collect();
        Search::at_least(parts.len(), parts)
    }

    pub fn any(parts: impl IntoIterator<Item = Search>) -> Search {
        Search::at_least(1, parts.into_iter().collect())
    }

    /// Whether it is for any of the terms that it accepts in some spans of one column.
    pub fn is_of_spans(&self) -> bool {
        matches!(self, Search::Prefix(..) | Search::Ranges(..) | Search::Boxes(..))
    }

    /// Whether it holds for a row that has only this term, if all its parts are of the term's column.
    pub fn accepts(&self, term: &[u8]) -> bool {
        match self {
            Search::Everything => true,
            Search::Term(_, own) => own[..] == *term,
            Search::Prefix(_, start) => term.starts_with(start),
            Search::Ranges(_, ranges) => ranges.accepts(term),
            Search::Boxes(_, boxes) => boxes.accepts(term),
            Search::AtMin(count, parts) => parts.iter().filter(|part| part.accepts(term)).count() >= *count,
        }
    }

    pub(super) fn nothing() -> Search {
        Search::AtMin(1, vec![])
    }
}
