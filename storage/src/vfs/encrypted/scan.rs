//! Finds the key of each file by reading its header.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use encryption::{KeyId, Mode};

use super::EncryptedDir;
use super::cipher_file::read_header;
use crate::vfs::{RealVfs, Vfs, io_error, real, unless_gone};
use crate::{Error, Result};

/// The unit of `st_blocks`.
const STAT_BLOCK_BYTES: u64 = 512;

#[derive(Default)]
pub(super) struct Scan {
    pub(super) directories: Vec<PathBuf>,
    pub(super) files: Vec<ScannedFile>,
}

pub(super) struct ScannedFile {
    pub(super) path: PathBuf,
    pub(super) mode: Mode,
    /// `None`: the file is plaintext, or its header is damaged, which opening it reports.
    pub(super) key: Option<KeyId>,
    pub(super) bytes: u64,
    pub(super) has_holes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyState {
    Active,
    Retired,
    Plaintext,
}

impl KeyState {
    pub fn name(self) -> &'static str {
        match self {
            KeyState::Active => "active",
            KeyState::Retired => "retired",
            KeyState::Plaintext => "plaintext",
        }
    }
}

/// The files that have one data key, or none.
#[derive(Clone, Debug)]
pub struct KeyUsage {
    pub state: KeyState,
    pub key: Option<KeyId>,
    /// When the key was made, as Unix time in seconds.
    pub created: Option<u64>,
    pub files: u64,
    pub bytes: u64,
}

impl Scan {
    pub(super) fn sync_directories(&self) -> Result<()> {
        self.directories.iter().try_for_each(|dir| unless_gone(RealVfs.sync_dir(dir)))
    }

    fn usage(&self, state: KeyState, key: Option<KeyId>, created: Option<u64>) -> KeyUsage {
        let sizes = self.files.iter().filter(|file| file.key == key).map(|file| file.bytes);
        KeyUsage { state, key, created, files: sizes.clone().count() as u64, bytes: sizes.sum() }
    }
}

impl EncryptedDir {
    /// Returns a row for each data key, the newest first, and one for plaintext until that is gone. It opens every file.
    pub fn usage(&self) -> Result<Vec<KeyUsage>> {
        let (keyring, scan) = (self.keyring(), self.scan()?);
        let state = |key| if key == keyring.active.id { KeyState::Active } else { KeyState::Retired };
        let of_keys = keyring.keys().map(|key| scan.usage(state(key.id), Some(key.id), Some(key.created)));
        let plaintext = Some(scan.usage(KeyState::Plaintext, None, None));
        Ok(of_keys.chain(plaintext.filter(|it| keyring.may_have_plaintext || it.bytes > 0)).collect())
    }

    pub(super) fn scan(&self) -> Result<Scan> {
        let mut scan = Scan::default();
        self.scan_directory(&self.root, &mut scan)?;
        Ok(scan)
    }

    fn scan_directory(&self, dir: &Path, scan: &mut Scan) -> Result<()> {
        scan.directories.push(dir.to_owned());
        RealVfs.list(dir)?.iter().try_for_each(|name| unless_gone(self.scan_entry(dir.join(name), scan)))
    }

    fn scan_entry(&self, path: PathBuf, scan: &mut Scan) -> Result<()> {
        let Some(mode) = self.mode(&path) else { return Ok(()) };
        let metadata = fs::metadata(&path).map_err(|error| io_error("stat", &path, error))?;
        if metadata.is_dir() {
            return self.scan_directory(&path, scan);
        }
        let key = match read_header(&*real::open(&path)?, &path) {
            Err(Error::Corruption { .. }) => None,
            header => header?.map(|header| header.key),
        };
        let (bytes, has_holes) = (metadata.len(), metadata.blocks() * STAT_BLOCK_BYTES < metadata.len());
        scan.files.push(ScannedFile { path, mode, key, bytes, has_holes });
        Ok(())
    }
}
