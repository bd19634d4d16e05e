//! Sessions on several nodes. A gateway runs statements by itself, with copies of the catalog, the statistics and the system
//! settings. Whatever exists once in the cluster is at the meta leader, and so is all background work but columnar copies.
//!
//! The lower layers ask through the traits of `shared::peers`. `client` turns each call into a request of
//! `cluster/proto/sql.proto`; `meta_leader` serves it, and asks the gateways (`gateway`) where it has to. The meta leader's own
//! sessions take the same way, without the network.
//!
//! | Module | Both ends of |
//! |---|---|
//! | `catalog` | DDL commits, their publication, and the temporary schemas of a gateway that has gone |
//! | `jobs` | online schema changes |
//! | `numbers` | OIDs, row ids, sequences, transaction ids and exported snapshots |
//! | `sessions`, `notifications` | activity and signals; NOTIFY |
//! | `settings` | ALTER SYSTEM and reloads |
//! | `statistics` | planner statistics and counters |
//! | `pending_rows` | new rows under exclusion constraints |
//! | `prepared` | prepared transactions |
//! | `backups`, `restore` | backups and their schedules; reading one back |
//!
//! `wire` has the envelopes. A gateway answers every request at its first poll, so a thread that blocks for an answer never waits
//! for another thread of the same kind.
//!
//! A gateway's SQL layer outlives the meta leader. A request that has no answer then goes to the next one, unless it commits
//! something.

mod backups;
mod catalog;
mod client;
mod gateway;
mod jobs;
mod meta_leader;
mod notifications;
mod numbers;
mod pending_rows;
mod prepared;
mod restore;
mod sessions;
mod settings;
mod statistics;
mod wire;

pub use gateway::{resume_gateway, start_gateway};
pub(crate) use meta_leader::resume_gateways;
pub use meta_leader::{adopt_gateways, serve_gateway};

use cluster::proto::sql as proto;
use sql_runtime::node::SqlNode;
use sql_state::shared::Sessions;
use std::sync::Arc;

/// What the handlers of one node work on.
#[derive(Clone)]
struct Local {
    node: Arc<SqlNode>,
    sessions: Arc<Sessions>,
}
