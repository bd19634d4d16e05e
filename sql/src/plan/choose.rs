//! Which executor runs a query. Both gates are here: `plan_query` goes by its shape when it is planned, `may_be_short` by the
//! sizes of its tables each time that it starts.

use super::nested::plan_nested;
use super::prepare::PlanContext;
use super::pull_up::pull_up;
use super::select::plan_select;
use super::size::rows_of;
use super::{FamilySelect, NestedSource, PlanKind};
use crate::catalog::CatalogSnapshot;
use crate::ir::Query;
use crate::plan::{BatchPlan, NestedPlan, NestedQuery};
use crate::statistics::StatisticsStore;
use crate::table::TableCodec;
use crate::{Oid, Result, SqlError};
use txn::ReadView;

pub(super) fn executor(cx: &PlanContext) -> &str {
    cx.info.settings.get("phantom.executor").map_or("auto", String::as_str)
}

/// The path of a query: the row executor where it can, unless `phantom.executor` names one.
pub(super) fn plan_query(cx: &PlanContext, mut query: Query) -> Result<PlanKind> {
    pull_up(&mut query)?;
    let executor = executor(cx);
    let batch = |query| PlanKind::Batch(Box::new(BatchPlan::new(query)));
    if executor == "relational" {
        return Ok(batch(query));
    }
    if let Some(plan) = plan_select(&query, &cx.catalog)? {
        return Ok(PlanKind::Select(plan));
    }
    if let Some(plan) = FamilySelect::of(&query, &cx.catalog)? {
        return Ok(PlanKind::Family(Box::new(plan)));
    }
    match plan_nested(&query, &cx.catalog)? {
        Some(plan) => Ok(PlanKind::Nested(Box::new(plan))),
        None if executor == "point" => Err(SqlError::not_built("this query with phantom.executor = point")),
        None => Ok(batch(query)),
    }
}

/// Stored rows that a query reads in the row executor. They take about as long as planning for the batch executor.
pub(crate) const MOST_ROWS: usize = 2048;

/// Tables that are read from their beginning to their end, and look too large for that.
pub(crate) fn large_reads(
    nested: &NestedPlan,
    catalog: &CatalogSnapshot,
    view: &ReadView,
    store: &StatisticsStore,
) -> Result<Vec<Oid>> {
    let mut found = vec![];
    let mut visit = |query: &NestedQuery| -> Result<()> {
        let stops = query.limit.is_some() && query.is_plain();
        for read in query.tables.iter().filter_map(|table| table.source.stored()) {
            if read.access.is_whole() && !stops && rows_of(store, view, &read.codec)? > MOST_ROWS as f64 {
                found.push(read.codec.table.oid);
            }
        }
        for table in &query.tables {
            let NestedSource::Family(family) = &table.source else { continue };
            let (table, stops) =
                (family.model.codec.table.oid, stops || (query.limit.is_some() && query.is_led));
            let is_whole = family.model.access.is_whole() && !family.pruning.narrows();
            if is_whole && !stops && is_large_family(table, catalog, view, store)? {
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

fn is_large_family(
    table: Oid,
    catalog: &CatalogSnapshot,
    view: &ReadView,
    store: &StatisticsStore,
) -> Result<bool> {
    let mut rows = 0.0;
    for member in catalog.family(table).into_iter().filter(|member| member.partitioned.is_none()) {
        rows += rows_of(store, view, &*TableCodec::of(catalog, member.oid)?)?;
        if rows > MOST_ROWS as f64 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether the rows are few, as far as is known: no large table is read whole.
pub(crate) fn may_be_short(
    nested: &NestedPlan,
    catalog: &CatalogSnapshot,
    view: &ReadView,
    store: &StatisticsStore,
) -> Result<bool> {
    Ok(large_reads(nested, catalog, view, store)?.into_iter().all(|table| store.tries.is_small(table)))
}
