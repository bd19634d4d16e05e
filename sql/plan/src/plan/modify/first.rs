//! Subqueries whose results name the rows that an UPDATE or DELETE changes. They run before it, and their results are
//! parameters behind the statement's own: so `DELETE FROM jobs WHERE id = (SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE
//! SKIP LOCKED)` looks at few rows, however many there are.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, ExprKind, Modify, ModifyKind, Query, SubqueryKind, Target, rewrite};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};

use super::by_query::is_plain;
use crate::plan::conjuncts_of;
use crate::plan::key_subquery::{in_list, key_subquery};
use crate::plan::nested::parameter;
use crate::plan::select::{SelectPlan, plan_select};

/// What runs before a modification.
#[derive(Debug)]
pub struct First {
    /// Parameters that the statement uses itself.
    pub params: usize,
    pub queries: Vec<FirstQuery>,
    /// The modification's query with the results in it, as EXPLAIN shows it.
    pub query: Query,
}

#[derive(Debug)]
pub struct FirstQuery {
    pub select: SelectPlan,
    /// What it was planned from.
    pub query: Query,
    /// The type of its values if the result is all of them, as an array, and not the only one.
    pub all: Option<Oid>,
}

/// The modification with parameters in place of such subqueries; `None`: it has none.
pub(super) fn take_first(modify: &Modify, catalog: &CatalogSnapshot) -> Result<Option<(Modify, First)>> {
    let changes = matches!(modify.kind, ModifyKind::Update { .. } | ModifyKind::Delete);
    if !changes || !is_plain(modify) || modify.current_of.is_some() {
        return Ok(None);
    }
    let mut first = First { params: highest_param(modify)?, queries: vec![], query: Query::default() };
    let mut conjuncts: Vec<Expr> = modify.query.filter.iter().flat_map(conjuncts_of).cloned().collect();
    for conjunct in &mut conjuncts {
        let Some((column, subquery, list)) = key_subquery(&modify.query, conjunct) else { continue };
        if list && subquery.query.limit.is_none() {
            // The result may be larger than the table.
            continue;
        }
        let Some(select) = plan_select(&subquery.query, catalog)? else { continue };
        let ty = subquery.query.targets.iter().find(|target| !target.junk).map(|target| target.expr.ty);
        let ty = ty.ok_or_else(|| SqlError::internal("a subquery without a column"))?;
        let result = parameter(first.params + first.queries.len())?;
        let rewritten = match &subquery.kind {
            SubqueryKind::Quantified { functions, .. } => {
                in_list(column, ty, functions, |array| Expr::new(result, TypeRef::of(array)))?
            }
            _ => {
                let mut rewritten = conjunct.clone();
                if let ExprKind::Call { args, .. } = &mut rewritten.kind {
                    args[1] = Expr::new(result, ty);
                }
                rewritten
            }
        };
        let query = subquery.query.clone();
        *conjunct = rewritten;
        first.queries.push(FirstQuery { select, query, all: list.then_some(ty.oid) });
    }
    if first.queries.is_empty() {
        return Ok(None);
    }
    let filter = Some(Expr::new(ExprKind::And(conjuncts), TypeRef::of(Oid::BOOL)));
    let query = Query { filter, ..modify.query.clone() };
    first.query = query.clone();
    Ok(Some((Modify { query, ..modify.clone() }, first)))
}

/// The last parameter that a modification uses, its subqueries included.
fn highest_param(modify: &Modify) -> Result<usize> {
    let set = match &modify.kind {
        ModifyKind::Update { set } => &set[..],
        _ => &[],
    };
    let mut all = modify.query.clone();
    all.targets = set.iter().map(|(_, value)| Target::of(value.clone())).collect();
    all.targets.extend(modify.returning.iter().cloned());
    let mut highest = 0;
    rewrite::query(&mut all, 0, &mut |expr, _| {
        if let ExprKind::Param(number) = expr.kind {
            highest = highest.max(usize::from(number));
        }
        Ok(())
    })?;
    Ok(highest)
}
