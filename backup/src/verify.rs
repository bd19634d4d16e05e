//! Reads a whole repository to verify that it can be restored.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use storage::Ts;
use storage::kvf::KvfReader;

use crate::archive::read::{Changes, read};
use crate::owner::OWNER;
use crate::take::chunk::Chunk;
use crate::{
    Contents, DroppedSpans, Error, Manifest, Repository, RestoreSnapshot, RestoreTarget, Result, Work, time,
};

/// What was read, and what is wrong.
#[derive(Debug, Default)]
pub struct Verified {
    pub backups: usize,
    pub files: usize,
    pub entries: u64,
    pub faults: Vec<Error>,
}

/// Reads every file. If all are whole, it merges them as a restore does, and sorts the archive in `scratch` for that.
pub fn verify(
    work: &Work,
    repository: Repository,
    dropped_spans: &DroppedSpans,
    scratch: &Path,
) -> Result<Verified> {
    let mut contents = Contents::read(work, &repository)?;
    let faults = std::mem::take(&mut contents.unreadable);
    let mut found = Verified { backups: contents.backups.len(), faults, ..Verified::default() };
    found.faults.extend(ownership_faults(&repository, &mut contents));
    found.faults.append(&mut contents.bounds.damaged);
    for backup in &contents.backups {
        found.faults.extend(contents.chain(backup).err());
        for part in 0..backup.parts.len() {
            found.note(read_part(work, &repository, backup, part))?;
        }
    }
    for written in contents.epochs.values() {
        let files = Changes::all(&written.segments);
        read(work, &repository, &files, |_, file| found.note(file.and_then(|file| count(&file))))?;
    }
    found.faults.extend(gaps(&contents));
    if found.faults.is_empty() {
        found.faults = merge_faults(work, &Arc::new(repository), &contents, dropped_spans, scratch)?;
    }
    Ok(found)
}

fn ownership_faults(repository: &Repository, contents: &mut Contents) -> Vec<Error> {
    let is_missing = contents.owner.is_none() && contents.clusters().next().is_some();
    let missing = is_missing.then(|| Error::Missing { file: repository.store.show(OWNER) });
    let damaged = contents.owner.take_if(|owner| owner.is_err()).and_then(Result::err);
    let foreign = contents.foreign.iter().map(|backup| {
        let file = repository.store.show(&backup.id.manifest_file());
        Error::Wrong(format!("backup file \"{file}\" is of a cluster that has never owned this location"))
    });
    missing.into_iter().chain(damaged).chain(foreign).collect()
}

/// The last backup of each chain. Its merge has the others as layers.
fn chain_ends(contents: &Contents) -> impl Iterator<Item = &Manifest> {
    let is_parent =
        |backup: &Manifest| contents.backups.iter().any(|it| it.parent.as_ref() == Some(&backup.id));
    contents.backups.iter().filter(move |backup| !is_parent(backup))
}

/// Merges each chain with the archive up to the next backup.
fn merge_faults(
    work: &Work,
    repository: &Arc<Repository>,
    contents: &Contents,
    dropped_spans: &DroppedSpans,
    scratch: &Path,
) -> Result<Vec<Error>> {
    let mut faults = vec![];
    for backup in chain_ends(contents) {
        let next = contents.backups.iter().find(|next| next.ts > backup.ts && next.database.is_none());
        let plan = contents.rolled_from(backup, next.map_or(Ts::MAX, |next| next.ts))?;
        match RestoreSnapshot::open(work, repository.clone(), &plan, dropped_spans, scratch)
            .and_then(|snapshot| snapshot.dry_run(work))
        {
            Ok(()) => {}
            Err(
                error @ (Error::Store { .. } | Error::Storage(storage::Error::Io { .. }) | Error::Cancelled),
            ) => {
                return Err(error);
            }
            Err(error) => {
                faults.push(Error::Wrong(format!("backup {} cannot be restored: {error}", backup.id)))
            }
        }
    }
    Ok(faults)
}

impl Verified {
    /// An unresponsive store aborts the verification.
    fn note(&mut self, entries: Result<u64>) -> Result<()> {
        self.files += 1;
        match entries {
            Ok(entries) => self.entries += entries,
            Err(error @ (Error::Store { .. } | Error::Cancelled)) => return Err(error),
            Err(error) => self.faults.push(error),
        }
        Ok(())
    }
}

pub(crate) fn read_part(work: &Work, repository: &Repository, backup: &Manifest, part: usize) -> Result<u64> {
    Chunk::of_part(work, repository, backup, part)?;
    let name = backup.rows_file(part);
    let entries = count(&repository.sorted(&name, repository.get(work, &name)?)?)?;
    if entries == backup.parts[part].entries {
        Ok(entries)
    } else {
        Err(repository.damaged(&name, "it lacks rows"))
    }
}

fn count(file: &KvfReader) -> Result<u64> {
    let (mut cursor, mut entries) = (file.cursor(), 0);
    while cursor.advance()? {
        storage::mvcc::read_version(cursor.value())?;
        entries += 1;
    }
    Ok(entries)
}

/// Segments that are missing between others, at the end or behind a backup, or the lack of a backup to begin with.
fn gaps(contents: &Contents) -> Vec<Error> {
    let mut spans = BTreeSet::from_iter(contents.lost_ends());
    for written in contents.epochs.values() {
        let parent = written.epoch.parent.and_then(|start| contents.epochs.get(&start));
        let mut end = parent.map(|parent| parent.end().min(written.epoch.from));
        for (from, to) in &written.runs {
            spans.extend(end.replace(*to).filter(|end| end < from).map(|end| (end, *from)));
        }
    }
    let mut gaps = Vec::from_iter(spans.into_iter().map(|gap| contents.describe_gap(gap)).map(Error::Wrong));
    let lost_start = contents.lost_start().map(|ts| {
        format!("the backup of {}, which the archive follows, is missing", time(contents.time_of(ts)))
    });
    gaps.extend(lost_start.map(Error::Wrong));
    // `prune` keeps the other backups of a chain for longer than their archive.
    let needs_archive = |backup: &&Manifest| {
        contents.keeps_archive_of(backup) || chain_ends(contents).any(|end| end.id == backup.id)
    };
    for backup in
        contents.backups.iter().filter(|backup| contents.lacks_archive(backup)).filter(needs_archive)
    {
        gaps.push(Error::Wrong(format!("the archive lacks the commits after backup {}", backup.id)));
    }
    if gaps.is_empty() && (contents.backups.is_empty() || !contents.epochs.is_empty()) {
        gaps.extend(contents.plan(&RestoreTarget::default()).err());
    }
    gaps
}
