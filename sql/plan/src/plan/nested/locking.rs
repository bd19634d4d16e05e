//! Subqueries that lock rows, below a LIMIT. A subquery gives all its rows at once in the row executor, so it could lock more than
//! the LIMIT reaches. Two forms cannot, and job queues poll with both.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{Expr, ExprKind, FromKind, Query, SubqueryKind, rewrite};
use sql_types::registry::Registry;

use super::from::{Item, Join};

/// What a query's locking subqueries require of its plan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LockedBelowLimit {
    Nothing,
    /// They are LATERAL, with limits of their own. A plan that sorts all rows reads them to their ends, as PostgreSQL's does.
    NeedsFullSort,
    NeedsBatch,
}

impl LockedBelowLimit {
    pub(super) fn of(query: &Query) -> LockedBelowLimit {
        if stops_locking_subquery(query) {
            return LockedBelowLimit::NeedsBatch;
        }
        if query.limit.is_none() {
            return LockedBelowLimit::Nothing;
        }
        match locking_queries(query) - usize::from(!query.locking.is_empty()) - in_hashed_lists(query) {
            0 => LockedBelowLimit::Nothing,
            count if query.locking.is_empty() && count == limited_in_from(query) => {
                LockedBelowLimit::NeedsFullSort
            }
            _ => LockedBelowLimit::NeedsBatch,
        }
    }
}

/// Whether a lateral subquery would lock rows for those that a predicate with a subquery or a call rejects. These run after the join.
pub(super) fn locks_too_early(join: &Join) -> bool {
    let is_locking = |item: &Item| {
        item.needs != 0
            && matches!(&item.entry.kind, FromKind::Subquery { query, .. } if locking_queries(query) > 0)
    };
    join.late.is_some() && join.items.iter().any(is_locking)
}

/// EXISTS stops after one row as a LIMIT does, and a correlated IN after the row that decides it.
fn stops_locking_subquery(query: &Query) -> bool {
    let is_one = |e: &Expr| match &e.kind {
        ExprKind::Subquery(it) if matches!(it.kind, SubqueryKind::Exists) => {
            locking_queries(&it.query) > usize::from(!it.query.locking.is_empty())
        }
        ExprKind::Subquery(it) if matches!(it.kind, SubqueryKind::Quantified { .. }) => {
            locking_queries(&it.query) > 0 && it.query.is_correlated()
        }
        _ => false,
    };
    let mut found = false;
    query.for_each_expr(&mut |e| found |= rewrite::any(e, &is_one));
    found
}

/// Counts the query itself too.
fn locking_queries(query: &Query) -> usize {
    let mut count = 0;
    query.for_each_query(0, &mut |inner, _| count += usize::from(!inner.locking.is_empty()));
    count
}

/// PostgreSQL hashes the subquery of an uncorrelated IN under OR, which locks all its rows.
fn in_hashed_lists(query: &Query) -> usize {
    let mut count = 0;
    for any in query.filter.iter().flat_map(conjuncts_of).filter(|e| matches!(e.kind, ExprKind::Or(_))) {
        any.walk(&mut |e| match &e.kind {
            ExprKind::Subquery(list)
                if let SubqueryKind::Quantified { all: false, functions, .. } = &list.kind
                    && functions.iter().all(|function| Registry::get().equality(*function).is_some())
                    && !list.query.is_correlated() =>
            {
                count += locking_queries(&list.query);
            }
            _ => {}
        });
    }
    count
}

fn limited_in_from(query: &Query) -> usize {
    let of_item = |kind: &FromKind| match kind {
        FromKind::Subquery { query, .. } => {
            let is_limited = !query.locking.is_empty() && query.limit.is_some() && query.is_correlated();
            usize::from(is_limited) + limited_in_from(query)
        }
        _ => 0,
    };
    query.ranges.iter().map(|entry| of_item(&entry.kind)).sum()
}
