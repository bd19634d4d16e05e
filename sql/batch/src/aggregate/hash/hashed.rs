//! Groups of any integers and strings, in a hash table with linear probing.
//!
//! A key is a row of words, so comparing it touches one place in memory. The first word has a bit for each null column. An integer
//! takes one word, and a string the two of its view; both are zero for a null. Only the bytes of long strings lie elsewhere.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BinaryViewArray, Int64Array};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use std::hint::black_box;
use std::sync::Arc;

/// Rows that are looked up together. Their words stay in the CPU's first cache, and their cache misses overlap.
const CHUNK_ROWS: usize = 256;
/// A larger table does not stay in the CPU's caches.
const CACHED_SLOTS: usize = 1 << 14;
/// A view holds a string of up to this many bytes itself.
const INLINE_BYTES: u32 = 12;
/// Long strings are appended to a block until it has this many bytes.
const BLOCK_BYTES: usize = 1 << 20;
/// The bits of a slot that hold one more than its group's number. The others are those of the hash, and 0 is a free slot.
const NUMBER: u64 = u32::MAX as u64;

pub(super) struct HashedKeys {
    columns: Vec<KeyColumn>,
    /// The words of a key.
    width: usize,
    /// The keys of all groups.
    words: Vec<u64>,
    /// Its length is a power of two. The high bits of a hash give the first slot to try, so growing needs no keys.
    slots: Vec<u64>,
    seed: RandomState,
    block_bytes: usize,
}

struct KeyColumn {
    ty: DataType,
    /// Its first word in a key.
    at: usize,
    /// The long strings of its groups.
    blocks: Vec<Vec<u8>>,
}

impl KeyColumn {
    fn is_string(&self) -> bool {
        matches!(self.ty, DataType::Utf8View | DataType::BinaryView)
    }
}

/// The views of a column of strings, and the buffers of its long ones.
fn strings(column: &ArrayRef) -> Option<(&[u128], &[Buffer])> {
    let texts = column.as_string_view_opt().map(|it| (&it.views()[..], it.data_buffers()));
    texts.or_else(|| column.as_binary_view_opt().map(|it| (&it.views()[..], it.data_buffers())))
}

/// The bytes of the view that begins `words`; `None`: it holds them itself.
fn long_string<'b>(words: &[u64], buffers: &'b [impl AsRef<[u8]>]) -> Option<&'b [u8]> {
    let (length, buffer, offset) = (words[0] as u32, words[1] as u32, (words[1] >> 32) as usize);
    (length > INLINE_BYTES).then(|| &buffers[buffer as usize].as_ref()[offset..][..length as usize])
}

/// The columns of a batch that may have long strings, by their positions.
type LongStrings<'b> = [(usize, Vec<&'b [u8]>)];

impl HashedKeys {
    pub(super) const MAX_COLUMNS: usize = u64::BITS as usize;

    pub(super) fn new(types: &[DataType]) -> HashedKeys {
        let (mut columns, mut width) = (vec![], 1);
        for ty in types {
            let column = KeyColumn { ty: ty.clone(), at: width, blocks: vec![] };
            width += 1 + usize::from(column.is_string());
            columns.push(column);
        }
        let seed = RandomState::with_seed(rand::random());
        HashedKeys { columns, width, words: vec![], slots: vec![], seed, block_bytes: 0 }
    }

    /// Appends the rows' groups to `numbers`. The integers have 64 bits.
    pub(super) fn number(&mut self, columns: &[ArrayRef], numbers: &mut Vec<usize>) -> DfResult<()> {
        let mut hashes = vec![0; columns[0].len()];
        create_hashes(columns, &self.seed, &mut hashes)?;
        let long = columns.iter().enumerate().filter_map(|(at, column)| {
            let (_, buffers) = strings(column).filter(|(_, buffers)| !buffers.is_empty())?;
            Some((at, buffers.iter().map(Buffer::as_slice).collect()))
        });
        let (long, mut words) = (long.collect::<Vec<_>>(), vec![]);
        for (chunk, hashes) in hashes.chunks_mut(CHUNK_ROWS).enumerate() {
            // The hash of several columns is weak in its high bits.
            hashes.iter_mut().for_each(|hash| *hash = hash.wrapping_mul(0x9E37_79B9_7F4A_7C15) & !NUMBER);
            words.clear();
            words.resize(hashes.len() * self.width, 0);
            self.encode(columns, chunk * CHUNK_ROWS, &mut words);
            self.reserve(hashes.len());
            if self.slots.len() > CACHED_SLOTS {
                self.prefetch(hashes);
            }
            let keys = words.chunks_exact(self.width).zip(&*hashes);
            match &long[..] {
                [] => numbers.extend(keys.map(|(key, hash)| self.group_of(key, *hash, &[]))),
                long => numbers.extend(keys.map(|(key, hash)| self.group_of(key, *hash, long))),
            }
        }
        Ok(())
    }

    /// Fills zeroed `words` with the keys of the rows from `first` on. The views point into the buffers of the batch.
    fn encode(&self, columns: &[ArrayRef], first: usize, words: &mut [u64]) {
        for (bit, (column, KeyColumn { at, .. })) in columns.iter().zip(&self.columns).enumerate() {
            let (keys, strings) = (words.chunks_exact_mut(self.width), strings(column));
            match strings {
                Some((views, _)) => keys.zip(&views[first..]).for_each(|(key, view)| {
                    key[*at..*at + 2].copy_from_slice(&[*view as u64, (view >> 64) as u64]);
                }),
                None => keys
                    .zip(&column.as_primitive::<Int64Type>().values()[first..])
                    .for_each(|(key, value)| key[*at] = *value as u64),
            }
            let Some(valid) = column.nulls().filter(|valid| valid.null_count() > 0) else { continue };
            for row in (!&valid.inner().slice(first, words.len() / self.width)).set_indices() {
                let key = &mut words[row * self.width..];
                (key[0], key[*at], key[*at + usize::from(strings.is_some())]) = (key[0] | 1 << bit, 0, 0);
            }
        }
    }

    /// Keeps half of the slots free, even after so many new groups.
    fn reserve(&mut self, groups: usize) {
        let needed = 2 * (self.len() + groups);
        if needed <= self.slots.len() {
            return;
        }
        let old = std::mem::replace(&mut self.slots, vec![0; needed.next_power_of_two()]);
        for slot in old.into_iter().filter(|slot| *slot != 0) {
            let mut at = self.first_slot(slot);
            while self.slots[at] != 0 {
                at = self.next_slot(at);
            }
            self.slots[at] = slot;
        }
    }

    #[inline]
    fn first_slot(&self, hash: u64) -> usize {
        (hash >> (u64::BITS - self.slots.len().trailing_zeros())) as usize
    }

    #[inline]
    fn next_slot(&self, at: usize) -> usize {
        at.wrapping_add(1) & self.slots.len().wrapping_sub(1)
    }

    /// Loads the slots and the keys that the lookups will need. These loops have no branch, so the CPU waits for many at once.
    fn prefetch(&self, hashes: &[u64]) {
        let mut likely = [0; CHUNK_ROWS];
        for (word, hash) in likely.iter_mut().zip(hashes) {
            let slot = self.slots[self.first_slot(*hash)];
            let group = if slot & !NUMBER == *hash { (slot & NUMBER).saturating_sub(1) } else { 0 };
            *word = (group as usize).wrapping_mul(self.width);
        }
        black_box(likely.iter().fold(0, |all, word| all ^ self.words.get(*word).unwrap_or(&0)));
    }

    #[inline(always)]
    fn group_of(&mut self, key: &[u64], hash: u64, long: &LongStrings<'_>) -> usize {
        let mut at = self.first_slot(hash);
        loop {
            let slot = self.slots[at];
            if slot == 0 {
                self.insert(key, long);
                self.slots[at] = hash | self.len() as u64;
                return self.len() - 1;
            }
            let group = (slot & NUMBER).wrapping_sub(1) as usize;
            if slot & !NUMBER == hash {
                let known = &self.words[group.wrapping_mul(self.width)..][..key.len()];
                let is_equal =
                    if long.is_empty() { are_same(key, known) } else { self.are_equal(key, known, long) };
                if is_equal {
                    return group;
                }
            }
            at = self.next_slot(at);
        }
    }

    /// The second word of a long string's view says where it lies, which does not count.
    fn are_equal(&self, key: &[u64], known: &[u64], long: &LongStrings<'_>) -> bool {
        let mut from = 0;
        for (column, buffers) in long {
            let KeyColumn { at, blocks, .. } = &self.columns[*column];
            let Some(bytes) = long_string(&key[*at..], buffers) else { continue };
            if !are_same(&key[from..=*at], &known[from..=*at])
                || long_string(&known[*at..], blocks) != Some(bytes)
            {
                return false;
            }
            from = at + 2;
        }
        are_same(&key[from..], &known[from..])
    }

    fn insert(&mut self, key: &[u64], long: &LongStrings<'_>) {
        let start = self.words.len();
        self.words.extend_from_slice(key);
        for (column, buffers) in long {
            let KeyColumn { at, blocks, .. } = &mut self.columns[*column];
            let Some(bytes) = long_string(&key[*at..], buffers) else { continue };
            if blocks.last().is_none_or(|block| block.len() + bytes.len() > block.capacity()) {
                let room = blocks.last().map_or(0, |block| 2 * block.capacity()).min(BLOCK_BYTES);
                blocks.push(Vec::with_capacity(room.max(bytes.len())));
                self.block_bytes += room.max(bytes.len());
            }
            let last = blocks.len() - 1;
            self.words[start + *at + 1] = last as u64 | (blocks[last].len() as u64) << 32;
            blocks[last].extend_from_slice(bytes);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.words.len() / self.width
    }

    pub(super) fn bytes(&self) -> usize {
        (self.words.capacity() + self.slots.len()) * size_of::<u64>() + self.block_bytes
    }

    pub(super) fn into_columns(self) -> Vec<ArrayRef> {
        let (groups, HashedKeys { columns, width, words, .. }) = (self.len(), self);
        let any_null = words.iter().step_by(width).fold(0, |any, nulls| any | nulls);
        let column = |(bit, column): (usize, KeyColumn)| -> ArrayRef {
            let valid = || BooleanBuffer::collect_bool(groups, |group| words[group * width] & 1 << bit == 0);
            let nulls = (any_null & 1 << bit != 0).then(|| NullBuffer::new(valid()));
            let (keys, at) = (words.chunks_exact(width), column.at);
            if !column.is_string() {
                return Arc::new(Int64Array::new(keys.map(|key| key[at] as i64).collect(), nulls));
            }
            let views = keys.map(|key| u128::from(key[at]) | u128::from(key[at + 1]) << 64).collect();
            let buffers: Vec<Buffer> = column.blocks.into_iter().map(Buffer::from_vec).collect();
            // SAFETY: each view is a copy of a valid one of this column's type, and `insert` has pointed the long ones at copies of
            // their bytes.
            unsafe {
                let bytes = BinaryViewArray::new_unchecked(views, buffers, nulls);
                if column.ty == DataType::Utf8View {
                    Arc::new(bytes.to_string_view_unchecked())
                } else {
                    Arc::new(bytes)
                }
            }
        };
        columns.into_iter().enumerate().map(column).collect()
    }
}

/// A call of `memcmp` takes longer for so few words.
#[inline(always)]
fn are_same(a: &[u64], b: &[u64]) -> bool {
    a.iter().zip(b).all(|(a, b)| a == b)
}
