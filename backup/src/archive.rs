//! The archive stores every committed version in segments. File names carry all the metadata that a reader needs.
//!
//! `archive/<start>-<parent>-<from>-<base>[-partial]/<to>-<from>-<n>[-last]`, timestamps in 16 hexadecimal digits, 0 for none.
//!
//! Each directory is an archive epoch: the output of one leader. An epoch continues its parent, the epoch recorded in the
//! cluster's state, at the timestamp `from` up to which the parent was recorded as complete. Later segments of the parent are
//! used only by a restore that follows the parent. A data directory that was copied or rolled back therefore continues its own
//! history and corrupts no other.
//!
//! A segment has the versions above its `from` and up to its `to`, in sorted export files that are numbered from 0. A segment
//! is complete once its last file exists. Segments may overlap: `compact` merges small ones, and `read` follows that.
//!
//! While an epoch waits for an unavailable range, a `partial` one beside it has the commits of the other ranges. `bounds`
//! records where the archive begins and ends.

pub(crate) mod bounds;
pub(crate) mod compact;
pub(crate) mod partial;
pub(crate) mod read;

use cluster::SpanSet;
use storage::Ts;
use txn::{Feed, Window};

use crate::take::parts::{FILE_BYTES, FileBuilder};
use crate::{Repository, Result, Work};

pub(crate) const ARCHIVE: &str = "archive";
const PARTIAL: &str = "-partial";
const LAST: &str = "-last";

/// See the module documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ArchiveEpoch {
    /// Identifies the epoch. Greater than every timestamp that its ancestors wrote.
    pub(crate) start: Ts,
    pub(crate) parent: Option<Ts>,
    pub(crate) from: Ts,
    /// The timestamp of the last backup that the cluster remembered.
    pub(crate) base: Option<Ts>,
    pub(crate) is_partial: bool,
}

/// One file of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentFile {
    pub(crate) epoch: ArchiveEpoch,
    pub(crate) to: Ts,
    pub(crate) from: Ts,
    pub(crate) number: u64,
    pub(crate) is_last: bool,
}

impl ArchiveEpoch {
    fn directory(&self) -> String {
        let parts = [self.start, self.parent.unwrap_or_default(), self.from, self.base.unwrap_or_default()];
        let partial = if self.is_partial { PARTIAL } else { "" };
        format!("{ARCHIVE}/{}{partial}", parts.map(|ts| format!("{:016x}", ts.0)).join("-"))
    }
}

impl SegmentFile {
    pub(crate) fn name(&self) -> String {
        let last = if self.is_last { LAST } else { "" };
        format!("{}/{:016x}-{:016x}-{:x}{last}", self.epoch.directory(), self.to.0, self.from.0, self.number)
    }

    /// Whether its segment has all versions of the other's.
    pub(crate) fn covers(&self, other: &SegmentFile) -> bool {
        self.epoch == other.epoch && self.from <= other.from && other.to <= self.to
    }

    pub(crate) fn parse(name: &str) -> Option<SegmentFile> {
        let rest = name.strip_prefix(ARCHIVE)?.strip_prefix('/')?;
        let (is_partial, rest) = (rest.contains(PARTIAL), rest.replacen(PARTIAL, "", 1));
        let numbers = rest.strip_suffix(LAST).unwrap_or(&rest).split(['/', '-']);
        let numbers: Vec<Ts> =
            numbers.map(|digits| u64::from_str_radix(digits, 16).ok().map(Ts)).collect::<Option<_>>()?;
        let [start, parent, begin, base, to, from, Ts(number)] = numbers[..] else { return None };
        let given = |ts: Ts| Some(ts).filter(|ts| *ts != Ts::ZERO);
        let epoch = ArchiveEpoch { start, parent: given(parent), from: begin, base: given(base), is_partial };
        Some(SegmentFile { epoch, to, from, number, is_last: rest.ends_with(LAST) })
            .filter(|file| file.name() == name)
    }
}

/// Writes a window of the feed as a segment, which counts only if `confirm` succeeds after its versions are read.
pub(crate) fn write(
    work: &Work,
    repository: &Repository,
    (epoch, omitted): (ArchiveEpoch, &SpanSet),
    feed: &Feed,
    window: &Window,
    confirm: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let mut segment = SegmentWriter::new(work, repository, epoch, (feed.from(), window.to()));
    if epoch.is_partial {
        let (key, value) = partial::header(omitted, window.to());
        segment.add(&key, &value)?;
    }
    feed.versions(window, |key, value| segment.add(key, value))?;
    confirm()?;
    segment.finish()?;
    if epoch.is_partial { Ok(()) } else { bounds::record_end(work, repository, epoch, window.to()) }
}

/// Begins the next file when one is full, or when the keys stop ascending.
struct SegmentWriter<'w> {
    work: &'w Work,
    repository: &'w Repository,
    file: SegmentFile,
    builder: FileBuilder,
    last_key: Vec<u8>,
}

impl<'w> SegmentWriter<'w> {
    fn new(
        work: &'w Work,
        repository: &'w Repository,
        epoch: ArchiveEpoch,
        (from, to): (Ts, Ts),
    ) -> SegmentWriter<'w> {
        let file = SegmentFile { epoch, to, from, number: 0, is_last: false };
        SegmentWriter { work, repository, file, builder: FileBuilder::new(), last_key: vec![] }
    }

    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        if key <= &self.last_key[..] || self.builder.writer.bytes() >= FILE_BYTES {
            self.builder.put(self.work, self.repository, &self.file.name())?;
            self.file.number += 1;
        }
        key.clone_into(&mut self.last_key);
        Ok(self.builder.writer.add(key, value)?)
    }

    fn finish(mut self) -> Result<()> {
        let name = SegmentFile { is_last: true, ..self.file }.name();
        self.builder.put(self.work, self.repository, &name).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_the_documented_picture_and_others_are_not_taken_for_one() {
        let epoch = ArchiveEpoch {
            start: Ts(0x30),
            parent: None,
            from: Ts(0x20),
            base: Some(Ts(0x10)),
            is_partial: false,
        };
        let file = SegmentFile { epoch, to: Ts(0x50), from: Ts(0x40), number: 11, is_last: true };
        assert_eq!(file.name().replace("00000000000000", ""), "archive/30-00-20-10/50-40-b-last");
        assert_eq!(SegmentFile::parse(&file.name()), Some(file));
        assert_eq!(SegmentFile::parse(&(file.name() + ".0a1b2c3d.tmp")), None);
        assert_eq!(SegmentFile::parse("archive/30-00-20-10/50-40-b-last"), None);
        let partial = SegmentFile { epoch: ArchiveEpoch { is_partial: true, ..epoch }, ..file };
        assert_eq!(partial.name().replace("00000000000000", ""), "archive/30-00-20-10-partial/50-40-b-last");
        assert_eq!(SegmentFile::parse(&partial.name()), Some(partial));
    }
}
