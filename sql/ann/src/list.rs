//! The rows of one centroid. The four sections are stored one after the other:
//!
//! | Section | For each | Bytes | Contents |
//! |---|---|---|---|
//! | blocks | 32 rows, padded with zeros | 3 × 32 × 4 | the offsets, scales and errors of the 1-bit codes |
//! | | | 4 × width | 32 nibbles for every four dimensions: each row's bits, the first dimension lowest |
//! | fine codes | row | 3 × 4 | offset, scale and error of the 4-bit code |
//! | | | width / 2 | 32 nibbles for every 32 dimensions: their levels |
//! | entries | row | 8 + 8 | the tag, and where the key ends in the next section |
//! | keys | row | any | the key |
//!
//! Of 32 nibbles, the first 16 are the low halves of 16 bytes, and the others the high halves.

use crate::code::{Code, Factors};
use crate::format::Reader;
use crate::kernels::{BLOCK_ROWS, prefetch};
use crate::{Error, Result};
use std::iter::zip;

const BLOCK_FACTOR_BYTES: usize = BLOCK_ROWS * Factors::BYTES;

/// The keys and codes of the rows that are nearest to one centroid.
#[derive(Clone, Debug)]
pub struct List {
    width: usize,
    blocks: Vec<u8>,
    fine: Vec<u8>,
    entries: Vec<[[u8; 8]; 2]>,
    keys: Vec<u8>,
}

/// The 1-bit codes of 32 rows.
pub(crate) struct Block<'a> {
    factors: &'a [u8; BLOCK_FACTOR_BYTES],
    pub(crate) signs: &'a [u8],
}

impl Block<'_> {
    #[inline]
    pub(crate) fn factors(&self, row: usize) -> Factors {
        let floats = self.factors.as_chunks().0;
        Factors::from_bytes([floats[row], floats[BLOCK_ROWS + row], floats[2 * BLOCK_ROWS + row]])
    }
}

impl List {
    pub(crate) fn new(width: usize) -> List {
        List { width, blocks: vec![], fine: vec![], entries: vec![], keys: vec![] }
    }

    pub fn rows(&self) -> usize {
        self.entries.len()
    }

    /// The bytes that it has allocated.
    pub fn memory(&self) -> usize {
        size_of::<List>()
            + self.blocks.capacity()
            + self.fine.capacity()
            + 16 * self.entries.capacity()
            + self.keys.capacity()
    }

    /// The key of a row below [`List::rows`].
    pub fn key(&self, row: usize) -> &[u8] {
        &self.keys[row.checked_sub(1).map_or(0, |before| self.key_end(before))..self.key_end(row)]
    }

    /// The tag of a row below [`List::rows`].
    pub fn tag(&self, row: usize) -> u64 {
        u64::from_le_bytes(self.entries[row][0])
    }

    fn key_end(&self, row: usize) -> usize {
        u64::from_le_bytes(self.entries[row][1]) as usize
    }

    fn block_bytes(&self) -> usize {
        BLOCK_FACTOR_BYTES + self.width * (BLOCK_ROWS / 8)
    }

    fn fine_bytes(&self) -> usize {
        Factors::BYTES + self.width / 2
    }

    /// The block that holds a row.
    #[inline]
    pub(crate) fn block(&self, row: usize) -> Block<'_> {
        let bytes = &self.blocks[row / BLOCK_ROWS * self.block_bytes()..][..self.block_bytes()];
        let (factors, signs) = bytes.split_first_chunk().expect("a block begins with its factors");
        Block { factors, signs }
    }

    #[inline]
    pub(crate) fn fine_code(&self, row: usize) -> (Factors, &[u8]) {
        let (factors, levels) =
            self.fine[row * self.fine_bytes()..][..self.fine_bytes()].split_at(Factors::BYTES);
        (Factors::from_bytes(std::array::from_fn(|at| factors.as_chunks().0[at])), levels)
    }

    /// Does nothing beyond the last block.
    #[inline]
    pub(crate) fn prefetch_block(&self, row: usize) {
        if let Some(block) = self.blocks.chunks(self.block_bytes()).nth(row / BLOCK_ROWS) {
            prefetch(block);
        }
    }

    #[inline]
    pub(crate) fn prefetch_fine_code(&self, row: usize) {
        prefetch(&self.fine[row * self.fine_bytes()..][..self.fine_bytes()]);
    }

    pub(crate) fn push(&mut self, key: &[u8], tag: u64, code: &Code) {
        let (slot, block_bytes) = (self.rows() % BLOCK_ROWS, self.block_bytes());
        if slot == 0 {
            append(&mut self.blocks, &vec![0; block_bytes]);
        }
        let start = self.blocks.len() - block_bytes;
        let (factors, signs) = self.blocks[start..].split_at_mut(BLOCK_FACTOR_BYTES);
        for (column, factor) in zip(factors.as_chunks_mut().0.chunks_mut(BLOCK_ROWS), code.coarse.to_bytes())
        {
            column[slot] = factor;
        }
        code.signs()
            .enumerate()
            .for_each(|(at, nibble)| signs[16 * at + slot % 16] |= nibble << (slot / 16 * 4));

        append(&mut self.fine, code.fine.to_bytes().as_flattened());
        append(&mut self.fine, &code.levels);
        append(&mut self.keys, key);
        append(&mut self.entries, &[[tag, self.keys.len() as u64].map(u64::to_le_bytes)]);
    }

    pub(crate) fn sections(&self) -> [&[u8]; 4] {
        [&self.blocks, &self.fine, self.entries.as_flattened().as_flattened(), &self.keys]
    }

    pub(crate) fn read(mut reader: Reader<'_>, width: usize, rows: usize) -> Result<List> {
        let mut list = List::new(width);
        list.blocks = reader.items(rows.div_ceil(BLOCK_ROWS), list.block_bytes())?.to_vec();
        list.fine = reader.items(rows, list.fine_bytes())?.to_vec();
        list.entries = reader.items(rows, 16)?.as_chunks().0.as_chunks().0.to_vec();
        list.keys = reader.rest().to_vec();
        if !(0..rows).map(|row| list.key_end(row)).chain([list.keys.len()]).is_sorted() {
            return Err(Error::Corrupt("a key lies outside its list"));
        }
        Ok(list)
    }
}

/// Grows by a quarter, since doubling could leave half of a build's memory unused.
fn append<T: Copy>(section: &mut Vec<T>, items: &[T]) {
    if section.capacity() - section.len() < items.len() {
        section.reserve_exact(items.len().max(section.len() / 4));
    }
    section.extend_from_slice(items);
}
