//! Which expressions can raise an error for some rows and not for others.

use sql_types::Oid;
use sql_types::registry::Registry;

use super::{CastKind, Expr, ExprKind};

/// These operators accept any operands, given a valid pattern.
const TOTAL_OPERATORS: [&str; 25] = [
    "=", "<>", "<", "<=", ">", ">=", "~~", "!~~", "~~*", "!~~*", "~", "!~", "~*", "!~*", "^@", "@>", "<@",
    "&&", "?", "?|", "?&", "->", "->>", "#>", "#>>",
];
/// These functions accept any arguments.
const TOTAL_FUNCTIONS: [&str; 19] = [
    "array_length",
    "btrim",
    "cardinality",
    "char_length",
    "collated_lower",
    "collated_upper",
    "collation_key",
    "json_typeof",
    "jsonb_typeof",
    "left",
    "length",
    "lower",
    "ltrim",
    "octet_length",
    "right",
    "rtrim",
    "starts_with",
    "strpos",
    "upper",
];

impl Expr {
    /// Whether the expression may reject the values that it reads. It decides the order of evaluation. Use `is_leakproof` where
    /// security depends on the answer.
    pub fn can_fail(&self) -> bool {
        super::rewrite::any(self, &|e| !e.is_total())
    }

    /// Whether this node accepts whatever values its operands have.
    pub fn is_total(&self) -> bool {
        let registry = Registry::get();
        let is_total_operator = |operator: Oid, right: &Expr| {
            let has_column = || super::rewrite::any(right, &|e| matches!(e.kind, ExprKind::Column(_)));
            let name = registry.operator(operator).map_or("", |row| row.name);
            TOTAL_OPERATORS.contains(&name) && !(name.contains('~') && has_column())
        };
        match &self.kind {
            ExprKind::Call { function, operator, args } => {
                args.last().is_some_and(|right| is_total_operator(*operator, right))
                    || registry.proc(*function).is_some_and(|row| TOTAL_FUNCTIONS.contains(&row.name))
            }
            ExprKind::ArrayOp { operator, array, .. } => is_total_operator(*operator, array),
            ExprKind::Cast { kind: CastKind::Function(_), arg, .. } => {
                let widens = matches!(arg.ty.oid, Oid::INT2 | Oid::INT4 | Oid::INT8)
                    && matches!(self.ty.oid, Oid::INT8 | Oid::NUMERIC | Oid::FLOAT8);
                widens || self.ty.oid == Oid::TEXT
            }
            ExprKind::Cast { kind: CastKind::InOut, .. } => self.ty.oid == Oid::TEXT,
            ExprKind::Cast { kind, .. } => *kind == CastKind::Relabel,
            ExprKind::Array { nested, .. } => !nested,
            ExprKind::SetCall { .. } | ExprKind::Subquery(_) => false,
            _ => true,
        }
    }
}
