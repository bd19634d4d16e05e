//! The metadata of a segment's file, available without opening it.
//!
//! Every number is an LEB128 varint (a signed one: its two's complement); bytes follow their length.
//!
//! | field | meaning |
//! |---|---|
//! | rows | |
//! | extent | of Parquet's footer: offset, length, crc32c |
//! | columns | how many follow, in the order of the file |
//! | number, version, format, nulls | of each column |
//! | extent | of its pages |
//! | zone | 0; or 1, min, max; or 2, min bytes, max bytes |

use super::Zone;
use crate::engine::batch::{get_varint, put_varint};

/// The writer's identifier of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ColumnId {
    pub number: u32,
    /// Another one when the same rows would give other values.
    pub version: u64,
}

/// Bytes of a file, and their checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) offset: u64,
    pub(super) len: u64,
    pub(super) crc: u32,
}

/// One column of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    pub id: ColumnId,
    /// How the writer has put its values into Arrow's types.
    pub format: u8,
    pub nulls: usize,
    pub zone: Zone,
    pub(super) extent: Extent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    pub rows: usize,
    pub(super) footer: Extent,
    /// Ascending by number.
    pub(super) chunks: Vec<Chunk>,
}

impl Contents {
    /// A column, if the file has it in that version.
    pub fn chunk(&self, id: ColumnId) -> Option<&Chunk> {
        self.place(id).map(|at| &self.chunks[at])
    }

    pub(super) fn place(&self, id: ColumnId) -> Option<usize> {
        let at = self.chunks.binary_search_by_key(&id.number, |chunk| chunk.id.number).ok()?;
        (self.chunks[at].id == id).then_some(at)
    }

    /// The length of the file.
    pub fn bytes(&self) -> u64 {
        self.footer.offset + self.footer.len
    }

    pub(crate) fn pack(&self, out: &mut Vec<u8>) {
        let Contents { rows, footer, chunks } = self;
        put_all(out, &[*rows as u64, footer.offset, footer.len, footer.crc.into(), chunks.len() as u64]);
        for Chunk { id, format, nulls, zone, extent } in chunks {
            put_all(out, &[id.number.into(), id.version, u64::from(*format), *nulls as u64]);
            put_all(out, &[extent.offset, extent.len, extent.crc.into()]);
            match zone {
                Zone::Unknown => put_all(out, &[0]),
                Zone::Integers(min, max) => put_all(out, &[1, min.cast_unsigned(), max.cast_unsigned()]),
                Zone::Bytes(min, max) => {
                    put_all(out, &[2]);
                    put_bytes(out, min);
                    put_bytes(out, max);
                }
            }
        }
    }
}

fn put_all(out: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| put_varint(out, *number));
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Reads fields one after the other; `None`: they are not there.
pub(crate) struct Unpacker<'b>(pub(crate) &'b [u8]);

impl Unpacker<'_> {
    pub(crate) fn number<N: TryFrom<u64>>(&mut self) -> Option<N> {
        get_varint(&mut self.0)?.try_into().ok()
    }

    pub(crate) fn bytes(&mut self) -> Option<Vec<u8>> {
        let len: usize = self.number()?;
        Some(self.0.split_off(..len)?.to_vec())
    }

    pub(crate) fn contents(&mut self) -> Option<Contents> {
        let (rows, footer, count) = (self.number()?, self.extent()?, self.number::<usize>()?);
        let chunks = (0..count).map(|_| self.chunk()).collect::<Option<_>>()?;
        Some(Contents { rows, footer, chunks })
    }

    fn extent(&mut self) -> Option<Extent> {
        Some(Extent { offset: self.number()?, len: self.number()?, crc: self.number()? })
    }

    fn chunk(&mut self) -> Option<Chunk> {
        let id = ColumnId { number: self.number()?, version: self.number()? };
        let (format, nulls, extent) = (self.number()?, self.number()?, self.extent()?);
        let zone = match self.number::<u8>()? {
            0 => Zone::Unknown,
            1 => Zone::Integers(self.number::<u64>()?.cast_signed(), self.number::<u64>()?.cast_signed()),
            2 => Zone::Bytes(self.bytes()?, self.bytes()?),
            _ => return None,
        };
        Some(Chunk { id, format, nulls, zone, extent })
    }
}
