//! Staged files: table files of RocksDB that are written beside the database and linked into it when a
//! batch names them.
//!
//! `staged-<n>` in the database's directory, n in 16 hexadecimal digits; a file for the data space goes on with
//! `-<first>-<last>`, the beginnings of those user keys in hexadecimal. The link keeps the staged name
//! valid: after a crash the log may name the file again, until the apply state behind it is durable. Then
//! `after_checkpoint` removes the name. What an ended process staged and never named goes with `unstage`.
//!
//! In an encrypted directory only the log has the keys: the name on the disk ends after n.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rocksdb::{IngestExternalFileOptions, SstFileWriter};
use rustc_hash::FxHashMap;

use super::super::{Fill, Sorted, Space, Span};
use super::store::Store;
use super::warm::Warmer;
use crate::Result;
use crate::key::prefix_end;
use crate::mvcc::SUFFIX;
use crate::vfs::{RealVfs, Vfs, is_encrypted};

const STAGED: &str = "staged-";
/// Names that RocksDB moves into the database; what is left of them after a crash is removed at open.
const MOVED: &str = "moved-";
/// Bytes of a key that a name has room for.
const NAMED_BYTES: usize = 48;

/// See the module documentation.
pub(super) struct StagedFiles {
    store: Arc<Store>,
    next: AtomicU64,
    /// In the database, but the apply state behind them may not be durable.
    loaded: Mutex<Vec<String>>,
    /// What the files of this process hold, until they are loaded.
    spans: Mutex<FxHashMap<String, Span>>,
    warmer: Warmer,
}

impl StagedFiles {
    pub(super) fn open(store: Arc<Store>) -> Result<StagedFiles> {
        let mut next = 0;
        for name in RealVfs.list(store.dir())? {
            if name.starts_with(MOVED) {
                RealVfs.remove(&store.dir().join(&name))?;
            } else if name.starts_with(STAGED) && file_name(&store, &name) != name {
                RealVfs.rename(&store.dir().join(&name), &store.dir().join(file_name(&store, &name)))?;
            }
            let digits = name.strip_prefix(STAGED).and_then(|rest| rest.split('-').next());
            let number = digits.and_then(|digits| u64::from_str_radix(digits, 16).ok());
            next = next.max(number.map_or(0, |number| number + 1));
        }
        let warmer = Warmer::start(store.clone());
        let (next, loaded, spans) = (AtomicU64::new(next), Mutex::default(), Mutex::default());
        Ok(StagedFiles { store, next, loaded, spans, warmer })
    }

    pub(super) fn write(&self, space: Space, fill: Fill<'_>) -> Result<Option<String>> {
        let name = format!("{STAGED}{:016x}", self.next.fetch_add(1, Ordering::Relaxed));
        let written = self.write_to(&name, space, fill);
        if !matches!(written, Ok(Some(_))) && RealVfs.exists(&self.path(&name))? {
            RealVfs.remove(&self.path(&name))?;
        }
        written
    }

    /// Returns the whole name, if the file has any entries.
    fn write_to(&self, name: &str, space: Space, fill: Fill<'_>) -> Result<Option<String>> {
        let writer = SstFileWriter::create(self.store.file_options(space));
        writer.open(self.path(name)).map_err(|e| self.store.error("create", e))?;
        let mut table = Table { writer, store: &self.store, span: None };
        fill(&mut table)?;
        let Some(span) = table.span else { return Ok(None) };
        // Syncs the file, too.
        table.writer.finish().map_err(|e| self.store.error("write", e))?;
        let mut whole = name.to_owned();
        if matches!(space, Space::Data) {
            whole = format!("{name}-{}-{}", spelled(&span.lo), spelled(&span.hi));
            if self.path(name) != self.path(&whole) {
                RealVfs.rename(&self.path(name), &self.path(&whole))?;
            }
            self.spans.lock().insert(whole.clone(), span);
        }
        RealVfs.sync_dir(self.store.dir())?;
        Ok(Some(whole))
    }

    /// Links files into the database; durable when it returns.
    pub(super) fn load(&self, space: Space, names: &[&str]) -> Result<()> {
        let mut moved = vec![];
        for name in names {
            let link = self.store.dir().join(format!("{MOVED}{}", file_name(&self.store, name)));
            if RealVfs.exists(&link)? {
                // Left by an attempt that failed.
                RealVfs.remove(&link)?;
            }
            RealVfs.link(&self.path(name), &link)?;
            moved.push(link);
        }
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        // Otherwise every entry gets a number of its own in RocksDB's order, and every file is rewritten soon
        // after to take the numbers out again.
        options.set_snapshot_consistency(false);
        let family = self.store.family(space.into());
        let loaded = self.store.db().ingest_external_file_cf_opts(family, &options, moved);
        loaded.map_err(|e| self.store.error("load", e))?;
        let mut spans = self.spans.lock();
        names.iter().filter_map(|name| spans.remove(*name)).for_each(|span| self.warmer.add(span));
        Ok(())
    }

    /// The apply state behind these files is in the database, not yet durable.
    pub(super) fn applied<'n>(&self, names: impl Iterator<Item = &'n str>) {
        self.loaded.lock().extend(names.map(str::to_owned));
    }

    /// The files whose names the next checkpoint makes superfluous.
    pub(super) fn before_checkpoint(&self) -> Vec<String> {
        std::mem::take(&mut self.loaded.lock())
    }

    pub(super) fn after_checkpoint(&self, names: Vec<String>, durable: bool) -> Result<()> {
        if !durable {
            self.loaded.lock().extend(names);
            return Ok(());
        }
        names.iter().try_for_each(|name| RealVfs.remove(&self.path(name)))
    }

    pub(super) fn remove(&self, only: Option<&str>) -> Result<()> {
        if let Some(name) = only {
            self.spans.lock().remove(name);
            return RealVfs.remove(&self.path(name));
        }
        let loaded = self.loaded.lock();
        for name in RealVfs.list(self.store.dir())?.iter().filter(|name| name.starts_with(STAGED)) {
            if !loaded.iter().any(|loaded| file_name(&self.store, loaded) == name) {
                RealVfs.remove(&self.path(name))?;
            }
        }
        Ok(())
    }

    /// Ends what goes on behind the loads.
    pub(super) fn end(&self) {
        self.warmer.end();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.store.dir().join(file_name(&self.store, name))
    }
}

/// The name that a staged file has on the disk.
fn file_name<'n>(store: &Store, name: &'n str) -> &'n str {
    let keys = name.match_indices('-').nth(1).filter(|_| is_encrypted(store.dir()));
    keys.map_or(name, |(at, _)| &name[..at])
}

fn spelled(key: &[u8]) -> String {
    key[..key.len().saturating_sub(SUFFIX).min(NAMED_BYTES)]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// A span that has all user keys of a file. It comes from the name, because the log may name a file again after a crash.
pub(in crate::engine) fn reach(name: &str) -> Span {
    let bytes = |digits: &str| -> Option<Vec<u8>> {
        (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
    };
    let mut keys = name.split('-').skip(2).map(bytes);
    match (keys.next().flatten(), keys.next().flatten()) {
        (Some(first), Some(last)) => Span { lo: first, hi: prefix_end(&last) },
        _ => Span { lo: vec![], hi: vec![] },
    }
}

/// A table file being written.
struct Table<'s> {
    writer: SstFileWriter<'s>,
    store: &'s Store,
    /// From the first key to the last one; `None` while there is none.
    span: Option<Span>,
}

impl Sorted for Table<'_> {
    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        match &mut self.span {
            Some(span) => {
                span.hi.clear();
                span.hi.extend_from_slice(key);
            }
            None => self.span = Some(Span { lo: key.to_vec(), hi: key.to_vec() }),
        }
        // RocksDB rejects keys out of order.
        self.writer.put(key, value).map_err(|e| self.store.error("write", e))
    }
}
