//! Predicates that may be evaluated on rows that their author must not see.

use sql_types::registry::Registry;

use super::{CastKind, Expr, ExprKind};

impl Expr {
    /// Whether this node, apart from those below it, reveals nothing about its operands but its result: it has no effect, and
    /// no error that names a value.
    pub fn is_leakproof(&self) -> bool {
        match &self.kind {
            ExprKind::Call { operator, .. } | ExprKind::ArrayOp { operator, .. } => Registry::get()
                .operator(*operator)
                .is_some_and(|row| matches!(row.name, "=" | "<>" | "<" | "<=" | ">" | ">=")),
            ExprKind::Column(_)
            | ExprKind::Const(_)
            | ExprKind::Param(_)
            | ExprKind::Session(_)
            | ExprKind::And(_)
            | ExprKind::Or(_)
            | ExprKind::Not(_)
            | ExprKind::IsNull { .. }
            | ExprKind::Cast { kind: CastKind::Relabel, .. } => true,
            _ => false,
        }
    }
}
