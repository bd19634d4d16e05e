//! Whether a query's filters imply the predicate of a partial index, so that the index has every row that the query wants.

use sql_catalog::ir::{ArrayElementCast, BoolTest, CastKind, Expr, ExprKind, FromIndex};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, types};

use super::walk::same_over;

/// `predicate` is over range 0, `filters` over `range`.
pub fn is_implied(predicate: &Expr, filters: &[&Expr], range: FromIndex) -> bool {
    let guaranteed = |part: &&Expr| {
        filters.iter().any(|c| implies(c, part, range))
            || matches!(&part.kind, ExprKind::Or(arms) if imply_an_arm(filters, arms, range))
    };
    conjuncts_of(predicate).iter().all(guaranteed)
}

/// Whether several filters together imply an OR. Each arm of one of them may imply another of the `wanted` arms, as in
/// `a AND (b OR c)` for `(a AND b) OR (a AND c)`.
fn imply_an_arm(filters: &[&Expr], wanted: &[Expr], range: FromIndex) -> bool {
    let plain: Vec<&Expr> = filters.iter().copied().filter(|e| !matches!(e.kind, ExprKind::Or(_))).collect();
    let has_arm = |given: &[&Expr]| wanted.iter().any(|arm| is_implied(arm, given, range));
    let in_each_arm = |filter: &&Expr| matches!(&filter.kind, ExprKind::Or(arms) if arms.iter().all(|arm| has_arm(&[&plain, &conjuncts_of(arm)[..]].concat())));
    has_arm(&plain) || filters.iter().any(in_each_arm)
}

fn implies(filter: &Expr, part: &Expr, range: FromIndex) -> bool {
    let ((given, is), (wanted, must_be)) = (truth_test(filter), truth_test(part));
    if is == must_be && same_over(given, wanted, range) {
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
        _ => match constants_of(filter) {
            Some((operand, false, values)) => {
                values.iter().all(|value| Comparison { operand, op: "=", value }.implies(part, range))
            }
            _ => comparison(filter).is_some_and(|given| given.implies(part, range)),
        },
    }
}

/// Returns an operand, and the value that it has exactly where the predicate is true. `NOT a`, `a IS FALSE` and `a = false` all
/// give `a` and `false`.
pub fn truth_test(predicate: &Expr) -> (&Expr, bool) {
    match (&predicate.kind, comparison(predicate)) {
        (ExprKind::Not(arg) | ExprKind::BoolTest { arg, test: BoolTest::False }, _) => (&**arg, false),
        (ExprKind::BoolTest { arg, test: BoolTest::True }, _) => (&**arg, true),
        (_, Some(Comparison { operand, op: op @ ("=" | "<>"), value })) => match value.kind {
            ExprKind::Const(Datum::Bool(value)) => (operand, value == (op == "=")),
            _ => (predicate, true),
        },
        _ => (predicate, true),
    }
}

/// The operand of `IN` or `NOT IN`, whether it is the latter, and the items of its list.
fn constants_of(expr: &Expr) -> Option<(&Expr, bool, Vec<Expr>)> {
    let ExprKind::ArrayOp { operator, all, left, array, .. } = &expr.kind else { return None };
    let (array, element) = match &array.kind {
        ExprKind::Cast { kind: CastKind::ArrayElements(ArrayElementCast::Relabel), arg, .. }
            if left.ty.oid == Oid::TEXT =>
        {
            (arg, Some(left.ty))
        }
        _ => (array, None),
    };
    let values = match &array.kind {
        _ if operator_name(*operator) != if *all { "<>" } else { "=" } => return None,
        ExprKind::Array { items, nested: false, .. } => items.clone(),
        ExprKind::Const(Datum::Array(list)) => {
            list.items.iter().map(|item| Expr::constant(item.clone(), TypeRef::of(list.element))).collect()
        }
        _ => return None,
    };
    Some((
        left,
        *all,
        values.into_iter().map(|value| Expr { ty: element.unwrap_or(value.ty), ..value }).collect(),
    ))
}

/// What cannot be null where a comparison holds. A composite value has a meaning of its own for IS NOT NULL.
fn strict_operands(filter: &Expr) -> Vec<&Expr> {
    let is_comparison = |operator| {
        Registry::get().operator(operator).is_some_and(|row| {
            row.left != Oid::RECORD && matches!(row.name, "=" | "<>" | "<" | "<=" | ">" | ">=" | "~~")
        })
    };
    match &filter.kind {
        ExprKind::Call { operator, args, .. } if is_comparison(*operator) => args.iter().collect(),
        ExprKind::ArrayOp { operator, all: false, left, .. } if is_comparison(*operator) => vec![&**left],
        _ => vec![],
    }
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
    Some(Comparison { operand, op: Registry::get().comparison(*operator)?.name, value })
}

impl Comparison<'_> {
    fn implies(&self, part: &Expr, range: FromIndex) -> bool {
        let list = constants_of(part);
        let holds = |operand, op, value| {
            let wanted = Comparison { operand, op, value };
            same_over(self.operand, operand, range)
                && (self.guarantees(&wanted) || (compares_enums(part) && self.guarantees_by_label(&wanted)))
        };
        match &list {
            Some((operand, false, values)) => values.iter().any(|value| holds(operand, "=", value)),
            Some((operand, true, values)) => values.iter().all(|value| holds(operand, "<>", value)),
            None => comparison(part).is_some_and(|wanted| holds(wanted.operand, wanted.op, wanted.value)),
        }
    }

    /// As `guarantees`, for the values of one enum. Only the catalog knows their order.
    fn guarantees_by_label(&self, other: &Comparison<'_>) -> bool {
        let (Some(mine), Some(others)) = (label(self.value), label(other.value)) else { return false };
        match (self.op, other.op) {
            ("=", "=") | ("<>", "<>") => mine == others,
            ("=", "<>") => mine != others,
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
            ("=", "=") | ("<>", "<>") => order.is_eq(),
            ("=", "<>") => order.is_ne(),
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

fn compares_enums(predicate: &Expr) -> bool {
    let (ExprKind::Call { operator, .. } | ExprKind::ArrayOp { operator, .. }) = predicate.kind else {
        return false;
    };
    Registry::get().operator(operator).is_some_and(|row| row.left == Oid::ANYENUM)
}

/// The label of an enum's value, or of a literal, which is read only when its statement runs.
fn label(value: &Expr) -> Option<&str> {
    match &value.kind {
        ExprKind::Const(Datum::Enum(label)) => Some(label.text.as_str()),
        ExprKind::Cast { kind: CastKind::InOut, arg, .. } => match (&arg.kind, arg.ty.oid) {
            (ExprKind::Const(Datum::Text(text)), Oid::UNKNOWN) => Some(text.as_str()),
            _ => None,
        },
        _ => None,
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
