//! Merges the small segments of a past minute into one, and later those of a past hour. Every version stays.
//!
//! A merged segment is an ordinary one that overlaps its inputs. The next compaction reads it back and only then removes
//! them. So a crash at any point loses nothing, and a concurrent listing finds the inputs or the result.

use storage::Ts;
use txn::KvBlock;

use super::read::{Changes, read_exact};
use super::{ARCHIVE, SegmentFile, SegmentWriter};
use crate::take::parts::FILE_BYTES;
use crate::{Contents, Repository, Result, Work};

/// Milliseconds of the periods whose segments are merged, the longest first.
const PERIODS: [u64; 2] = [3_600_000, 60_000];
/// Uncompressed bytes that are sorted in memory.
const MAX_SORT_BYTES: usize = 32 << 20;
/// Merges of one compaction: the next backup does not wait for a backlog of days.
const MAX_MERGES: usize = 64;

/// By its last file, with that file's bytes.
type Segment = (SegmentFile, u64);

/// Only one process may compact a repository at a time. A damaged file is an error after all else is done.
pub fn compact(work: &Work, repository: &Repository, now: Ts) -> Result<()> {
    let mut contents = Contents::default();
    contents.add_archive(repository.store.list(work, ARCHIVE)?);
    let mut files: Vec<_> =
        contents.archive.iter().filter_map(|file| SegmentFile::parse(&file.name)).collect();
    files.sort_unstable();
    let epochs = contents.epochs.values().map(|written| &written.segments);
    let removals = epochs.clone().flatten().map(|segment| remove_inputs(work, repository, *segment, &files));
    let groups = epochs.flat_map(|segments| groups(segments, now)).take(MAX_MERGES);
    let mut outcome = Ok(());
    for step in removals.chain(groups.map(|group| merge(work, repository, group))) {
        match step {
            Err(error) if error.lost_file().is_some() => outcome = Err(error),
            step => step?,
        }
    }
    outcome
}

/// Adjacent segments of one past period that fit into one file, two or more each.
fn groups(segments: &[Segment], now: Ts) -> impl Iterator<Item = &[Segment]> {
    let period = move |file: &SegmentFile| {
        let mut periods = PERIODS.into_iter().map(|length| (length, file.to.millis() / length));
        periods.find(|(length, number)| file.number == 0 && *number < now.millis() / length)
    };
    let mut bytes = 0;
    let groups = segments.chunk_by(move |(last, last_bytes), (next, next_bytes)| {
        let is_adjacent = last.to == next.from && period(last).is_some() && period(last) == period(next);
        let joins = is_adjacent && bytes + last_bytes + next_bytes <= FILE_BYTES;
        bytes = if joins { bytes + last_bytes } else { 0 };
        joins
    });
    groups.filter(|group| group.len() > 1)
}

fn merge(work: &Work, repository: &Repository, group: &[Segment]) -> Result<()> {
    let [(first, _), .., (last, _)] = group else { return Ok(()) };
    let mut merged = SegmentWriter::new(work, repository, first.epoch, (first.from, last.to));
    let mut versions = KvBlock::new();
    read_exact(work, repository, &Changes::all(group), |_, file| {
        let file = file?;
        let mut cursor = file.cursor();
        while cursor.advance()? {
            versions.push(cursor.key(), cursor.value());
            if versions.bytes() >= MAX_SORT_BYTES {
                write_sorted(&std::mem::take(&mut versions), &mut merged)?;
            }
        }
        Ok(())
    })?;
    write_sorted(&versions, &mut merged)?;
    merged.finish()
}

fn write_sorted(versions: &KvBlock, segment: &mut SegmentWriter<'_>) -> Result<()> {
    let mut sorted: Vec<_> = versions.iter().collect();
    sorted.sort_by_key(|(key, _)| *key);
    sorted.into_iter().try_for_each(|(key, value)| segment.add(key, value))
}

/// Removes those of the ascending `files` that a segment replaces.
fn remove_inputs(
    work: &Work,
    repository: &Repository,
    segment: Segment,
    files: &[SegmentFile],
) -> Result<()> {
    let (merged, _) = segment;
    let behind = |ts| files.partition_point(|file| (file.epoch, file.to) <= (merged.epoch, ts));
    let within = files.get(behind(merged.from)..behind(merged.to)).unwrap_or_default();
    let inputs = within.iter().filter(|file| merged.covers(file) && !file.covers(&merged));
    let names: Vec<_> = inputs.map(SegmentFile::name).collect();
    if names.is_empty() {
        return Ok(());
    }
    read_exact(work, repository, &Changes::all(&[segment]), |_, file| file.map(drop))?;
    repository.store.remove(work, &names.iter().map(String::as_str).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::{at, contents};

    #[test]
    fn a_group_ends_with_its_period_at_a_gap_and_when_it_is_full() {
        let ends: Vec<u64> = (1..=3750).map(|second| second * 1000).collect();
        let mut segments = contents(&[], &[([1, 0, 1, 0], &ends)]).epochs.pop_first().unwrap().1.segments;
        let sizes =
            |segments: &[Segment]| groups(segments, at(3_750_000)).map(<[_]>::len).collect::<Vec<_>>();
        assert_eq!(sizes(&segments), [3599, 60, 60]);
        segments.remove(3000);
        segments[..7].iter_mut().for_each(|(_, bytes)| *bytes = FILE_BYTES / 3);
        assert_eq!(sizes(&segments), [3, 3, 2994, 598, 60, 60]);
    }
}
