//! Queries over a few rows (`plan::nested`): a nested loop, then groups, order and projection. `source` reads the items of
//! FROM, `partition_tree` those with child tables, `subplans` evaluates subqueries, `group` collects aggregates, `number` numbers rows.
//!
//! All rows are found before the first is returned. If the query exceeds `MAX_ROWS`, `MAX_BYTES` or `MAX_LOOKS`, it has had no
//! side effects yet and restarts in the batch executor.

mod group;
mod number;
mod partition_tree;
mod source;
mod subplans;

use super::select::row_count;
use crate::exec::access::{ExecContext, Progress, RowSink, child_tables};
use crate::expr::{CallContext, Compiled, EvalContext};
use crate::pgcatalog::CatalogRows;
use crate::plan::choose::{MAX_ROWS, large_reads};
use crate::plan::{NestedPlan, NestedQuery, Plan, TableUse, compare_keys, row_key};
use crate::statistics::Size;
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};
use group::Groups;
use rustc_hash::{FxHashMap, FxHashSet};
use std::pin::Pin;
use std::sync::Arc;
use subplans::Memory;
use txn::ReadView;

/// Their bytes. The batch executor has all rows of a query in sight of one limit for memory.
const MAX_BYTES: usize = 4 << 20;
/// Rows in memory that a query looks at, and that it makes of others.
const MAX_LOOKS: usize = 100_000;

/// A query between two calls.
#[derive(Default)]
pub struct NestedState {
    rows: Option<std::vec::IntoIter<Vec<Datum>>>,
    /// Rows since the portal was last suspended.
    pub sent: u64,
}

/// What a row has so far: see `NestedQuery`.
type Row = Vec<Datum>;

/// Why a query ends before its result.
enum Stop {
    /// There are too many rows for this path.
    TooMany,
    Failed(SqlError),
}

impl From<SqlError> for Stop {
    fn from(error: SqlError) -> Stop {
        Stop::Failed(error)
    }
}

type Found<T> = std::result::Result<T, Stop>;
type Finding<'f, T> = Pin<Box<dyn Future<Output = Found<T>> + Send + 'f>>;

/// Runs or goes on. `None`: there are too many rows, and none went out.
pub async fn run(
    state: &mut NestedState,
    plan: &Plan,
    nested: &NestedPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Option<Progress>> {
    if state.rows.is_none() {
        let (call, view) = (CallContext::new(cx.info, &plan.catalog), cx.txn.view(cx.node));
        let store = &cx.node.statistics;
        let maybe_large = large_reads(nested, &plan.catalog, &view, store)?;
        if !maybe_large.iter().all(|table| store.tries.is_due(*table)) {
            return Ok(None);
        }
        let mut search = Search {
            view,
            call,
            cx,
            rows: 0,
            bytes: 0,
            looks: 0,
            memory: Memory::default(),
            catalogs: FxHashMap::default(),
            child_tables: vec![],
        };
        let mut first = params.to_vec();
        first.resize(nested.query.given, Datum::Null);
        match search.run_query(&nested.query, first, u64::MAX).await {
            Ok(rows) => {
                store.tries.report(&maybe_large, Size::Small);
                let mut read = search.child_tables;
                read.sort_unstable_by_key(|child_table| child_table.table);
                read.dedup();
                child_tables::enter(cx, &plan.catalog, &read).await?;
                state.rows = Some(rows.into_iter());
            }
            Err(Stop::TooMany) => {
                store.tries.report(&maybe_large, Size::Large);
                return Ok(None);
            }
            // The client gets the rows before one that cannot be computed.
            Err(Stop::Failed(error)) if is_of_data(&error) && nested.query.is_plain() => return Ok(None),
            Err(Stop::Failed(error)) => return Err(error),
        }
    }
    let NestedState { rows: Some(rows), sent } = state else { return Ok(None) };
    let mut now = 0;
    for row in rows {
        sink.row(&row)?;
        *sent += 1;
        now += 1;
        if max_rows == Some(now) {
            *sent = 0;
            return Ok(Some(Progress::Suspended));
        }
        if sink.is_full() {
            return Ok(Some(Progress::Paused));
        }
    }
    Ok(Some(Progress::Done(format!("SELECT {sent}"))))
}

fn is_of_data(error: &SqlError) -> bool {
    error.code().class() == SqlState::DATA_EXCEPTION.class()
}

struct Search<'s, 'c> {
    view: ReadView,
    call: CallContext<'s>,
    cx: &'s ExecContext<'c>,
    /// Stored rows read and their bytes; rows that a wide one is joined with have its bytes too.
    rows: usize,
    bytes: usize,
    looks: usize,
    memory: Memory,
    /// System catalogs that were read.
    catalogs: FxHashMap<Oid, Arc<CatalogRows>>,
    /// Child tables that were read.
    child_tables: Vec<TableUse>,
}

impl<'s> Search<'s, '_> {
    /// What expressions of the statement see.
    fn over<'r>(&self, row: &'r [Datum]) -> EvalContext<'r>
    where
        's: 'r,
    {
        EvalContext { call: self.call, params: row }
    }

    fn check(&self) -> Found<()> {
        self.cx.cancel.check()?;
        let over = self.rows > MAX_ROWS || self.bytes > MAX_BYTES || self.looks > MAX_LOOKS;
        if over { Err(Stop::TooMany) } else { Ok(()) }
    }

    /// The rows of a query's result, `max` at most; `first` is what each of its rows begins with.
    fn run_query<'f>(&'f mut self, query: &'f NestedQuery, first: Row, max: u64) -> Finding<'f, Vec<Row>> {
        Box::pin(async move {
            let skip = row_count(query.offset.as_ref(), &self.over(&first), "OFFSET")?.unwrap_or(0);
            let limit = row_count(query.limit.as_ref(), &self.over(&first), "LIMIT")?.unwrap_or(u64::MAX);
            let max = limit.min(max);
            let enough = if query.is_plain() || query.is_led { max.saturating_add(skip) } else { u64::MAX };
            let mut rows = self.join(query, first.clone(), enough).await?;
            self.eval_subplans(&query.inner, &mut rows).await?;
            if let Some(plan) = &query.groups {
                let mut groups = Groups::new(plan);
                for row in &rows {
                    groups.add(row, self.call)?;
                }
                let none = if rows.is_empty() && plan.keys.is_empty() {
                    self.no_row(query, first).await?
                } else {
                    vec![]
                };
                rows = groups.finish(none, self.call)?;
            }
            for numbering in &query.numbers {
                rows = self.number(numbering, rows)?;
            }
            if query.distinct {
                rows = self.each_once(&query.targets, rows)?;
            }
            if !query.order.is_empty() {
                rows = self.sorted(query, rows)?;
            }
            if !query.distinct_on.is_empty() {
                rows = self.each_once(&query.distinct_on, rows)?;
            }
            let wanted = rows.iter().skip(skip as usize).take(usize::try_from(max).unwrap_or(usize::MAX));
            let output = |row: &Row| self.output(query, row);
            Ok(wanted.map(output).collect::<Result<_>>()?)
        })
    }

    fn output(&self, query: &NestedQuery, row: &Row) -> Result<Row> {
        let eval = self.over(row);
        query.targets.iter().map(|(target, _)| target.eval(&eval, &[])).collect()
    }

    /// The row that represents none, in a group without rows.
    async fn no_row(&mut self, query: &NestedQuery, mut first: Row) -> Found<Row> {
        let columns: usize = query.tables.iter().map(|table| table.wanted.len()).sum();
        first.resize(first.len() + columns + query.subplans.len(), Datum::Null);
        let mut rows = vec![first];
        self.eval_subplans(&query.inner, &mut rows).await?;
        Ok(rows.pop().unwrap_or_default())
    }

    /// Of rows with the same values of `keys` the first.
    fn each_once(&self, keys: &[(Compiled, Oid)], mut rows: Vec<Row>) -> Result<Vec<Row>> {
        let mut seen = FxHashSet::default();
        let mut selected = Vec::with_capacity(rows.len());
        for row in &rows {
            let eval = self.over(row);
            let values = keys.iter().map(|(key, ty)| Ok((*ty, key.eval(&eval, &[])?)));
            let values = values.collect::<Result<Vec<_>>>()?;
            let typed: Vec<(Oid, &Datum)> = values.iter().map(|(ty, value)| (*ty, value)).collect();
            let mut key = vec![];
            row_key(&typed, &mut key)?;
            selected.push(seen.insert(key));
        }
        let mut selected = selected.into_iter();
        rows.retain(|_| selected.next() == Some(true));
        Ok(rows)
    }

    fn sorted(&self, query: &NestedQuery, rows: Vec<Row>) -> Result<Vec<Row>> {
        let (keys, order): (Vec<&Compiled>, Vec<_>) = query.order.iter().map(|(k, o)| (k, *o)).unzip();
        let keyed = rows.into_iter().map(|row| {
            let eval = self.over(&row);
            let values = keys.iter().map(|key| key.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
            Ok((values, row))
        });
        let mut keyed = keyed.collect::<Result<Vec<_>>>()?;
        keyed.sort_by(|(a, _), (b, _)| compare_keys(&order, a, b));
        Ok(keyed.into_iter().map(|(_, row)| row).collect())
    }
}
