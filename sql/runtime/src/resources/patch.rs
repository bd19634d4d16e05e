//! A patch brings a segment's rows up to a snapshot. Scans cache it (`columns`), and the next one adds what has been written
//! since.

use std::collections::{BTreeMap, BTreeSet};
use storage::engine::lsm::{Delta, Settled};
use txn::KvBlock;

/// Memory of a changed row beside its bytes.
const ROW_BYTES: usize = 32;

/// A place is the number of a row in the segment. Everything ascends.
#[derive(Default)]
pub struct Patch {
    pub settled: Settled,
    /// Places of rows that are deleted.
    pub gone: Vec<usize>,
    /// Rows that represent one of the segment, and their places.
    pub replacing: KvBlock,
    pub places: Vec<usize>,
    /// Rows whose keys the segment does not have.
    pub added: KvBlock,
}

impl Patch {
    /// This with a delta that goes on from it. `places` are those of the delta's keys.
    pub fn with(&self, delta: &Delta, places: &[Option<usize>]) -> Patch {
        let mut gone: BTreeSet<usize> = self.gone.iter().copied().collect();
        let mut replacing: BTreeMap<_, _> = self.places.iter().copied().zip(self.replacing.iter()).collect();
        let mut added: BTreeMap<_, _> = self.added.iter().collect();
        for ((key, row), place) in delta.rows.iter().zip(places) {
            match (*place, row.as_deref()) {
                (Some(place), Some(row)) => {
                    gone.remove(&place);
                    replacing.insert(place, (key, row));
                }
                (Some(place), None) => {
                    gone.insert(place);
                    replacing.remove(&place);
                }
                (None, Some(row)) => drop(added.insert(key, row)),
                (None, None) => drop(added.remove(&key[..])),
            }
        }
        Patch {
            settled: delta.settled,
            gone: gone.into_iter().collect(),
            places: replacing.keys().copied().collect(),
            replacing: block(replacing.into_values()),
            added: block(added.into_iter()),
        }
    }

    /// How many rows it holds.
    pub fn rows(&self) -> usize {
        self.replacing.len() + self.added.len()
    }

    pub fn bytes(&self) -> usize {
        self.replacing.bytes() + self.added.bytes() + (self.rows() + self.gone.len()) * ROW_BYTES
    }
}

fn block<'r>(rows: impl Iterator<Item = (&'r [u8], &'r [u8])>) -> KvBlock {
    let mut block = KvBlock::new();
    rows.for_each(|(key, row)| block.push(key, row));
    block
}
