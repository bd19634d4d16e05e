//! LIMIT goes below window functions that look at most a fixed number of rows beyond the current one and its peers, in the query's
//! own order. So does the limit that a predicate on `row_number()` or `rank()` implies, if they do not look ahead at all.

use sql_bind::bind::same_expr;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    CastKind, ColumnRef, Distinct, Expr, ExprKind, FrameBound, FrameMode, FromIndex, FromItem, FromKind,
    Query, Rewrite, SortKey, WindowCall, rewrite,
};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::enclose::{enclose, expand_joins};
use crate::plan::nested::has_subplan;

/// `btint8cmp`.
const COMPARE_INT8: Oid = Oid(842);
/// `int8pl` and `int8mi`.
const ADD_INT8: Oid = Oid(463);
const SUBTRACT_INT8: Oid = Oid(464);
/// `int8le`, and its operator.
const AT_MOST_INT8: (Oid, Oid) = (Oid(471), Oid(414));
/// `row_number`.
const ROW_NUMBER: Oid = Oid(3100);

/// The calls over one window look at so many rows after the current one.
#[derive(Clone, Copy)]
struct Lookahead {
    window: u32,
    rows: i64,
}

pub(super) fn push_limit(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    if query.windows.is_empty() || is_limited_below(query) {
        return Ok(());
    }
    let lookahead = match lookaheads(query).as_deref() {
        Some([]) => None,
        Some([only]) if !query.with_ties && only.can_hide_extra_rows(query) => Some(*only),
        _ => return Ok(()),
    };
    let Some(limit) = rows_reached(query).filter(|_| query.properties(Some(catalog)).allows(Rewrite::Move))
    else {
        return Ok(());
    };
    let needs_peers = query
        .windows
        .iter()
        .any(|window| window.frame.mode != FrameMode::Rows && !window.order_by.is_empty());
    let with_ties = query.with_ties || (needs_peers && has_call(query, &reads_frame));
    expand_joins(query)?;
    let (from, filter) = (std::mem::take(&mut query.from), query.filter.take());
    let inner = Query {
        from,
        filter,
        order_by: query.order_by.clone(),
        limit: Some(lookahead.into_iter().fold(limit.clone(), |limit, ahead| raised(limit, ahead.rows))),
        with_ties,
        ..Query::default()
    };
    query.from = vec![FromItem::Range(enclose(query, inner)?)];
    if let Some(lookahead) = lookahead {
        lookahead.hide_extra_rows(query, limit);
    }
    Ok(())
}

impl Lookahead {
    /// The rows beyond the limit lack their own successors, so their results are wrong. Nothing is computed from these, and they
    /// do not take the place of a row that they tie with.
    fn hide_extra_rows(self, query: &mut Query, limit: Expr) {
        let (function, window) = (ROW_NUMBER, self.window);
        let call =
            WindowCall { function, is_aggregate: false, args: vec![], filter: None, star: false, window };
        let number = bigint(ExprKind::Window(Box::new(call)));
        let (function, operator) = AT_MOST_INT8;
        let args = vec![number.clone(), extreme(false, limit, constant(i64::MAX))];
        let is_wanted = Expr::new(ExprKind::Call { function, operator, args }, TypeRef::of(Oid::BOOL));
        for target in query.targets.iter_mut().filter(|target| self.is_operand_in(&target.expr)) {
            target.expr = target.expr.clone().only_if(&is_wanted);
        }
        query.order_by.push(SortKey { expr: number, descending: false, nulls_first: false });
    }

    /// The row executor runs subqueries and calls before windows, so a row's number cannot guard them.
    fn can_hide_extra_rows(self, query: &Query) -> bool {
        !query.targets.iter().any(|target| self.is_operand_in(&target.expr) && has_subplan(&target.expr))
    }

    fn is_operand_in(self, e: &Expr) -> bool {
        let is_own = |e: &Expr| matches!(&e.kind, ExprKind::Window(call) if call.window == self.window);
        !is_own(e) && rewrite::any(e, &is_own)
    }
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
    if lookaheads(inner).is_some_and(|all| all.is_empty()) {
        push_limit(inner, catalog)?;
    }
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
    let value = match (&value.kind, value.ty.oid) {
        (ExprKind::Const(_), _) => return Some((column, constant(count(value)?))),
        (ExprKind::Param(_), Oid::INT8) => value.clone(),
        (ExprKind::Param(_), ty @ (Oid::INT2 | Oid::INT4)) => {
            let kind = CastKind::Function(Registry::get().cast(ty, Oid::INT8)?.function);
            bigint(ExprKind::Cast { kind, arg: Box::new(value.clone()), explicit: false })
        }
        _ => return None,
    };
    Some((column, extreme(true, value, constant(0))))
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
    let [rows, skipped] = [limit, offset].map(|e| extreme(true, e.clone(), constant(0)));
    let room = call(SUBTRACT_INT8, constant(i64::MAX), rows);
    Some(call(ADD_INT8, limit.clone(), extreme(false, skipped, room)))
}

/// Returns a limit with some more rows.
fn raised(limit: Expr, rows: i64) -> Expr {
    match count(&limit) {
        Some(known) => constant(known.saturating_add(rows)),
        None => call(ADD_INT8, extreme(false, limit, constant(i64::MAX - rows)), constant(rows)),
    }
}

fn bigint(kind: ExprKind) -> Expr {
    Expr::new(kind, TypeRef::of(Oid::INT8))
}

fn constant(rows: i64) -> Expr {
    bigint(ExprKind::Const(Datum::Int8(rows)))
}

fn call(function: Oid, a: Expr, b: Expr) -> Expr {
    bigint(ExprKind::Call { function, operator: Oid::NONE, args: vec![a, b] })
}

fn extreme(greatest: bool, a: Expr, b: Expr) -> Expr {
    bigint(ExprKind::MinMax { greatest, function: COMPARE_INT8, args: vec![a, b] })
}

/// The value of a constant LIMIT or OFFSET.
pub(in crate::plan) fn count(e: &Expr) -> Option<i64> {
    match &e.kind {
        ExprKind::Const(Datum::Int8(count @ 0..)) => Some(*count),
        ExprKind::Const(Datum::Int4(count @ 0..)) => Some(i64::from(*count)),
        ExprKind::Cast { arg, .. } if matches!(arg.ty.oid, Oid::INT2 | Oid::INT4 | Oid::INT8) => count(arg),
        _ => None,
    }
}

fn is_limited_below(query: &Query) -> bool {
    let [FromItem::Range(range)] = query.from[..] else { return query.from.is_empty() };
    matches!(&query.ranges[range.0 as usize].kind, FromKind::Subquery { query, .. } if query.limit.is_some())
}

/// The windows whose calls look ahead. `None`: a call may need any row.
fn lookaheads(query: &Query) -> Option<Vec<Lookahead>> {
    let mut rows = Some(vec![0; query.windows.len()]);
    query.for_each_expr(&mut |e| {
        e.walk(&mut |e| {
            let ExprKind::Window(call) = &e.kind else { return };
            rows = rows.take().zip(rows_ahead(call, query)).map(|(mut rows, own)| {
                rows[call.window as usize] = own.max(rows[call.window as usize]);
                rows
            });
        });
    });
    let all = (0..).zip(rows?).map(|(window, rows)| Lookahead { window, rows });
    Some(all.filter(|ahead| ahead.rows > 0).collect())
}

/// How many rows a call looks beyond the current one and its peers, if its window has the query's order.
fn rows_ahead(call: &WindowCall, query: &Query) -> Option<i64> {
    let is_same = |(a, b): (&SortKey, &SortKey)| {
        (a.descending, a.nulls_first) == (b.descending, b.nulls_first) && same_expr(&a.expr, &b.expr)
    };
    let window = &query.windows[call.window as usize];
    let has_order = window.order_by.len() == query.order_by.len()
        && window.order_by.iter().zip(&query.order_by).all(is_same);
    if !has_order || !window.partition_by.is_empty() {
        return None;
    }
    if reads_frame(call) {
        return match (&window.frame.end, window.frame.mode) {
            (FrameBound::Following(offset), FrameMode::Rows) => count(offset),
            (FrameBound::CurrentRow | FrameBound::Preceding(_), mode) => {
                (mode == FrameMode::Rows || !window.order_by.is_empty()).then_some(0)
            }
            _ => None,
        };
    }
    let offset = || call.args.get(1).map_or(Some(1), count);
    match Registry::get().proc(call.function)?.name {
        "row_number" | "rank" | "dense_rank" => Some(0),
        "lag" => offset().map(|_| 0),
        // The last rows below the limit lack their successors, so they get the default.
        "lead" if !call.args.get(2).is_some_and(|default| rewrite::any(default, &|e| !e.is_total())) => {
            offset()
        }
        _ => None,
    }
}

fn reads_frame(call: &WindowCall) -> bool {
    let name = Registry::get().proc(call.function).map(|row| row.name);
    call.is_aggregate || matches!(name, Some("first_value" | "last_value" | "nth_value"))
}

fn has_call(query: &Query, is_one: &dyn Fn(&WindowCall) -> bool) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |e| {
        found |= rewrite::any(e, &|e| matches!(&e.kind, ExprKind::Window(call) if is_one(call)))
    });
    found
}
