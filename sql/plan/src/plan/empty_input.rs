//! A query has no rows if it joins the result of a data-modifying WITH query, and that is empty. It then needs no plan. Job
//! queues poll with chains of such queries, and mostly find nothing.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Cte, CteBody, FromItem, FromKind, GivenSlot, JoinKind, Query};

/// Whether a query would return no rows and do nothing else. `is_empty` tells which of the rows that it is given are.
pub fn has_empty_input(
    query: &Query,
    catalog: &CatalogSnapshot,
    is_empty: &dyn Fn(GivenSlot) -> bool,
) -> bool {
    if !(Inputs { ctes: vec![], is_empty }).query(query) {
        return false;
    }
    let properties = query.properties(Some(catalog));
    !properties.has_side_effects && !properties.locks_rows
}

struct Inputs<'q> {
    /// The WITH queries of the queries around, outermost first.
    ctes: Vec<&'q [Cte]>,
    is_empty: &'q dyn Fn(GivenSlot) -> bool,
}

impl<'q> Inputs<'q> {
    fn query(&mut self, query: &'q Query) -> bool {
        // A count may be invalid, and one group needs no rows.
        if query.limit.is_some() || query.offset.is_some() || query.is_grouped() || query.set_op.is_some() {
            return false;
        }
        self.ctes.push(&query.ctes);
        let is_empty = query.from.iter().any(|item| self.item(query, item));
        self.ctes.pop();
        is_empty
    }

    fn item(&mut self, query: &'q Query, item: &FromItem) -> bool {
        match item {
            FromItem::Join { kind, left, right, .. } => match kind {
                JoinKind::Inner | JoinKind::Cross => self.item(query, left) || self.item(query, right),
                JoinKind::Left => self.item(query, left),
                JoinKind::Right => self.item(query, right),
                JoinKind::Full => self.item(query, left) && self.item(query, right),
            },
            FromItem::Range(range) => match &query.ranges[range.0 as usize].kind {
                FromKind::Subquery { query, .. } => self.query(query),
                FromKind::Cte { levels_up, index } => {
                    let level = self.ctes.iter().rev().nth(usize::from(*levels_up));
                    level.and_then(|ctes| ctes.get(*index as usize)).is_some_and(|cte| self.cte(cte))
                }
                FromKind::Given(slot) => (self.is_empty)(*slot),
                _ => false,
            },
        }
    }

    /// Only one that reads no other is followed: a chain of them may double its readers at each step.
    fn cte(&self, cte: &'q Cte) -> bool {
        let CteBody::Query(body) = &cte.body else { return false };
        matches!(&body.ranges[..], [entry] if matches!(entry.kind, FromKind::Given(_)))
            && Inputs { ctes: vec![], is_empty: self.is_empty }.query(body)
    }
}
