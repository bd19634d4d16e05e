//! Whether a query's filters imply the predicate of a partial index, so that the index has every row that the query wants.

use super::walk::same_over;
use crate::ir::{CastKind, Expr, ExprKind, FromIndex};
use crate::registry::Registry;
use crate::{Oid, types};

/// `predicate` is over range 0, `filters` over `range`.
pub fn is_implied(predicate: &Expr, filters: &[&Expr], range: FromIndex) -> bool {
    let guaranteed = |part: &&Expr| filters.iter().any(|c| implies(c, part, range));
    conjuncts_of(predicate).iter().all(guaranteed)
}

fn implies(filter: &Expr, part: &Expr, range: FromIndex) -> bool {
    if same_over(filter, part, range) {
        return true;
    }
    match &part.kind {
        // A comparison that holds has no null on either side.
        ExprKind::IsNull { arg, negated: true } => {
            comparison(filter).is_some_and(|c| same_over(c.operand, arg, range))
        }
        _ => match (comparison(filter), comparison(part)) {
            (Some(given), Some(wanted)) if same_over(given.operand, wanted.operand, range) => {
                given.guarantees(&wanted)
            }
            _ => false,
        },
    }
}

/// The conjuncts of a predicate, AND flattened.
pub fn conjuncts_of(expr: &Expr) -> Vec<&Expr> {
    match &expr.kind {
        ExprKind::And(items) => items.iter().flat_map(conjuncts_of).collect(),
        _ => vec![expr],
    }
}

/// `operand op value`.
struct Comparison<'e> {
    operand: &'e Expr,
    op: &'static str,
    value: &'e Expr,
}

fn comparison(expr: &Expr) -> Option<Comparison<'_>> {
    let ExprKind::Call { operator, args, .. } = &expr.kind else { return None };
    let [operand, value] = &args[..] else { return None };
    let op = Registry::get().operator(*operator)?.name;
    matches!(op, "=" | "<" | "<=" | ">" | ">=").then_some(Comparison { operand, op, value })
}

impl Comparison<'_> {
    /// Whether every value that satisfies this comparison also satisfies the other.
    fn guarantees(&self, other: &Comparison<'_>) -> bool {
        let (ExprKind::Const(mine), ExprKind::Const(others)) = (literal(self.value), literal(other.value))
        else {
            return false;
        };
        if self.value.ty.oid != other.value.ty.oid || mine.is_null() || others.is_null() {
            return false;
        }
        let order = types::compare(self.value.ty.oid, mine, others);
        match (self.op, other.op) {
            ("=", "=") => order.is_eq(),
            ("=" | "<", "<") => order.is_lt() || (self.op == "<" && order.is_eq()),
            ("=" | "<" | "<=", "<=") => order.is_le(),
            ("<=", "<") => order.is_lt(),
            ("=" | ">", ">") => order.is_gt() || (self.op == ">" && order.is_eq()),
            ("=" | ">" | ">=", ">=") => order.is_ge(),
            (">=", ">") => order.is_gt(),
            _ => false,
        }
    }
}

/// `'x'::varchar` as a `text` is the literal itself.
fn literal(value: &Expr) -> &ExprKind {
    match &value.kind {
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. }
            if matches!(value.ty.oid, Oid::TEXT | Oid::VARCHAR) =>
        {
            literal(arg)
        }
        kind => kind,
    }
}
