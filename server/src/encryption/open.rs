//! Mounts an encrypted data directory. A wrong or missing key fails before any file is changed.

use super::{KeyOptions, KeySource, layout};
use crate::store::{ENCRYPTION, Store};
use cluster::{Env, SystemEnv};
use encryption::MasterKeys;
use std::path::Path;
use std::sync::Arc;
use storage::vfs::{EncryptedDir, KEYS, RealVfs, Vfs};

/// A mounted directory, and the master keys that were given for it.
pub(crate) struct Unlocked {
    pub(crate) dir: Arc<EncryptedDir>,
    pub(super) masters: MasterKeys,
}

/// Unix time in seconds.
pub(super) fn now() -> u64 {
    SystemEnv::default().wall_millis() / 1000
}

fn needs_key(dir: &Path) -> String {
    format!("{} is encrypted: give --encryption-key-file or --encryption-key-command", dir.display())
}

fn has_keyring(dir: &Path) -> Result<bool, String> {
    // Read first, since a starting node writes it second.
    let is_encrypted = Store::is_encrypted(dir)?;
    match RealVfs.exists(&dir.join(KEYS)).map_err(|error| error.to_string())? {
        false if is_encrypted => Err(format!(
            "{} is encrypted, but its file KEYS is missing: replace this node or restore a backup",
            dir.display()
        )),
        has_keys => Ok(has_keys),
    }
}

/// With a source of keys, the directory is encrypted from now on. The caller holds its lock.
pub(crate) fn open_for_node(
    dir: &Path,
    store: &Store,
    source: Option<&KeySource>,
) -> Result<Option<Unlocked>, String> {
    let has_keys = has_keyring(dir)?;
    let Some(source) = source else { return if has_keys { Err(needs_key(dir)) } else { Ok(None) } };
    let unlocked = encrypt(dir, source.read()?).map_err(|error| error.to_string())?;
    store.name(ENCRYPTION).map_err(|error| error.to_string())?;
    if let KeySource::File(file) = source
        && file.canonicalize().is_ok_and(|file| dir.canonicalize().is_ok_and(|dir| file.starts_with(dir)))
    {
        tracing::warn!("the key file lies in the data directory, so whoever has the disk can read the data");
    }
    Ok(Some(unlocked))
}

/// Mounts a directory whose lock the caller holds, and makes its first data key if it has none.
pub(crate) fn encrypt(dir: &Path, masters: MasterKeys) -> storage::Result<Unlocked> {
    Ok(Unlocked { dir: EncryptedDir::load_or_create(dir, layout::mode, &masters, now())?.mount(), masters })
}

/// Mounts a directory if it is encrypted. It changes nothing, so the node may be running.
pub(crate) fn unlock(dir: &Path, keys: &KeyOptions) -> Result<Option<Unlocked>, String> {
    if !has_keyring(dir)? {
        return Ok(None);
    }
    let masters = keys.read()?.ok_or_else(|| needs_key(dir))?;
    let dir = EncryptedDir::load(dir, layout::mode, &masters).map_err(|error| error.to_string())?;
    Ok(Some(Unlocked { dir: dir.mount(), masters }))
}
