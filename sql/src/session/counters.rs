//! Records a session's statement and transaction statistics in `shared::stats`.
//!
//! A statement's time begins with the reading of the clock that `statement_timestamp()` shows, or when its plan is made; its
//! end takes one more reading. Which statement it is, is worked out at its first call and cached with the plan.

use super::lifecycle::{Session, Step};
use super::portals::Portal;
use super::statements::Prepared;
use crate::exec::access::RowSink;
use crate::settings::Track;
use crate::shared::stats::{DatabaseCount, DatabaseCounters, StatementCounters, micros_between};
use crate::syntax::normal::{Normal, Parameters};
use crate::syntax::{Body, SessionStatement};
use crate::types::{Datum, now};
use crate::{Result, SqlError, SqlState};
use std::sync::Arc;

/// A session's counters.
pub(super) struct SessionCounters {
    pub(super) database: Arc<DatabaseCounters>,
    /// When the last plan was finished.
    planned_at: i64,
    /// Microseconds of the last statement, as long as a commit may add to them.
    latency: Option<u64>,
    /// The COPY that the front end drives.
    copy: Option<Arc<Prepared>>,
}

/// A prepared statement's counters.
#[derive(Default)]
pub(super) struct Counted {
    pub(super) parameters: Parameters,
    /// Microseconds that planning took, until the first call reports them.
    planning: Option<u64>,
    /// Where the last call was counted, and whether it is a utility statement.
    cached: Option<(Arc<StatementCounters>, bool)>,
}

/// A portal's counters.
#[derive(Default)]
pub(super) struct Spent {
    /// What an EXECUTE runs: it counts as that statement.
    pub(super) executes: Option<Arc<Prepared>>,
    sent: u64,
    suspended: Option<Box<Suspended>>,
}

/// A call whose rows are fetched in parts. It counts when its portal goes, whether or not all were fetched.
struct Suspended {
    /// `None`: it has failed.
    stats: Option<Arc<StatementCounters>>,
    micros: u64,
    rows: u64,
}

impl Drop for Suspended {
    fn drop(&mut self) {
        if let Some(stats) = &self.stats {
            stats.ran(self.micros, self.rows);
        }
    }
}

/// Counts the rows on their way to a sink.
pub(super) struct Counting<'s> {
    pub(super) sink: &'s mut dyn RowSink,
    pub(super) rows: u64,
}

impl RowSink for Counting<'_> {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.rows += 1;
        self.sink.row(row)
    }

    fn is_full(&self) -> bool {
        self.sink.is_full()
    }
}

impl SessionCounters {
    pub(super) fn new(database: Arc<DatabaseCounters>) -> SessionCounters {
        SessionCounters { database, planned_at: 0, latency: None, copy: None }
    }

    /// Records the end of planning that began at the given time.
    pub(super) fn planned(&mut self, prepared: &mut Prepared, began: i64) {
        self.planned_at = now();
        prepared.counted.get_mut().planning = Some(micros_between(began, self.planned_at));
    }

    fn failed(&self, error: &SqlError) {
        self.database.add(DatabaseCount::Deadlocks, u64::from(error.code() == SqlState::DEADLOCK_DETECTED));
    }
}

impl Session {
    /// Records a portal's progress and the additional rows that it has sent.
    pub(super) fn measure(&mut self, portal: &mut Portal, sent: u64, step: &Result<Step>) {
        let Portal { prepared, spent, .. } = portal;
        let prepared = spent.executes.as_ref().unwrap_or(prepared);
        spent.sent += sent;
        let rows = match step {
            Ok(Step::Paused | Step::Empty) => return,
            Ok(Step::Copy(_)) => return self.counters.copy = Some(prepared.clone()),
            Ok(Step::Suspended) => spent.sent,
            // The tag of a query counts only the rows since it was last suspended.
            Ok(Step::Done(tag)) => rows_of(tag).map_or(0, |rows| rows.max(spent.sent)),
            Err(error) => {
                spent.suspended.iter_mut().for_each(|suspended| suspended.stats = None);
                return self.measure_failure(error);
            }
        };
        let micros = self.stop_clock();
        let is_done = matches!(step, Ok(Step::Done(_)));
        if is_done && spent.suspended.is_none() {
            self.with_counters(prepared, |stats| stats.ran(micros, rows));
            return;
        }
        let suspended = spent.suspended.get_or_insert_with(|| {
            Box::new(Suspended { stats: self.with_counters(prepared, Arc::clone), micros: 0, rows: 0 })
        });
        (suspended.micros, suspended.rows) = (suspended.micros + micros, rows);
        if is_done {
            spent.suspended = None;
        }
    }

    /// The COPY has ended with this many rows.
    pub(super) fn measure_copy(&mut self, rows: u64) {
        let micros = self.stop_clock();
        if let Some(prepared) = self.counters.copy.take() {
            self.with_counters(&prepared, |stats| stats.ran(micros, rows));
        }
    }

    pub(super) fn measure_failure(&mut self, error: &SqlError) {
        self.stop_clock();
        self.counters.failed(error);
    }

    /// Commits a transaction without BEGIN; the time belongs to its last statement.
    pub(super) async fn commit_implicit(&mut self) -> Result<()> {
        let began = now();
        let committed = self.commit().await;
        self.counters.latency = self.counters.latency.map(|micros| micros + micros_between(began, now()));
        committed.inspect_err(|error| self.counters.failed(error))
    }

    /// Microseconds that the statement has run, without planning.
    fn stop_clock(&mut self) -> u64 {
        let end = now();
        self.settle_latency();
        self.counters.latency = Some(micros_between(self.statement_start, end));
        micros_between(self.statement_start.max(self.counters.planned_at), end)
    }

    /// Nothing more belongs to the last statement.
    pub(super) fn settle_latency(&mut self) {
        if let Some(micros) = self.counters.latency.take() {
            self.node.stats.latencies.add(micros);
            self.counters.database.add(DatabaseCount::ActiveMicros, micros);
        }
    }

    /// Gives the counters of a statement to `count`, unless it is not to be counted.
    fn with_counters<T>(
        &self,
        prepared: &Prepared,
        count: impl FnOnce(&Arc<StatementCounters>) -> T,
    ) -> Option<T> {
        let tracking = self.info.tracking;
        if tracking.statements == Track::None {
            return None;
        }
        // Only this session ever takes the lock.
        let mut counted = prepared.counted.lock();
        if counted
            .cached
            .as_ref()
            .is_none_or(|(stats, _)| stats.is_gone() || stats.key.role != self.info.role)
        {
            counted.cached = self.find_counters(prepared, counted.parameters);
        }
        let planning = counted.planning.take();
        let (stats, is_utility) =
            counted.cached.as_ref().filter(|(_, is_utility)| tracking.utility || !is_utility)?;
        if let Some(micros) = planning.filter(|_| tracking.planning && !is_utility) {
            stats.planned(micros);
        }
        Some(count(stats))
    }

    #[cold]
    fn find_counters(
        &self,
        prepared: &Prepared,
        parameters: Parameters,
    ) -> Option<(Arc<StatementCounters>, bool)> {
        let statement = prepared.statement.as_ref().filter(|statement| !names_prepared(&statement.body))?;
        let normal = Normal::of(&statement.text[statement.range.clone()], parameters);
        let is_utility = normal.is_utility();
        if is_utility && !self.info.tracking.utility {
            return None;
        }
        let tables = prepared.plan.iter().filter(|_| !is_utility).flat_map(|plan| &plan.locks.tables);
        let stats =
            self.info.statement_counters(&normal, normal.id(tables.map(|used| used.table.0)), true)?;
        let outline = prepared.plan.as_ref().and_then(|plan| plan.outline());
        *stats.plan.lock() = outline;
        Some((stats, is_utility))
    }

    /// A client's session ends.
    pub(super) fn measure_session(&mut self) {
        self.settle_latency();
        if self.entry.has_client() {
            let (database, start) =
                (&self.counters.database, self.entry.handle.activity.lock().backend_start);
            let counted_from = start.max(database.reset_at().unwrap_or(start));
            database.add(DatabaseCount::SessionMicros, micros_between(counted_from, now()));
        }
    }
}

/// Drivers give such statements ever new names. PostgreSQL does not count them either.
fn names_prepared(body: &Body) -> bool {
    matches!(body, Body::Session(session) if matches!(**session,
        SessionStatement::Prepare { .. } | SessionStatement::Deallocate { .. }))
}

/// The number that a command tag ends in.
fn rows_of(tag: &str) -> Option<u64> {
    tag.rsplit_once(' ')?.1.parse().ok()
}
