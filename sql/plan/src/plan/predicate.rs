//! The predicates of one WHERE: what they read, and the order in which both executors evaluate them.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{
    BoolTest, CastKind, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite,
    RowCompareOp, SubqueryKind, rewrite,
};
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::TypeRef;

use super::pull_up::count;
use super::table_read::depends_on_rows;

/// PostgreSQL's default `COST` of a user-defined function; a built-in one costs 1.
const USER_FUNCTION_COST: usize = 100;
const SUBQUERY_COST: usize = 10_000;

/// Predicates of inner joins are predicates of WHERE, as long as no outer join is above them.
pub fn take_inner_predicates(item: &mut FromItem, out: &mut Vec<Expr>) {
    let FromItem::Join { kind, left, right, on, .. } = item else { return };
    match kind {
        JoinKind::Inner | JoinKind::Cross => {
            if let Some(on) = on.take() {
                out.extend(conjuncts_of(&on).into_iter().cloned());
            }
            take_inner_predicates(left, out);
            take_inner_predicates(right, out);
        }
        JoinKind::Left => take_inner_predicates(left, out),
        JoinKind::Right => take_inner_predicates(right, out),
        JoinKind::Full => {}
    }
}

/// The items of its own query's FROM that an expression reads outside subqueries.
pub fn ranges_read(e: &Expr) -> Vec<FromIndex> {
    let mut found = vec![];
    e.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind
            && column.levels_up == 0
            && !found.contains(&column.range)
        {
            found.push(column.range);
        }
    });
    found
}

pub fn has_subquery(e: &Expr) -> bool {
    rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_)))
}

/// Volatile predicates are evaluated cheapest first, as in PostgreSQL.
pub fn predicate_cost(predicate: &Expr) -> usize {
    let mut cost = 0;
    predicate.walk(&mut |e| {
        cost += match &e.kind {
            ExprKind::Call { function, .. } if *function >= Oid::FIRST_USER => USER_FUNCTION_COST,
            ExprKind::Call { .. } | ExprKind::Cast { kind: CastKind::Function(_), .. } => 1,
            ExprKind::Subquery(_) => SUBQUERY_COST,
            _ => 0,
        }
    });
    cost
}

/// Whether a predicate can raise an error for some rows only.
pub fn needs_guards(predicate: &Expr) -> bool {
    rewrite::any(predicate, &|e| !e.is_total() && depends_on_rows(e))
}

/// Whether a query ends without an error or an effect, whatever its tables hold: it only compares, counts and takes extremes.
pub fn never_fails(query: &Query) -> bool {
    let may_fail = |e: &Expr| match &e.kind {
        ExprKind::Subquery(subquery) => !matches!(
            subquery.kind,
            SubqueryKind::Exists | SubqueryKind::Quantified { op: RowCompareOp::Eq, .. }
        ),
        ExprKind::Aggregate(call) => !Registry::get()
            .proc(call.function)
            .is_some_and(|row| matches!(row.name, "count" | "min" | "max")),
        ExprKind::Cast { .. } => !e.is_total(),
        _ => !e.is_leakproof(),
    };
    let is_plain = |kind: &FromKind| {
        kind.table().is_some()
            || matches!(kind, FromKind::Subquery { .. } | FromKind::Join { .. } | FromKind::Values(_))
    };
    let mut is_safe = query.properties(None).allows(Rewrite::Move);
    query.for_each_query(0, &mut |query, _| {
        is_safe &= query.samples.is_empty()
            && query.ranges.iter().all(|entry| is_plain(&entry.kind))
            && query.limit.iter().chain(&query.offset).all(|rows| count(rows).is_some());
        query.for_each_expr(&mut |e| is_safe &= !rewrite::any(e, &may_fail));
    });
    is_safe
}

/// Puts the predicates that cannot fail before those that can, and keeps the written order otherwise.
///
/// Applications rely on PostgreSQL's evaluating the cheapest predicate first. Its costs are lost here once a function is
/// inlined, and a guess at them could move a predicate ahead of its guard.
pub fn guards_first(predicates: &mut [Expr]) {
    predicates.sort_by_cached_key(needs_guards);
}

/// `predicate IS TRUE`. AND does not stop at a null, but it stops at this.
pub fn is_true(predicate: Expr) -> Expr {
    Expr::new(ExprKind::BoolTest { arg: Box::new(predicate), test: BoolTest::True }, TypeRef::of(Oid::BOOL))
}

/// All predicates as one. A volatile one is evaluated only for rows that pass the others.
pub fn conjunction(mut predicates: Vec<Expr>) -> Expr {
    let boolean = |kind| Expr::new(kind, TypeRef::of(Oid::BOOL));
    let is_pinned = |e: &Expr| !e.properties(None).allows(Rewrite::Move);
    if predicates.iter().any(is_pinned) {
        predicates.sort_by_cached_key(|e| is_pinned(e).then(|| predicate_cost(e)));
        predicates = predicates.into_iter().map(is_true).collect();
    }
    boolean(ExprKind::And(predicates))
}
