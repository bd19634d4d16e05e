//! Which expressions of a modification must be evaluated when their row is changed, and which a query may compute ahead.

use sql_bind::bind::body::{leaves_trace, needs_session};
use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, ExprKind, Modify, Properties, Query, Rewrite, Subquery, SubqueryKind, rewrite};
use sql_types::registry::Registry;
use sql_types::{Oid, Result};

use super::by_query::{Elsewhere, columns_of};
use crate::plan::has_subquery;
use crate::plan::nested::all_of;

/// What an evaluation may do besides computing a value. Each level includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::plan) enum Effect {
    None,
    /// It gives another value each time: `random()`.
    Varies,
    /// It changes the session or a sequence: `nextval`, `set_config`.
    Session,
    /// It calls a volatile user-defined function that only computes, and may raise notices.
    Function,
    /// It runs statements, which see the rows that the modification has written, and may write others.
    Statements,
}

impl Effect {
    /// Of one node, without its operands.
    pub(super) fn of_node(expr: &Expr, catalog: &CatalogSnapshot) -> Effect {
        let (ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. }) = expr.kind else {
            return Effect::None;
        };
        if Properties::of_function(function, Some(catalog)).allows(Rewrite::Move) {
            return Effect::None;
        }
        if let Some(row) = Registry::get().proc(function).filter(|_| !function.runs_statements()) {
            return if leaves_trace(row) { Effect::Session } else { Effect::Varies };
        }
        let call = Expr::new(ExprKind::Call { function, operator: Oid::NONE, args: vec![] }, expr.ty);
        if needs_session(catalog, &call) { Effect::Statements } else { Effect::Function }
    }

    /// Of an expression and its subqueries.
    pub(super) fn of(expr: &Expr, catalog: &CatalogSnapshot) -> Effect {
        Effect::highest(expr, &|e| match &e.kind {
            ExprKind::Subquery(subquery) => Effect::of_query(&subquery.query, catalog),
            _ => Effect::of_node(e, catalog),
        })
    }

    /// Of an expression and some of its subqueries, as far as these have side effects.
    fn with_subqueries(expr: &Expr, catalog: &CatalogSnapshot, counts: fn(&Subquery) -> bool) -> Effect {
        Effect::highest(expr, &|e| match &e.kind {
            ExprKind::Subquery(it) if counts(it) => match Effect::of_query(&it.query, catalog) {
                Effect::None | Effect::Varies => Effect::None,
                effect => effect,
            },
            _ => Effect::of_node(e, catalog),
        })
    }

    /// Of a value. An uncorrelated IN or ANY does not count: only a query keeps its rows from one comparison to the next.
    fn of_value(expr: &Expr, catalog: &CatalogSnapshot) -> Effect {
        Effect::with_subqueries(expr, catalog, |it| !is_list(it))
    }

    pub(in crate::plan) fn of_query(query: &Query, catalog: &CatalogSnapshot) -> Effect {
        let mut effect = Effect::None;
        query.for_each_query(0, &mut |query, _| {
            query.for_each_expr(&mut |expr| {
                effect = effect.max(Effect::highest(expr, &|e| Effect::of_node(e, catalog)))
            });
        });
        effect
    }

    pub(super) fn of_modify(modify: &Modify, catalog: &CatalogSnapshot) -> Effect {
        let mut effect = Effect::None;
        let mut add =
            |expr: &Expr| effect = effect.max(Effect::highest(expr, &|e| Effect::of_node(e, catalog)));
        modify.for_each_expr(&mut add);
        modify.for_each_query(0, &mut |query, _| query.for_each_expr(&mut add));
        effect
    }

    fn highest(expr: &Expr, of_node: &dyn Fn(&Expr) -> Effect) -> Effect {
        let mut effect = Effect::None;
        expr.walk(&mut |e| effect = effect.max(of_node(e)));
        effect
    }
}

/// Whether a subquery is an uncorrelated IN or ANY.
fn is_list(subquery: &Subquery) -> bool {
    matches!(subquery.kind, SubqueryKind::Quantified { .. }) && !subquery.query.is_correlated()
}

/// Whether a value has to wait for its row.
pub(super) fn has_side_effects(expr: &Expr, catalog: &CatalogSnapshot) -> bool {
    Effect::of_value(expr, catalog) >= Effect::Session
}

/// Whether a whole expression with this effect waits for its row. Its subqueries then run as one query a row. For an uncorrelated
/// IN, that is too slow for the order of built-in calls alone.
fn waits_whole(expr: &Expr, effect: Effect) -> bool {
    let has_list = rewrite::any(expr, &|e| matches!(&e.kind, ExprKind::Subquery(it) if is_list(it)));
    effect >= if has_list { Effect::Function } else { Effect::Session }
}

/// Takes the conjuncts with side effects out of WHERE, unless they read other ranges than the first.
pub(super) fn take_filter(query: &mut Query, catalog: &CatalogSnapshot) -> Option<Expr> {
    let waits = |e: &Expr| {
        waits_whole(e, Effect::with_subqueries(e, catalog, |it| it.query.is_correlated()))
            && columns_of(e).iter().all(|(column, _)| column.range.0 == 0)
    };
    let (late, early) = query.filter.iter().flat_map(conjuncts_of).cloned().partition(waits);
    let late = all_of(late)?;
    query.filter = all_of(early);
    Some(late)
}

/// Whether only the query of a select list can compute this node.
pub(super) fn is_over_rows(expr: &Expr) -> bool {
    matches!(
        expr.kind,
        ExprKind::Aggregate(_) | ExprKind::Window(_) | ExprKind::Grouping(_) | ExprKind::SetCall { .. }
    )
}

/// Lets the query that finds the rows compute the subqueries of a value that have no side effects.
pub(super) fn compute_ahead(
    value: &mut Expr,
    elsewhere: &mut Elsewhere,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    rewrite::replace(value, &mut |e| {
        if !has_subquery(e) {
            return Ok(Some(e.clone()));
        }
        if is_over_rows(e) || !has_side_effects(e, catalog) {
            return elsewhere.add(e.clone()).map(Some);
        }
        // Of a conditional, only the first operand is evaluated for every row.
        let mut remaining = e.clone();
        let first = match &mut remaining.kind {
            ExprKind::Case { operand: Some(operand), .. } => Some(&mut **operand),
            ExprKind::Case { arms, .. } => arms.first_mut().map(|(condition, _)| condition),
            ExprKind::Coalesce(items) | ExprKind::And(items) | ExprKind::Or(items) => items.first_mut(),
            ExprKind::Subquery(_) => None,
            _ => return Ok(None),
        };
        if !waits_whole(e, Effect::of_value(e, catalog)) {
            return elsewhere.add(e.clone()).map(Some);
        }
        first.map_or(Ok(()), |first| compute_ahead(first, elsewhere, catalog))?;
        Ok(Some(remaining))
    })
}
