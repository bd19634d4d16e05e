//! Functions that return sets in a select list: their rows are those of functions in FROM, side by side.

use sql_catalog::ir::{
    ColumnRef, Distinct, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, Query,
    TableFunction, rewrite,
};
use sql_types::Result;

/// Moves such calls to FROM, behind everything else. Calls inside calls, and those above groups, stay.
pub(super) fn move_to_from(query: &mut Query) -> Result<()> {
    let gathers = query.aggregated || !query.group_by.is_empty() || !query.windows.is_empty();
    // DISTINCT ON chooses among the rows before the functions multiply them.
    if gathers
        || matches!(query.distinct, Distinct::On(_))
        || query.set_op.is_some()
        || !query.targets.iter().any(|target| target.expr.returns_set())
    {
        return Ok(());
    }
    let range = FromIndex(query.ranges.len() as u32);
    let mut calls: Vec<(String, Expr)> = vec![];
    let outputs = query.targets.iter_mut().map(|target| &mut target.expr);
    for e in outputs.chain(query.order_by.iter_mut().map(|key| &mut key.expr)) {
        rewrite::replace(e, &mut |e| {
            let ExprKind::SetCall { args, .. } = &e.kind else { return Ok(None) };
            if args.iter().any(Expr::returns_set) {
                return Ok(None);
            }
            let print = rewrite::fingerprint(e)?;
            let at = calls.iter().position(|(known, _)| *known == print).unwrap_or(calls.len());
            if at == calls.len() {
                calls.push((print, e.clone()));
            }
            let column = ColumnRef { levels_up: 0, range, column: at as i16 + 1 };
            Ok(Some(Expr { kind: ExprKind::Column(column), ..e.clone() }))
        })?;
    }
    let column =
        |(number, (_, call)): (i16, &(String, Expr))| FromColumn { name: String::new(), ty: call.ty, number };
    let columns = (1..).zip(&calls).map(column).collect();
    let function = |(_, call): (String, Expr)| TableFunction {
        columns: vec![(String::new(), call.ty)],
        call,
        spread: false,
        domain: None,
    };
    let kind = FromKind::Functions { calls: calls.into_iter().map(function).collect(), ordinality: false };
    query.ranges.push(FromEntry { kind, alias: String::new(), columns });
    query.from.push(FromItem::Range(range));
    Ok(())
}
