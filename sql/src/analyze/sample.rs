//! A sample of rows, each with the same chance. Every row draws a number, and the least ones are kept: so the samples of
//! several tables make that of all their rows.

use crate::cancel::CancelToken;
use crate::catalog::ColumnMap;
use crate::statistics::TARGET;
use crate::table::TableCodec;
use crate::types::Datum;
use crate::{Result, txn_error};
use rand::Rng;
use storage::engine::Direction;
use txn::{KvBlock, ReadView};

/// Rows of a sample: enough for a histogram of `TARGET` steps (PostgreSQL takes 300 a step).
const SAMPLE: usize = 300 * TARGET;
/// Rows beyond them that are gathered before the least are sought.
const SPARE: usize = SAMPLE / 4;

#[derive(Clone, Default)]
pub(super) struct Sample {
    /// All that were seen.
    pub(super) rows: u64,
    kept: Vec<Kept>,
    /// Rows that draw a greater number are not among the least.
    most: Option<u64>,
}

#[derive(Clone)]
struct Kept {
    drawn: u64,
    /// Among all rows.
    place: u64,
    values: Vec<Datum>,
}

impl Sample {
    /// Reads a whole table, on a thread that may wait.
    pub(super) fn of(codec: &TableCodec, view: &ReadView, cancel: &CancelToken) -> Result<Sample> {
        let mut scan = view.scan(codec.span(), Direction::Forward);
        let (mut sample, mut block, mut random) = (Sample::default(), KvBlock::default(), rand::rng());
        while scan.next_block_blocking(4096, 4 << 20, &mut block).map_err(txn_error)? {
            cancel.check()?;
            for (key, row) in block.iter() {
                sample.rows += 1;
                let drawn = random.random();
                if sample.takes(drawn) {
                    let mut values = vec![Datum::Null; codec.width()];
                    codec.decode(key, row, codec.live_columns(), &mut values)?;
                    sample.keep(Kept { drawn, place: sample.rows, values });
                }
            }
        }
        Ok(sample)
    }

    /// Adds the rows of a table below, behind its own.
    pub(super) fn add(&mut self, below: &Sample, columns: &ColumnMap) {
        for Kept { drawn, place, values } in &below.kept {
            if self.takes(*drawn) {
                self.keep(Kept { drawn: *drawn, place: self.rows + place, values: columns.up(values) });
            }
        }
        self.rows += below.rows;
    }

    /// In the order in which they were read.
    pub(super) fn values(&mut self) -> Vec<&[Datum]> {
        self.cut();
        self.kept.sort_unstable_by_key(|kept| kept.place);
        self.kept.iter().map(|kept| &kept.values[..]).collect()
    }

    fn takes(&self, drawn: u64) -> bool {
        self.most.is_none_or(|most| drawn <= most)
    }

    fn keep(&mut self, row: Kept) {
        self.kept.push(row);
        if self.kept.len() >= SAMPLE + SPARE {
            self.cut();
        }
    }

    fn cut(&mut self) {
        if self.kept.len() > SAMPLE {
            self.most = Some(self.kept.select_nth_unstable_by_key(SAMPLE - 1, |kept| kept.drawn).1.drawn);
            self.kept.truncate(SAMPLE);
        }
    }
}
