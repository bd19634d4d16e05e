//! ANALYZE: a random `sample` of a table's rows, then from it the statistics of each `column`, of each indexed `expression` and of each `group` of columns
//! that CREATE STATISTICS names. A table with others below it gets those of all their rows, from the same pass.
//! Inverted indexes get the statistics of their `terms`.
//!
//! Of a large table only some key ranges are read (`key_ranges`). For auto-analyze (`automatic`) and VACUUM ANALYZE,
//! a table is large much sooner.

pub mod automatic;
mod column;
mod expression;
mod group;
mod key_ranges;
mod sample;
mod terms;

use crate::node::SqlNode;
use crate::resources::threads::stopped;
use column::column_statistics;
use futures::future::BoxFuture;
use group::group_statistics;
use rand::SeedableRng;
use rand::rngs::StdRng;
use sample::{Budget, Sample};
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor, storage_of};
use sql_catalog::statistics::{ColumnStatistics, Storage, TableStatistics};
use sql_plan::table::TableCodec;
use sql_types::memory::Charged;
use sql_types::{Oid, Result, SqlError};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;
use txn::ReadView;

/// A table up to this size is read whole in about the time that key ranges of it take.
const WHOLE: Budget = Budget { rows: MAX_WHOLE_ROWS, bytes: 64 << 20 };
/// With a bounded `Extent`, a table of more rows is sampled by key ranges.
pub const MAX_WHOLE_ROWS: u64 = 500_000;
/// The statement reads so much of a table for an exact count of its rows: a few seconds.
const WHOLE_ON_REQUEST: Budget = Budget { rows: 10_000_000, bytes: 2 << 30 };
/// How far a count of the rows may be from their estimate and still be believed.
const BELIEVED: f64 = 0.1;

/// How much of a table is read.
#[derive(Clone, Copy)]
pub enum Extent {
    Requested,
    /// `counted`: its rows by the counters, which miss changes before the node became the leader.
    Bounded {
        counted: u64,
    },
}

/// Gathers the statistics of a table, as `view` shows it, and keeps them; also those of the partitions below it that are
/// `wanted`. Returns these tables with their rows.
pub fn analyze<'a>(
    node: &'a Arc<SqlNode>,
    catalog: &'a Arc<CatalogSnapshot>,
    table: Oid,
    wanted: &'a (dyn Fn(Oid) -> bool + Sync),
    extent: Extent,
    view: ReadView,
    cancel: CancelToken,
) -> BoxFuture<'a, Result<Vec<(Oid, i64)>>> {
    Box::pin(async move {
        let mut pass = Pass { node, catalog, wanted, extent, view: view.pinned(), cancel, done: vec![] };
        pass.gather(&TableCodec::of(catalog, table)?.table).await?;
        Ok(pass.done)
    })
}

struct Pass<'p> {
    node: &'p Arc<SqlNode>,
    catalog: &'p Arc<CatalogSnapshot>,
    wanted: &'p (dyn Fn(Oid) -> bool + Sync),
    extent: Extent,
    view: ReadView,
    cancel: CancelToken,
    done: Vec<(Oid, i64)>,
}

impl Pass<'_> {
    /// The sample of a table, or of all its partitions.
    async fn gather(&mut self, table: &TableDescriptor) -> Result<Sample> {
        sql_types::stack::check()?;
        let catalog = self.catalog;
        let mut sample = self.read(table.oid, self.extent).await?;
        let partitions: Vec<&TableDescriptor> = catalog.children(table.oid).filter(is_partition).collect();
        for partition in partitions {
            let below = Box::pin(self.gather(partition)).await?;
            sample.add(&below, &ColumnMap::between(table, partition)?);
        }
        if !(self.wanted)(table.oid) {
            return Ok(sample);
        }
        let with_children = self.with_children(table, &sample).await?;
        let codec = TableCodec::of(catalog, table.oid)?;
        let bytes = key_ranges::bytes_of(&self.view, storage_of(table)).await?;
        let row_bytes = Some(key_ranges::bytes_of(&self.view, codec.span()).await?);
        let catalog = catalog.clone();
        let (sample, mut statistics) = blocking_task(move || {
            let (mut statistics, rows) = (statistics_of(&codec, &mut sample, with_children), sample.rows);
            statistics.expressions =
                expression::expression_statistics(&codec, &catalog, sample.sampled(), rows);
            statistics.terms = terms::term_statistics(&codec, &catalog, sample.sampled());
            Ok((sample, statistics))
        })
        .await?;
        statistics.storage = Some(Storage { id: table.storage_id, bytes, row_bytes });
        statistics.read_at = Some(self.view.ts());
        statistics.is_regional = self.catalog.has_regional_rows(table);
        self.done.push((table.oid, statistics.rows as i64));
        self.node.put_statistics((table.oid, table.database), statistics).await?;
        Ok(sample)
    }

    /// `None`: no table inherits from it. Temporary ones are left out, as other sessions read what is stored.
    async fn with_children(&self, table: &TableDescriptor, own: &Sample) -> Result<Option<Sample>> {
        if table.partitioned.is_some() || !self.catalog.heads_partition_tree(table) {
            return Ok(None);
        }
        let mut all = own.clone();
        let extent = match self.extent {
            Extent::Requested => Extent::Requested,
            Extent::Bounded { .. } => Extent::Bounded { counted: 0 },
        };
        for child in self.catalog.partition_tree(table.oid).into_iter().skip(1) {
            if child.schema == table.schema || !self.catalog.is_temporary(child.schema) {
                all.add(&self.read(child.oid, extent).await?, &ColumnMap::between(table, child)?);
            }
        }
        Ok(Some(all))
    }

    async fn read(&self, table: Oid, extent: Extent) -> Result<Sample> {
        let (codec, view, cancel) = (TableCodec::of(self.catalog, table)?, &self.view, &self.cancel);
        cancel.check()?;
        // The same rows give the same statistics, and so the same plans.
        let random = || StdRng::seed_from_u64(seed_of(&codec.table.name));
        let (budget, counted) = match extent {
            Extent::Requested => (WHOLE_ON_REQUEST, 0),
            Extent::Bounded { counted } => (WHOLE, counted),
        };
        if counted <= budget.rows
            && let Some(sample) = Sample::of_all(&codec, view, budget, random(), cancel).await?
        {
            return Ok(sample);
        }
        let is_resolving = self.node.db.is_resolving(&codec.span());
        let (view, own_cancel, random) = (view.clone(), cancel.clone(), random());
        let walk = async move { key_ranges::sample(&codec, &view, is_resolving, random, &own_cancel).await };
        let walk = AbortOnDropHandle::new(self.node.engine.spawn(Charged::inherited(walk))?);
        let mut sample = walk.await.map_err(ended_early)??;
        if counted.abs_diff(sample.rows) as f64 <= BELIEVED * sample.rows as f64 {
            sample.rows = counted;
        }
        Ok(sample)
    }
}

/// Partitions of one table must not draw the same numbers.
fn seed_of(name: &str) -> u64 {
    name.bytes().fold(0, |seed: u64, byte| seed.wrapping_mul(257).wrapping_add(u64::from(byte)))
}

fn is_partition(table: &&TableDescriptor) -> bool {
    table.partition.is_some()
}

async fn blocking_task<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(ended_early)?
}

fn ended_early(error: JoinError) -> SqlError {
    if error.is_cancelled() { stopped() } else { SqlError::internal(format!("ANALYZE ended early: {error}")) }
}

/// `option`: the column option that overrides the number of distinct values.
fn columns_of(codec: &TableCodec, sample: &mut Sample, option: &str) -> BTreeMap<i16, ColumnStatistics> {
    let (rows, sampled) = (sample.rows, sample.sampled());
    let mut columns = BTreeMap::new();
    for column in codec.table.live_columns().filter(|it| !sampled.is_empty() && !it.is_computed_on_read) {
        let at = column.number as usize - 1;
        let mut statistics = column_statistics(codec.column_type(at), at, sampled, rows);
        let configured = column.options.iter().find(|(name, _)| name == option);
        let configured =
            configured.and_then(|(_, count)| count.parse::<f64>().ok()).filter(|count| *count != 0.0);
        statistics.distinct = configured.unwrap_or(statistics.distinct);
        columns.insert(column.number, statistics);
    }
    columns
}

fn statistics_of(codec: &TableCodec, sample: &mut Sample, with_children: Option<Sample>) -> TableStatistics {
    const INHERITED: &str = "n_distinct_inherited";
    let inherited = with_children.map(|mut all| columns_of(codec, &mut all, INHERITED)).unwrap_or_default();
    let own = if codec.table.partitioned.is_some() { INHERITED } else { "n_distinct" };
    let columns = columns_of(codec, sample, own);
    let (rows, sampled) = (sample.rows, sample.sampled());
    let requested = codec.table.statistics.iter();
    let groups = requested
        .filter_map(|requested| Some((requested.oid.0, group_statistics(codec, requested, sampled, rows)?)));
    TableStatistics { rows: rows as f64, columns, inherited, groups: groups.collect(), ..Default::default() }
}
