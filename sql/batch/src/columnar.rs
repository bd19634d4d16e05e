//! Builds and drops the columnar copies of tables. `scan` reads them.
//!
//! Scans request missing segments (`wish`), and tables with the parameter `columnar` are checked periodically (`start`). One
//! task of the lowest priority serves both; ANALYZE builds the copy itself (`complete`), but not with VACUUM (`schedule`).
//! `due` finds the key ranges that need new segments, `build` writes them, `shred` adds paths of jsonb columns, and
//! `stored` defines the value formats.

mod build;
mod due;
mod shred;
pub(super) mod stored;

pub(super) use due::{is_worn, min_rows};

use due::{KeyRange, RebuildScope};
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::Descriptor;
use sql_catalog::txn_error;
use sql_plan::table::{Columnar, TableCodec};
use sql_runtime::node::SqlNode;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Interval between two checks of the tables that have a parameter.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// After a table that had work: one that changes all the time must not take a CPU for itself.
const REST: Duration = Duration::from_millis(200);
/// After an error, which is a full disk most of the time.
const LONG_REST: Duration = Duration::from_secs(30);
/// Interval between two checks of what ANALYZE waits for.
const POLL: Duration = Duration::from_millis(10);
/// A copy that is unused between two checks at this interval is dropped. Every round uses a copy that is `on`.
const UNUSED: Duration = Duration::from_secs(8 * 24 * 3600);
/// Segments that are worth a flush of the engine, so that a crash does not take them.
const WORTH_FLUSH: usize = 8;

/// Runs rounds until the node stops, or a meta leader's own SQL layer runs them.
pub fn start(node: &Arc<SqlNode>) -> Result<()> {
    let weak = Arc::downgrade(node);
    let rounds = async move {
        let mut looked = Instant::now();
        loop {
            tokio::time::sleep(ROUND_INTERVAL).await;
            let Some(node) = weak.upgrade().filter(|node| !node.db.is_beside_meta_leader()) else { return };
            let mut done = round(&node);
            if looked.elapsed() >= UNUSED {
                (done, looked) = (done.and(node.drop_unused_copies()), Instant::now());
            }
            if let Err(error) = done {
                tracing::warn!(%error, "columnar copies");
            }
        }
    };
    node.engine.spawn_low(rounds).map(drop)
}

fn round(node: &Arc<SqlNode>) -> Result<()> {
    let Some(copies) = node.db.copies() else { return Ok(()) };
    for catalog in node.catalog.all() {
        for object in catalog.objects() {
            if let Descriptor::Table(table) = &**object
                && Columnar::of(table) != Columnar::Auto
            {
                wish(node, &TableCodec::of(&catalog, table.oid)?);
            }
        }
    }
    Ok(copies.sweep()?)
}

/// Schedules an update of a table's copy.
pub(super) fn wish(node: &Arc<SqlNode>, codec: &Arc<TableCodec>) {
    if node.columnar.wish(codec) {
        // It fails when the node stops.
        drop(node.engine.spawn_low(serve(Arc::downgrade(node))));
    }
}

async fn serve(node: Weak<SqlNode>) {
    while let Some(node) = node.upgrade() {
        let Some(codec) = node.columnar.next() else { return };
        let rest = match tend(&node, &codec).await {
            Ok(0) => continue,
            Ok(_) => REST,
            // Rows of a newer schema: the next wish brings it.
            Err(error) if error.code() == SqlState::SERIALIZATION_FAILURE => REST,
            Err(error) => {
                tracing::warn!(%error, table = codec.table.name, "a columnar copy is not built, and rows are read instead");
                LONG_REST
            }
        };
        drop(node);
        tokio::time::sleep(rest).await;
    }
}

/// Returns how many segments were made.
async fn tend(node: &Arc<SqlNode>, wished: &Arc<TableCodec>) -> Result<usize> {
    let Some(codec) = committed(node, wished)? else { return Ok(0) };
    let Some(_mine) = node.columnar.begin(&codec) else { return Ok(0) };
    if node.db.is_resolving(&codec.span()) {
        return Ok(0);
    }
    let key_ranges = due::key_ranges(&node.db, &codec, RebuildScope::Enough)?;
    let work = node.engine.spawn_low(work(node.clone(), codec, key_ranges, CancelToken::default()))?;
    finish(node, work.await.map_err(ended_early)??)
}

/// Has the copy of a table of so many rows built in the background, once a load of it has been resolved.
pub fn schedule(node: &Arc<SqlNode>, database: Oid, table: Oid, rows: f64) -> Result<()> {
    let wanted = codec_now(node, database, table)?.filter(|codec| codec.columnar_format().is_wanted(rows));
    let (Some(codec), weak) = (wanted, Arc::downgrade(node)) else { return Ok(()) };
    let request = async move {
        while weak.upgrade().is_some_and(|node| node.db.is_resolving(&codec.span())) {
            tokio::time::sleep(REST).await;
        }
        if let Some(node) = weak.upgrade() {
            wish(&node, &codec);
        }
    };
    node.engine.spawn_low(request).map(drop)
}

/// Builds all that a table of so many rows lacks of its copy, on all CPUs.
pub async fn complete(
    node: &Arc<SqlNode>,
    database: Oid,
    table: Oid,
    rows: f64,
    cancel: &CancelToken,
) -> Result<()> {
    let Some(codec) = codec_now(node, database, table)? else { return Ok(()) };
    if !codec.columnar_format().is_wanted(rows) {
        return Ok(());
    }
    let (own, cancel) = (node.clone(), cancel.clone());
    node.engine
        .spawn(async move { complete_here(&own, &codec, &cancel).await })?
        .await
        .map_err(ended_early)?
}

async fn complete_here(node: &Arc<SqlNode>, codec: &Arc<TableCodec>, cancel: &CancelToken) -> Result<()> {
    let _mine = loop {
        cancel.check()?;
        node.db.view(node.db.snapshot_ts()).check().map_err(txn_error)?;
        if let Some(mine) = node.columnar.begin(codec).filter(|_| !node.db.is_resolving(&codec.span())) {
            break mine;
        }
        tokio::time::sleep(POLL).await;
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let shares = due::shares(&node.db, due::key_ranges(&node.db, codec, RebuildScope::All)?, threads)?;
    let start = |share| node.engine.spawn(work(node.clone(), codec.clone(), share, cancel.clone()));
    let mut built = 0;
    for share in shares.into_iter().map(start).collect::<Result<Vec<_>>>()? {
        built += share.await.map_err(ended_early)??;
    }
    finish(node, built).map(drop)
}

async fn work(
    node: Arc<SqlNode>,
    codec: Arc<TableCodec>,
    key_ranges: Vec<KeyRange>,
    cancel: CancelToken,
) -> Result<usize> {
    let mut built = 0;
    for mut key_range in key_ranges {
        while build::next_segment(&node, &codec, &mut key_range)? {
            built += 1;
            cancel.check()?;
            if committed(&node, &codec)?.is_none() {
                return Ok(built);
            }
            // Here the node's end can stop it.
            tokio::task::yield_now().await;
        }
    }
    Ok(built)
}

fn finish(node: &SqlNode, built: usize) -> Result<usize> {
    if let Some(copies) = node.db.copies() {
        copies.sweep()?;
        if built >= WORTH_FLUSH {
            copies.make_durable()?;
        }
    }
    Ok(built)
}

/// The table as committed: a scan's own schema may be rolled back. A follower has no catalog, and is given committed
/// descriptors only.
fn committed(node: &SqlNode, wished: &Arc<TableCodec>) -> Result<Option<Arc<TableCodec>>> {
    if node.catalog.is_empty() {
        return Ok(Some(wished.clone()));
    }
    let codec = codec_now(node, wished.table.database, wished.table.oid)?;
    Ok(codec.filter(|codec| codec.table.storage_id == wished.table.storage_id))
}

fn codec_now(node: &SqlNode, database: Oid, table: Oid) -> Result<Option<Arc<TableCodec>>> {
    let catalog = node.catalog.snapshot(database).filter(|catalog| catalog.table(table).is_some());
    catalog.map(|catalog| TableCodec::of(&catalog, table)).transpose()
}

fn ended_early(error: tokio::task::JoinError) -> SqlError {
    SqlError::internal(format!("building a columnar copy ended early: {error}"))
}
