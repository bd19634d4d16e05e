//! Constant parts of a statement that cannot be computed. PostgreSQL computes them while it plans, so that the client receives the
//! error before any rows; here they are computed when a row needs them.

use sql_bind::bind::{self, ParamTypes};
use sql_catalog::ir::{Bound, CastKind, Expr, ExprKind, rewrite};
use sql_syntax::Statement;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Result, SqlState};

use super::PlanContext;
use crate::expr::CallContext;
use crate::expr::{EvalContext, compile};

/// Whether a query has a constant that ends in an error. Must be called when it has failed: it is planned for that.
pub fn has_failing_constant(cx: &PlanContext, statement: &Statement) -> bool {
    let mut types = ParamTypes::default();
    let Ok(Bound::Query(query)) = bind::bind(&mut cx.bind_context(&mut types), statement) else {
        return false;
    };
    let (call, mut fails) = (CallContext::new(&cx.info, &cx.catalog), false);
    query.for_each_query(0, &mut |query, _| {
        query.for_each_expr(&mut |e| fails |= check_constants(e.clone(), call).is_err());
    });
    fails
}

/// Fails with the data exception that PostgreSQL raises while it folds the constants of an expression, before it reads any row.
pub fn check_constants(mut expr: Expr, call: CallContext<'_>) -> Result<()> {
    fold(&mut expr, None, &EvalContext { call, params: &[] })
}

/// Folds all but the branches that a constant rules out. `operand` is that of the simple CASE around it, if that is constant.
fn fold(e: &mut Expr, operand: Option<&Datum>, eval: &EvalContext<'_>) -> Result<()> {
    sql_types::stack::check()?;
    let decided = match &mut e.kind {
        ExprKind::CaseOperand => operand.cloned(),
        ExprKind::And(items) => {
            fold_until(items, |value| matches!(value, Datum::Bool(false)), operand, eval)?
        }
        ExprKind::Or(items) => fold_until(items, |value| matches!(value, Datum::Bool(true)), operand, eval)?,
        ExprKind::Coalesce(items) => {
            fold_until(items, |value| !value.is_null(), operand, eval).map(|_| None)?
        }
        ExprKind::Case { operand: own, arms, otherwise } => {
            own.iter_mut().try_for_each(|own| fold(own, operand, eval))?;
            if own.as_deref().is_some_and(may_hide_constant) {
                return Ok(());
            }
            fold_arms(arms, otherwise.as_deref_mut(), own.as_deref().map_or(operand, value_of), eval)?
        }
        _ => {
            rewrite::children(e, &mut |child| fold(child, operand, eval))?;
            has_null_argument(e).then_some(Datum::Null)
        }
    };
    if let Some(value) = decided.map_or_else(|| evaluated(e, eval), |value| Ok(Some(value)))? {
        e.kind = ExprKind::Const(value);
    }
    Ok(())
}

/// Folds operands up to a constant that decides the result, and returns that one.
fn fold_until(
    items: &mut [Expr],
    decides: fn(&Datum) -> bool,
    operand: Option<&Datum>,
    eval: &EvalContext<'_>,
) -> Result<Option<Datum>> {
    for item in items {
        fold(item, operand, eval)?;
        if value_of(item).is_some_and(decides) || may_hide_constant(item) {
            return Ok(value_of(item).cloned());
        }
    }
    Ok(None)
}

/// Returns the result of a CASE if it is constant.
fn fold_arms<'e>(
    arms: &'e mut [(Expr, Expr)],
    mut last: Option<&'e mut Expr>,
    operand: Option<&Datum>,
    eval: &EvalContext<'_>,
) -> Result<Option<Datum>> {
    let mut is_decided = true;
    for (condition, result) in arms {
        fold(condition, operand, eval)?;
        match value_of(condition) {
            Some(Datum::Bool(true)) => {
                last = Some(result);
                break;
            }
            Some(_) => {}
            None if may_hide_constant(condition) => return Ok(None),
            None => {
                is_decided = false;
                fold(result, operand, eval)?;
            }
        }
    }
    let Some(last) = last else { return Ok(is_decided.then_some(Datum::Null)) };
    fold(last, operand, eval)?;
    Ok(value_of(last).filter(|_| is_decided).cloned())
}

/// Whether a guard has a user-defined function or a constant of a domain. Only PostgreSQL folds these, so what they guard is
/// left alone.
fn may_hide_constant(guard: &Expr) -> bool {
    let is_of_domain = |e: &Expr| match &e.kind {
        ExprKind::Cast { kind: CastKind::Domain(_), arg, .. } => value_of(arg).is_some(),
        _ => false,
    };
    bind::runs_statements(guard) || rewrite::any(guard, &is_of_domain)
}

/// Whether a node calls a strict function with a null.
fn has_null_argument(e: &Expr) -> bool {
    let ExprKind::Call { function, args, .. } = &e.kind else { return false };
    args.iter().filter_map(value_of).any(Datum::is_null)
        && Registry::get().proc(*function).is_some_and(|row| row.strict)
}

/// Evaluates an immutable node whose operands have been folded.
fn evaluated(e: &Expr, eval: &EvalContext<'_>) -> Result<Option<Datum>> {
    if let ExprKind::Coalesce(items) = &e.kind {
        let first = items.iter().map(value_of).find(|value| !matches!(value, Some(Datum::Null)));
        return Ok(first.map_or(Some(Datum::Null), |value| value.cloned()));
    }
    let mut is_foldable = !matches!(
        e.kind,
        ExprKind::Const(_)
            | ExprKind::Column(_)
            | ExprKind::Param(_)
            | ExprKind::CaseOperand
            | ExprKind::Cast { kind: CastKind::Domain(_), .. }
    );
    e.for_each_child(&mut |child| is_foldable &= value_of(child).is_some());
    if !is_foldable || bind::may_change(e) {
        return Ok(None);
    }
    match compile(e, &|_| None).and_then(|constant| constant.eval(eval, &[])) {
        Err(error) if error.code().class() == SqlState::DATA_EXCEPTION.class() => Err(error),
        // Other errors depend on the catalog or on the place, and come when a row needs the value.
        value => Ok(value.ok()),
    }
}

fn value_of(e: &Expr) -> Option<&Datum> {
    if let ExprKind::Const(value) = &e.kind { Some(value) } else { None }
}
