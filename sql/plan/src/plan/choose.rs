//! The kind of plan for a SELECT. One that reads a single table in the order of its result streams its rows from a cursor
//! (`select`), unless `begins_in_batch` finds a scan of columns cheaper. Any other is a `QueryPlan`.

use super::cost::{AccessPath, BATCH_START, LARGE_TABLE, ReaderKind};
use super::prepare::PlanContext;
use super::pull_up::pull_up;
use super::select::plan_select;
use super::size::{Contents, rows_of};
use super::table_read::has_volatile;
use super::{Access, PartitionTreeSelect, Plan, PlanKind, QueryPlan, SelectPlan, TableRead, conjuncts_of};
use crate::expr::{CallContext, Compiled, EvalContext};
use crate::table::TableCodec;
use rustc_hash::FxBuildHasher;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, Query};
use sql_catalog::statistics::StatisticsStore;
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::hash::BuildHasher;
use txn::ReadView;

pub(super) fn executor(info: &SessionInfo) -> &str {
    match info.settings.get("phantom.executor").map_or("auto", String::as_str) {
        "auto" if info.settings.get("phantom.distribute").is_some_and(|mode| mode == "always") => "batch",
        name => name,
    }
}

/// Under `phantom.executor = random`: whether the row executor runs a query or a part of one, whatever that costs. The same
/// statement gets the same answers, so that a failed test can be repeated.
pub(super) fn forced_to_rows(executor: &str, query: &Query) -> Option<bool> {
    (executor == "random").then(|| FxBuildHasher.hash_one(query.nodes()).count_ones().is_multiple_of(2))
}

/// Who reads a query's rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    Client,
    /// It can go back only in rows that come in the order of an index.
    Cursor,
}

pub(super) fn plan_query(cx: &PlanContext, query: Query, reader: Reader) -> Result<PlanKind> {
    sql_types::interrupt::abortable(|| choose_plan(cx, query, reader))
}

fn choose_plan(cx: &PlanContext, mut query: Query, reader: Reader) -> Result<PlanKind> {
    pull_up(&mut query, &cx.catalog, &cx.info)?;
    let executor = executor(&cx.info);
    if executor == "batch" {
        return Ok(PlanKind::Query(Box::new(QueryPlan::new(query))));
    }
    let otherwise = |plan: &SelectPlan, query: Query| {
        (executor != "row" && may_gain(plan, &query)).then(|| Box::new(QueryPlan::new(query)))
    };
    // Whether another index and a sort cost less is for the estimates to say.
    let is_settled = |plan: &SelectPlan| {
        reader == Reader::Cursor
            || plan.is_volatile
            || !plan.read.as_ref().is_some_and(|read| read.forgoes_index)
    };
    if let Some(mut plan) = plan_select(&query, &cx.catalog)?.filter(is_settled) {
        plan.otherwise = otherwise(&plan, query);
        return Ok(PlanKind::Select(plan));
    }
    if let Some(mut plan) = PartitionTreeSelect::of(&query, &cx.catalog)? {
        plan.model.otherwise = otherwise(&plan.model, query);
        return Ok(PlanKind::PartitionTree(Box::new(plan)));
    }
    let eval = EvalContext { call: CallContext::new(&cx.info, &cx.catalog), params: &[] };
    let plan = QueryPlan::shaped(query, &eval)?;
    if executor == "row" && plan.shape().is_none() {
        return Err(SqlError::not_built("this query with phantom.executor = row"));
    }
    Ok(PlanKind::Query(Box::new(if reader == Reader::Client { plan.for_client() } else { plan })))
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

/// The cost of returning a row from the batch executor, and of sorting it there.
const HAND_OVER: f64 = 1.0;
const SORT: f64 = 1.0;

/// Whether a query over one table is known to be cheaper in batches. `max_rows`: what the client fetches at once.
pub fn begins_in_batch(
    plan: &Plan,
    store: &StatisticsStore,
    view: &ReadView,
    eval: &EvalContext<'_>,
    max_rows: Option<u64>,
) -> Result<bool> {
    match (&plan.kind, plan.query()) {
        _ if ReaderKind::of_batches(view) != ReaderKind::Batch => Ok(false),
        (PlanKind::Select(select @ SelectPlan { read: Some(read), .. }), Some(batch)) => {
            let contents = match read.access.is_whole() {
                true => Some(Contents::of(store, view, &read.codec, eval)?),
                false => Contents::analyzed(store, view, &read.codec, eval)?,
            };
            let Some(contents) = contents.filter(|contents| contents.rows >= LARGE_TABLE) else {
                return Ok(false);
            };
            let path = read.cheapest(store, view, eval)?;
            let read = if matches!(path, AccessPath::Custom(_)) { read.by(&path) } else { read };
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
    let recheck = recheck_cost(read);
    let with_recheck = |path: &TableRead| {
        let (cost, named) = contents.cost(&path.access, reader);
        let may_be_exact = reader == ReaderKind::Row && path.if_exact.is_some();
        cost + if may_be_exact { 0.0 } else { named.rows * recheck }
    };
    (named.is_known || read.access.is_whole())
        .then(|| read.paths().map(with_recheck).fold(f64::MAX, f64::min))
}

/// Of the operators that one of its access paths searches an inverted index for, on one row.
fn recheck_cost(read: &TableRead) -> f64 {
    read.paths().map(|path| path.access.recheck_cost()).fold(0.0, f64::max)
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
    let scan = contents.cost_of_scan(contents.rows, ReaderKind::Batch) + contents.rows * recheck_cost(read);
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
