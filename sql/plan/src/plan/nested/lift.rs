//! A subquery that a column is compared with, or that a function in FROM gets, is an item of FROM itself: one row with its
//! result. It is read before the item that uses it, so that its value can choose keys and partitions.

use crate::Result;
use crate::ir::{Expr, ExprKind, FromEntry, FromIndex, Query, Target, rewrite};

/// Replaces the subqueries that are operands of a call; what is deeper may not be evaluated at all. A subquery that references
/// the rows of one of the `subjects` stays. New items are numbered from `first` on.
pub(super) fn lift(
    e: &mut Expr,
    subjects: &[FromIndex],
    first: usize,
    items: &mut Vec<FromEntry>,
) -> Result<()> {
    let operands: Vec<&mut Expr> = match &mut e.kind {
        ExprKind::Call { args, .. } | ExprKind::SetCall { args, .. } => args.iter_mut().collect(),
        ExprKind::ArrayOp { array, .. } => vec![array],
        _ => return Ok(()),
    };
    for operand in operands {
        let mut value = &*operand;
        while let ExprKind::Cast { arg, .. } = &value.kind {
            value = arg;
        }
        if !matches!(value.kind, ExprKind::Subquery(_)) || reads(operand, subjects)? {
            continue;
        }
        let result = Expr::column(FromIndex((first + items.len()) as u32), 1, operand.ty);
        let mut lifted = std::mem::replace(operand, result);
        rewrite::sink(&mut lifted, 1)?;
        items
            .push(FromEntry::of_query(Query { targets: vec![Target::of(lifted)], ..Query::default() }, true));
    }
    Ok(())
}

/// The items whose columns a predicate reads outside its subqueries.
pub(super) fn subjects(predicate: &Expr) -> Vec<FromIndex> {
    let mut found = vec![];
    predicate.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind {
            found.push(column.range);
        }
    });
    found
}

/// Whether an expression or a query in it reads columns of some items.
fn reads(e: &Expr, items: &[FromIndex]) -> Result<bool> {
    let mut found = false;
    rewrite::expr(&mut e.clone(), 0, &mut |e, depth| {
        found |= matches!(&e.kind, ExprKind::Column(c) if c.levels_up == depth && items.contains(&c.range));
        Ok(())
    })?;
    Ok(found)
}
