//! Which executor runs a query. Both decisions are here: `plan_query` goes by its shape when it is planned, `begins_in_batch`
//! and `may_be_short` by the sizes of its tables and the values of its parameters each time that it starts.

use super::cost::{LARGE_TABLE, ReaderKind};
use super::nested::plan_nested;
use super::prepare::PlanContext;
use super::pull_up::pull_up;
use super::select::plan_select;
use super::size::{Contents, rows_of};
use super::table_read::has_volatile;
use super::{Access, NestedSource, PartitionTreeSelect, Plan, PlanKind, SelectPlan, TableRead, conjuncts_of};
use crate::catalog::CatalogSnapshot;
use crate::expr::{Compiled, EvalContext};
use crate::ir::{Expr, Query};
use crate::plan::{BatchPlan, NestedPlan, NestedQuery};
use crate::statistics::StatisticsStore;
use crate::table::TableCodec;
use crate::types::Datum;
use crate::{Oid, Result, SqlError};
use txn::ReadView;

pub(super) fn executor(cx: &PlanContext) -> &str {
    match cx.info.settings.get("phantom.executor").map_or("auto", String::as_str) {
        "point" => "row",
        "relational" => "batch",
        name => name,
    }
}

/// The path of a query: the row executor where it can, unless `phantom.executor` names one.
pub(super) fn plan_query(cx: &PlanContext, mut query: Query) -> Result<PlanKind> {
    pull_up(&mut query, &cx.catalog)?;
    let executor = executor(cx);
    let batch = |query| PlanKind::Batch(Box::new(BatchPlan::new(query)));
    if executor == "batch" {
        return Ok(batch(query));
    }
    let otherwise = |plan: &SelectPlan, query: Query| {
        (executor == "auto" && may_gain(plan, &query)).then(|| Box::new(BatchPlan::new(query)))
    };
    if let Some(mut plan) = plan_select(&query, &cx.catalog)? {
        plan.otherwise = otherwise(&plan, query);
        return Ok(PlanKind::Select(plan));
    }
    if let Some(mut plan) = PartitionTreeSelect::of(&query, &cx.catalog)? {
        plan.model.otherwise = otherwise(&plan.model, query);
        return Ok(PlanKind::PartitionTree(Box::new(plan)));
    }
    match plan_nested(&query, &cx.catalog)? {
        Some(plan) => Ok(PlanKind::Nested(Box::new(plan))),
        None if executor == "row" => Err(SqlError::not_built("this query with phantom.executor = row")),
        None => Ok(batch(query)),
    }
}

/// Whether a read of one table may throw away many rows, and nobody can tell in which order and how far it has read them.
fn may_gain(select: &SelectPlan, query: &Query) -> bool {
    let Some(read) = &select.read else { return false };
    let is_by_keys =
        matches!(&read.access, Access::Key(_)) || matches!(&read.access, Access::List(it) if it.whole);
    let mut computed = query.targets.iter().map(|target| &target.expr).chain(&query.filter);
    let mut counts = query.limit.iter().chain(&query.offset);
    !is_by_keys
        && (read.filter.is_some() || (read.access.index().is_some() && !read.access.is_whole()))
        && select.lock.is_none()
        && !computed.any(has_volatile)
        && !counts.any(has_volatile)
}

/// What the batch executor has to gain, in the unit of `cost`: its planning, and the uncertainty of an estimate.
const BATCH_START: f64 = 4.0 * MAX_ROWS as f64;
/// The cost of returning a row from the batch executor, and of sorting it there.
const HAND_OVER: f64 = 1.0;
const SORT: f64 = 1.0;

/// Whether a query that the row executor could run is known to be cheaper in batches. `max_rows`: what the client fetches at once.
pub fn begins_in_batch(
    plan: &Plan,
    store: &StatisticsStore,
    view: &ReadView,
    eval: &EvalContext<'_>,
    max_rows: Option<u64>,
) -> Result<bool> {
    match (&plan.kind, plan.batch()) {
        (PlanKind::Nested(nested), _) => begins_with_many(&nested.query, store, view, eval),
        _ if ReaderKind::of_batches(view) != ReaderKind::Batch => Ok(false),
        (PlanKind::Select(select @ SelectPlan { read: Some(read), .. }), Some(batch)) => {
            let contents = match read.access.is_whole() {
                true => Some(Contents::of(store, view, &read.codec, eval)?),
                false => Contents::analyzed(store, view, &read.codec, eval)?,
            };
            let Some(contents) = contents.filter(|contents| contents.rows >= LARGE_TABLE) else {
                return Ok(false);
            };
            Ok(gains(read, &batch.query, &contents, wanted_rows(select, eval, max_rows)))
        }
        (PlanKind::PartitionTree(partition_tree), Some(_))
            if wanted_rows(&partition_tree.model, eval, max_rows).is_none() =>
        {
            scans_large_child_tables(partition_tree, &plan.catalog, store, view, eval)
        }
        _ => Ok(false),
    }
}

/// The rows that have to be found; `None`: all.
fn wanted_rows(select: &SelectPlan, eval: &EvalContext<'_>, max_rows: Option<u64>) -> Option<f64> {
    let count = |count: &Option<Compiled>| match count.as_ref()?.eval(eval, &[]) {
        Ok(Datum::Int8(count)) => Some(count as f64),
        Ok(Datum::Int4(count)) => Some(f64::from(count)),
        _ => None,
    };
    let max = count(&select.limit).into_iter().chain(max_rows.map(|rows| rows as f64)).reduce(f64::min)?;
    Some(max + count(&select.offset).unwrap_or(0.0))
}

/// What reading all its rows costs by the cheapest access path; `None`: that is not known.
fn min_cost(read: &TableRead, contents: &Contents<'_>, reader: ReaderKind) -> Option<f64> {
    let (cost, named) = contents.cost(&read.access, reader);
    if cost < BATCH_START {
        return Some(cost);
    }
    let rivals = read.rivals.iter().map(|rival| contents.cost(&rival.access, reader).0);
    (named.is_known || read.access.is_whole()).then(|| rivals.fold(cost, f64::min))
}

fn gains(read: &TableRead, query: &Query, contents: &Contents<'_>, wanted: Option<f64>) -> bool {
    let Some(by_rows) = min_cost(read, contents, ReaderKind::Row).filter(|cost| *cost >= BATCH_START) else {
        return false;
    };
    if wanted.is_some() && !contents.is_analyzed() {
        return false;
    }
    let predicates: Vec<&Expr> = query.filter.iter().flat_map(conjuncts_of).collect();
    let passing = (contents.rows * contents.share_passing(&predicates)).max(1.0);
    let given = wanted.map_or(passing, |wanted| wanted.min(passing));
    let scan = contents.cost_of_scan(contents.rows, ReaderKind::Batch);
    let all = min_cost(read, contents, ReaderKind::Batch).map_or(scan, |cost| cost.min(scan));
    // The batch executor knows no order of a table: it reads all before it gives the first row.
    let by_batches = if query.order_by.is_empty() { all * given / passing } else { all + passing * SORT };
    BATCH_START + by_batches + given * HAND_OVER < by_rows * given / passing
}

/// Whether the partitions that are left are read whole, and are mostly large.
fn scans_large_child_tables(
    partition_tree: &PartitionTreeSelect,
    catalog: &CatalogSnapshot,
    store: &StatisticsStore,
    view: &ReadView,
    eval: &EvalContext<'_>,
) -> Result<bool> {
    if !partition_tree
        .model
        .read
        .as_ref()
        .is_some_and(|read| read.is_of_partitions() && read.access.is_whole())
    {
        return Ok(false);
    }
    let Ok(child_tables) = partition_tree.pruning.child_tables(eval) else { return Ok(false) };
    let (mut large, mut all) = (0.0, 0.0);
    for child_table in child_tables {
        let rows = rows_of(store, view, &*TableCodec::of(catalog, child_table)?)?;
        all += rows;
        large += if rows >= LARGE_TABLE { rows } else { 0.0 };
    }
    Ok(large > all / 2.0)
}

/// Whether the statistics say that the first table of a nested loop has far more rows for it than it takes.
fn begins_with_many(
    query: &NestedQuery,
    store: &StatisticsStore,
    view: &ReadView,
    eval: &EvalContext<'_>,
) -> Result<bool> {
    let Some(read) = query.tables.first().and_then(|table| table.source.stored()) else { return Ok(false) };
    if matches!(read.access, Access::Key(_)) || (query.limit.is_some() && query.is_plain()) {
        return Ok(false);
    }
    let Some(contents) = Contents::analyzed(store, view, &read.codec, eval)? else { return Ok(false) };
    let is_many = |read: &TableRead| {
        let named = contents.named(&read.access);
        named.is_known && named.rows >= BATCH_START
    };
    Ok(is_many(read) && read.rivals.iter().all(is_many))
}

/// Stored rows that a query reads in the row executor. They take about as long as planning for the batch executor.
pub const MAX_ROWS: usize = 2048;

/// Tables that are read from their beginning to their end, and look too large for that.
pub fn large_reads(
    nested: &NestedPlan,
    catalog: &CatalogSnapshot,
    view: &ReadView,
    store: &StatisticsStore,
) -> Result<Vec<Oid>> {
    let mut found = vec![];
    let mut visit = |query: &NestedQuery| -> Result<()> {
        let stops = query.limit.is_some() && query.is_plain();
        for read in query.tables.iter().filter_map(|table| table.source.stored()) {
            if read.access.is_whole() && !stops && rows_of(store, view, &read.codec)? > MAX_ROWS as f64 {
                found.push(read.codec.table.oid);
            }
        }
        for table in &query.tables {
            let NestedSource::PartitionTree(partition_tree) = &table.source else { continue };
            let (table, stops) =
                (partition_tree.model.codec.table.oid, stops || (query.limit.is_some() && query.is_led));
            let is_whole = partition_tree.model.access.is_whole() && !partition_tree.pruning.narrows();
            if is_whole && !stops && is_large_partition_tree(table, catalog, view, store)? {
                found.push(table);
            }
        }
        Ok(())
    };
    let mut visited = Ok(());
    nested.query.for_each_query(&mut |query| {
        if visited.is_ok() {
            visited = visit(query);
        }
    });
    visited.map(|()| found)
}

fn is_large_partition_tree(
    table: Oid,
    catalog: &CatalogSnapshot,
    view: &ReadView,
    store: &StatisticsStore,
) -> Result<bool> {
    let mut rows = 0.0;
    for child_table in
        catalog.partition_tree(table).into_iter().filter(|child_table| child_table.partitioned.is_none())
    {
        rows += rows_of(store, view, &*TableCodec::of(catalog, child_table.oid)?)?;
        if rows > MAX_ROWS as f64 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether the rows are few, as far as is known: no large table is read whole.
pub fn may_be_short(
    nested: &NestedPlan,
    catalog: &CatalogSnapshot,
    view: &ReadView,
    store: &StatisticsStore,
) -> Result<bool> {
    Ok(large_reads(nested, catalog, view, store)?.into_iter().all(|table| store.tries.is_small(table)))
}
