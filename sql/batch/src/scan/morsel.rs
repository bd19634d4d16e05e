//! One morsel of rows, batch by batch: columns that are in memory, beside those that have to be read.
//!
//! What is read is cached as far as there is memory for it (`columns`), a batch at a time, so that a morsel that is not cached
//! costs no more than the current batch. Batches end at the same rows in each scan: after `BATCH_ROWS` of them, or
//! after `BATCH_BYTES` of stored rows and their out-of-line values, whichever columns are read.

use crate::decode::RowDecoder;
use crate::env::QueryEnv;
use crate::leaf::BATCH_ROWS;
use crate::size::BATCH_BYTES;
use datafusion::arrow::array::ArrayRef;
use datafusion::execution::memory_pool::MemoryPool;
use sql_catalog::txn_error;
use sql_plan::table::{TableCodec, is_out_of_line};
use sql_runtime::access::out_of_line::inline_rows;
use sql_runtime::resources::columns::{Cached, Slot, Table};
use sql_runtime::resources::memory::QueryMemory;
use sql_types::{Result, SqlError};
use std::ops::Range;
use std::sync::Arc;
use storage::engine::{Direction, Span};
use storage::row::full_length;
use txn::{KvBlock, Scan};

/// Rows and bytes that a block holds at most.
const BLOCK_ROWS: usize = 2048;
const BLOCK_BYTES: usize = BATCH_BYTES;

pub(super) struct MorselReader {
    /// By wanted column; `None`: it is being read.
    known: Vec<Option<Arc<[ArrayRef]>>>,
    /// Batches that went out, and the rows in them.
    batches: usize,
    rows: usize,
    source: MorselSource,
    cache_filler: Option<CacheFiller>,
}

enum MorselSource {
    /// Every column is known, of so many rows.
    Memory(usize),
    Rows(Box<Rows>),
}

impl MorselReader {
    /// Reads a span for nobody but this scan.
    pub(super) async fn of_span(
        codec: &TableCodec,
        env: &QueryEnv,
        span: &Span,
        positions: &[usize],
    ) -> Result<MorselReader> {
        let source = MorselSource::Rows(Box::new(Rows::open(codec, env, span, positions).await?));
        let known = vec![None; positions.len()];
        Ok(MorselReader { known, batches: 0, rows: 0, source, cache_filler: None })
    }

    /// Morsel `at` of a table whose columns are cached.
    pub(super) async fn of_table(
        codec: &TableCodec,
        env: &QueryEnv,
        (table, at): (&Arc<Table>, usize),
        positions: &[usize],
        memory: &Arc<dyn MemoryPool>,
    ) -> Result<MorselReader> {
        let known: Vec<_> =
            positions.iter().map(|own| table.batches(Slot::of(codec, *own), at as u64)).collect();
        let missing = positions.iter().zip(&known).filter(|(_, known)| known.is_none());
        let missing: Vec<usize> = missing.map(|(position, _)| *position).collect();
        let (source, cache_filler) = match table.get(Slot::Rows, at as u64) {
            Some(Cached::Rows(rows)) if missing.is_empty() => (MorselSource::Memory(rows), None),
            _ => {
                let rows = Rows::open(codec, env, &table.spans[at], &missing).await?;
                let slots = missing.iter().map(|position| Slot::of(codec, *position));
                (MorselSource::Rows(Box::new(rows)), Some(CacheFiller::new(table, at, slots, memory)))
            }
        };
        Ok(MorselReader { known, batches: 0, rows: 0, source, cache_filler })
    }

    /// The rows that have gone out.
    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    /// Whether no row has to be read.
    pub(super) fn is_cached(&self) -> bool {
        matches!(self.source, MorselSource::Memory(_))
    }

    /// The next batch and its number of rows. On a thread that may wait for the disk.
    pub(super) async fn next(
        &mut self,
        codec: &TableCodec,
        env: &QueryEnv,
    ) -> Result<Option<(Vec<ArrayRef>, usize)>> {
        let (read, count) = match &mut self.source {
            MorselSource::Memory(rows) => {
                let cached = self.known.iter().flatten().find_map(|arrays| arrays.get(self.batches));
                (vec![], cached.map_or((*rows - self.rows).min(BATCH_ROWS), |array| array.len()))
            }
            MorselSource::Rows(rows) => rows.next(codec, env).await?,
        };
        if count == 0 {
            if let Some(cache_filler) = self.cache_filler.take() {
                cache_filler.finish(self.rows);
            }
            return Ok(None);
        }
        if self.cache_filler.as_mut().is_some_and(|cache_filler| !cache_filler.add(&read)) {
            self.cache_filler = None;
        }
        let mut read = read.into_iter();
        let columns = self.known.iter().map(|known| match known {
            Some(arrays) => arrays.get(self.batches).cloned(),
            None => read.next(),
        });
        let columns: Option<Vec<ArrayRef>> = columns.collect();
        // Rows under one stamp are the same rows.
        let columns = columns.filter(|columns| columns.iter().all(|column| column.len() == count));
        let columns = columns.ok_or_else(|| SqlError::internal("cached columns of other rows"))?;
        self.batches += 1;
        self.rows += count;
        Ok(Some((columns, count)))
    }
}

/// Stored rows that are being decoded into columns.
struct Rows {
    scan: Scan,
    decoder: RowDecoder,
    block: KvBlock,
    /// The next row of the block.
    at: usize,
    ended: bool,
}

impl Rows {
    async fn open(codec: &TableCodec, env: &QueryEnv, span: &Span, positions: &[usize]) -> Result<Rows> {
        let mut scan = env.view.scan(span.clone(), Direction::Forward);
        scan.close_timestamp().await.map_err(txn_error)?;
        let decoder = RowDecoder::new(codec, positions, BATCH_ROWS);
        Ok(Rows { scan, decoder, block: KvBlock::default(), at: 0, ended: false })
    }

    /// No rows: the end.
    async fn next(&mut self, codec: &TableCodec, env: &QueryEnv) -> Result<(Vec<ArrayRef>, usize)> {
        let mut bytes = 0;
        while self.decoder.rows() < BATCH_ROWS && bytes < BATCH_BYTES && !self.ended {
            if self.at == self.block.len() {
                env.cancel.check()?;
                let more = self.scan.next_block_blocking(BLOCK_ROWS, BLOCK_BYTES, &mut self.block);
                (self.at, self.ended) = (0, !more.map_err(txn_error)?);
            }
            let (mut to, end) = (self.at, self.block.len().min(self.at + BATCH_ROWS - self.decoder.rows()));
            let mut lacks_values = false;
            while to < end && bytes < BATCH_BYTES {
                let row = self.block.row(to);
                lacks_values |= is_out_of_line(row, self.decoder.stored());
                (to, bytes) = (to + 1, bytes + full_length(row));
            }
            match lacks_values {
                true => self.push_inlined(codec, env, self.at..to).await?,
                false => self.decoder.push(codec, &self.block, self.at..to)?,
            }
            self.at = to;
        }
        let rows = self.decoder.rows();
        Ok((self.decoder.finish(), rows))
    }

    async fn push_inlined(
        &mut self,
        codec: &TableCodec,
        env: &QueryEnv,
        mut rows: Range<usize>,
    ) -> Result<()> {
        while !rows.is_empty() {
            env.cancel.check()?;
            let inlined =
                inline_rows(&env.view, codec, self.decoder.stored(), &self.block, &mut rows).await?;
            self.decoder.push(codec, &inlined, 0..inlined.len())?;
        }
        Ok(())
    }
}

/// Collects what is read, for later scans. Dropped before the end, it gives its memory back.
struct CacheFiller {
    table: Arc<Table>,
    morsel: usize,
    new: Vec<NewColumn>,
    memory: Arc<dyn MemoryPool>,
}

/// A column that is being read, and the bytes that it takes.
struct NewColumn {
    slot: Slot,
    /// See `Table::wanted_before`.
    before: u64,
    arrays: Vec<ArrayRef>,
    bytes: usize,
}

impl CacheFiller {
    fn new(
        table: &Arc<Table>,
        morsel: usize,
        slots: impl Iterator<Item = Slot>,
        memory: &Arc<dyn MemoryPool>,
    ) -> CacheFiller {
        let column = |slot| NewColumn { slot, before: table.wanted_before(slot), arrays: vec![], bytes: 0 };
        let new = slots.map(column).collect();
        CacheFiller { table: table.clone(), morsel, new, memory: memory.clone() }
    }

    /// `false`: there is no memory for it.
    fn add(&mut self, batch: &[ArrayRef]) -> bool {
        let Some(memory) = self.memory.downcast_ref::<QueryMemory>() else { return false };
        for (column, array) in self.new.iter_mut().zip(batch) {
            let bytes = array.get_array_memory_size();
            if !memory.keep(bytes, column.before) {
                return false;
            }
            column.bytes += bytes;
            column.arrays.push(array.clone());
        }
        true
    }

    fn finish(mut self, rows: usize) {
        let morsel = self.morsel as u64;
        self.table.keep(Slot::Rows, morsel, Cached::Rows(rows), 0);
        for NewColumn { slot, arrays, bytes, .. } in std::mem::take(&mut self.new) {
            self.give_up(self.table.keep(slot, morsel, Cached::Batches(arrays.into()), bytes));
        }
    }

    fn give_up(&self, bytes: usize) {
        if let Some(memory) = self.memory.downcast_ref::<QueryMemory>() {
            memory.give_up(bytes);
        }
    }
}

impl Drop for CacheFiller {
    fn drop(&mut self) {
        self.give_up(self.new.iter().map(|column| column.bytes).sum());
    }
}
