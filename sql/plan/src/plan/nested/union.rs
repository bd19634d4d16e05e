//! UNION: the rows of one query after those of another, as one item of FROM. INTERSECT and EXCEPT group these rows, and keep a
//! group by the sides that it has rows of.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    Aggregate, ColumnRef, Distinct, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind,
    Query, SetOp, SetOpKind, Target,
};
use sql_types::Oid;
use sql_types::types::{Datum, TypeRef};

use crate::plan::order::is_sortable;

const BOOL_AND: Oid = Oid(2517);
const BOOL_OR: Oid = Oid(2518);

/// A query over the union's rows, which are its range 0 already; any other query as it is.
pub(super) fn wrapped(query: &Query, catalog: &CatalogSnapshot) -> Query {
    match query.set_op.as_deref() {
        Some(set_op) if set_op.kind == SetOpKind::Union => over_union(query, set_op),
        Some(set_op) if !set_op.all && set_op.types.iter().all(|ty| is_sortable(ty.oid, catalog)) => {
            over_groups(query, set_op)
        }
        _ => query.clone(),
    }
}

fn over_groups(query: &Query, set_op: &SetOp) -> Query {
    let boolean = |kind| Expr::new(kind, TypeRef::of(Oid::BOOL));
    let tagged = |side: &Query, is_left| {
        let mut tagged = Query::all_of(FromEntry::of_query(side.clone(), false));
        tagged.targets.push(Target::of(boolean(ExprKind::Const(Datum::Bool(is_left)))));
        tagged
    };
    let (left, right) = (tagged(&set_op.left, true), tagged(&set_op.right, false));
    let types = [&set_op.types[..], &[TypeRef::of(Oid::BOOL)]].concat();
    let mut group_by: Vec<Expr> =
        (1..).zip(&types).map(|(at, ty)| Expr::column(FromIndex(0), at, *ty)).collect();
    let is_left = group_by.split_off(set_op.types.len());
    let of_group = |function| {
        let (args, order_by, direct) = (is_left.clone(), vec![], vec![]);
        let call = Aggregate { function, args, distinct: false, order_by, filter: None, star: false, direct };
        boolean(ExprKind::Aggregate(Box::new(call)))
    };
    let having = match set_op.kind {
        SetOpKind::Except => of_group(BOOL_AND),
        _ => boolean(ExprKind::And(vec![
            of_group(BOOL_OR),
            boolean(ExprKind::Not(Box::new(of_group(BOOL_AND)))),
        ])),
    };
    let union = SetOp { kind: SetOpKind::Union, all: true, left, right, types };
    Query { group_by, aggregated: true, having: Some(having), ..over_union(query, &union) }
}

fn over_union(query: &Query, set_op: &SetOp) -> Query {
    let column = |(number, ty)| FromColumn { name: String::new(), ty, number };
    let columns: Vec<FromColumn> = (1..).zip(set_op.types.iter().copied()).map(column).collect();
    let target = |column: &FromColumn| {
        let place = ColumnRef { levels_up: 0, range: FromIndex(0), column: column.number };
        Target::of(Expr::new(ExprKind::Column(place), column.ty))
    };
    let targets = columns.iter().map(target).collect();
    let distinct = if set_op.all { query.distinct.clone() } else { Distinct::All };
    let union =
        Query { set_op: Some(Box::new(SetOp { all: true, ..set_op.clone() })), targets, ..Query::default() };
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
