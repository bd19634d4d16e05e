//! Cardinality estimates. Here: a table in FROM, from its statistics or, without them, from its bytes.
//!
//! `passing`: the rows for which predicates are true. `named`: those that an access reads. `elements`: both for arrays.
//! `terms`: both for inverted indexes. `item`: any item of FROM. `join`: several of them.

mod elements;
mod item;
pub(super) mod join;
mod named;
mod passing;
mod terms;

pub use item::Estimator;
pub(super) use item::rows_of_function;
pub use join::ItemSizes;
pub(crate) use named::Named;

use crate::expr::{Compiled, EvalContext};
use crate::plan::{Access, TableRead};
use crate::table::{IndexCodec, IndexSource, TableCodec};
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind, FromIndex};
use sql_catalog::statistics::{ColumnStatistics, Equality, StatisticsStore, TARGET, TableStatistics};
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;
use txn::ReadView;

#[derive(Clone, Debug, Default)]
pub struct TableSize {
    /// Rows of the whole table, and those that pass its own predicates.
    pub all: f64,
    pub passing: f64,
    /// Distinct values by column number.
    pub distinct: FxHashMap<i16, f64>,
    /// Columns of each unique key.
    pub keys: Vec<Vec<i16>>,
    /// Distinct combinations of several columns, ascending, where CREATE STATISTICS requested them.
    pub groups: Vec<(Vec<i16>, f64)>,
}

impl TableSize {
    /// The distinct combinations of some columns: those that were counted together, times the values of the others.
    pub fn combinations(&self, mut columns: Vec<i16>) -> f64 {
        columns.sort_unstable();
        columns.dedup();
        let within = self.groups.iter().filter(|(group, _)| group.iter().all(|own| columns.contains(own)));
        let (group, together) = within
            .max_by_key(|(group, _)| group.len())
            .map_or((&[][..], 1.0), |(group, count)| (&group[..], *count));
        let others = columns.iter().filter(|column| !group.contains(column));
        let others: f64 =
            others.map(|column| self.distinct.get(column).copied().unwrap_or(self.all)).product();
        (together * others).min(self.all).max(1.0)
    }

    /// Adds a child table to the size of a partition tree, whose values are taken to be those of the others.
    pub fn add_child_table(&mut self, child_table: &TableSize, named: &TableDescriptor, columns: &ColumnMap) {
        self.all += child_table.all;
        self.passing += child_table.passing;
        for number in named.live_columns().map(|column| column.number) {
            let Some(own) = columns.number(number).and_then(|own| child_table.distinct.get(&own)) else {
                continue;
            };
            let is_key =
                named.partitioned.iter().flat_map(|key| &key.columns).any(|part| part.column == number);
            let all = self.distinct.entry(number).or_default();
            // Not those of the partition key, nor those that hardly repeat.
            *all = if is_key || *own > child_table.all / 2.0 { *all + own } else { all.max(*own) };
        }
    }

    /// Ends the size of a partition tree with what is known of it as a whole.
    pub fn settle_partition_tree(
        &mut self,
        store: &StatisticsStore,
        catalog: &CatalogSnapshot,
        named: &TableDescriptor,
    ) {
        (self.all, self.passing) = (self.all.max(1.0), self.passing.max(1.0));
        if named.partitioned.is_some() {
            self.keys = unique_keys(catalog, named);
        }
        let Some(statistics) = store.of(named) else { return };
        let columns = if named.partitioned.is_some() { &statistics.columns } else { &statistics.inherited };
        for (number, distinct) in &mut self.distinct {
            if let Some(known) = columns.get(number).filter(|known| known.distinct != 0.0) {
                *distinct = known.distinct_of(self.all).clamp(1.0, self.all);
            }
        }
    }
}

fn unique_keys(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Vec<Vec<i16>> {
    let unique = catalog
        .indexes_of(table.oid)
        .filter(|index| index.is_valid() && index.unique && index.predicate.is_none());
    unique.map(|index| index.columns.iter().map(|c| c.column).collect()).collect()
}

/// Default selectivities for predicates that the statistics say nothing of, as PostgreSQL assumes them.
const EQUAL: f64 = 0.005;
const UNEQUAL: f64 = 0.333;
const OTHER: f64 = 0.25;
/// The default selectivity of a value without statistics: low enough that an index on it is used.
const INDEXED: f64 = 0.001;
/// Items of an array that is not known yet.
const UNKNOWN_LIST: f64 = 10.0;
/// Distinct values of a column that nothing is known of.
pub(super) const DISTINCT: f64 = 200.0;
/// A table that was truncated or rewritten since its statistics has no more than so many times the rows that its bytes suggest.
const DENSEST: f64 = 10.0;

/// The item of FROM that an expression over one table reads.
fn range_of(expr: &Expr) -> Option<FromIndex> {
    let mut range = None;
    expr.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind {
            range = Some(column.range);
        }
    });
    range
}

/// The rows of a whole table, one at least.
pub fn rows_of(store: &StatisticsStore, view: &ReadView, codec: &TableCodec) -> Result<f64> {
    rows_by(store.of(&codec.table).as_deref(), store, view, codec)
}

fn rows_by(
    statistics: Option<&TableStatistics>,
    store: &StatisticsStore,
    view: &ReadView,
    codec: &TableCodec,
) -> Result<f64> {
    let rows = match statistics {
        Some(statistics) if statistics.is_of(&codec.table) => statistics.rows,
        Some(statistics) => statistics.rows.min(DENSEST * store.guess(view, &codec.span())?),
        None => store.guess(view, &codec.span())?,
    };
    Ok(rows.max(view.approx_own_keys(codec.prefix()) as f64).max(1.0))
}

/// The statistics of a table's rows, with the parameter values of one execution.
pub struct Contents<'a> {
    codec: &'a TableCodec,
    statistics: Option<Arc<TableStatistics>>,
    pub(super) rows: f64,
    eval: &'a EvalContext<'a>,
}

impl<'a> Contents<'a> {
    pub fn of(
        store: &StatisticsStore,
        view: &ReadView,
        codec: &'a TableCodec,
        eval: &'a EvalContext<'a>,
    ) -> Result<Contents<'a>> {
        let statistics = store.of(&codec.table);
        Ok(Contents { codec, rows: rows_by(statistics.as_deref(), store, view, codec)?, statistics, eval })
    }

    /// `None`: it has no statistics. This is known without reading the store.
    pub(super) fn analyzed(
        store: &StatisticsStore,
        view: &ReadView,
        codec: &'a TableCodec,
        eval: &'a EvalContext<'a>,
    ) -> Result<Option<Contents<'a>>> {
        let Some(statistics) = store.of(&codec.table) else { return Ok(None) };
        let rows = rows_by(Some(&statistics), store, view, codec)?;
        Ok(Some(Contents { codec, statistics: Some(statistics), rows, eval }))
    }

    /// Of a table of which nothing is known yet.
    pub(super) fn assumed(codec: &'a TableCodec, rows: f64, eval: &'a EvalContext<'a>) -> Contents<'a> {
        Contents { codec, statistics: None, rows, eval }
    }

    /// The distinct values of a column, by its number.
    pub(super) fn distinct(&self, number: i16) -> f64 {
        let count = match self.column(number) {
            _ if self.codec.table.key_columns == [number] => self.rows,
            Some(known) => known.distinct_of(self.rows),
            None => DISTINCT.min(self.rows),
        };
        count.max(1.0)
    }

    /// The mean bytes of a column in a row.
    pub(super) fn width(&self, number: i16) -> Option<f64> {
        self.column(number).map(|known| f64::from(known.width) * (1.0 - known.null_fraction))
    }

    pub(super) fn is_analyzed(&self) -> bool {
        self.statistics.is_some()
    }

    /// `predicates` are all conjuncts over the table alone.
    pub fn size(&self, catalog: &CatalogSnapshot, predicates: &[&Expr]) -> TableSize {
        let (table, rows) = (&self.codec.table, self.rows);
        let keys = unique_keys(catalog, table);
        let mut distinct = FxHashMap::default();
        for column in table.live_columns() {
            let count = match self.column(column.number) {
                _ if keys.iter().any(|key| key[..] == [column.number]) => rows,
                Some(known) => known.distinct_of(rows),
                None => DISTINCT.min(rows),
            };
            distinct.insert(column.number, count.max(1.0));
        }
        let groups = self.statistics.iter().flat_map(|statistics| statistics.groups_of(table));
        let groups = groups.flat_map(|group| group.distinct.iter().cloned()).collect();
        TableSize {
            all: rows,
            passing: (rows * self.share_passing(predicates)).max(1.0),
            distinct,
            keys,
            groups,
        }
    }

    fn column(&self, number: i16) -> Option<&ColumnStatistics> {
        let column = self.codec.table.column(number)?;
        self.statistics.as_ref()?.column(number, self.codec.column_type(column.number as usize - 1).oid)
    }

    /// Those of the expression at a place of an index.
    fn expression(&self, index: &IndexCodec, place: usize) -> Option<&ColumnStatistics> {
        let part = index.parts.get(place)?;
        let IndexSource::Expression(expr) = &part.source else { return None };
        let mut all = self.statistics.as_ref()?.expressions.iter();
        let known = &all.find(|known| (known.index, known.place) == (index.oid.0, place))?.values;
        (known.ty.oid == part.ty.oid && known.distinct != 0.0 && expr.bound.as_collation_key().is_none())
            .then_some(known)
    }

    /// `None`: it is not known before rows are read. EXPLAIN has nulls for such values.
    fn value(&self, value: &Compiled) -> Option<Datum> {
        value.eval(self.eval, &[]).ok().filter(|value| !value.is_null())
    }

    /// The share of the rows that have one of the values of an array.
    fn share_listed(&self, column: &ColumnStatistics, list: Option<&Datum>) -> f64 {
        let share = match list {
            Some(Datum::Array(list)) if list.items.len() <= TARGET => {
                let values = list.items.iter().filter(|item| !item.is_null());
                values.map(|value| column.share_equal(Some(value), self.rows)).sum::<f64>()
            }
            Some(Datum::Array(list)) => list.items.len() as f64 * column.share_equal(None, self.rows),
            _ => UNKNOWN_LIST * column.share_equal(None, self.rows),
        };
        share.min(1.0)
    }

    fn share_together(&self, equal: &[Equality]) -> f64 {
        self.statistics.as_ref().map_or(1.0, |statistics| statistics.share_together(&self.codec.table, equal))
    }
}

/// The size of what `read` finds; `predicates` are all conjuncts over the table alone.
pub fn table_size(
    store: &StatisticsStore,
    view: &ReadView,
    catalog: &CatalogSnapshot,
    read: &TableRead,
    predicates: &[Expr],
    eval: &EvalContext<'_>,
) -> Result<TableSize> {
    let contents = Contents::of(store, view, &read.codec, eval)?;
    Ok(match read.access {
        Access::Key(_) => TableSize { passing: 1.0, ..contents.size(catalog, &[]) },
        _ => contents.size(catalog, &predicates.iter().collect::<Vec<_>>()),
    })
}
