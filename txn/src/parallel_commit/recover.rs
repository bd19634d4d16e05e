//! Recovers the unfinished parallel commits of earlier leases, by the commit rule of the parent module.
//!
//! Global ranges are recovered before the lease serves anybody. A placed range is read when it has been fenced, which may take any
//! time. The keys of a commit stay closed there until the commit is decided, which may take the ranges of its other parts: it may
//! have been acknowledged. A placed range splits only while no commit in it is undecided, so one without intents hides no such part.
//!
//! The global ranges decide their own commits. Only an older version leaves one there that waits for a placed range.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::SpanSet;
use cluster::keys::META;
use storage::engine::{Op, RangeId, Space};
use storage::{Ts, mvcc};
use txn_keys::span_of_prefix;

use super::record::{self, Lock, Record};
use super::{CommitMetadata, take_back, undo_writes};
use crate::injected::Bug;
use crate::{Error, Key, Result, TxnDb};

/// How long a new lease waits for its placed ranges before it serves without some, and how often it looks.
const START_TIMEOUT: Duration = Duration::from_millis(300);
const START_POLL: Duration = Duration::from_millis(5);
const LATER_POLL: Duration = Duration::from_millis(50);

/// Names a commit: its timestamp is its own.
pub(super) type Name = (RangeId, Ts);

/// What one part of a commit has stored beside its versions.
pub(super) enum Entry {
    /// With the epoch that has written it.
    Record(Record, u32),
    Intent(Key, Lock),
}

impl Entry {
    /// Reads one of `Backend::intents`. `None`: it belongs to no parallel commit.
    pub(super) fn read(op: Op<'_>) -> Result<Option<(Name, Entry)>> {
        let Op::Put { space, key, value } = op else { return Ok(None) };
        let (key, ts) = mvcc::split(key)?;
        Ok(match (space, record::owner(key)) {
            (Space::Data, Some(name)) => {
                let record = mvcc::read_version(value)?.row.map(record::read).transpose()?;
                record.map(|(record, epoch)| (name, Entry::Record(record, epoch)))
            }
            (Space::Data, None) => None,
            (Space::Intent, _) => {
                let lock = record::read_lock(value)?;
                Some(((lock.primary, ts), Entry::Intent(Key::copy_from_slice(key), lock)))
            }
        })
    }

    pub(super) fn epoch(&self) -> u32 {
        match self {
            Entry::Record(_, epoch) | Entry::Intent(_, Lock { epoch, .. }) => *epoch,
        }
    }

    /// The keys of its part, unless that is known to count.
    pub(super) fn into_keys(self) -> Vec<Key> {
        match self {
            Entry::Record(Record::Staged { keys, .. }, _) | Entry::Intent(_, Lock { keys, .. }) => keys,
            Entry::Record(Record::Committed, _) => vec![],
        }
    }
}

#[derive(Default)]
pub(super) struct Found {
    record: Option<Record>,
    /// By intent.
    locks: BTreeMap<Key, Lock>,
    /// The ranges in which these were found, each with its intents.
    ranges: BTreeMap<RangeId, BTreeSet<Key>>,
}

#[derive(Default)]
struct Recovery {
    /// Commits of this lease lie above it.
    floor: Ts,
    read: BTreeSet<RangeId>,
    /// Those that are undecided, and those that have happened while some range is unread. That may hold a lock, which means the
    /// opposite without its record.
    commits: BTreeMap<Name, Found>,
    /// Each of these ranges has been opened except for these keys.
    opened: BTreeMap<RangeId, SpanSet>,
}

/// Removes the versions of commits that have not happened, then returns: reads are right from here on. Those
/// that have happened are resolved in the background.
pub(crate) async fn recover(db: &Arc<TxnDb>) -> Result<()> {
    let now = || db.backend.leader().map_or(Duration::ZERO, |leader| leader.env().mono());
    let (floor, began) = (db.snapshot_ts(), now());
    // A rollback needs the versions under its own. Garbage collection spares the ranges and keys that stay closed.
    let (mut recovery, mut has_warned) = (Recovery { floor, ..Recovery::default() }, false);
    loop {
        let is_late = began + START_TIMEOUT <= now();
        match recovery.advance(db).await? {
            Progress::Done => return Ok(()),
            Progress::PlacedRangesLeft if is_late => break,
            Progress::GlobalRangesLeft if is_late && !std::mem::replace(&mut has_warned, true) => {
                tracing::warn!("the recovery of a commit waits for disk space, or for an unavailable range");
            }
            Progress::PlacedRangesLeft | Progress::GlobalRangesLeft => {}
        }
        db.backend.pause(if is_late { LATER_POLL } else { START_POLL }).await;
    }
    let db = db.clone();
    db.backend.clone().spawn(Box::pin(async move {
        while !db.backend.is_over() && !matches!(recovery.advance(&db).await, Ok(Progress::Done)) {
            db.backend.pause(LATER_POLL).await;
        }
    }));
    Ok(())
}

enum Progress {
    GlobalRangesLeft,
    PlacedRangesLeft,
    Done,
}

impl Recovery {
    async fn advance(&mut self, db: &Arc<TxnDb>) -> Result<Progress> {
        let closed = || db.backend.leader().map(|leader| leader.unrecovered()).unwrap_or_default();
        if db.backend.is_over() {
            return Err(Error::LeadershipLost);
        }
        let before = closed();
        let fenced = before.iter().filter(|(_, is_fenced)| **is_fenced).map(|(range, _)| *range);
        let global = if self.read.is_empty() { db.ranges().global() } else { Default::default() };
        for range in global.into_keys().filter(|range| *range != META).chain(fenced) {
            if !self.read.contains(&range) && has_succeeded(self.read_range(db, range))? {
                self.read.insert(range);
            }
        }
        let unread = BTreeSet::from_iter(
            before.keys().chain(closed().keys()).copied().filter(|it| !self.read.contains(it)),
        );
        let (mut held, mut failure) = (BTreeMap::<RangeId, Vec<Key>>::new(), None);
        for (name, mut found) in std::mem::take(&mut self.commits) {
            // A range that is unknown may have split off an unread one.
            let is_read =
                |range: Option<RangeId>| range.map_or(unread.is_empty(), |range| !unread.contains(&range));
            let is_primary_read = is_read(db.ranges().get(name.0).map(|known| known.range));
            let has_happened = found.has_happened(db, is_primary_read, |key| is_read(db.ranges().id_of(key)));
            // Its ranges are not read again, so a commit must stay on the list whatever fails.
            if has_happened == Some(false) {
                failure = found.roll_back(db, name).await.err().or(failure);
            }
            match has_happened {
                Some(true) if unread.is_empty() => found.resolve(db, name),
                Some(false) if found.ranges.is_empty() => {}
                _ => {
                    for range in found.ranges.keys().filter(|_| has_happened != Some(true)) {
                        held.entry(*range).or_default().extend(found.keys());
                    }
                    self.commits.insert(name, found);
                }
            }
        }
        for range in before.keys() {
            self.open(db, *range, held.get(range).map_or(&[][..], Vec::as_slice));
        }
        failure.map_or(Ok(()), Err)?;
        Ok(match held.keys().any(|range| !db.ranges().is_placed(*range)) {
            true => Progress::GlobalRangesLeft,
            false if before.is_empty() && unread.is_empty() && self.commits.is_empty() => Progress::Done,
            false => Progress::PlacedRangesLeft,
        })
    }

    /// Lets readers into a placed range that has been read, except for the keys of undecided commits.
    fn open(&mut self, db: &TxnDb, range: RangeId, undecided: &[Key]) {
        let Some(leader) = db.backend.leader().filter(|_| self.read.contains(&range)) else { return };
        let undecided = SpanSet::from_iter(undecided.iter().map(|key| span_of_prefix(key)));
        if undecided.is_empty() || self.opened.get(&range) != Some(&undecided) {
            self.opened.insert(range, undecided.clone());
            leader.recovered(range, undecided);
        }
    }

    fn read_range(&mut self, db: &TxnDb, range: RangeId) -> Result<()> {
        for op in db.backend.intents(range)?.iter() {
            if let Some((name, entry)) = Entry::read(op)?.filter(|(name, _)| name.1 <= self.floor) {
                self.commits.entry(name).or_default().add(range, entry);
            }
        }
        Ok(())
    }
}

/// Returns `false` if the range is unavailable or its disks are full, so that the step is to be tried again.
fn has_succeeded(result: Result<()>) -> Result<bool> {
    match result {
        Err(error) if error.passes() => Ok(false),
        result => result.map(|()| true),
    }
}

impl Found {
    pub(super) fn add(&mut self, range: RangeId, entry: Entry) {
        let intents = self.ranges.entry(range).or_default();
        match entry {
            Entry::Record(record, _) => self.record = Some(record),
            Entry::Intent(key, lock) => {
                intents.insert(key.clone());
                self.locks.insert(key, lock);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The commit has happened, and all its intents are found.
    pub(super) fn resolve(self, db: &Arc<TxnDb>, (primary, ts): Name) {
        let has_happened = self.has_happened(db, true, |_| true);
        assert_eq!(has_happened, Some(true), "the cleanup marks only a complete commit as committed");
        db.resolver.add(
            db,
            &*db.backend,
            CommitMetadata { primary, ts, intents: self.locks.into_keys().collect() },
        );
    }

    /// Undoes and forgets the parts in the available ranges. What is left still shows that the commit has not happened.
    pub(super) async fn roll_back(&mut self, db: &Arc<TxnDb>, name: Name) -> Result<()> {
        assert!(
            !matches!(self.record, Some(Record::Committed)),
            "a commit that has happened is never rolled back"
        );
        let mut ranges = Vec::from_iter(self.ranges.keys().copied());
        ranges.sort_by_key(|range| *range == name.0);
        for range in ranges {
            if db.unavailable_ranges().contains(&range) {
                continue;
            }
            let undo = Box::pin(self.undo_in(db, name, range));
            let undone = db.unless_unavailable(&|ranges| ranges.get(&range).copied(), undo).await;
            if has_succeeded(undone.flatten())? {
                let intents = self.ranges.remove(&range).unwrap_or_default();
                self.locks.retain(|intent, _| !intents.contains(intent));
                self.record.take_if(|_| range == name.0);
            }
        }
        if self.ranges.is_empty() {
            tracing::info!(ts = name.1.0, "an incomplete parallel commit is rolled back");
        }
        Ok(())
    }

    async fn undo_in(&self, db: &Arc<TxnDb>, (primary, ts): Name, range: RangeId) -> Result<()> {
        let intents = Vec::from_iter(self.ranges[&range].iter().cloned());
        let record = self.record.as_ref().filter(|_| range == primary);
        let keys = written_keys(record, intents.iter().map(|intent| &self.locks[intent]));
        match record {
            Some(_) => take_back(db, &*db.backend, &CommitMetadata { primary, ts, intents }, &keys).await,
            None => undo_writes(db, &*db.backend, ts, &intents, &keys).await,
        }
    }

    /// `None`: that depends on a range that is unread.
    pub(super) fn has_happened(
        &self,
        db: &TxnDb,
        is_primary_read: bool,
        is_read: impl Fn(&Key) -> bool,
    ) -> Option<bool> {
        match &self.record {
            _ if db.participant.injected.has(Bug::IntentsUncounted) => Some(true),
            None => is_primary_read.then_some(false),
            Some(Record::Committed) => Some(true),
            Some(Record::Staged { intents, .. }) => {
                let mut missing = intents.iter().filter(|key| !self.locks.contains_key(*key)).peekable();
                match missing.peek() {
                    None => Some(true),
                    Some(_) => missing.any(is_read).then_some(false),
                }
            }
        }
    }

    /// All keys that the parts wrote which are there.
    pub(super) fn keys(&self) -> Vec<Key> {
        written_keys(self.record.as_ref(), self.locks.values())
    }
}

/// The keys that a record and some locks name, ascending.
fn written_keys<'f>(record: Option<&'f Record>, locks: impl Iterator<Item = &'f Lock>) -> Vec<Key> {
    let own = match record {
        Some(Record::Staged { keys, .. }) => &keys[..],
        _ => &[],
    };
    own.iter()
        .chain(locks.flat_map(|lock| &lock.keys))
        .cloned()
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect()
}

/// How many commits have left a record or a lock.
#[cfg(test)]
pub(super) fn count(db: &TxnDb) -> Result<usize> {
    let mut recovery = Recovery { floor: Ts::MAX, ..Recovery::default() };
    db.ranges().all().into_keys().try_for_each(|range| recovery.read_range(db, range))?;
    Ok(recovery.commits.len())
}
