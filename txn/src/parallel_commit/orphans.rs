//! The commits of one ended epoch, as far as their ranges have been read (`distributed::recovery`).
//!
//! Nobody else changes their records and intents, but ranges split and merge meanwhile. A record stays in its range, and an intent
//! stays at its key. So this keeps track of both the ranges and the keys that have been read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::keys::META;
use cluster::{Descriptor, SpanSet};
use storage::Ts;
use storage::engine::{Op, RangeId, WriteBatch};

use super::recover::{Entry, Found, Name};
use crate::reserved::span_of;
use crate::{Key, Result, TxnDb};

#[derive(Default)]
pub(crate) struct Orphans {
    read_ranges: BTreeSet<RangeId>,
    read_keys: SpanSet,
    /// A commit that has happened stays until all is read: an intent means the opposite without its record.
    commits: BTreeMap<Name, Found>,
}

impl Orphans {
    pub(crate) fn unread(&self, db: &TxnDb) -> Vec<Arc<Descriptor>> {
        let is_read = |range: &Descriptor| {
            self.read_ranges.contains(&range.range) && range.spans.difference(&self.read_keys).is_empty()
        };
        db.ranges().all().into_values().filter(|range| range.range != META && !is_read(range)).collect()
    }

    /// Takes all records and intents of the epoch in a range that has these spans.
    pub(crate) fn add(&mut self, range: RangeId, spans: &SpanSet, stored: &WriteBatch) -> Result<()> {
        for op in stored.iter() {
            let Some((name, entry)) = Entry::read(op)? else { continue };
            let is_known = match &entry {
                Entry::Record(..) => self.read_ranges.contains(&range),
                Entry::Intent(key, _) => self.read_keys.contains(key),
            };
            if !is_known {
                self.commits.entry(name).or_default().add(range, entry);
            }
        }
        self.read_ranges.insert(range);
        self.read_keys = self.read_keys.iter().chain(spans.iter()).cloned().collect();
        Ok(())
    }

    /// Rolls back the commits that are known not to have happened. Returns the keys that still may not be read.
    pub(crate) async fn decide(&mut self, db: &Arc<TxnDb>) -> Result<SpanSet> {
        let mut closed = vec![];
        for name in Vec::from_iter(self.commits.keys().copied()) {
            let has_happened = self.has_happened(db, name);
            let found = self.commits.get_mut(&name).expect("it was just listed");
            if has_happened == Some(false) {
                found.roll_back(db, name).await?;
            }
            if has_happened != Some(true) {
                closed.extend(found.keys().iter().map(span_of));
            }
        }
        self.commits.retain(|_, found| !found.is_empty());
        Ok(closed.into_iter().collect())
    }

    /// When all ranges are read: hands the commits over for their cleanup. `false`: a rollback is not finished.
    pub(crate) fn finish(&mut self, db: &Arc<TxnDb>) -> bool {
        let is_done = self.commits.keys().all(|name| self.has_happened(db, *name) == Some(true));
        if is_done {
            std::mem::take(&mut self.commits).into_iter().for_each(|(name, found)| found.resolve(db, name));
        }
        is_done
    }

    fn has_happened(&self, db: &TxnDb, name: Name) -> Option<bool> {
        // A range that has merged away had no record left.
        let is_primary_read = self.read_ranges.contains(&name.0) || db.ranges().get(name.0).is_none();
        self.commits[&name].has_happened(db, is_primary_read, |key| self.read_keys.contains(key))
    }
}

/// Those of a range's records and intents that an epoch has written, whose commits lie above `floor`.
pub(crate) fn of_epoch(stored: &WriteBatch, epoch: u32, floor: Ts) -> Result<WriteBatch> {
    let mut own = WriteBatch::new();
    for op in stored.iter() {
        if let Op::Put { space, key, value } = op
            && Entry::read(op)?.is_some_and(|((_, ts), entry)| ts > floor && entry.epoch() == epoch)
        {
            own.put(space, key, value);
        }
    }
    Ok(own)
}

/// The keys of those parts among some records and intents whose commits have their record in one of the chosen ranges.
pub(crate) fn keys_with_record_in(
    stored: &WriteBatch,
    is_chosen: impl Fn(RangeId) -> bool,
) -> Result<Vec<Key>> {
    let mut keys = vec![];
    for op in stored.iter() {
        if let Some((_, entry)) = Entry::read(op)?.filter(|((primary, _), _)| is_chosen(*primary)) {
            keys.extend(entry.into_keys());
        }
    }
    Ok(keys)
}

/// The timestamp and the keys of each part that some records and intents name.
pub(crate) fn parts(stored: &WriteBatch) -> Result<Vec<(Ts, Vec<Key>)>> {
    let entries = stored.iter().filter_map(|op| Entry::read(op).transpose());
    entries.map(|entry| entry.map(|((_, ts), entry)| (ts, entry.into_keys()))).collect()
}
