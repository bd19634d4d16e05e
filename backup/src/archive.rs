//! The archive: every committed version, in segments. All that a reader must know of them is in their names.
//!
//! `archive/<start>-<parent>-<from>-<base>/<to>-<from>-<n>[-last]`, timestamps in 16 hexadecimal digits, 0 for none.
//!
//! The folder is a stint: what one leader has written. It goes on from its parent, the stint that the cluster remembered, at
//! the `from` up to which it remembered that one to be complete. What the parent has beyond that counts only for who
//! follows the parent. So a data directory that was copied, or set back, continues its own history and spoils no other.
//!
//! A segment has the versions above its `from` and up to its `to`, in sorted export files that are numbered from 0. It
//! counts when its last file is there. Segments may overlap.

use storage::Ts;
use txn::{Feed, Window};

use crate::take::parts::{Draft, FILE_BYTES};
use crate::{Repository, Result, Work};

pub(crate) const ARCHIVE: &str = "archive";
const LAST: &str = "-last";

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stint {
    /// It is above all that its ancestors have written, and names the stint.
    pub(crate) start: Ts,
    pub(crate) parent: Option<Ts>,
    pub(crate) from: Ts,
    /// The timestamp of the last backup that the cluster remembered.
    pub(crate) base: Option<Ts>,
}

/// One file of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentFile {
    pub(crate) stint: Stint,
    pub(crate) to: Ts,
    pub(crate) from: Ts,
    pub(crate) number: u64,
    pub(crate) is_last: bool,
}

impl SegmentFile {
    pub(crate) fn name(&self) -> String {
        let Stint { start, parent, from, base } = self.stint;
        let stint = [start, parent.unwrap_or_default(), from, base.unwrap_or_default()];
        let stint = stint.map(|ts| format!("{:016x}", ts.0)).join("-");
        let last = if self.is_last { LAST } else { "" };
        format!("{ARCHIVE}/{stint}/{:016x}-{:016x}-{:x}{last}", self.to.0, self.from.0, self.number)
    }

    pub(crate) fn parse(name: &str) -> Option<SegmentFile> {
        let rest = name.strip_prefix(ARCHIVE)?.strip_prefix('/')?;
        let numbers = rest.strip_suffix(LAST).unwrap_or(rest).split(['/', '-']);
        let numbers: Vec<Ts> =
            numbers.map(|digits| u64::from_str_radix(digits, 16).ok().map(Ts)).collect::<Option<_>>()?;
        let [start, parent, begin, base, to, from, Ts(number)] = numbers[..] else { return None };
        let given = |ts: Ts| Some(ts).filter(|ts| *ts != Ts::ZERO);
        let stint = Stint { start, parent: given(parent), from: begin, base: given(base) };
        Some(SegmentFile { stint, to, from, number, is_last: rest.ends_with(LAST) })
            .filter(|file| file.name() == name)
    }
}

/// Writes a window of the feed as a segment.
pub(crate) fn write(
    work: &Work,
    repository: &Repository,
    stint: Stint,
    feed: &Feed,
    window: &Window,
) -> Result<()> {
    let mut file = SegmentFile { stint, to: window.to(), from: feed.from(), number: 0, is_last: false };
    let (mut draft, mut before) = (Draft::new(), vec![]);
    feed.versions(window, |key, value| -> Result<()> {
        if key <= &before[..] || draft.writer.bytes() >= FILE_BYTES {
            draft.put(work, repository, &file.name())?;
            file.number += 1;
        }
        key.clone_into(&mut before);
        Ok(draft.writer.add(key, value)?)
    })?;
    draft.put(work, repository, &SegmentFile { is_last: true, ..file }.name()).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_the_documented_picture_and_others_are_not_taken_for_one() {
        let stint = Stint { start: Ts(0x30), parent: None, from: Ts(0x20), base: Some(Ts(0x10)) };
        let file = SegmentFile { stint, to: Ts(0x50), from: Ts(0x40), number: 11, is_last: true };
        assert_eq!(file.name().replace("00000000000000", ""), "archive/30-00-20-10/50-40-b-last");
        assert_eq!(SegmentFile::parse(&file.name()), Some(file));
        assert_eq!(SegmentFile::parse(&(file.name() + ".0a1b2c3d.tmp")), None);
        assert_eq!(SegmentFile::parse("archive/30-00-20-10/50-40-b-last"), None);
    }
}
