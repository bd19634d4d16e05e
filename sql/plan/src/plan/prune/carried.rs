//! Transitive predicates across a join: from `a.day = b.day AND a.day > x` follows `b.day > x`. They serve to rule out child
//! tables, and are not evaluated on rows.

use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, rewrite};

use super::clause::Op;
use crate::plan::table_read::depends_on_rows;

/// Equalities that are followed; more would cost more than they save.
const MAX_EQUALITIES: usize = 64;

/// What `conjuncts`, which hold together, say of the columns of a range through other ranges.
pub fn carried_to(range: FromIndex, conjuncts: &[&Expr]) -> Vec<Expr> {
    let equalities: Vec<_> = conjuncts.iter().copied().filter_map(equality).take(MAX_EQUALITIES).collect();
    let both_directions = || equalities.iter().flat_map(|(a, b)| [(*a, *b), (*b, *a)]);
    // A column of the range, and one that equals it.
    let mut equal: Vec<(ColumnRef, ColumnRef)> =
        both_directions().filter(|(own, _)| own.range == range).collect();
    let mut at = 0;
    while let Some((own, other)) = equal.get(at).copied() {
        for (_, next) in both_directions().filter(|(from, _)| *from == other) {
            if next != own && !equal.contains(&(own, next)) {
                equal.push((own, next));
            }
        }
        at += 1;
    }
    let carried =
        |(own, other): (ColumnRef, ColumnRef)| conjuncts.iter().filter_map(move |e| said_of(e, other, own));
    equal.into_iter().flat_map(carried).collect()
}

/// Two columns of one type that are equal.
fn equality(e: &Expr) -> Option<(ColumnRef, ColumnRef)> {
    let ExprKind::Call { function, operator, args } = &e.kind else { return None };
    let [left, right] = &args[..] else { return None };
    let (ExprKind::Column(a), ExprKind::Column(b)) = (&left.kind, &right.kind) else { return None };
    let is_plain = left.ty.oid == right.ty.oid && (a.levels_up, b.levels_up) == (0, 0);
    (is_plain && Op::of(*operator, *function) == Some(Op::Eq)).then_some((*a, *b))
}

/// A comparison of the column `from` with values, as one of `to`.
fn said_of(e: &Expr, from: ColumnRef, to: ColumnRef) -> Option<Expr> {
    let (ExprKind::Call { function, operator, .. } | ExprKind::ArrayOp { function, operator, .. }) = &e.kind
    else {
        return None;
    };
    Op::of(*operator, *function)?;
    let is_it = |e: &Expr| matches!(e.kind, ExprKind::Column(column) if column == from);
    let (mut columns, mut values) = (0, 0);
    e.for_each_child(&mut |side| {
        columns += usize::from(is_it(side));
        values += usize::from(!depends_on_rows(side));
    });
    if (columns, values) != (1, 1) {
        return None;
    }
    let mut said = e.clone();
    let put = &mut |e: &Expr| Ok(is_it(e).then(|| Expr::new(ExprKind::Column(to), e.ty)));
    rewrite::replace(&mut said, put).ok().map(|()| said)
}
