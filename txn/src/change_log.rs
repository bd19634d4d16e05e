//! The change log: what transactions have changed, in commit order, for logical replication. A change is opaque here.
//!
//! 1. A transaction appends to its `list` of changes. Each full *chunk* of the list becomes a write like any other.
//! 2. At its end, the rest of the list goes into the transaction's *head*, a write under a pending key. Chunks and head lie in
//!    one of the log's `shards`, as a rule in the range of the rows.
//! 3. The commit latches the pending key, gets a run of LSNs (`position`) with its timestamp from the meta leader's `counter`, and
//!    writes the head under the last of them (`stamp`).
//! 4. A `reader` closes a timestamp for all shards, which waits for those latches, and merges the heads up to it. During an outage it
//!    visits only the shards that the `registry` lists for its database.
//! 5. What no reader needs any more is removed (`trim`).
//!
//! The log consists of ordinary keys (`format`), so rollback, recovery, moves and merges treat it as they treat rows. Only a split
//! has a rule of its own: it never divides a shard, so that a head lies in the range that has latched its pending key.

mod counter;
mod format;
mod list;
mod position;
mod reader;
mod registry;
mod shards;
mod stamp;
mod trim;

pub(crate) use counter::{LsnCounter, LsnDemand, Stamp};
pub(crate) use format::{divides_shard, is_log_key};
pub(crate) use list::{ChangeList, ListSavepoint};
pub use position::{LogPosition, LoggedCommit, Lsn};
pub use reader::{ChangeEvent, ChangeReader};
pub(crate) use registry::Registered;
pub(crate) use shards::ShardRequests;
pub(crate) use stamp::PendingHead;
