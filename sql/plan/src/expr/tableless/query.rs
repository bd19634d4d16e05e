//! Compiles and runs the clauses of a tableless query.

use super::group::{AggregateCall, RowSet};
use super::scope::{Exprs, Level, passes, unsupported};
use super::source::{Relation, Source, drain};
use super::{Row, Scope, Sink};
use crate::expr::compile::compile_in;
use crate::expr::set_function::set_function_with;
use crate::expr::{CallOrder, Compiled, EvalContext, compare_keys};
use sql_catalog::ir::expand::expand_ranges;
use sql_catalog::ir::{ColumnRef, CteBody, Distinct, Expr, ExprKind, FromIndex, Query, rewrite};
use sql_types::types::Datum;
use sql_types::types::order::integer;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// The fields are in the order of evaluation.
#[derive(Debug)]
pub(in crate::expr) struct TablelessQuery {
    outer_width: usize,
    width: usize,
    from: Source,
    filter: Option<Compiled>,
    /// This runs the set-returning functions of GROUP BY.
    key_sets: Source,
    group_by: Option<Exprs>,
    /// Each call comes with the slot of its result.
    aggregates: Vec<(usize, AggregateCall)>,
    having: Option<Compiled>,
    /// This runs the other set-returning functions.
    output_sets: Source,
    sort_keys: Exprs,
    order: Vec<CallOrder>,
    distinct: Option<Exprs>,
    offset: Option<Compiled>,
    limit: Option<Compiled>,
    targets: Exprs,
}

impl TablelessQuery {
    pub(in crate::expr) fn new(query: &Query, outer: &Scope) -> Result<TablelessQuery> {
        TablelessQuery::compile(query.clone(), None, outer)
    }

    fn compile(mut query: Query, work_table: Option<usize>, outer: &Scope) -> Result<TablelessQuery> {
        if query.grouping_sets.is_some() || query.with_ties {
            return Err(unsupported("GROUPING SETS or WITH TIES"));
        }
        expand_ranges(&mut query)?;
        let mut scope = enter(&query, outer)?;
        let from = Source::of_query(&query, work_table, &scope)?;
        let key_sets = take_sets(&mut query, Clause::GroupBy, &mut scope)?;
        let aggregates = take_aggregates(&mut query, &mut scope)?;
        let output_sets = take_sets(&mut query, Clause::Output, &mut scope)?;
        let outputs = || query.targets.iter().filter(|target| !target.junk).map(|target| &target.expr);
        let (sort_keys, order) = scope.sort_keys(&query.order_by)?;
        Ok(TablelessQuery {
            outer_width: outer.width,
            width: scope.width,
            from,
            filter: scope.optional(query.filter.as_ref())?,
            key_sets,
            group_by: query.is_grouped().then(|| scope.exprs(&query.group_by)).transpose()?,
            aggregates,
            having: scope.optional(query.having.as_ref())?,
            output_sets,
            sort_keys,
            order,
            distinct: match &query.distinct {
                Distinct::No => None,
                Distinct::All => Some(scope.exprs(outputs())?),
                Distinct::On(keys) => Some(scope.exprs(keys)?),
            },
            offset: scope.optional(query.offset.as_ref())?,
            limit: scope.optional(query.limit.as_ref())?,
            targets: scope.exprs(outputs())?,
        })
    }

    pub(super) fn types(&self) -> &[Oid] {
        &self.targets.types
    }

    /// Returns the first `max` rows.
    pub(in crate::expr) fn rows(
        &self,
        cx: &EvalContext<'_>,
        outer: &[Datum],
        max: usize,
    ) -> Result<Vec<Row>> {
        let mut rows = vec![];
        self.run(cx, outer, &mut |row| {
            rows.push(std::mem::take(row));
            Ok(rows.len() < max)
        })?;
        Ok(rows)
    }

    /// Passes the output columns of each row to the sink.
    pub(super) fn run(&self, cx: &EvalContext<'_>, outer: &[Datum], sink: Sink<'_>) -> Result<bool> {
        let mut row = outer[..self.outer_width].to_vec();
        row.resize(self.width, Datum::Null);
        let count = |clause: &Option<Compiled>, name: &str, code: SqlState| -> Result<Option<u64>> {
            let value = clause.as_ref().map(|count| count.eval(cx, &row)).transpose()?;
            let count = value.as_ref().and_then(integer).map(u64::try_from).transpose();
            count.map_err(|_| SqlError::new(code, format!("{name} must not be negative")))
        };
        let offset =
            count(&self.offset, "OFFSET", SqlState::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE)?.unwrap_or(0);
        let limit =
            count(&self.limit, "LIMIT", SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE)?.unwrap_or(u64::MAX);
        if limit == 0 {
            return Ok(true);
        }
        let (mut seen, mut position, mut wants_more) = (RowSet::default(), 0_u64, true);
        self.sorted(cx, &mut row, &mut |row| {
            if let Some(keys) = &self.distinct
                && !seen.insert(cx, &keys.types, &keys.eval(cx, row)?)?
            {
                return Ok(true);
            }
            position += 1;
            wants_more = position <= offset || sink(&mut self.targets.eval(cx, row)?)?;
            Ok(wants_more && position < offset.saturating_add(limit))
        })?;
        Ok(wants_more)
    }

    fn sorted(&self, cx: &EvalContext<'_>, row: &mut Row, sink: Sink<'_>) -> Result<bool> {
        if self.order.is_empty() {
            return self.projected(cx, row, sink);
        }
        let mut rows = vec![];
        self.projected(cx, row, &mut |row| {
            rows.push((self.sort_keys.eval(cx, row)?, row.clone()));
            Ok(true)
        })?;
        rows.sort_by(|(a, _), (b, _)| compare_keys(&self.order, a, b));
        drain(rows.into_iter().map(|(_, row)| Ok(row)), sink)
    }

    fn projected(&self, cx: &EvalContext<'_>, row: &mut Row, sink: Sink<'_>) -> Result<bool> {
        self.grouped(cx, row, &mut |row| {
            Ok(!passes(self.having.as_ref(), cx, row)? || self.output_sets.run(cx, row, sink)?)
        })
    }

    /// The first row of a group stands for it, with the results of the aggregates.
    fn grouped(&self, cx: &EvalContext<'_>, row: &mut Row, sink: Sink<'_>) -> Result<bool> {
        let Some(keys) = &self.group_by else { return self.filtered(cx, row, sink) };
        let mut numbers = RowSet::default();
        let mut groups: Vec<Vec<Row>> = vec![vec![]; usize::from(keys.types.is_empty())];
        self.filtered(cx, row, &mut |row| {
            let number = numbers.number(cx, &keys.types, &keys.eval(cx, row)?)?;
            groups.resize_with(groups.len().max(number + 1), Vec::new);
            groups[number].push(row.clone());
            Ok(true)
        })?;
        let results = groups.into_iter().map(|group| {
            let mut first = group.first().unwrap_or(&*row).clone();
            for (slot, call) in &self.aggregates {
                first[*slot] = call.eval(cx, &group)?;
            }
            Ok(first)
        });
        drain(results, sink)
    }

    fn filtered(&self, cx: &EvalContext<'_>, row: &mut Row, sink: Sink<'_>) -> Result<bool> {
        self.from.run(cx, row, &mut |row| {
            Ok(!passes(self.filter.as_ref(), cx, row)? || self.key_sets.run(cx, row, sink)?)
        })
    }
}

/// Returns the scope inside a query, with its WITH queries compiled.
fn enter(query: &Query, outer: &Scope) -> Result<Scope> {
    let mut scope = outer.clone();
    let ranges = match &query.set_op {
        Some(operation) => vec![scope.allocate(operation.types.len())],
        None => query.ranges.iter().map(|range| scope.allocate(range.columns.len())).collect(),
    };
    let work_tables = scope.allocate(query.ctes.len());
    scope.levels.push(Level { ranges, work_tables, ctes: vec![] });
    for (slot, cte) in (work_tables..).zip(&query.ctes) {
        let CteBody::Query(body) = &cte.body else { return Err(unsupported("changing a table")) };
        let compiled = TablelessQuery::compile(Query::clone(body), cte.recursive.then_some(slot), &scope)?;
        scope.levels[outer.levels.len()].ctes.push(Arc::new(compiled));
    }
    Ok(scope)
}

/// Adds a range of one slot for the result of a call, and returns its column.
fn result_column(call: &Expr, scope: &mut Scope) -> Expr {
    let (slot, innermost) = (scope.allocate(1), scope.levels.len() - 1);
    let ranges = &mut scope.levels[innermost].ranges;
    let range = FromIndex(ranges.len() as u32);
    ranges.push(slot);
    Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column: 1 }), call.ty)
}

/// Replaces the query's aggregates with columns.
fn take_aggregates(query: &mut Query, scope: &mut Scope) -> Result<Vec<(usize, AggregateCall)>> {
    let mut calls = vec![];
    query.for_each_output(&mut |output| {
        rewrite::replace(output, &mut |e| {
            let ExprKind::Aggregate(call) = &e.kind else { return Ok(None) };
            calls.push((scope.width, AggregateCall::new(call, e.ty.oid, scope)?));
            Ok(Some(result_column(e, scope)))
        })
    })?;
    Ok(calls)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Clause {
    GroupBy,
    Output,
}

/// Replaces the set-returning functions of a clause with columns. Those at one depth of nesting run side by side.
fn take_sets(query: &mut Query, clause: Clause, scope: &mut Scope) -> Result<Source> {
    let mut source = Source::OneRow;
    loop {
        let (first, mut calls, mut columns) = (scope.width, vec![], Vec::<(String, Expr)>::new());
        let mut take = |expr: &mut Expr, within: Clause| {
            rewrite::replace(expr, &mut |e| {
                if !matches!(&e.kind, ExprKind::SetCall { args, .. } if !args.iter().any(Expr::returns_set)) {
                    return Ok(None);
                }
                let print = rewrite::fingerprint(e)?;
                if within == clause && columns.iter().all(|(known, _)| *known != print) {
                    calls.push(set_function_with(e, &|arg| compile_in(arg, scope))?);
                    columns.push((print.clone(), result_column(e, scope)));
                }
                Ok(columns.iter().find(|(known, _)| *known == print).map(|(_, column)| column.clone()))
            })
        };
        query.group_by.iter_mut().try_for_each(|key| take(key, Clause::GroupBy))?;
        query.for_each_output(&mut |output| take(output, Clause::Output))?;
        if calls.is_empty() {
            return Ok(source);
        }
        source =
            source.cross(Source::Scan(first..scope.width, Relation::Functions { calls, ordinality: false }));
    }
}
