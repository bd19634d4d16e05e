//! Immutable lists in a file. Each record ends with a checksum, whose seed is the record's offset.
//!
//! | Record | Bytes | Contents |
//! |---|---|---|
//! | header | 8 + 8 | `PHANNSG1`, and the codebook's id |
//! | directory | 4 + 8 for each list of the codebook | its rows, and the bytes of its record |
//! | each list that has rows | any | see `list` |

use crate::format::{CHECKSUM_BYTES, Reader, append_checksum};
use crate::{Codebook, Error, List, Part, Result};
use std::fmt;
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;

const MAGIC: [u8; 8] = *b"PHANNSG1";
const HEADER_BYTES: usize = 16 + CHECKSUM_BYTES;
const ENTRY_BYTES: usize = 12;

/// The bytes of a segment.
pub trait Source: Send + Sync {
    /// Fills the buffer, or fails with `UnexpectedEof` if the bytes end before it is full.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
}

impl Source for Vec<u8> {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        io::Read::read_exact(&mut self.get(offset as usize..).unwrap_or_default(), into)
    }
}

struct Entry {
    rows: u32,
    offset: u64,
    bytes: u64,
}

/// Keeps only its directory in memory: each call of [`Part::list`] reads the list and verifies it.
pub struct Segment {
    source: Arc<dyn Source>,
    codebook: Arc<Codebook>,
    directory: Vec<Entry>,
    rows: u64,
    bytes: u64,
}

impl Segment {
    /// Takes the codebook that the segment was written with.
    pub fn open(source: Arc<dyn Source>, codebook: Arc<Codebook>) -> Result<Segment> {
        let header = read(&*source, 0, HEADER_BYTES)?;
        let mut reader = Reader::verify(&header, 0)?;
        reader.magic(MAGIC)?;
        if reader.u64()? != codebook.id() {
            return Err(Error::Corrupt("a segment has another codebook"));
        }
        let lists = codebook.lists() as usize;
        let record = read(&*source, HEADER_BYTES as u64, lists * ENTRY_BYTES + CHECKSUM_BYTES)?;
        let mut reader = Reader::verify(&record, HEADER_BYTES as u64)?;
        let (mut directory, mut offset) = (Vec::with_capacity(lists), (HEADER_BYTES + record.len()) as u64);
        for _ in 0..lists {
            let (rows, bytes) = (reader.u32()?, reader.u64()?);
            directory.push(Entry { rows, offset, bytes });
            offset = offset.saturating_add(bytes);
        }
        // The last byte exists, so no list asks for more memory than the source has bytes.
        read(&*source, offset - 1, 1)?;
        let rows = directory.iter().map(|entry| u64::from(entry.rows)).sum();
        Ok(Segment { source, codebook, directory, rows, bytes: offset })
    }

    /// Its size in the source.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The bytes that it has allocated, without the codebook.
    pub fn memory(&self) -> usize {
        size_of_val(&*self.directory)
    }
}

impl Part for Segment {
    fn codebook(&self) -> &Arc<Codebook> {
        &self.codebook
    }

    fn rows(&self) -> u64 {
        self.rows
    }

    fn list(&self, list: u32) -> Result<Option<Arc<List>>> {
        let Some(entry) = self.directory.get(list as usize).filter(|entry| entry.rows > 0) else {
            return Ok(None);
        };
        let record = read(&*self.source, entry.offset, entry.bytes as usize)?;
        let reader = Reader::verify(&record, entry.offset)?;
        Ok(Some(Arc::new(List::read(reader, self.codebook.code_width(list), entry.rows as usize)?)))
    }
}

impl fmt::Debug for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Segment")
            .field("rows", &self.rows)
            .field("bytes", &self.bytes)
            .finish_non_exhaustive()
    }
}

fn read(source: &dyn Source, offset: u64, length: usize) -> Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    match source.read_at(offset, &mut bytes) {
        Ok(()) => Ok(bytes),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
            Err(Error::Corrupt("a segment is too short"))
        }
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn write(codebook_id: u64, lists: &[Option<&List>], out: &mut dyn Write) -> Result<u64> {
    let record_bytes = |list: &List| list.sections().map(<[u8]>::len).iter().sum::<usize>() + CHECKSUM_BYTES;
    let mut directory = vec![];
    for list in lists {
        directory.extend((list.map_or(0, List::rows) as u32).to_le_bytes());
        directory.extend((list.map_or(0, record_bytes) as u64).to_le_bytes());
    }
    let header = [MAGIC, codebook_id.to_le_bytes()].concat();
    let mut offset = 0;
    for mut record in
        [header, directory].into_iter().chain(lists.iter().flatten().map(|list| list.sections().concat()))
    {
        record.reserve_exact(CHECKSUM_BYTES);
        append_checksum(&mut record, offset);
        out.write_all(&record)?;
        offset += record.len() as u64;
    }
    Ok(offset)
}
