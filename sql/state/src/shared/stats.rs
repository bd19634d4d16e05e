//! Statistics counters since the node became leader, for the `pg_stat_…` views and the metrics. They are in memory.
//!
//! - `statements`: calls and times by statement. `latencies`: the times of all of them, in buckets.
//!   `intervals`: by statement and plan for one minute, for the history.
//! - `database`: transactions and sessions; `relation`: rows read and changed.
//! - `striped`: why counting takes no lock. A caller finds its counters once, under a lock, and keeps them.
//! - `transfer`: how the counts of gateways reach the meta leader.

mod database;
mod intervals;
mod latencies;
mod relation;
mod statements;
mod striped;
mod transfer;

pub use database::{DatabaseCount, DatabaseCounters};
pub use intervals::{PlanCounters, PlanIntervals};
pub use latencies::StatementTimes;
pub use relation::{RelationCount, RelationCounters, RelationKind};
pub use statements::{StatementCounters, Statements};
pub use statements::{StatementKey, Times};

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogStore, Descriptor};
use sql_types::types::now;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// The statistics counters of a node.
#[derive(Default)]
pub struct StatsCounters {
    pub latencies: StatementTimes,
    pub statements: Statements,
    databases: Mutex<FxHashMap<Oid, Arc<DatabaseCounters>>>,
    flushing: Mutex<()>,
    /// The counters of all nodes that a function last asked for, and when it asked.
    gathered: Mutex<Option<(i64, Arc<StatsCounters>)>>,
}

/// The counters that a view shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CountersPart {
    /// With their relations.
    Databases,
    Statements,
}

/// The counters that a reset clears.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CountersReset {
    Database(Oid),
    Relation {
        database: Oid,
        relation: Oid,
        kind: RelationKind,
    },
    /// 0 stands for all.
    Statements {
        role: Oid,
        database: Oid,
        id: i64,
    },
}

impl StatsCounters {
    pub fn reset(&self, reset: CountersReset, catalog: &CatalogStore) {
        match reset {
            CountersReset::Database(database) => {
                let stats = self.database(database, catalog);
                // Tables that nobody has used yet would go on showing the rows of their stored statistics.
                for object in catalog.snapshot(database).iter().flat_map(|newest| newest.objects()) {
                    if let Descriptor::Table(table) = &**object {
                        stats.relation(table.oid, RelationKind::Table, |_| true);
                    }
                }
                stats.reset();
            }
            CountersReset::Relation { database, relation, kind } => {
                let stats = self.database(database, catalog);
                stats.reset_relation(&stats.relation(relation, kind, |_| true));
            }
            CountersReset::Statements { role, database, id } => self.statements.reset(|key| {
                [Oid::NONE, key.role].contains(&role)
                    && [Oid::NONE, key.database].contains(&database)
                    && [0, key.id].contains(&id)
            }),
        }
    }

    /// Returns the counters that were last gathered, if that began at or after `start`. Otherwise it calls `gather`.
    pub(super) fn gathered_since(
        &self,
        start: i64,
        gather: impl FnOnce() -> Result<Arc<StatsCounters>>,
    ) -> Result<Arc<StatsCounters>> {
        let asked = now();
        let last = self.gathered.lock().clone();
        if let Some((_, counters)) = last.filter(|(at, _)| (start..=asked).contains(at)) {
            return Ok(counters);
        }
        let counters = gather()?;
        *self.gathered.lock() = Some((asked, counters.clone()));
        Ok(counters)
    }

    pub fn forget_gathered(&self) {
        *self.gathered.lock() = None;
    }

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
