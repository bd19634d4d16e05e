//! Whether a query's filters imply the predicate of a partial index, so that the index has every row that the query wants.

use super::walk::same_over;
use crate::ir::{CastKind, Expr, ExprKind, FromIndex};
use crate::registry::Registry;
use crate::types::{Datum, TypeRef};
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
    if let ExprKind::Or(arms) = &filter.kind {
        return arms.iter().all(|arm| is_implied(part, &conjuncts_of(arm), range));
    }
    match &part.kind {
        ExprKind::Or(arms) => arms.iter().any(|arm| is_implied(arm, &[filter], range)),
        ExprKind::IsNull { arg, negated: true } => strict_operands(filter)
            .into_iter()
            .any(|operand| same_over(operand, arg, range) || same_over(relabelled(operand), arg, range)),
        ExprKind::ArrayOp { operator, all: false, left, array, .. } if operator_name(*operator) == "=" => {
            comparison(filter)
                .is_some_and(|given| same_over(given.operand, left, range) && given.is_among(array))
        }
        _ => match (comparison(filter), comparison(part)) {
            (Some(given), Some(wanted)) if same_over(given.operand, wanted.operand, range) => {
                given.guarantees(&wanted)
            }
            _ => false,
        },
    }
}

/// What cannot be null where a comparison holds. A composite value has a meaning of its own for IS NOT NULL.
fn strict_operands(filter: &Expr) -> Vec<&Expr> {
    let is_comparison =
        |operator| matches!(operator_name(operator), "=" | "<>" | "<" | "<=" | ">" | ">=" | "~~");
    let mut operands = match &filter.kind {
        ExprKind::Call { operator, args, .. } if is_comparison(*operator) => args.iter().collect(),
        ExprKind::ArrayOp { operator, all: false, left, .. } if is_comparison(*operator) => vec![&**left],
        _ => vec![],
    };
    operands.retain(|operand| relabelled(operand).ty.oid != Oid::RECORD);
    operands
}

fn relabelled(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => relabelled(arg),
        _ => expr,
    }
}

fn operator_name(operator: Oid) -> &'static str {
    Registry::get().operator(operator).map_or("", |row| row.name)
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
    /// Whether it is an equality with one of the constants of a list.
    fn is_among(&self, list: &Expr) -> bool {
        let is_it = |value: &Expr| self.op == "=" && self.guarantees(&Comparison { value, ..*self });
        match &list.kind {
            ExprKind::Array { items, .. } => items.iter().any(is_it),
            ExprKind::Const(Datum::Array(list)) => {
                list.items.iter().any(|item| is_it(&Expr::constant(item.clone(), TypeRef::of(list.element))))
            }
            _ => false,
        }
    }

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
