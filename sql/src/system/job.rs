//! Jobs: paused, resumed and cancelled from SQL. The key of a saga's step.

use super::{SystemContext, Table, oid};
use crate::info::running_step;
use crate::privilege::member::has_rights_of;
use crate::shared::Jobs;
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};

pub(super) const TABLE: Table = &[
    ("pg_cancel_job", |cx, args| tell(cx, args, Jobs::cancel)),
    ("pg_pause_job", |cx, args| tell(cx, args, Jobs::pause)),
    ("pg_resume_job", |cx, args| tell(cx, args, Jobs::resume)),
    ("saga_step_key", |cx, _| running_step(cx.session, "saga_step_key").map(|step| Datum::text(&step.key))),
];

/// Answers whether the job was told; it does what it is told after its next block of rows.
fn tell(cx: &SystemContext<'_>, args: &[Datum], what: impl Fn(&Jobs, Oid) -> bool) -> Result<Datum> {
    let id = oid(args, 0)?;
    let Some(node) = &cx.session.node else { return Ok(Datum::Bool(false)) };
    let job = node.jobs.list().into_iter().map(|job| job.record()).find(|job| job.id == id);
    let Some(job) = job else {
        let message = format!("job {id} does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    };
    if !has_rights_of(cx.catalog, cx.session.role, job.owner) {
        let message = "must be a member of the role that began the job";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    Ok(Datum::Bool(what(&node.jobs, id)))
}
