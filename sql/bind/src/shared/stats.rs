//! Statistics counters since the node became leader, for the `pg_stat_…` views and the metrics. They are in memory.
//!
//! - `statements`: calls and times by statement. `latencies`: the times of all of them, in buckets.
//! - `database`: transactions and sessions; `relation`: rows read and changed.
//! - `striped`: why counting takes no lock. A caller finds its counters once, under a lock, and keeps them.

mod database;
mod latencies;
mod relation;
mod statements;
mod striped;

pub use database::{DatabaseCount, DatabaseCounters};
pub use latencies::StatementTimes;
pub use relation::{RelationCount, RelationCounters, RelationKind};
pub use statements::{StatementCounters, Statements};
pub(crate) use statements::{StatementKey, Times};

use crate::Oid;
use crate::catalog::CatalogStore;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// The statistics counters of a node.
#[derive(Default)]
pub struct StatsCounters {
    pub latencies: StatementTimes,
    pub statements: Statements,
    databases: Mutex<FxHashMap<Oid, Arc<DatabaseCounters>>>,
}

impl StatsCounters {
    /// The counters of a database. Adding a database removes the counters of dropped ones.
    pub fn database(&self, database: Oid, catalog: &CatalogStore) -> Arc<DatabaseCounters> {
        let mut databases = self.databases.lock();
        if !databases.contains_key(&database) {
            databases.retain(|known, _| catalog.snapshot(*known).is_some());
        }
        databases.entry(database).or_default().clone()
    }
}

/// Microseconds between two readings of the clock, which may have been set back.
pub fn micros_between(start: i64, end: i64) -> u64 {
    u64::try_from(end - start).unwrap_or(0)
}
