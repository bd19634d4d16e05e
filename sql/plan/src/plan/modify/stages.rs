//! INSERT ... SELECT with side effects. Those of the select list and WHERE are taken out of the query, which can then run in
//! batches, and are evaluated for each row just before it is inserted.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::expand::{FIRST_MADE, expand_ranges};
use sql_catalog::ir::{
    Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, InsertSource, Modify, ModifyKind, Query, Target,
    rewrite,
};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::RowExprs;
use super::by_query::{Elsewhere, TARGET};
use super::effects::{compute_ahead, has_side_effects, is_over_rows, take_filter};
use super::steps::PlanQuery;
use crate::plan::QueryPlan;
use crate::plan::has_subquery;

/// Makes a row of the query, or of the stage before, into the next.
#[derive(Debug)]
pub struct RowStage {
    pub filter: Option<RowExprs>,
    pub values: RowExprs,
}

/// What remains of a query, and the stages that its rows pass; `None`: the query stays whole.
pub(super) fn split(
    query: &Query,
    catalog: &CatalogSnapshot,
    plan: PlanQuery<'_>,
) -> Result<Option<(Query, Vec<RowStage>)>> {
    sql_types::stack::check()?;
    if needs_values(query) {
        return Ok(None);
    }
    let mut query = query.clone();
    expand_ranges(&mut query)?;
    let values: Vec<Expr> = query.targets.iter().filter(|it| !it.junk).map(|it| it.expr.clone()).collect();
    if let Some(inner) = only_subquery(&query)?
        && let Some((inner, mut stages)) = split(&inner, catalog, plan)?
    {
        stages.push(RowStage { filter: None, values: RowExprs::new(values, catalog, plan)? });
        return Ok(Some((inner, stages)));
    }
    let filter = if passes_rows_on(&query) { take_filter(&mut query, catalog) } else { None };
    if filter.is_none() && !values.iter().any(|value| has_side_effects(value, catalog)) {
        return Ok(None);
    }
    let (count, is_filtered) = (values.len(), filter.is_some());
    let mut exprs: Vec<Expr> = values.into_iter().chain(filter).collect();
    let mut inputs = Elsewhere::of_range(FromIndex(FIRST_MADE));
    for expr in &mut exprs {
        if !is_filtered && !keys(&query).any(|key| has_side_effects(key, catalog)) {
            compute_ahead(expr, &mut inputs, catalog)?;
        }
        over_inputs(expr, &query, &mut inputs)?;
    }
    // Outside of the query a subquery would lack its groups and its WITH queries.
    if exprs.iter().any(has_subquery) && (query.is_grouped() || !query.ctes.is_empty()) {
        return Ok(None);
    }
    if inputs.columns.is_empty() {
        inputs.add(Expr::constant(Datum::Null, TypeRef::of(Oid::BOOL)))?;
    }
    query.targets.retain(|target| target.junk);
    query.targets.splice(0..0, inputs.columns.into_iter().map(Target::of));
    let filter = is_filtered.then(|| RowExprs::new(exprs.split_off(count), catalog, plan)).transpose()?;
    Ok(Some((query, vec![RowStage { filter, values: RowExprs::new(exprs, catalog, plan)? }])))
}

/// The whole source of an INSERT as one stage, if it only filters and maps the rows of a WITH query of the statement. The
/// INSERT is `depth` levels inside the statement.
pub(in crate::plan) fn over_cte(
    modify: &Modify,
    depth: u16,
    catalog: &CatalogSnapshot,
) -> Result<Option<RowStage>> {
    let ModifyKind::Insert { source: InsertSource::Query(query), .. } = &modify.kind else { return Ok(None) };
    let [only] = &query.ranges[..] else { return Ok(None) };
    let mut exprs = query.targets.iter().map(|target| &target.expr).chain(&query.filter);
    let reads_cte = matches!(only.kind, FromKind::Cte { levels_up, .. } if levels_up == depth + 1);
    if !reads_cte || needs_values(query) || !passes_rows_on(query) || exprs.any(has_subquery) {
        return Ok(None);
    }
    let mut query = (**query).clone();
    expand_ranges(&mut query)?;
    let compiled = |exprs| RowExprs::new(exprs, catalog, &QueryPlan::new);
    let filter = query.filter.map(|filter| compiled(vec![filter])).transpose()?;
    Ok(Some(RowStage { filter, values: compiled(query.targets.into_iter().map(|it| it.expr).collect())? }))
}

/// Whether a query compares or skips rows, which need their values before that.
fn needs_values(query: &Query) -> bool {
    query.set_op.is_some() || query.offset.is_some() || !matches!(query.distinct, Distinct::No)
}

/// Moves all that an expression reads of its query to `inputs`, which become its range 0.
fn over_inputs(expr: &mut Expr, query: &Query, inputs: &mut Elsewhere) -> Result<()> {
    let keys = keys(query).map(rewrite::fingerprint).collect::<Result<Vec<_>>>()?;
    rewrite::replace(expr, &mut |e| {
        let is_input = is_over_rows(e) || (!keys.is_empty() && keys.contains(&rewrite::fingerprint(e)?));
        is_input.then(|| inputs.add(e.clone())).transpose()
    })?;
    inputs.take(expr)?;
    rewrite::expr(expr, 0, &mut |e, depth| {
        if let ExprKind::Column(column) = &mut e.kind
            && column.levels_up == depth
        {
            column.range = TARGET;
        }
        Ok(())
    })
}

/// What a query groups and sorts by.
fn keys(query: &Query) -> impl Iterator<Item = &Expr> {
    query.group_by.iter().chain(query.order_by.iter().map(|key| key.value()))
}

/// Whether each row of at most one range that meets WHERE becomes one row of the result, at once.
fn passes_rows_on(query: &Query) -> bool {
    matches!(query.from[..], [] | [FromItem::Range(TARGET)])
        && !query.is_grouped()
        && query.order_by.is_empty()
        && query.limit.is_none()
        && query.locking.is_empty()
        && !query.targets.iter().any(|target| rewrite::any(&target.expr, &is_over_rows))
}

/// The subquery in FROM of a query that only computes values of its rows, moved to the query's level.
fn only_subquery(query: &Query) -> Result<Option<Query>> {
    let Some(FromKind::Subquery { query: inner, .. }) = query.ranges.first().map(|entry| &entry.kind) else {
        return Ok(None);
    };
    let only_computes =
        query.filter.is_none() && !query.targets.iter().any(|target| has_subquery(&target.expr));
    if !only_computes || !passes_rows_on(query) || !query.ctes.is_empty() {
        return Ok(None);
    }
    let mut inner = (**inner).clone();
    rewrite::move_ctes(&mut inner, 1, -1)?;
    Ok(Some(inner))
}
