//! Files of the operating system. The free functions bypass encryption.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::{DirLock, DiskSpace, Vfs, VfsFile, encrypted, io_error};
use crate::{Error, Result, os};

/// The operating system's file system. It encrypts the files of a mounted [`EncryptedDir`](super::EncryptedDir).
#[derive(Clone, Copy, Debug, Default)]
pub struct RealVfs;

impl RealVfs {
    /// The one there is.
    pub fn new() -> RealVfs {
        RealVfs
    }

    /// Gives a file a second name. Only the row engine on disk needs this: its files are none of ours.
    pub(crate) fn link(&self, from: &Path, to: &Path) -> Result<()> {
        encrypted::find(to).map_or_else(|| link(from, to), |(dir, _)| dir.link(from, to))
    }
}

struct RealFile {
    file: File,
    path: PathBuf,
}

impl RealFile {
    fn boxed(file: File, path: &Path) -> Box<dyn VfsFile> {
        Box::new(RealFile { file, path: path.to_path_buf() })
    }
}

pub(super) fn create(path: &Path) -> Result<Box<dyn VfsFile>> {
    create_as(path, path)
}

/// Creates a file at `path` that later messages call `name`.
pub(super) fn create_as(path: &Path, name: &Path) -> Result<Box<dyn VfsFile>> {
    let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path);
    Ok(RealFile::boxed(file.map_err(|e| io_error("create", path, e))?, name))
}

pub(super) fn open(path: &Path) -> Result<Box<dyn VfsFile>> {
    let file = OpenOptions::new().read(true).write(true).open(path);
    Ok(RealFile::boxed(file.map_err(|e| io_error("open", path, e))?, path))
}

pub(super) fn remove(path: &Path) -> Result<()> {
    fs::remove_file(path).map_err(|e| io_error("remove", path, e))
}

pub(super) fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).map_err(|e| io_error("rename", from, e))
}

pub(super) fn link(from: &Path, to: &Path) -> Result<()> {
    fs::hard_link(from, to).map_err(|e| io_error("link", to, e))
}

impl Vfs for RealVfs {
    fn create(&self, path: &Path) -> Result<Box<dyn VfsFile>> {
        encrypted::find(path).map_or_else(|| create(path), |(dir, mode)| dir.create(path, mode))
    }

    fn open(&self, path: &Path) -> Result<Box<dyn VfsFile>> {
        encrypted::find(path).map_or_else(|| open(path), |(dir, mode)| dir.open(path, mode))
    }

    fn exists(&self, path: &Path) -> Result<bool> {
        path.try_exists().map_err(|e| io_error("look up", path, e))
    }

    fn remove(&self, path: &Path) -> Result<()> {
        encrypted::find(path).map_or_else(|| remove(path), |(dir, _)| dir.remove(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        encrypted::find(to).map_or_else(|| rename(from, to), |(dir, _)| dir.rename(from, to))
    }

    fn create_dir_all(&self, path: &Path) -> Result<()> {
        fs::create_dir_all(path).map_err(|e| io_error("create directory", path, e))
    }

    fn list(&self, dir: &Path) -> Result<Vec<String>> {
        let failed = |e| io_error("list directory", dir, e);
        let mut names = vec![];
        for entry in fs::read_dir(dir).map_err(failed)? {
            // A name that is not UTF-8 is none of ours.
            names.extend(entry.map_err(failed)?.file_name().into_string().ok());
        }
        names.retain(|name: &String| name != encrypted::COPY);
        names.sort();
        Ok(names)
    }

    fn sync_dir(&self, dir: &Path) -> Result<()> {
        // The parent of a relative name is the empty path; it means the current directory.
        let name = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
        File::open(name).and_then(|d| d.sync_all()).map_err(|e| io_error("sync directory", dir, e))
    }

    fn room(&self, dir: &Path) -> Result<DiskSpace> {
        DiskSpace::at(dir)
    }

    fn lock(&self, path: &Path) -> Result<DirLock> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path);
        let file = file.map_err(|e| io_error("open", path, e))?;
        match file.try_lock() {
            Ok(()) => Ok(DirLock { _holder: Box::new(file) }),
            Err(TryLockError::WouldBlock) => {
                Err(Error::InUse { path: path.parent().unwrap_or(path).to_path_buf() })
            }
            Err(TryLockError::Error(e)) => Err(io_error("lock", path, e)),
        }
    }
}

impl VfsFile for RealFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize> {
        let mut done = 0;
        while done < buf.len() {
            match self.file.read_at(&mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                Err(e) => return Err(io_error("read", &self.path, e)),
            }
        }
        Ok(done)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> Result<()> {
        self.file.write_all_at(data, offset).map_err(|e| io_error("write", &self.path, e))
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.file.set_len(len).map_err(|e| io_error("resize", &self.path, e))
    }

    fn allocate(&self, len: u64) -> Result<()> {
        if len <= self.len()? {
            return Ok(());
        }
        os::allocate(&self.file, len).map_err(|e| io_error("allocate", &self.path, e))
    }

    fn discard(&self, offset: u64, len: u64) -> Result<()> {
        os::punch_hole(&self.file, offset, len).map_err(|e| io_error("punch a hole in", &self.path, e))
    }

    fn len(&self) -> Result<u64> {
        Ok(self.file.metadata().map_err(|e| io_error("stat", &self.path, e))?.len())
    }

    fn sync_data(&self) -> Result<()> {
        self.file.sync_data().map_err(|e| io_error("fsync", &self.path, e))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_read_back_and_names_follow() {
        let dir = tempfile::tempdir().unwrap();
        let vfs = RealVfs::new();
        let sub = dir.path().join("a/b");
        vfs.create_dir_all(&sub).unwrap();
        let file = vfs.create(&sub.join("x")).unwrap();
        file.write_at(3, b"abc").unwrap();
        file.allocate(4096).unwrap();
        file.allocate(10).unwrap();
        assert_eq!(file.len().unwrap(), 4096);
        file.set_len(5).unwrap();
        file.sync_data().unwrap();
        vfs.rename(&sub.join("x"), &sub.join("y")).unwrap();
        vfs.sync_dir(&sub).unwrap();
        assert_eq!(vfs.list(&sub).unwrap(), ["y"]);
        let mut buf = [9; 8];
        assert_eq!(vfs.open(&sub.join("y")).unwrap().read_at(0, &mut buf).unwrap(), 5);
        assert_eq!(&buf[..5], b"\0\0\0ab");
        assert!(matches!(vfs.open(&sub.join("x")), Err(Error::Io { op: "open", .. })));
        vfs.remove(&sub.join("y")).unwrap();
        assert!(!vfs.exists(&sub.join("y")).unwrap());
    }

    #[test]
    fn a_locked_directory_is_in_use_until_the_guard_drops() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("LOCK");
        let held = RealVfs.lock(&path).unwrap();
        match RealVfs.lock(&path) {
            Err(Error::InUse { path }) => assert_eq!(path, dir.path()),
            other => panic!("{other:?}"),
        }
        drop(held);
        RealVfs.lock(&path).unwrap();
    }

    #[test]
    fn a_full_device_says_so() {
        let full = RealVfs.open(Path::new("/dev/full")).unwrap();
        assert!(matches!(full.write_at(0, b"x"), Err(Error::DiskFull { op: "write", .. })));
    }
}
