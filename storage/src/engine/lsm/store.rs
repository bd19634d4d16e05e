//! The RocksDB database in its directory.
//!
//! Beside RocksDB's own files lies `FORMAT`: the line `phantomdb lsm <version>`. Column family `meta` maps the range id (u64,
//! big-endian) to `applied · term`, two little-endian u64.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocksdb::{
    BottommostLevelCompaction, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB, FlushOptions,
    IteratorMode, LiveFile, Options, Range, ReadOptions, ReadTier, WriteBatch, WriteOptions,
};

use super::super::{ApplyState, RangeId, ReadMode, Space, Span};
use super::file_system::ENV;
use super::gc::Garbage;
use super::options::{LASTING_FILES, LsmOptions, UNCACHE, WARM_WRITES};
use super::warm::BlockCache;
use crate::vfs::{self, RealVfs, Vfs};
use crate::{Error, Result};

const FORMAT_FILE: &str = "FORMAT";
const FORMAT_PREFIX: &str = "phantomdb lsm ";
/// The format of a new database.
const FORMAT_VERSION: u32 = 1;
/// The newest one: the data space holds the B+tree's journal, which older builds would take for rows.
const WITH_JOURNAL: u32 = 2;

/// A column family.
#[derive(Clone, Copy)]
pub(super) enum ColumnFamilyId {
    Data,
    Intent,
    Meta,
    /// Of columnar copies. It is the one that RocksDB insists on, so builds without copies open the database too.
    Delta,
}

impl ColumnFamilyId {
    const ALL: [ColumnFamilyId; 4] =
        [ColumnFamilyId::Data, ColumnFamilyId::Intent, ColumnFamilyId::Meta, ColumnFamilyId::Delta];

    fn name(self) -> &'static str {
        match self {
            ColumnFamilyId::Data => "data",
            ColumnFamilyId::Intent => "intent",
            ColumnFamilyId::Meta => "meta",
            ColumnFamilyId::Delta => "default",
        }
    }
}

/// The open database.
pub(super) struct Store {
    db: DB,
    dir: PathBuf,
    /// Options of the column families that take staged files, for the files' filters and blocks.
    data: Options,
    intent: Options,
    cache: BlockCache,
}

/// A table file of RocksDB.
pub(super) struct TableFile {
    first: Vec<u8>,
    last: Vec<u8>,
    pub(super) bytes: u64,
}

impl TableFile {
    pub(super) fn touches(&self, span: &Span) -> bool {
        self.last >= span.lo && (span.hi.is_empty() || self.first < span.hi)
    }
}

impl Store {
    pub(super) fn open(dir: &Path, options: &LsmOptions, garbage: &Arc<Garbage>) -> Result<Store> {
        check_format(dir)?;
        let mut families = options.build(garbage);
        if vfs::is_encrypted(dir) {
            // The writer of a staged file takes its environment from the options of its column family.
            for options in [&mut families.db, &mut families.data, &mut families.staged_intent] {
                options.set_env(&ENV);
            }
        }
        let (data, intent) = (families.data.clone(), families.staged_intent);
        let descriptors = [
            ColumnFamilyDescriptor::new(ColumnFamilyId::Delta.name(), families.delta),
            ColumnFamilyDescriptor::new(ColumnFamilyId::Data.name(), families.data),
            ColumnFamilyDescriptor::new(ColumnFamilyId::Intent.name(), families.intent),
            ColumnFamilyDescriptor::new(ColumnFamilyId::Meta.name(), families.meta),
        ];
        let db = DB::open_cf_descriptors(&families.db, dir, descriptors);
        let db = db.map_err(|e| super::error(dir, "open", e))?;
        let store = Store { db, dir: dir.to_owned(), data, intent, cache: families.cache };
        store.set(ColumnFamilyId::Data, &[LASTING_FILES, WARM_WRITES, UNCACHE])?;
        store.set(ColumnFamilyId::Intent, &[LASTING_FILES])?;
        Ok(store)
    }

    fn set(&self, family: ColumnFamilyId, options: &[(&str, &str)]) -> Result<()> {
        self.db.set_options_cf(self.family(family), options).map_err(|e| self.error("set options", e))
    }

    pub(super) fn require_journal(&self) -> Result<()> {
        write_format(&self.dir, WITH_JOURNAL)
    }

    pub(super) fn cache(&self) -> &BlockCache {
        &self.cache
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// How files for a space are written.
    pub(super) fn file_options(&self, space: Space) -> &Options {
        match space {
            Space::Data => &self.data,
            Space::Intent => &self.intent,
        }
    }

    pub(super) fn db(&self) -> &DB {
        &self.db
    }

    pub(super) fn family(&self, family: ColumnFamilyId) -> &ColumnFamily {
        self.db.cf_handle(family.name()).expect("open made the family")
    }

    pub(super) fn error(&self, op: &'static str, e: rocksdb::Error) -> Error {
        super::error(&self.dir, op, e)
    }

    /// Writes a batch without a log. RocksDB may hold it up while flushes and compactions lag behind; with
    /// `ReadMode::CacheOnly` it rejects the batch instead.
    pub(super) fn write(&self, batch: WriteBatch, mode: ReadMode) -> Result<()> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_no_slowdown(mode == ReadMode::CacheOnly);
        self.db.write_opt(batch, &options).map_err(|e| self.error("write", e))
    }

    /// Makes everything written durable. All column families in one call: only then is the flush atomic.
    pub(super) fn flush(&self) -> Result<()> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        let families = ColumnFamilyId::ALL.map(|family| self.family(family));
        self.db.flush_cfs_opt(&families, &options).map_err(|e| self.error("flush", e))
    }

    /// Reads bypassing the memtables: what the files hold.
    pub(super) fn persisted(&self, range: RangeId) -> Result<Option<ApplyState>> {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::Persisted);
        let key = range_key(range);
        let found = self.db.get_pinned_cf_opt(self.family(ColumnFamilyId::Meta), key, &options);
        let Some(value) = found.map_err(|e| self.error("read", e))? else { return Ok(None) };
        decode_entry(self, &key, &value).map(|(_, state)| Some(state))
    }

    pub(super) fn last_key(&self, space: Space) -> Result<Option<Vec<u8>>> {
        let mut options = ReadOptions::default();
        options.set_total_order_seek(true);
        let mut iter = self.db.iterator_cf_opt(self.family(space.into()), options, IteratorMode::End);
        let last = iter.next().transpose().map_err(|e| self.error("read", e))?;
        Ok(last.map(|(key, _)| key.into_vec()))
    }

    /// The table files of a space.
    pub(super) fn files(&self, space: Space) -> Result<Vec<TableFile>> {
        let family = ColumnFamilyId::from(space).name();
        let files = self.db.live_files().map_err(|e| self.error("list files", e))?;
        let of_family = files.into_iter().filter(|file| file.column_family_name == family);
        let table = |file: LiveFile| {
            let (first, last) = (file.start_key?, file.end_key?);
            Some(TableFile { first, last, bytes: file.size as u64 })
        };
        Ok(of_family.filter_map(table).collect())
    }

    /// The sequence number of the last write.
    pub(super) fn sequence(&self) -> u64 {
        self.db.latest_sequence_number()
    }

    /// Whether a snapshot is open that does not show all writes up to `sequence`. The engine always holds one snapshot.
    pub(super) fn has_snapshot_before(&self, sequence: u64) -> Result<bool> {
        let oldest = self.db.property_int_value("rocksdb.oldest-snapshot-sequence");
        Ok(oldest.map_err(|e| self.error("list snapshots", e))?.is_none_or(|oldest| oldest < sequence))
    }

    /// Whether the newest state has a key in `keys`.
    pub(super) fn has_key_in(&self, space: Space, keys: &RangeInclusive<Vec<u8>>) -> Result<bool> {
        let mut options = ReadOptions::default();
        options.set_total_order_seek(true);
        options.fill_cache(false);
        options.set_iterate_upper_bound([keys.end(), &[0][..]].concat());
        let mut iter = self.db.raw_iterator_cf_opt(self.family(space.into()), options);
        iter.seek(keys.start());
        iter.status().map_err(|e| self.error("read", e))?;
        Ok(iter.valid())
    }

    /// From the first to the last key of the files that lie inside a span and touch neither of its bounds. The file with the
    /// span's range tombstone does touch them, and has to outlive the keys that it hides in other files.
    pub(super) fn inner_files(&self, space: Space, span: &Span) -> Result<Option<RangeInclusive<Vec<u8>>>> {
        let inner =
            self.files(space)?.into_iter().filter(|file| file.first > span.lo && span.contains(&file.last));
        let bounds = inner.map(|file| (file.first, file.last)).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        Ok(bounds.map(|(first, last)| first..=last))
    }

    /// Drops the files that lie inside `keys`, whatever they hold, and also for open snapshots. Open iterators keep them.
    pub(super) fn drop_files(&self, space: Space, keys: &RangeInclusive<Vec<u8>>) -> Result<()> {
        let dropped = self.db.delete_file_in_range_cf(self.family(space.into()), keys.start(), keys.end());
        dropped.map_err(|e| self.error("drop files", e))
    }

    /// Rewrites the files that hold a span, down to the last level.
    pub(super) fn compact(&self, space: Space, span: &Span) {
        let mut options = CompactOptions::default();
        // Beside it the usual compactions go on, or writes would be held up.
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        let hi = (!span.hi.is_empty()).then_some(&span.hi[..]);
        self.db.compact_range_cf_opt(self.family(space.into()), Some(&span.lo[..]), hi, &options);
    }

    /// After a compaction has run out of space, RocksDB rejects large compactions until the input of the last accepted one would
    /// fit again, even if that input is all garbage by now. The C API has no `Resume`. But RocksDB accepts a compaction of the
    /// tiny column family `meta`, which then is the last one, and clears the error within five seconds.
    pub(super) fn resume_compactions(&self) -> Result<()> {
        let errors = self.db.property_int_value("rocksdb.background-errors");
        if errors.map_err(|e| self.error("count errors", e))?.is_some_and(|errors| errors > 0) {
            let mut options = CompactOptions::default();
            options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
            self.db.compact_range_cf_opt(
                self.family(ColumnFamilyId::Meta),
                None::<&[u8]>,
                None::<&[u8]>,
                &options,
            );
        }
        Ok(())
    }

    pub(super) fn memtable_bytes(&self) -> u64 {
        let bytes = |family| {
            let name = "rocksdb.cur-size-all-mem-tables";
            self.db.property_int_value_cf(self.family(family), name).ok().flatten().unwrap_or(0)
        };
        ColumnFamilyId::ALL.into_iter().map(bytes).sum()
    }

    /// Bytes of a span in files; what is in memtables is not seen.
    pub(super) fn approx_file_bytes(&self, space: Space, span: &Span) -> Result<u64> {
        let end = match span.hi.is_empty() {
            false => Some(span.hi.clone()),
            true => self.last_key(space)?,
        };
        let Some(end) = end.filter(|end| *end > span.lo) else { return Ok(0) };
        let range = Range::new(&span.lo, &end);
        Ok(self.db.get_approximate_sizes_cf(self.family(space.into()), &[range]).iter().sum())
    }
}

/// Reads FORMAT, or writes it into a directory without a database.
fn check_format(dir: &Path) -> Result<()> {
    let vfs = RealVfs;
    let path = dir.join(FORMAT_FILE);
    let corruption = |what: &str| Error::Corruption { path: path.clone(), what: what.to_owned() };
    if !vfs.exists(&path)? {
        if vfs.exists(&dir.join("CURRENT"))? {
            return Err(corruption("the file is missing beside a database"));
        }
        return write_format(dir, FORMAT_VERSION);
    }
    let bytes = vfs::read_file(&vfs, &path)?;
    let text = std::str::from_utf8(&bytes).ok();
    let version = text.and_then(|text| text.strip_prefix(FORMAT_PREFIX)?.strip_suffix('\n')?.parse().ok());
    match version {
        Some(FORMAT_VERSION | WITH_JOURNAL) => Ok(()),
        Some(found) if found > WITH_JOURNAL => {
            Err(Error::NewerFormat { path, found, supported: WITH_JOURNAL })
        }
        _ => Err(corruption("it does not name a format")),
    }
}

/// The file is durable before RocksDB makes its first one.
fn write_format(dir: &Path, version: u32) -> Result<()> {
    RealVfs.create_dir_all(dir)?;
    vfs::replace_file(&RealVfs, &dir.join(FORMAT_FILE), format!("{FORMAT_PREFIX}{version}\n").as_bytes())
}

pub(super) fn range_key(range: RangeId) -> [u8; 8] {
    range.0.to_be_bytes()
}

pub(super) fn encode_state(state: ApplyState) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&state.applied.to_le_bytes());
    bytes[8..].copy_from_slice(&state.term.to_le_bytes());
    bytes
}

/// Reads an entry of column family `meta`.
pub(super) fn decode_entry(store: &Store, key: &[u8], value: &[u8]) -> Result<(RangeId, ApplyState)> {
    let decode = || {
        let range = u64::from_be_bytes(key.try_into().ok()?);
        let (applied, term) = value.split_first_chunk::<8>()?;
        let state = ApplyState {
            applied: u64::from_le_bytes(*applied),
            term: u64::from_le_bytes(term.try_into().ok()?),
        };
        Some((RangeId(range), state))
    };
    decode().ok_or_else(|| Error::Corruption { path: store.dir.clone(), what: "apply state".to_owned() })
}
