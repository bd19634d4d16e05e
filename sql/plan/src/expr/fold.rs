//! Constant folding: parameters become their values, and so do immutable expressions of constants.

use sql_catalog::ir::{CastKind, Expr, ExprKind, Rewrite};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::{EvalContext, compile};

/// Replaces a parameter, or a node whose operands are constants. Operands come before what uses them.
pub(crate) fn fold(e: &mut Expr, eval: &EvalContext<'_>) -> Result<()> {
    let decides = matches!(e.kind, ExprKind::Or(_));
    let is = |e: &Expr, wanted: bool| matches!(e.kind, ExprKind::Const(Datum::Bool(own)) if own == wanted);
    let is_null = |e: &Expr| matches!(e.kind, ExprKind::Const(Datum::Null));
    match &mut e.kind {
        ExprKind::Param(number) => {
            if let Some(value) = eval.params.get(usize::from(*number) - 1) {
                e.kind = ExprKind::Const(value.clone());
            }
        }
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
        ExprKind::Call { function, .. } if *function >= Oid::FIRST_USER => {}
        ExprKind::Call { .. }
        | ExprKind::Cast { kind: CastKind::Function(_) | CastKind::Relabel | CastKind::Length, .. }
        | ExprKind::Array { .. }
        | ExprKind::MinMax { .. }
        | ExprKind::IsNull { .. }
        | ExprKind::Not(_) => evaluate(e, eval),
        _ => {}
    }
    Ok(())
}

/// One that ends in an error stays: the error is due only when a row requests it.
fn evaluate(e: &mut Expr, eval: &EvalContext<'_>) {
    let mut is_constant = true;
    e.for_each_child(&mut |child| is_constant &= matches!(child.kind, ExprKind::Const(_)));
    if !is_constant {
        return;
    }
    let properties = e.own_properties(None);
    if properties.allows(Rewrite::Move)
        && !properties.is_stable
        && let Ok(value) = compile(e, &|_| None).and_then(|compiled| compiled.eval(eval, &[]))
    {
        e.kind = ExprKind::Const(value);
    }
}
