//! Recovers unfinished parallel commits after a restart, by the commit rule of the parent module.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use storage::engine::{Direction, Iter as _, RangeId, ReadMode, Snapshot as _, Space, Span};
use storage::{Ts, mvcc};

use super::record::{self, Lock, Record};
use super::{CommitMetadata, take_back};
use crate::cursor::Cursor;
use crate::injected::Bug;
use crate::key::LOCAL_BYTE;
use crate::{Key, Result, TxnDb};

/// Names a commit: its timestamp is its own.
pub(super) type Name = (RangeId, Ts);

#[derive(Default)]
pub(super) struct Found {
    record: Option<Record>,
    /// By intent.
    locks: BTreeMap<Key, Lock>,
}

/// Removes the versions of commits that have not happened, then returns: reads are right from here on. Those
/// that have happened are resolved in the background.
pub(crate) async fn recover(db: &Arc<TxnDb>) -> Result<()> {
    for ((primary, ts), found) in find(db)? {
        let happened = found.has_happened() || db.participant.injected.has(Bug::IntentsUncounted);
        let intents = found.locks.keys().cloned().collect();
        let metadata = CommitMetadata { primary, ts, intents };
        if happened {
            db.resolver.add(db, metadata);
        } else {
            tracing::info!(ts = ts.0, "an incomplete parallel commit is rolled back");
            take_back(db, &metadata, &found.keys()).await?;
        }
    }
    Ok(())
}

impl Found {
    fn has_happened(&self) -> bool {
        match &self.record {
            None => false,
            Some(Record::Committed) => true,
            Some(Record::Staged { intents, .. }) => intents.iter().all(|key| self.locks.contains_key(key)),
        }
    }

    /// All keys that the parts wrote which are there.
    fn keys(&self) -> Vec<Key> {
        let own = match &self.record {
            Some(Record::Staged { keys, .. }) => &keys[..],
            _ => &[],
        };
        let others = self.locks.values().flat_map(|lock| &lock.keys);
        own.iter().chain(others).cloned().collect::<BTreeSet<_>>().into_iter().collect()
    }
}

pub(super) fn find(db: &TxnDb) -> Result<BTreeMap<Name, Found>> {
    let mut found: BTreeMap<Name, Found> = BTreeMap::new();
    let snapshot = db.backend.snapshot();
    let local = Span { lo: vec![LOCAL_BYTE], hi: vec![LOCAL_BYTE + 1] };
    let mut records = Cursor::open(&snapshot, &local, Direction::Forward, Ts::MAX, None, ReadMode::Block)?;
    while let Some((key, _, row)) = records.current()? {
        if let Some((name, row)) = record::owner(key).zip(row) {
            found.entry(name).or_default().record = Some(record::read(row)?);
        }
        records.advance()?;
    }
    let tables = Span { lo: vec![LOCAL_BYTE + 1], hi: vec![] };
    let mut locks = snapshot.iter(Space::Intent, &tables, ReadMode::Block)?;
    let mut valid = locks.seek_ge(&tables.lo)?;
    while valid {
        let (intent, ts) = mvcc::split(locks.key())?;
        let lock = record::read_lock(locks.value())?;
        found.entry((lock.primary, ts)).or_default().locks.insert(Key::copy_from_slice(intent), lock);
        valid = locks.next()?;
    }
    Ok(found)
}
