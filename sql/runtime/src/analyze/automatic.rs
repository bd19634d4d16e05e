//! Auto-analyze: one table at a time, once enough of its rows have changed.
//!
//! It takes no lock and belongs to no session: it reads a snapshot, so DDL goes on beside it. What it finds of a table that was
//! dropped, emptied or rewritten meanwhile names the old storage, and is replaced or removed in a later round.

use super::key_ranges::bytes_of;
use super::{Extent, Pass};
use crate::node::SqlNode;
use rustc_hash::{FxHashMap, FxHashSet};
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, storage_of};
use sql_catalog::settings::AutoAnalyze;
use sql_catalog::statistics::{GUESSED_ROW, TableId};
use sql_state::shared::stats::{RelationCount, RelationKind};
use sql_types::{Oid, Result};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause between two rounds over all tables.
const TICK: Duration = Duration::from_secs(1);
/// The number of changed rows from which a table is analyzed before the naptime ends: a wrong plan for fewer costs little.
const LOAD_ROWS: f64 = 10_000.0;
/// The same for rows that were not counted.
const LOAD_BYTES: f64 = 4e6;
/// A load that goes on is not waited for once it has brought so many times the rows that the statistics know.
const LOAD_GROWTH: f64 = 4.0;
/// A table is left alone for so many times as long as it took.
const REST: u32 = 10;
/// Bytes that a table may have gained, beyond doubling, without anybody having counted the changes.
const UNNOTICED_BYTES: u64 = 1 << 20;

/// What the rounds remember of a table.
struct Watched {
    storage: u64,
    /// Rows that were there before changes were counted, and that the statistics do not know.
    uncounted: f64,
    /// Those that have found it without statistics.
    rounds: u64,
    /// Changed rows in the round before.
    changed: f64,
    due_since: Option<Instant>,
    not_before: Instant,
}

impl Watched {
    /// Whether the table is due. `known`: its row count according to its statistics.
    fn is_due(&mut self, changed: f64, known: f64, settings: &AutoAnalyze, now: Instant) -> bool {
        let has_many_uncounted = self.uncounted >= LOAD_BYTES / GUESSED_ROW;
        let is_large = changed >= LOAD_ROWS || has_many_uncounted;
        // Of a small table a count is better than a guess from its bytes.
        let is_guessed = self.uncounted > changed && (changed == 0.0 || has_many_uncounted);
        let (changed, known) = if is_guessed { (self.uncounted, 0.0) } else { (changed, known) };
        let is_quiescent = std::mem::replace(&mut self.changed, changed) == changed;
        if changed <= settings.threshold + settings.scale_factor * known {
            self.due_since = None;
            return false;
        }
        let has_waited = now - *self.due_since.get_or_insert(now) >= settings.naptime;
        let is_loaded = is_large && (is_quiescent || changed >= LOAD_GROWTH * known);
        (has_waited || is_loaded) && now >= self.not_before
    }
}

struct Rounds {
    watched: FxHashMap<TableId, Watched>,
    /// Tables that have been there. One that has statistics and is not among them may be that of an open transaction.
    seen: FxHashSet<TableId>,
    /// The versions of the catalog and of the statistics at the last search for tables that have become regional.
    searched: Option<(u64, u64)>,
}

/// Analyzes until the node stops. A round that is interrupted has stored whole tables' statistics or none.
pub fn start(node: &Arc<SqlNode>) {
    let mut rounds =
        Rounds { watched: FxHashMap::default(), seen: node.statistics.tables().collect(), searched: None };
    let (stops, node) = (node.stops(), Arc::downgrade(node));
    let periodic = async move {
        loop {
            sleep(TICK).await;
            let Some(node) = node.upgrade() else { return };
            if let Err(error) = rounds.withdraw_regional_values(&node).await {
                tracing::warn!(%error, "the stored statistics of a regional table still hold values");
            }
            if let Err(error) = rounds.round(&node).await {
                tracing::info!(%error, "statistics of dropped tables are kept for now");
            }
        }
    };
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = stops => {}
            () = periodic => {}
        }
    });
}

impl Rounds {
    /// A table may have been analyzed before it, or one of its partitions, came into a tablespace with regions.
    async fn withdraw_regional_values(&mut self, node: &Arc<SqlNode>) -> Result<()> {
        let versions = Some((node.catalog.last_published(), node.statistics.version()));
        if self.searched == versions {
            return Ok(());
        }
        for catalog in node.catalog.all() {
            let mut regional = tables(&catalog);
            regional.retain(|table| catalog.has_regional_rows(table));
            for table in regional {
                node.statistics.make_regional(&node.db, (table.oid, table.database)).await?;
            }
        }
        self.searched = versions;
        Ok(())
    }

    async fn round(&mut self, node: &Arc<SqlNode>) -> Result<()> {
        let mut there = FxHashSet::default();
        for catalog in node.catalog.all() {
            let settings = AutoAnalyze::of(&node.system.defaults().1);
            for table in tables(&catalog) {
                there.insert((table.oid, table.database));
                let settings = settings.under(&table.options);
                if settings.is_on && table.partitioned.is_none() && !catalog.is_temporary(table.schema) {
                    self.visit(node, table, &settings).await;
                }
                tokio::task::coop::consume_budget().await;
            }
        }
        self.watched.retain(|table, _| there.contains(table));
        let is_gone =
            |table: &TableId| table.1 != Oid::NONE && self.seen.contains(table) && !there.contains(table);
        let gone: Vec<TableId> = node.statistics.tables().filter(is_gone).collect();
        node.statistics.remove(&node.db, gone.clone()).await?;
        if let Some(all) = node.peers.all().filter(|_| !gone.is_empty()) {
            all.forget_statistics(&gone);
        }
        self.seen = there;
        Ok(())
    }

    async fn visit(&mut self, node: &Arc<SqlNode>, table: &TableDescriptor, settings: &AutoAnalyze) {
        let id = (table.oid, table.database);
        if self.watched.get(&id).is_none_or(|watched| watched.storage != table.storage_id) {
            let Ok(uncounted) = uncounted(node, table).await else { return };
            let (storage, not_before) = (table.storage_id, Instant::now());
            self.watched.insert(
                id,
                Watched { storage, uncounted, rounds: 0, changed: 0.0, due_since: None, not_before },
            );
        }
        let Some(watched) = self.watched.get_mut(&id) else { return };
        let statistics = node.statistics.of(table).filter(|statistics| statistics.is_of(table));
        if statistics.as_ref().is_some_and(|statistics| statistics.is_of_this_run()) {
            watched.uncounted = 0.0;
        } else if statistics.is_none() {
            // The rows of a large commit are resolved after it, so the table is remeasured at growing intervals.
            watched.rounds += 1;
            if watched.rounds > 1 && watched.rounds.is_power_of_two() {
                watched.uncounted = uncounted(node, table).await.unwrap_or(watched.uncounted);
            }
        }
        let stats = node.stats.database(table.database, &node.catalog).counted(table.oid);
        let changed = stats.map_or(0, |stats| stats.get(RelationCount::ModifiedSinceAnalyze));
        let began = Instant::now();
        if !watched.is_due(changed as f64, statistics.map_or(0.0, |known| known.rows), settings, began) {
            return;
        }
        let done = Box::pin(analyze(node, table.database, table.oid)).await;
        let took = began.elapsed();
        watched.due_since = None;
        watched.not_before = Instant::now() + if done.is_ok() { took * REST } else { settings.naptime };
        match done {
            Ok(()) => tracing::debug!(table = %table.name, ?took, "analyzed"),
            Err(error) => tracing::info!(table = %table.name, %error, "not analyzed for now"),
        }
        // Many tables that are due together take half of one core.
        sleep(took).await;
    }
}

fn tables(catalog: &CatalogSnapshot) -> Vec<&TableDescriptor> {
    let tables = catalog.objects().filter_map(|object| match &**object {
        Descriptor::Table(table) => Some(table),
        _ => None,
    });
    tables.collect()
}

/// Rows of a table that came before this node counted, or without being counted: by a restore, a copy or a rewrite.
async fn uncounted(node: &SqlNode, table: &TableDescriptor) -> Result<f64> {
    let view = node.db.view(node.db.snapshot_ts());
    let bytes = bytes_of(&view, storage_of(table)).await?;
    let is_known = node.statistics.of(table).is_some_and(|known| {
        let lacks_values = known.is_regional && known.columns.is_empty();
        !lacks_values
            && known.is_of(table)
            && known.storage.is_none_or(|then| bytes <= 2 * then.bytes + UNNOTICED_BYTES)
    });
    Ok(if is_known { 0.0 } else { bytes as f64 / GUESSED_ROW })
}

async fn analyze(node: &Arc<SqlNode>, database: Oid, table: Oid) -> Result<()> {
    // The round's may be old by now.
    let Some(catalog) = node.catalog.snapshot(database) else { return Ok(()) };
    let Some(table) = catalog.table(table) else { return Ok(()) };
    let counters = node.stats.database(database, &node.catalog);
    let stats = counters.relation(table.oid, RelationKind::Table, |_| true);
    let counted = stats.live_rows(node.statistics.of(table).map_or(0, |known| known.rows as i64));
    let mark = stats.mark();
    node.refresh().await?;
    let mut pass = Pass {
        node,
        catalog: &catalog,
        wanted: &|_| true,
        extent: Extent::Bounded { counted: counted.cast_unsigned() },
        view: node.db.view(node.db.snapshot_ts()).pinned(),
        cancel: CancelToken::default(),
        done: vec![],
    };
    let rows = pass.gather(table).await?.rows;
    stats.analyzed_automatically(rows.cast_signed(), mark);
    Ok(())
}
