//! Queries over a few rows, whatever they are made of: joins by key and index, system catalogs, functions, groups, sorted rows,
//! and queries inside queries.
//!
//! The items of FROM are read one inside the other (a nested loop). The columns of a row that was read are constants for what
//! comes after it: they follow the statement's parameters, item after item. So each table is read by the key or index that its
//! predicates name, as the row executor reads it, and a subquery finds the row around it among its parameters. `order` finds
//! the order of the items, `source` how each is read, `subplans` plans subqueries, `number` window functions, `sets` functions
//! that return sets, `extremes` `min` and `max`, `union` UNION ALL, `lift` subqueries in FROM.
//!
//! It is not known in advance how many rows that will be. When they are too many, the statement restarts on the batch executor
//! (`exec::row::nested`).

mod extremes;
mod lift;
mod number;
mod order;
mod sets;
mod source;
mod subplans;
mod union;

pub use number::{Number, Numbering};
pub(super) use order::{all_of, parameter};
pub use source::NestedSource;
pub use source::NestedTable;
pub use subplans::{NestedSubPlan, Question};

use super::access::TableRead;
use super::order::{CallOrder, is_sortable};
use crate::catalog::CatalogSnapshot;
use crate::expr::{Compiled, compile};
use crate::ir::{Distinct, Expr, ExprKind, FromKind, Query, Rewrite, SortKey, TableFunction, rewrite};
use crate::plan::BatchPlan;
use crate::{Oid, Result, functions};
use subplans::SubPlanBuilder;

#[derive(Debug)]
pub struct NestedPlan {
    pub query: NestedQuery,
    /// For more rows than fit here.
    pub otherwise: BatchPlan,
}

/// Expressions see no row: all that they need are parameters. A row grows from left to right: what is given, the columns of
/// each item of FROM, the results of `subplans` and `inner`, the aggregates, the numbers.
#[derive(Debug)]
pub struct NestedQuery {
    /// Parameters that the statement uses; in a subquery the whole row around it.
    pub given: usize,
    /// In the order in which they are read.
    pub tables: Vec<NestedTable>,
    /// Predicates that cannot be evaluated on any single item.
    pub filter: Option<Compiled>,
    /// Subqueries that `late` reads, for rows that pass `filter`.
    pub subplans: Vec<NestedSubPlan>,
    pub late: Option<Compiled>,
    /// Subqueries that everything below reads, for rows that pass `late`.
    pub inner: Vec<NestedSubPlan>,
    pub groups: Option<GroupPlan>,
    pub numbers: Vec<Numbering>,
    /// Empty: rows come in the requested order.
    pub order: Vec<(Compiled, CallOrder)>,
    /// The order is that of the partition tree that gives the rows: its first rows in that order give the first ones of all.
    pub is_led: bool,
    /// Of equal rows one is left.
    pub distinct: bool,
    /// DISTINCT ON: of rows that have the same values here the first is left.
    pub distinct_on: Vec<(Compiled, Oid)>,
    pub targets: Vec<(Compiled, Oid)>,
    pub limit: Option<Compiled>,
    pub offset: Option<Compiled>,
}

impl NestedQuery {
    /// Whether rows go out as they are found, so that a limit ends the search.
    pub fn is_plain(&self) -> bool {
        self.order.is_empty()
            && self.groups.is_none()
            && self.numbers.is_empty()
            && !self.distinct
            && self.distinct_on.is_empty()
    }

    /// Whether `found` holds for every read of a stored table, and everything that is read is stored.
    pub fn finds_its_rows(&self, found: &dyn Fn(&TableRead) -> bool) -> bool {
        self.tables.iter().all(|table| table.source.model().is_some_and(found))
            && self.subplans.iter().chain(&self.inner).all(|subplan| subplan.query.finds_its_rows(found))
    }

    /// Calls `visit` for this query and all queries in it.
    pub fn for_each_query<'q>(&'q self, visit: &mut dyn FnMut(&'q NestedQuery)) {
        visit(self);
        for table in &self.tables {
            if let NestedSource::Queries { queries, .. } = &table.source {
                queries.iter().for_each(|query| query.for_each_query(visit));
            }
        }
        self.subplans.iter().chain(&self.inner).for_each(|subplan| subplan.query.for_each_query(visit));
    }
}

/// GROUP BY and aggregates. Other expressions are those of a group's first row.
#[derive(Debug)]
pub struct GroupPlan {
    /// Empty: all rows are one group, also when there are none.
    pub keys: Vec<(Compiled, Oid)>,
    pub calls: Vec<GroupCall>,
    pub having: Option<Compiled>,
}

/// One aggregate call.
#[derive(Debug)]
pub struct GroupCall {
    pub function: Oid,
    pub args: Vec<Compiled>,
    pub types: Vec<Oid>,
    pub returns: Oid,
    pub distinct: bool,
    pub filter: Option<Compiled>,
    /// ORDER BY inside the call.
    pub order: Vec<(Compiled, CallOrder)>,
}

/// Plans a query; `None`: its shape needs the batch executor.
pub(super) fn plan_nested(query: &Query, catalog: &CatalogSnapshot) -> Result<Option<NestedPlan>> {
    let planned = plan(query, catalog, highest_param(query)?)?;
    Ok(planned.map(|planned| NestedPlan { query: planned, otherwise: BatchPlan::new(query.clone()) }))
}

/// Rows of DISTINCT ON come sorted by its keys, also by those that ORDER BY does not name.
fn sort_by_distinct_keys(query: &mut Query) {
    if let Distinct::On(keys) = &query.distinct
        && query.order_by.len() < keys.len()
    {
        let ascending = |key: &Expr| SortKey { expr: key.clone(), descending: false, nulls_first: false };
        query.order_by.extend(keys.iter().map(ascending));
    }
}

/// Plans a query whose rows begin with `given` values.
fn plan(query: &Query, catalog: &CatalogSnapshot, given: usize) -> Result<Option<NestedQuery>> {
    let mut query = union::wrapped(query);
    sets::move_to_from(&mut query)?;
    extremes::look_at_ends(&mut query, catalog)?;
    if !fits(&query, catalog) {
        return Ok(None);
    }
    sort_by_distinct_keys(&mut query);
    let Some(ordered) = order::order(query, catalog, given)? else { return Ok(None) };
    let order::Ordered { known, tables, mut rest, sorted } = ordered;
    let mut subplan_builder = SubPlanBuilder::new(catalog, known);
    let (filter, mut late) = rest.filter.take().map_or((None, None), subplans::split);
    let Some(subplans) = subplan_builder.take(late.as_mut())? else { return Ok(None) };
    let outputs = rest.targets.iter_mut().map(|target| &mut target.expr);
    let keys = rest.order_by.iter_mut().map(|key| &mut key.expr);
    let Some(inner) =
        subplan_builder.take(outputs.chain(keys).chain(&mut rest.group_by).chain(&mut rest.having))?
    else {
        return Ok(None);
    };
    let groups = if rest.aggregated || !rest.group_by.is_empty() {
        let calls = take_calls(&mut rest, subplan_builder.known())?;
        let keys = rest.group_by.iter().map(|key| Ok((constant(key)?, key.ty.oid)));
        let keys = keys.collect::<Result<_>>()?;
        Some(GroupPlan { keys, calls, having: rest.having.as_ref().map(constant).transpose()? })
    } else {
        None
    };
    let numbered = subplan_builder.known() + groups.as_ref().map_or(0, |groups| groups.calls.len());
    let numbers = number::take_numbers(&mut rest, numbered)?;
    let distinct = matches!(rest.distinct, Distinct::All);
    let distinct_on = match &rest.distinct {
        Distinct::On(keys) => {
            keys.iter().map(|key| Ok((constant(key)?, key.ty.oid))).collect::<Result<_>>()?
        }
        Distinct::No | Distinct::All => vec![],
    };
    let sorted = sorted && groups.is_none() && numbers.is_empty();
    // The rows of several child tables are sorted together.
    let leads = |table: &NestedTable| matches!(&table.source, NestedSource::PartitionTree(own) if !own.order_by.is_empty());
    let has_leader = tables.iter().any(leads);
    let order = if sorted && !has_leader { vec![] } else { sort_keys(&rest.order_by)? };
    let is_led = sorted && has_leader && !distinct && distinct_on.is_empty();
    let visible = rest.targets.iter().filter(|target| !target.junk);
    Ok(Some(NestedQuery {
        given,
        tables,
        filter: filter.as_ref().map(constant).transpose()?,
        subplans,
        late: late.as_ref().map(constant).transpose()?,
        inner,
        groups,
        numbers,
        order,
        is_led,
        distinct,
        distinct_on,
        targets: visible.map(|t| Ok((constant(&t.expr)?, t.expr.ty.oid))).collect::<Result<_>>()?,
        limit: rest.limit.as_ref().map(constant).transpose()?,
        offset: rest.offset.as_ref().map(constant).transpose()?,
    }))
}

fn constant(expr: &Expr) -> Result<Compiled> {
    compile(expr, &|_| None)
}

fn sort_keys(keys: &[SortKey]) -> Result<Vec<(Compiled, CallOrder)>> {
    let key = |key: &SortKey| {
        let SortKey { descending, nulls_first, .. } = *key;
        Ok((constant(&key.expr)?, CallOrder { ty: key.expr.ty.oid, descending, nulls_first }))
    };
    keys.iter().map(key).collect()
}

/// Whether all that the query computes can be computed here. Subqueries are looked at when they are planned.
fn fits(query: &Query, catalog: &CatalogSnapshot) -> bool {
    let groups = query.aggregated || !query.group_by.is_empty();
    let sortable = |expr: &Expr| is_sortable(expr.ty.oid, catalog);
    let mut plain = query.grouping_sets.is_none()
        && number::are_plain(query)
        && !query.with_ties
        && match &query.distinct {
            Distinct::No => true,
            Distinct::All => query.targets.iter().all(|target| sortable(&target.expr)),
            Distinct::On(keys) => {
                keys.iter().all(|key| sortable(key) && !has_subquery(key) && !is_numbered(key))
            }
        }
        && query.set_op.is_none()
        && query.ctes.is_empty()
        && query.locking.is_empty()
        && query.samples.is_empty()
        && (groups || query.having.is_none())
        && query.order_by.iter().all(|key| sortable(&key.expr))
        && [&query.limit, &query.offset].into_iter().flatten().all(|count| !has_subquery(count));
    let mut visit = |expr: &Expr| {
        plain &= is_computable(expr, groups) && expr.own_properties(None).allows(Rewrite::Repeat)
    };
    let mut sources = vec![];
    for entry in &query.ranges {
        match &entry.kind {
            FromKind::Functions { calls, .. } => sources.extend(calls.iter().flat_map(operands)),
            FromKind::Values(rows) => sources.extend(rows.iter().flatten().cloned()),
            _ => {}
        }
    }
    sources.iter().for_each(&mut visit);
    let functions = |kind: &FromKind| matches!(kind, FromKind::Functions { .. });
    let mut others = query.clone();
    others.ranges.retain(|entry| !functions(&entry.kind));
    others.for_each_expr(&mut |expr| visit(expr));
    plain
}

fn is_numbered(expr: &Expr) -> bool {
    rewrite::any(expr, &|e| matches!(e.kind, ExprKind::Window(_)))
}

/// What a function in FROM gets; the function itself where it gives no set.
fn operands(function: &TableFunction) -> Vec<Expr> {
    match &function.call.kind {
        ExprKind::SetCall { function, args } if !function.runs_statements() => args.clone(),
        _ => vec![function.call.clone()],
    }
}

fn has_subquery(expr: &Expr) -> bool {
    rewrite::any(expr, &|e| matches!(e.kind, ExprKind::Subquery(_)))
}

/// As `is_scalar`, with subqueries, numbers of rows, and in a query with groups aggregates.
fn is_computable(expr: &Expr, groups: bool) -> bool {
    let mut computable = true;
    expr.walk(&mut |e| {
        computable &= match &e.kind {
            ExprKind::Aggregate(call) => {
                groups && call.direct.is_empty() && functions::aggregate(call.function).is_some()
            }
            ExprKind::Window(call) => number::number_of(call).is_some(),
            ExprKind::SetCall { .. } | ExprKind::Grouping(_) => false,
            ExprKind::Call { function, .. } => !function.runs_statements(),
            _ => true,
        };
    });
    computable
}

/// The highest number of a parameter, those of subqueries among them.
fn highest_param(query: &Query) -> Result<usize> {
    let mut highest = 0;
    rewrite::query(&mut query.clone(), 0, &mut |e, _| {
        if let ExprKind::Param(number) = e.kind {
            highest = highest.max(usize::from(number));
        }
        Ok(())
    })?;
    Ok(highest)
}

/// Takes the aggregates out of what is above the groups: their results are parameters behind `known`.
fn take_calls(query: &mut Query, known: usize) -> Result<Vec<GroupCall>> {
    let mut calls = vec![];
    rewrite::query(query, 0, &mut |expr, _| {
        let ExprKind::Aggregate(call) = &expr.kind else { return Ok(()) };
        calls.push(GroupCall {
            function: call.function,
            args: call.args.iter().map(constant).collect::<Result<_>>()?,
            types: call.args.iter().map(|arg| arg.ty.oid).collect(),
            returns: expr.ty.oid,
            distinct: call.distinct,
            filter: call.filter.as_ref().map(constant).transpose()?,
            order: sort_keys(&call.order_by)?,
        });
        expr.kind = order::parameter(known + calls.len() - 1)?;
        Ok(())
    })?;
    Ok(calls)
}
