//! LIMIT goes below window functions that look at no row after the current one and its peers, in the query's own order. So does
//! the limit that a predicate on `row_number()` or `rank()` implies.

use super::enclose::{enclose, expand_joins};
use crate::bind::same_expr;
use crate::catalog::CatalogSnapshot;
use crate::ir::{
    CastKind, ColumnRef, Distinct, Expr, ExprKind, FrameBound, FrameMode, FromIndex, FromItem, FromKind,
    Query, Rewrite, SortKey, WindowCall, rewrite,
};
use crate::registry::Registry;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result};

/// `btint8cmp`.
const COMPARE_INT8: Oid = Oid(842);
/// `int8pl` and `int8mi`.
const ADD_INT8: Oid = Oid(463);
const SUBTRACT_INT8: Oid = Oid(464);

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

/// For a predicate `n <= count` on `range`, where its query `inner` numbers its rows as `n`.
pub(super) fn push_rank_limit(
    predicate: &Expr,
    range: FromIndex,
    inner: &mut Query,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let is_plain = inner.order_by.is_empty() && inner.limit.is_none() && inner.offset.is_none();
    let Some((column, max)) = upper_bound(predicate).filter(|_| is_plain) else { return Ok(()) };
    let is_own = column.levels_up == 0 && column.range == range;
    let output = usize::try_from(column.column - 1).ok().and_then(|at| inner.targets.get(at));
    let Some(ExprKind::Window(call)) = output.filter(|_| is_own).map(|it| &it.expr.kind) else {
        return Ok(());
    };
    let order_by = inner.windows[call.window as usize].order_by.clone();
    inner.with_ties = match Registry::get().proc(call.function).map(|row| row.name) {
        Some("row_number") => false,
        Some("rank") if !order_by.is_empty() => true,
        _ => return Ok(()),
    };
    (inner.order_by, inner.limit) = (order_by, Some(max));
    push_limit(inner, catalog)?;
    (inner.order_by, inner.limit, inner.with_ties) = (vec![], None, false);
    Ok(())
}

/// The column of `column <= value`, `<` or `=`, and the value as a LIMIT.
fn upper_bound(predicate: &Expr) -> Option<(ColumnRef, Expr)> {
    let ExprKind::Call { operator, args, .. } = &predicate.kind else { return None };
    let (column, value) = match (Registry::get().operator(*operator)?.name, &args[..]) {
        ("<" | "<=" | "=", [Expr { kind: ExprKind::Column(column), .. }, value]) => (*column, value),
        (">" | ">=" | "=", [value, Expr { kind: ExprKind::Column(column), .. }]) => (*column, value),
        _ => return None,
    };
    let bigint = |kind| Expr::new(kind, TypeRef::of(Oid::INT8));
    let constant = |rows| bigint(ExprKind::Const(Datum::Int8(rows)));
    let value = match (&value.kind, value.ty.oid) {
        (ExprKind::Const(_), _) => return Some((column, constant(count(value)?))),
        (ExprKind::Param(_), Oid::INT8) => value.clone(),
        (ExprKind::Param(_), ty @ (Oid::INT2 | Oid::INT4)) => {
            let kind = CastKind::Function(Registry::get().cast(ty, Oid::INT8)?.function);
            bigint(ExprKind::Cast { kind, arg: Box::new(value.clone()), explicit: false })
        }
        _ => return None,
    };
    let args = vec![value, constant(0)];
    Some((column, bigint(ExprKind::MinMax { greatest: true, function: COMPARE_INT8, args })))
}

/// LIMIT plus OFFSET, if each row of FROM gives one of the result and the sum is known before any is read.
pub(in crate::plan) fn rows_reached(query: &Query) -> Option<Expr> {
    let is_row_for_row = !query.is_grouped()
        && matches!(query.distinct, Distinct::No)
        && !query.targets.iter().any(|target| target.expr.returns_set());
    let is_known = |e: &&Expr| !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_)));
    let limit = query.limit.as_ref().filter(is_known).filter(|_| is_row_for_row)?;
    let Some(offset) = &query.offset else { return Some(limit.clone()) };
    match count(limit).zip(count(offset)) {
        Some((rows, skipped)) => Some(Expr::constant(Datum::Int8(rows.checked_add(skipped)?), limit.ty)),
        None => saturating_sum(limit, offset),
    }
}

/// Returns `limit + offset` for parameters. A null offset counts as 0, and so does a negative one, which its own clause rejects.
fn saturating_sum(limit: &Expr, offset: &Expr) -> Option<Expr> {
    let is_computed =
        |e: &Expr| !matches!(e.kind, ExprKind::Const(_) | ExprKind::Param(_) | ExprKind::Cast { .. });
    if [limit, offset].into_iter().any(|e| e.ty.oid != Oid::INT8 || rewrite::any(e, &is_computed)) {
        return None;
    }
    let bigint = |kind| Expr::new(kind, TypeRef::of(Oid::INT8));
    let constant = |rows| bigint(ExprKind::Const(Datum::Int8(rows)));
    let call = |function, a, b| bigint(ExprKind::Call { function, operator: Oid::NONE, args: vec![a, b] });
    let extreme =
        |greatest, a, b| bigint(ExprKind::MinMax { greatest, function: COMPARE_INT8, args: vec![a, b] });
    let [rows, skipped] = [limit, offset].map(|e| extreme(true, e.clone(), constant(0)));
    let room = call(SUBTRACT_INT8, constant(i64::MAX), rows);
    Some(call(ADD_INT8, limit.clone(), extreme(false, skipped, room)))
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
