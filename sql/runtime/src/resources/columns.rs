//! The column cache: columns of large tables stay in memory for the next scan.
//!
//! They are cached by morsel, so that a scan that needs one more column reads only that one. Where a table has a columnar copy
//! its morsels are segments, which never change. Those of any other table belong to a stamp of the store (`txn::Stamp`): a scan
//! whose view has another stamp restarts, and what was cached goes.
//!
//! Columns are evicted whole, least recently used first. A new column evicts another only if it was already requested once
//! since the other's last use. Frequently read columns are therefore admitted, and a cyclic scan over more columns than fit
//! still finds some of them cached.
//!
//! Locks, in order: the list of tables, a table's slots.

use super::patch::Patch;
use datafusion::arrow::array::ArrayRef;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_plan::table::TableCodec;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::engine::Span;
use txn::Stamp;

/// Beyond so many slots, a table forgets when its empty ones were wanted.
const MAX_SLOTS: usize = 4096;

/// This counts the scans of all stores, so that the ages of their columns are comparable.
static CLOCK: AtomicU64 = AtomicU64::new(0);

/// The cached columns of all tables.
#[derive(Default)]
pub struct ColumnStore {
    /// By the first key of the table.
    tables: Mutex<FxHashMap<Vec<u8>, Arc<Table>>>,
}

/// What a table's cached columns are made of.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    /// With the shape of its columns (`ColumnarFormat::shape`): other types and defaults show other values of the same rows.
    Rows(Stamp, u64),
    Segments,
}

/// What is cached of one table. A morsel goes by its segment's id, or by its place among `spans`.
pub struct Table {
    contents: Contents,
    pub spans: Vec<Span>,
    /// `None`: there are newer contents, nothing is added any more.
    slots: Mutex<Option<FxHashMap<Slot, Column>>>,
    /// The segments of the last `forget_but`.
    segments: Mutex<Vec<u64>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Slot {
    /// By position in the table.
    Column(usize),
    /// A path column, by its version.
    Path(u64),
    Keys,
    Patch,
    Rows,
}

impl Slot {
    /// Of the column at a position of a scan.
    pub fn of(codec: &TableCodec, position: usize) -> Slot {
        codec.path_column(position).map_or(Slot::Column(position), |path| Slot::Path(path.id(codec).version))
    }
}

/// What a slot holds of one morsel.
#[derive(Clone)]
pub enum Cached {
    /// The batches of all columns of a morsel end at the same rows.
    Batches(Arc<[ArrayRef]>),
    Patch(Arc<Patch>),
    Rows(usize),
}

/// A slot that scans have wanted, all morsels together.
#[derive(Default)]
struct Column {
    /// The last scan that wanted it, and the one before.
    last: u64,
    before: u64,
    bytes: usize,
    morsels: FxHashMap<u64, (Cached, usize)>,
}

impl ColumnStore {
    /// What is cached of a table's contents, about to be scanned for `slots`; `cut` makes the spans of new contents. Also
    /// returns the bytes of older contents, which are gone.
    pub fn table<E>(
        &self,
        prefix: &[u8],
        contents: Contents,
        slots: impl Iterator<Item = Slot>,
        cut: impl FnOnce() -> Result<Vec<Span>, E>,
    ) -> Result<(Arc<Table>, usize), E> {
        let now = CLOCK.fetch_add(1, Ordering::Relaxed) + 1;
        let known = self.tables.lock().get(prefix).filter(|table| table.contents == contents).cloned();
        if let Some(table) = known {
            table.touch(slots, now);
            return Ok((table, 0));
        }
        let empty = Mutex::new(Some(FxHashMap::default()));
        let table = Arc::new(Table { contents, spans: cut()?, slots: empty, segments: Mutex::default() });
        table.touch(slots, now);
        let old = self.tables.lock().insert(prefix.to_vec(), table.clone());
        Ok((table, old.map_or(0, |old| old.end())))
    }

    /// Returns the last scan of the least recently used column.
    pub(super) fn oldest_use(&self) -> Option<u64> {
        self.tables.lock().values().filter_map(|table| Some(table.oldest()?.0)).min()
    }

    /// Evicts the least recently used column, unless a scan has wanted it since `scan`. Returns its bytes.
    pub(super) fn give_up_unused_since(&self, scan: u64) -> Option<usize> {
        let tables = self.tables.lock();
        let oldest = tables.values().filter_map(|table| table.oldest().map(|found| (found, table)));
        let ((last, slot), table) = oldest.min_by_key(|((last, _), _)| *last)?;
        (last < scan).then(|| table.forget(slot))
    }
}

impl Table {
    pub fn get(&self, slot: Slot, morsel: u64) -> Option<Cached> {
        Some(self.slots.lock().as_ref()?.get(&slot)?.morsels.get(&morsel)?.0.clone())
    }

    pub fn batches(&self, slot: Slot, morsel: u64) -> Option<Arc<[ArrayRef]>> {
        match self.get(slot, morsel)? {
            Cached::Batches(batches) => Some(batches),
            Cached::Patch(_) | Cached::Rows(_) => None,
        }
    }

    /// Keeps what takes `bytes`, and returns the bytes that are free again: of what was in its place, or its own if there are
    /// newer contents.
    pub fn keep(&self, slot: Slot, morsel: u64, cached: Cached, bytes: usize) -> usize {
        let mut slots = self.slots.lock();
        let Some(slots) = &mut *slots else { return bytes };
        let column = slots.entry(slot).or_default();
        let spare = column.morsels.insert(morsel, (cached, bytes)).map_or(0, |(_, bytes)| bytes);
        column.bytes = column.bytes + bytes - spare;
        spare
    }

    /// Forgets the segments that have ended; returns their bytes.
    pub fn forget_but(&self, mut segments: Vec<u64>) -> usize {
        segments.sort_unstable();
        if std::mem::replace(&mut *self.segments.lock(), segments.clone()) == segments {
            return 0;
        }
        let mut freed = 0;
        for column in self.slots.lock().iter_mut().flat_map(|slots| slots.values_mut()) {
            let ended = column.morsels.extract_if(|id, _| segments.binary_search(id).is_err());
            let bytes: usize = ended.map(|(_, (_, bytes))| bytes).sum();
            column.bytes -= bytes;
            freed += bytes;
        }
        freed
    }

    fn touch(&self, wanted: impl Iterator<Item = Slot>, now: u64) {
        if let Some(slots) = &mut *self.slots.lock() {
            // Queries can name any number of paths.
            if slots.len() > MAX_SLOTS {
                slots.retain(|_, column| !column.morsels.is_empty());
            }
            for slot in wanted {
                let column = slots.entry(slot).or_default();
                (column.before, column.last) = (column.last, now);
            }
        }
    }

    /// The scan before the last one that wanted a slot; 0: there was none.
    pub fn wanted_before(&self, slot: Slot) -> u64 {
        self.slots.lock().as_ref().and_then(|slots| slots.get(&slot)).map_or(0, |column| column.before)
    }

    /// The slot that was least recently used, behind its last use.
    fn oldest(&self) -> Option<(u64, Slot)> {
        let slots = self.slots.lock();
        let cached = slots.iter().flatten().filter(|(_, column)| column.bytes > 0);
        cached.map(|(slot, column)| (column.last, *slot)).min()
    }

    /// Scans in progress keep what they hold.
    fn forget(&self, slot: Slot) -> usize {
        let mut slots = self.slots.lock();
        let Some(column) = slots.as_mut().and_then(|slots| slots.get_mut(&slot)) else { return 0 };
        column.morsels.clear();
        std::mem::take(&mut column.bytes)
    }

    /// There are newer contents: the bytes that these took.
    fn end(&self) -> usize {
        let slots = self.slots.lock().take();
        slots.into_iter().flatten().map(|(_, column)| column.bytes).sum()
    }
}

impl fmt::Debug for ColumnStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ColumnStore")
    }
}
