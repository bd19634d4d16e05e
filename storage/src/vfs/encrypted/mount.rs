//! The encrypted directories of this process. None is ever unmounted: a thread that outlives its node must not write plaintext.

use std::path::Path;
use std::sync::Arc;

use encryption::{DataKey, Mode};
use parking_lot::RwLock;

use super::{EncryptedDir, cipher_file};
use crate::Result;
use crate::vfs::{VfsFile, real};

static MOUNTS: RwLock<Vec<Arc<EncryptedDir>>> = RwLock::new(Vec::new());

impl EncryptedDir {
    /// From now on `RealVfs` encrypts the files of the layout. Their paths must begin with the directory's, spelled the same.
    pub fn mount(self) -> Arc<EncryptedDir> {
        let (dir, mut mounts) = (Arc::new(self), MOUNTS.write());
        mounts.retain(|other| other.root != dir.root);
        mounts.push(dir.clone());
        dir
    }
}

pub(in crate::vfs) fn find(path: &Path) -> Option<(Arc<EncryptedDir>, Mode)> {
    MOUNTS.read().iter().find_map(|dir| dir.mode(path).map(|mode| (dir.clone(), mode)))
}

/// Whether a file at this path, or in a directory at this path, gets encrypted.
pub fn is_encrypted(path: &Path) -> bool {
    find(path).is_some()
}

/// Whether the process has encrypted data, which must then not reach any temporary file as plaintext.
pub fn encrypts_temporary_files() -> bool {
    !MOUNTS.read().is_empty()
}

/// Creates a temporary file that is only appended to, and removes its name. It is always encrypted, under a key that is only in
/// memory, because a process without a data directory may write the rows of an encrypted backup to it.
pub fn unnamed_file(path: &Path) -> Result<Box<dyn VfsFile>> {
    let file = cipher_file::create(path, Mode::Append, &DataKey::generate(0))?;
    real::remove(path).map(|()| file)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn an_unnamed_file_holds_no_plaintext_in_a_process_without_keys() {
        let (dir, row) = (tempfile::tempdir().unwrap(), b"a row of an encrypted backup");
        let file = unnamed_file(&dir.path().join("run")).unwrap();
        file.write_at(0, row).unwrap();
        let mut open = std::fs::read_dir("/proc/self/fd").unwrap().map(|entry| entry.unwrap().path());
        let link = open.find(|link| link.read_link().is_ok_and(|to| to.starts_with(dir.path()))).unwrap();
        assert!(!std::fs::read(link).unwrap().windows(row.len()).any(|bytes| bytes == row));
        let mut read = vec![0; row.len()];
        file.read_at(0, &mut read).unwrap();
        assert_eq!(read, row);
    }
}
