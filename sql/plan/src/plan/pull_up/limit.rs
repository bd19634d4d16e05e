//! LIMIT goes below window functions that look at no row after the current one and its peers, in the query's own order.

use super::enclose::{enclose, expand_joins};
use crate::Result;
use crate::bind::same_expr;
use crate::catalog::CatalogSnapshot;
use crate::ir::{
    Distinct, Expr, ExprKind, FrameBound, FrameMode, FromItem, FromKind, Query, Rewrite, SortKey, WindowCall,
    rewrite,
};
use crate::registry::Registry;
use crate::types::Datum;

pub(super) fn push_limit(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    if query.windows.is_empty() || !looks_back(query) || is_limited_below(query) {
        return Ok(());
    }
    let Some(limit) = rows_reached(query).filter(|_| query.properties(Some(catalog)).allows(Rewrite::Move))
    else {
        return Ok(());
    };
    let needs_peers = query
        .windows
        .iter()
        .any(|window| window.frame.mode != FrameMode::Rows && !window.order_by.is_empty());
    let with_ties = query.with_ties || (needs_peers && has_call(query, &|call| call.is_aggregate));
    expand_joins(query)?;
    let (from, filter) = (std::mem::take(&mut query.from), query.filter.take());
    let inner = Query {
        from,
        filter,
        order_by: query.order_by.clone(),
        limit: Some(limit),
        with_ties,
        ..Query::default()
    };
    query.from = vec![FromItem::Range(enclose(query, inner)?)];
    Ok(())
}

/// LIMIT plus OFFSET, if each row of FROM gives one of the result and the sum is known before any is read.
pub(in crate::plan) fn rows_reached(query: &Query) -> Option<Expr> {
    let is_row_for_row = !query.is_grouped()
        && matches!(query.distinct, Distinct::No)
        && !query.targets.iter().any(|target| target.expr.returns_set());
    let is_known = |e: &&Expr| !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_)));
    let limit = query.limit.as_ref().filter(is_known).filter(|_| is_row_for_row)?;
    let Some(offset) = &query.offset else { return Some(limit.clone()) };
    let sum = count(limit)?.checked_add(count(offset)?)?;
    Some(Expr::constant(Datum::Int8(sum), limit.ty))
}

/// The value of a constant LIMIT or OFFSET.
pub(in crate::plan) fn count(e: &Expr) -> Option<i64> {
    match &e.kind {
        ExprKind::Const(Datum::Int8(count @ 0..)) => Some(*count),
        ExprKind::Const(Datum::Int4(count @ 0..)) => Some(i64::from(*count)),
        ExprKind::Cast { arg, .. } => count(arg),
        _ => None,
    }
}

fn is_limited_below(query: &Query) -> bool {
    let [FromItem::Range(range)] = query.from[..] else { return query.from.is_empty() };
    matches!(&query.ranges[range.0 as usize].kind, FromKind::Subquery { query, .. } if query.limit.is_some())
}

fn looks_back(query: &Query) -> bool {
    let is_same = |(a, b): (&SortKey, &SortKey)| {
        (a.descending, a.nulls_first) == (b.descending, b.nulls_first) && same_expr(&a.expr, &b.expr)
    };
    let fits = |call: &WindowCall| {
        let window = &query.windows[call.window as usize];
        let ends_here = (window.frame.mode == FrameMode::Rows || !window.order_by.is_empty())
            && matches!(window.frame.end, FrameBound::CurrentRow | FrameBound::Preceding(_));
        let looks_back = match Registry::get().proc(call.function).map(|row| row.name) {
            _ if call.is_aggregate => ends_here,
            Some("row_number" | "rank" | "dense_rank") => true,
            Some("lag") => call.args.get(1).is_none_or(|offset| count(offset).is_some()),
            _ => false,
        };
        let has_order = window.order_by.len() == query.order_by.len()
            && window.order_by.iter().zip(&query.order_by).all(is_same);
        looks_back && has_order && window.partition_by.is_empty()
    };
    !has_call(query, &|call| !fits(call))
}

fn has_call(query: &Query, is_one: &dyn Fn(&WindowCall) -> bool) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |e| {
        found |= rewrite::any(e, &|e| matches!(&e.kind, ExprKind::Window(call) if is_one(call)))
    });
    found
}
