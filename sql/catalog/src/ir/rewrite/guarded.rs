//! The subqueries of an expression, with the guards under which they are evaluated.
//!
//! `CASE WHEN a THEN (SELECT …) END` evaluates the subquery for rows with `a` only: for others the subquery may be slow, or fail.

use sql_types::Oid;
use sql_types::types::TypeRef;

use super::{any, children, set_case_operand};
use crate::ir::{BoolTest, Expr, ExprKind, Subquery};

/// A subquery that was taken out of an expression.
pub struct GuardedSubquery {
    pub subquery: Subquery,
    pub ty: TypeRef,
    /// Its value is needed only where this is true.
    pub guard: Option<Expr>,
}

/// Takes the outermost subquery that is evaluated first; DEFAULT, which no scalar expression holds, marks its place. The guard
/// is a copy of predicates in `e`, which has to allow `Rewrite::Move`.
pub fn take_subquery(e: &mut Expr) -> Option<GuardedSubquery> {
    let (Expr { kind: ExprKind::Subquery(subquery), ty, .. }, guard) = take_guarded(e, |_| false)? else {
        return None;
    };
    Some(GuardedSubquery { subquery: *subquery, ty, guard })
}

/// As `take_subquery`, but it also takes the calls that `is_call` names, each after its arguments. Returns the node and its guard.
pub fn take_guarded(e: &mut Expr, is_call: fn(&Expr) -> bool) -> Option<(Expr, Option<Expr>)> {
    let mut guards = vec![];
    let taken = take(e, &mut guards, is_call)?;
    let guard = match guards.len() {
        0 | 1 => guards.pop(),
        _ => Some(Expr::new(ExprKind::And(guards), TypeRef::of(Oid::BOOL))),
    };
    Some((taken, guard))
}

fn take(e: &mut Expr, guards: &mut Vec<Expr>, is_call: fn(&Expr) -> bool) -> Option<Expr> {
    let known = guards.len();
    let found = match &mut e.kind {
        ExprKind::Subquery(_) => Some(vacate(e)),
        ExprKind::Case { operand, arms, otherwise } => {
            if let Some(found) = operand.as_mut().and_then(|operand| take(operand, guards, is_call)) {
                return Some(found);
            }
            let mut found = None;
            for (condition, value) in arms {
                found = take(condition, guards, is_call).or_else(|| {
                    let before = guards.len();
                    let condition = &mut condition.clone();
                    if let Some(operand) = operand {
                        set_case_operand(condition, operand).ok()?;
                    }
                    push_guard(condition, BoolTest::True, guards);
                    let found = take(value, guards, is_call);
                    if found.is_none() {
                        guards.truncate(before);
                        push_guard(condition, BoolTest::NotTrue, guards);
                    }
                    found
                });
                if found.is_some() {
                    break;
                }
            }
            found.or_else(|| otherwise.as_mut().and_then(|value| take(value, guards, is_call)))
        }
        ExprKind::Coalesce(items) => items.iter_mut().find_map(|item| {
            let found = take(item, guards, is_call);
            if found.is_none() {
                let may_be_row = item.ty.oid == Oid::RECORD || item.ty.oid >= Oid::FIRST_USER;
                let is_null = match may_be_row {
                    true => item.clone().null_row_test(false),
                    false => ExprKind::IsNull { arg: Box::new(item.clone()), negated: false },
                };
                push_guard(&Expr::new(is_null, TypeRef::of(Oid::BOOL)), BoolTest::True, guards);
            }
            found
        }),
        ExprKind::And(items) => in_order(items, BoolTest::NotFalse, guards, is_call),
        ExprKind::Or(items) => in_order(items, BoolTest::NotTrue, guards, is_call),
        _ => {
            let mut found = None;
            // The walk cannot fail: the closure does not.
            let _ = children(e, &mut |child| {
                if found.is_none() {
                    found = take(child, guards, is_call);
                }
                Ok(())
            });
            found.or_else(|| is_call(e).then(|| vacate(e)))
        }
    };
    if found.is_none() {
        guards.truncate(known);
    }
    found
}

fn vacate(e: &mut Expr) -> Expr {
    let place = Expr { kind: ExprKind::Default, ty: e.ty, at: e.at };
    std::mem::replace(e, place)
}

/// Short-circuit evaluation: each item is evaluated only if the earlier ones have not decided the result.
fn in_order(
    items: &mut [Expr],
    goes_on: BoolTest,
    guards: &mut Vec<Expr>,
    is_call: fn(&Expr) -> bool,
) -> Option<Expr> {
    for item in items {
        if let Some(found) = take(item, guards, is_call) {
            return Some(found);
        }
        push_guard(item, goes_on, guards);
    }
    None
}

fn push_guard(condition: &Expr, test: BoolTest, guards: &mut Vec<Expr>) {
    // These nodes are valid only in their original position.
    let is_movable = !any(condition, &|e| {
        matches!(e.kind, ExprKind::CaseOperand | ExprKind::SetCall { .. } | ExprKind::Default)
    });
    if is_movable {
        let kind = ExprKind::BoolTest { arg: Box::new(condition.clone()), test };
        guards.push(Expr::new(kind, TypeRef::of(Oid::BOOL)));
    }
}
