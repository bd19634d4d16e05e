//! Jobs: long schema changes that run in transactions of their own, concurrently with readers and writers.
//!
//! Building an index outside of a transaction block:
//! 1. `ddl::index` adds the index as one that takes writes and serves no reads (`IndexState::WriteOnly`), and the
//!    job's row with it (`record`). The session commits that and drives the job (`session::job`).
//! 2. `build` waits for the current writers, which do not know the index; nobody waits for it. From then on
//!    every writer keeps the entries of the rows that it changes.
//! 3. `backfill` adds the entries of the other rows, in sorted runs or a block a transaction, and records how far it came.
//! 4. One change of the catalog lets readers in, and removes the job's row (`publish`).
//!
//! A `vector_index` has no entries: its step 3 builds this node's segments, all at once.
//!
//! ALTER COLUMN TYPE works likewise: what is built is the shadow table, each row as it will be with an entry for each index,
//! and at the end it takes the table's place. A row that has no next version ends the job (`shadow_table`).
//!
//! A job that fails removes what it has built. One whose session ends, or whose node stops, goes on by itself: `Jobs` finds a
//! driver for every job that has none. Between two blocks a job can be paused, and holds no lock then (`control`).
//!
//! A job has no session, and changes the catalog by a `catalog_txn`. So does `invalidate`, which marks what a recovery has damaged.

mod backfill;
mod build;
mod catalog_txn;
mod control;
pub mod invalidate;
mod publish;
mod shadow_table;
pub(crate) mod vector_index;

pub use control::control;

use build::run;
use publish::give_up;

use futures::future::BoxFuture;
use sql_catalog::cancel::CancelToken;
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::SessionHandle;
use sql_state::shared::jobs::{Driver, Job, JobRequest};
use sql_syntax::secrets::without_values;
use sql_types::{Result, SqlError, SqlState};
use std::borrow::Cow;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use txn::LockSession;

/// Interval between two attempts at a job that fails with a transient error.
const RETRY: Duration = Duration::from_secs(5);

/// From now on no job of the node stays without a driver.
pub fn start(node: &Arc<SqlNode>) {
    // Also for the paused ones: the estimate is not in a job's row.
    for job in node.jobs.list() {
        if let Err(error) = backfill::estimate(node, &job) {
            tracing::warn!(%error, job = job.record().id.0, "the rows of a job could not be estimated");
        }
    }
    // The node may be dropped while this task waits for a notification.
    let (jobs, node) = (node.jobs.clone(), Arc::downgrade(node));
    tokio::spawn(async move {
        while let Some(node) = node.upgrade().filter(|_| !jobs.is_closing.load(Ordering::Acquire)) {
            for job in jobs.list() {
                if job.wants_driver() && !job.is_driven.load(Ordering::Acquire) {
                    tokio::spawn(alone(node.clone(), job));
                }
            }
            drop(node);
            jobs.bell.notified().await;
        }
    });
}

/// Drives the jobs that a session waits for. One that fails or is cancelled also cancels the later ones.
pub fn run_for_session<'a>(
    node: &'a Arc<SqlNode>,
    drivers: Vec<Option<Driver>>,
    session: &'a SessionHandle,
    locks: &'a LockSession,
    timeout: Option<Duration>,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let cancel = &session.cancel;
        let mut failed: Option<SqlError> = None;
        for driver in drivers {
            let Some(driver) = driver else { return Err(stopped()) };
            let job = driver.job();
            let ended = match &failed {
                Some(error) => Err(error.clone()),
                None => session.or_interrupt(pin!(run(node, job, locks, timeout, cancel))).await,
            };
            match ended {
                Ok(Ok(())) => {}
                // It has undone its own work.
                Ok(Err(error)) if !is_stop(&error) => failed = Some(error),
                Ok(Err(error)) => return Err(error),
                Err(error) if is_stop(&error) => return Err(error),
                Err(error) => {
                    give_up(node, job, locks, &error, cancel).await?;
                    failed = Some(error);
                }
            }
        }
        failed.map_or(Ok(()), Err)
    })
}

/// Drives a job that no session waits for.
async fn alone(node: Arc<SqlNode>, job: Arc<Job>) {
    let Some(_driver) = node.jobs.drive(&job, None) else { return };
    let locks = LockSession::new(node.db.clone(), 0);
    if let Err(error) = run(&node, &job, &locks, None, &CancelToken::default()).await {
        let record = job.record();
        let message = stored_message(&node, &job, &error);
        let (error, command) = (&*sql_state::log::bounded(&message), &*record.command);
        tracing::warn!(error, job = record.id.0, command, "a job has ended early");
        if job.wants_driver() {
            // Even the job's cleanup failed, perhaps for lack of disk space.
            tokio::select! {
                () = tokio::time::sleep(RETRY) => {}
                () = node.stops() => {}
            }
        }
    }
}

/// What the files of any node may hold of a job's error.
fn stored_message<'e>(node: &SqlNode, job: &Job, error: &'e SqlError) -> Cow<'e, str> {
    let record = job.record();
    let is_regional = node.catalog.snapshot(record.database).is_some_and(|catalog| {
        catalog
            .table(record.table)
            .map_or(catalog.has_strict_tablespace(), |table| catalog.has_regional_rows(table))
    });
    if is_regional { without_values(error) } else { error.message().into() }
}

/// The node stops: the job goes on when it restarts.
pub fn stopped() -> SqlError {
    SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
}

/// Reports 57014 for a job that was cancelled.
fn ended_by(order: JobRequest) -> SqlError {
    match order {
        JobRequest::Stop => stopped(),
        _ => SqlError::new(SqlState::QUERY_CANCELED, "canceling statement due to user request"),
    }
}

/// Whether an error says that the job is to go on later.
pub fn is_stop(error: &SqlError) -> bool {
    error.code() == SqlState::ADMIN_SHUTDOWN
}

/// The error of a transaction of the job, unless it only met a change of the same rows and can be retried.
fn unless_conflict(committed: txn::Result<()>) -> Result<bool> {
    match committed {
        Ok(()) => Ok(true),
        Err(txn::Error::WriteConflict { .. } | txn::Error::DuplicateKey { .. }) => Ok(false),
        Err(error) => Err(txn_error(error)),
    }
}
