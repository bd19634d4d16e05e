//! Reading segments, also those that a compaction has replaced since they were listed.

use storage::Ts;
use storage::kvf::KvfReader;

use super::SegmentFile;
use crate::take::parts::FILE_BYTES;
use crate::{Contents, Error, Repository, Result, Work};

/// A file of the archive, and which of its versions count: those above `from` and up to `to`. The two bounds are the same for
/// all files of an epoch.
#[derive(Clone, Debug)]
pub(crate) struct Changes {
    pub(crate) file: SegmentFile,
    bytes: u64,
    pub(crate) from: Ts,
    pub(crate) to: Ts,
}

impl Changes {
    /// The files of a segment, given by its last file with its bytes.
    pub(crate) fn of((last, bytes): (SegmentFile, u64), from: Ts, to: Ts) -> impl Iterator<Item = Changes> {
        let before =
            (0..last.number).map(move |number| (SegmentFile { number, is_last: false, ..last }, FILE_BYTES));
        before.chain([(last, bytes)]).map(move |(file, bytes)| Changes { file, bytes, from, to })
    }

    /// All versions of some segments.
    pub(crate) fn all(segments: &[(SegmentFile, u64)]) -> Vec<Changes> {
        segments.iter().flat_map(|segment| Changes::of(*segment, Ts::ZERO, Ts::MAX)).collect()
    }
}

/// Visits each file, or the segment that it was merged into. A version may therefore be visited twice.
pub(crate) fn read(
    work: &Work,
    repository: &Repository,
    changes: &[Changes],
    mut show: impl FnMut(&Changes, Result<KvfReader>) -> Result<()>,
) -> Result<()> {
    let mut merged: Option<SegmentFile> = None;
    read_exact(work, repository, changes, |changes, file| {
        if !matches!(file, Err(Error::Missing { .. })) {
            return show(changes, file);
        }
        if merged.is_some_and(|merged| merged.covers(&changes.file)) {
            return Ok(());
        }
        let Some(segment) = replacement(work, repository, &changes.file)? else { return show(changes, file) };
        merged = Some(segment.0);
        read_exact(
            work,
            repository,
            &Vec::from_iter(Changes::of(segment, changes.from, changes.to)),
            &mut show,
        )
    })
}

pub(super) fn read_exact(
    work: &Work,
    repository: &Repository,
    changes: &[Changes],
    mut show: impl FnMut(&Changes, Result<KvfReader>) -> Result<()>,
) -> Result<()> {
    let names: Vec<_> = changes.iter().map(|changes| changes.file.name()).collect();
    let files: Vec<_> = names.iter().zip(changes).map(|(name, changes)| (&name[..], changes.bytes)).collect();
    let mut next = changes.iter();
    repository.get_each(work, &files, |name, body| {
        show(next.next().expect("files come in order"), body.and_then(|body| repository.sorted(name, body)))
    })
}

fn replacement(
    work: &Work,
    repository: &Repository,
    gone: &SegmentFile,
) -> Result<Option<(SegmentFile, u64)>> {
    let mut contents = Contents::default();
    contents.add_archive(repository.store.list(work, &gone.epoch.directory())?);
    let mut segments = contents.epochs.into_values().flat_map(|written| written.segments);
    Ok(segments.find(|(last, _)| last.covers(gone) && !gone.covers(last)))
}
