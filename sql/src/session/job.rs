//! Statements that change catalog entries in several steps: the session waits for their job.

use super::lifecycle::Session;
use futures::future::BoxFuture;
use sql_ddl::jobs;
use sql_runtime::access::Steps;
use sql_state::log::audit::Outcome;
use sql_state::shared::JobRecord;
use sql_state::shared::peers::{MetaLeader, SessionJobs};
use sql_types::{Result, SqlState};
use std::pin::pin;
use std::sync::Arc;

impl Session {
    /// Commits the statement's transaction and runs its jobs. A job that fails or is cancelled also cancels the later ones. If
    /// the session ends, the jobs continue without it.
    pub(super) fn finish_steps(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Some(handle) = &mut self.txn.handle else { return Ok(()) };
            let Steps::Begun(records) = std::mem::take(&mut handle.steps) else { return Ok(()) };
            // The first commit does not decide: a job that fails undoes it.
            let mut audit = std::mem::take(&mut handle.audit);
            audit.presume(Outcome::Unknown);
            let done = match self.node.peers.meta_leader().cloned() {
                Some(meta_leader) => self.run_jobs_at(meta_leader, records).await,
                None => self.run_jobs(records).await,
            };
            audit.settle(Outcome::of_commit(&done));
            done
        })
    }

    async fn run_jobs(&mut self, records: Vec<JobRecord>) -> Result<()> {
        let timeout = self.settings.live().lock_timeout;
        // Their rows are there as soon as the commit is: so are they.
        let (jobs, pid) = (self.node.jobs.clone(), self.entry.handle.pid);
        let begin = move || records.into_iter().map(|record| jobs.begin(record, pid)).collect::<Vec<_>>();
        let drivers = self.commit_then(begin).await?;
        jobs::run_for_session(&self.node, drivers, &self.entry.handle, self.info.locks.table()?, timeout)
            .await
    }

    /// The same on a gateway: the meta leader begins the jobs with the commit, and runs them.
    async fn run_jobs_at(&mut self, meta_leader: Arc<dyn MetaLeader>, records: Vec<JobRecord>) -> Result<()> {
        let (timeout, pid) = (self.settings.live().lock_timeout, self.entry.handle.pid);
        if let Some(handle) = &mut self.txn.handle {
            handle.remote_jobs = Some(Box::new(SessionJobs { pid, records }));
        }
        let runner = meta_leader.clone();
        let mut running = self.commit_then(move || runner.run_jobs(pid, timeout)).await?;
        match self.entry.handle.or_interrupt(pin!(&mut running)).await {
            Ok(ended) => ended,
            Err(error) if jobs::is_stop(&error) => Err(error),
            Err(interrupt) => {
                meta_leader.cancel_jobs(pid);
                running
                    .await
                    .map_err(|error| if error.code() == SqlState::QUERY_CANCELED { interrupt } else { error })
            }
        }
    }
}
