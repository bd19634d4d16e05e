//! The sizes of the items of FROM: tables under their predicates, subqueries, lists of values and functions.

use super::join::{ItemSizes, UNKNOWN_ROWS, rows_of_item, share_joined};
use super::{Contents, TableSize, UNEQUAL, rows_of};
use crate::expr::{EvalContext, compile};
use crate::plan::pull_up::count;
use crate::plan::table_read::depends_on_rows;
use crate::plan::{Sizes, has_subquery, ranges_read, take_inner_predicates};
use crate::table::TableCodec;
use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{
    ColumnRef, CteBody, Distinct, Expr, ExprKind, FromIndex, FromKind, Query, SetOpKind, TableFunction,
};
use sql_types::Result;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::types::datetime::interval;
use std::collections::BTreeMap;

/// Queries inside each other that are looked into. Each is sized again for all those around it.
const MAX_DEPTH: u32 = 4;

/// The statistics, with the parameter values of one execution.
pub struct Estimator<'e> {
    pub sizes: Sizes<'e>,
    pub eval: &'e EvalContext<'e>,
}

impl Estimator<'_> {
    /// The size of an item under the conjuncts that are over it alone; `None`: nothing is known of it.
    pub(in crate::plan) fn size_of(
        &self,
        range: FromIndex,
        query: &Query,
        conjuncts: &[Expr],
        depth: u32,
    ) -> Result<Option<TableSize>> {
        let (Sizes { store, view }, catalog) = (self.sizes, self.eval.call.catalog);
        let own: Vec<&Expr> =
            conjuncts.iter().filter(|e| ranges_read(e) == [range] && !has_subquery(e)).collect();
        let size = match &query.ranges[range.0 as usize].kind {
            FromKind::Table(table) if catalog.table(table.oid()).is_some() => {
                let codec = TableCodec::of(catalog, table.oid())?;
                return Ok(Some(Contents::of(store, view, &codec, self.eval)?.size(catalog, &own)));
            }
            FromKind::PartitionTree(table) => {
                let mut rows = 0.0;
                for child_table in
                    catalog.partition_tree(table.oid()).iter().filter(|it| it.partitioned.is_none())
                {
                    rows += rows_of(store, view, &*TableCodec::of(catalog, child_table.oid)?)?;
                }
                Some(of_rows(rows))
            }
            FromKind::Subquery { query, .. } if depth < MAX_DEPTH => self.size_of_query(query, depth + 1)?,
            FromKind::Cte { levels_up: 0, index } if depth < MAX_DEPTH => {
                match query.ctes.get(*index as usize).filter(|cte| !cte.recursive).map(|cte| &cte.body) {
                    Some(CteBody::Query(body)) => self.size_of_query(body, depth + 1)?,
                    _ => None,
                }
            }
            FromKind::Functions { calls, .. } => {
                let longest = |rows: f64, call| Some(rows.max(rows_of_function(call, self.eval)?));
                calls.iter().try_fold(1.0, longest).map(of_rows)
            }
            FromKind::Values(rows) => Some(of_rows(rows.len() as f64)),
            _ => None,
        };
        let share = UNEQUAL.powi(own.len() as i32);
        Ok(size.map(|size| TableSize { passing: (size.passing * share).max(1.0), ..size }))
    }

    pub(in crate::plan) fn size_of_query(&self, query: &Query, depth: u32) -> Result<Option<TableSize>> {
        let size = match &query.set_op {
            Some(_) if depth >= MAX_DEPTH => None,
            Some(op) if op.kind == SetOpKind::Union => {
                let (left, right) =
                    (self.size_of_query(&op.left, depth + 1)?, self.size_of_query(&op.right, depth + 1)?);
                left.zip(right).map(|(left, right)| of_rows(left.all + right.all))
            }
            Some(op) => self.size_of_query(&op.left, depth + 1)?,
            None => self.size_of_select(query, depth)?,
        };
        let max = query.limit.as_ref().and_then(count).map(|max| (max as f64).max(1.0));
        Ok(match (size, max) {
            (Some(size), Some(max)) if max < size.all => Some(TableSize { all: max, passing: max, ..size }),
            (None, Some(max)) => Some(of_rows(max)),
            (size, _) => size,
        })
    }

    fn size_of_select(&self, query: &Query, depth: u32) -> Result<Option<TableSize>> {
        if query.aggregated && query.group_by.is_empty() {
            return Ok(Some(of_rows(1.0)));
        }
        let mut from = query.from.clone();
        let mut conjuncts: Vec<Expr> = query.filter.iter().flat_map(conjuncts_of).cloned().collect();
        let (mut items, mut sizes) = (vec![], ItemSizes::default());
        for item in &mut from {
            take_inner_predicates(item, &mut conjuncts);
            item.add_ranges(&mut items);
        }
        for range in items {
            let Some(size) = self.size_of(range, query, &conjuncts, depth)? else { return Ok(None) };
            sizes.insert(range, size);
        }
        let joined = from.iter().map(|item| rows_of_item(item, &sizes)).product::<f64>();
        let mut rows = joined * share_joined(conjuncts.iter(), &sizes);
        let keys: Vec<&Expr> = match &query.distinct {
            Distinct::All => query.targets.iter().map(|target| &target.expr).collect(),
            Distinct::On(keys) => keys.iter().collect(),
            Distinct::No => query.group_by.iter().collect(),
        };
        if !keys.is_empty() {
            rows = rows.min(groups(&keys, &sizes)) * if query.having.is_some() { UNEQUAL } else { 1.0 };
        }
        let mut size = of_rows(rows);
        for (target, number) in query.targets.iter().zip(1..) {
            let distinct = column_of(&target.expr).and_then(|c| sizes.get(&c.range)?.distinct.get(&c.column));
            size.distinct.extend(distinct.map(|distinct| (number, distinct.min(size.all))));
        }
        Ok(Some(size))
    }
}

fn of_rows(rows: f64) -> TableSize {
    TableSize { all: rows.max(1.0), passing: rows.max(1.0), ..TableSize::default() }
}

fn column_of(e: &Expr) -> Option<ColumnRef> {
    match &e.kind {
        ExprKind::Column(column) if column.levels_up == 0 => Some(*column),
        _ => None,
    }
}

/// The combinations that some values have. An expression has no more than the columns in it.
fn groups(keys: &[&Expr], sizes: &ItemSizes) -> f64 {
    let mut columns = BTreeMap::<FromIndex, Vec<i16>>::new();
    for key in keys {
        key.walk(&mut |e| {
            if let Some(column) = column_of(e) {
                columns.entry(column.range).or_default().push(column.column);
            }
        });
    }
    let of_item = |(range, columns): (FromIndex, Vec<i16>)| {
        sizes.get(&range).map_or(UNKNOWN_ROWS, |size| size.combinations(columns).min(size.passing))
    };
    columns.into_iter().map(of_item).product()
}

/// The rows of a function in FROM, where its arguments tell them.
pub(in crate::plan) fn rows_of_function(function: &TableFunction, eval: &EvalContext<'_>) -> Option<f64> {
    let ExprKind::SetCall { function, args } = &function.call.kind else { return Some(1.0) };
    let known = match (Registry::get().proc(*function).map(|row| row.name), &args[..]) {
        (Some("unnest"), [Expr { kind: ExprKind::Const(Datum::Array(array)), .. }]) => {
            Some(array.items.len() as f64)
        }
        (Some("generate_series"), [first, last]) => {
            count(first).zip(count(last)).map(|(first, last)| (last - first) as f64 + 1.0)
        }
        (Some("generate_series"), [first, last, step]) => {
            let micros = |e: &Expr| match compile(e, &|_| None)
                .ok()
                .filter(|_| !depends_on_rows(e))?
                .eval(eval, &[])
                .ok()?
            {
                Datum::Timestamp(at) => Some(at as f64),
                Datum::Interval(span) => Some(interval::sort_key(&span) as f64),
                _ => None,
            };
            let steps = || Some((micros(last)? - micros(first)?) / micros(step)?);
            steps().filter(|steps| steps.is_finite()).map(|steps| steps + 1.0)
        }
        _ => None,
    };
    known.map(|rows| rows.max(1.0))
}
