//! Cuts the rows of a backup into chunks, and those into parts, and writes each part when it is full.

use std::path::Path;
use std::sync::Arc;

use storage::kvf::KvfWriter;
use storage::vfs::MemoryFile;

use super::chunk::Chunk;
use crate::manifest::{Hex, Part};
use crate::{BackupId, Repository, Result, Work};

/// Bytes of rows in a chunk: what one deleted row costs an incremental backup.
pub(super) const CHUNK_BYTES: usize = 32 << 10;
/// Bytes of a file at which it ends. A restore holds one of each backup of a chain in memory.
pub(crate) const FILE_BYTES: u64 = 8 << 20;
/// Chunks of a part whose rows have hardly changed.
const MAX_CHUNKS: usize = 32 << 10;

/// The files of a share are numbered from a multiple of this on.
const PARTS_PER_SHARE: usize = 1_000_000;

/// A sorted export file in memory.
pub(crate) struct FileBuilder {
    file: Arc<MemoryFile>,
    pub(crate) writer: KvfWriter,
}

impl FileBuilder {
    pub(crate) fn new() -> FileBuilder {
        let file = Arc::<MemoryFile>::default();
        FileBuilder { writer: KvfWriter::over(file.clone(), Path::new("")), file }
    }

    /// Writes the file and clears the buffer. Returns its entries and bytes.
    pub(crate) fn put(&mut self, work: &Work, repository: &Repository, name: &str) -> Result<(u64, u64)> {
        let FileBuilder { file, writer } = std::mem::replace(self, FileBuilder::new());
        Ok((writer.finish()?.entries, repository.put(work, name, &file.take())?))
    }
}

pub(super) struct Parts<'b> {
    work: &'b Work,
    repository: &'b Repository,
    id: &'b BackupId,
    share: usize,
    pub(super) written: Vec<Part>,
    rows: FileBuilder,
    /// Those of the part being written.
    chunks: Vec<Chunk>,
    /// Bytes of the rows of the last one, written or not.
    chunk_bytes: usize,
}

impl<'b> Parts<'b> {
    pub(super) fn new(
        work: &'b Work,
        repository: &'b Repository,
        id: &'b BackupId,
        share: usize,
    ) -> Parts<'b> {
        Parts {
            work,
            repository,
            id,
            share,
            written: vec![],
            rows: FileBuilder::new(),
            chunks: vec![],
            chunk_bytes: 0,
        }
    }

    /// From `first` on all rows are written, or only the new ones. Chunks that have shrunk are joined.
    pub(super) fn switch_chunk(&mut self, first: &[u8], is_whole: bool) -> Result<()> {
        match self.chunks.last() {
            Some(last) if last.is_whole == is_whole && self.chunk_bytes < CHUNK_BYTES / 2 => Ok(()),
            _ => self.begin_chunk(first, is_whole),
        }
    }

    /// A chunk of the parent, all of whose rows are as they were.
    pub(super) fn keep(&mut self, chunk: &Chunk) -> Result<()> {
        self.begin_chunk(&chunk.first, false)?;
        self.chunk().keys = chunk.keys;
        self.chunk_bytes = CHUNK_BYTES;
        Ok(())
    }

    /// A row that there is now; `user` is its key without the timestamp.
    pub(super) fn add(&mut self, user: &[u8], (key, value): (&[u8], &[u8]), is_new: bool) -> Result<()> {
        let is_whole = self.chunk().is_whole;
        if self.chunk_bytes >= CHUNK_BYTES {
            self.begin_chunk(user, is_whole)?;
        }
        self.chunk().keys.add(user);
        self.chunk_bytes += key.len() + value.len();
        if is_whole || is_new {
            self.rows.writer.add(key, value)?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Vec<Part>> {
        self.write_part().map(|()| self.written)
    }

    fn chunk(&mut self) -> &mut Chunk {
        self.chunks.last_mut().expect("a chunk begins before the first row")
    }

    fn begin_chunk(&mut self, first: &[u8], is_whole: bool) -> Result<()> {
        if self.rows.writer.bytes() >= FILE_BYTES || self.chunks.len() >= MAX_CHUNKS {
            self.write_part()?;
        }
        self.chunks.push(Chunk { first: first.to_vec(), is_whole, ..Chunk::default() });
        self.chunk_bytes = 0;
        Ok(())
    }

    fn write_part(&mut self) -> Result<()> {
        let (chunks, number, mut builder) = (
            std::mem::take(&mut self.chunks),
            self.share * PARTS_PER_SHARE + self.written.len(),
            FileBuilder::new(),
        );
        chunks.iter().try_for_each(|chunk| builder.writer.add(&chunk.first, &chunk.value()))?;
        let (entries, of_rows) = self.rows.put(self.work, self.repository, &self.id.rows_file(number))?;
        let (_, of_chunks) = builder.put(self.work, self.repository, &self.id.chunks_file(number))?;
        let first = Hex(chunks.into_iter().next().unwrap_or_default().first);
        self.written.push(Part {
            first,
            number: (self.share > 0).then_some(number),
            entries,
            bytes: of_rows + of_chunks,
        });
        Ok(())
    }
}
