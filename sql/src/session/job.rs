//! Statements that change catalog entries in several steps: the session waits for their job.

use super::lifecycle::Session;
use super::simple::is_alone;
use crate::exec::access::Steps;
use crate::log::audit::Outcome;
use crate::plan::{Plan, PlanKind};
use crate::shared::{JobRecord, Phase};
use crate::{Result, SqlError, jobs};
use futures::future::BoxFuture;
use std::pin::pin;

impl Session {
    /// Whether a schema change is alone in its transaction: then it may leave work for after the commit.
    pub(super) fn is_alone(&self, plan: &Plan) -> bool {
        let PlanKind::Ddl(statement) = &plan.kind else { return false };
        self.txn.phase == Phase::Implicit
            && is_alone(statement)
            && self.txn.handle.as_ref().is_some_and(|handle| handle.is_untouched())
    }

    /// Commits the statement's transaction and runs its jobs. A job that fails or is cancelled also cancels the later ones. If
    /// the session ends, the jobs continue without it.
    pub(super) fn finish_steps(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Some(handle) = &mut self.txn.handle else { return Ok(()) };
            let Steps::Begun(records) = std::mem::take(&mut handle.steps) else { return Ok(()) };
            // The first commit does not decide: a job that fails undoes it.
            let mut audit = std::mem::take(&mut handle.audit);
            audit.presume(Outcome::Unknown);
            let done = self.run_jobs(records).await;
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
        let (node, session, locks) = (&self.node, &self.entry.handle, self.info.locks.table()?);
        let cancel = &session.cancel;
        let mut failed: Option<SqlError> = None;
        for driver in drivers {
            let Some(driver) = driver else { return Err(jobs::stopped()) };
            let job = driver.job();
            let ended = match &failed {
                Some(error) => Err(error.clone()),
                None => session.or_interrupt(pin!(jobs::run(node, job, locks, timeout, cancel))).await,
            };
            match ended {
                Ok(Ok(())) => {}
                // It has undone its own work.
                Ok(Err(error)) if !jobs::is_stop(&error) => failed = Some(error),
                Ok(Err(error)) => return Err(error),
                Err(error) if jobs::is_stop(&error) => return Err(error),
                Err(error) => {
                    jobs::give_up(node, job, locks, &error, cancel).await?;
                    failed = Some(error);
                }
            }
        }
        failed.map_or(Ok(()), Err)
    }
}
