//! What is backed up while a range is unavailable. It omits the indexes of that range, and serves only the restore of a table or
//! database that needs none of them.
//!
//! - A partial epoch continues a complete epoch, or another partial one that omits no more. Versions that do not know its name ignore
//!   it. When the range returns, a complete epoch copies their versions and adds the omitted ones (`complete`).
//! - A partial backup has `SCOPE` in the place of a database's name, so that nothing takes it for a backup of the cluster.
//!
//! Such a backup, and each segment of such an epoch, begins with a header: a version that lies before all tables.
//!
//! | part | bytes |
//! |---|---|
//! | key | `0x01 · "omitted"`, at the backup's timestamp or the segment's `to` |
//! | row | JSON: the omitted spans, each a pair of keys in hexadecimal digits |

use cluster::SpanSet;
use storage::Ts;
use storage::engine::Span;
use storage::key::prefix_span;
use storage::mvcc::{self, TxnTag, Version};
use txn::{Export, SpanPin};

use super::read::{Changes, read};
use super::{ARCHIVE, ArchiveEpoch, SegmentWriter};
use crate::state::HexSpans;
use crate::{Contents, Manifest, Plan, Repository, RestoreTarget, Result, Work, time};

/// It is longer than the name of a database can be.
pub(crate) const SCOPE: &str = "(partial backup, without the tables of a range that was unavailable)";

const HEADER_KEY: &[u8] = b"\x01omitted";

/// Returns its engine key and its value.
pub(crate) fn header(omitted: &SpanSet, to: Ts) -> (Vec<u8>, Vec<u8>) {
    let row = serde_json::to_vec(&HexSpans::of(omitted)).expect("spans are plain data");
    let (mut key, mut value) = (HEADER_KEY.to_vec(), vec![]);
    mvcc::push_suffix(&mut key, to);
    mvcc::push_version(&mut value, Version { tag: TxnTag(0), row: Some(&row) });
    (key, value)
}

pub(crate) fn header_span() -> Span {
    prefix_span(HEADER_KEY)
}

pub(crate) fn parse_header(key: &[u8], value: &[u8]) -> Option<SpanSet> {
    let row = mvcc::read_version(value).ok()?.row.filter(|_| key.starts_with(HEADER_KEY))?;
    Some(serde_json::from_slice::<HexSpans>(row).ok()?.spans())
}

/// The keys whose commits the files of a plan omit.
pub(crate) fn omitted(work: &Work, repository: &Repository, changes: &[Changes]) -> Result<SpanSet> {
    let Some(last) = changes.iter().rfind(|it| it.file.epoch.is_partial && it.file.number == 0) else {
        return Ok(SpanSet::default());
    };
    let mut omitted: Option<SpanSet> = None;
    read(work, repository, std::slice::from_ref(last), |_, file| {
        let file = file?;
        let mut cursor = file.cursor();
        if omitted.is_none() && cursor.advance()? {
            omitted = parse_header(cursor.key(), cursor.value());
        }
        Ok(())
    })?;
    omitted.ok_or_else(|| repository.damaged(&last.file.name(), "it does not say what it omits"))
}

/// Writes the segment of a complete epoch from the pin's timestamp to the export's. The engine has the versions of the omitted spans,
/// and the partial epoch `last` and its ancestors have all others. It counts only if `confirm` succeeds after they are read.
pub(crate) fn complete(
    work: &Work,
    repository: &Repository,
    (epoch, last): (ArchiveEpoch, Ts),
    (export, omitted): (&Export, &SpanPin),
    confirm: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let (from, to) = (omitted.ts(), export.ts());
    let mut segment = SegmentWriter::new(work, repository, epoch, (from, to));
    // These come first, because their range may still be unavailable.
    export.pinned_changes(omitted, |key, value| segment.add(key, value))?;
    let mut contents = Contents::default();
    contents.add_archive(repository.store.list(work, ARCHIVE)?);
    let gap = || repository.damaged(ARCHIVE, format!("commits from {} to {} are gone", time(from), time(to)));
    let files = contents.partial_changes(last, from, to).ok_or_else(gap)?;
    read(work, repository, &files, |Changes { from, to, .. }, file| {
        let file = file?;
        let mut cursor = file.cursor();
        while cursor.advance()? {
            let (key, ts) = mvcc::split(cursor.key())?;
            if *from < ts && ts <= *to && key != HEADER_KEY {
                segment.add(cursor.key(), cursor.value())?;
            }
        }
        work.check()
    })?;
    confirm()?;
    segment.finish()
}

impl Manifest {
    /// Whether it is a backup of the cluster that lacks the tables of an unavailable range.
    pub fn is_partial(&self) -> bool {
        self.database.as_deref() == Some(SCOPE)
    }
}

impl Plan {
    /// Whether it has a partial backup or epoch.
    pub(crate) fn omits_rows(&self) -> bool {
        self.is_partial() || self.backups.last().is_some_and(Manifest::is_partial)
    }
}

impl Contents {
    /// For one database: a plan with a partial epoch or backup, to a time that nothing else reaches.
    pub(crate) fn plan_with_omissions(&self, target: &RestoreTarget) -> Option<Plan> {
        [self.plan_partial_backup(target), self.plan_partial(target)]
            .into_iter()
            .flatten()
            .max_by_key(|it| it.ts)
    }

    fn plan_partial_backup(&self, target: &RestoreTarget) -> Option<Plan> {
        target.database.as_ref().filter(|_| self.backups.iter().any(Manifest::is_partial))?;
        let has_others =
            self.backups.iter().any(|it| it.database.is_none() || it.database == target.database);
        let others = self.plan(target).ok();
        let is_wanted = |backup: &&Manifest| {
            let is_chosen = match (&target.backup, target.at) {
                (Some(id), _) => backup.id == *id,
                _ if self.is_ambiguous() => false,
                (None, Some(_)) => others.is_none(),
                (None, None) => others.as_ref().map_or(!has_others, |plan| plan.ts < backup.ts),
            };
            backup.is_partial() && is_chosen && target.at.is_none_or(|at| self.is_same_time(at, backup.ts))
        };
        self.backups
            .iter()
            .rev()
            .filter(is_wanted)
            .find_map(|backup| self.rolled_from(backup, backup.ts).ok())
    }

    /// The files of the partial epoch `last` and of its ancestors between two timestamps. `None`: they have a gap there.
    fn partial_changes(&self, last: Ts, from: Ts, mut to: Ts) -> Option<Vec<Changes>> {
        let (mut changes, mut next) = (vec![], Some(last));
        while from < to {
            let written = self.epochs.get(&next?).filter(|it| it.epoch.is_partial)?;
            let begin = written.epoch.from.max(from);
            written.runs.iter().find(|(first, end)| *first <= begin && begin < to && to <= *end)?;
            let segments = written.segments.iter().filter(|(file, _)| file.to > begin && file.from < to);
            changes.extend(segments.flat_map(|segment| Changes::of(*segment, begin, to)));
            (to, next) = (begin, written.epoch.parent);
        }
        Some(changes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::SegmentFile;
    use crate::store::Listed;

    #[test]
    fn a_header_is_as_documented() {
        let omitted = SpanSet::from(Span { lo: vec![3, 0x64], hi: vec![3, 0x65] });
        let (key, value) = header(&omitted, Ts(7));
        assert_eq!(mvcc::split(&key).unwrap(), (&b"\x01omitted"[..], Ts(7)));
        assert_eq!(mvcc::read_version(&value).unwrap().row.unwrap(), br#"[["0364","0365"]]"#);
        assert_eq!(parse_header(&key, &value), Some(omitted));
        assert_eq!(parse_header(b"\x03row", &value), None);
    }

    #[test]
    fn each_partial_epoch_counts_until_the_next_one_begins_and_none_may_have_a_gap() {
        let spans_of = |lost: Option<u64>| {
            let files = [(11, 5, 10, [10, 20, 30, 40]), (41, 11, 30, [30, 50, 60, 70])].into_iter().flat_map(
                |(start, parent, from, ends): (u64, u64, u64, [u64; 4])| {
                    let (start, parent, from) = (Ts(start), Some(Ts(parent)), Ts(from));
                    let epoch = ArchiveEpoch { start, parent, from, base: None, is_partial: true };
                    [1, 2, 3].map(|at| SegmentFile {
                        epoch,
                        from: Ts(ends[at - 1]),
                        to: Ts(ends[at]),
                        number: 0,
                        is_last: true,
                    })
                },
            );
            let listed = |file: SegmentFile| Listed { name: file.name(), bytes: 1, written: file.to };
            let mut contents = Contents::default();
            contents.add_archive(files.filter(|file| Some(file.to.0) != lost).map(listed).collect());
            let changes = contents.partial_changes(Ts(41), Ts(10), Ts(60))?;
            Some(Vec::from_iter(changes.iter().map(|it| [it.file.to.0, it.from.0, it.to.0])))
        };
        let whole = vec![[50, 30, 60], [60, 30, 60], [20, 10, 30], [30, 10, 30]];
        assert_eq!([None, Some(40), Some(70)].map(spans_of), [(); 3].map(|()| Some(whole.clone())));
        assert_eq!([20, 30, 50, 60].map(Some).map(spans_of), [const { None }; 4]);
    }
}
