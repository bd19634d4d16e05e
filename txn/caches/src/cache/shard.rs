//! One shard of the row cache: a hash table with one allocation per entry, and CLOCK eviction.

use hashbrown::HashTable;
use storage::Ts;
use storage::mvcc::{TxnTag, Version};

use super::invalidations::Epoch;

/// Bytes that an entry costs beside its own: a slot in a table that is two thirds full, and the allocator's rounding.
const ENTRY_OVERHEAD: usize = 64;
/// Larger rows are not cached: a hit copies the row under the shard's lock.
const MAX_ROW_BYTES: usize = 128 << 10;
/// Odd, so the clock hand visits every slot. If it went from neighbour to neighbour, the slots ahead of it would fill up.
const HAND_STEP: usize = 0x9E37_79B1;

/// The timestamp and the tag.
type Header = [[u8; 8]; 2];

pub(super) struct Entry {
    /// The key, the `Header`, the row.
    bytes: Box<[u8]>,
    /// When it was last known to be valid.
    pub(super) epoch: Epoch,
    /// So that the table can grow without reading the keys.
    hash: u32,
    key_len: u16,
    has_row: bool,
    /// Since the hand last passed.
    is_referenced: bool,
}

#[derive(Default)]
pub(super) struct Shard {
    entries: HashTable<Entry>,
    bytes: usize,
    hand: usize,
}

impl Entry {
    #[inline]
    pub(super) fn version(&self) -> (Ts, Version<'_>) {
        let (header, row) = self.bytes[self.key_len.into()..].split_at(size_of::<Header>());
        let word = |at: usize| u64::from_ne_bytes(header.as_chunks().0[at]);
        (Ts(word(0)), Version { tag: TxnTag(word(1)), row: self.has_row.then_some(row) })
    }

    /// `false`: the row has another length, and nothing has changed.
    pub(super) fn overwrite(&mut self, (ts, version): (Ts, Version<'_>), epoch: Epoch) -> bool {
        let (old_header, old_row) = self.bytes[self.key_len.into()..].split_at_mut(size_of::<Header>());
        let row = version.row.unwrap_or_default();
        if row.len() != old_row.len() {
            return false;
        }
        old_header.copy_from_slice(header(ts, version.tag).as_flattened());
        old_row.copy_from_slice(row);
        (self.epoch, self.has_row) = (epoch, version.row.is_some());
        true
    }

    fn is_of(&self, hash: u64, key: &[u8]) -> bool {
        self.hash == hash as u32 && self.bytes[..self.key_len.into()] == *key
    }

    fn cost(&self) -> usize {
        ENTRY_OVERHEAD + self.bytes.len()
    }
}

impl Shard {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Finds an entry, and spares it from the hand's next visit.
    pub(super) fn touch(&mut self, hash: u64, key: &[u8]) -> Option<&mut Entry> {
        let entry = self.entries.find_mut(widened(hash as u32), |entry| entry.is_of(hash, key))?;
        // A store would take the cache line away from the other cores.
        if !entry.is_referenced {
            entry.is_referenced = true;
        }
        Some(entry)
    }

    pub(super) fn remove(&mut self, hash: u64, key: &[u8]) {
        if let Ok(found) = self.entries.find_entry(widened(hash as u32), |entry| entry.is_of(hash, key)) {
            self.bytes -= found.remove().0.cost();
        }
    }

    /// Adds a key that it does not have, if that fits into `budget` bytes.
    pub(super) fn insert(
        &mut self,
        hash: u64,
        key: &[u8],
        (ts, version): (Ts, Version<'_>),
        epoch: Epoch,
        budget: usize,
    ) {
        let row = version.row.unwrap_or_default();
        let cost = ENTRY_OVERHEAD + key.len() + size_of::<Header>() + row.len();
        let Ok(key_len) = u16::try_from(key.len()) else { return };
        if row.len() > MAX_ROW_BYTES || cost > budget {
            return;
        }
        self.evict_to(budget - cost);
        self.bytes += cost;
        let (hash, has_row) = (hash as u32, version.row.is_some());
        let header = header(ts, version.tag);
        let mut bytes = Vec::with_capacity(key.len() + size_of_val(&header) + row.len());
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(header.as_flattened());
        bytes.extend_from_slice(row);
        let entry = Entry { bytes: bytes.into(), epoch, hash, key_len, has_row, is_referenced: false };
        self.entries.insert_unique(widened(hash), entry, |entry| widened(entry.hash));
    }

    fn evict_to(&mut self, bytes: usize) {
        while self.bytes > bytes {
            // Few large rows have replaced many small ones.
            if self.entries.len() < self.entries.num_buckets() / 8 {
                self.entries.shrink_to_fit(|entry| widened(entry.hash));
            }
            self.hand = self.hand.wrapping_add(HAND_STEP);
            if let Ok(mut slot) = self.entries.get_bucket_entry(self.hand & (self.entries.num_buckets() - 1))
                && !std::mem::take(&mut slot.get_mut().is_referenced)
            {
                self.bytes -= slot.remove().0.cost();
            }
        }
    }
}

fn header(ts: Ts, tag: TxnTag) -> Header {
    [ts.0.to_ne_bytes(), tag.0.to_ne_bytes()]
}

/// The table uses the lowest and the highest bits of a hash.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn it_shows_the_last_version_or_none_and_keeps_its_budget() {
        const BUDGET: usize = 20_000;
        let (mut random, mut shard, mut model, mut hits) =
            (StdRng::seed_from_u64(1), Shard::default(), HashMap::new(), 0);
        for step in 0..40_000 {
            let number: u64 = random.random_range(0..300);
            // Pairs of keys collide.
            let (hash, key) = (number / 2, number.to_string().into_bytes());
            if let Some((ts, version)) = shard.touch(hash, &key).map(|entry| entry.version()) {
                assert_eq!((ts, version.tag, version.row.map(<[u8]>::to_vec)), model[&number]);
                hits += 1;
            }
            let longest = if step / 5000 % 2 == 0 { 3 } else { 2 * BUDGET };
            let row = random.random_bool(0.8).then(|| vec![step as u8; random.random_range(0..longest)]);
            let new = (Ts(step), Version { tag: TxnTag(!step), row: row.as_deref() });
            if !shard.touch(hash, &key).is_some_and(|entry| entry.overwrite(new, Epoch::default())) {
                shard.remove(hash, &key);
                shard.insert(hash, &key, new, Epoch::default(), BUDGET);
            }
            model.insert(number, (Ts(step), TxnTag(!step), row));
            assert!(
                shard.bytes <= BUDGET && shard.bytes == shard.entries.iter().map(Entry::cost).sum::<usize>()
            );
        }
        assert!(hits > 10_000, "{hits}");
    }
}
