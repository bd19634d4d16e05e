//! A sample of a large table: short key ranges from across its key space.
//!
//! A span of keys is halved between its first and its last key. The table is cut so into cells of about the same size, and in
//! each cell one half after the other is drawn until a key range is left. Each of its rows represents as many as the inverse of
//! the chance that it had (Knuth's estimate of the size of a tree). So the expected count is right however the keys are spread
//! and however wrong the engine is about its bytes; good guesses only make it vary less. The work grows with the logarithm of
//! the table's rows.

use super::blocking_task;
use super::sample::{Sample, SampledRow, fetch, full_bytes};
use rand::RngExt;
use rand::rngs::StdRng;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::key_kind;
use sql_catalog::txn_error;
use sql_plan::table::TableCodec;
use sql_types::Result;
use sql_types::types::{Datum, compare};
use std::cmp::Ordering;
use storage::engine::{Direction, ReadMode, Span};
use storage::row::full_length;
use txn::{KvBlock, ReadView, Scan};

/// Cells of a table; of one with wide rows only as many as have key ranges of `ALL_BYTES`.
const CELLS: usize = 512;
const MIN_CELLS: usize = 16;
const ALL_BYTES: usize = 32 << 20;
/// Rows and bytes of a key range at most.
const KEY_RANGE_ROWS: usize = 128;
const KEY_RANGE_BYTES: usize = 256 << 10;
/// Bytes from which the halves of a cell are weighed on the way to its key range: of fewer the engine counts the entries.
const ESTIMATED_BYTES: u64 = 4 << 20;
/// The first cells are weighed even below that. Counting for all of them would read a table of a million rows four times.
const COUNTED_CELLS: usize = 64;
/// The smallest share of a half: rows that are in memory have next to no bytes.
const MIN_SHARE: f64 = 0.1;
/// The share of the table that may be short of rows in the sample, so that one unlikely key range does not empty it.
const THIN: f64 = 0.1;

struct Cell {
    span: Span,
    /// Of the table, as far as is known.
    share: f64,
    /// Half of its parent's if it was not weighed.
    bytes: u64,
    /// Its first key and that of a row beyond a key range from there, if it is known to have one.
    head: Option<(Vec<u8>, Vec<u8>)>,
    /// Its last key, if that is known. Each half inherits one of the two, which saves it a scan.
    last: Option<Vec<u8>>,
}

impl Cell {
    /// Bytes come first: a share has the errors of all halvings before it.
    fn by_size(&self, other: &Cell) -> Ordering {
        self.bytes.cmp(&other.bytes).then(self.share.total_cmp(&other.share))
    }
}

enum Found {
    KeyRange(KvBlock),
    Halves([Cell; 2]),
}

/// Where a read has stopped.
enum Reach {
    End,
    Limit,
}

struct Walk<'w> {
    view: &'w ReadView,
    cancel: &'w CancelToken,
    /// The maximum that one probe has read.
    widest: usize,
    /// Part of a load is not yet where the engine would count its bytes.
    is_resolving: bool,
}

/// The sample; its `rows` are an estimate. It takes thousands of short scans, so it runs on a thread that may wait for the disk.
pub(super) async fn sample(
    codec: &TableCodec,
    view: &ReadView,
    is_resolving: bool,
    mut random: StdRng,
    cancel: &CancelToken,
) -> Result<Sample> {
    let mut walk = Walk { view, cancel, widest: 1, is_resolving };
    let (mut sample, mut weights, mut rows) = (Sample::default(), vec![], 0.0_f64);
    for mut cell in walk.cells(codec.span()).await? {
        let share = cell.share;
        let key_range = loop {
            match walk.look(&cell, ESTIMATED_BYTES).await? {
                Found::KeyRange(key_range) => break key_range,
                Found::Halves([low, high]) => {
                    cell = if random.random::<f64>() * cell.share < low.share { low } else { high };
                }
            }
        };
        let (weight, first) = (share / cell.share, rows as u64);
        let before = walk.last(Span { lo: codec.span().lo, hi: cell.span.lo }).await?;
        let mut before = match before.is_empty() {
            true => None,
            false => Some(fetch(view, codec, before.key(0), before.row(0)).await?),
        };
        for (at, place) in (0..key_range.len()).zip(first..) {
            let row = key_range.row(at);
            let values = fetch(view, codec, key_range.key(at), row).await?;
            let repeats = repeats(codec, before.as_deref(), &values);
            before = Some(values.clone());
            // The smallest of the numbers that all the rows it represents would draw.
            let drawn = (random.random::<u64>() as f64 / weight) as u64;
            sample.offer(SampledRow {
                drawn,
                place,
                key_range: first,
                bytes: full_length(row),
                values,
                repeats,
            });
        }
        weights.push((weight, weight * key_range.len() as f64));
        rows += weight * key_range.len() as f64;
    }
    sample.rows = rows.round() as u64;
    sample.narrow((u64::MAX as f64 / usual_weight(weights, rows)) as u64);
    Ok(sample)
}

/// The greatest weight but for those of `THIN` of the rows. Each weight comes with the rows that its key range represents.
fn usual_weight(mut weights: Vec<(f64, f64)>, rows: f64) -> f64 {
    weights.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut heavier = 0.0;
    let usual = weights.into_iter().find(|(_, own)| {
        heavier += own;
        heavier > THIN * rows
    });
    usual.map_or(1.0, |(weight, _)| weight)
}

fn repeats(codec: &TableCodec, before: Option<&[Datum]>, values: &[Datum]) -> Vec<bool> {
    let repeats = |(at, (before, value)): (usize, (&Datum, &Datum))| {
        let ty = codec.column_type(at).oid;
        (key_kind(ty).is_some() || matches!(value, Datum::Enum(_))) && compare(ty, before, value).is_eq()
    };
    before.into_iter().flatten().zip(values).enumerate().map(repeats).collect()
}

impl Walk<'_> {
    /// Halves the largest cell until there are enough; they come in the order of their keys.
    async fn cells(&mut self, span: Span) -> Result<Vec<Cell>> {
        let bytes = self.bytes(&span).await?;
        let (mut open, mut done) = (vec![Cell { span, share: 1.0, bytes, head: None, last: None }], vec![]);
        while open.len() + done.len() < (ALL_BYTES / self.widest).clamp(MIN_CELLS, CELLS)
            && let Some(largest) = (0..open.len()).max_by(|a, b| open[*a].by_size(&open[*b]))
        {
            let min_estimated = if open.len() + done.len() < COUNTED_CELLS { 0 } else { ESTIMATED_BYTES };
            let cell = open.swap_remove(largest);
            match self.look(&cell, min_estimated).await? {
                Found::KeyRange(_) => done.push(cell),
                Found::Halves(halves) => open.extend(halves),
            }
        }
        done.append(&mut open);
        done.sort_by(|a, b| a.span.lo.cmp(&b.span.lo));
        Ok(done)
    }

    /// `min_estimated`: the bytes from which halves are weighed.
    async fn look(&mut self, cell: &Cell, min_estimated: u64) -> Result<Found> {
        self.cancel.check()?;
        // Each poll wakes a thread, which costs more than a probe. So it ends only when its time for blocking reads is over.
        if ReadMode::of_thread() == ReadMode::CacheOnly {
            tokio::task::yield_now().await;
        }
        let (first, beyond) = match &cell.head {
            Some(head) => head.clone(),
            None => match self.first_rows(&cell.span).await? {
                (rows, Reach::End) => return Ok(Found::KeyRange(rows)),
                (rows, Reach::Limit) => (rows.key(0).to_vec(), rows.key(rows.len() - 1).to_vec()),
            },
        };
        let last = match &cell.last {
            Some(last) => Some(last.clone()),
            None => self.last(cell.span.clone()).await?.iter().next().map(|(last, _)| last.to_vec()),
        };
        let Some(middle) = last.as_ref().and_then(|last| middle(&first, last)) else {
            return Ok(Found::KeyRange(self.first_rows(&cell.span).await?.0));
        };
        let head = (beyond < middle).then_some((first, beyond));
        let [low, high] = self.halves(cell, middle, min_estimated).await?;
        Ok(Found::Halves([Cell { head, ..low }, Cell { last, ..high }]))
    }

    /// The first rows of a span, up to one more than a key range has.
    async fn first_rows(&mut self, span: &Span) -> Result<(KvBlock, Reach)> {
        let mut scan = self.scan(span.clone(), Direction::Forward).await?;
        let (mut rows, mut block) = (KvBlock::default(), KvBlock::default());
        while rows.len() <= KEY_RANGE_ROWS && (rows.len() < 2 || full_bytes(&rows) < KEY_RANGE_BYTES) {
            let wanted = KEY_RANGE_ROWS + 1 - rows.len();
            if !scan.next_block_blocking(wanted, KEY_RANGE_BYTES, &mut block).map_err(txn_error)? {
                return Ok((rows, Reach::End));
            }
            block.iter().for_each(|(key, row)| rows.push(key, row));
        }
        self.widest = self.widest.max(rows.bytes());
        Ok((rows, Reach::Limit))
    }

    async fn scan(&self, span: Span, direction: Direction) -> Result<Scan> {
        let mut scan = self.view.scan(span, direction);
        scan.close_timestamp().await.map_err(txn_error)?;
        Ok(scan)
    }

    async fn halves(&self, cell: &Cell, middle: Vec<u8>, min_estimated: u64) -> Result<[Cell; 2]> {
        let low = Span { lo: cell.span.lo.clone(), hi: middle.clone() };
        let high = Span { lo: middle, hi: cell.span.hi.clone() };
        let (below, above) = match cell.bytes >= min_estimated {
            true => (self.bytes(&low).await?, self.bytes(&high).await?),
            false => (cell.bytes / 2, cell.bytes / 2),
        };
        let part = ((below + 1) as f64 / (below + above + 2) as f64).clamp(MIN_SHARE, 1.0 - MIN_SHARE);
        Ok([
            Cell { span: low, share: cell.share * part, bytes: below, head: None, last: None },
            Cell { span: high, share: cell.share * (1.0 - part), bytes: above, head: None, last: None },
        ])
    }

    /// The last row of a span, if it has any.
    async fn last(&self, span: Span) -> Result<KvBlock> {
        let (mut scan, mut block) = (self.scan(span, Direction::Reverse).await?, KvBlock::default());
        scan.next_block_blocking(1, KEY_RANGE_BYTES, &mut block).map_err(txn_error)?;
        Ok(block)
    }

    async fn bytes(&self, span: &Span) -> Result<u64> {
        if self.is_resolving { Ok(0) } else { bytes_of(self.view, span.clone()).await }
    }
}

/// What the engine says that a span takes, old versions included.
pub(super) async fn bytes_of(view: &ReadView, span: Span) -> Result<u64> {
    if ReadMode::of_thread() == ReadMode::Block {
        return view.approx_bytes(&span).map_err(txn_error);
    }
    let view = view.clone();
    blocking_task(move || view.approx_bytes(&span).map_err(txn_error)).await
}

/// A bound above the first key and not above the last one. It ends where they differ first, so that no whole key is a
/// beginning of it: a scan takes no such bound.
fn middle(first: &[u8], last: &[u8]) -> Option<Vec<u8>> {
    let at = first.iter().zip(last).position(|(a, b)| a != b)?;
    let between = first[at] + last[at].checked_sub(first[at])?.div_ceil(2);
    Some([&first[..at], &[between]].concat())
}
