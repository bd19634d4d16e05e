//! Uncorrelated subqueries, evaluated before planning. Where a key or an index column is compared with a subquery that reads
//! nothing of the query around it, its result becomes a constant, and the table is read by that key instead of from end to end.
//! A scalar subquery that any other column is compared with becomes a constant too: the scan evaluates the predicate, and the
//! join order follows from its selectivity. One in HAVING does so in order to run on all threads and nodes.

use super::column::ColumnReader;
use super::distribute::with_stages;
use super::env::QueryEnv;
use super::lower::{Lowerer, ThreadMode, reads_outer_cte};
use super::physical::Planned;
use super::run::until_cancelled;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    Cte, CteBody, Expr, ExprKind, FromItem, FromKind, Query, Rewrite, Subquery, SubqueryId, SubqueryKind,
    rewrite,
};
use sql_plan::plan::conjuncts_of;
use sql_plan::plan::key_subquery::{KeySubquery, put_results, readers};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// Scalar subqueries of one statement that run first without being a key. Each takes two passes over the statement.
const MAX_SCALARS: usize = 16;

/// Runs such subqueries of a query and puts their results in their places. Returns whether any has run.
pub(super) async fn run_init_plans(query: &mut Query, env: &Arc<QueryEnv>, mode: ThreadMode) -> Result<bool> {
    let has_scalars = run_scalars(query, env, mode).await?;
    Ok(run_keys(query, env, mode).await? || has_scalars)
}

/// A subquery that fails or has several rows stays in its place: its error is due only when a row requests it.
async fn run_scalars(query: &mut Query, env: &Arc<QueryEnv>, mode: ThreadMode) -> Result<bool> {
    let mut tried = vec![];
    while let Some(Subquery { id, query: inner, .. }) = next_scalar(query, &tried, &env.catalog).cloned() {
        tried.push(id);
        let value = match first_column(&inner, Some(2), env, mode).await {
            Ok(values) if values.len() < 2 => values.into_iter().next().unwrap_or(Datum::Null),
            Err(error) if !error.is_of_data() => return Err(error),
            Ok(_) | Err(_) => continue,
        };
        rewrite::query(query, 0, &mut |e, _| {
            if matches!(&e.kind, ExprKind::Subquery(subquery) if subquery.id == id) {
                e.kind = ExprKind::Const(value.clone());
            }
            Ok(())
        })?;
    }
    Ok(!tried.is_empty())
}

/// The last, and so an innermost, of the scalar subqueries that a WHERE compares a table's column with, or a HAVING anything.
fn next_scalar<'q>(
    query: &'q Query,
    tried: &[SubqueryId],
    catalog: &CatalogSnapshot,
) -> Option<&'q Subquery> {
    let mut found = vec![];
    query.for_each_query(0, &mut |inner, _| {
        found.extend(inner.filter.iter().flat_map(conjuncts_of).filter_map(|e| compared_scalar(e, inner)));
        found.extend(inner.having.iter().flat_map(conjuncts_of).filter_map(scalar_operand));
    });
    found.retain(|subquery| !tried.contains(&subquery.id));
    if found.is_empty() || tried.len() == MAX_SCALARS {
        return None;
    }
    let statement = query.properties(Some(catalog));
    // Without the catalog, no user-defined function counts as free of effects. A recursion may never end.
    found.into_iter().rfind(|Subquery { query, .. }| {
        let mut has_ctes = reads_outer_cte(query);
        query.for_each_query(0, &mut |inner, _| has_ctes |= !inner.ctes.is_empty());
        !has_ctes && !query.is_correlated() && query.properties(None).before(statement).allows(Rewrite::Move)
    })
}

fn compared_scalar<'e>(conjunct: &'e Expr, query: &Query) -> Option<&'e Subquery> {
    let ExprKind::Call { args, .. } = &conjunct.kind else { return None };
    let [a, b] = &args[..] else { return None };
    [(a, b), (b, a)].into_iter().find_map(|(column, value)| {
        match (&uncast(column).kind, &uncast(value).kind) {
            (ExprKind::Column(c), ExprKind::Subquery(subquery))
                if matches!(subquery.kind, SubqueryKind::Scalar) =>
            {
                let entry = query.ranges.get(c.range.0 as usize).filter(|_| c.levels_up == 0)?;
                entry.kind.table().map(|_| &**subquery)
            }
            _ => None,
        }
    })
}

fn scalar_operand(conjunct: &Expr) -> Option<&Subquery> {
    let ExprKind::Call { args, .. } = &conjunct.kind else { return None };
    args.iter().find_map(|operand| match &uncast(operand).kind {
        ExprKind::Subquery(subquery) if matches!(subquery.kind, SubqueryKind::Scalar) => Some(&**subquery),
        _ => None,
    })
}

fn uncast(e: &Expr) -> &Expr {
    if let ExprKind::Cast { arg, .. } = &e.kind { uncast(arg) } else { e }
}

async fn run_keys(query: &mut Query, env: &Arc<QueryEnv>, mode: ThreadMode) -> Result<bool> {
    let (mut around, mut has_run) = (vec![], false);
    let mut query = query;
    loop {
        let (keys, mut results) = (keys_to_run(query, &around, &env.catalog), vec![]);
        for key in &keys {
            let clauses = around.iter().chain([&query.ctes]).rev();
            let alone = clauses.fold(key.query.clone(), |inner, ctes| inner.under(ctes.clone()));
            let values = first_column(&alone, key.max_rows(), env, mode).await?;
            results.push((key, ExprKind::Const(key.result(values)?)));
        }
        if !results.is_empty() {
            has_run = true;
            put_results(query, results)?;
        }
        // A query that is merely wrapped in WITH clauses is searched too.
        let own = query.ctes.clone();
        let [FromItem::Range(range)] = query.from[..] else { return Ok(has_run) };
        let FromKind::Subquery { query: inner, .. } = &mut query.ranges[range.0 as usize].kind else {
            return Ok(has_run);
        };
        around.push(own);
        query = inner;
    }
}

/// Returns the key subqueries that can run first and are worth it.
fn keys_to_run(query: &Query, around: &[Vec<Cte>], catalog: &CatalogSnapshot) -> Vec<KeySubquery> {
    let never = |e: &Expr| matches!(e.kind, ExprKind::Const(Datum::Bool(false) | Datum::Null));
    if query.filter.iter().flat_map(conjuncts_of).any(never) {
        return vec![];
    }
    let mut keys = KeySubquery::all_of(query, around);
    keys.retain(|key| can_run_first(&key.query, query, catalog));
    keys
}

/// A subquery that runs first has its own run of the WITH queries that it reads, directly or through others. A volatile one
/// must not run again for another reader. Nor may the subquery read a setting before a WITH query has changed it.
fn can_run_first(subquery: &Query, query: &Query, catalog: &CatalogSnapshot) -> bool {
    let reads_cte = reads_outer_cte(subquery);
    let may_repeat = reads_cte && (0..query.ctes.len() as u32).any(|index| readers(query, index) > 1);
    let is_early = !reads_cte && subquery.properties(Some(catalog)).reads_settings;
    query.ctes.iter().all(|cte| {
        let CteBody::Query(body) = &cte.body else { return true };
        let body = body.properties(Some(catalog));
        body.allows(Rewrite::Move) || !(may_repeat || (is_early && body.changes_settings))
    })
}

async fn first_column(
    query: &Query,
    max_rows: Option<u64>,
    env: &Arc<QueryEnv>,
    mode: ThreadMode,
) -> Result<Vec<Datum>> {
    let mut lowerer = Lowerer::new(env.clone(), mode);
    let lowered = lowerer.query(query)?;
    let ty = lowered.columns.first().map_or(Oid::UNKNOWN, |c| c.ty.oid);
    let planned = Planned::new(env, &lowered.plan, lowerer.cost_class().threads()).await?;
    let mut batches = with_stages(planned, env, false).await?.start(env)?;
    let mut values = vec![];
    loop {
        let batch = tokio::select! {
            biased;
            batch = batches.next() => batch?,
            () = until_cancelled(env.cancel.account()) => return Err(sql_types::memory::cancelled()),
        };
        let Some(batch) = batch else { return Ok(values) };
        env.cancel.check()?;
        let reader = ColumnReader::new(batch.column(0), ty)?;
        for row in 0..batch.num_rows() {
            values.push(reader.get(row)?);
            if max_rows == Some(values.len() as u64) {
                return Ok(values);
            }
        }
    }
}
