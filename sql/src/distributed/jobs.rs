//! Online schema changes run at the meta leader. A gateway's session waits for its own in a call, and they go on alone when that
//! call is dropped.

use super::meta_leader::GatewayState;
use super::proto;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::cancel::CancelReason;
use sql_ddl::jobs;
use sql_runtime::node::SqlNode;
use sql_state::shared::jobs::{Driver, Job, Phase, Progress};
use sql_state::shared::{JobRecord, SessionHandle, Sessions};
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use txn::{Holders, LockSession};

/// The jobs that a gateway's sessions wait for, by process id.
#[derive(Default)]
pub(super) struct AwaitedJobs {
    /// From the commit to `run`.
    begun: Mutex<FxHashMap<i32, Vec<Option<Driver>>>>,
    /// What stands in for the session during `run`.
    running: Mutex<FxHashMap<i32, std::sync::Weak<SessionHandle>>>,
}

impl AwaitedJobs {
    pub(super) fn begin(&self, node: &SqlNode, pid: i32, records: Vec<JobRecord>) {
        // A commit without jobs names no session.
        if pid != 0 {
            let drivers = records.into_iter().map(|record| node.jobs.begin(record, pid)).collect();
            self.begun.lock().insert(pid, drivers);
        }
    }

    pub(super) fn cancel(&self, pid: i32) {
        if let Some(session) = self.running.lock().get(&pid).and_then(std::sync::Weak::upgrade) {
            session.interrupt(CancelReason::UserRequest);
        }
    }
}

pub(super) async fn run(node: Arc<SqlNode>, gateway: Arc<GatewayState>, run: proto::RunJobs) -> Result<()> {
    // An earlier meta leader has begun them, and they go on without the session.
    let drivers = gateway.jobs.begun.lock().remove(&run.pid).ok_or_else(left_running)?;
    let session = Arc::new(Sessions::default()).enter(None)?;
    session.handle.cancel.begin();
    {
        let mut running = gateway.jobs.running.lock();
        running.retain(|_, session| session.strong_count() > 0);
        running.insert(run.pid, Arc::downgrade(&session.handle));
    }
    // Off the channel's thread.
    tokio::task::yield_now().await;
    let locks = LockSession::new(node.db.clone(), u64::try_from(run.pid).unwrap_or_default());
    let lock_timeout = run.lock_timeout_micros.map(Duration::from_micros);
    jobs::run_for_session(&node, drivers, &session.handle, &locks, lock_timeout).await
}

pub(super) fn left_running() -> SqlError {
    SqlError::new(
        SqlState::STATEMENT_COMPLETION_UNKNOWN,
        "the meta leader has changed while the schema change was running",
    )
    .with_hint("It goes on as a job. See pg_jobs.")
}

pub(super) fn list(node: &SqlNode) -> Result<proto::Jobs> {
    let put = |job: &Arc<Job>| {
        let Progress { phase, session, holders, rows } = job.progress();
        let phase = match phase {
            Phase::Beginning => proto::JobPhase::Beginning,
            Phase::AwaitingWriters => proto::JobPhase::AwaitingWriters,
            Phase::Filling => proto::JobPhase::Filling,
        };
        Ok(proto::Job {
            record: job.record().encode()?.into(),
            phase: phase.into(),
            pid: session,
            rows,
            holders_total: holders.total as u64,
            holders_done: holders.done as u64,
            current_holder: holders.current,
        })
    };
    Ok(proto::Jobs { jobs: node.jobs.list().iter().map(put).collect::<Result<_>>()? })
}

/// A job that is only to be shown.
pub(super) fn copy(sent: &proto::Job) -> Result<Arc<Job>> {
    let phase = match sent.phase() {
        proto::JobPhase::Beginning => Phase::Beginning,
        proto::JobPhase::AwaitingWriters => Phase::AwaitingWriters,
        proto::JobPhase::Filling => Phase::Filling,
    };
    let (total, done) = (sent.holders_total as usize, sent.holders_done as usize);
    let holders = Holders { total, done, current: sent.current_holder };
    let job = Job::new(JobRecord::decode(&sent.record)?);
    *job.progress.lock() = Progress { phase, session: sent.pid, holders, rows: sent.rows };
    Ok(job)
}
