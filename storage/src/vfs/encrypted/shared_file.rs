//! An open file of an encrypted directory, which can move to a copy under another key while it is read and written.
//!
//! The copy is made in steps, between which writers go on. A change of a file that is overwritten goes to the copy too; what is
//! appended to any other file is reached by a later step. If a change fails on either file, the copy is abandoned.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use encryption::Mode;
use parking_lot::{Mutex, RwLock};

use super::cipher_file::not_an_append;
use crate::vfs::{RealVfs, Vfs, VfsFile, io_error};
use crate::{Error, Result};

/// Writers wait while this many bytes are copied.
pub(super) const STEP_BYTES: usize = 256 << 10;

pub(super) struct SharedFile {
    /// The name at the time of opening, for messages.
    path: PathBuf,
    mode: Mode,
    current: RwLock<Arc<dyn VfsFile>>,
    /// Held over each change of the file.
    copy: Mutex<Option<PartialCopy>>,
    /// Nobody knows whether a crash would leave the file or its copy.
    is_broken: AtomicBool,
}

/// What a copy does with runs of zeros.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Zeros {
    /// Preallocated space stays reserved.
    Write,
    /// Holes stay holes.
    Skip,
}

struct PartialCopy {
    file: Arc<dyn VfsFile>,
    /// The two files are equal up to here.
    end: u64,
    zeros: Zeros,
}

impl PartialCopy {
    /// Returns whether there may be more to copy.
    fn step(&mut self, original: &dyn VfsFile) -> Result<bool> {
        let mut bytes = vec![0; STEP_BYTES];
        let read = original.read_at(self.end, &mut bytes)?;
        if self.zeros == Zeros::Write || bytes.iter().any(|byte| *byte != 0) {
            self.file.write_at(self.end, &bytes[..read])?;
        }
        self.end += read as u64;
        Ok(read == STEP_BYTES)
    }
}

impl SharedFile {
    pub(super) fn new(path: &Path, mode: Mode, file: Box<dyn VfsFile>) -> Arc<SharedFile> {
        let (current, copy) = (RwLock::new(Arc::from(file)), Mutex::new(None));
        Arc::new(SharedFile { path: path.to_owned(), mode, current, copy, is_broken: AtomicBool::new(false) })
    }

    fn current(&self) -> Arc<dyn VfsFile> {
        self.current.read().clone()
    }

    pub(super) fn begin_copy(&self, file: Arc<dyn VfsFile>, zeros: Zeros) -> Result<()> {
        let mut copy = self.copy.lock();
        if self.mode == Mode::Overwrite {
            file.set_len(self.current().len()?)?;
        }
        *copy = Some(PartialCopy { file, end: 0, zeros });
        Ok(())
    }

    /// Returns whether there may be more to copy.
    pub(super) fn copy_step(&self) -> Result<bool> {
        self.copy.lock().as_mut().ok_or_else(|| self.abandoned())?.step(&*self.current())
    }

    pub(super) fn abandon_copy(&self) {
        *self.copy.lock() = None;
    }

    /// Completes the copy, lets `rename` put it in the file's place in `dir`, and goes on with it.
    ///
    /// Until the new name is durable, writers wait and syncs go to the original. So whichever file a crash leaves has all that
    /// was synced.
    pub(super) fn switch_to_copy(&self, dir: &Path, rename: impl FnOnce() -> Result<()>) -> Result<()> {
        // It outlives the lock, because closing a large removed file takes long.
        let original = self.current();
        let mut no_changes = self.copy.lock();
        let mut copy = no_changes.take().ok_or_else(|| self.abandoned())?;
        while copy.step(&*original)? {}
        copy.file.sync_data()?;
        rename()?;
        let synced = RealVfs.sync_dir(dir).inspect_err(|_| self.is_broken.store(true, SeqCst));
        *self.current.write() = copy.file;
        synced
    }

    fn abandoned(&self) -> Error {
        io_error("rewrite", &self.path, io::Error::other("a write failed meanwhile"))
    }
}

pub(super) struct Handle {
    pub(super) file: Arc<SharedFile>,
    pub(super) is_writable: bool,
}

impl Handle {
    fn change(&self, change: impl Fn(&dyn VfsFile) -> Result<()>) -> Result<()> {
        if !self.is_writable {
            return Err(not_an_append(&self.file.path));
        }
        let mut copy = self.file.copy.lock();
        let changed = change(&*self.file.current());
        let is_mirrored = self.file.mode == Mode::Overwrite;
        copy.take_if(|copy| changed.is_err() || is_mirrored && change(&*copy.file).is_err());
        changed
    }
}

impl VfsFile for Handle {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize> {
        self.file.current().read_at(offset, buf)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> Result<()> {
        self.change(|file| file.write_at(offset, data))
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.change(|file| file.set_len(len))
    }

    fn allocate(&self, len: u64) -> Result<()> {
        self.change(|file| file.allocate(len))
    }

    fn discard(&self, offset: u64, len: u64) -> Result<()> {
        self.change(|file| file.discard(offset, len))
    }

    fn len(&self) -> Result<u64> {
        self.file.current().len()
    }

    fn sync_data(&self) -> Result<()> {
        self.file.current().sync_data()?;
        match self.file.is_broken.load(SeqCst) {
            true => {
                Err(io_error("fsync", &self.file.path, io::Error::other("a sync of its directory failed")))
            }
            false => Ok(()),
        }
    }
}
