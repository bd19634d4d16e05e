//! `pg_pause_job`, `pg_resume_job` and `pg_cancel_job`, for schema changes and for schedules of backups.

use futures::future::BoxFuture;
use sql_catalog::privilege::member::has_privileges_of;
use sql_runtime::access::ExecContext;
use sql_state::shared::backups::ScheduleAction;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

/// Returns whether the job received the request. A schema change acts on it after its next block of rows.
pub fn control<'a>(
    function: Oid,
    args: &'a [Datum],
    cx: &'a ExecContext<'_>,
) -> BoxFuture<'a, Result<Datum>> {
    Box::pin(async move {
        let [Datum::Oid(id)] = *args else { return Ok(Datum::Null) };
        let how = match function {
            Oid::PG_PAUSE_JOB => ScheduleAction::Pause,
            Oid::PG_RESUME_JOB => ScheduleAction::Resume,
            _ => ScheduleAction::Remove,
        };
        let Some(job) =
            cx.node.view().all_jobs()?.into_iter().map(|job| job.record()).find(|job| job.id == id)
        else {
            return control_schedule(id, how, cx).await.map(Datum::Bool);
        };
        if !has_privileges_of(cx.txn.catalog().snapshot(), cx.info.role, job.owner) {
            let message = "must be a member of the role that began the job";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        Ok(Datum::Bool(match cx.node.peers.meta_leader() {
            Some(meta_leader) => meta_leader.control_job(id, how).await?,
            None => cx.node.jobs.control(id, how),
        }))
    })
}

async fn control_schedule(id: Oid, how: ScheduleAction, cx: &ExecContext<'_>) -> Result<bool> {
    let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("job {id} does not exist"));
    let backups = cx.node.options.backups.as_ref().ok_or_else(missing)?;
    let row = backups.schedules()?.into_iter().find(|row| row.schedule.id == id).ok_or_else(missing)?;
    if !cx.info.superuser {
        let message = "must be superuser to control a backup schedule";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    match (how, row.paused) {
        (ScheduleAction::Pause, true) | (ScheduleAction::Resume, false) => Ok(false),
        _ => backups.control_schedule(id, how).await,
    }
}
