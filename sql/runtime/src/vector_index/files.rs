//! The two files of a segment, named `<storage id>-<index OID>-<dimensions>-<serial>`. Each is written once.
//!
//! `.lists` is a `sql_ann::Segment`, whose tags are commit timestamps. `.keys` is a `storage::kvf` file, finished last:
//!
//! | key | value |
//! |---|---|
//! | `00` | the `sql_ann::Codebook` |
//! | each key of the span that has a version | its timestamp, then the XXH3 of its row unless it is deleted; u64, little-endian |
//! | `FF`, format version 1 | the JSON of `Summary` |

use super::ann_error;
use super::index::IndexId;
use super::rows::Fingerprint;
use serde::{Deserialize, Serialize};
use sql_ann::{Codebook, Lists};
use sql_types::{Oid, Result, SqlError};
use std::io::{self, BufWriter, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use storage::Ts;
use storage::engine::Span;
use storage::kvf::{KvfReader, KvfWriter};
use storage::vfs::{Vfs, VfsFile};

const LISTS: &str = "lists";
const KEYS: &str = "keys";
const CODEBOOK_KEY: &[u8] = &[0];
const SUMMARY_KEY: &[u8] = &[0xFF, 1];
const WRITE_BYTES: usize = 1 << 20;
const MALFORMED: storage::Error = storage::Error::Malformed { what: "segment of a vector index" };

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentName {
    pub(super) index: IndexId,
    /// A later segment has a higher one.
    pub(super) serial: u64,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) lo: Vec<u8>,
    pub(super) hi: Vec<u8>,
    /// The rows of the table in the span, and how many of them have a vector in the index.
    pub(super) rows: usize,
    pub(super) vectors: usize,
    /// The highest timestamp of any key.
    pub(super) newest: u64,
}

/// Dropping it removes the files, unless they are in use.
pub(super) struct SegmentFiles {
    vfs: Arc<dyn Vfs>,
    stem: PathBuf,
    is_in_use: AtomicBool,
}

pub(super) struct SegmentWriter {
    keys: KvfWriter,
    files: SegmentFiles,
    summary: Summary,
}

struct ListsFile {
    file: Box<dyn VfsFile>,
    written: u64,
}

impl SegmentName {
    pub(super) fn parse(file: &str) -> Option<SegmentName> {
        let (stem, _) = file.split_once('.').filter(|(_, extension)| [LISTS, KEYS].contains(extension))?;
        let [storage_id, oid, dimensions, serial] = Vec::from_iter(stem.split('-'))[..] else { return None };
        let (storage_id, oid, dimensions) =
            (storage_id.parse().ok()?, Oid(oid.parse().ok()?), dimensions.parse().ok()?);
        Some(SegmentName { index: IndexId { storage_id, oid, dimensions }, serial: serial.parse().ok()? })
    }
}

impl SegmentFiles {
    pub(super) fn new(vfs: &Arc<dyn Vfs>, directory: &Path, name: SegmentName) -> SegmentFiles {
        let IndexId { storage_id, oid, dimensions } = name.index;
        let stem = directory.join(format!("{storage_id}-{}-{dimensions}-{}", oid.0, name.serial));
        SegmentFiles { vfs: vfs.clone(), stem, is_in_use: AtomicBool::new(false) }
    }

    pub(super) fn stem(&self) -> &Path {
        &self.stem
    }

    pub(super) fn keep(&self) {
        self.is_in_use.store(true, Relaxed);
    }

    pub(super) fn remove_on_drop(&self) {
        self.is_in_use.store(false, Relaxed);
    }

    /// Also returns the bytes of both files.
    pub(super) fn open(&self) -> Result<(Summary, sql_ann::Segment, u64)> {
        let keys = self.open_keys()?;
        let entry = |key: &[u8]| -> storage::Result<Vec<u8>> {
            let mut cursor = keys.cursor();
            if cursor.seek_ge(key)? && cursor.key() == key {
                Ok(cursor.value().to_vec())
            } else {
                Err(MALFORMED)
            }
        };
        let summary = serde_json::from_slice(&entry(SUMMARY_KEY)?).map_err(|_| MALFORMED)?;
        let codebook = Arc::new(Codebook::from_bytes(&entry(CODEBOOK_KEY)?).map_err(ann_error)?);
        let file = self.vfs.open(&self.stem.with_extension(LISTS))?;
        let written = file.len()?;
        let lists =
            sql_ann::Segment::open(Arc::new(ListsFile { file, written }), codebook).map_err(ann_error)?;
        Ok((summary, lists, written + keys.summary().bytes))
    }

    /// Shows the keys of a span in order. Returns the key at which `visit` has stopped.
    pub(super) fn visit_keys(
        &self,
        span: &Span,
        mut visit: impl FnMut(&[u8], Fingerprint) -> ControlFlow<()>,
    ) -> Result<Option<Vec<u8>>> {
        let keys = self.open_keys()?;
        let mut cursor = keys.cursor();
        let mut is_valid = cursor.seek_ge(&span.lo)?;
        while is_valid && cursor.key() < &span.hi[..] {
            let (ts, hash) = cursor.value().split_first_chunk().ok_or(MALFORMED)?;
            let row_hash = hash.first_chunk().copied().map(u64::from_le_bytes);
            if visit(cursor.key(), Fingerprint { ts: Ts(u64::from_le_bytes(*ts)), row_hash }).is_break() {
                return Ok(Some(cursor.key().to_vec()));
            }
            is_valid = cursor.advance()?;
        }
        Ok(None)
    }

    fn open_keys(&self) -> storage::Result<KvfReader> {
        KvfReader::open(&*self.vfs, &self.stem.with_extension(KEYS))
    }
}

impl Drop for SegmentFiles {
    fn drop(&mut self) {
        if self.is_in_use.load(Relaxed) {
            return;
        }
        for path in [KEYS, LISTS].map(|extension| self.stem.with_extension(extension)) {
            if self.vfs.exists(&path).unwrap_or(true)
                && let Err(error) = self.vfs.remove(&path)
            {
                tracing::warn!(%error, "an unused file of a vector index stays until the next start");
            }
        }
    }
}

impl SegmentWriter {
    pub(super) fn create(files: SegmentFiles, codebook: &Codebook) -> Result<SegmentWriter> {
        let mut keys = KvfWriter::create(&*files.vfs, &files.stem.with_extension(KEYS))?;
        keys.add(CODEBOOK_KEY, &codebook.to_bytes())?;
        Ok(SegmentWriter { keys, files, summary: Summary::default() })
    }

    /// Keys must ascend.
    pub(super) fn add(&mut self, key: &[u8], Fingerprint { ts, row_hash }: Fingerprint) -> Result<()> {
        self.summary.rows += usize::from(row_hash.is_some());
        self.summary.newest = self.summary.newest.max(ts.0);
        let value = Vec::from_iter(std::iter::once(ts.0).chain(row_hash).flat_map(u64::to_le_bytes));
        Ok(self.keys.add(key, &value)?)
    }

    pub(super) fn finish(self, span: Span, lists: Lists, vectors: usize) -> Result<SegmentFiles> {
        let SegmentWriter { mut keys, files, summary } = self;
        let file = files.vfs.create(&files.stem.with_extension(LISTS))?;
        let mut out = BufWriter::with_capacity(WRITE_BYTES, ListsFile { file, written: 0 });
        lists.write(&mut out).and_then(|_| Ok(out.flush()?)).map_err(ann_error)?;
        out.get_ref().file.sync_data()?;
        let summary = serde_json::to_vec(&Summary { lo: span.lo, hi: span.hi, vectors, ..summary });
        keys.add(SUMMARY_KEY, &summary.map_err(|error| SqlError::internal(error.to_string()))?)?;
        keys.finish()?;
        files.stem.parent().map_or(Ok(()), |directory| files.vfs.sync_dir(directory))?;
        Ok(files)
    }
}

impl Write for ListsFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(self.written, bytes).map_err(io::Error::other)?;
        self.written += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl sql_ann::Source for ListsFile {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let read = self.file.read_at(offset, into).map_err(io::Error::other)?;
        if read == into.len() { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}
