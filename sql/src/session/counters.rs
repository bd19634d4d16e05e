//! Records a session's statement and transaction statistics in `shared::stats`, and for the history.
//!
//! A statement's time begins with the reading of the clock that `statement_timestamp()` shows, or when its plan is made; its
//! end takes one more reading. Which statement it is, is worked out at its first call and cached with the plan.

use super::capture::Capture;
use super::lifecycle::{Session, Step};
use super::portals::Portal;
use super::statements::Prepared;
use crate::history::conflict::Conflict;
use crate::history::sampler;
use parking_lot::MutexGuard;
use sql_catalog::settings::Track;
use sql_runtime::access::RowSink;
use sql_state::shared::stats::{
    DatabaseCount, DatabaseCounters, PlanCounters, StatementCounters, micros_between,
};
use sql_syntax::normal::{Normal, Parameters};
use sql_syntax::secrets::without_literals;
use sql_syntax::{Body, SessionStatement};
use sql_types::types::{Datum, now};
use sql_types::{Result, SqlError, SqlState};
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
    pub(super) capture: Option<Box<Capture>>,
}

/// A prepared statement's counters.
#[derive(Default)]
pub(super) struct Counted {
    pub(super) parameters: Parameters,
    /// Microseconds that planning took, until the first call reports them.
    planning: Option<u64>,
    /// Where the last call was counted, and whether it is a utility statement.
    cached: Option<(Arc<StatementCounters>, bool)>,
    /// How it runs unless the execution chooses otherwise, and where the history has counted the last call.
    outline: Option<Arc<str>>,
    plan: Option<Arc<PlanCounters>>,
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
    /// The history has counted the call at once.
    plan: Option<Arc<PlanCounters>>,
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
    fn described(&self) -> &[sql_catalog::ir::OutputColumn] {
        self.sink.described()
    }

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
        SessionCounters { database, planned_at: 0, latency: None, copy: None, capture: None }
    }

    /// Records the end of planning that began at the given time.
    pub(super) fn planned(&mut self, prepared: &mut Prepared, began: i64) {
        self.planned_at = now();
        prepared.counted.get_mut().planning = Some(micros_between(began, self.planned_at));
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
                let (micros, outline) = (self.stop_clock(), self.take_outline());
                prepared.quick_runs.note(micros);
                if let Some(suspended) = &mut spent.suspended {
                    suspended.stats = None;
                    suspended.plan.iter().for_each(|plan| plan.failed());
                } else {
                    self.with_counters(prepared, outline, |_, plan| {
                        plan.inspect(|it| it.ran(micros, 0)).map(|it| it.failed())
                    });
                }
                return self.count_conflict(error);
            }
        };
        let (micros, outline) = (self.stop_clock(), self.take_outline());
        prepared.quick_runs.note(micros);
        let is_done = matches!(step, Ok(Step::Done(_)));
        match &mut spent.suspended {
            None if is_done => self.count_call(prepared, outline, micros, rows),
            None => {
                let counted =
                    self.with_counters(prepared, outline, |stats, plan| (stats.clone(), plan.cloned()));
                let (stats, plan) = counted.unzip();
                let plan = plan.flatten().inspect(|plan| plan.ran(micros, rows));
                spent.suspended = Some(Box::new(Suspended { stats, plan, micros, rows }));
            }
            Some(suspended) => {
                suspended
                    .plan
                    .iter()
                    .for_each(|plan| plan.fetched(micros, rows.saturating_sub(suspended.rows)));
                (suspended.micros, suspended.rows) = (suspended.micros + micros, rows);
                spent.suspended.take_if(|_| is_done);
            }
        }
    }

    fn take_outline(&mut self) -> Option<Arc<str>> {
        self.txn.handle.as_mut()?.outline.take()
    }

    fn count_call(&self, prepared: &Prepared, outline: Option<Arc<str>>, micros: u64, rows: u64) {
        self.with_counters(prepared, outline, |stats, plan| {
            stats.ran(micros, rows);
            plan.inspect(|plan| plan.ran(micros, rows));
        });
    }

    /// The COPY has ended with this many rows.
    pub(super) fn measure_copy(&mut self, rows: u64) {
        let (micros, outline) = (self.stop_clock(), self.take_outline());
        if let Some(prepared) = self.counters.copy.take() {
            self.count_call(&prepared, outline, micros, rows);
        }
    }

    pub(super) fn measure_failure(&mut self, error: &SqlError) {
        self.stop_clock();
        self.count_conflict(error);
    }

    /// Nothing happens unless the error comes from another transaction.
    #[cold]
    fn count_conflict(&self, error: &SqlError) {
        let contended = error.fields().contended.as_ref();
        let kind = match error.code() {
            SqlState::DEADLOCK_DETECTED => "deadlock",
            SqlState::SERIALIZATION_FAILURE => "serialization failure",
            SqlState::LOCK_NOT_AVAILABLE if contended.is_some() => "lock timeout",
            _ => return,
        };
        self.counters
            .database
            .add(DatabaseCount::Deadlocks, u64::from(error.code() == SqlState::DEADLOCK_DETECTED));
        let Some(recorder) = self.node.options.cluster.recorder() else { return };
        recorder.queue(|| {
            let (own, key) = (&self.entry.handle, contended.map(|it| &it.key[..]));
            let holder = contended.and_then(|it| i32::try_from(it.holder?).ok());
            let blocker = holder.map(|pid| (pid, sampler::find(pid, &self.entry.sessions, &mut None)));
            Conflict { kind, time: now(), session: (own.pid, &own.current_activity()), key, blocker }
                .record(&self.node)
        });
    }

    /// Commits a transaction without BEGIN; the time belongs to its last statement.
    pub(super) async fn commit_implicit(&mut self) -> Result<()> {
        let began = now();
        let committed = self.commit().await;
        self.counters.latency = self.counters.latency.map(|micros| micros + micros_between(began, now()));
        committed.inspect_err(|error| self.count_conflict(error))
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

    /// The `queryid` of a statement; 0 if it is not counted.
    pub(super) fn query_id(&self, prepared: &Prepared) -> i64 {
        self.counted(prepared).and_then(|counted| Some(counted.cached.as_ref()?.0.key.id)).unwrap_or(0)
    }

    /// With `cached` up to date. Only this session ever takes the lock.
    fn counted<'p>(&self, prepared: &'p Prepared) -> Option<MutexGuard<'p, Counted>> {
        let mut counted = (self.info.tracking.statements != Track::None).then(|| prepared.counted.lock())?;
        if counted
            .cached
            .as_ref()
            .is_none_or(|(stats, _)| stats.is_gone() || stats.key.role != self.info.role)
        {
            counted.cached = self.find_counters(prepared, counted.parameters);
            counted.outline =
                counted.cached.as_ref().and_then(|_| prepared.plan.as_ref()?.outline()).map(Into::into);
            counted
                .cached
                .iter()
                .for_each(|(stats, _)| *stats.plan.lock() = counted.outline.as_deref().map(str::to_owned));
        }
        Some(counted)
    }

    /// Gives the counters of a statement and of the plan that has run to `count`, unless it is not to be counted.
    fn with_counters<T>(
        &self,
        prepared: &Prepared,
        chosen: Option<Arc<str>>,
        count: impl FnOnce(&Arc<StatementCounters>, Option<&Arc<PlanCounters>>) -> T,
    ) -> Option<T> {
        let (tracking, mut counted) = (self.info.tracking, self.counted(prepared)?);
        let Counted { planning, cached, outline, plan, .. } = &mut *counted;
        let planning = planning.take();
        let (stats, is_utility) =
            cached.as_ref().filter(|(_, is_utility)| tracking.utility || !is_utility)?;
        if let Some(micros) = planning.filter(|_| tracking.planning && !is_utility) {
            stats.planned(micros);
        }
        // The queries inside another statement are not its plan.
        let outline = outline.as_ref().map(|planned| chosen.as_ref().unwrap_or(planned));
        if plan.as_ref().is_none_or(|plan| !plan.is_of(stats) || plan.outline.as_ref() != outline) {
            let recorder = self.node.options.cluster.recorder();
            *plan = recorder.map(|recorder| {
                recorder
                    .plans
                    .of(stats, outline.cloned(), &self.info.search_path, |text| self.recorded_text(text))
            });
        }
        Some(count(stats, plan.as_ref()))
    }

    /// The text of `pg_stat_statements` as the history may store it. Only utility statements have kept their literals.
    fn recorded_text(&self, text: &str) -> String {
        let hides = self.may_meet_regional_rows() && Normal::of(text, Parameters::OfClient).is_utility();
        if hides { without_literals(text).into_owned() } else { text.to_owned() }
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
