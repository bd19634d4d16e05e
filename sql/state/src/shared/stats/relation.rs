//! The counters of one table or index.

use super::striped::Sums;
use parking_lot::Mutex;
use sql_types::types::now;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    Table,
    Index,
}

#[derive(Clone, Copy, Debug)]
pub enum RelationCount {
    /// Sequential scans of a table, or scans of an index.
    Scans,
    RowsRead,
    /// These three count also what was rolled back.
    Inserted,
    Updated,
    Deleted,
    /// Rows that commits have added since `Maintenance::rows` was true, less those that they took away.
    Growth,
    ModifiedSinceAnalyze,
    InsertedSinceVacuum,
}

pub struct RelationCounters {
    pub(super) kind: RelationKind,
    pub(super) sums: Sums<8>,
    pub(super) maintenance: Mutex<Maintenance>,
}

/// What changes seldom. Times are microseconds since 2000-01-01 UTC.
#[derive(Clone, Copy, Debug, Default)]
pub struct Maintenance {
    /// `None`: what the stored statistics say.
    pub(super) rows: Option<i64>,
    /// How often the change counters have been reset.
    pub(super) restarts: u64,
    pub analyzed: Option<i64>,
    pub analyzes: u64,
    pub auto_analyzed: Option<i64>,
    pub auto_analyzes: u64,
    pub vacuumed: Option<i64>,
    pub vacuums: u64,
}

/// A snapshot of the change counters.
#[derive(Clone, Copy, Debug)]
pub struct CountersMark {
    restarts: u64,
    growth: u64,
    modified: u64,
}

impl RelationCounters {
    pub(super) fn new(kind: RelationKind) -> RelationCounters {
        RelationCounters { kind, sums: Sums::default(), maintenance: Mutex::default() }
    }

    pub fn add(&self, count: RelationCount, amount: u64) {
        self.sums.add(count as usize, amount);
    }

    pub fn get(&self, count: RelationCount) -> u64 {
        self.sums.sum(count as usize)
    }

    pub fn maintenance(&self) -> Maintenance {
        *self.maintenance.lock()
    }

    /// An estimate of the rows. `stored`: what ANALYZE found before the node began to count.
    pub fn live_rows(&self, stored: i64) -> i64 {
        let growth = self.get(RelationCount::Growth).cast_signed();
        self.maintenance().rows.unwrap_or(stored).saturating_add(growth).max(0)
    }

    fn has_rows(&self, rows: i64) {
        let mut maintenance = self.maintenance.lock();
        maintenance.rows = Some(rows);
        maintenance.restarts += 1;
        self.sums.clear(RelationCount::Growth as usize);
    }

    pub fn truncated(&self) {
        self.has_rows(0);
        self.sums.clear(RelationCount::InsertedSinceVacuum as usize);
    }

    pub fn analyzed(&self, rows: i64) {
        self.has_rows(rows);
        let mut maintenance = self.maintenance.lock();
        self.sums.clear(RelationCount::ModifiedSinceAnalyze as usize);
        maintenance.restarts += 1;
        maintenance.analyzed = Some(now());
        maintenance.analyzes += 1;
    }

    pub fn mark(&self) -> CountersMark {
        let maintenance = self.maintenance.lock();
        let (growth, modified) =
            (self.get(RelationCount::Growth), self.get(RelationCount::ModifiedSinceAnalyze));
        CountersMark { restarts: maintenance.restarts, growth, modified }
    }

    /// The table had so many rows at the mark. What has changed since is still to be analyzed.
    pub fn analyzed_automatically(&self, rows: i64, at: CountersMark) {
        let mut maintenance = self.maintenance.lock();
        if maintenance.restarts == at.restarts {
            maintenance.rows = Some(rows - at.growth.cast_signed());
            self.add(RelationCount::ModifiedSinceAnalyze, at.modified.wrapping_neg());
        }
        maintenance.auto_analyzed = Some(now());
        maintenance.auto_analyzes += 1;
    }

    pub fn vacuumed(&self) {
        self.sums.clear(RelationCount::InsertedSinceVacuum as usize);
        let mut maintenance = self.maintenance.lock();
        maintenance.vacuumed = Some(now());
        maintenance.vacuums += 1;
    }

    pub(super) fn reset(&self) {
        let mut maintenance = self.maintenance.lock();
        self.sums.clear_all();
        *maintenance =
            Maintenance { rows: Some(0), restarts: maintenance.restarts + 1, ..Maintenance::default() };
    }
}

impl std::fmt::Debug for RelationCounters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RelationUsage")
    }
}
