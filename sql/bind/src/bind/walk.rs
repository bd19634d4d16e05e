//! Walking bound expressions: children, and equality apart from positions.

use super::coerce::without_base_cast;
use crate::ir::{Expr, ExprKind, Frame, FrameBound, FromIndex, Subscript, rewrite};

/// The expressions directly inside; queries inside are not entered.
pub(super) fn children(expr: &Expr) -> Vec<&Expr> {
    let mut children = Vec::new();
    expr.for_each_child(&mut |child| children.push(child));
    children
}

/// Whether any part of the expression satisfies `test`.
pub(super) fn any(expr: &Expr, test: &dyn Fn(&Expr) -> bool) -> bool {
    test(expr) || children(expr).into_iter().any(|c| any(c, test))
}

/// The outermost part of the expression that satisfies `test`.
pub(super) fn find<'e>(expr: &'e Expr, test: &dyn Fn(&Expr) -> bool) -> Option<&'e Expr> {
    if test(expr) {
        return Some(expr);
    }
    children(expr).into_iter().find_map(|c| find(c, test))
}

/// A column of the expression's own query that it reads, in a subquery too.
pub(super) fn own_column(expr: &Expr) -> Option<&Expr> {
    find_deep(expr, &|e, depth| matches!(&e.kind, ExprKind::Column(c) if c.levels_up == depth))
}

/// The first part that `walk_deep` visits and that satisfies `test`.
pub(super) fn find_deep<'e>(expr: &'e Expr, test: &dyn Fn(&Expr, u16) -> bool) -> Option<&'e Expr> {
    let mut found = None;
    expr.walk_deep(&mut |e, depth| {
        if test(e, depth) {
            found.get_or_insert(e);
        }
    });
    found
}

pub(super) fn has_subquery(expr: &Expr) -> bool {
    rewrite::any(expr, &|e| matches!(e.kind, ExprKind::Subquery(_)))
}

/// Equal but for positions in the text.
pub fn same(a: &Expr, b: &Expr) -> bool {
    let (a, b) = (without_base_cast(a), without_base_cast(b));
    if let (ExprKind::Subquery(left), ExprKind::Subquery(right)) = (&a.kind, &b.kind)
        && left.id != right.id
        && a.ty == b.ty
    {
        let print = |e: &Expr| {
            let mut copy = e.clone();
            rewrite::expr(&mut copy, 0, &mut |e, _| {
                if let ExprKind::Subquery(subquery) = &mut e.kind {
                    subquery.id = left.id;
                }
                Ok(())
            })?;
            rewrite::fingerprint(&copy)
        };
        return matches!((print(a), print(b)), (Ok(a), Ok(b)) if a == b);
    }
    if a.ty != b.ty || head(a) != head(b) {
        return false;
    }
    let (left, right) = (children(a), children(b));
    left.len() == right.len() && left.iter().zip(&right).all(|(l, r)| same(l, r))
}

/// Whether an expression over `range` of a query is the one that the catalog keeps over range 0.
pub fn same_over(query: &Expr, stored: &Expr, range: FromIndex) -> bool {
    let query = without_base_cast(query);
    if query.ty != stored.ty {
        return false;
    }
    if let (ExprKind::Column(a), ExprKind::Column(b)) = (&query.kind, &stored.kind) {
        return a.levels_up == 0 && a.range == range && a.column == b.column;
    }
    let (left, right) = (children(query), children(stored));
    head(query) == head(stored)
        && left.len() == right.len()
        && left.iter().zip(&right).all(|(l, r)| same_over(l, r, range))
}

/// Whether two window frames are the same.
pub(super) fn same_frame(a: &Frame, b: &Frame) -> bool {
    let bound = |a: &FrameBound, b: &FrameBound| match (a, b) {
        (FrameBound::Preceding(a), FrameBound::Preceding(b))
        | (FrameBound::Following(a), FrameBound::Following(b)) => same(a, b),
        (a, b) => std::mem::discriminant(a) == std::mem::discriminant(b),
    };
    let limits = |f: &Frame| f.range.as_ref().map(|r| (r.start.is_some(), r.end.is_some()));
    a.mode == b.mode
        && a.exclude == b.exclude
        && limits(a) == limits(b)
        && bound(&a.start, &b.start)
        && bound(&a.end, &b.end)
}

/// All of an expression's own fields but its children.
fn head(expr: &Expr) -> String {
    match &expr.kind {
        ExprKind::Const(value) => format!("const {value:?}"),
        ExprKind::Column(c) => format!("column {c:?}"),
        ExprKind::Param(n) => format!("param {n}"),
        ExprKind::Call { function, operator, .. } => format!("call {function} {operator}"),
        ExprKind::SetCall { function, .. } => format!("set {function}"),
        ExprKind::Cast { kind, .. } => format!("cast {kind:?}"),
        ExprKind::And(_) => "and".into(),
        ExprKind::Or(_) => "or".into(),
        ExprKind::Not(_) => "not".into(),
        ExprKind::IsNull { negated, .. } => format!("null {negated}"),
        ExprKind::BoolTest { test, .. } => format!("test {test:?}"),
        ExprKind::Distinct { function, negated, .. } => format!("distinct {function} {negated}"),
        ExprKind::Case { operand, arms, otherwise } => {
            format!("case {} {} {}", operand.is_some(), arms.len(), otherwise.is_some())
        }
        ExprKind::CaseOperand => "operand".into(),
        ExprKind::Coalesce(_) => "coalesce".into(),
        ExprKind::NullIf { function, .. } => format!("nullif {function}"),
        ExprKind::MinMax { greatest, function, .. } => format!("minmax {greatest} {function}"),
        ExprKind::Array { element, nested, .. } => format!("array {element} {nested}"),
        ExprKind::Row(_) => "row".into(),
        ExprKind::RowCompare { op, functions, .. } => format!("rows {op:?} {functions:?}"),
        ExprKind::ArrayOp { function, all, .. } => format!("arrayop {function} {all}"),
        ExprKind::Subscript { subscripts, .. } => {
            let bounds = subscripts.iter().map(|subscript| match subscript {
                Subscript::Index(_) => None,
                Subscript::Slice { lower, upper } => Some((lower.is_some(), upper.is_some())),
            });
            format!("subscript {:?}", bounds.collect::<Vec<_>>())
        }
        ExprKind::NamedArg { name, .. } => format!("argument {name}"),
        ExprKind::Field { field, .. } => format!("field {field}"),
        ExprKind::Aggregate(a) => {
            let order: Vec<_> = a.order_by.iter().map(|key| (key.descending, key.nulls_first)).collect();
            format!("aggregate {} {} {} {} {order:?}", a.function, a.distinct, a.star, a.filter.is_some())
        }
        ExprKind::Window(w) => format!("window {} {}", w.function, w.window),
        ExprKind::Grouping(args) => format!("grouping {}", args.len()),
        ExprKind::Session(value) => format!("session {value:?}"),
        ExprKind::Collate { .. } => "collate".into(),
        ExprKind::Default => "default".into(),
        ExprKind::Subquery(subquery) => format!("query {:?}", subquery.id),
    }
}
