//! A segment, and the keys that have changed since it was made.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed, Ordering::SeqCst};

use arrow::array::ArrayRef;
use parking_lot::Mutex;

use super::super::LsmSnapshot;
use crate::engine::{ReadMode, Snapshot as _, Span, Value};
use crate::segment::{ColumnId, Contents, read_column};
use crate::vfs::RealVfs;
use crate::{Result, Ts, mvcc};

/// Memory overhead of a delta key, beyond its bytes.
const DELTA_KEY_BYTES: usize = 48;
/// A segment ends when more than this part of its rows has changed: reading the rows is cheaper then.
const MAX_DELTA_PART: usize = 8;
/// Delta keys that a segment of any size takes.
const FEW_DELTA_KEYS: usize = 64;

/// See `copies`.
#[derive(Debug)]
pub struct Segment {
    /// No other segment of this process has it.
    pub id: u64,
    /// Of user keys.
    pub span: Span,
    /// A reader below it would have to see older versions.
    pub newest: Ts,
    pub shape: u64,
    pub contents: Contents,
    path: PathBuf,
    /// Each key with the version of the engine that has written it last.
    delta_keys: Mutex<BTreeMap<Box<[u8]>, u64>>,
    /// The version of the engine whose write came last; 0: there is no delta key. Changes under `delta_keys`.
    changed: AtomicU64,
    toll: AtomicU64,
}

/// Delta keys of a segment, ascending, each with the row that a reader sees.
#[derive(Debug)]
pub struct Delta {
    pub rows: Vec<(Box<[u8]>, Option<Value>)>,
    /// With the deltas that it goes on from.
    pub settled: Settled,
}

/// What a delta is good for: a reader at or above `since` sees the same rows under all keys that no version of the engine
/// after `through` has written. The default is that of no delta.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settled {
    pub since: Ts,
    pub through: u64,
}

impl Segment {
    pub(super) fn new(
        id: u64,
        span: Span,
        newest: Ts,
        shape: u64,
        contents: Contents,
        path: PathBuf,
    ) -> Segment {
        let (delta_keys, changed, toll) = Default::default();
        Segment { id, span, newest, shape, contents, path, delta_keys, changed, toll }
    }

    /// Reads and checks a column of the file.
    pub fn column(&self, id: ColumnId) -> Result<Vec<ArrayRef>> {
        read_column(&RealVfs, &self.path, &self.contents, id)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Another number after each write to the span; `None`: there was none.
    pub fn changed(&self) -> Option<u64> {
        Some(self.changed.load(SeqCst)).filter(|version| *version != 0)
    }

    /// How many keys have changed.
    pub fn delta_keys(&self) -> usize {
        self.delta_keys.lock().len()
    }

    /// Adds to what readers have paid for its delta keys, in a unit of theirs; returns the sum.
    pub fn pay(&self, toll: u64) -> u64 {
        self.toll.fetch_add(toll, Relaxed) + toll
    }

    pub(super) fn max_delta_keys(&self) -> usize {
        self.contents.rows / MAX_DELTA_PART + FEW_DELTA_KEYS
    }

    /// Adds a delta key that the engine's change `version` writes; returns the memory that this takes.
    pub(super) fn add_delta_key(&self, key: &[u8], version: u64) -> usize {
        let mut delta_keys = self.delta_keys.lock();
        self.changed.store(version, SeqCst);
        if let Some(last) = delta_keys.get_mut(key) {
            *last = version;
            return 0;
        }
        delta_keys.insert(key.into(), version);
        key.len() + DELTA_KEY_BYTES
    }

    pub(super) fn delta_key_bytes(&self) -> usize {
        self.delta_keys.lock().keys().map(|key| key.len() + DELTA_KEY_BYTES).sum()
    }

    /// The snapshot is from before the look at the delta keys: a change that it shows has made all of its delta keys.
    pub(super) fn delta(&self, snapshot: &LsmSnapshot, ts: Ts, known: Settled) -> Result<Delta> {
        let (keys, changed): (Vec<_>, _) = {
            let delta_keys = self.delta_keys.lock();
            let later = delta_keys.iter().filter(|(_, written)| **written > known.through);
            (later.map(|(key, written)| (key.clone(), *written)).collect(), self.changed.load(SeqCst))
        };
        let mut rows = Vec::with_capacity(keys.len());
        let mut settled = Settled { since: known.since, through: changed.min(snapshot.version()) };
        for (key, written) in keys {
            let mut version = snapshot.get_le_ts(&key, Ts::MAX, ReadMode::Block)?;
            match version.as_ref().map_or(Ts::ZERO, |(at, _)| *at) {
                at if at <= ts => settled.since = settled.since.max(at),
                _ => {
                    settled.through = settled.through.min(written - 1);
                    version = snapshot.get_le_ts(&key, ts, ReadMode::Block)?;
                }
            }
            let row = match &version {
                Some((_, value)) => mvcc::read_version(value)?.row.map(|row| value.slice_ref(row)),
                None => None,
            };
            rows.push((key, row));
        }
        Ok(Delta { rows, settled })
    }
}
