//! What the planner expects of a table in FROM: from its statistics or, without them, from its bytes.

use crate::Result;
use crate::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor};
use crate::expr::{EvalContext, compile};
use crate::ir::{Expr, ExprKind};
use crate::plan::{Access, TableRead};
use crate::registry::{Registry, Volatility};
use crate::statistics::{StatisticsStore, TableStatistics};
use crate::table::TableCodec;
use crate::types::Datum;
use rustc_hash::FxHashMap;
use txn::ReadView;

#[derive(Clone, Debug, Default)]
pub(crate) struct TableSize {
    /// Rows of the whole table, and those that pass its own conditions.
    pub(crate) all: f64,
    pub(crate) passing: f64,
    /// Distinct values by column number.
    pub(crate) distinct: FxHashMap<i16, f64>,
    /// Columns of each unique key.
    pub(crate) keys: Vec<Vec<i16>>,
}

impl TableSize {
    /// Adds a member to the size of a family, whose values are taken to be those of the others.
    pub(crate) fn add_member(&mut self, member: &TableSize, named: &TableDescriptor, columns: &ColumnMap) {
        self.all += member.all;
        self.passing += member.passing;
        for number in named.live_columns().map(|column| column.number) {
            let Some(own) = columns.number(number).and_then(|own| member.distinct.get(&own)) else {
                continue;
            };
            let is_key =
                named.partitioned.iter().flat_map(|key| &key.columns).any(|part| part.column == number);
            let all = self.distinct.entry(number).or_default();
            // Not those of the partition key, nor those that hardly repeat.
            *all = if is_key || *own > member.all / 2.0 { *all + own } else { all.max(*own) };
        }
    }

    /// Ends the size of a family with what is known of it as a whole.
    pub(crate) fn settle_family(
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
            if let Some(known) = columns.get(number) {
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

/// Shares for conditions that the statistics say nothing of, as PostgreSQL assumes them.
const EQUAL: f64 = 0.005;
const UNEQUAL: f64 = 0.333;
const OTHER: f64 = 0.25;
/// Distinct values of a column that nothing is known of.
const DISTINCT: f64 = 200.0;

/// The rows of a whole table, one at least.
pub(crate) fn rows_of(store: &StatisticsStore, view: &ReadView, codec: &TableCodec) -> Result<f64> {
    let rows = match store.of(&codec.table) {
        Some(statistics) => statistics.rows,
        None => store.guess(view, &codec.span())?,
    };
    Ok(rows.max(1.0))
}

/// The rows of a table that pass conditions over it alone, one at least.
pub(crate) fn rows_passing(
    store: &StatisticsStore,
    view: &ReadView,
    codec: &TableCodec,
    conditions: &[Expr],
    eval: &EvalContext<'_>,
) -> Result<f64> {
    let (rows, statistics) = (rows_of(store, view, codec)?, store.of(&codec.table));
    let share: f64 = conditions.iter().map(|e| share(e, statistics.as_deref(), rows, eval)).product();
    Ok((rows * share).max(1.0))
}

/// The size of what `read` finds; `conditions` are all conjuncts over the table alone.
pub(crate) fn table_size(
    store: &StatisticsStore,
    view: &ReadView,
    catalog: &CatalogSnapshot,
    read: &TableRead,
    conditions: &[Expr],
    eval: &EvalContext<'_>,
) -> Result<TableSize> {
    let table = &read.codec.table;
    let statistics = store.of(table);
    let rows = rows_of(store, view, &read.codec)?;
    let passing = match read.access {
        Access::Key(_) => 1.0,
        _ => rows_passing(store, view, &read.codec, conditions, eval)?,
    };
    let keys = unique_keys(catalog, table);
    let mut distinct = FxHashMap::default();
    for column in table.live_columns() {
        let known = statistics.as_ref().and_then(|s| s.columns.get(&column.number));
        let count = match known {
            Some(known) => known.distinct_of(rows),
            None if keys.iter().any(|key| key[..] == [column.number]) => rows,
            None => DISTINCT.min(rows),
        };
        distinct.insert(column.number, count.max(1.0));
    }
    Ok(TableSize { all: rows, passing, distinct, keys })
}

/// The share of a table's rows for which a condition is true.
fn share(condition: &Expr, statistics: Option<&TableStatistics>, rows: f64, eval: &EvalContext<'_>) -> f64 {
    let of = |e: &Expr| share(e, statistics, rows, eval);
    let equal_to = single_values(condition);
    let guess = || match &condition.kind {
        _ if equal_to.is_some() => EQUAL * equal_to.unwrap_or(1) as f64,
        ExprKind::And(all) => all.iter().map(of).product(),
        ExprKind::Or(any) => any.iter().map(of).sum(),
        ExprKind::Call { operator, .. } => match Registry::get().operator(*operator).map_or("", |o| o.name) {
            "<" | "<=" | ">" | ">=" => UNEQUAL,
            "<>" => 1.0 - EQUAL,
            _ => OTHER,
        },
        ExprKind::RowCompare { .. } => UNEQUAL,
        _ => OTHER,
    };
    let mut columns = vec![];
    condition.walk(&mut |e| {
        if let ExprKind::Column(c) = &e.kind
            && !columns.contains(&c.column)
        {
            columns.push(c.column);
        }
    });
    let [column] = columns[..] else { return guess().min(1.0) };
    let known = statistics.and_then(|s| s.columns.get(&column));
    let Some(known) = known.filter(|_| !is_volatile(condition)) else { return guess().min(1.0) };
    let Ok(compiled) = compile(condition, &|_| Some(0)) else { return guess().min(1.0) };
    known.share_passing(rows, equal_to, |value| {
        Ok(matches!(compiled.eval(eval, std::slice::from_ref(value))?, Datum::Bool(true)))
    })
}

/// How many values an equality, or a list of them, names.
fn single_values(e: &Expr) -> Option<usize> {
    let named = |operator| Registry::get().operator(operator).is_some_and(|o| o.name == "=");
    match &e.kind {
        ExprKind::Call { operator, .. } if named(*operator) => Some(1),
        ExprKind::ArrayOp { operator, all: false, array, .. } if named(*operator) => match &array.kind {
            ExprKind::Const(Datum::Array(list)) => Some(list.items.len()),
            _ => Some(1),
        },
        _ => None,
    }
}

fn is_volatile(e: &Expr) -> bool {
    let mut volatile = false;
    e.walk(&mut |e| {
        volatile |= match &e.kind {
            ExprKind::Call { function, .. } => {
                Registry::get().proc(*function).is_none_or(|p| p.volatility == Volatility::Volatile)
            }
            _ => false,
        };
    });
    volatile
}
