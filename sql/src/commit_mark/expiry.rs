//! Removes commit marks after a day in which the cluster has run, so a wrong clock expires none.
//! An hourly scan costs less than an index by time, which every commit would write.

use super::{CommitMark, FENCES, GLOBAL_MARKS, SID, slots};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::backup_values::micros_of;
use sql_state::shared::commit_mark::{XID_OUTCOMES, XID_STARTS};
use sql_types::Result;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::key::{prefix_span, table_prefix};
use txn::{Direction, Isolation, Key, KvBlock, Span, TxnDb, TxnOptions};

const RETENTION: Duration = Duration::from_hours(24);
const INTERVAL: Duration = Duration::from_hours(1);
/// A node that never leads for a whole `INTERVAL` must still remove marks, but not while its clients reconnect.
const FIRST_DELAY: Duration = Duration::from_mins(1);
/// What one transaction reads.
const BATCH_ROWS: usize = 1024;
const BATCH_BYTES: usize = 1 << 20;

/// Removes expired marks until the node stops.
pub(crate) fn start(node: &Arc<SqlNode>) {
    let (stops, node) = (node.stops(), Arc::downgrade(node));
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = stops => {}
            () = run(node) => {}
        }
    });
}

async fn run(node: Weak<SqlNode>) {
    tokio::time::sleep(FIRST_DELAY).await;
    while let Some(db) = node.upgrade().map(|node| node.db.clone()) {
        let cutoff = micros_of(db.timeline().before(db.clock(), RETENTION));
        if let Err(error) = remove_older(&db, cutoff).await {
            tracing::warn!(%error, "expired commit marks were not removed");
        }
        drop(db);
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Removes the marks that were written before `cutoff` (see `CommitMark::written`), and returns their number.
pub async fn remove_older(db: &Arc<TxnDb>, cutoff: i64) -> Result<usize> {
    let span_of = |index| prefix_span(&table_prefix(SID, index));
    // An unavailable range must not keep the marks of the others.
    let mut outcomes = vec![];
    for span in [GLOBAL_MARKS, FENCES].map(span_of).into_iter().chain(slots::parts(db)) {
        outcomes.push(remove_from(db, span, cutoff).await);
    }
    // The starts go first, because a start without its outcome would mean a rollback.
    for index in [XID_STARTS, XID_OUTCOMES] {
        outcomes.push(Ok(remove_from(db, span_of(index), cutoff).await?));
    }
    outcomes.into_iter().sum()
}

async fn remove_from(db: &Arc<TxnDb>, mut rest: Span, cutoff: i64) -> Result<usize> {
    let (mut block, mut removed) = (KvBlock::default(), 0);
    loop {
        // At this level the commit fails if a key has been used again since it was read.
        let mut txn = db.begin(TxnOptions { isolation: Isolation::RepeatableRead, ..TxnOptions::default() });
        txn.start_statement();
        let mut scan = txn.view().scan(rest.clone(), Direction::Forward);
        if !scan.next_block(BATCH_ROWS, BATCH_BYTES, &mut block).await.map_err(txn_error)? {
            return Ok(removed);
        }
        drop(scan);
        for (key, row) in block.iter() {
            if CommitMark::decode(row)?.written < cutoff {
                txn.delete(Key::copy_from_slice(key));
                removed += 1;
            }
        }
        if let Some((last, _)) = block.iter().last() {
            rest.lo = prefix_span(last).hi;
        }
        txn.commit().await.map_err(txn_error)?;
        tokio::task::yield_now().await;
    }
}
