//! Files in a directory of this machine. `object_store` has such a store too, but it syncs nothing.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::UNIX_EPOCH;

use storage::Ts;
use storage::vfs::{RealVfs, Vfs};

use super::Listed;
use crate::Result;

/// Durable on return. `keep`: a file that is there stays as it is.
pub(super) fn put(path: &Path, bytes: &[u8], keep: bool) -> Result<()> {
    let dir = path.parent().unwrap_or(path);
    make(dir)?;
    let temporary = path.with_added_extension(format!("{:08x}.tmp", rand::random::<u32>()));
    let written = write(&temporary, bytes).and_then(|()| match keep && RealVfs.exists(path)? {
        true => RealVfs.remove(&temporary),
        false => RealVfs.rename(&temporary, path),
    });
    if written.is_err() {
        // On a full disk it blocks the next attempt. If it stays, `prune` removes it.
        let _ = RealVfs.remove(&temporary);
    }
    Ok(written.and_then(|()| RealVfs.sync_dir(dir))?)
}

fn write(path: &Path, bytes: &[u8]) -> storage::Result<()> {
    let file = RealVfs.create(path)?;
    file.write_at(0, bytes)?;
    file.sync_data()
}

fn make(dir: &Path) -> storage::Result<()> {
    let Some(parent) = dir.parent().filter(|_| !dir.is_dir()) else { return Ok(()) };
    make(parent)?;
    RealVfs.create_dir_all(dir)?;
    RealVfs.sync_dir(parent)
}

pub(super) fn get(path: &Path) -> Result<Option<Vec<u8>>> {
    unless_gone(std::fs::read(path), "read", path)
}

/// All files below `root/name`.
pub(super) fn list(root: &Path, name: &str, found: &mut Vec<Listed>) -> Result<()> {
    let dir = root.join(name);
    for entry in unless_gone(std::fs::read_dir(&dir), "list", &dir)?.into_iter().flatten() {
        let described = entry.and_then(|entry| Ok((entry.file_name(), entry.metadata()?)));
        let Some((own, metadata)) = unless_gone(described, "list", &dir)? else { continue };
        let name = format!("{name}/{}", own.to_string_lossy());
        if metadata.is_dir() {
            list(root, &name, found)?;
        } else {
            let since = metadata.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
            let written = Ts::from_millis(since.unwrap_or_default().as_millis() as u64);
            found.push(Listed { name, bytes: metadata.len(), written });
        }
    }
    Ok(())
}

/// With its directory, if that is empty then.
pub(super) fn remove(path: &Path) -> Result<()> {
    unless_gone(std::fs::remove_file(path), "remove", path)?;
    let _ = path.parent().map(std::fs::remove_dir);
    Ok(())
}

fn unless_gone<T>(result: io::Result<T>, op: &'static str, path: &Path) -> Result<Option<T>> {
    match result {
        Ok(result) => Ok(Some(result)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(storage::Error::Io { op, path: path.to_owned(), source }.into()),
    }
}
