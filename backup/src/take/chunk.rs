//! A chunk: the keys from its own first one to the next chunk's. The chunks of a backup cover all keys.
//!
//! In a file of chunks the key is the first key, and the value:
//!
//! | bytes | meaning |
//! |---|---|
//! | 8 | the sum of the XXH3-64 of all keys that have a row, little-endian |
//! | 1 | 1: the backup has all of these rows, and what its parent has here is void; 0: only those that are newer than the parent |

use std::sync::Arc;

use storage::kvf::KvfCursor;
use xxhash_rust::xxh3::xxh3_64;

use crate::{Manifest, Repository, Result, Work};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Chunk {
    pub(crate) first: Vec<u8>,
    pub(crate) keys: KeySum,
    pub(crate) is_whole: bool,
}

/// Represents a set of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeySum(u64);

impl KeySum {
    pub(crate) fn add(&mut self, key: &[u8]) {
        self.0 = self.0.wrapping_add(xxh3_64(key));
    }
}

impl Chunk {
    pub(super) fn value(&self) -> Vec<u8> {
        [&self.keys.0.to_le_bytes()[..], &[u8::from(self.is_whole)]].concat()
    }

    /// Those of one part of a backup.
    pub(crate) fn of_part(
        work: &Work,
        repository: &Repository,
        backup: &Manifest,
        part: usize,
    ) -> Result<Vec<Chunk>> {
        let name = backup.chunks_file(part);
        let mut cursor = KvfCursor::new(Arc::new(repository.sorted(&name, repository.get(work, &name)?)?));
        let mut chunks = vec![];
        while cursor.advance()? {
            let Some((keys, [is_whole])) = cursor.value().split_first_chunk() else {
                return Err(repository.damaged(&name, "a chunk does not decode"));
            };
            let (first, keys) = (cursor.key().to_vec(), KeySum(u64::from_le_bytes(*keys)));
            chunks.push(Chunk { first, keys, is_whole: *is_whole != 0 });
        }
        Ok(chunks)
    }
}
