//! Values that are stored out of line, and the pointers that stand for them in a row.
//!
//! Such a column is not null and has no bytes in the variable area. The row has flag bit 2, and ends with its pointers in
//! column order and then their number as a u16.
//!
//! | field of a pointer | bytes | meaning |
//! |---|---|---|
//! | column | u16 | the column's position in its table, which is the same in all layouts |
//! | length | u32 | of the uncompressed value |
//! | checksum | u64 | XXH3 of the uncompressed value |
//!
//! The stored value is a method byte (0: none, 1: an LZ4 block) and the value in that form.

use std::borrow::Cow;

use xxhash_rust::xxh3::xxh3_64;

use super::reader::malformed;
use super::{HAS_POINTERS, HEADER, MAX_ROW};
use crate::Result;

pub(super) const POINTER_BYTES: usize = 14;

const RAW: u8 = 0;
const LZ4: u8 = 1;

/// Compression has to save one byte in so many, to be worth its time at each read.
const MIN_SAVING: usize = 8;

/// What a row holds in place of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pointer {
    column: u16,
    length: u32,
    checksum: u64,
}

/// How a value is stored out of line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    None,
    /// It is used only if it saves enough.
    Lz4,
}

impl Compression {
    /// Returns the stored form of a value.
    pub fn pack(self, value: &[u8]) -> Vec<u8> {
        let packed = (self == Compression::Lz4).then(|| lz4_flex::block::compress(value));
        match packed.filter(|packed| packed.len() < value.len() - value.len() / MIN_SAVING) {
            Some(packed) => [&[LZ4][..], &packed].concat(),
            None => [&[RAW][..], value].concat(),
        }
    }
}

impl Pointer {
    /// `value` is a column of a row.
    pub fn new(column: usize, value: &[u8]) -> Pointer {
        Pointer {
            column: u16::try_from(column).expect("column numbers have 16 bits"),
            length: u32::try_from(value.len()).expect("a row is far shorter than 4 GiB"),
            checksum: xxh3_64(value),
        }
    }

    pub fn column(&self) -> usize {
        self.column.into()
    }

    /// Returns the value from its stored form. `None`: that is damaged, or of another value.
    pub fn unpack<'v>(&self, stored: &'v [u8]) -> Option<Cow<'v, [u8]>> {
        let length = self.length as usize;
        let value = match stored.split_first()? {
            (&RAW, value) => Cow::Borrowed(value),
            (&LZ4, packed) if length <= MAX_ROW => {
                Cow::Owned(lz4_flex::block::decompress(packed, length).ok()?)
            }
            _ => return None,
        };
        (value.len() == length && xxh3_64(&value) == self.checksum).then_some(value)
    }

    fn read(bytes: &[u8; POINTER_BYTES]) -> Pointer {
        let [c0, c1, l0, l1, l2, l3, checksum @ ..] = *bytes;
        Pointer {
            column: u16::from_le_bytes([c0, c1]),
            length: u32::from_le_bytes([l0, l1, l2, l3]),
            checksum: u64::from_le_bytes(checksum),
        }
    }
}

/// Whether some value of a row is stored out of line.
#[inline]
pub fn has_pointers(row: &[u8]) -> bool {
    row.get(HEADER - 1).is_some_and(|flags| flags & HAS_POINTERS != 0)
}

/// Returns the pointers of a row, in column order.
pub fn pointers(row: &[u8]) -> Result<impl Iterator<Item = Pointer>> {
    Ok(split(row).ok_or_else(malformed)?.1.iter().map(Pointer::read))
}

/// Returns the bytes of a row together with those of its out-of-line values.
#[inline]
pub fn full_length(row: &[u8]) -> usize {
    let Some((columns, pointers)) = split(row) else { return row.len() };
    columns.len() + pointers.iter().map(|bytes| Pointer::read(bytes).length as usize).sum::<usize>()
}

/// Splits a row where its pointers begin.
#[inline]
pub(super) fn split(row: &[u8]) -> Option<(&[u8], &[[u8; POINTER_BYTES]])> {
    if !has_pointers(row) {
        return Some((row, &[]));
    }
    let (rest, count) = row.split_last_chunk()?;
    let count = Some(usize::from(u16::from_le_bytes(*count))).filter(|count| *count > 0)?;
    let (columns, pointers) = rest.split_at(rest.len().checked_sub(count * POINTER_BYTES)?);
    Some((columns, pointers.as_chunks().0))
}

/// Adds pointers to a row that has none.
pub(super) fn append(row: &mut Vec<u8>, pointers: &[Pointer]) {
    if pointers.is_empty() {
        return;
    }
    assert!(pointers.is_sorted_by(|a, b| a.column < b.column), "pointers are in column order");
    row[HEADER - 1] |= HAS_POINTERS;
    for pointer in pointers {
        row.extend_from_slice(&pointer.column.to_le_bytes());
        row.extend_from_slice(&pointer.length.to_le_bytes());
        row.extend_from_slice(&pointer.checksum.to_le_bytes());
    }
    row.extend_from_slice(&(pointers.len() as u16).to_le_bytes());
}
