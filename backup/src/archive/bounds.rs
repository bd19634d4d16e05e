//! Records where the archive begins and ends, because the files that remain cannot show that some are missing there.
//!
//! | file | JSON of a `Bound` | written |
//! |---|---|---|
//! | `ends/<start of the epoch>` | the epoch has come at least this far | after each segment of a complete epoch |
//! | `PRUNED` | `prune` has removed no segment that ends later | before it removes any |
//!
//! Earlier releases wrote neither. A bound without its file is not checked.

use std::collections::BTreeMap;

use object_store::PutMode;
use serde::{Deserialize, Serialize};
use storage::Ts;

use super::ArchiveEpoch;
use crate::manifest::{Hex, number};
use crate::{Contents, Error, Manifest, Repository, Result, Work, time};

const ENDS: &str = "ends";
const PRUNED: &str = "PRUNED";

#[derive(Serialize, Deserialize)]
struct Bound {
    /// Distinguishes the file from that of another repository.
    repository: Hex,
    #[serde(with = "number")]
    ts: Ts,
}

/// See the module documentation.
#[derive(Default)]
pub(crate) struct Bounds {
    /// By the start of each epoch.
    pub(crate) ends: BTreeMap<Ts, Ts>,
    pub(crate) pruned: Option<Ts>,
    /// Why some of the files could not be read.
    pub(crate) damaged: Vec<Error>,
}

fn end_file(start: Ts) -> String {
    format!("{ENDS}/{:016x}", start.0)
}

fn epoch_of(file: &str) -> Option<Ts> {
    let start = Ts(u64::from_str_radix(file.strip_prefix(ENDS)?.strip_prefix('/')?, 16).ok()?);
    (end_file(start) == file).then_some(start)
}

fn write(work: &Work, repository: &Repository, file: &str, ts: Ts) -> Result<()> {
    repository.put_json(work, file, &Bound { repository: repository.id.clone(), ts }, PutMode::Overwrite)
}

/// The segment that ends at `to` must be durable.
pub(super) fn record_end(work: &Work, repository: &Repository, epoch: ArchiveEpoch, to: Ts) -> Result<()> {
    write(work, repository, &end_file(epoch.start), to)
}

/// Must precede the removal of the segments that end at or before `until`, which is the time of a backup that stays, or zero.
pub(crate) fn record_pruning(
    work: &Work,
    repository: &Repository,
    contents: &Contents,
    until: Ts,
) -> Result<()> {
    let first = contents.epochs.values().filter_map(|it| it.runs.first()).map(|(from, _)| *from).min();
    let Some(first) = first.filter(|_| until != Ts::ZERO) else { return Ok(()) };
    // Without a record, an earlier release may have pruned all that is not there.
    let until = until.max(contents.bounds.pruned.unwrap_or(first));
    if contents.bounds.pruned != Some(until)
        && let Err(error) = write(work, repository, PRUNED, until)
    {
        // A full location needs the pruning most.
        tracing::warn!(%error, "the start of the archive is not recorded until the next pruning");
        repository.store.remove(work, &[PRUNED])?;
    }
    let expired = contents.bounds.ends.iter().filter(|(_, end)| **end <= until);
    let expired = Vec::from_iter(expired.map(|(start, _)| end_file(*start)));
    repository.store.remove(work, &Vec::from_iter(expired.iter().map(String::as_str)))
}

impl Bounds {
    /// Runs `list` on the archive. The ends are read before it and the start after it, so that a schedule may run meanwhile.
    pub(crate) fn around<T>(
        work: &Work,
        repository: &Repository,
        list: impl FnOnce() -> Result<T>,
    ) -> Result<(Bounds, T)> {
        let (mut bounds, listed) = (Bounds::default(), repository.store.list(work, ENDS)?);
        let files = listed.iter().filter(|file| epoch_of(&file.name).is_some());
        let files = Vec::from_iter(files.map(|file| (&file.name[..], file.bytes)));
        repository.get_each(work, &files, |name, body| {
            let end = bounds.parse(repository, name, body)?;
            bounds.ends.extend(epoch_of(name).zip(end));
            Ok(())
        })?;
        let archive = list()?;
        bounds.pruned = bounds.parse(repository, PRUNED, repository.get(work, PRUNED))?;
        Ok((bounds, archive))
    }

    fn parse(&mut self, repository: &Repository, name: &str, body: Result<Vec<u8>>) -> Result<Option<Ts>> {
        let parse =
            |body: Vec<u8>| serde_json::from_slice::<Bound>(&body).map_err(|it| repository.damaged(name, it));
        match body.and_then(parse) {
            Ok(bound) if bound.repository == repository.id => return Ok(Some(bound.ts)),
            Ok(_) => self.damaged.push(repository.damaged(name, "it belongs to another location")),
            Err(Error::Missing { .. }) => {}
            Err(error @ Error::Damaged { .. }) => self.damaged.push(error),
            Err(error) => return Err(error),
        }
        Ok(None)
    }
}

impl Contents {
    /// Whether the archive that follows a backup is known to have escaped pruning.
    pub(crate) fn keeps_archive_of(&self, backup: &Manifest) -> bool {
        self.bounds.pruned.is_some_and(|pruned| pruned <= backup.ts)
    }

    /// The time of the backup that pruning has kept for the start of the archive, if that is gone.
    pub(crate) fn lost_start(&self) -> Option<Ts> {
        let first = self.backups.iter().find(|backup| backup.database.is_none())?;
        self.bounds.pruned.filter(|pruned| *pruned < first.ts)
    }

    /// The spans of time `(from, to]` whose segments were the last of their epochs, and are gone.
    pub(crate) fn lost_ends(&self) -> impl Iterator<Item = (Ts, Ts)> {
        let first = self.backups.iter().find(|backup| backup.database.is_none()).map(|backup| backup.ts);
        let needed_from = first.map_or(Ts::MAX, |first| first.max(self.bounds.pruned.unwrap_or(first)));
        self.bounds.ends.iter().filter_map(move |(start, end)| {
            // The next epoch has written again what follows its own beginning.
            let children = self.epochs.values().map(|it| it.epoch).filter(|it| !it.is_partial);
            let taken_over = children.filter(|it| it.parent == Some(*start)).map(|it| it.from).max();
            let to = taken_over.map_or(*end, |from| from.min(*end));
            let from = self.epochs.get(start).map_or(*start, |written| written.end()).max(needed_from);
            (from < to).then_some((from, to))
        })
    }

    pub(crate) fn describe_gap(&self, (from, to): (Ts, Ts)) -> String {
        format!(
            "the archive lacks the commits from {} to {}",
            time(self.time_of(from)),
            time(self.time_of(to))
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{at, contents};

    fn lost(epochs: &[([u64; 4], &[u64])], ends: &[(u64, u64)], pruned: u64) -> Vec<(u64, u64)> {
        let mut contents = contents(&[[12, 0, 10]], epochs);
        contents.bounds.ends = ends.iter().map(|(start, end)| (at(*start), at(*end))).collect();
        contents.bounds.pruned = Some(at(pruned));
        contents.lost_ends().map(|(from, to)| (from.millis(), to.millis())).collect()
    }

    #[test]
    fn an_end_is_lost_unless_it_was_pruned_or_written_again() {
        let first = ([10, 0, 10, 0], &[20, 30][..]);
        assert_eq!(lost(&[first], &[(10, 20)], 12), []);
        assert_eq!(lost(&[first], &[(10, 40)], 12), [(30, 40)]);
        assert_eq!(lost(&[first, ([50, 10, 30, 12], &[60])], &[(10, 40), (50, 60)], 12), []);
        assert_eq!(lost(&[first], &[(10, 30), (50, 60)], 12), [(50, 60)]);
        assert_eq!(lost(&[], &[(10, 30)], 30), []);
    }
}
