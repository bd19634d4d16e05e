//! One file of the log.

use std::path::{Path, PathBuf};

use super::format::{HEADER, Header};
use crate::vfs::{Vfs, VfsFile};
use crate::{Error, Result};

pub(super) struct Segment {
    pub(super) number: u64,
    pub(super) path: PathBuf,
    pub(super) file: Box<dyn VfsFile>,
    /// End of the last record written.
    pub(super) end: u64,
    /// Bytes reserved on the disk.
    pub(super) allocated: u64,
    /// End of the part that has been written, with records or with zeros.
    pub(super) written: u64,
}

/// Zeros written at a time behind the last record.
const AHEAD: u64 = 1 << 20;

impl Segment {
    /// Creates the file and reserves its space. Nothing in it counts yet: when this fails the
    /// segment before stays the newest.
    pub(super) fn reserve(vfs: &dyn Vfs, dir: &Path, number: u64, bytes: u64) -> Result<Segment> {
        let path = path(dir, number);
        let file = vfs.create(&path)?;
        if let Err(error) = file.allocate(bytes) {
            // An empty newest segment is ignored by the next open, so a failure here is harmless.
            if let Err(error) = vfs.remove(&path) {
                tracing::warn!(%error, "could not remove an unused raft log segment");
            }
            return Err(error);
        }
        Ok(Segment { number, path, file, end: HEADER as u64, allocated: bytes, written: 0 })
    }

    /// Writes header and first record and makes them durable, the name too: from now on this is
    /// the newest segment.
    pub(super) fn begin(&mut self, vfs: &dyn Vfs, dir: &Path, header: &Header, dump: &[u8]) -> Result<()> {
        let mut bytes = header.encode().to_vec();
        bytes.extend_from_slice(dump);
        self.file.write_at(0, &bytes)?;
        self.file.sync_data()?;
        vfs.sync_dir(dir)?;
        self.end = bytes.len() as u64;
        Ok(())
    }

    /// Writes records behind the last one and makes them durable.
    pub(super) fn push(&mut self, records: &[u8]) -> Result<()> {
        self.file.write_at(self.end, records)?;
        let end = self.end + records.len() as u64;
        if end > self.written {
            self.write_ahead(end)?;
        }
        self.file.sync_data()?;
        self.end = end;
        Ok(())
    }

    /// Fills some reserved space with zeros. Where blocks were written before, a sync has no metadata of the
    /// file system to make durable beside the data: one write and flush of the device instead of two.
    fn write_ahead(&mut self, end: u64) -> Result<()> {
        let to = (end + AHEAD).min(self.allocated).max(end);
        self.file.write_at(end, &vec![0; (to - end) as usize])?;
        self.written = to;
        Ok(())
    }

    /// Bytes of data at `offset`; short data is corruption, since only written places are requested.
    pub(super) fn read(&self, offset: u64, buf: &mut [u8]) -> Result<()> {
        if self.file.read_at(offset, buf)? < buf.len() {
            return Err(self.corrupt(offset, "the file ends too early"));
        }
        Ok(())
    }

    pub(super) fn corrupt(&self, offset: u64, what: &str) -> Error {
        corrupt(&self.path, offset, what)
    }
}

pub(super) fn corrupt(path: &Path, offset: u64, what: &str) -> Error {
    Error::Corruption { path: path.to_path_buf(), what: format!("raft log, offset {offset}: {what}") }
}

pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:016x}.log"))
}

/// The number in a segment's file name.
pub(super) fn number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".log")?;
    if digits.len() != 16 || digits.bytes().any(|b| b.is_ascii_uppercase()) {
        return None;
    }
    u64::from_str_radix(digits, 16).ok()
}
