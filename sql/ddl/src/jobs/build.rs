//! Runs a job: waits for the table's writers, backfills block by block, and ends with `publish`.

use super::backfill::{self, Bulk, Step};
use super::publish::{give_up, publish};
use super::{ended_by, is_stop};
use sql_catalog::cancel::CancelToken;
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::jobs::{Job, JobRequest, Phase};
use sql_state::shared::{JobKind, JobRecord, JobState};
use sql_types::{Result, SqlError, SqlState};
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;
use tokio::time::Instant;
use txn::{LockObject, LockScope, LockSession, TableMode, Transaction, TxnOptions, WaitPolicy};

/// Runs a job to its end. On an error the index is gone, unless the node stops: then the job goes on when it restarts.
/// `lock_timeout` is the session's `lock_timeout`, `cancel` what may end its wait for the job.
pub(super) async fn run(
    node: &Arc<SqlNode>,
    job: &Arc<Job>,
    locks: &LockSession,
    lock_timeout: Option<Duration>,
    cancel: &CancelToken,
) -> Result<()> {
    let ended = tokio::select! {
        biased;
        ended = steps(node, job, locks, lock_timeout, cancel) => ended,
        error = early_end(job, cancel) => Err(error),
    };
    match ended {
        Err(error) if !is_stop(&error) => {
            give_up(node, job, locks, &error, cancel).await?;
            Err(error)
        }
        ended => ended,
    }
}

/// Waits until the job is cancelled, whatever the job itself is waiting for, except for its final commit.
async fn early_end(job: &Job, cancel: &CancelToken) -> SqlError {
    let mut orders = job.order.subscribe();
    let ends = |order: &JobRequest| matches!(order, JobRequest::Cancel | JobRequest::Stop);
    let requested = orders.wait_for(ends).await.map(|order| *order);
    // Who holds it off is polled before this, in the same task.
    poll_fn(|_| if cancel.is_held_off() { Poll::Pending } else { Poll::Ready(()) }).await;
    match requested {
        Ok(order) => ended_by(order),
        Err(_) => std::future::pending().await,
    }
}

async fn steps(
    node: &Arc<SqlNode>,
    job: &Arc<Job>,
    locks: &LockSession,
    lock_timeout: Option<Duration>,
    cancel: &CancelToken,
) -> Result<()> {
    loop {
        await_order(job, locks).await?;
        let _table = TableHold::take(job, locks, lock_timeout).await?;
        if !job.is_stored.load(Ordering::Acquire) {
            await_writers(job, locks, lock_timeout).await?;
        }
        job.progress.lock().phase = Phase::Filling;
        let table = table_of(&job.record.lock());
        let mut bulk = Bulk::default();
        while job.order() == JobRequest::Resume {
            let began = Instant::now();
            if backfill::step(node, job, locks, &mut bulk, cancel).await? == Step::Last {
                return publish(node, job, locks, cancel).await;
            }
            if locks.is_held(table, TableMode::Share) {
                // While the table has writers, the job yields half of the time to them.
                tokio::time::sleep(began.elapsed()).await;
            }
        }
    }
}

/// Goes on at once unless the job is paused or ends.
async fn await_order(job: &Job, locks: &LockSession) -> Result<()> {
    let mut orders = job.order.subscribe();
    loop {
        let order = *orders.borrow_and_update();
        let state = job.record.lock().state.clone();
        match order {
            JobRequest::Cancel | JobRequest::Stop => return Err(ended_by(order)),
            JobRequest::Resume if state == JobState::Running => return Ok(()),
            JobRequest::Resume => keep_state(job, locks, JobState::Running).await?,
            JobRequest::Pause => {
                keep_state(job, locks, JobState::Paused).await?;
                // The sender lives as long as the job.
                let _ = orders.changed().await;
            }
        }
    }
}

/// A restart finds the job as it is now.
async fn keep_state(job: &Job, locks: &LockSession, state: JobState) -> Result<()> {
    if job.record.lock().state == state {
        return Ok(());
    }
    let record = JobRecord { state, ..job.record() };
    let mut txn = begin(locks);
    record.put(&mut txn)?;
    txn.commit().await.map_err(txn_error)?;
    *job.record.lock() = record;
    Ok(())
}

/// A transaction of the job, with a snapshot of now.
pub(super) fn begin(locks: &LockSession) -> Transaction {
    let mut txn = locks.begin(TxnOptions::default());
    txn.start_statement();
    txn
}

/// Blocks other changes of the table's schema, but neither readers nor writers.
struct TableHold<'l> {
    locks: &'l LockSession,
    table: LockObject,
}

impl TableHold<'_> {
    const MODE: TableMode = TableMode::ShareUpdateExclusive;

    async fn take<'l>(
        job: &Job,
        locks: &'l LockSession,
        lock_timeout: Option<Duration>,
    ) -> Result<TableHold<'l>> {
        let (table, wait) = (table_of(&job.record.lock()), WaitPolicy::Wait { timeout: lock_timeout });
        locks.lock(table, TableHold::MODE, LockScope::Session, wait).await.map_err(txn_error)?;
        Ok(TableHold { locks, table })
    }
}

impl Drop for TableHold<'_> {
    fn drop(&mut self) {
        self.locks.unlock(self.table, TableHold::MODE);
    }
}

pub(super) fn table_of(record: &JobRecord) -> LockObject {
    LockObject::Table { database: record.database.0, table: record.table.0 }
}

/// Waits for the end of the transactions that may change rows and do not know the index: they hold locks of the table that they
/// took before they looked at its schema.
async fn await_writers(job: &Job, locks: &LockSession, lock_timeout: Option<Duration>) -> Result<()> {
    job.progress.lock().phase = Phase::AwaitingWriters;
    let on_progress = |holders| job.progress.lock().holders = holders;
    let table = table_of(&job.record.lock());
    locks.await_holders(table, TableMode::Share, lock_timeout, on_progress).await.map_err(txn_error)?;
    job.is_stored.store(true, Ordering::Release);
    Ok(())
}

/// What the job builds has gone meanwhile, or its table has.
pub(super) fn dropped(job: &Job) -> SqlError {
    let message = match job.record() {
        JobRecord { kind: JobKind::Index, id, .. } => {
            format!("index with OID {id} was dropped while it was being built")
        }
        JobRecord { table, .. } => format!("table with OID {table} was dropped while it was being altered"),
    };
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}
