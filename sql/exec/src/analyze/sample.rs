//! A sample of rows, each with the same chance. Every row draws a number, and the smallest ones are kept: so the samples of
//! several tables make that of all their rows.

use super::aside;
use crate::cancel::CancelToken;
use crate::catalog::ColumnMap;
use crate::statistics::TARGET;
use crate::table::TableCodec;
use crate::types::Datum;
use crate::{Result, txn_error};
use rand::Rng;
use rand::rngs::StdRng;
use std::sync::Arc;
use storage::engine::Direction;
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
    kept: Vec<Kept>,
    bytes: usize,
    /// Rows that draw a greater number are not among the smallest.
    max: Option<u64>,
}

#[derive(Clone)]
pub(super) struct Kept {
    pub(super) drawn: u64,
    /// Among all rows.
    pub(super) place: u64,
    /// The place of the first of the neighbours that it was picked with; its own if it was picked alone.
    pub(super) stretch: u64,
    /// As it is stored.
    pub(super) bytes: usize,
    pub(super) values: Vec<Datum>,
    /// By column: the row before it has the same value. Empty if it was picked alone.
    pub(super) repeats: Vec<bool>,
}

impl Kept {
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
        budget: Option<Budget>,
        mut random: StdRng,
        cancel: &CancelToken,
    ) -> Result<Option<Sample>> {
        let mut scan = view.scan(codec.span(), Direction::Forward);
        let (mut sample, mut block, mut bytes) = (Sample::default(), KvBlock::default(), 0);
        while scan.next_block(4096, 4 << 20, &mut block).await.map_err(txn_error)? {
            cancel.check()?;
            bytes += block.bytes();
            if budget.is_some_and(|budget| sample.rows > budget.rows || bytes > budget.bytes) {
                return Ok(None);
            }
            let codec = codec.clone();
            (sample, block, random) = aside(move || {
                sample.draw_from(&codec, &block, &mut random)?;
                Ok((sample, block, random))
            })
            .await?;
        }
        Ok(Some(sample))
    }

    fn draw_from(&mut self, codec: &TableCodec, block: &KvBlock, random: &mut StdRng) -> Result<()> {
        for (key, row) in block.iter() {
            self.rows += 1;
            let (drawn, place) = (random.random(), self.rows);
            if self.takes(drawn) {
                let values = decode(codec, key, row)?;
                self.offer(Kept { drawn, place, stretch: place, bytes: row.len(), values, repeats: vec![] });
            }
        }
        Ok(())
    }

    /// Adds the rows of a table below, behind its own.
    pub(super) fn add(&mut self, below: &Sample, columns: &ColumnMap) {
        if let Some(max) = below.max {
            self.narrow(max);
        }
        for kept in &below.kept {
            if self.takes(kept.drawn) {
                let values = columns.up(&kept.values);
                let width = if kept.repeats.is_empty() { 0 } else { values.len() };
                let repeats = (0..width).map(|at| columns.position(at).is_some_and(|at| kept.repeats(at)));
                let (place, stretch) = (self.rows + kept.place, self.rows + kept.stretch);
                self.offer(Kept { place, stretch, values, repeats: repeats.collect(), ..*kept });
            }
        }
        self.rows += below.rows;
    }

    /// In the order in which they were read.
    pub(super) fn kept(&mut self) -> &[Kept] {
        self.cut(SAMPLE);
        self.kept.sort_unstable_by_key(|kept| kept.place);
        &self.kept
    }

    fn takes(&self, drawn: u64) -> bool {
        self.max.is_none_or(|max| drawn <= max)
    }

    pub(super) fn offer(&mut self, row: Kept) {
        if !self.takes(row.drawn) {
            return;
        }
        self.bytes += row.memory();
        self.kept.push(row);
        if self.kept.len() >= SAMPLE + SPARE {
            self.cut(SAMPLE);
        } else if self.bytes > MAX_BYTES {
            self.cut((self.kept.len() * 3 / 4).max(1));
        }
    }

    fn cut(&mut self, rows: usize) {
        if self.kept.len() > rows {
            let max = self.kept.select_nth_unstable_by_key(rows - 1, |kept| kept.drawn).1.drawn;
            self.narrow(max);
        }
    }

    /// Leaves out the rows that draw a greater number.
    pub(super) fn narrow(&mut self, max: u64) {
        if self.takes(max) {
            self.max = Some(max);
            self.kept.retain(|kept| kept.drawn <= max);
            self.bytes = self.kept.iter().map(Kept::memory).sum();
        }
    }
}

pub(super) fn decode(codec: &TableCodec, key: &[u8], row: &[u8]) -> Result<Vec<Datum>> {
    let mut values = vec![Datum::Null; codec.width()];
    codec.decode(key, row, codec.live_columns(), &mut values)?;
    Ok(values)
}
