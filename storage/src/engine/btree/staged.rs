//! Staged files: sorted export files (`crate::kvf`) beside the pages, `sorted-<n>` with n in 16 hexadecimal digits. A batch
//! that names one puts its entries into the tree. The log may name it again until a checkpoint holds that change.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use crate::engine::{Fill, Op, Sorted, WriteBatch};
use crate::kvf::{KvfReader, KvfWriter};
use crate::vfs::Vfs;
use crate::{Error, Result};

const PREFIX: &str = "sorted-";

pub(super) struct StagedFiles {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    next: AtomicU64,
    /// With the number of the last change that loaded them.
    loaded: Mutex<FxHashMap<String, u64>>,
}

pub(super) fn number(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()
}

impl StagedFiles {
    pub(super) fn open(vfs: Arc<dyn Vfs>, dir: &Path) -> Result<StagedFiles> {
        let last = vfs.list(dir)?.iter().filter_map(|name| number(name)).max();
        let next = AtomicU64::new(last.map_or(0, |last| last.saturating_add(1)));
        Ok(StagedFiles { vfs, dir: dir.to_owned(), next, loaded: Mutex::default() })
    }

    pub(super) fn write(&self, fill: Fill<'_>) -> Result<Option<String>> {
        let name = format!("{PREFIX}{:016x}", self.next.fetch_add(1, Ordering::Relaxed));
        let written = self.write_to(&self.path(&name)?, fill);
        if !matches!(written, Ok(true)) {
            self.remove(&name)?;
        }
        Ok(written?.then_some(name))
    }

    /// Whether the file has any entries.
    fn write_to(&self, path: &Path, fill: Fill<'_>) -> Result<bool> {
        let mut file = Entries(KvfWriter::create(&*self.vfs, path)?);
        fill(&mut file)?;
        let entries = file.0.finish()?.entries;
        self.vfs.sync_dir(&self.dir)?;
        Ok(entries > 0)
    }

    pub(super) fn read(&self, name: &str) -> Result<KvfReader> {
        KvfReader::open(&*self.vfs, &self.path(name)?)
    }

    /// Change `number` has applied the batch.
    pub(super) fn applied(&self, batch: &WriteBatch, number: u64) {
        if batch.is_load() {
            self.loaded.lock().extend(batch.iter().filter_map(|op| match op {
                Op::Load { file, .. } => Some((file.to_owned(), number)),
                _ => None,
            }));
        }
    }

    /// Change `number` is durable.
    pub(super) fn after_checkpoint(&self, number: u64) -> Result<()> {
        let mut names: Vec<_> = self.loaded.lock().extract_if(|_, loaded| *loaded <= number).collect();
        names.sort();
        names.iter().try_for_each(|(name, _)| self.remove(name))?;
        if names.is_empty() { Ok(()) } else { self.vfs.sync_dir(&self.dir) }
    }

    pub(super) fn unstage(&self, only: Option<&str>) -> Result<()> {
        let names = match only {
            Some(name) => vec![name.to_owned()],
            None => self.vfs.list(&self.dir)?.into_iter().filter(|name| number(name).is_some()).collect(),
        };
        let loaded = self.loaded.lock();
        names.iter().filter(|name| !loaded.contains_key(*name)).try_for_each(|name| self.remove(name))
    }

    fn remove(&self, name: &str) -> Result<()> {
        let path = self.path(name)?;
        match self.vfs.remove(&path) {
            Err(Error::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn path(&self, name: &str) -> Result<PathBuf> {
        number(name).map(|_| self.dir.join(name)).ok_or(Error::Malformed { what: "name of a staged file" })
    }
}

struct Entries(KvfWriter);

impl Sorted for Entries {
    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.0.add(key, value)
    }
}
