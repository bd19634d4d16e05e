//! State that the sessions of a node share. Nothing here runs a statement.
//!
//! - `session_registry`: the list of sessions, for cancel, terminate (`signal`) and NOTIFY (`notification`); `activity`: what
//!   each is doing, `wait`: what for. `admission`: how many of their transactions run at once.
//! - `xids`: transaction ids. `exports`: exported snapshots. `prepared`: prepared transactions.
//!   `commit_mark`: the stored outcomes of transactions.
//! - `sequence`, `counter`: allocators of unique numbers. `jobs`: online schema changes under way.
//! - `stats`: statistics counters. `recorder`: what goes into the history. `pending_rows`: new rows under exclusion constraints.
//! - `cluster`: the other nodes; `peers`: those that run sessions. `configured`: this one's configuration.
//! - `extension_files`: the control files and scripts of external extensions.
//! - `backups`: the backup interface; `backup_values`: conversions for its SQL values.
//! - `system`: the settings of ALTER SYSTEM. `secret`: the login secret. `restore_id`: the mark of a restore.

pub mod activity;
pub mod admission;
pub mod backup_values;
pub mod backups;
mod cluster;
pub mod commit_mark;
mod configured;
pub mod counter;
mod exports;
pub mod extension_files;
pub mod jobs;
pub mod notification;
pub mod peers;
pub mod pending_rows;
mod prepared;
mod recorder;
pub mod restore_id;
mod secret;
mod sequence;
pub mod session_registry;
mod signal;
pub mod stats;
pub mod system;
mod wait;
mod xids;

pub use self::cluster::{CheckRow, Cluster, NodeRole, NodeRow, RangeRow, SingleNode, Stream};
pub use activity::{Peer, Phase};
pub use configured::{Configured, Mapping, MappingRow, MappingsReader, RuleFields, RuleRow, RulesReader};
pub use exports::{ExportedSnapshot, ExportedSnapshots, Exports};
pub use jobs::Jobs;
pub use jobs::record::{JobKind, JobRecord, JobState};
pub use notification::Notification;
pub use notification::check_notification;
pub use peers::Peers;
pub use prepared::{Finisher, PreparedInfo, PreparedTransactions};
pub use recorder::Recorder;
pub use secret::mock_secret;
pub use sequence::check_bounds;
pub use sequence::{SequenceState, Sequences};
pub use session_registry::{SessionHandle, Sessions};
pub use signal::Signal;
pub use stats::{StatementTimes, StatsCounters};
pub use system::SystemSettings;
pub use wait::WaitEvent;
pub use xids::{RunningXid, XidListing, XidSnapshot, XidStatus, Xids};

use sql_catalog::catalog::CatalogStore;
use sql_catalog::statistics::StatisticsStore;
use sql_types::Result;
use std::sync::Arc;
use txn::TxnDb;

/// The part of the node that functions and system views may look at.
pub struct NodeView {
    pub db: Arc<TxnDb>,
    pub xids: Arc<Xids>,
    pub exported: ExportedSnapshots,
    pub jobs: Arc<Jobs>,
    pub stats: Arc<StatsCounters>,
    pub statistics: Arc<StatisticsStore>,
    pub catalog: Arc<CatalogStore>,
    pub system: Arc<SystemSettings>,
    pub cluster: Arc<dyn Cluster>,
    pub backups: backups::MaybeBackups,
    pub peers: Peers,
    pub system_identifier: Option<i64>,
}

impl NodeView {
    /// The jobs of the cluster.
    pub fn all_jobs(&self) -> Result<Vec<Arc<jobs::Job>>> {
        self.peers.meta_leader().map_or_else(|| Ok(self.jobs.list()), |meta_leader| meta_leader.jobs())
    }

    /// The counters of the cluster, of which only `part` may be filled.
    pub fn all_counters(&self, part: stats::CountersPart) -> Result<Arc<StatsCounters>> {
        self.peers.all().map_or_else(|| Ok(self.stats.clone()), |all| all.counters(part))
    }

    /// The counters of the cluster's databases, as of any time from `start` on.
    pub fn counters_since(&self, start: i64) -> Result<Arc<StatsCounters>> {
        match self.peers.all() {
            Some(all) => self.stats.gathered_since(start, || all.counters(stats::CountersPart::Databases)),
            None => Ok(self.stats.clone()),
        }
    }

    pub fn reset_counters(&self, reset: stats::CountersReset) -> Result<()> {
        self.stats.forget_gathered();
        match self.peers.all() {
            Some(all) => all.reset_counters(reset),
            None => {
                self.stats.reset(reset, &self.catalog);
                Ok(())
            }
        }
    }
}

impl std::fmt::Debug for NodeView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeView")
    }
}
