//! Walking bound expressions: children, and equality apart from positions.

use super::coerce::without_base_cast;
use smallvec::SmallVec;
use sql_catalog::ir::{
    CastKind, ColumnRef, Expr, ExprKind, Frame, FrameBound, FromIndex, Subscript, rewrite,
};
use sql_types::Oid;
use sql_types::types::Datum;
use std::mem::discriminant;
use std::sync::Arc;

/// The expressions directly inside; queries inside are not entered.
pub(super) fn children(expr: &Expr) -> SmallVec<&Expr, 4> {
    let mut children = SmallVec::new();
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
    sql_types::interrupt::checkpoint(1);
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
    if a.ty != b.ty || !same_head(a, b) {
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
    if !same_head(query, stored) {
        return false;
    }
    let (left, right) = (children(query), children(stored));
    left.len() == right.len() && left.iter().zip(&right).all(|(l, r)| same_over(l, r, range))
}

/// Whether two window frames are the same.
pub(super) fn same_frame(a: &Frame, b: &Frame) -> bool {
    let bound = |a: &FrameBound, b: &FrameBound| match (a, b) {
        (FrameBound::Preceding(a), FrameBound::Preceding(b))
        | (FrameBound::Following(a), FrameBound::Following(b)) => same(a, b),
        (a, b) => discriminant(a) == discriminant(b),
    };
    let limits = |f: &Frame| f.range.as_ref().map(|r| (r.start.is_some(), r.end.is_some()));
    a.mode == b.mode
        && a.exclude == b.exclude
        && limits(a) == limits(b)
        && bound(&a.start, &b.start)
        && bound(&a.end, &b.end)
}

fn same_head(a: &Expr, b: &Expr) -> bool {
    discriminant(&a.kind) == discriminant(&b.kind) && head(a) == head(b)
}

/// A constant that equals another only if they are written alike: 1.5 is not 1.50, and NaN is NaN.
struct Constant<'e>(&'e Datum);

impl PartialEq for Constant<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (self.0, other.0) {
            (a, b) if discriminant(a) != discriminant(b) => false,
            (Datum::Text(a), Datum::Text(b)) => a == b,
            (Datum::Bool(a), Datum::Bool(b)) => a == b,
            (Datum::Int4(a), Datum::Int4(b)) => a == b,
            (Datum::Int8(a), Datum::Int8(b)) => a == b,
            (Datum::Array(a), Datum::Array(b)) => {
                Arc::ptr_eq(a, b)
                    || ((a.element, &a.dims) == (b.element, &b.dims)
                        && a.items.iter().map(Constant).eq(b.items.iter().map(Constant)))
            }
            (a, b) => format!("{a:?}") == format!("{b:?}"),
        }
    }
}

/// An expression's own fields but its children. Only those of one kind of expression can be compared.
#[derive(PartialEq)]
enum Head<'e> {
    Empty,
    Numbers([i64; 3]),
    Name(&'e str),
    Constant(Constant<'e>),
    Column(ColumnRef),
    Cast(CastKind),
    /// The fields of rarer kinds, as `Debug` prints them.
    Printed(String),
}

/// A flat match: every kind appears once.
fn head(expr: &Expr) -> Head<'_> {
    let of = |oid: Oid, flag: bool| Head::Numbers([oid.0.into(), flag.into(), 0]);
    match &expr.kind {
        ExprKind::And(_)
        | ExprKind::Or(_)
        | ExprKind::Not(_)
        | ExprKind::CaseOperand
        | ExprKind::Coalesce(_)
        | ExprKind::Row(_)
        | ExprKind::Collate { .. }
        | ExprKind::Default => Head::Empty,
        ExprKind::Const(value) => Head::Constant(Constant(value)),
        ExprKind::Column(column) => Head::Column(*column),
        ExprKind::Param(number) => Head::Numbers([(*number).into(), 0, 0]),
        ExprKind::Call { function, operator, .. } => Head::Numbers([function.0.into(), operator.0.into(), 0]),
        ExprKind::SetCall { function, .. } | ExprKind::NullIf { function, .. } => of(*function, false),
        ExprKind::Cast { kind, .. } => Head::Cast(*kind),
        ExprKind::IsNull { negated, .. } => of(Oid::NONE, *negated),
        ExprKind::BoolTest { test, .. } => Head::Printed(format!("{test:?}")),
        ExprKind::Distinct { function, negated, .. } => of(*function, *negated),
        ExprKind::Case { operand, arms, otherwise } => {
            Head::Numbers([operand.is_some().into(), arms.len() as i64, otherwise.is_some().into()])
        }
        ExprKind::MinMax { greatest, function, .. } => of(*function, *greatest),
        ExprKind::Array { element, nested, .. } => of(*element, *nested),
        ExprKind::RowCompare { op, functions, .. } => Head::Printed(format!("{op:?} {functions:?}")),
        ExprKind::ArrayOp { function, all, .. } => of(*function, *all),
        ExprKind::Subscript { subscripts, .. } => {
            let bounds = subscripts.iter().map(|subscript| match subscript {
                Subscript::Index(_) => None,
                Subscript::Slice { lower, upper } => Some((lower.is_some(), upper.is_some())),
            });
            Head::Printed(format!("{:?}", bounds.collect::<Vec<_>>()))
        }
        ExprKind::NamedArg { name, .. } => Head::Name(name),
        ExprKind::Field { field, .. } => Head::Printed(field.to_string()),
        ExprKind::Aggregate(a) => {
            let order: Vec<_> = a.order_by.iter().map(|key| (key.descending, key.nulls_first)).collect();
            Head::Printed(format!("{:?}", (a.function, a.distinct, a.star, a.filter.is_some(), order)))
        }
        ExprKind::Window(w) => Head::Printed(format!("{} {}", w.function, w.window)),
        ExprKind::Grouping(args) => Head::Numbers([args.len() as i64, 0, 0]),
        ExprKind::Session(value) => Head::Printed(format!("{value:?}")),
        ExprKind::Subquery(subquery) => Head::Printed(format!("{:?}", subquery.id)),
    }
}
