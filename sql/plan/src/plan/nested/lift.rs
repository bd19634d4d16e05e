//! A subquery or a stable call that a column is compared with, or that a function in FROM gets, is an item of FROM itself: one row with its
//! result. It is read before the item that uses it, so that its value can choose keys and partitions.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    CastKind, Expr, ExprKind, FromEntry, FromIndex, FromKind, Query, Rewrite, Subquery, SubqueryKind, Target,
    rewrite,
};
use sql_types::Result;

use super::calls::{has_call, is_call};
use super::path::is_one_row;
use super::{all_of, has_subplan};
use crate::plan::never_fails;
use crate::plan::pull_up::is_unique_lookup;

/// Each item lengthens the search for a join order. A page by three keys has six subqueries.
const MAX_GUARDED: usize = 6;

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
        if !(matches!(value.kind, ExprKind::Subquery(_)) || has_call(value)) || reads(operand, subjects)? {
            continue;
        }
        make_item(operand, first, items)?;
    }
    Ok(())
}

/// As `lift`, for the comparisons with a column under AND and OR, as in `owner = (SELECT …) OR team = ANY (ARRAY(SELECT …))`.
/// Perhaps no row reaches them, so it takes only subqueries that cannot fail.
pub(super) fn lift_guarded(
    e: &mut Expr,
    first: usize,
    items: &mut Vec<FromEntry>,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let operands: Vec<&mut Expr> = match &mut e.kind {
        ExprKind::And(parts) | ExprKind::Or(parts) => {
            return parts.iter_mut().try_for_each(|part| lift_guarded(part, first, items, catalog));
        }
        ExprKind::Call { args, .. } if args.iter().any(is_column) => args.iter_mut().collect(),
        ExprKind::ArrayOp { left, array, .. } if is_column(left) => vec![array],
        _ => return Ok(()),
    };
    for operand in operands {
        if let ExprKind::Subquery(subquery) = &operand.kind
            && let Subquery { kind, query, .. } = &**subquery
            && items.len() < MAX_GUARDED
            && !query.is_correlated()
            && never_fails(query)
            && match kind {
                SubqueryKind::Scalar => is_one_row(query) || is_unique_lookup(query, catalog),
                // Arrays in an array must be of one size.
                SubqueryKind::Array => {
                    query.targets.iter().all(|target| target.expr.ty.oid != operand.ty.oid)
                }
                _ => false,
            }
        {
            make_item(operand, first, items)?;
        }
    }
    Ok(())
}

fn is_column(e: &Expr) -> bool {
    match &e.kind {
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => is_column(arg),
        kind => matches!(kind, ExprKind::Column(_)),
    }
}

fn make_item(operand: &mut Expr, first: usize, items: &mut Vec<FromEntry>) -> Result<()> {
    let result = Expr::column(FromIndex((first + items.len()) as u32), 1, operand.ty);
    let mut lifted = std::mem::replace(operand, result);
    rewrite::sink(&mut lifted, 1)?;
    items.push(FromEntry::of_query(Query { targets: vec![Target::of(lifted)], ..Query::default() }, true));
    Ok(())
}

/// Moves the predicates with subqueries that read no item into the `lifted` items: they may keep errors away from them.
pub(super) fn guard(lifted: &mut [FromEntry], filter: &mut Vec<Expr>, items: &[FromIndex]) -> Result<()> {
    if lifted.is_empty() {
        return Ok(());
    }
    let mut guards = vec![];
    for mut predicate in std::mem::take(filter) {
        let can_move = has_subplan(&predicate) && predicate.properties(None).allows(Rewrite::Move);
        if can_move && subjects(&predicate).is_empty() && !reads(&predicate, items)? {
            rewrite::sink(&mut predicate, 1)?;
            guards.push(predicate);
        } else {
            filter.push(predicate);
        }
    }
    for entry in lifted {
        if let FromKind::Subquery { query, .. } = &mut entry.kind {
            query.filter = all_of(guards.clone());
        }
    }
    Ok(())
}

/// The items whose columns a predicate reads outside its subplans.
pub(super) fn subjects(predicate: &Expr) -> Vec<FromIndex> {
    let mut found = vec![];
    match &predicate.kind {
        ExprKind::Column(column) => found.push(column.range),
        _ if is_call(predicate) => {}
        _ => predicate.for_each_child(&mut |child| found.extend(subjects(child))),
    }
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
