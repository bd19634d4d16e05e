//! `IN (SELECT …)` and `EXISTS` among the conjuncts of WHERE become items of FROM, so that they can come first in a join.

use super::equality::sides;
use super::has_subplan;
use crate::Oid;
use crate::Result;
use crate::bind::conjuncts_of;
use crate::catalog::CatalogSnapshot;
use crate::ir::{
    Expr, ExprKind, FromEntry, FromIndex, Query, Rewrite, RowCompareOp, Subquery, SubqueryKind, Target,
    rewrite,
};
use crate::plan::nested::all_of;
use crate::plan::pull_up::count;
use crate::registry::Registry;
use crate::types::TypeRef;

/// The item that a conjunct becomes as `range`, and the equalities with each of its columns. Each of its distinct rows counts once.
pub(super) fn semi_join(
    conjunct: &Expr,
    range: FromIndex,
    catalog: &CatalogSnapshot,
) -> Result<Option<(FromEntry, Vec<Expr>)>> {
    let ExprKind::Subquery(subquery) = &conjunct.kind else { return Ok(None) };
    let Subquery { kind, query, .. } = &**subquery;
    let found = match kind {
        SubqueryKind::Quantified { all: false, negated: false, left, op: RowCompareOp::Eq, functions } => {
            of_in(query, left, functions, range)
        }
        SubqueryKind::Exists => of_exists(query, range, catalog)?,
        _ => None,
    };
    // What is still correlated would have to run again for a row that changes before it is locked.
    let fits = |(query, ties): &(Query, Vec<Expr>)| {
        !ties.is_empty() && !query.is_correlated() && ties.iter().all(|tie| sides(tie, catalog).is_some())
    };
    Ok(found.filter(fits).map(|(query, ties)| (FromEntry::of_query(query, false), ties)))
}

fn of_in(query: &Query, left: &[Expr], functions: &[Oid], range: FromIndex) -> Option<(Query, Vec<Expr>)> {
    let outputs = query.targets.iter().filter(|target| !target.junk).zip(1..);
    let tie = |((left, function), (output, number)): ((&Expr, &Oid), (&Target, i16))| {
        let operator = Registry::get().equality(*function).filter(|_| !has_subplan(left))?.oid;
        let args = vec![left.clone(), Expr::column(range, number, output.expr.ty)];
        Some(Expr::new(ExprKind::Call { function: *function, operator, args }, TypeRef::of(Oid::BOOL)))
    };
    let ties = left.iter().zip(functions).zip(outputs).map(tie).collect::<Option<_>>()?;
    Some((query.clone(), ties))
}

/// The equalities with the outer row leave WHERE, and their inner sides become the outputs.
fn of_exists(
    query: &Query,
    range: FromIndex,
    catalog: &CatalogSnapshot,
) -> Result<Option<(Query, Vec<Expr>)>> {
    let mut query = query.clone();
    query.limit.take_if(|limit| count(limit).is_some_and(|rows| rows > 0));
    let properties = query.properties(Some(catalog));
    let gives_sets = query.targets.iter().any(|target| target.expr.returns_set());
    if gives_sets || !properties.allows(Rewrite::Merge) || !properties.allows(Rewrite::Move) {
        return Ok(None);
    }
    let (mut rest, mut ties) = (vec![], vec![]);
    query.targets.clear();
    for conjunct in query.filter.take().iter().flat_map(conjuncts_of) {
        let is_tie = |(a, b): &(&Expr, &Expr)| (is_of(a, 0) && is_of(b, 1)) || (is_of(a, 1) && is_of(b, 0));
        let mut tie = conjunct.clone();
        let (ExprKind::Call { args, .. }, Some(_)) = (&mut tie.kind, sides(conjunct, catalog).filter(is_tie))
        else {
            rest.push(tie);
            continue;
        };
        for arg in args {
            if is_of(arg, 0) {
                let output = Expr::column(range, query.targets.len() as i16 + 1, arg.ty);
                query.targets.push(Target::of(std::mem::replace(arg, output)));
            } else {
                rewrite::expr(arg, 0, &mut |e, _| {
                    if let ExprKind::Column(column) = &mut e.kind {
                        column.levels_up = 0;
                    }
                    Ok(())
                })?;
            }
        }
        ties.push(tie);
    }
    query.filter = all_of(rest);
    Ok(Some((query, ties)))
}

/// Whether an expression reads columns of that level, and nothing else that varies.
fn is_of(e: &Expr, level: u16) -> bool {
    let reads = |is_own: bool| {
        rewrite::any(e, &|e| matches!(&e.kind, ExprKind::Column(c) if (c.levels_up == level) == is_own))
    };
    reads(true) && !reads(false) && !has_subplan(e)
}
