//! Comparisons of common types, which are most of what filters evaluate. They read their operands in place, where a call would
//! copy them and build its context.

use sql_catalog::ir::{Expr, ExprKind};
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::{Datum, compare};
use std::cmp::Ordering;

#[derive(Clone, Copy, Debug)]
pub(super) struct Comparison {
    ty: Oid,
    holds: fn(Ordering) -> bool,
}

impl Comparison {
    /// `None`: the call does more than test `types::compare`, as under a collation or across time zones.
    pub(super) fn of(call: &Expr) -> Option<Comparison> {
        let ExprKind::Call { function, operator, .. } = call.kind else { return None };
        Comparison::of_operator(function, operator)
    }

    pub(super) fn of_operator(function: Oid, operator: Oid) -> Option<Comparison> {
        let row = Registry::get().operator(operator).filter(|row| row.function == function)?;
        let is_plain = match row.left {
            Oid::INT2 | Oid::INT4 | Oid::INT8 => matches!(row.right, Oid::INT2 | Oid::INT4 | Oid::INT8),
            Oid::BOOL
            | Oid::NUMERIC
            | Oid::TEXT
            | Oid::UUID
            | Oid::DATE
            | Oid::TIMESTAMP
            | Oid::TIMESTAMPTZ
            | Oid::ANYENUM => row.right == row.left,
            _ => false,
        };
        let holds: fn(Ordering) -> bool = match row.name {
            "=" => Ordering::is_eq,
            "<>" => Ordering::is_ne,
            "<" => Ordering::is_lt,
            "<=" => Ordering::is_le,
            ">" => Ordering::is_gt,
            ">=" => Ordering::is_ge,
            _ => return None,
        };
        is_plain.then_some(Comparison { ty: row.left, holds })
    }

    /// `None`: an operand is null.
    #[inline]
    pub(super) fn test(self, left: &Datum, right: &Datum) -> Option<bool> {
        (!left.is_null() && !right.is_null()).then(|| (self.holds)(compare(self.ty, left, right)))
    }
}
