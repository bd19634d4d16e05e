//! Which databases have heads in which shards. A reader looks it up during an outage, so that it needs no shard of other databases.
//!
//! A commit registers its shard before it takes its timestamp, once for each database. The entries lie in a global range, and are
//! never removed. The previous release registers nothing, so they count only for the commits after the registry's start.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::RwLock;
use storage::engine::Direction;

use super::Lsn;
use super::format::{
    Head, Shard, find_pending, number_at, registered_shard, registrations, registry_start_key,
};
use crate::{Error, Key, KvBlock, ReadView, Result, Transaction, TxnDb, TxnOptions};

/// The size of the blocks in which the entries are read.
const BLOCK_BYTES: usize = 64 << 10;

/// The pairs of database and shard that this node knows to be registered.
#[derive(Default)]
pub(crate) struct Registered(RwLock<BTreeSet<(u32, Shard)>>);

impl Transaction {
    /// Registers the shard of its pending head, if it has one.
    pub(super) async fn register_shard(&mut self) -> Result<()> {
        let Some(entry @ (database, shard)) = self.shard_of_head()? else { return Ok(()) };
        if shard != Shard::GLOBAL && !self.db.registered_shards.0.read().contains(&entry) {
            self.db.put_once(shard.registration(database), Bytes::new()).await?;
            self.db.registered_shards.0.write().insert(entry);
        }
        Ok(())
    }

    fn shard_of_head(&self) -> Result<Option<(u32, Shard)>> {
        let buffer = self.buffer.read();
        let pending = find_pending(buffer.iter().map(|(key, _)| key)).and_then(|at| buffer.iter().nth(at));
        let Some((key, head)) = pending.and_then(|(key, writes)| Some((key, writes.last()?.row.as_ref()?)))
        else {
            return Ok(None);
        };
        Ok(Some((Head::decode(head)?.0.database, Shard::of(key)?)))
    }
}

impl TxnDb {
    /// Starts the registry, unless it has started or an upgrade is under way. A reader that is behind its start needs all shards.
    pub async fn track_log_shards(self: &Arc<Self>) -> Result<()> {
        if self.format() < cluster::Format::CURRENT {
            return Ok(());
        }
        let start = self.current_lsn().await?;
        self.put_once(registry_start_key(), Bytes::copy_from_slice(&start.0.to_be_bytes())).await
    }

    /// Gives a key a row, unless it has one. The future is boxed because a commit calls it.
    fn put_once<'a>(self: &'a Arc<Self>, key: Key, row: Bytes) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if self.read_newest(&key).await?.row.is_some() {
                return Ok(());
            }
            let mut txn = self.begin(TxnOptions::default());
            txn.put(key, row);
            match txn.commit().await {
                // The caller's own commit has not been sent.
                Err(Error::OutcomeUnknown) => Err(Error::LeadershipLost),
                committed => committed.map(drop),
            }
        })
    }
}

/// The shards beside the global one that may have heads of a database above `after`, as far as the view sees. `None`: any may.
pub(super) async fn shards_of(view: &ReadView, database: u32, after: Lsn) -> Result<Option<Vec<Shard>>> {
    let start = view.db().read_newest(&registry_start_key()).await?.row;
    if start.map(|row| number_at(&row, 0)).transpose()?.is_none_or(|start| after.0 < start) {
        return Ok(None);
    }
    let mut scan = view.scan(registrations(database), Direction::Forward);
    let (mut block, mut shards) = (KvBlock::new(), vec![]);
    while scan.next_block(usize::MAX, BLOCK_BYTES, &mut block).await? {
        for (key, _) in block.iter() {
            shards.push(registered_shard(key)?);
        }
    }
    Ok(Some(shards))
}
