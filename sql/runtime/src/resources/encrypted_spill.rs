//! Encrypts the spill files of a node whose data is encrypted, or that is in a cluster. Each has a key of its own, which is only in memory.

use super::page_file;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::disk_manager::{DiskManager, DiskManagerBuilder};
use datafusion::execution::spill_file::{SpillFile, SpillWriter, TempFileFactory};
use encryption::Ctr;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use storage::vfs::encrypts_temporary_files;

static IS_DEMANDED: AtomicBool = AtomicBool::new(false);

/// Has this process encrypt its spills even without a master key. It must precede the first `Engine`.
pub fn encrypt_spills() {
    IS_DEMANDED.store(true, Relaxed);
}

pub(super) fn encrypts_spills() -> bool {
    IS_DEMANDED.load(Relaxed) || encrypts_temporary_files()
}

/// Returns a manager that encrypts the files of `plain`, if the node needs that.
pub(super) fn encrypting(plain: DiskManagerBuilder) -> DfResult<DiskManagerBuilder> {
    if !encrypts_spills() {
        return Ok(plain);
    }
    Ok(DiskManager::builder().with_temp_file_factory(Arc::new(Factory(Arc::new(plain.build()?)))))
}

struct Factory(Arc<DiskManager>);

impl TempFileFactory for Factory {
    fn create_temp_file(&self, description: &str) -> DfResult<Arc<dyn SpillFile>> {
        let file = self.0.create_tmp_file(description)?;
        if description == page_file::DESCRIPTION {
            return Ok(file);
        }
        let keystream = Arc::new(Keystream { cipher: Ctr::ephemeral(), end: Mutex::new(Some(0)) });
        Ok(Arc::new(EncryptedFile { file, keystream }))
    }
}

struct Keystream {
    cipher: Ctr,
    /// The length of the file, which is unknown after a failed write.
    end: Mutex<Option<u64>>,
}

struct EncryptedFile {
    file: Arc<dyn SpillFile>,
    keystream: Arc<Keystream>,
}

impl SpillFile for EncryptedFile {
    fn path(&self) -> Option<&Path> {
        self.file.path()
    }

    fn size(&self) -> Option<u64> {
        self.file.size()
    }

    fn read_stream(&self) -> DfResult<BoxStream<'static, DfResult<Bytes>>> {
        let (keystream, mut offset) = (self.keystream.clone(), 0);
        let decrypt = move |bytes: Bytes| {
            let plain = keystream.cipher.applied(offset, &bytes);
            offset += bytes.len() as u64;
            Bytes::from(plain)
        };
        Ok(self.file.read_stream()?.map_ok(decrypt).boxed())
    }

    fn open_writer(&self) -> DfResult<Box<dyn SpillWriter>> {
        Ok(Box::new(EncryptingWriter { writer: self.file.open_writer()?, keystream: self.keystream.clone() }))
    }
}

struct EncryptingWriter {
    writer: Box<dyn SpillWriter>,
    keystream: Arc<Keystream>,
}

impl Write for EncryptingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        /// A query spills because it lacks memory, so the encrypted copy must be small.
        const MAX_BYTES: usize = 128 << 10;
        let (bytes, mut end) = (&bytes[..bytes.len().min(MAX_BYTES)], self.keystream.end.lock());
        let offset = end.take().ok_or_else(|| io::Error::other("an earlier write has failed"))?;
        self.writer.write_all(&self.keystream.cipher.applied(offset, bytes))?;
        *end = Some(offset + bytes.len() as u64);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

impl SpillWriter for EncryptingWriter {
    fn finish(&mut self) -> DfResult<()> {
        self.writer.finish()
    }
}
