//! The change log: what transactions have changed, in commit order, for logical replication. A change is opaque here.
//!
//! 1. A transaction appends to its `list` of changes. Each full *chunk* of the list becomes a write like any other.
//! 2. At its end, the rest of the list goes into the transaction's *head*, a write under a pending key. Chunks and head lie in
//!    one of the log's `shards`, as a rule in the range of the rows.
//! 3. The commit latches the pending key, reserves one timestamp for each change, and writes the head under its own timestamp (`stamp`).
//! 4. A `reader` closes a timestamp for all shards, which waits for those latches, and merges the heads up to it. During an outage it
//!    visits only the shards that the `registry` lists for its database.
//! 5. What no reader needs any more is removed (`trim`).
//!
//! The log consists of ordinary keys (`format`), so rollback, recovery, moves and merges treat it as they treat rows. Only a split
//! has a rule of its own: it never divides a shard, so that a head lies in the range that has latched its pending key.

mod format;
mod list;
mod reader;
mod registry;
mod shards;
mod stamp;
mod trim;

use std::fmt;

use serde::{Deserialize, Serialize};
use storage::Ts;

use crate::{Result, TxnDb};
pub(crate) use format::{divides_shard, is_log_key};
pub(crate) use list::{ChangeList, ListSavepoint};
pub use reader::{ChangeEvent, ChangeReader};
pub(crate) use registry::Registered;
pub(crate) use shards::ShardRequests;
pub(crate) use stamp::PendingHead;

/// A log sequence number. It is a timestamp: the snapshot at an LSN sees exactly the transactions that end at or below it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Lsn(pub u64);

impl Lsn {
    pub fn ts(self) -> Ts {
        Ts(self.0)
    }
}

impl From<Ts> for Lsn {
    fn from(ts: Ts) -> Lsn {
        Lsn(ts.0)
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

/// A transaction in the log. Its LSNs are consecutive: one for each change, one for the commit, and its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoggedCommit {
    pub ts: Ts,
    /// See `Transaction::set_tag`.
    pub tag: u64,
    /// The number of its changes, at least one.
    pub changes: u64,
}

impl LoggedCommit {
    /// The LSN of its first change.
    pub fn first_lsn(&self) -> Lsn {
        Lsn(self.commit_lsn().0.saturating_sub(self.changes))
    }

    pub fn commit_lsn(&self) -> Lsn {
        self.ts.prev().into()
    }

    pub fn end_lsn(&self) -> Lsn {
        self.ts.into()
    }
}

impl TxnDb {
    /// An LSN at or above the end of every commit that any node has acknowledged.
    pub async fn current_lsn(&self) -> Result<Lsn> {
        self.refresh().await.map(|()| self.snapshot_ts().into())
    }

    /// As `current_lsn`, at the meta leader. It takes no timestamp, so it stands still in an idle cluster.
    pub fn last_lsn(&self) -> Lsn {
        if let Some(leader) = self.backend.leader().filter(|_| self.peers.is_spread()) {
            leader.last_ts().inspect(|ts| self.observe(*ts));
        }
        self.snapshot_ts().into()
    }
}
