//! Decorrelation: a subquery of an expression becomes the inner side of a join, in both executors.
//!
//! A subquery may read the query around it only in conjuncts of its own WHERE and inner joins. Those become the conditions of the
//! join, and the subquery gets the columns that they read as further outputs. Any other subquery runs for each outer row.
//!
//! `duplicates`: what the batch executor does about many inner rows with one key.

mod duplicates;

use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_catalog::ir::{
    ColumnRef, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite,
    RowCompareOp, Subquery, SubqueryKind, Target, rewrite,
};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::order::is_sortable;
use super::predicate::{has_subquery, needs_guards};
use super::pull_up::count;
use super::table_read::{depends_on_rows, has_volatile};
use crate::plan::nested::all_of;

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

/// A correlated aggregate as the right side of a left join, which has a row for each group of the rows that equalities select.
pub struct Groups {
    pub inner: Decorrelated,
    /// How many of its first outputs `value` reads.
    pub outputs: usize,
    /// The value of the subquery, over `OUTPUTS`. These are null for a row without a group.
    pub value: Expr,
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

    /// The join also computes the groups that no row asks for, so `None` if computing one may fail.
    pub fn of_aggregate(query: &Query, catalog: &CatalogSnapshot) -> Option<Groups> {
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
        let (aggregates, value) = split_output(&output.expr)?;
        let (outputs, targets) = (aggregates.len(), aggregates.into_iter().map(Target::of).collect());
        let mut inner = Decorrelated::of_filter(&Query { targets, ..query.clone() }, catalog)?;
        let has_keys =
            !inner.conditions.is_empty() && inner.conditions.iter().all(|e| split_equality(e).is_some());
        if !has_keys || any_expr(&inner.query, &|e| may_reject(e) || may_overflow(e)) {
            return None;
        }
        inner.output_operands();
        inner.query.group_by = self::outputs(&inner.query).skip(outputs).cloned().collect();
        inner.query.group_by.iter().all(|key| is_sortable(key.ty.oid, catalog)).then_some(Groups {
            inner,
            outputs,
            value,
        })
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

/// Whether `test` holds for a node of the query, or of a query in it.
fn any_expr(query: &Query, test: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    query.for_each_query(0, &mut |query, _| query.for_each_expr(&mut |e| found |= rewrite::any(e, test)));
    found
}

/// Whether a node can raise an error for some rows only. Sums and products of `numeric` count as safe: they would need over
/// 131,072 digits.
fn may_reject(e: &Expr) -> bool {
    let is_exact = matches!(e.kind, ExprKind::Call { function, .. } if Registry::get().proc(function)
        .is_some_and(|row| matches!(row.name, "numeric_add" | "numeric_sub" | "numeric_mul")));
    !e.is_total() && !is_exact && depends_on_rows(e)
}

/// Whether a node is an aggregate that can fail, as a sum of floats can.
fn may_overflow(e: &Expr) -> bool {
    match aggregate_name(e) {
        None | Some("count" | "min" | "max") => false,
        Some("sum" | "avg") => !matches!(e.ty.oid, Oid::INT8 | Oid::NUMERIC),
        Some(_) => true,
    }
}

/// `None`: the node is no aggregate. The name of a user-defined one is empty.
fn aggregate_name(e: &Expr) -> Option<&'static str> {
    let ExprKind::Aggregate(call) = &e.kind else { return None };
    Some(Registry::get().proc(call.function).map_or("", |row| row.name))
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
        ExprKind::Aggregate(_) => matches!(aggregate_name(e), Some("sum" | "avg" | "min" | "max")),
        ExprKind::Call { function, args, .. } => {
            let is_strict = Registry::get().proc(*function).is_some_and(|row| row.strict);
            is_strict && !has_volatile(e) && args.iter().any(is_null_without_rows)
        }
        ExprKind::Cast { arg, .. } => is_null_without_rows(arg),
        _ => false,
    }
}

/// Splits an expression over aggregates into what is computed for each group, and the rest over `OUTPUTS`, which is computed only for
/// the rows that ask. `None`: the rest would read something else.
fn split_output(output: &Expr) -> Option<(Vec<Expr>, Expr)> {
    if is_null_without_rows(output) && !rewrite::any(output, &may_reject) {
        return Some((vec![output.clone()], Expr::column(OUTPUTS, 1, output.ty)));
    }
    let (mut aggregates, mut rest) = (vec![], output.clone());
    let mut as_output = |e: &Expr| {
        let Some(name) = aggregate_name(e) else { return Ok(None) };
        aggregates.push(e.clone());
        let column = Expr::column(OUTPUTS, aggregates.len() as i16, e.ty);
        Ok(Some(match name {
            "count" => {
                Expr::new(ExprKind::Coalesce(vec![column, Expr::constant(Datum::Int8(0), e.ty)]), e.ty)
            }
            _ => column,
        }))
    };
    rewrite::replace(&mut rest, &mut as_output).ok()?;
    let is_foreign = |e: &Expr| match e.kind {
        ExprKind::Column(column) => column.range != OUTPUTS,
        _ => matches!(e.kind, ExprKind::Subquery(_) | ExprKind::SetCall { .. }),
    };
    (!rewrite::any(&rest, &is_foreign)).then_some((aggregates, rest))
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
