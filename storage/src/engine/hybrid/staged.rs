//! Staged files whose entries belong to both stores. The LSM stages its own; those of the B+tree wait in a sorted export file
//! (`kvf`), `load-<n>` in the tree's directory with n in 16 hexadecimal digits, and reach it through the journal.
//!
//! A batch names the two as `<the LSM's>+<the tree's>`; the first may be empty, the second is left out with its sign. The
//! file stays until the apply state behind it is durable: the log may name it again.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::super::lsm::LsmEngine;
use super::super::{Engine as _, Fill, Sorted, Space, WriteBatch};
use super::route::is_in_btree;
use crate::Result;
use crate::kvf::{KvfReader, KvfWriter};
use crate::vfs::{RealVfs, Vfs};

const LOAD: &str = "load-";
const AND: char = '+';
/// Bytes of one entry of the journal while a file is loaded.
const CHUNK_BYTES: usize = 1 << 20;

/// The LSM's file and the tree's, of a name that `StagedFiles::write` has given.
pub(super) fn parts(name: &str) -> (Option<&str>, Option<&str>) {
    match name.split_once(AND) {
        Some((of_lsm, of_btree)) => (Some(of_lsm).filter(|name| !name.is_empty()), Some(of_btree)),
        None => (Some(name), None),
    }
}

/// See the module documentation.
pub(super) struct StagedFiles {
    dir: PathBuf,
    next: AtomicU64,
    /// In the tree, but the apply state behind them may not be durable.
    loaded: Mutex<BTreeSet<String>>,
}

impl StagedFiles {
    pub(super) fn open(dir: PathBuf) -> Result<StagedFiles> {
        let names = RealVfs.list(&dir)?;
        let numbers = names.iter().filter_map(|name| u64::from_str_radix(name.strip_prefix(LOAD)?, 16).ok());
        let next = AtomicU64::new(numbers.max().map_or(0, |last| last + 1));
        Ok(StagedFiles { dir, next, loaded: Mutex::default() })
    }

    /// As `Engine::stage`, for the data space.
    pub(super) fn write(&self, lsm: &LsmEngine, fill: Fill<'_>) -> Result<Option<String>> {
        let name = format!("{LOAD}{:016x}", self.next.fetch_add(1, Ordering::Relaxed));
        let mut has_entries = false;
        let of_lsm = lsm.stage(Space::Data, &mut |for_lsm| {
            let mut both = Both { for_lsm, for_btree: None, path: self.dir.join(&name) };
            fill(&mut both)?;
            let Some(file) = both.for_btree else { return Ok(()) };
            has_entries = true;
            file.finish()?;
            RealVfs.sync_dir(&self.dir)
        });
        match of_lsm {
            Ok(of_lsm) if has_entries => Ok(Some(format!("{}{AND}{name}", of_lsm.unwrap_or_default()))),
            Ok(of_lsm) => Ok(of_lsm),
            Err(error) => self.remove(&name).and(Err(error)),
        }
    }

    /// Hands out the entries of a file as batches.
    pub(super) fn read(&self, name: &str, mut take: impl FnMut(WriteBatch) -> Result<()>) -> Result<()> {
        let file = KvfReader::open(&RealVfs, &self.dir.join(name))?;
        let (mut entries, mut chunk) = (file.cursor(), WriteBatch::new());
        while entries.advance()? {
            if chunk.as_bytes().len() >= CHUNK_BYTES {
                take(std::mem::take(&mut chunk))?;
            }
            chunk.put(Space::Data, entries.key(), entries.value());
        }
        take(chunk)
    }

    /// The apply state behind these files is in the LSM, not yet durable.
    pub(super) fn applied(&self, names: &[&str]) {
        self.loaded.lock().extend(names.iter().map(|name| (*name).to_owned()));
    }

    /// The files that a checkpoint which begins now makes superfluous.
    pub(super) fn loaded(&self) -> BTreeSet<String> {
        self.loaded.lock().clone()
    }

    /// That checkpoint is done.
    pub(super) fn forget(&self, names: &BTreeSet<String>) -> Result<()> {
        for name in names {
            self.remove(name)?;
            self.loaded.lock().remove(name);
        }
        Ok(())
    }

    /// Removes the files that no applied batch has named.
    pub(super) fn remove_unnamed(&self) -> Result<()> {
        let (loaded, names) = (self.loaded.lock(), RealVfs.list(&self.dir)?);
        let mut unnamed = names.iter().filter(|name| name.starts_with(LOAD) && !loaded.contains(*name));
        unnamed.try_for_each(|name| self.remove(name))
    }

    pub(super) fn remove(&self, name: &str) -> Result<()> {
        let path = self.dir.join(name);
        if RealVfs.exists(&path)? { RealVfs.remove(&path) } else { Ok(()) }
    }
}

/// The two files being written; the tree's is made for its first entry.
struct Both<'f> {
    for_lsm: &'f mut dyn Sorted,
    for_btree: Option<KvfWriter>,
    path: PathBuf,
}

impl Sorted for Both<'_> {
    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        if !is_in_btree(key) {
            return self.for_lsm.add(key, value);
        }
        match &mut self.for_btree {
            Some(file) => file.add(key, value),
            none => none.insert(KvfWriter::create(&RealVfs, &self.path)?).add(key, value),
        }
    }
}
