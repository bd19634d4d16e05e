//! The subqueries of an expression, with the guards under which they are evaluated.
//!
//! `CASE WHEN a THEN (SELECT …) END` evaluates the subquery for rows with `a` only: for others the subquery may be slow, or fail.

use super::{any, children, set_case_operand};
use crate::Oid;
use crate::ir::{BoolTest, Expr, ExprKind, Subquery};
use crate::types::TypeRef;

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
    let mut guards = vec![];
    let (subquery, ty) = take(e, &mut guards)?;
    let guard = match guards.len() {
        0 | 1 => guards.pop(),
        _ => Some(Expr::new(ExprKind::And(guards), TypeRef::of(Oid::BOOL))),
    };
    Some(GuardedSubquery { subquery, ty, guard })
}

fn take(e: &mut Expr, guards: &mut Vec<Expr>) -> Option<(Subquery, TypeRef)> {
    let known = guards.len();
    let found = match &mut e.kind {
        ExprKind::Subquery(_) => {
            let place = Expr { kind: ExprKind::Default, ty: e.ty, at: e.at };
            match std::mem::replace(e, place) {
                Expr { kind: ExprKind::Subquery(subquery), ty, .. } => return Some((*subquery, ty)),
                _ => None,
            }
        }
        ExprKind::Case { operand, arms, otherwise } => {
            if let Some(found) = operand.as_mut().and_then(|operand| take(operand, guards)) {
                return Some(found);
            }
            let mut found = None;
            for (condition, value) in arms {
                found = take(condition, guards).or_else(|| {
                    let before = guards.len();
                    let condition = &mut condition.clone();
                    if let Some(operand) = operand {
                        set_case_operand(condition, operand).ok()?;
                    }
                    push_guard(condition, BoolTest::True, guards);
                    let found = take(value, guards);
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
            found.or_else(|| otherwise.as_mut().and_then(|value| take(value, guards)))
        }
        ExprKind::Coalesce(items) => items.iter_mut().find_map(|item| {
            let found = take(item, guards);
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
        ExprKind::And(items) => in_order(items, BoolTest::NotFalse, guards),
        ExprKind::Or(items) => in_order(items, BoolTest::NotTrue, guards),
        _ => {
            let mut found = None;
            // The walk cannot fail: the closure does not.
            let _ = children(e, &mut |child| {
                if found.is_none() {
                    found = take(child, guards);
                }
                Ok(())
            });
            found
        }
    };
    if found.is_none() {
        guards.truncate(known);
    }
    found
}

/// Short-circuit evaluation: each item is evaluated only if the earlier ones have not decided the result.
fn in_order(items: &mut [Expr], goes_on: BoolTest, guards: &mut Vec<Expr>) -> Option<(Subquery, TypeRef)> {
    for item in items {
        if let Some(found) = take(item, guards) {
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
