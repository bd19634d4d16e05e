//! Removes the files that no restore after the retention horizon needs. The newest intact backup of the cluster and of each
//! database is always retained: a file is removed only after the backup that replaces it has been read.
//!
//! Manifests are removed first, newest first, so every listed backup is still restorable after an interruption.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use storage::Ts;

use crate::archive::SegmentFile;
use crate::archive::bounds::record_pruning;
use crate::error::wrong;
use crate::manifest::BACKUPS;
use crate::store::Listed;
use crate::take::check_files;
use crate::verify::read_part;
use crate::{BackupId, Contents, Error, Manifest, Repository, RestoreTarget, Result, Work};

/// Parts without a manifest belong to an aborted backup if none has been added for this long.
const LEFT_OVER: Duration = Duration::from_secs(3600);

/// What has been removed.
#[derive(Debug, Default)]
pub struct Pruned {
    pub backups: usize,
    pub files: usize,
    pub bytes: u64,
    /// Damage because of which older files were kept.
    pub faults: Vec<Error>,
}

/// Keeps what a restore to the last `keep` needs. `now` is the time of a wall clock that may be wrong (`Contents::horizon`).
pub fn prune(work: &Work, repository: &Repository, now: Ts, keep: Duration) -> Result<Pruned> {
    prune_before(work, repository, now, |contents| contents.horizon(now, keep))
}

/// The horizon is a timestamp. `now` is a time, and serves only to recognize leftovers.
pub(crate) fn prune_before(
    work: &Work,
    repository: &Repository,
    now: Ts,
    horizon: impl FnOnce(&Contents) -> Ts,
) -> Result<Pruned> {
    // Before the manifests: a backup that ends in between is among them.
    let parts = repository.store.list(work, BACKUPS)?;
    let mut contents = Contents::read(work, repository)?;
    // Nobody knows what that one needs.
    if let Some(error) = contents.unreadable.pop() {
        return wrong(format!("nothing is pruned: {error}; remove that file if it is lost"));
    }
    if contents.is_ambiguous() {
        return wrong("nothing is pruned: two clusters have written here, and the file OWNER is lost");
    }
    if contents.lacks_timeline_at(contents.last_write()) {
        return wrong(format!("nothing is pruned: {}", crate::plan::LOST_TIMELINE));
    }
    let horizon = horizon(&contents);
    while let Err(error) = check_replacements(work, repository, &contents, horizon) {
        contents.mark_damaged(repository, error)?;
    }
    let (retained, archive_from) = needed(&contents, horizon);
    record_pruning(work, repository, &contents, archive_from)?;
    let gone: Vec<&Manifest> =
        contents.backups.iter().rev().filter(|backup| !retained.contains(&backup.id)).collect();
    gone.iter().try_for_each(|backup| repository.store.remove(work, &[&backup.id.manifest_file()]))?;

    let mut files: Vec<&Listed> = vec![];
    for (id, parts) in by_backup(&parts).into_iter().filter(|(id, _)| !retained.contains(id)) {
        if contents.backup(&id).is_some() || parts.iter().all(|part| part.written < before(now, LEFT_OVER)) {
            files.extend(parts);
        }
    }
    files.extend(expired_segments(&contents, archive_from).into_iter().map(|(file, _)| file));
    files.sort_by_key(|file| &file.name);
    repository.store.remove(work, &files.iter().map(|file| &file.name[..]).collect::<Vec<_>>())?;
    let (backups, files, bytes) = (gone.len(), files.len(), files.iter().map(|file| file.bytes).sum());
    Ok(Pruned { backups, files, bytes, faults: contents.damaged.into_values().collect() })
}

/// Reads the backups before the horizon that stay, if they replace a file that is about to be removed.
fn check_replacements(work: &Work, repository: &Repository, contents: &Contents, horizon: Ts) -> Result<()> {
    let (retained, archive_from) = needed(contents, horizon);
    let (staying, gone): (Vec<&Manifest>, Vec<_>) =
        contents.backups.iter().partition(|backup| retained.contains(&backup.id));
    let first_expired = expired_segments(contents, archive_from).into_iter().map(|(_, to)| to).min();
    for backup in staying.into_iter().filter(|backup| backup.ts < horizon && contents.chain(backup).is_ok()) {
        check_files(work, repository, backup)?;
        let replaces_segments = backup.database.is_none() && first_expired.is_some_and(|to| to <= backup.ts);
        let replaces = |gone: &&Manifest| {
            gone.database == backup.database || gone.is_partial() && backup.database.is_none()
        };
        if replaces_segments || gone.iter().any(replaces) {
            (0..backup.parts.len())
                .try_for_each(|part| read_part(work, repository, backup, part).map(drop))?;
        }
    }
    Ok(())
}

/// The files of the archive up to a timestamp, each with its end. The epoch of a later backup keeps its last segment, by which
/// `verify` distinguishes an archive that has ended from one that is lost.
fn expired_segments(contents: &Contents, until: Ts) -> Vec<(&Listed, Ts)> {
    let epochs =
        contents.backups.iter().filter(|backup| backup.ts >= until).filter_map(|backup| backup.epoch);
    let ends: BTreeSet<_> =
        epochs.filter_map(|start| contents.epochs.get(&Ts(start))).map(|it| (it.epoch, it.end())).collect();
    let expired = contents.archive.iter().filter_map(|file| {
        // Also what a crash has left of one.
        let temporary = file.name.split_once('.').filter(|_| file.name.ends_with(".tmp"));
        let SegmentFile { epoch, to, .. } =
            SegmentFile::parse(temporary.map_or(&*file.name, |(name, _)| name))?;
        (to <= until && !ends.contains(&(epoch, to))).then_some((file, to))
    });
    expired.collect()
}

fn before(now: Ts, time: Duration) -> Ts {
    Ts::from_millis(now.millis().saturating_sub(time.as_millis().try_into().unwrap_or(u64::MAX)))
}

/// The backups that stay, and the timestamp behind which the archive does.
fn needed(contents: &Contents, horizon: Ts) -> (BTreeSet<BackupId>, Ts) {
    let whole =
        contents.backups.iter().filter(|backup| backup.ts < horizon && contents.chain(backup).is_ok());
    let last_whole: BTreeMap<_, _> = whole.map(|backup| (&backup.database, backup)).collect();
    // Damaged ones too: the operator may have a copy of the file.
    let unreplaced = contents.backups.iter().filter(|backup| {
        let stays = |last: &&Manifest| backup.ts > last.ts || backup.id == last.id;
        // A backup of the cluster replaces a partial one too.
        let of_cluster = last_whole.get(&None).filter(|_| backup.is_partial());
        last_whole.get(&backup.database).is_none_or(stays) && of_cluster.is_none_or(stays)
    });
    // After a directory was set back, these may begin with an older one.
    let plans =
        [Some(horizon), None].map(|at| contents.plan(&RestoreTarget { at, ..RestoreTarget::default() }).ok());
    let planned = plans.iter().flatten().filter_map(|plan| plan.backups.last());
    let wanted: Vec<&Manifest> = unreplaced.chain(planned).collect();
    let of_cluster = wanted.iter().filter(|backup| backup.database.is_none());
    let archive_from = of_cluster.map(|backup| backup.ts).min().unwrap_or(Ts::ZERO);
    let mut retained: BTreeSet<_> = contents.foreign.iter().map(|backup| backup.id.clone()).collect();
    for backup in wanted {
        let mut next = Some(backup);
        while let Some(backup) = next.filter(|backup| retained.insert(backup.id.clone())) {
            next = backup.parent.as_ref().and_then(|parent| contents.backup(parent));
        }
    }
    (retained, archive_from)
}

fn by_backup(parts: &[Listed]) -> BTreeMap<BackupId, Vec<&Listed>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for part in parts {
        if let Some(id) = part.name.split('/').nth(1).and_then(BackupId::parse) {
            all.entry(id).or_default().push(part);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::{at, contents};

    fn stays(contents: &Contents, horizon: u64) -> String {
        let (retained, archive) = needed(contents, at(horizon));
        format!(
            "{} | {}",
            retained.into_iter().map(|id| id.0).collect::<Vec<_>>().join(" "),
            archive.millis()
        )
    }

    #[test]
    fn what_leads_to_the_horizon_stays_with_all_that_it_is_laid_over() {
        let backups = [[12, 0, 10], [22, 12, 10], [32, 0, 10], [42, 32, 10], [52, 42, 10]];
        let all = contents(&backups, &[([10, 0, 10, 0], &[20, 30, 40, 50, 60])]);
        assert_eq!(stays(&all, 5), "12 22 32 42 52 | 12");
        assert_eq!(stays(&all, 31), "12 22 32 42 52 | 22");
        assert_eq!(stays(&all, 45), "32 42 52 | 42");
        assert_eq!(stays(&all, 99), "32 42 52 | 52");
    }

    #[test]
    fn a_partial_backup_replaces_no_whole_one_and_a_whole_one_replaces_it() {
        let mut all = contents(&[[12, 0, 10], [22, 0, 10], [32, 0, 10], [42, 0, 10]], &[]);
        for partial in &mut all.backups[1..3] {
            partial.database = Some(crate::archive::partial::SCOPE.to_owned());
        }
        assert_eq!(stays(&all, 35), "12 32 42 | 12");
        assert_eq!(stays(&all, 45), "42 | 42");
    }

    #[test]
    fn a_newer_backup_of_a_lost_history_does_not_replace_the_one_in_use() {
        let all = contents(
            &[[12, 0, 10], [35, 0, 10]],
            &[([10, 0, 10, 0], &[20, 40]), ([50, 10, 20, 12], &[55, 60])],
        );
        assert_eq!(stays(&all, 99), "12 35 | 12");
    }
}
