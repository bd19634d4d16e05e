//! UNION: the rows of one query after those of another, as one item of FROM.

use crate::ir::{
    ColumnRef, Distinct, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, Query, SetOp,
    SetOpKind, Target,
};

/// A query over the union's rows, which are its range 0 already; any other query as it is.
pub(super) fn wrapped(query: &Query) -> Query {
    let Some(set_op) = query.set_op.as_ref().filter(|set_op| set_op.kind == SetOpKind::Union) else {
        return query.clone();
    };
    let column = |(number, ty)| FromColumn { name: String::new(), ty, number };
    let columns: Vec<FromColumn> = (1..).zip(set_op.types.iter().copied()).map(column).collect();
    let target = |column: &FromColumn| {
        let place = ColumnRef { levels_up: 0, range: FromIndex(0), column: column.number };
        Target::of(Expr::new(ExprKind::Column(place), column.ty))
    };
    let targets = columns.iter().map(target).collect();
    let distinct = if set_op.all { query.distinct.clone() } else { Distinct::All };
    let union = Query {
        set_op: Some(Box::new(SetOp { all: true, ..(**set_op).clone() })),
        targets,
        ..Query::default()
    };
    let kind = FromKind::Subquery { query: Box::new(union), lateral: true };
    Query {
        ranges: vec![FromEntry { kind, alias: String::new(), columns }],
        from: vec![FromItem::Range(FromIndex(0))],
        set_op: None,
        distinct,
        ..query.clone()
    }
}

/// The queries whose rows an item of FROM gives, one after the other.
pub(super) fn parts(query: &Query) -> Vec<&Query> {
    let in_place = |(at, expr): (usize, &ExprKind)| match expr {
        ExprKind::Column(c) => c.levels_up == 0 && usize::try_from(c.column) == Ok(at + 1),
        _ => false,
    };
    let adds_nothing = query.targets.iter().map(|target| &target.expr.kind).enumerate().all(in_place)
        && matches!(query.distinct, Distinct::No)
        && query.order_by.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.ctes.is_empty();
    match &query.set_op {
        Some(set_op) if is_all(set_op) && adds_nothing => {
            [&set_op.left, &set_op.right].into_iter().flat_map(parts).collect()
        }
        _ => vec![query],
    }
}

fn is_all(set_op: &SetOp) -> bool {
    (set_op.kind, set_op.all) == (SetOpKind::Union, true)
}
