//! Outer joins become inner ones where a predicate above them rejects the rows that they add.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{
    BoolTest, CastKind, Expr, ExprKind, FromIndex, FromItem, JoinKind, Query, RowCompareOp, SubqueryKind,
};
use sql_types::registry::Registry;

use crate::plan::null_test::has_base_type;

pub(in crate::plan) fn reduce_outer_joins(query: &mut Query) {
    let required = query.filter.as_ref().map_or_else(Vec::new, required_by);
    query.from.iter_mut().for_each(|item| reduce(item, &required));
}

/// `required`: the ranges without a row of which the item's rows are rejected further up.
fn reduce(item: &mut FromItem, required: &[FromIndex]) {
    let FromItem::Join { kind, left, right, on, .. } = item else { return };
    let is_required = |side: &FromItem| {
        let mut ranges = vec![];
        side.add_ranges(&mut ranges);
        ranges.iter().any(|range| required.contains(range))
    };
    let keeps_left = matches!(kind, JoinKind::Left | JoinKind::Full) && !is_required(right);
    let keeps_right = matches!(kind, JoinKind::Right | JoinKind::Full) && !is_required(left);
    *kind = match (keeps_left, keeps_right) {
        (true, true) => JoinKind::Full,
        (true, false) => JoinKind::Left,
        (false, true) => JoinKind::Right,
        (false, false) if *kind == JoinKind::Cross => JoinKind::Cross,
        (false, false) => JoinKind::Inner,
    };
    let own = on.as_ref().map_or_else(Vec::new, required_by);
    for (side, is_kept, may_be_absent) in [(left, keeps_left, keeps_right), (right, keeps_right, keeps_left)]
    {
        let above = required.iter().filter(|_| !may_be_absent);
        let required: Vec<FromIndex> = above.chain(own.iter().filter(|_| !is_kept)).copied().collect();
        reduce(side, &required);
    }
}

/// The ranges for whose null-extended rows a predicate is not true.
pub(in crate::plan) fn required_by(predicate: &Expr) -> Vec<FromIndex> {
    match &predicate.kind {
        ExprKind::And(_) => conjuncts_of(predicate).into_iter().flat_map(required_by).collect(),
        ExprKind::Or(arms) => {
            let in_both = |mut all: Vec<FromIndex>, arm: Vec<FromIndex>| {
                all.retain(|range| arm.contains(range));
                all
            };
            arms.iter().map(required_by).reduce(in_both).unwrap_or_default()
        }
        ExprKind::IsNull { arg, negated: true } if has_base_type(arg) => nulled_by(arg),
        ExprKind::BoolTest { arg, test: BoolTest::True } => required_by(arg),
        ExprKind::ArrayOp { function, all: false, left, .. } if is_strict(*function) => nulled_by(left),
        ExprKind::Subquery(subquery) => match &subquery.kind {
            SubqueryKind::Quantified {
                all: false,
                negated: false,
                op: RowCompareOp::Eq,
                left,
                functions,
            } if functions.iter().all(|function| is_strict(*function)) => {
                left.iter().flat_map(nulled_by).collect()
            }
            _ => vec![],
        },
        _ => nulled_by(predicate),
    }
}

/// The ranges for whose null-extended rows an expression is null.
fn nulled_by(e: &Expr) -> Vec<FromIndex> {
    match &e.kind {
        ExprKind::Column(column) if column.levels_up == 0 && column.column != 0 => vec![column.range],
        ExprKind::Call { function, args, .. } if is_strict(*function) => {
            args.iter().flat_map(nulled_by).collect()
        }
        ExprKind::Cast { kind: CastKind::Function(function), arg, .. } if is_strict(*function) => {
            nulled_by(arg)
        }
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } | ExprKind::Not(arg) => nulled_by(arg),
        _ => vec![],
    }
}

fn is_strict(function: sql_types::Oid) -> bool {
    Registry::get().proc(function).is_some_and(|row| row.strict)
}
