//! The catalog on several nodes: the meta leader commits every change, and each gateway repeats it on a copy.

use super::{CatalogStore, catalog_span, decode};
use crate::catalog::Change;
use crate::txn_error;
use sql_types::Result;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use storage::Ts;
use storage::engine::Direction;
use txn::{KvBlock, ReadView, TxnDb};

type Acknowledged = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The gateways, as the meta leader's catalog sees them. A future ends when none of them can answer a client without the news.
pub trait Subscribers: Send + Sync {
    /// A commit is about to take its timestamp.
    fn begin_commit(&self) -> Acknowledged;
    /// `ts` is `None` if nothing has committed.
    fn end_commit(&self, changes: &[Change], ts: Option<Ts>) -> Acknowledged;
}

impl CatalogStore {
    /// At the meta leader. Only the first call counts.
    pub fn subscribe(&self, gateways: Box<dyn Subscribers>) {
        self.subscribers.get_or_init(|| gateways);
    }

    /// Waits until the commit in progress, if there is one, is published.
    pub async fn await_commit(&self) {
        drop(self.committing.lock().await);
        drop(self.is_committing_remotely.subscribe().wait_for(|is_committing| !is_committing).await);
    }

    /// At a gateway: `Subscribers::begin_commit`.
    pub fn begin_remote_commit(&self) {
        self.is_committing_remotely.send_replace(true);
    }

    /// At a gateway: `Subscribers::end_commit`, in the order of the commits. The copy may have been loaded after this one.
    pub fn end_remote_commit(&self, changes: &[Change], ts: Option<Ts>, safe_point: Ts) {
        if let Some(ts) = ts.filter(|ts| ts.0 > self.last_published()) {
            self.history.note(&self.databases.load(), changes, ts, safe_point);
            self.publish(self.with(changes), ts);
        }
        self.is_committing_remotely.send_replace(false);
    }

    /// At a gateway under a new meta leader, before it serves that: publishes the commit that the last one had begun, if it has
    /// happened. There is no other, since each waits until the gateway knows of its beginning.
    pub async fn catch_up(&self, db: &Arc<TxnDb>) -> Result<()> {
        if !*self.is_committing_remotely.borrow() {
            return Ok(());
        }
        let now = rows(db.view(db.snapshot_ts())).await?;
        let ts = db.last_change(catalog_span()).await.map_err(txn_error)?;
        let mut changes = vec![];
        if ts.0 > self.last_published() {
            let before = rows(db.view(ts.prev())).await?;
            for (key, row) in before.iter().filter(|(key, _)| !now.contains_key(*key)) {
                let (database, removed) = decode(key, row)?;
                changes.push(Change::Remove { database, oid: removed.oid() });
            }
            for (key, row) in now.iter().filter(|(key, row)| before.get(*key) != Some(row)) {
                changes.push(Change::Put(Arc::new(decode(key, row)?.1)));
            }
        }
        self.end_remote_commit(&changes, Some(ts), db.gc_safe_point());
        Ok(())
    }
}

/// The stored descriptors. Those of shared objects, and so databases, come first.
async fn rows(view: ReadView) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let (mut scan, mut block) = (view.scan(catalog_span(), Direction::Forward), KvBlock::default());
    let mut rows = BTreeMap::new();
    loop {
        let has_more = scan.next_block(1024, 1 << 20, &mut block).await.map_err(txn_error)?;
        rows.extend(block.iter().map(|(key, row)| (key.to_vec(), row.to_vec())));
        if !has_more {
            return Ok(rows);
        }
    }
}
