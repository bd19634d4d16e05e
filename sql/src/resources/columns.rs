//! Columns of large tables that stay in memory after a scan, for the next one.
//!
//! They belong to a table's contents, which the store names by a stamp (`txn::Stamp`): a scan whose view
//! has another stamp starts anew, and what was kept goes. Columns are kept by the pieces that a table's rows
//! are read in, so that a scan that needs one more column reads only that one.
//!
//! A column goes as a whole, the one that was not used for longest first. A new column takes the place of one only
//! if it was wanted before, and since that one was: what is read again and again comes in, and of columns that are
//! read in turn, and do not fit together, some stay.
//!
//! Locks, in order: the list of tables, a table's uses, a piece's columns.

use datafusion::arrow::array::ArrayRef;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::engine::Span;
use txn::Stamp;

/// The kept columns of all tables.
#[derive(Default)]
pub(crate) struct ColumnStore {
    /// By the first key of the table.
    tables: Mutex<FxHashMap<Vec<u8>, Arc<Table>>>,
    /// Counts scans.
    clock: AtomicU64,
}

/// One table's contents, cut into pieces.
pub(crate) struct Table {
    stamp: Stamp,
    /// What its user-defined types were (`TableCodec::shown_version`): others show other values.
    types: u64,
    pub(crate) pieces: Vec<Piece>,
    /// By position in the table; `None`: there are newer contents, nothing is added any more.
    uses: Mutex<Option<FxHashMap<usize, Use>>>,
}

/// The rows between two keys.
pub(crate) struct Piece {
    pub(crate) span: Span,
    pub(crate) columns: Mutex<Columns>,
}

/// A piece's columns by their position in the table, each in batches of `BATCH_ROWS` rows and a rest.
#[derive(Default)]
pub(crate) struct Columns {
    /// Rows of the piece; `None`: it has not been read.
    pub(crate) rows: Option<usize>,
    pub(crate) arrays: FxHashMap<usize, Arc<[ArrayRef]>>,
}

/// A column that scans have wanted, all pieces together.
#[derive(Clone, Copy, Debug, Default)]
struct Use {
    /// The last scan that wanted it, and the one before.
    last: u64,
    before: u64,
    /// What is kept of it.
    bytes: usize,
}

/// A column of a piece that has just been read, and the bytes that it takes.
pub(crate) struct NewColumn {
    pub(crate) position: usize,
    /// See `Table::wanted_before`.
    pub(crate) before: u64,
    pub(crate) arrays: Vec<ArrayRef>,
    pub(crate) bytes: usize,
}

impl ColumnStore {
    /// The table's kept contents for a stamp, about to be scanned for the columns at `positions`; `cut` makes
    /// the pieces of a table that has none. Also answers the bytes of older contents, which are gone.
    pub(crate) fn table<E>(
        &self,
        span: &Span,
        (stamp, types): (Stamp, u64),
        positions: &[usize],
        cut: impl FnOnce() -> Result<Vec<Span>, E>,
    ) -> Result<(Arc<Table>, usize), E> {
        let now = self.clock.fetch_add(1, Ordering::Relaxed) + 1;
        let same = |table: &&Arc<Table>| table.stamp == stamp && table.types == types;
        let known = self.tables.lock().get(&span.lo).filter(same).cloned();
        if let Some(table) = known {
            table.touch(positions, now);
            return Ok((table, 0));
        }
        let piece = |span| Piece { span, columns: Mutex::default() };
        let pieces = cut()?.into_iter().map(piece).collect();
        let table = Arc::new(Table { stamp, types, pieces, uses: Mutex::new(Some(FxHashMap::default())) });
        table.touch(positions, now);
        let old = self.tables.lock().insert(span.lo.clone(), table.clone());
        Ok((table, old.map_or(0, |old| old.end())))
    }

    /// Forgets the column that was not used for longest; answers its bytes. `None`: there is none.
    pub(super) fn give_up_oldest(&self) -> Option<usize> {
        self.give_up_unused_since(u64::MAX)
    }

    /// As `give_up_oldest`, but only one that no scan has wanted since `scan`.
    pub(super) fn give_up_unused_since(&self, scan: u64) -> Option<usize> {
        let tables = self.tables.lock();
        let oldest = tables.values().filter_map(|table| table.oldest().map(|found| (found, table)));
        let ((last, position), table) = oldest.min_by_key(|((last, _), _)| *last)?;
        (last < scan).then(|| table.forget(position))
    }
}

impl Table {
    /// Keeps columns of a piece, and answers the bytes that this does not take: of columns that another scan
    /// has left there meanwhile, and of all if there are newer contents.
    pub(crate) fn keep(&self, piece: usize, rows: usize, new: Vec<NewColumn>) -> usize {
        let mut uses = self.uses.lock();
        let Some(uses) = &mut *uses else { return new.iter().map(|column| column.bytes).sum() };
        let mut columns = self.pieces[piece].columns.lock();
        columns.rows = Some(rows);
        let mut spare = 0;
        for NewColumn { position, arrays, bytes, .. } in new {
            if columns.arrays.contains_key(&position) {
                spare += bytes;
                continue;
            }
            columns.arrays.insert(position, arrays.into());
            uses.entry(position).or_default().bytes += bytes;
        }
        spare
    }

    fn touch(&self, positions: &[usize], now: u64) {
        if let Some(uses) = &mut *self.uses.lock() {
            for position in positions {
                let of = uses.entry(*position).or_default();
                (of.before, of.last) = (of.last, now);
            }
        }
    }

    /// The scan before the last one that wanted a column; 0: there was none.
    pub(crate) fn wanted_before(&self, position: usize) -> u64 {
        self.uses.lock().as_ref().and_then(|uses| uses.get(&position)).map_or(0, |of| of.before)
    }

    /// The last use and the position of the column that was not used for longest.
    fn oldest(&self) -> Option<(u64, usize)> {
        let uses = self.uses.lock();
        let kept = uses.iter().flatten().filter(|(_, of)| of.bytes > 0);
        kept.map(|(position, of)| (of.last, *position)).min()
    }

    /// Forgets a column. Scans that are at it keep what they hold.
    fn forget(&self, position: usize) -> usize {
        let mut uses = self.uses.lock();
        for piece in &self.pieces {
            piece.columns.lock().arrays.remove(&position);
        }
        let of = uses.as_mut().and_then(|uses| uses.get_mut(&position));
        of.map_or(0, |of| std::mem::take(&mut of.bytes))
    }

    /// There are newer contents: the bytes that these took.
    fn end(&self) -> usize {
        let uses = self.uses.lock().take();
        for piece in &self.pieces {
            piece.columns.lock().arrays.clear();
        }
        uses.into_iter().flatten().map(|(_, of)| of.bytes).sum()
    }
}

impl fmt::Debug for ColumnStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ColumnStore")
    }
}
