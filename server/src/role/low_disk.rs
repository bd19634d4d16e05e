//! Compacts expired row versions while the disk is full, on the leader and on followers.

use super::Role;
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::vfs::{RealVfs, Vfs};
use txn::TxnDb;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a pass, in multiples of its duration: a disk that is full of live rows must not keep a core busy.
const PAUSE_FACTOR: u32 = 4;

/// Runs until `db` is dropped.
pub(super) fn start(role: &Role, db: &Arc<TxnDb>) {
    let (cluster, db) = (Arc::downgrade(&role.node.cluster), Arc::downgrade(db));
    let dir = role.config.data_dir.clone();
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let Some(db) = db.upgrade() else { return };
            if !cluster.upgrade().is_some_and(|node| node.has_full_disk()) {
                continue;
            }
            let (dir, began) = (dir.clone(), Instant::now());
            // The other half stays free for checkpoints and the log.
            let pass = move || db.compact_within(RealVfs.room(&dir)?.free / 2);
            if let Ok(Err(error)) = tokio::task::spawn_blocking(pass).await {
                tracing::warn!(%error, "garbage collection");
            }
            tokio::time::sleep(began.elapsed() * PAUSE_FACTOR).await;
        }
    });
}
