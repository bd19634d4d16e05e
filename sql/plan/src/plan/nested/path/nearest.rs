//! The paths of an item whose rows are wanted by their distance from a vector (`plan::nearest`).

use super::{Found, Paths, Request};
use crate::plan::access::Access;
use crate::plan::nearest::{Nearest, SEARCH, as_distance, index_for};
use crate::plan::nested::planner::Cost;
use crate::plan::nested::source::NestedSource;
use crate::plan::size::Contents;
use crate::plan::table_read::{Costed, costed};
use crate::table::{TableCodec, VectorIndex};
use sql_catalog::ir::Expr;
use sql_types::Result;
use std::sync::Arc;

impl Request<'_> {
    /// Returns the query's distance over range 0, if a vector index may supply its order. A plan without sizes uses none.
    pub(super) fn distance(&self) -> Result<Option<Expr>> {
        let key = self.join.distance_key(self.query, self.planner.catalog);
        key.filter(|_| self.planner.sizes.is_some()).map_or(Ok(None), |key| self.own(key))
    }

    /// Whether the query's distance is the first key that is requested of this item.
    pub(super) fn is_by_distance(&self) -> bool {
        let (Some(own), Some(first)) = (self.order_by.first(), self.query.order_by.first()) else {
            return false;
        };
        as_distance(&own.expr).is_some()
            && self.join.items_of(&own.expr) == self.join.items_of(&first.expr)
            && self.planner.sizes.is_some()
            && self.join.distance_key(self.query, self.planner.catalog).is_some()
    }

    /// Returns the exact path and the search of the index. `None`: no vector index of the table serves the query.
    pub(super) fn vector_table(&self, codec: &Arc<TableCodec>) -> Result<Option<Paths>> {
        let Some(key) = self.distance()? else { return Ok(None) };
        let ((own, rest), contents) = (self.own_predicates()?, self.planner.contents(codec)?);
        let own: Vec<&Expr> = own.iter().collect();
        let Some((index, _)) = index_for(codec, &key, &own) else { return Ok(None) };
        let cheapest =
            || costed(codec, &own, &[], &self.wanted().into(), &contents).map(|(cheapest, _)| cheapest);
        let Costed { read, rows, .. } = cheapest()?;
        if read.is_single() {
            return Ok(None);
        }
        let batch_cost =
            self.batch_cost(&contents, &read.access, rows) + index.batch_cost(&read.access, &contents);
        let path = |read, cost, presorted| {
            let source = NestedSource::Stored(read);
            self.path(Found { source, cost, rows, is_single: false, presorted, batch_cost }, &rest)
        };
        let run = index.exact_cost(&read.access, &contents);
        let exact = path(read, Cost { run, ..Cost::default() }, 0)?;
        if !self.is_by_distance() {
            return Ok(Some((exact, None)));
        }
        let mut read = cheapest()?.read;
        read.nearest = Nearest::of(codec, &key, &own)?;
        let cost = self.search_cost(index, &read.access, &contents, rows);
        Ok(Some((exact, Some(path(read, cost, 1)?))))
    }

    /// The cost of finding so many rows. Each execution finds the cheapest way to apply its filter, or scores all rows.
    pub(super) fn search_cost(
        &self,
        index: &Arc<VectorIndex>,
        access: &Access,
        contents: &Contents<'_>,
        rows: f64,
    ) -> Cost {
        self.planner.vector_indexes.borrow_mut().push(index.clone());
        Cost {
            once: 0.0,
            startup: SEARCH.min(contents.named(access).rows),
            run: rows * index.candidate_cost(),
        }
    }
}
