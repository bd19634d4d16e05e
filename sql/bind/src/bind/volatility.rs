//! Whether an expression always has the same value for the same row, in every session.

use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::Oid;
use sql_types::registry::{Registry, Volatility};
use sql_types::types::TypeRef;

use super::literal::time_literal;

/// `||` of a text and a value of another type.
const TEXT_AND_ANY: Oid = Oid(2003);
const ANY_AND_TEXT: Oid = Oid(2004);

/// Treats no user-defined function as immutable.
pub fn may_change(expr: &Expr) -> bool {
    changes(expr, &|_| false)
}

/// `is_immutable` decides for user-defined functions.
pub fn changes(expr: &Expr, is_immutable: &dyn Fn(Oid) -> bool) -> bool {
    let changes = |function: Oid| match Registry::get().proc(function) {
        Some(function) => function.volatility != Volatility::Immutable,
        None => !is_immutable(function),
    };
    // The output, or the input, of these types depends on session settings.
    let has_stable_output =
        |ty: TypeRef| matches!(ty.oid, Oid::DATE | Oid::TIMESTAMP | Oid::TIMESTAMPTZ | Oid::INTERVAL);
    let has_stable_input = |ty: TypeRef| has_stable_output(ty) || matches!(ty.oid, Oid::TIME | Oid::TIMETZ);
    let mut found = false;
    expr.walk(&mut |e| {
        found |= match &e.kind {
            // Concatenation with a non-text value is as volatile as that value's output.
            ExprKind::Call { function: TEXT_AND_ANY | ANY_AND_TEXT, args, .. } => {
                args.iter().any(|arg| has_stable_output(arg.ty))
            }
            ExprKind::Call { function, .. } => changes(*function),
            ExprKind::Cast { kind: CastKind::Function(function), .. } => changes(*function),
            ExprKind::Cast { kind: CastKind::InOut, arg, .. } => {
                has_stable_output(arg.ty) || has_stable_input(e.ty) && time_literal(e).is_none()
            }
            ExprKind::Session(_) => true,
            _ => false,
        };
    });
    found
}

/// The types whose input or output function an expression calls for values other than literals.
pub fn text_cast_types(expr: &Expr) -> Vec<Oid> {
    let mut types = vec![];
    expr.walk(&mut |e| match &e.kind {
        ExprKind::Call { function: TEXT_AND_ANY | ANY_AND_TEXT, args, .. } => {
            types.extend(args.iter().map(|arg| arg.ty.oid));
        }
        ExprKind::Cast { kind: CastKind::InOut, arg, .. } if arg.ty.oid != Oid::UNKNOWN => {
            types.extend([arg.ty.oid, e.ty.oid]);
        }
        _ => {}
    });
    types
}
