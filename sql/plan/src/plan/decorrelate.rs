//! Decorrelation: a subquery of an expression becomes the inner side of a join, in both executors.
//!
//! A subquery may read the query around it only in conjuncts of its own WHERE and inner joins. Those become the conditions of the
//! join, and the subquery gets the columns that they read as further outputs. Any other subquery runs for each outer row.
//!
//! `duplicates`: what the batch executor does about many inner rows with one key.

mod duplicates;

use super::order::is_sortable;
use super::predicate::{has_subquery, needs_guards};
use super::pull_up::count;
use super::table_read::has_volatile;
use crate::bind::conjuncts_of;
use crate::catalog::{CatalogSnapshot, Descriptor};
use crate::ir::{
    ColumnRef, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite,
    RowCompareOp, Subquery, SubqueryKind, Target, rewrite,
};
use crate::plan::nested::all_of;
use crate::registry::Registry;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result};

/// In a condition, the range whose columns are the outputs of the subquery.
pub const OUTPUTS: FromIndex = FromIndex(u32::MAX);

/// A subquery that no longer reads the query around it.
#[derive(Clone)]
pub struct Decorrelated {
    pub query: Query,
    /// They are written as inside the subquery: the outer columns are one level up.
    pub conditions: Vec<Expr>,
}

/// A conjunct of WHERE as a join that keeps the outer rows with a match, or those without one.
pub struct SemiJoin {
    pub inner: Decorrelated,
    pub is_anti: bool,
    /// It is an EXISTS with a LIMIT, and rows behind the first match may raise an error.
    pub needs_limit: bool,
}

impl SemiJoin {
    /// Converts `[NOT] EXISTS` and `[NOT] IN`. `is_not_null` tells the outer values that cannot be null.
    pub fn of(
        conjunct: &Expr,
        catalog: &CatalogSnapshot,
        is_not_null: &dyn Fn(&Expr) -> bool,
    ) -> Result<Option<SemiJoin>> {
        let (test, is_negated) = match &conjunct.kind {
            ExprKind::Not(arg) => (&**arg, true),
            _ => (conjunct, false),
        };
        let ExprKind::Subquery(subquery) = &test.kind else { return Ok(None) };
        let (inner, is_anti) = match &subquery.kind {
            SubqueryKind::Exists => (Decorrelated::of_exists(&subquery.query, catalog), is_negated),
            SubqueryKind::Quantified { left, negated, .. } => {
                let is_anti = is_negated != *negated;
                // A null on either side makes NOT IN unknown, which no anti-join can tell.
                if is_anti && !(left.iter().all(is_not_null) && outputs_never_null(&subquery.query)) {
                    return Ok(None);
                }
                (Decorrelated::of_in(subquery, catalog)?, is_anti)
            }
            SubqueryKind::Scalar | SubqueryKind::Array => return Ok(None),
        };
        let has_limit = matches!(subquery.kind, SubqueryKind::Exists) && subquery.query.limit.is_some();
        Ok(inner.map(|inner| SemiJoin { needs_limit: has_limit && may_fail(&inner.query), inner, is_anti }))
    }
}

impl Decorrelated {
    /// `None` also if the subquery is not correlated.
    pub fn of_exists(query: &Query, catalog: &CatalogSnapshot) -> Option<Decorrelated> {
        let has_first_row =
            query.limit.as_ref().is_none_or(|limit| count(limit).is_some_and(|rows| rows > 0));
        // PostgreSQL runs it for each row if an ON is correlated, so that condition keeps errors away.
        let is_guarded = query.from.iter().any(has_correlated_on) && may_fail(query);
        if !has_first_row || !only_filters(query) || is_guarded {
            return None;
        }
        let mut inner = Decorrelated::of_filter(query, catalog).filter(|it| !it.conditions.is_empty())?;
        (inner.query.limit, inner.query.with_ties) = (None, false);
        (inner.query.targets, inner.query.distinct) = (vec![], Distinct::No);
        Some(inner)
    }

    /// Of `left IN (query)`, whether or not it is negated. The last conditions compare `left` with the outputs.
    pub fn of_in(subquery: &Subquery, catalog: &CatalogSnapshot) -> Result<Option<Decorrelated>> {
        let Subquery { kind, query, .. } = subquery;
        let SubqueryKind::Quantified { all: false, left, op: RowCompareOp::Eq, functions, .. } = kind else {
            return Ok(None);
        };
        let inner = match query.is_correlated() {
            _ if left.iter().any(|e| has_subquery(e) || has_volatile(e)) => None,
            false => Some(Decorrelated { query: query.clone(), conditions: vec![] }),
            true if query.limit.is_none() && only_filters(query) => Decorrelated::of_filter(query, catalog),
            true => None,
        };
        let Some(mut inner) = inner else { return Ok(None) };
        for ((output, number), (left, function)) in outputs(query).zip(1..).zip(left.iter().zip(functions)) {
            let Some(operator) = Registry::get().equality(*function) else { return Ok(None) };
            let mut outer = left.clone();
            rewrite::sink(&mut outer, 1)?;
            let args = vec![outer, Expr::column(OUTPUTS, number, output.ty)];
            let comparison = ExprKind::Call { function: *function, operator: operator.oid, args };
            inner.conditions.push(Expr::new(comparison, TypeRef::of(Oid::BOOL)));
        }
        Ok(Some(inner))
    }

    /// Of one aggregate over the rows that equalities select. The query computes it for each group of these, as its first output.
    /// It is the right side of a left join. Also returns the value for a row without a group, unless that is null.
    pub fn of_aggregate(query: &Query, catalog: &CatalogSnapshot) -> Option<(Decorrelated, Option<Expr>)> {
        let is_one_group = query.aggregated
            && query.group_by.is_empty()
            && query.grouping_sets.is_none()
            && query.having.is_none()
            && query.set_op.is_none()
            && query.windows.is_empty()
            && query.limit.is_none()
            && query.offset.is_none()
            && matches!(query.distinct, Distinct::No);
        let ([output], true) = (&query.targets[..], is_one_group) else { return None };
        let default = match is_null_without_rows(&output.expr) {
            true => None,
            // The join also computes the groups that no row asks for.
            false if may_fail(&Query { targets: vec![], ..query.clone() }) || may_overflow(query) => {
                return None;
            }
            false => Some(value_without_rows(&output.expr)?),
        };
        let mut inner = Decorrelated::of_filter(query, catalog)?;
        if inner.conditions.is_empty() || inner.conditions.iter().any(|e| split_equality(e).is_none()) {
            return None;
        }
        inner.output_operands();
        inner.query.group_by = outputs(&inner.query).skip(1).cloned().collect();
        inner.query.group_by.iter().all(|key| is_sortable(key.ty.oid, catalog)).then_some((inner, default))
    }

    /// Takes the conjuncts that read the outer query out of WHERE and the inner joins. `None`: it is read elsewhere too.
    fn of_filter(query: &Query, catalog: &CatalogSnapshot) -> Option<Decorrelated> {
        if !query.properties(Some(catalog)).allows(Rewrite::SemiJoin) {
            return None;
        }
        let (mut query, mut conditions) = (query.clone(), vec![]);
        take_correlated(&mut query.filter, &mut conditions);
        query.from.iter_mut().for_each(|item| take_from_inner_joins(item, &mut conditions));
        query.order_by.clear();
        query.targets.retain(|target| !target.junk);
        let is_out_of_reach =
            |e: &Expr| matches!(e.kind, ExprKind::Column(c) if c.levels_up > 1 || c.column == 0);
        let is_decorrelated =
            !conditions.iter().any(|e| rewrite::any(e, &is_out_of_reach)) && !query.is_correlated();
        is_decorrelated.then_some(Decorrelated { query, conditions })
    }

    /// Makes the subquery compute the inner operands of its conditions, as outputs.
    pub(super) fn output_operands(&mut self) {
        for condition in &mut self.conditions {
            if let ExprKind::Call { args, .. } = &mut condition.kind
                && let Some(at) = inner_operand(args)
                && !matches!(args[at].kind, ExprKind::Column(c) if c.range == OUTPUTS)
            {
                let output = Expr::column(OUTPUTS, self.query.targets.len() as i16 + 1, args[at].ty);
                self.query.targets.push(Target::of(std::mem::replace(&mut args[at], output)));
            }
        }
    }

    /// Returns the subquery as an item of the outer FROM, and the conditions as expressions of the outer query.
    pub fn into_item(self, range: FromIndex) -> Result<(Query, Vec<Expr>)> {
        let Decorrelated { mut query, mut conditions } = self;
        let (first, mut added) = (query.targets.len(), Vec::<ColumnRef>::new());
        let mut to_outer = |e: &mut Expr, _| {
            let ExprKind::Column(column) = e.kind else { return Ok(()) };
            let (range, number) = match column {
                ColumnRef { levels_up: 1, range, column } => (range, column),
                ColumnRef { range: OUTPUTS, column, .. } => (range, column),
                _ => {
                    let at = added.iter().position(|known| *known == column).unwrap_or(added.len());
                    if at == added.len() {
                        added.push(column);
                        query.targets.push(Target::of(e.clone()));
                    }
                    (range, (first + at) as i16 + 1)
                }
            };
            e.kind = ExprKind::Column(ColumnRef { levels_up: 0, range, column: number });
            Ok(())
        };
        conditions.iter_mut().try_for_each(|condition| rewrite::expr(condition, 0, &mut to_outer))?;
        // Duplicates change no match, and the added columns need not be comparable.
        if !added.is_empty() {
            query.distinct = Distinct::No;
        }
        Ok((query, conditions))
    }
}

fn outputs(query: &Query) -> impl Iterator<Item = &Expr> {
    query.targets.iter().filter(|target| !target.junk).map(|target| &target.expr)
}

/// Whether, its LIMIT aside, each row of FROM that passes WHERE gives a row of the result, or equals one.
fn only_filters(query: &Query) -> bool {
    query.set_op.is_none()
        && !query.is_grouped()
        && query.having.is_none()
        && query.windows.is_empty()
        && query.offset.is_none()
        && !matches!(query.distinct, Distinct::On(_))
        && !query.targets.iter().any(|target| target.expr.returns_set())
}

/// Whether an expression in the query can raise an error for some rows only.
fn may_fail(query: &Query) -> bool {
    let mut may_fail = false;
    query.for_each_query(0, &mut |query, _| query.for_each_expr(&mut |e| may_fail |= needs_guards(e)));
    may_fail
}

/// Whether an aggregate in the query can fail, as a sum of floats can.
fn may_overflow(query: &Query) -> bool {
    let overflows = |e: &Expr| {
        let ExprKind::Aggregate(call) = &e.kind else { return false };
        match Registry::get().proc(call.function).map(|row| row.name) {
            Some("count" | "min" | "max") => false,
            Some("sum" | "avg") => !matches!(e.ty.oid, Oid::INT8 | Oid::NUMERIC),
            _ => true,
        }
    };
    let mut found = false;
    query.for_each_query(0, &mut |query, _| {
        query.for_each_expr(&mut |e| found |= rewrite::any(e, &overflows))
    });
    found
}

fn reads_level(e: &Expr, level: u16) -> bool {
    rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(c) if c.levels_up == level))
}

fn has_correlated_on(item: &FromItem) -> bool {
    let FromItem::Join { left, right, on, .. } = item else { return false };
    on.iter().any(|on| reads_level(on, 1)) || has_correlated_on(left) || has_correlated_on(right)
}

fn take_correlated(filter: &mut Option<Expr>, conditions: &mut Vec<Expr>) {
    let is_condition = |e: &Expr| reads_level(e, 1) && !has_subquery(e) && !has_volatile(e);
    let (taken, rest): (Vec<Expr>, Vec<Expr>) =
        filter.iter().flat_map(conjuncts_of).cloned().partition(is_condition);
    if !taken.is_empty() {
        conditions.extend(taken);
        *filter = all_of(rest);
    }
}

/// The same for the inner joins that are below no optional side of an outer join.
fn take_from_inner_joins(item: &mut FromItem, conditions: &mut Vec<Expr>) {
    let FromItem::Join { kind, left, right, on, .. } = item else { return };
    if matches!(kind, JoinKind::Inner | JoinKind::Cross) {
        take_correlated(on, conditions);
    }
    if !matches!(kind, JoinKind::Right | JoinKind::Full) {
        take_from_inner_joins(left, conditions);
    }
    if !matches!(kind, JoinKind::Left | JoinKind::Full) {
        take_from_inner_joins(right, conditions);
    }
}

/// The position of the one of two operands that reads only the subquery, if the other does not read it.
fn inner_operand(args: &[Expr]) -> Option<usize> {
    let [_, _] = args else { return None };
    (0..2).find(|at| {
        reads_level(&args[*at], 0) && !reads_level(&args[*at], 1) && !reads_level(&args[1 - at], 0)
    })
}

/// Returns the outer and the inner operand of an equality under which the inner values form groups.
pub fn split_equality(condition: &Expr) -> Option<(&Expr, &Expr)> {
    let ExprKind::Call { operator, args, .. } = &condition.kind else { return None };
    let (row, inner) = (Registry::get().operator(*operator)?, inner_operand(args)?);
    // Two types may call equal what one of them distinguishes, but not integers.
    let is_integer = |ty| matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8);
    let has_one_key = row.left == row.right || is_integer(row.left) && is_integer(row.right);
    (row.name == "=" && has_one_key && reads_level(&args[1 - inner], 1))
        .then(|| (&args[1 - inner], &args[inner]))
}

/// Whether an expression over aggregates is null when there are no rows.
fn is_null_without_rows(e: &Expr) -> bool {
    match &e.kind {
        ExprKind::Aggregate(call) => {
            let name = Registry::get().proc(call.function).map_or("", |row| row.name);
            matches!(name, "sum" | "avg" | "min" | "max")
        }
        ExprKind::Call { function, args, .. } => {
            let is_strict = Registry::get().proc(*function).is_some_and(|row| row.strict);
            is_strict && !has_volatile(e) && args.iter().any(is_null_without_rows)
        }
        ExprKind::Cast { arg, .. } => is_null_without_rows(arg),
        _ => false,
    }
}

/// The value of `count(…)` or `coalesce(sum(…), 0)` when there are no rows. With rows, neither is null.
fn value_without_rows(e: &Expr) -> Option<Expr> {
    let is_total = |aggregate: &Expr| {
        let mut is_total = matches!(aggregate.kind, ExprKind::Aggregate(_));
        aggregate.for_each_child(&mut |operand| is_total &= !needs_guards(operand));
        is_total
    };
    match &e.kind {
        ExprKind::Aggregate(call) if Registry::get().proc(call.function)?.name == "count" && is_total(e) => {
            Some(Expr::constant(Datum::Int8(0), e.ty))
        }
        ExprKind::Cast { arg, .. } if (arg.ty.oid, e.ty.oid) == (Oid::INT8, Oid::INT4) => {
            matches!(arg.kind, ExprKind::Aggregate(_)).then(|| value_without_rows(arg))??;
            Some(Expr::constant(Datum::Int4(0), e.ty))
        }
        ExprKind::Coalesce(items) => match &items[..] {
            [value, default] if is_total(value) && is_null_without_rows(value) => {
                let is_computed = |e: &Expr| !matches!(e.kind, ExprKind::Const(_) | ExprKind::Cast { .. });
                (!rewrite::any(default, &is_computed)).then(|| default.clone())
            }
            _ => None,
        },
        _ => None,
    }
}

/// Returns the range of a table's column that is declared NOT NULL.
pub(super) fn not_null_range(e: &Expr, query: &Query) -> Option<FromIndex> {
    let ExprKind::Column(ColumnRef { levels_up: 0, range, column }) = e.kind else { return None };
    let FromKind::Table(descriptor) = &query.ranges.get(range.0 as usize)?.kind else { return None };
    let Descriptor::Table(table) = &**descriptor else { return None };
    table.column(column)?.not_null.then_some(range)
}

/// Whether an expression is a NOT NULL column, in a query without outer joins.
pub fn is_never_null(e: &Expr, query: &Query) -> bool {
    fn is_inner(item: &FromItem) -> bool {
        match item {
            FromItem::Range(_) => true,
            FromItem::Join { kind, left, right, .. } => {
                matches!(kind, JoinKind::Inner | JoinKind::Cross) && is_inner(left) && is_inner(right)
            }
        }
    }
    not_null_range(e, query).is_some() && query.from.iter().all(is_inner)
}

pub fn outputs_never_null(query: &Query) -> bool {
    query.set_op.is_none() && query.grouping_sets.is_none() && outputs(query).all(|e| is_never_null(e, query))
}
