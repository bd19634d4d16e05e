//! Subqueries that run before their query. Where a key or an index column is compared with a subquery
//! that reads nothing of the query around it, its answer becomes a constant, and the table is read by
//! that key instead of from end to end.

use super::column::ColumnReader;
use super::engine::{Engine, Threads};
use super::env::QueryEnv;
use super::lower::Lowerer;
use crate::catalog::Descriptor;
use crate::ir::{
    Cte, CteBody, Expr, ExprKind, FromItem, Query, RangeKind, RowCompareOp, Subquery, SubqueryKind, rewrite,
};
use crate::plan::conjuncts_of;
use crate::registry::Registry;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// Runs such subqueries of a query and puts their answers in their places.
pub(super) async fn answer_first(query: &mut Query, env: &Arc<QueryEnv>, engine: &Engine) -> Result<()> {
    let mut around = vec![];
    let mut query = query;
    loop {
        let places = places(query, &around);
        if !places.is_empty() {
            let mut conjuncts: Vec<Expr> = query.filter.iter().flat_map(conjuncts_of).cloned().collect();
            for place in places {
                let answered = answer(&conjuncts[place], query, &around, env, engine).await?;
                conjuncts[place] = answered;
            }
            query.filter = Some(Expr::new(ExprKind::And(conjuncts), TypeRef::of(Oid::BOOL)));
        }
        // A query that only stands inside of WITH clauses is looked into.
        let own = query.ctes.clone();
        let [FromItem::Range(range)] = query.from[..] else { return Ok(()) };
        let RangeKind::Subquery { query: inner, .. } = &mut query.ranges[range.0 as usize].kind else {
            return Ok(());
        };
        around.push(own);
        query = inner;
    }
}

/// Positions of the conjuncts whose subquery can run first and is worth it.
fn places(query: &Query, around: &[Vec<Cte>]) -> Vec<usize> {
    let never = |e: &Expr| matches!(e.kind, ExprKind::Const(Datum::Bool(false) | Datum::Null));
    if query.filter.iter().flat_map(conjuncts_of).any(never) {
        return vec![];
    }
    let conjuncts = query.filter.iter().flat_map(conjuncts_of).enumerate();
    conjuncts.filter(|(_, conjunct)| fits(conjunct, query, around).is_some()).map(|(at, _)| at).collect()
}

/// The column, the subquery and whether it is a list, if a conjunct of the query's filter compares a key with a
/// subquery that can run first.
pub(crate) fn key_subquery<'e>(query: &Query, conjunct: &'e Expr) -> Option<(&'e Expr, &'e Subquery, bool)> {
    fits(conjunct, query, &[])
}

fn fits<'e>(
    conjunct: &'e Expr,
    query: &Query,
    around: &[Vec<Cte>],
) -> Option<(&'e Expr, &'e Subquery, bool)> {
    comparison(conjunct).filter(|(column, subquery, list)| {
        is_key(query, column, *list) && stands_alone(subquery, query, around)
    })
}

/// `column = (SELECT …)` and `column IN (SELECT …)`; the last is true for IN.
fn comparison(conjunct: &Expr) -> Option<(&Expr, &Subquery, bool)> {
    match &conjunct.kind {
        ExprKind::Call { operator, args, .. } => {
            let [column, value] = &args[..] else { return None };
            let is_equality = Registry::get().operator(*operator).is_some_and(|o| o.name == "=");
            match &value.kind {
                ExprKind::Subquery(subquery) if is_equality => match subquery.kind {
                    SubqueryKind::Scalar => Some((column, subquery, false)),
                    _ => None,
                },
                _ => None,
            }
        }
        ExprKind::Subquery(subquery) => match &subquery.kind {
            SubqueryKind::Quantified { all: false, negated: false, left, op: RowCompareOp::Eq, .. } => {
                let [column] = &left[..] else { return None };
                Some((column, subquery, true))
            }
            _ => None,
        },
        _ => None,
    }
}

/// Whether rows of a table are found by this column: the whole key for a list of values, the beginning
/// of the key or of an index for one.
fn is_key(query: &Query, column: &Expr, list: bool) -> bool {
    let ExprKind::Column(c) = &column.kind else { return false };
    if c.levels_up != 0 {
        return false;
    }
    let Some(RangeKind::Table(table)) = query.ranges.get(c.range.0 as usize).map(|r| &r.kind) else {
        return false;
    };
    let Descriptor::Table(table) = &**table else { return false };
    match list {
        true => table.key_columns == [c.column],
        false => table.key_columns.first() == Some(&c.column),
    }
}

/// Whether a subquery reads nothing that changes from row to row, and no WITH query that others read.
fn stands_alone(subquery: &Subquery, query: &Query, around: &[Vec<Cte>]) -> bool {
    let mut alone = true;
    let mut copy = subquery.query.clone();
    let walked = rewrite::query(&mut copy, 0, &mut |e, depth| {
        alone &= !matches!(&e.kind, ExprKind::Column(c) if c.levels_up > depth);
        Ok(())
    });
    subquery.query.for_each_query(0, &mut |inner, depth| {
        for entry in &inner.ranges {
            if let RangeKind::Cte { levels_up, index } = entry.kind
                && levels_up > depth
            {
                // Seen from the query that has the filter: 0 is that query's own WITH.
                let out = usize::from(levels_up - depth - 1);
                alone &= if out == 0 { readers(query, index) == 1 } else { out <= around.len() };
            }
            alone &= !matches!(entry.kind, RangeKind::WorkTable { .. });
        }
    });
    alone && walked.is_ok() && around.iter().flatten().all(|cte| is_given(&cte.body))
}

/// WITH queries of a statement with modifications: their rows are there already.
fn is_given(body: &CteBody) -> bool {
    match body {
        CteBody::Query(query) => matches!(query.ranges.first().map(|r| &r.kind), Some(RangeKind::Given(_))),
        CteBody::Modify(_) => false,
    }
}

fn readers(query: &Query, wanted: u32) -> usize {
    let mut count = 0;
    query.for_each_query(0, &mut |inner, depth| {
        count += inner
            .ranges
            .iter()
            .filter(|entry| {
                matches!(entry.kind, RangeKind::Cte { levels_up, index } if levels_up == depth && index == wanted)
            })
            .count();
    });
    count
}

/// The conjunct with its subquery's answer.
async fn answer(
    conjunct: &Expr,
    query: &Query,
    around: &[Vec<Cte>],
    env: &Arc<QueryEnv>,
    engine: &Engine,
) -> Result<Expr> {
    let (column, subquery, list) =
        comparison(conjunct).ok_or_else(|| SqlError::internal("a comparison that is none any more"))?;
    let mut alone = subquery.query.clone().under(query.ctes.clone());
    for ctes in around.iter().rev() {
        alone = alone.under(ctes.clone());
    }
    let ty = subquery.query.targets.iter().find(|t| !t.junk).map(|t| t.expr.ty);
    let ty = ty.ok_or_else(|| SqlError::internal("a subquery without a column"))?;
    let most = if list { usize::MAX } else { 2 };
    let values = first_column(&alone, most, env, engine).await?;
    if let (true, SubqueryKind::Quantified { functions, .. }) = (list, &subquery.kind) {
        let array = Datum::array(ty.oid, values);
        return in_list(column, ty, functions, |ty| Expr::constant(array, TypeRef::of(ty)));
    }
    if values.len() > 1 {
        let message = "more than one row returned by a subquery used as an expression";
        return Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message));
    }
    let value = Expr::constant(values.into_iter().next().unwrap_or(Datum::Null), ty);
    let mut answered = conjunct.clone();
    if let ExprKind::Call { args, .. } = &mut answered.kind {
        args[1] = value;
    }
    Ok(answered)
}

/// `column = ANY (array)`, given values of type `ty`; `values` makes the array of the type that it is told.
pub(crate) fn in_list(
    column: &Expr,
    ty: TypeRef,
    functions: &[Oid],
    values: impl FnOnce(Oid) -> Expr,
) -> Result<Expr> {
    let missing = || SqlError::internal("an IN without its operator or array type");
    let [function] = functions else { return Err(missing()) };
    let equals = Registry::get().equality(*function).ok_or_else(missing)?;
    let array = Registry::get().array_of(ty.oid).ok_or_else(missing)?;
    let kind = ExprKind::ArrayOp {
        function: equals.function,
        operator: equals.oid,
        all: false,
        left: Box::new(column.clone()),
        array: Box::new(values(array)),
    };
    Ok(Expr::new(kind, TypeRef::of(Oid::BOOL)))
}

async fn first_column(
    query: &Query,
    most: usize,
    env: &Arc<QueryEnv>,
    engine: &Engine,
) -> Result<Vec<Datum>> {
    let mut lowerer = Lowerer::new(env.clone());
    let lowered = lowerer.query(query)?;
    let ty = lowered.columns.first().map_or(Oid::UNKNOWN, |c| c.ty.oid);
    let planned = engine.plan(&lowered.plan, Threads::for_effort(&lowerer.effort())).await?;
    let mut batches = engine.start(&planned)?;
    let mut values = vec![];
    while let Some(batch) = batches.next().await? {
        env.cancel.check()?;
        let reader = ColumnReader::new(batch.column(0), ty)?;
        for row in 0..batch.num_rows() {
            values.push(reader.get(row)?);
            if values.len() == most {
                return Ok(values);
            }
        }
    }
    Ok(values)
}
