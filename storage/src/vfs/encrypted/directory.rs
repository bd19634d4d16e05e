//! An encrypted directory: its keyring, and the names of its open files.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use encryption::{Keyring, MasterKey, MasterKeys, Mode};
use parking_lot::{Mutex, RwLock};

use super::cipher_file::{self, unreadable};
use super::shared_file::{Handle, SharedFile};
use crate::Result;
use crate::vfs::{RealVfs, Vfs, VfsFile, read_file, real, replace_file, unless_gone};

/// The name of the keyring's file.
pub const KEYS: &str = "KEYS";

/// Says for a path relative to the directory how its file is written, or `None` if it stays plaintext. For a subdirectory it
/// returns any mode if that may have encrypted files.
pub type Layout = fn(&Path) -> Option<Mode>;

/// See the [module](super). Only the process that holds the directory's lock may change it.
pub struct EncryptedDir {
    pub(super) root: PathBuf,
    layout: Layout,
    /// Each of its keys is durable.
    keyring: RwLock<Arc<Keyring>>,
    /// Held over a change of the keyring, and over the rewriting of files.
    pub(super) maintenance: Mutex<()>,
    /// Held while a name is used or changed, and never over a sync.
    pub(super) names: Mutex<Names>,
}

#[derive(Default)]
pub(super) struct Names {
    open: HashMap<PathBuf, Weak<SharedFile>>,
    /// Counts renames and links, during which a scan can miss a file.
    pub(super) moves: u64,
}

impl Names {
    pub(super) fn get(&self, path: &Path) -> Option<Arc<SharedFile>> {
        self.open.get(path)?.upgrade()
    }

    fn insert(&mut self, path: &Path, mode: Mode, file: Box<dyn VfsFile>) -> Arc<SharedFile> {
        let file = SharedFile::new(path, mode, file);
        self.open.insert(path.to_owned(), Arc::downgrade(&file));
        file
    }
}

impl EncryptedDir {
    /// Reads the keyring of a directory, and changes nothing.
    pub fn load(root: &Path, layout: Layout, masters: &MasterKeys) -> Result<EncryptedDir> {
        let path = root.join(KEYS);
        let keyring = Keyring::open(&read_file(&RealVfs, &path)?, masters);
        Ok(EncryptedDir::new(root, layout, keyring.map_err(|error| unreadable(&path, error))?))
    }

    /// Gives a directory its first keyring, unless it has one. Fails without a change if the key of any file is missing. `now` is
    /// the Unix time in seconds.
    pub fn load_or_create(
        root: &Path,
        layout: Layout,
        masters: &MasterKeys,
        now: u64,
    ) -> Result<EncryptedDir> {
        let is_new = !RealVfs.exists(&root.join(KEYS))?;
        let dir = match is_new {
            true => EncryptedDir::new(root, layout, Keyring::new(masters.newest(), now)),
            false => EncryptedDir::load(root, layout, masters)?,
        };
        let (keyring, scan) = (dir.keyring(), dir.scan()?);
        for file in &scan.files {
            file.key
                .map(|key| keyring.find(key))
                .transpose()
                .map_err(|error| unreadable(&file.path, error))?;
        }
        // A killed process may have renamed the keyring or a copy, and not synced the name.
        scan.sync_directories()?;
        if is_new {
            dir.store(Keyring::clone(&keyring))?;
        }
        Ok(dir)
    }

    fn new(root: &Path, layout: Layout, keyring: Keyring) -> EncryptedDir {
        let (keyring, maintenance, names) =
            (RwLock::new(Arc::new(keyring)), Mutex::new(()), Mutex::default());
        EncryptedDir { root: root.to_owned(), layout, keyring, maintenance, names }
    }

    pub fn keyring(&self) -> Arc<Keyring> {
        self.keyring.read().clone()
    }

    /// Stores the keyring under `master`, with a new active key.
    pub fn rotate(&self, master: &MasterKey, now: u64) -> Result<()> {
        let _alone = self.maintenance.lock();
        self.store(self.keyring().rotated(master, now))
    }

    pub(super) fn store(&self, keyring: Keyring) -> Result<()> {
        replace_file(&RealVfs, &self.root.join(KEYS), &keyring.seal())?;
        // Each file that gets the key before has its header by now, so a later scan sees it.
        let _no_creation = self.names.lock();
        *self.keyring.write() = Arc::new(keyring);
        Ok(())
    }

    pub(super) fn mode(&self, path: &Path) -> Option<Mode> {
        (self.layout)(path.strip_prefix(&self.root).ok()?)
    }

    pub(in crate::vfs) fn create(&self, path: &Path, mode: Mode) -> Result<Box<dyn VfsFile>> {
        // Unlike a truncation, this is durable with the directory's next sync, which precedes the end of the old file's key.
        unless_gone(self.remove(path))?;
        let mut names = self.names.lock();
        let file = names.insert(path, mode, cipher_file::create(path, mode, &self.keyring().active)?);
        drop(names);
        let handle = Handle { file, is_writable: true };
        if mode == Mode::Overwrite {
            handle.sync_data().or_else(|error| self.remove(path).and(Err(error)))?;
        }
        Ok(Box::new(handle))
    }

    pub(in crate::vfs) fn open(&self, path: &Path, mode: Mode) -> Result<Box<dyn VfsFile>> {
        Ok(Box::new(Handle { file: self.share(path, mode)?, is_writable: mode == Mode::Overwrite }))
    }

    pub(super) fn share(&self, path: &Path, mode: Mode) -> Result<Arc<SharedFile>> {
        // This brings the header into the page cache, so that nobody waits for the disk under the lock.
        real::open(path)?.read_at(0, &mut [0])?;
        let mut names = self.names.lock();
        match names.get(path) {
            Some(file) => Ok(file),
            None => Ok(names.insert(path, mode, cipher_file::open(path, mode, &self.keyring())?)),
        }
    }

    pub(in crate::vfs) fn remove(&self, path: &Path) -> Result<()> {
        // The blocks are freed when this closes, after the lock.
        let _open = real::open(path);
        let mut names = self.names.lock();
        real::remove(path)?;
        names.open.remove(path);
        Ok(())
    }

    pub(in crate::vfs) fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        let mut names = self.names.lock();
        real::rename(from, to)?;
        let file = names.open.remove(from).unwrap_or_default();
        names.open.insert(to.to_owned(), file);
        names.moves += 1;
        Ok(())
    }

    /// The file must not change any more, because each of its names is rewritten separately.
    pub(in crate::vfs) fn link(&self, from: &Path, to: &Path) -> Result<()> {
        let mut names = self.names.lock();
        names.moves += 1;
        real::link(from, to)
    }
}
