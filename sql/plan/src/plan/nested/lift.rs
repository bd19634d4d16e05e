//! Subqueries in the predicates of LEFT JOIN, and in what functions in FROM get, are items of FROM themselves: one row with
//! their result, read before the item that uses it.

use crate::Result;
use crate::ir::{
    ColumnRef, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromKind, Query, Target, rewrite,
};

/// Replaces a subquery that is an operand of its own in a predicate or call; what is deeper may not be evaluated at all.
/// `subject`: the item that the predicate is about. A subquery that references its rows stays.
pub(super) fn lift(
    e: &mut Expr,
    subject: Option<FromIndex>,
    known: &mut u32,
    items: &mut Vec<FromEntry>,
) -> Result<()> {
    let (ExprKind::Call { args, .. } | ExprKind::SetCall { args, .. }) = &mut e.kind else { return Ok(()) };
    for arg in args {
        if !matches!(arg.kind, ExprKind::Subquery(_)) || reads(arg, subject)? {
            continue;
        }
        let column = ColumnRef { levels_up: 0, range: FromIndex(*known), column: 1 };
        let result = Expr { kind: ExprKind::Column(column), ..arg.clone() };
        let mut lifted = std::mem::replace(arg, result);
        rewrite::sink(&mut lifted, 1)?;
        let columns = vec![FromColumn { name: String::new(), ty: lifted.ty, number: 1 }];
        let query = Box::new(Query { targets: vec![Target::of(lifted)], ..Query::default() });
        let kind = FromKind::Subquery { query, lateral: true };
        items.push(FromEntry { kind, alias: String::new(), columns });
        *known += 1;
    }
    Ok(())
}

/// Whether an expression or a query in it reads columns of an item.
fn reads(e: &Expr, item: Option<FromIndex>) -> Result<bool> {
    let mut found = false;
    rewrite::expr(&mut e.clone(), 0, &mut |e, depth| {
        found |= matches!(&e.kind, ExprKind::Column(c) if c.levels_up == depth && Some(c.range) == item);
        Ok(())
    })?;
    Ok(found)
}
