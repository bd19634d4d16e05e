//! A file that has no name and no disk.

use parking_lot::RwLock;

use super::VfsFile;
use crate::Result;

/// See the module documentation. Nothing makes it durable: its owner takes the bytes elsewhere.
#[derive(Default)]
pub struct MemoryFile(RwLock<Vec<u8>>);

impl From<Vec<u8>> for MemoryFile {
    fn from(bytes: Vec<u8>) -> MemoryFile {
        MemoryFile(RwLock::new(bytes))
    }
}

impl MemoryFile {
    /// Its bytes; it is empty afterwards.
    pub fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.0.write())
    }
}

impl VfsFile for MemoryFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize> {
        let bytes = self.0.read();
        let rest = bytes.get(offset as usize..).unwrap_or_default();
        let len = rest.len().min(buf.len());
        buf[..len].copy_from_slice(&rest[..len]);
        Ok(len)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> Result<()> {
        let (mut bytes, at) = (self.0.write(), offset as usize);
        if bytes.len() < at {
            bytes.resize(at, 0);
        }
        let (over, beyond) = data.split_at(data.len().min(bytes.len() - at));
        bytes[at..at + over.len()].copy_from_slice(over);
        bytes.extend_from_slice(beyond);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.0.write().resize(len as usize, 0);
        Ok(())
    }

    fn allocate(&self, len: u64) -> Result<()> {
        self.set_len(len.max(self.len()?))
    }

    fn len(&self) -> Result<u64> {
        Ok(self.0.read().len() as u64)
    }

    fn sync_data(&self) -> Result<()> {
        Ok(())
    }
}
