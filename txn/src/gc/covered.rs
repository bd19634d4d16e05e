//! Counts superseded versions per index, to find where garbage collection pays off.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use txn_keys::Padded;

use crate::participant::cache::Newest;

const SHARDS: usize = 64;

/// Versions that newer ones have covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Covered {
    /// Bytes of their keys and rows.
    pub(crate) bytes: u64,
    /// Keys that are deleted: their tombstones have to be removed through the log.
    pub(crate) deletes: u64,
}

impl Covered {
    pub(crate) fn add(&mut self, more: Covered) {
        self.bytes += more.bytes;
        self.deletes += more.deletes;
    }
}

type Shard = Padded<Mutex<FxHashMap<Vec<u8>, Covered>>>;

/// Filled by commits, emptied by the collector. Sharded by key, so that commits of one hot index do not
/// meet in one lock.
pub(crate) struct CoveredKeys {
    shards: Box<[Shard]>,
}

impl Default for CoveredKeys {
    fn default() -> CoveredKeys {
        CoveredKeys { shards: txn_keys::shards(SHARDS) }
    }
}

impl CoveredKeys {
    /// A commit writes over `newest`; `deletes`: it leaves a tombstone.
    pub(crate) fn note(&self, key: &[u8], newest: &Newest, deletes: bool) {
        let Some(row) = &newest.row else { return };
        let covered = Covered { bytes: (key.len() + row.len()) as u64, deletes: u64::from(deletes) };
        let index = txn_keys::index_prefix(key);
        let mut shard = self.shards[txn_keys::shard_of(txn_keys::hash(key), SHARDS)].0.lock();
        match shard.get_mut(index) {
            Some(known) => known.add(covered),
            None => drop(shard.insert(index.to_vec(), covered)),
        }
    }

    /// Takes over the notes of one commit.
    pub(crate) fn add_all(&self, noted: &CoveredKeys) {
        noted.take(|_| true).into_iter().for_each(|(index, covered)| self.add(index, covered));
    }

    pub(crate) fn add(&self, index: Vec<u8>, covered: Covered) {
        self.shards[0].0.lock().entry(index).or_default().add(covered);
    }

    /// What has been noted of some indexes since it was last taken.
    pub(crate) fn take(&self, is_wanted: fn(&[u8]) -> bool) -> BTreeMap<Vec<u8>, Covered> {
        let mut all = BTreeMap::<Vec<u8>, Covered>::new();
        for Padded(shard) in &self.shards {
            for (index, covered) in shard.lock().extract_if(|index, _| is_wanted(index)) {
                all.entry(index).or_default().add(covered);
            }
        }
        all
    }
}
