//! Subqueries in FROM that could not be merged get the predicates on them: to choose their keys by, and to do nothing for a row
//! that a predicate rejects. Below groups, windows and DISTINCT go only those that reject whole groups or partitions.

use sql_bind::bind::{conjuncts_of, runs_statements, same_expr};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite, SetOpKind,
    SubqueryKind, can_substitute, rewrite,
};
use sql_functions::document;
use sql_types::Result;

use super::limit::push_rank_limit;
use super::{CancelCheck, FromPosition, both, place_of};
use crate::plan::carried_to;
use crate::plan::nested::all_of;
use crate::plan::table_read::{comparable, depends_on_rows};

/// A predicate stays outside if it reads a computed output more often than this. Each level keeps its copy, which the batch
/// executor expands further.
const MAX_COMPUTED_USES: usize = 32;

pub(super) fn push_predicates(
    query: &mut Query,
    catalog: &CatalogSnapshot,
    cancel: &CancelCheck<'_>,
) -> Result<()> {
    for (entry, range) in query.ranges.iter_mut().zip((0..).map(FromIndex)) {
        let FromKind::Subquery { query: inner, .. } = &mut entry.kind else { continue };
        let is_free =
            query.from.iter().find_map(|item| place_of(item, range, true)) == Some(FromPosition::Free);
        let properties = inner.properties(Some(catalog));
        if !is_free || inner.targets.iter().any(|target| target.expr.returns_set()) {
            continue;
        }
        let mut predicates = predicates_of(query.filter.as_ref(), &query.from);
        let implied = carried_to(range, &predicates);
        predicates.extend(&implied);
        // Each copy of a subquery would run on its own.
        if properties.allows(Rewrite::Prefetch) && !properties.is_barrier {
            predicates.retain(|e| !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_))));
        }
        push_document_filters(&predicates, range, inner, catalog)?;
        for predicate in predicates {
            cancel.step()?;
            push_into(predicate, range, inner, catalog)?;
            push_rank_limit(predicate, range, inner, catalog)?;
        }
        if matches!(query.from[..], [FromItem::Range(_)]) && properties.allows(Rewrite::PushPredicate) {
            query.filter = move_side_effects(query.filter.take(), range, inner, catalog)?;
        }
        push_predicates(inner, catalog, cancel)?;
    }
    let sides = query.set_op.iter_mut().flat_map(|set_op| [&mut set_op.left, &mut set_op.right]);
    sides.into_iter().try_for_each(|side| push_predicates(side, catalog, cancel))
}

/// Filters of documents are not leakproof, because a regular expression can fail. They enter a security barrier over one table as
/// `CASE WHEN policy THEN filter END`, from which a path index still takes its bounds.
fn push_document_filters(
    predicates: &[&Expr],
    range: FromIndex,
    inner: &mut Query,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let is_call =
        |e: &Expr| matches!(e.kind, ExprKind::Call { function: document::MATCH | document::SORT_KEY, .. });
    let is_guarded = |e: &Expr| matches!(e.kind, ExprKind::Case { .. }) && rewrite::any(e, &is_call);
    let Some(policy) = inner.filter.as_ref().filter(|_| is_secured_table(inner)) else { return Ok(()) };
    let can_copy = |e: &Expr| e.properties(Some(catalog)).allows(Rewrite::Move);
    let mut copies = vec![];
    for predicate in
        predicates.iter().filter(|e| rewrite::any(e, &is_call) && can_copy(e) && !runs_statements(e))
    {
        copies.extend(inside(predicate, range, inner, catalog)?);
    }
    if let Some(filters) = all_of(copies)
        && can_copy(policy)
        && !conjuncts_of(policy).into_iter().any(is_guarded)
    {
        let guarded = filters.only_if(policy);
        inner.filter = both(inner.filter.take(), Some(guarded));
    }
    Ok(())
}

/// Whether a query is a security barrier that only filters the rows of one table. Its scan applies the whole policy, because
/// that has no subquery.
pub(in crate::plan) fn is_secured_table(query: &Query) -> bool {
    let is_subquery = |e: &Expr| matches!(e.kind, ExprKind::Subquery(_));
    query.secured
        && !query.filter.iter().any(|filter| rewrite::any(filter, &is_subquery))
        && matches!(&query.ranges[..], [only] if only.kind.table().is_some())
        && query.limit.is_none()
        && query.offset.is_none()
        && query.properties(None).allows(Rewrite::PushLeakproof)
}

/// What HAVING says of the keys alone is evaluated before the groups are made.
pub(super) fn move_having(query: &mut Query, catalog: &CatalogSnapshot) {
    let is_of_keys = |e: &Expr| {
        let needs_group = |e: &Expr| {
            matches!(e.kind, ExprKind::Aggregate(_) | ExprKind::Grouping(_) | ExprKind::Subquery(_))
        };
        !rewrite::any(e, &needs_group) && e.properties(Some(catalog)).allows(Rewrite::Unguard)
    };
    if !query.group_by.is_empty()
        && query.grouping_sets.is_none()
        && query.having.iter().flat_map(conjuncts_of).any(is_of_keys)
        && query.properties(Some(catalog)).allows(Rewrite::Move)
    {
        let (moved, rest) = query.having.iter().flat_map(conjuncts_of).cloned().partition(is_of_keys);
        (query.filter, query.having) = (both(query.filter.take(), all_of(moved)), all_of(rest));
    }
}

/// The conjuncts that every joined row passes.
pub(super) fn predicates_of<'q>(filter: Option<&'q Expr>, from: &'q [FromItem]) -> Vec<&'q Expr> {
    let mut predicates: Vec<&Expr> = filter.into_iter().flat_map(conjuncts_of).collect();
    from.iter().for_each(|item| join_predicates(item, &mut predicates));
    predicates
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

/// Copies a predicate on `range` into its query; `false`: it cannot go there, or not to all sides of a set operation.
pub(in crate::plan) fn push_into(
    predicate: &Expr,
    range: FromIndex,
    inner: &mut Query,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    sql_types::stack::check()?;
    let gives_sets = inner.targets.iter().any(|target| target.expr.returns_set());
    if gives_sets
        || inner.limit.is_some()
        || inner.offset.is_some()
        || !predicate.properties(Some(catalog)).allows(Rewrite::Move)
    {
        return Ok(false);
    }
    let Some(copy) = inside(predicate, range, inner, catalog)? else { return Ok(false) };
    let properties = inner.properties(Some(catalog));
    let leaks = |e: &Expr| !e.is_leakproof() && rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(_)));
    let is_safe = match properties.is_barrier {
        // The original is evaluated too, after the select list.
        false => copy.properties(Some(catalog)).within(properties).allows(Rewrite::Move),
        true => !runs_statements(&copy) && !rewrite::any(&copy, &leaks),
    };
    let keeps_rest = || properties.allows(Rewrite::Move) && keeps_groups(predicate, inner);
    if !is_safe || !(properties.allows(Rewrite::PushLeakproof) || keeps_rest()) {
        return Ok(false);
    }
    if let Some(set_op) = &mut inner.set_op {
        // It would be evaluated for the rows that are taken away.
        if set_op.kind == SetOpKind::Except && !copy.properties(Some(catalog)).allows(Rewrite::Unguard) {
            return Ok(false);
        }
        let left = push_into(&copy, FromIndex(0), &mut set_op.left, catalog)?;
        return Ok(push_into(&copy, FromIndex(0), &mut set_op.right, catalog)? && left);
    }
    if !inner.filter.iter().flat_map(conjuncts_of).any(|known| same_expr(known, &copy)) {
        inner.filter = both(inner.filter.take(), Some(copy));
    }
    Ok(true)
}

/// Whether a predicate on a query's outputs is the same for all rows that the query compares with each other.
fn keeps_groups(predicate: &Expr, inner: &Query) -> bool {
    let is_among = |output: &Expr, keys: &[Expr]| keys.iter().any(|key| same_expr(key, output));
    let is_key = |output: &Expr| {
        // A column outside GROUP BY is an output only if its table's primary key is inside.
        let is_column = matches!(output.kind, ExprKind::Column(_));
        (!inner.is_grouped() || is_column || is_among(output, &inner.group_by))
            && inner.windows.iter().all(|window| is_among(output, &window.partition_by))
            && !matches!(&inner.distinct, Distinct::On(keys) if !is_among(output, keys))
    };
    // Equal values may differ as texts, as 1.0 and 1.00 do.
    let tells_equals_apart = |e: &Expr| match &e.kind {
        ExprKind::Column(c) => !is_key(&inner.targets[c.column as usize - 1].expr),
        ExprKind::Cast { arg, .. } if !comparable(arg.ty.oid, e.ty.oid) => depends_on_rows(e),
        _ => !e.is_leakproof() && depends_on_rows(e),
    };
    let is_concatenation = inner.set_op.as_ref().is_some_and(|op| op.kind == SetOpKind::Union && op.all);
    let is_one_group = inner.is_grouped() && inner.group_by.is_empty();
    is_concatenation
        || (!is_one_group && inner.grouping_sets.is_none() && !rewrite::any(predicate, &tells_equals_apart))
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

/// A predicate on `range` in the terms of its query; `None`: it reads something else or a volatile output, or would grow too much.
fn inside(
    predicate: &Expr,
    range: FromIndex,
    inner: &Query,
    catalog: &CatalogSnapshot,
) -> Result<Option<Expr>> {
    if rewrite::any(predicate, &|e| is_foreign(e, range)) {
        return Ok(None);
    }
    let mut uses = vec![0_usize; inner.targets.len()];
    predicate.walk(&mut |e| {
        if let ExprKind::Column(c) = &e.kind
            && let Some(count) = uses.get_mut(c.column as usize - 1)
        {
            *count += 1;
        }
    });
    let outputs = || inner.targets.iter().map(|target| &target.expr).zip(uses.iter().copied());
    let is_repeated = |(output, uses): (&Expr, usize)| uses > MAX_COMPUTED_USES && output.nodes() > 2;
    if outputs().any(is_repeated) || !can_substitute(outputs()) {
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
