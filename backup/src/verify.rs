//! Reading all of a repository, to learn before the bad day whether it can be restored.

use storage::kvf::KvfReader;

use crate::archive::SegmentFile;
use crate::take::chunk::Chunk;
use crate::take::parts::FILE_BYTES;
use crate::{Contents, Error, Manifest, Moment, Repository, Result, Work, time};

/// What was read, and what is wrong.
#[derive(Debug, Default)]
pub struct Verified {
    pub backups: usize,
    pub files: usize,
    pub entries: u64,
    pub faults: Vec<Error>,
}

pub fn verify(work: &Work, repository: &Repository) -> Result<Verified> {
    let mut contents = Contents::read(work, repository)?;
    let faults = std::mem::take(&mut contents.unreadable);
    let mut found = Verified { backups: contents.backups.len(), faults, ..Verified::default() };
    for backup in &contents.backups {
        found.faults.extend(contents.chain(backup).err());
        for part in 0..backup.parts.len() {
            found.note(read_part(work, repository, backup, part))?;
        }
    }
    let mut files = vec![];
    for (last, bytes) in contents.stints.values().flat_map(|written| &written.segments) {
        files.extend(
            (0..last.number)
                .map(|number| (SegmentFile { number, is_last: false, ..*last }.name(), FILE_BYTES)),
        );
        files.push((last.name(), *bytes));
    }
    let files: Vec<_> = files.iter().map(|(name, bytes)| (&name[..], *bytes)).collect();
    repository.get_each(work, &files, |name, body| {
        found.note(body.and_then(|body| count(&repository.sorted(name, body)?)))
    })?;
    found.faults.extend(gaps(&contents));
    Ok(found)
}

impl Verified {
    /// A store that does not answer ends it all.
    fn note(&mut self, entries: Result<u64>) -> Result<()> {
        self.files += 1;
        match entries {
            Ok(entries) => self.entries += entries,
            Err(error @ (Error::Store { .. } | Error::GivenUp)) => return Err(error),
            Err(error) => self.faults.push(error),
        }
        Ok(())
    }
}

fn read_part(work: &Work, repository: &Repository, backup: &Manifest, part: usize) -> Result<u64> {
    Chunk::of_part(work, repository, backup, part)?;
    let name = backup.id.rows_file(part);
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

/// Segments that are missing between others, or between the newest backup and the end.
fn gaps(contents: &Contents) -> Vec<Error> {
    let mut gaps = vec![];
    for written in contents.stints.values() {
        let parent = written.stint.parent.and_then(|start| contents.stints.get(&start));
        let mut end = parent.map(|parent| parent.end().min(written.stint.from));
        for (from, to) in &written.runs {
            if let Some(end) = end.replace(*to).filter(|end| end < from) {
                gaps.push(Error::Wrong(format!(
                    "the archive lacks the commits from {} to {}",
                    time(end),
                    time(*from)
                )));
            }
        }
    }
    if gaps.is_empty() && !contents.stints.is_empty() {
        gaps.extend(contents.plan(&Moment::default()).err());
    }
    gaps
}
