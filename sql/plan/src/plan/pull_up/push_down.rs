//! Subqueries in FROM that hide rows, lock rows or meet side effects, and could not be merged, get the predicates on them:
//! to choose their keys by, and to do nothing for a row that a predicate rejects.

use super::{FromPosition, both, place_of};
use crate::Result;
use crate::bind::{conjuncts_of, runs_statements, same_expr};
use crate::catalog::CatalogSnapshot;
use crate::ir::{
    Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite, SubqueryKind, rewrite,
};
use crate::plan::carried_to;
use crate::plan::nested::all_of;

pub(super) fn push_predicates(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    for (entry, range) in query.ranges.iter_mut().zip((0..).map(FromIndex)) {
        let FromKind::Subquery { query: inner, .. } = &mut entry.kind else { continue };
        let is_free =
            query.from.iter().find_map(|item| place_of(item, range, true)) == Some(FromPosition::Free);
        let properties = inner.properties(Some(catalog));
        if !is_free
            || !properties.allows(Rewrite::PushLeakproof)
            || inner.targets.iter().any(|target| target.expr.returns_set())
        {
            continue;
        }
        let mut predicates: Vec<&Expr> = query.filter.iter().flat_map(conjuncts_of).collect();
        if !properties.allows(Rewrite::Prefetch) {
            query.from.iter().for_each(|item| join_predicates(item, &mut predicates));
            let implied = carried_to(range, &predicates);
            copy(predicates.into_iter().chain(&implied), range, inner, catalog)?;
        } else if properties.is_barrier {
            copy(predicates.into_iter(), range, inner, catalog)?;
        }
        if matches!(query.from[..], [FromItem::Range(_)]) && properties.allows(Rewrite::PushPredicate) {
            query.filter = move_side_effects(query.filter.take(), range, inner, catalog)?;
        }
        push_predicates(inner, catalog)?;
    }
    Ok(())
}

/// Those that every row of an item passes.
fn join_predicates<'q>(item: &'q FromItem, out: &mut Vec<&'q Expr>) {
    let FromItem::Join { kind, left, right, on, .. } = item else { return };
    let is_inner = matches!(kind, JoinKind::Inner | JoinKind::Cross);
    out.extend(on.iter().filter(|_| is_inner).flat_map(conjuncts_of));
    for (side, preserved_by) in [(left, JoinKind::Left), (right, JoinKind::Right)] {
        if is_inner || *kind == preserved_by {
            join_predicates(side, out);
        }
    }
}

fn copy<'e>(
    predicates: impl Iterator<Item = &'e Expr>,
    range: FromIndex,
    inner: &mut Query,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let properties = inner.properties(Some(catalog));
    let takes_any = properties.allows(Rewrite::PushPredicate);
    let leaks = |e: &Expr| !e.is_leakproof() && rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(_)));
    let mut all: Vec<Expr> = inner.filter.iter().flat_map(conjuncts_of).cloned().collect();
    for predicate in predicates.filter(|e| e.properties(Some(catalog)).allows(Rewrite::Move)) {
        let Some(copy) = inside(predicate, range, inner, catalog)? else { continue };
        let is_safe = match takes_any {
            // The original is evaluated too, after the select list.
            true => copy.properties(Some(catalog)).within(properties).allows(Rewrite::Move),
            false => !runs_statements(&copy) && !rewrite::any(&copy, &leaks),
        };
        if is_safe && !all.iter().any(|known| same_expr(known, &copy)) {
            all.push(copy);
        }
    }
    inner.filter = all_of(all);
    Ok(())
}

/// Over one subquery, a predicate with side effects sees the same rows inside it, where PostgreSQL evaluates it: before the
/// select list. The other predicates go along if they can, because they come first. Returns those that stay.
fn move_side_effects(
    filter: Option<Expr>,
    range: FromIndex,
    inner: &mut Query,
    catalog: &CatalogSnapshot,
) -> Result<Option<Expr>> {
    if filter.as_ref().is_none_or(|filter| filter.own_properties(Some(catalog)).allows(Rewrite::Prefetch)) {
        return Ok(filter);
    }
    let (mut moved, mut remaining) = (vec![], vec![]);
    for predicate in filter.iter().flat_map(conjuncts_of) {
        match inside(predicate, range, inner, catalog)? {
            Some(predicate) => moved.push(predicate),
            None if rewrite::any(predicate, &|e| is_foreign(e, range)) => return Ok(filter.clone()),
            None => remaining.push(predicate.clone()),
        }
    }
    inner.filter = both(inner.filter.take(), all_of(moved));
    Ok(all_of(remaining))
}

/// Whether a node depends on other rows than that of `range`.
fn is_foreign(e: &Expr, range: FromIndex) -> bool {
    match &e.kind {
        ExprKind::Column(c) => c.levels_up > 0 || c.range != range || c.column <= 0,
        ExprKind::Subquery(subquery) => {
            matches!(subquery.kind, SubqueryKind::Quantified { .. }) || subquery.query.is_correlated()
        }
        _ => false,
    }
}

/// A predicate on `range` in the terms of its query; `None`: it reads something else, or a volatile output.
fn inside(
    predicate: &Expr,
    range: FromIndex,
    inner: &Query,
    catalog: &CatalogSnapshot,
) -> Result<Option<Expr>> {
    if rewrite::any(predicate, &|e| is_foreign(e, range)) {
        return Ok(None);
    }
    let (mut copy, mut can_move) = (predicate.clone(), true);
    rewrite::sink(&mut copy, 1)?;
    rewrite::replace(&mut copy, &mut |e| {
        let ExprKind::Column(c) = &e.kind else { return Ok(None) };
        let output = inner.targets.get(c.column as usize - 1).map(|target| &target.expr);
        can_move &= output.is_some_and(|output| output.properties(Some(catalog)).allows(Rewrite::Move));
        Ok(output.cloned())
    })?;
    Ok(can_move.then_some(copy))
}
