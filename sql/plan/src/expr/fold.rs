//! Constant folding: parameters become their values, and so do expressions of constants, so that scans and joins can compare with
//! them. An expression that ends in an error stays, because the error is due only when a row reaches it.

use sql_catalog::ir::{CastKind, Expr, ExprKind, Properties, Rewrite, SessionValue};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::{EvalContext, compile};

/// How long a folded value has to hold.
#[derive(Clone, Copy)]
pub enum FoldScope {
    /// It may be kept in a plan, so it must be immutable.
    Plan,
    /// It serves one execution of a statement with these properties, so it may be stable.
    Execution(Properties),
}

/// As `fold_value` for a plan, but it also drops the operands that a constant rules out.
pub(crate) fn fold(e: &mut Expr, eval: &EvalContext<'_>) -> Result<()> {
    let decides = matches!(e.kind, ExprKind::Or(_));
    let is = |e: &Expr, wanted: bool| matches!(e.kind, ExprKind::Const(Datum::Bool(own)) if own == wanted);
    let is_null = |e: &Expr| matches!(e.kind, ExprKind::Const(Datum::Null));
    match &mut e.kind {
        ExprKind::And(parts) | ExprKind::Or(parts) => {
            let can_drop = |part: &Expr| part.properties(None).allows(Rewrite::Move) && !part.returns_set();
            parts.retain(|part| !is(part, !decides));
            if parts.iter().any(|part| is(part, decides)) && parts.iter().all(can_drop) {
                e.kind = ExprKind::Const(Datum::Bool(decides));
            } else if parts.len() <= 1 {
                e.kind = parts.pop().map_or(ExprKind::Const(Datum::Bool(!decides)), |only| only.kind);
            }
        }
        ExprKind::Case { operand: None, arms, otherwise } => {
            arms.retain(|(when, _)| !is(when, false) && !is_null(when));
            match arms.first_mut() {
                Some((when, then)) if is(when, true) => e.kind = then.kind.clone(),
                Some(_) => {}
                None => e.kind = otherwise.take().map_or(ExprKind::Const(Datum::Null), |value| value.kind),
            }
        }
        ExprKind::Coalesce(items) => {
            let mut candidates = items.iter().filter(|item| !is_null(item));
            if let Some(first) = candidates.next()
                && (matches!(first.kind, ExprKind::Const(_)) || candidates.next().is_none())
            {
                e.kind = first.kind.clone();
            }
        }
        _ => fold_value(e, eval, FoldScope::Plan),
    }
    Ok(())
}

/// Replaces a parameter, or a node whose operands are constants, by its value. The caller folds the operands first.
pub fn fold_value(e: &mut Expr, eval: &EvalContext<'_>, scope: FoldScope) {
    let value = match e.kind {
        ExprKind::Param(number) => eval.params.get(usize::from(number) - 1).cloned(),
        _ if is_foldable(e, eval, scope) => compile(e, &|_| None).and_then(|it| it.eval(eval, &[])).ok(),
        _ => None,
    };
    if let Some(value) = value {
        e.kind = ExprKind::Const(value);
    }
}

fn is_foldable(e: &Expr, eval: &EvalContext<'_>, scope: FoldScope) -> bool {
    let mut is_constant = match e.kind {
        ExprKind::Call { function, .. } => function < Oid::FIRST_USER,
        // These may depend on a setting or on the catalog, which their properties do not show.
        ExprKind::Cast {
            kind: CastKind::InOut | CastKind::ArrayElements(_) | CastKind::Domain(_), ..
        } => {
            matches!(scope, FoldScope::Execution(_))
        }
        // An index may have been computed for another role, and has to be recognized by its expression.
        ExprKind::Session(SessionValue::CurrentUser | SessionValue::CurrentRole | SessionValue::User) => {
            false
        }
        ExprKind::Session(_)
        | ExprKind::Cast { .. }
        | ExprKind::Array { .. }
        | ExprKind::MinMax { .. }
        | ExprKind::IsNull { .. }
        | ExprKind::Not(_) => true,
        _ => false,
    };
    e.for_each_child(&mut |child| is_constant &= matches!(child.kind, ExprKind::Const(_)));
    is_constant
        && match scope {
            FoldScope::Plan => {
                let properties = e.own_properties(None);
                properties.allows(Rewrite::Move) && !properties.is_stable
            }
            FoldScope::Execution(statement) => {
                e.own_properties(Some(eval.call.catalog)).before(statement).allows(Rewrite::Move)
            }
        }
}
