//! The file of an input. A server that encrypts its data encrypts uploads too, under keys that are only in memory.

use bytes::Bytes;
use encryption::Ctr;
use parquet::errors::Result as ParquetResult;
use parquet::file::reader::{ChunkReader, Length};
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

pub(super) type Key = [u8; 32];

/// Clones share their position. No byte may be written twice.
#[derive(Clone)]
pub(super) struct InputFile {
    pub(super) file: Arc<File>,
    pub(super) key: Option<Key>,
}

impl InputFile {
    /// Creates a temporary file that is encrypted if this one is.
    pub(super) fn temporary(&self) -> io::Result<InputFile> {
        Ok(InputFile { file: Arc::new(tempfile::tempfile()?), key: self.key.map(|_| encryption::random()) })
    }

    pub(super) fn read_exact_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(bytes, offset)?;
        if let Some(key) = self.key {
            Ctr::new(key).apply(offset, bytes);
        }
        Ok(())
    }
}

impl Read for InputFile {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let Some(key) = self.key else { return self.file.read(bytes) };
        let (offset, read) = (self.file.stream_position()?, self.file.read(bytes)?);
        Ctr::new(key).apply(offset, &mut bytes[..read]);
        Ok(read)
    }
}

impl Write for InputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(key) = self.key else { return self.file.write(bytes) };
        let offset = self.file.stream_position()?;
        self.file.write(&Ctr::new(key).applied(offset, bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Seek for InputFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}

impl Length for InputFile {
    fn len(&self) -> u64 {
        Length::len(&*self.file)
    }
}

impl ChunkReader for InputFile {
    type T = BufReader<InputFile>;

    fn get_read(&self, start: u64) -> ParquetResult<Self::T> {
        let mut reader = self.clone();
        reader.seek(SeekFrom::Start(start))?;
        Ok(BufReader::new(reader))
    }

    fn get_bytes(&self, start: u64, length: usize) -> ParquetResult<Bytes> {
        let bytes = self.file.get_bytes(start, length)?;
        Ok(self.key.map(|key| Bytes::from(Ctr::new(key).applied(start, &bytes))).unwrap_or(bytes))
    }
}
