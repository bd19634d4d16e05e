//! A Bloom filter of the keys that a unique index has so far. Each key sets four bits of one word.

use rustc_hash::FxBuildHasher;
use std::hash::BuildHasher;

pub(super) struct KeyFilter(Vec<u64>);

impl KeyFilter {
    /// It reports one new key in 200 as known once it holds a key for every two bytes.
    pub(super) fn new(bytes: usize) -> KeyFilter {
        KeyFilter(vec![0; bytes / size_of::<u64>() + 1])
    }

    /// Adds a key, and returns whether it may have been there.
    pub(super) fn test_and_add(&mut self, key: &[u8]) -> bool {
        let hash = FxBuildHasher.hash_one(key);
        let bits = (0..4).fold(0, |bits, n| bits | 1 << ((hash >> (6 * n)) & 63));
        let at = (u128::from(hash) * self.0.len() as u128) >> 64;
        let word = &mut self.0[at as usize];
        let was_there = *word & bits == bits;
        *word |= bits;
        was_there
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_knows_every_old_key_and_few_new_ones() {
        let mut filter = super::KeyFilter::new(200_000);
        let mut known = || (0..100_000u64).filter(|n| filter.test_and_add(&n.to_be_bytes())).count();
        assert!(known() < 500);
        assert_eq!(known(), 100_000);
    }
}
