//! A locked table under row security joins the query that locks it, so that the row executor can lock its rows above the sort, and
//! check the policies again on a row that has changed. In place of the barrier, each predicate that could leak a hidden row
//! becomes `CASE WHEN policies THEN predicate END`.

use sql_bind::bind::{conjuncts_of, distinct_conjuncts};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, ExprKind, FromIndex, FromKind, Query, Rewrite, RowLock, Target, rewrite};
use sql_types::Result;

use super::{FromPosition, expand_joins, merge, place_of};
use crate::plan::is_true;
use crate::plan::nested::all_of;

pub(in crate::plan) fn merge_locked_tables(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    for lock in query.locking.clone() {
        let Some(policies) = policies(query, lock.range, catalog) else { continue };
        expand_joins(query)?;
        if from_may_leak(query, lock.range) {
            continue;
        }
        let FromKind::Subquery { query: inner, .. } = &mut query.ranges[lock.range.0 as usize].kind else {
            continue;
        };
        let passes = Expr::column(lock.range, inner.targets.len() as i16 + 1, policies.ty);
        inner.targets.push(Target::of(policies.clone()));
        (inner.filter, inner.locking) = (Some(policies), vec![RowLock { range: FromIndex(0), ..lock }]);
        let guarded = |e: &Expr| if may_leak(e, lock.range) { e.clone().only_if(&passes) } else { e.clone() };
        query.filter = all_of(query.filter.iter().flat_map(conjuncts_of).map(guarded).collect());
        merge(query, lock.range, FromPosition::Free)?;
        // The subquery had copies of the leakproof predicates.
        query.filter = query.filter.as_ref().and_then(|filter| all_of(distinct_conjuncts(filter, catalog)));
    }
    Ok(())
}

/// Returns the filter of a row security subquery, if copies of it can guard predicates.
fn policies(query: &Query, range: FromIndex, catalog: &CatalogSnapshot) -> Option<Expr> {
    let FromKind::Subquery { query: inner, .. } = &query.ranges[range.0 as usize].kind else { return None };
    let filter = inner.secured_table().and(inner.filter.as_ref())?;
    let fits = inner.samples.is_empty()
        // The expression of a virtual column could leak in a predicate that looks harmless here.
        && inner.targets.iter().all(|target| matches!(target.expr.kind, ExprKind::Column(_)))
        && query.from.iter().find_map(|item| place_of(item, range, true)) == Some(FromPosition::Free)
        && filter.properties(Some(catalog)).allows(Rewrite::Move)
        // A subplan gets no guard that has a simple CASE.
        && !rewrite::any(filter, &|e| matches!(e.kind, ExprKind::CaseOperand));
    // As a semi-join, a subquery would not run again for a row that has changed.
    let kept =
        |e: &Expr| if matches!(e.kind, ExprKind::Subquery(_)) { is_true(e.clone()) } else { e.clone() };
    all_of(conjuncts_of(filter).into_iter().map(kept).collect()).filter(|_| fits)
}

/// Whether a join condition or a lateral item could leak rows of a range, or a guard would hide a join condition in WHERE.
fn from_may_leak(query: &Query, range: FromIndex) -> bool {
    let items = Query { ranges: query.ranges.clone(), ..Query::default() };
    let mut leaks = false;
    super::for_each_reference(&items, range, &mut |_| leaks = true);
    Query { from: query.from.clone(), ..Query::default() }
        .for_each_expr(&mut |on| leaks |= may_leak(on, range));
    let is_other = |e: &Expr| matches!(e.kind, ExprKind::Column(c) if c.range != range);
    leaks
        || query
            .filter
            .iter()
            .flat_map(conjuncts_of)
            .any(|e| may_leak(e, range) && rewrite::any(e, &is_other))
}

fn may_leak(predicate: &Expr, range: FromIndex) -> bool {
    let mut leaks = false;
    if predicate.is_leakproof() {
        predicate.for_each_child(&mut |operand| leaks |= may_leak(operand, range));
    } else {
        predicate.walk_deep(&mut |e, depth| {
            leaks |= matches!(e.kind, ExprKind::Column(c) if c.levels_up == depth && c.range == range);
        });
    }
    leaks
}
