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

/// Creates a temporary file that is only appended to, and removes its name. Its key, if it needs one, is only in memory.
pub fn unnamed_file(path: &Path) -> Result<Box<dyn VfsFile>> {
    let file = match encrypts_temporary_files() {
        true => cipher_file::create(path, Mode::Append, &DataKey::generate(0))?,
        false => real::create(path)?,
    };
    real::remove(path).map(|()| file)
}
