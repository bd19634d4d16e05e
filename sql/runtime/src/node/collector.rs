//! Background garbage collection: schedules the rounds of `txn`'s collector, and erases the storage of dropped and truncated
//! tables.
//!
//! A DROP or TRUNCATE records the span of keys that it gave up in its own transaction (`catalog::store`).
//! Once the safe point has passed that record nobody can read the span any more: it is erased, then the
//! record goes. A crash in between finds the record again, and erasing twice changes nothing. The record of a span
//! that reaches into an unavailable range stays until that returns, and the rest of the span is erased meanwhile.

use super::{SqlNode, drop_records};
use parking_lot::Mutex;
use sql_catalog::catalog::store;
use sql_catalog::txn_error;
use sql_types::Result;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use txn::{SpanSet, TxnOptions};

/// Rounds within the time that history is retained.
const ROUNDS: u32 = 20;
/// The same for the B+tree: each may cost an entry of the log.
const BTREE_ROUNDS: u32 = 10;
/// Bounds of the pause between two rounds.
const SHORTEST: Duration = Duration::from_millis(50);
const MAX_INTERVAL: Duration = Duration::from_secs(10);
/// After its compactions the collector waits for so many times as long as they took, but at most for the time that history is
/// retained. A compaction takes along the newest files of all tables, so under steady writes it costs far more than it seems to.
const REST: u32 = 10;

/// Collects until the node stops.
pub(super) fn start(node: &Arc<SqlNode>) {
    let began = Instant::now();
    let pause = (node.db.gc_ttl() / ROUNDS).clamp(SHORTEST, MAX_INTERVAL);
    // Apart, because rewriting a table takes long and the safe point must go on.
    spawn(
        node,
        every(pause, Arc::downgrade(node), async move |node: Arc<SqlNode>| {
            node.db.advance_gc(began.elapsed()).await.map(drop).map_err(txn_error)
        }),
    );
    let (not_before, erased) = (Mutex::new(began), Mutex::default());
    spawn(
        node,
        every(pause, Arc::downgrade(node), async move |node: Arc<SqlNode>| {
            abandon_unfinished(&node).await?;
            erase_abandoned(&node, &erased).await?;
            compact(&node, &not_before).await
        }),
    );
    let pause = (node.db.btree_gc_ttl() / BTREE_ROUNDS).clamp(SHORTEST, MAX_INTERVAL);
    spawn(
        node,
        every(pause, Arc::downgrade(node), async move |node: Arc<SqlNode>| {
            node.db.collect_btree_garbage(began.elapsed()).await.map_err(txn_error)
        }),
    );
}

/// An interrupted round is equivalent to one that ended in a crash.
fn spawn(node: &SqlNode, periodic: impl Future<Output = ()> + Send + 'static) {
    let stops = node.stops();
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = stops => {}
            () = periodic => {}
        }
    });
}

async fn every(pause: Duration, node: Weak<SqlNode>, round: impl AsyncFn(Arc<SqlNode>) -> Result<()>) {
    loop {
        tokio::time::sleep(pause).await;
        let Some(node) = node.upgrade() else { return };
        if let Err(error) = round(node).await {
            // Nothing is lost: the next round does it.
            tracing::warn!(%error, "garbage collection");
        }
    }
}

async fn compact(node: &SqlNode, not_before: &Mutex<Instant>) -> Result<()> {
    let began = Instant::now();
    if began >= *not_before.lock() {
        node.db.collect_garbage().await.map_err(txn_error)?;
        *not_before.lock() = Instant::now() + (began.elapsed() * REST).min(node.db.gc_ttl());
    }
    Ok(())
}

/// A restore or a load holds the safe point below its records. So a record that is there and has stayed is of one that has failed.
async fn abandon_unfinished(node: &SqlNode) -> Result<()> {
    let db = &node.db;
    let old = store::unfinished(&db.view(db.gc_safe_point())).await?;
    if old.is_empty() {
        return Ok(());
    }
    let (left, mut txn) =
        (store::unfinished(&db.view(db.snapshot_ts())).await?, db.begin(TxnOptions::default()));
    for (key, span) in old.into_iter().filter(|record| left.contains(record)) {
        txn.require_alive(key.clone());
        txn.delete(key);
        txn.put(store::abandoned_key(&span).into(), span.hi.into());
    }
    txn.commit().await.map(drop).map_err(txn_error)
}

/// Erases the storage that was dropped at or below the safe point. `erased` has the parts that are gone of the spans whose records
/// have stayed.
async fn erase_abandoned(node: &SqlNode, erased: &Mutex<SpanSet>) -> Result<()> {
    let db = &node.db;
    let given_up = store::abandoned(&db.view(db.gc_safe_point())).await?;
    if given_up.is_empty() {
        return Ok(());
    }
    // A record that went in an earlier round is seen there for as long as history is retained.
    let left = store::abandoned(&db.view(db.snapshot_ts())).await?;
    let (due, unerasable) =
        (given_up.into_iter().filter(|record| left.contains(record)), db.unerasable_spans());
    let (waiting, whole): (Vec<_>, Vec<_>) = due.partition(|(_, span)| unerasable.meets(span));
    let parts = SpanSet::from_iter(waiting.into_iter().map(|(_, span)| span)).difference(&unerasable);
    let (keys, mut spans): (Vec<_>, Vec<_>) = whole.into_iter().unzip();
    spans.extend_from_slice(&parts.difference(&erased.lock()));
    db.erase(spans).await.map_err(txn_error)?;
    *erased.lock() = parts;
    if keys.is_empty() {
        return Ok(());
    }
    let mut txn = db.begin(TxnOptions::default());
    keys.into_iter().for_each(|key| txn.delete(key));
    txn.commit().await.map_err(txn_error)?;
    // Each recorded drop abandons storage, so no other round has anything to trim.
    drop_records::trim(db).await
}
