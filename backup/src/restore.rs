//! One restore: the plan for its point in time, and the next best one whenever a backup turns out to be damaged.

use std::path::Path;
use std::sync::Arc;

use txn::TxnDb;

use crate::contents::Written;
use crate::owner::Origin;
use crate::plan::LOST_TIMELINE;
use crate::{
    Contents, DroppedSpans, Error, Plan, Repository, RestoreSnapshot, RestoreTarget, Result, Work, state,
    time,
};

/// See the module documentation.
pub struct Restore {
    repository: Arc<Repository>,
    contents: Contents,
    restore_target: RestoreTarget,
    plan: Plan,
}

impl Restore {
    /// `RestoreTarget::at` is a wall-clock time here.
    pub fn new(work: &Work, repository: Repository, restore_target: RestoreTarget) -> Result<Restore> {
        let contents = Contents::read(work, &repository)?;
        let at = restore_target
            .at
            .map(|at| contents.timestamp_at(at, restore_target.backup.as_ref()))
            .transpose()?;
        Restore::to_timestamp(repository, contents, RestoreTarget { at, ..restore_target })
    }

    pub(crate) fn to_timestamp(
        repository: Repository,
        contents: Contents,
        restore_target: RestoreTarget,
    ) -> Result<Restore> {
        Ok(Restore {
            plan: contents
                .plan_with_omissions(&restore_target)
                .map_or_else(|| contents.plan(&restore_target), Ok)?,
            repository: Arc::new(repository),
            contents,
            restore_target,
        })
    }

    /// The highest format of the files that have been read so far.
    pub fn format(&self) -> cluster::Format {
        self.repository.format_read()
    }

    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The snapshot of the plan, or of the first fallback that opens. Damage may still show when its rows are read.
    pub fn open(
        &mut self,
        work: &Work,
        dropped_spans: &DroppedSpans,
        scratch: &Path,
    ) -> Result<RestoreSnapshot> {
        loop {
            match RestoreSnapshot::open(work, self.repository.clone(), &self.plan, dropped_spans, scratch) {
                Ok(snapshot) => return Ok(snapshot),
                Err(error) => self.fall_back(error)?,
            }
        }
    }

    /// Plans again without the backup or the omissions that a snapshot's error is about. Fails if the error is of another kind, or no other
    /// backup serves.
    pub fn fall_back(&mut self, error: Error) -> Result<()> {
        let partial = match error {
            Error::Omitted if self.plan.omits_rows() && self.restore_target.backup.is_none() => None,
            error => {
                self.contents.mark_damaged(&self.repository, error)?;
                self.contents.plan_with_omissions(&self.restore_target).filter(|_| self.plan.omits_rows())
            }
        };
        self.plan = partial.map_or_else(|| self.contents.plan(&self.restore_target), Ok)?;
        Ok(())
    }

    /// Whether `fall_back` could find another plan.
    pub fn has_fallback(&self) -> bool {
        self.plan.omits_rows()
            || self.contents.backups.len() > 1
                && (self.restore_target.backup.is_none() || self.restore_target.at.is_some())
    }

    /// Warnings for the user: the backups that the plan skips, and whether that loses commits.
    pub fn warnings(&self) -> Vec<String> {
        let (Restore { contents, restore_target, plan, .. }, mut warnings) = (self, vec![]);
        let is_undated = contents.lacks_timeline_at(plan.ts);
        let undated =
            is_undated.then(|| format!("{LOST_TIMELINE}, so the times that are shown may be wrong"));
        if restore_target.backup.is_some() && restore_target.at.is_none() {
            return Vec::from_iter(undated);
        }
        let base = plan.backups.last().map_or(plan.ts, |backup| backup.ts);
        let newer = contents
            .backups
            .iter()
            .filter(|backup| backup.ts >= base && restore_target.at.is_none_or(|at| backup.ts <= at));
        let mut may_be_older = !contents.unreadable.is_empty();
        warnings.extend(contents.unreadable.iter().map(|error| format!("a backup is skipped: {error}")));
        for backup in
            newer.filter(|backup| backup.database.is_none() || backup.database == restore_target.database)
        {
            if let Err(error) = contents.chain(backup) {
                warnings.push(format!("backup {} is skipped: {error}", backup.id));
                may_be_older |= backup.ts > plan.ts;
            }
        }
        let has_more = |written: &Written| written.epoch.is_partial && written.end() > plan.ts;
        let is_newer = contents.backups.iter().any(|backup| backup.is_partial() && backup.ts > plan.ts);
        if restore_target.at.is_none() && (is_newer || contents.epochs.values().any(has_more)) {
            warnings.push(
                "a range was unavailable, so the backups have later commits only for other tables".to_owned(),
            );
            may_be_older = true;
        }
        if let Some(lost) = contents.lost_ends().find(|(_, to)| restore_target.at.is_none() && *to > plan.ts)
        {
            warnings.push(contents.describe_gap(lost));
            may_be_older = true;
        }
        may_be_older |=
            !warnings.is_empty() && contents.epochs.values().any(|written| written.end() > plan.ts);
        if may_be_older && restore_target.at.is_none() {
            warnings.push(format!("commits after {} are not restored", time(plan.time)));
        }
        warnings.extend(undated);
        warnings
    }

    /// Lets a new store remember where it was restored from, so that it can succeed its source there (`owner`).
    pub fn record_origin(&self, db: &Arc<TxnDb>) -> Result<()> {
        let origin = Origin::of(&self.repository, &self.contents);
        origin.map_or(Ok(()), |origin| state::import(db, state::Row::Origin, &origin, self.plan.ts))
    }
}
