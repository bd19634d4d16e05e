//! The built-in calls for which an executor has to wait. A compiled expression cannot, so the value of a `nextval` is fetched before
//! it is evaluated, and a sleep, an advisory lock or a `setval` is finished after it. Where that would show, the expression
//! `needs_steps`: an executor then evaluates it one call at a time.

use sql_catalog::catalog::NEXTVAL;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, Properties, rewrite};
use sql_types::registry::Registry;
use sql_types::{Oid, Result};

use super::table_read::has_volatile;
use crate::expr::{Compiled, compile};

/// Prefixes of the functions that leave a wait or a write to their statement.
const DEFERRING: [&str; 4] = ["pg_advisory_lock", "pg_advisory_xact_lock", "pg_sleep", "setval"];

/// Whether a node is a call that its statement has to finish.
pub fn is_deferring(e: &Expr) -> bool {
    let ExprKind::Call { function, .. } = e.kind else { return false };
    Registry::get()
        .proc(function)
        .is_some_and(|row| DEFERRING.iter().any(|prefix| row.name.starts_with(prefix)))
}

fn is_nextval(e: &Expr) -> bool {
    matches!(e.kind, ExprKind::Call { function: NEXTVAL, .. })
}

/// Whether an expression has such a call outside its subqueries.
pub fn waits(e: &Expr) -> bool {
    rewrite::any(e, &|e| is_nextval(e) || is_deferring(e))
}

/// Whether it is not enough to fetch the `sequence_calls` of an expression before it, and to finish its calls after it.
pub(super) fn needs_steps(e: &Expr) -> bool {
    let mut volatile_calls = 0;
    e.walk(&mut |e| {
        if let ExprKind::Call { function, .. } = e.kind {
            volatile_calls += usize::from(Properties::of_function(function, None).is_volatile);
        }
    });
    let hides_call = |e: &Expr| !is_predictable(e) && rewrite::any(e, &is_nextval);
    (volatile_calls > 1 && rewrite::any(e, &is_deferring)) || rewrite::any(e, &hides_call)
}

/// Whether `rewrite::take_guarded` can tell which operands a node will evaluate, and for `nextval` which sequence it will use.
fn is_predictable(e: &Expr) -> bool {
    let is_simple_case = |e: &Expr| matches!(e.kind, ExprKind::Case { operand: Some(_), .. });
    let can_repeat = |e: &Expr| !has_volatile(e) && !rewrite::any(e, &is_simple_case);
    match &e.kind {
        ExprKind::Case { operand, arms, .. } => {
            operand.as_deref().is_none_or(can_repeat)
                && arms.iter().all(|(condition, _)| can_repeat(condition))
        }
        ExprKind::Coalesce(items) | ExprKind::And(items) | ExprKind::Or(items) => {
            items.iter().rev().skip(1).all(can_repeat)
        }
        ExprKind::Call { function: NEXTVAL, args, .. } => args.iter().all(can_repeat),
        ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. }
        | ExprKind::RowCompare { .. } => false,
        _ => true,
    }
}

/// For each call of `nextval` in an expression that does not need steps: its sequence, or null for a row that does not reach the call.
pub(super) fn sequence_calls(
    e: &Expr,
    slot_of: &dyn Fn(ColumnRef) -> Option<usize>,
) -> Result<Box<[Compiled]>> {
    if !rewrite::any(e, &is_nextval) {
        return Ok(Box::default());
    }
    let (mut rest, mut sequences) = (e.clone(), vec![]);
    while let Some((call, guard)) = rewrite::take_guarded(&mut rest, is_nextval) {
        if let ExprKind::Call { args, .. } = call.kind {
            sequences.extend(args.into_iter().map(|sequence| guard.iter().fold(sequence, Expr::only_if)));
        }
    }
    sequences.iter().map(|sequence| compile(sequence, slot_of)).collect()
}
