//! The rows of a segment that have changed since its files were written.
//!
//! Changes are only appended, and are numbered from 0. A search notes how many there are when it begins, and ignores later ones.

use super::memory::Charge;
use super::rows::{Fingerprint, Indexed, Version};
use sql_ann::Lists;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use storage::Ts;
use storage::engine::Span;

/// The memory of a change beside its key and its codes.
const CHANGE_BYTES: usize = 160;

pub(super) struct Delta {
    /// The tag of a row is the number of its change.
    pub(super) lists: Arc<Lists>,
    /// How many changes have a vector.
    pub(super) vectors: usize,
    /// The keys whose last change is `Indexed::Unreadable`.
    pub(super) unreadable: BTreeSet<Arc<[u8]>>,
    changes: Vec<Change>,
    /// The numbers of each key's first and last change.
    by_key: BTreeMap<Arc<[u8]>, (usize, usize)>,
    charge: Charge,
}

struct Change {
    key: Arc<[u8]>,
    fingerprint: Fingerprint,
    /// The highest timestamp of this change and all earlier ones.
    newest: Ts,
    /// The next change of the key.
    next: Option<usize>,
}

impl Delta {
    pub(super) fn new(lists: Lists, charge: Charge) -> Delta {
        let (unreadable, changes, by_key) = Default::default();
        Delta { lists: Arc::new(lists), vectors: 0, unreadable, changes, by_key, charge }
    }

    pub(super) fn changes(&self) -> usize {
        self.changes.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.charge.bytes()
    }

    /// `lists` has the rows of these changes added.
    pub(super) fn append(&mut self, changes: &[(Version, Indexed)], lists: Lists) {
        let added: usize = changes.iter().map(|(version, _)| CHANGE_BYTES + version.key.len()).sum();
        self.charge.resize(self.bytes() + added + lists.memory() - self.lists.memory());
        self.lists = Arc::new(lists);
        for (version, indexed) in changes {
            let (key, number) = (Arc::<[u8]>::from(&version.key[..]), self.changes.len());
            let (_, last) = self.by_key.entry(key.clone()).or_insert((number, number));
            if let Some(previous) = self.changes.get_mut(std::mem::replace(last, number)) {
                previous.next = Some(number);
            }
            match indexed {
                Indexed::Unreadable(_) => self.unreadable.insert(key.clone()),
                _ => self.unreadable.remove(&key),
            };
            self.vectors += usize::from(matches!(indexed, Indexed::Vector(_)));
            let newest = self.changes.last().map_or(version.ts, |last| last.newest.max(version.ts));
            self.changes.push(Change { key, fingerprint: version.fingerprint(), newest, next: None });
        }
    }

    /// Whether one of the first `count` changes has this key.
    pub(super) fn has_key(&self, key: &[u8], count: usize) -> bool {
        self.by_key.get(key).is_some_and(|(first, _)| *first < count)
    }

    /// Returns the timestamp of a change, if it is the last of its key among the first `count`.
    pub(super) fn ts_if_last(&self, number: usize, count: usize) -> Option<Ts> {
        let change = &self.changes[number];
        change.next.is_none_or(|next| next >= count).then_some(change.fingerprint.ts)
    }

    /// Returns the keys for which it may not have the version that a snapshot sees.
    pub(super) fn unknown_at(&self, ts: Ts) -> impl Iterator<Item = &[u8]> {
        let recent = self.changes.iter().rev().take_while(move |change| change.newest > ts);
        let newer = recent.filter(move |change| change.fingerprint.ts > ts).map(|change| &change.key);
        newer.chain(&self.unreadable).map(|key| &key[..])
    }

    /// Returns the last change of each key in a span.
    pub(super) fn fingerprints(&self, span: &Span) -> Vec<(Vec<u8>, Fingerprint)> {
        let keys =
            self.by_key.range::<[u8], _>((Bound::Included(&span.lo[..]), Bound::Excluded(&span.hi[..])));
        keys.map(|(key, (_, last))| (key.to_vec(), self.changes[*last].fingerprint)).collect()
    }
}
