//! The sizes of items of FROM that are not tables: queries, lists of values, outer joins.

use super::{Edge, Sizes, UNKNOWN_ROWS, edge, selectivity};
use crate::Result;
use crate::ir::{
    ColumnRef, CteBody, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, SetOpKind,
};
use crate::lower::Lowerer;
use crate::lower::expr::ranges;
use crate::lower::from::{has_subquery, take_inner_predicates};
use crate::lower::lateral::ranges_of;
use crate::plan::{Contents, TableSize, conjuncts_of, rows_of};
use crate::table::TableCodec;
use crate::types::Datum;
use std::collections::BTreeMap;

/// The default selectivity of a predicate that table statistics cannot estimate.
const PASSING: f64 = 0.333;
/// Queries inside each other that are looked into. Each is sized again for all those around it.
const MAX_DEPTH: u32 = 4;

impl Lowerer {
    /// The size of an item under the conjuncts that are over it alone; `None`: nothing is known of it.
    pub(super) fn size_of(
        &self,
        range: FromIndex,
        query: &Query,
        conjuncts: &[Expr],
        depth: u32,
    ) -> Result<Option<TableSize>> {
        let (env, entry) = (&self.env, &query.ranges[range.0 as usize]);
        let own: Vec<&Expr> = conjuncts.iter().filter(|e| ranges(e) == [range] && !has_subquery(e)).collect();
        let (store, eval) = (&env.session.node.statistics, env.eval(&self.client));
        let size = match &entry.kind {
            FromKind::Table(table) if env.catalog.table(table.oid()).is_some() => {
                let codec = TableCodec::of(&env.catalog, table.oid())?;
                return Ok(Some(Contents::of(store, &env.view, &codec, &eval)?.size(&env.catalog, &own)));
            }
            FromKind::PartitionTree(table) => {
                let mut rows = 0.0;
                for child_table in
                    env.catalog.partition_tree(table.oid()).iter().filter(|it| it.partitioned.is_none())
                {
                    rows += rows_of(store, &env.view, &*TableCodec::of(&env.catalog, child_table.oid)?)?;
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
            FromKind::Values(rows) => Some(of_rows(rows.len() as f64)),
            _ => None,
        };
        let share = PASSING.powi(own.len() as i32);
        Ok(size.map(|size| TableSize { passing: (size.passing * share).max(1.0), ..size }))
    }

    pub(super) fn size_of_query(&self, query: &Query, depth: u32) -> Result<Option<TableSize>> {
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
        let max = match query.limit.as_ref().map(|limit| &limit.kind) {
            Some(ExprKind::Const(Datum::Int8(max))) => Some((*max as f64).max(1.0)),
            _ => None,
        };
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
        let (mut items, mut sizes) = (vec![], Sizes::default());
        for item in &mut from {
            take_inner_predicates(item, &mut conjuncts);
            ranges_of(item, &mut items);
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
            rows = rows.min(groups(&keys, &sizes)) * if query.having.is_some() { PASSING } else { 1.0 };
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
fn groups(keys: &[&Expr], sizes: &Sizes) -> f64 {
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

/// The selectivity of the equalities between items.
pub(super) fn share_joined<'e>(conjuncts: impl Iterator<Item = &'e Expr>, sizes: &Sizes) -> f64 {
    let edges: Vec<Edge> = conjuncts.filter_map(|e| edge(0, e)).collect();
    let mut pairs = BTreeMap::<(FromIndex, FromIndex), Vec<&Edge>>::new();
    for edge in &edges {
        let (a, b) = (edge.left.range, edge.right.range);
        pairs.entry((a.min(b), a.max(b))).or_default().push(edge);
    }
    pairs.values().map(|between| selectivity(between, sizes)).product()
}

/// An outer join gives at least the rows of the side that it keeps.
pub(super) fn rows_of_item(item: &FromItem, sizes: &Sizes) -> f64 {
    match item {
        FromItem::Range(range) => sizes.get(range).map_or(UNKNOWN_ROWS, |size| size.passing.max(1.0)),
        FromItem::Join { kind, left, right, on, .. } => {
            let (left, right) = (rows_of_item(left, sizes), rows_of_item(right, sizes));
            let matching = left * right * share_joined(on.iter().flat_map(conjuncts_of), sizes);
            matching.max(match kind {
                JoinKind::Left => left,
                JoinKind::Right => right,
                JoinKind::Full => left.max(right),
                JoinKind::Inner | JoinKind::Cross => 1.0,
            })
        }
    }
}
