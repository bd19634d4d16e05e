//! A tsquery argument, parsed once for many rows.

use crate::recent;
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::types::textsearch::{Query, Selector, Vector, query};
use std::rc::Rc;

/// The normalizations of a rank that go by the length of the whole document.
const BY_LENGTH: i32 = 1 | 2 | 8 | 16;

pub(super) struct Search {
    pub(super) query: Query,
    selector: Selector,
}

impl Search {
    /// `None`: the query is empty.
    pub(super) fn of(value: &Datum) -> Result<Rc<Option<Search>>> {
        let search = |query| Search { selector: Selector::new(&query), query };
        recent::parsed(value, || Ok(query::of(value)?.map(search)))
    }

    /// As much of a tsvector as the query and a rank's normalization need.
    pub(super) fn lexemes(&self, vector: &Datum, normalization: i32) -> Result<Vector> {
        if normalization & BY_LENGTH == 0 { self.selector.select(vector) } else { Vector::of(vector) }
    }
}
