//! The order in which the predicates of one WHERE are evaluated, in both executors.

use crate::Oid;
use crate::ir::{BoolTest, CastKind, Expr, ExprKind, Rewrite};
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

/// All predicates as one. A volatile one is evaluated only for rows that pass the others.
pub fn conjunction(mut predicates: Vec<Expr>) -> Expr {
    let boolean = |kind| Expr::new(kind, TypeRef::of(Oid::BOOL));
    let is_pinned = |e: &Expr| !e.properties(None).allows(Rewrite::Move);
    if predicates.iter().any(is_pinned) {
        predicates.sort_by_cached_key(|e| is_pinned(e).then(|| predicate_cost(e)));
        // AND goes on after a null.
        let is_true = |e| boolean(ExprKind::BoolTest { arg: Box::new(e), test: BoolTest::True });
        predicates = predicates.into_iter().map(is_true).collect();
    }
    boolean(ExprKind::And(predicates))
}
