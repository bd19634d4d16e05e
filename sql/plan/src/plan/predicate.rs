//! The order in which the predicates of one WHERE are evaluated, in both executors.

use super::table_read::depends_on_rows;
use crate::Oid;
use crate::ir::{BoolTest, CastKind, Expr, ExprKind, Rewrite, rewrite};
use crate::types::TypeRef;

/// PostgreSQL's default `COST` of a user-defined function; a built-in one costs 1.
const USER_FUNCTION_COST: usize = 100;
const SUBQUERY_COST: usize = 10_000;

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
