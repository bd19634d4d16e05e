//! What the byte formats share. Numbers are little-endian, and a checksum is the 64-bit XXH3 of the bytes before it.

use crate::{Error, Result};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) const CHECKSUM_BYTES: usize = 8;

const TRUNCATED: Error = Error::Corrupt("a record is too short");

/// Appends the checksum. The seed says where the bytes belong, so that intact bytes in another place fail too.
pub(crate) fn append_checksum(bytes: &mut Vec<u8>, seed: u64) {
    bytes.extend(xxh3_64_with_seed(bytes, seed).to_le_bytes());
}

pub(crate) fn append_floats(bytes: &mut Vec<u8>, floats: &[f32]) {
    bytes.extend(floats.iter().flat_map(|float| float.to_le_bytes()));
}

/// The unread rest of a record whose checksum is right.
pub(crate) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn verify(bytes: &'a [u8], seed: u64) -> Result<Self> {
        let (body, checksum) = bytes.split_last_chunk().ok_or(TRUNCATED)?;
        if xxh3_64_with_seed(body, seed) != u64::from_le_bytes(*checksum) {
            return Err(Error::Corrupt("wrong checksum"));
        }
        Ok(Reader(body))
    }

    pub(crate) fn magic(&mut self, magic: [u8; 8]) -> Result<()> {
        if self.array()? == magic { Ok(()) } else { Err(Error::Corrupt("unknown format")) }
    }

    /// The bytes of `count` items of `size` bytes each.
    pub(crate) fn items(&mut self, count: usize, size: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count.saturating_mul(size)).ok_or(TRUNCATED)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        self.items(1, N)?.first_chunk().copied().ok_or(TRUNCATED)
    }

    pub(crate) fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub(crate) fn floats(&mut self, count: usize) -> Result<Vec<f32>> {
        Ok(self.items(count, 4)?.as_chunks().0.iter().copied().map(f32::from_le_bytes).collect())
    }

    pub(crate) fn rest(self) -> &'a [u8] {
        self.0
    }
}
