//! Runs a statement to its commit, and retries it while the client has received none of its output.
//!
//! | Cause | What is retried | Where |
//! |---|---|---|
//! | 40001 in a single-statement transaction above READ COMMITTED | the transaction | `run_to_commit`, `run_until_sync` |
//! | the same at Sync, while the response to Execute is still buffered | the transaction | `retry_at_sync` |
//! | the result columns changed after they were described | the simple query | `rewind_if_outdated` |
//! | the plan is stale, or the executor waited for a partition (`Restart`) | the statement, replanned | `Session::run_first` |
//! | concurrent DDL committed first | the DDL statement, from a savepoint | `Session::run_ddl` |

use super::counters::Spent;
use super::lifecycle::{Session, Step};
use super::portals::{Portal, PortalState};
use super::run;
use super::statements::Prepared;
use super::transaction::{Extent, Sent};
use crate::dispatch;
use futures::future::BoxFuture;
use sql_plan::plan::{Plan, PlanKind};
use sql_runtime::access::newest::Restart;
use sql_runtime::access::{MayEnd, Progress, RowSink, Steps};
use sql_state::shared::Phase;
use sql_syntax::Isolation;
use sql_syntax::alone::may_end;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Retries of a transaction after serialization failures.
const MAX_SERIALIZATION_RETRIES: usize = 10;
/// Times that one statement is replanned because catalog entries keep changing.
const MAX_REPLANS: usize = 5;
/// How often a schema change restarts before it gives up with 40001.
const MAX_TRIES: usize = 10;

/// A client connection whose buffered output can be discarded.
pub trait Frontend {
    fn session(&mut self) -> &mut Session;

    /// The current end of the output.
    fn position(&self) -> OutputPosition;

    /// The output that has not been sent.
    fn output(&mut self) -> &mut Vec<u8>;

    /// Writes the notices of a statement, and the message that ends its response.
    fn complete(&mut self, step: Step);

    /// Restarts `statement_timeout`.
    fn restart_timeout(&mut self);

    /// Runs a portal until it is done or suspended, and writes its rows to the output.
    fn run(
        &mut self,
        portal: &mut Portal,
        max_rows: Option<u64>,
    ) -> impl Future<Output = io::Result<Result<Step>>> + Send;
}

/// A position in the output of a `Frontend`.
#[derive(Clone, Copy)]
pub struct OutputPosition {
    /// Offset in the buffer.
    pub at: usize,
    /// How often the buffer had been sent by then.
    pub sent: u64,
}

/// A statement that has run, and is retried if its commit at Sync fails.
pub struct PendingCommit {
    portal: Portal,
    rows_start: OutputPosition,
    /// The offset behind its CommandComplete.
    response_end: usize,
}

/// Runs a portal to its last row, and commits if it is the `last` of its query string.
pub async fn run_to_commit(
    frontend: &mut impl Frontend,
    mut portal: Portal,
    last: bool,
) -> io::Result<Result<Step>> {
    let start = frontend.position();
    let mut retries = 0;
    loop {
        let may_retry = last && retries < MAX_SERIALIZATION_RETRIES;
        let spare = if may_retry { frontend.session().spare(&portal) } else { None };
        let finished = match frontend.run(&mut portal, None).await? {
            Ok(step) => frontend.session().finish(last).await.map(|()| step),
            Err(error) => Err(error),
        };
        let Err(error) = finished else { return Ok(finished) };
        match spare {
            Some(spare) if restart(frontend, &error, start) => portal = spare,
            _ => return Ok(Err(error)),
        }
        retries += 1;
    }
}

/// Runs a portal of the extended protocol, and writes its whole response. `pending` receives what `retry_at_sync` needs.
pub async fn run_until_sync(
    frontend: &mut impl Frontend,
    portal: &mut Portal,
    max_rows: Option<u64>,
    sent: Sent,
    pending: &mut Option<PendingCommit>,
) -> io::Result<Result<()>> {
    frontend.session().txn.sent = sent;
    let rows_start = frontend.position();
    let mut retries = 0;
    loop {
        let spare = if retries < MAX_SERIALIZATION_RETRIES { frontend.session().spare(portal) } else { None };
        let error = match frontend.run(portal, max_rows).await? {
            Ok(step) => {
                let session = frontend.session();
                if (sent, session.txn.extent) == (Sent::InPipeline, Extent::Whole)
                    && let Err(error) = Box::pin(session.finish(true)).await
                {
                    return Ok(Err(error));
                }
                let spare = spare.filter(|_| matches!(step, Step::Done(_)));
                frontend.complete(step);
                let response_end = frontend.position().at;
                *pending = spare.map(|portal| PendingCommit { portal, rows_start, response_end });
                return Ok(Ok(()));
            }
            Err(error) => error,
        };
        match spare {
            Some(spare) if restart(frontend, &error, rows_start) => *portal = spare,
            _ => return Ok(Err(error)),
        }
        retries += 1;
    }
}

/// Retries a statement whose commit at Sync failed with `error`. The new rows, notices and tag replace the buffered ones.
pub async fn retry_at_sync(
    frontend: &mut impl Frontend,
    pending: Option<PendingCommit>,
    error: SqlError,
) -> io::Result<Result<()>> {
    let Some(PendingCommit { portal, rows_start, response_end }) = pending else { return Ok(Err(error)) };
    // The responses to the messages between Execute and Sync stay.
    let following = frontend.output().get(response_end..).unwrap_or_default().to_vec();
    if !restart(frontend, &error, rows_start) {
        return Ok(Err(error));
    }
    frontend.restart_timeout();
    let outcome = run_to_commit(frontend, portal, true).await?;
    Ok(outcome.map(|step| {
        frontend.complete(step);
        frontend.output().extend_from_slice(&following);
    }))
}

/// Whether to retry a failed query that never started: it took no locks, and ALTER TABLE committed after its analysis.
/// Its row description is then discarded.
pub fn rewind_if_outdated(frontend: &mut impl Frontend, start: OutputPosition) -> bool {
    std::mem::take(&mut frontend.session().txn.is_plan_outdated) && rewind(frontend, start)
}

/// Discards the failed attempt and begins a new transaction. Returns `false` if the client must see the error.
fn restart(frontend: &mut impl Frontend, error: &SqlError, start: OutputPosition) -> bool {
    let session = frontend.session();
    let has_lasting_effects = session.locks().has_used_slot.load(Ordering::Relaxed)
        || session.statements.prevents_retry
        || session.info.objects.has_changed_statements();
    if error.code() != SqlState::SERIALIZATION_FAILURE || has_lasting_effects || !rewind(frontend, start) {
        return false;
    }
    let session = frontend.session();
    session.take_notices();
    session.fail();
    session.begin_command();
    true
}

/// Discards the output after `start`, unless some of it has been sent.
fn rewind(frontend: &mut impl Frontend, start: OutputPosition) -> bool {
    let is_unsent = frontend.position().sent == start.sent;
    if is_unsent {
        frontend.output().truncate(start.at);
    }
    is_unsent
}

impl Session {
    /// A statement of a batch has run: `last` commits the batch's transaction.
    pub async fn finish(&mut self, last: bool) -> Result<()> {
        if last && self.txn.phase == Phase::Implicit { self.commit_implicit().await } else { Ok(()) }
    }

    /// Sync, or the end of a query string.
    pub async fn sync(&mut self) -> Result<()> {
        let synced = if self.txn.phase == Phase::Implicit { self.commit_implicit().await } else { Ok(()) };
        if self.is_ahead_of_peers() {
            self.await_peers().await;
        }
        synced
    }

    /// A second copy of a portal whose statement is a transaction of its own, to be run when the first cannot be
    /// serialized. READ COMMITTED has no such failures.
    fn spare(&mut self, portal: &Portal) -> Option<Portal> {
        let PortalState::Ready { prepared, params } = &portal.state else { return None };
        let alone = self.txn.phase == Phase::Implicit && !self.txn.has_queried && !self.txn.has_run_utility;
        let plan = prepared.plan.as_ref().filter(|_| alone && self.txn.modes.isolation.keeps_snapshot())?;
        if matches!(plan.kind, PlanKind::Ddl(_)) {
            return None;
        }
        self.statements.prevents_retry = false;
        self.locks().has_used_slot.store(false, Ordering::Relaxed);
        let state = PortalState::Ready { prepared: prepared.clone(), params: params.clone() };
        let (prepared, columns, formats) =
            (portal.prepared.clone(), portal.columns.clone(), portal.formats.clone());
        let Portal { hold, depth, created, .. } = *portal;
        Some(Portal { prepared, columns, formats, state, hold, depth, created, spent: Spent::default() })
    }

    /// The first call of a plan. A table may change between planning and running: as long as nothing is done, the statement is
    /// replanned.
    pub(super) async fn run_first(
        &mut self,
        portal: &mut Portal,
        mut prepared: Arc<Prepared>,
        mut params: Vec<Datum>,
        max_rows: Option<u64>,
        sink: &mut dyn RowSink,
    ) -> Result<Step> {
        let mut replans = 0;
        let alone =
            self.txn.phase == Phase::Implicit && !self.txn.has_queried && self.txn.sent != Sent::WithOthers;
        self.entry.handle.show_query_id(self.query_id(&prepared));
        let waited = self.wants_capture(&prepared).then(|| self.lock_wait_time());
        loop {
            prepared = self.begin_plan(prepared, &params).await?;
            let plan = prepared.runs()?;
            if plan.follower_safe.is_some()
                && let Some(statement) = &prepared.statement
                && let Some(shipped) = self.ship(plan, statement, &params).await?
            {
                return self.run_shipped(portal, shipped, max_rows, sink).await;
            }
            let ends = match &plan.kind {
                PlanKind::Procedure(_) => alone,
                PlanKind::Ddl(statement) => alone && may_end(statement),
                _ => false,
            };
            if let Some(handle) = &mut self.txn.handle {
                handle.may_end = if ends { MayEnd::Yes } else { MayEnd::No };
            }
            // A transaction that ends during the statement has no savepoint to go back to.
            if let PlanKind::Ddl(_) = plan.kind
                && !ends
            {
                let done = self.run_ddl(plan, &params, sink).await?;
                self.finish_steps().await?;
                return Ok(Step::from(done));
            }
            self.begin_capture(&prepared, &params, waited);
            let mut execution = dispatch::start(plan, params);
            self.allow_restart(plan);
            let outcome = self.execute(&mut execution, max_rows, sink).await;
            let has_waited = self.wants_restart();
            if self.txn.modes.isolation == Isolation::Serializable {
                self.check_serializable(&outcome).await?;
            }
            let error = match outcome {
                Ok(Progress::Done(tag)) => return Ok(Step::Done(tag)),
                Ok(progress) => {
                    portal.state = PortalState::Running(Box::new(execution));
                    return Ok(progress.into());
                }
                Err(error) => error,
            };
            let planned_at = plan.catalog.version;
            // Each wait leaves it with one more lock.
            replans += usize::from(!has_waited);
            if !error.needs_new_plan()
                || replans > MAX_REPLANS
                || !(has_waited || self.node.catalog.await_newer(planned_at).await)
            {
                return Err(error);
            }
            params = execution.into_params();
            self.refresh_catalog()?;
        }
    }

    /// Runs a DDL statement. It reads the catalog before it locks what it changes: after a concurrent change, it restarts with
    /// the newest catalog.
    fn run_ddl<'a>(
        &'a mut self,
        plan: &'a Arc<Plan>,
        params: &'a [Datum],
        sink: &'a mut dyn RowSink,
    ) -> BoxFuture<'a, Result<Progress>> {
        Box::pin(async move {
            // A job begins with a commit, which must not include or precede other statements of the transaction.
            let may_take_steps = self.txn.extent == Extent::Whole;
            for tries in 1..=MAX_TRIES {
                // A restart releases the locks that were waited for, so the last attempt continues instead.
                if tries < MAX_TRIES {
                    self.allow_restart(plan);
                }
                let handle = self.txn.handle.as_mut().expect("the query has begun");
                handle.steps = if may_take_steps { Steps::Several } else { Steps::One };
                let start = handle.savepoint(&self.node);
                let outcome = self.execute(&mut dispatch::start(plan, params.to_vec()), None, sink).await;
                let has_waited = self.wants_restart();
                let restart = !self.txn.modes.isolation.keeps_snapshot();
                let handle = self.txn.handle.as_mut().expect("the query has begun");
                match outcome {
                    Err(error) if restart && error.needs_new_plan() => handle.rollback_to(&start)?,
                    Ok(progress) => {
                        handle.release(start)?;
                        return Ok(progress);
                    }
                    failed => return failed,
                }
                let seen = run::snapshot(handle).version;
                if !has_waited {
                    self.node.catalog.await_newer(seen).await;
                }
                self.entry.handle.or_interrupt(pin!(self.node.refresh())).await??;
                self.start_query()?;
            }
            Err(SqlError::schema_changed())
        })
    }

    /// Before the first call of an execution.
    fn allow_restart(&mut self, plan: &Plan) {
        if let Some(handle) = &mut self.txn.handle {
            handle.restart = Restart::at_start(plan, handle.options().isolation);
        }
    }

    /// After it: whether it wants to restart because it has waited.
    fn wants_restart(&mut self) -> bool {
        self.txn.handle.as_mut().is_some_and(|handle| handle.restart.end())
    }
}
