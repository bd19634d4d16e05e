//! A uniform sample of rows. Each row gets a random number and the rows with the smallest numbers are retained, so the samples
//! of several tables merge into a sample of all their rows.

use super::blocking_task;
use crate::access::out_of_line::{ValueSource, any_out_of_line, inline_rows};
use rand::RngExt;
use rand::rngs::StdRng;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::ColumnMap;
use sql_catalog::statistics::TARGET;
use sql_catalog::txn_error;
use sql_plan::table::TableCodec;
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;
use storage::engine::Direction;
use storage::row::full_length;
use txn::{KvBlock, ReadView};

/// Rows of a sample: enough for a histogram of `TARGET` steps (PostgreSQL takes 300 a step).
const SAMPLE: usize = 300 * TARGET;
/// Rows beyond them that are gathered before the smallest are sought.
const SPARE: usize = SAMPLE / 4;
/// Memory of a sample: of wide rows it has fewer.
const MAX_BYTES: usize = 64 << 20;

#[derive(Clone, Default)]
pub(super) struct Sample {
    /// All that it represents.
    pub(super) rows: u64,
    sampled: Vec<SampledRow>,
    bytes: usize,
    /// Rows that draw a greater number are not among the smallest.
    max: Option<u64>,
}

#[derive(Clone)]
pub(super) struct SampledRow {
    pub(super) drawn: u64,
    /// Among all rows.
    pub(super) place: u64,
    /// The place of the first of the neighbours that it was picked with; its own if it was picked alone.
    pub(super) key_range: u64,
    /// As it is stored, with its values in line.
    pub(super) bytes: usize,
    pub(super) values: Vec<Datum>,
    /// By column: the row before it has the same value. Empty if it was picked alone.
    pub(super) repeats: Vec<bool>,
}

impl SampledRow {
    pub(super) fn repeats(&self, column: usize) -> bool {
        self.repeats.get(column) == Some(&true)
    }

    fn memory(&self) -> usize {
        self.bytes + size_of_val(&self.values[..])
    }
}

/// Rows and bytes at which the reading of a whole table is given up.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) rows: u64,
    pub(super) bytes: usize,
}

impl Sample {
    /// Reads a whole table; `None`: it is beyond the budget.
    pub(super) async fn of_all(
        codec: &Arc<TableCodec>,
        view: &ReadView,
        budget: Budget,
        mut random: StdRng,
        cancel: &CancelToken,
    ) -> Result<Option<Sample>> {
        let mut scan = view.scan(codec.span(), Direction::Forward);
        let (mut sample, mut block, mut bytes) = (Sample::default(), KvBlock::default(), 0);
        while scan.next_block(4096, 4 << 20, &mut block).await.map_err(txn_error)? {
            cancel.check()?;
            bytes += full_bytes(&block);
            if sample.rows > budget.rows || bytes > budget.bytes {
                return Ok(None);
            }
            if !any_out_of_line(&block, codec.live_columns()) {
                (sample, block, random) = sample.draw_off_thread(codec.clone(), block, random).await?;
                continue;
            }
            let mut rows = 0..block.len();
            while !rows.is_empty() {
                cancel.check()?;
                let inlined = inline_rows(view, codec, codec.live_columns(), &block, &mut rows).await?;
                (sample, _, random) = sample.draw_off_thread(codec.clone(), inlined, random).await?;
            }
        }
        Ok(Some(sample))
    }

    async fn draw_off_thread(
        mut self,
        codec: Arc<TableCodec>,
        block: KvBlock,
        mut random: StdRng,
    ) -> Result<(Sample, KvBlock, StdRng)> {
        blocking_task(move || {
            self.draw_from(&codec, &block, &mut random)?;
            Ok((self, block, random))
        })
        .await
    }

    fn draw_from(&mut self, codec: &TableCodec, block: &KvBlock, random: &mut StdRng) -> Result<()> {
        for (key, row) in block.iter() {
            self.rows += 1;
            let (drawn, place) = (random.random(), self.rows);
            if self.takes(drawn) {
                let values = decode(codec, key, row)?;
                self.offer(SampledRow {
                    drawn,
                    place,
                    key_range: place,
                    bytes: row.len(),
                    values,
                    repeats: vec![],
                });
            }
        }
        Ok(())
    }

    /// Adds the rows of a table below, behind its own.
    pub(super) fn add(&mut self, below: &Sample, columns: &ColumnMap) {
        if let Some(max) = below.max {
            self.narrow(max);
        }
        for sampled in &below.sampled {
            if self.takes(sampled.drawn) {
                let values = columns.up(&sampled.values);
                let width = if sampled.repeats.is_empty() { 0 } else { values.len() };
                let repeats = (0..width).map(|at| columns.position(at).is_some_and(|at| sampled.repeats(at)));
                let (place, key_range) = (self.rows + sampled.place, self.rows + sampled.key_range);
                self.offer(SampledRow { place, key_range, values, repeats: repeats.collect(), ..*sampled });
            }
        }
        self.rows += below.rows;
    }

    /// In the order in which they were read.
    pub(super) fn sampled(&mut self) -> &[SampledRow] {
        self.cut(SAMPLE);
        self.sampled.sort_unstable_by_key(|sampled| sampled.place);
        &self.sampled
    }

    fn takes(&self, drawn: u64) -> bool {
        self.max.is_none_or(|max| drawn <= max)
    }

    pub(super) fn offer(&mut self, row: SampledRow) {
        if !self.takes(row.drawn) {
            return;
        }
        self.bytes += row.memory();
        self.sampled.push(row);
        if self.sampled.len() >= SAMPLE + SPARE {
            self.cut(SAMPLE);
        } else if self.bytes > MAX_BYTES {
            self.cut((self.sampled.len() * 3 / 4).max(1));
        }
    }

    fn cut(&mut self, rows: usize) {
        if self.sampled.len() > rows {
            let max = self.sampled.select_nth_unstable_by_key(rows - 1, |sampled| sampled.drawn).1.drawn;
            self.narrow(max);
        }
    }

    /// Leaves out the rows that draw a greater number.
    pub(super) fn narrow(&mut self, max: u64) {
        if self.takes(max) {
            self.max = Some(max);
            self.sampled.retain(|sampled| sampled.drawn <= max);
            self.bytes = self.sampled.iter().map(SampledRow::memory).sum();
        }
    }
}

/// Returns the bytes of a block with its out-of-line values.
pub(super) fn full_bytes(block: &KvBlock) -> usize {
    block.iter().map(|(key, row)| key.len() + full_length(row)).sum()
}

/// Decodes a row that may have out-of-line values.
pub(super) async fn fetch(view: &ReadView, codec: &TableCodec, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
    decode(codec, key, &ValueSource::View(view).inline(codec, (key, row), codec.live_columns()).await?)
}

fn decode(codec: &TableCodec, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
    let mut values = vec![Datum::Null; codec.width()];
    codec.decode(key, row, codec.live_columns(), &mut values)?;
    Ok(values)
}
