//! Where a scan's columns come from.
//!
//! Small reads, and reads by key or index, go through a `Cursor`, block by block. A table of thousands of rows, and one that
//! requests a columnar copy, is read in `morsels`. The child tables are read so one after the other.

use super::cut::{copy_of, is_allowed, serves};
use super::morsels::{Morsels, Taker};
use super::scan_filter::{Passed, ScanFilter};
use super::top_k::Best;
use super::{ChildTable, ONE_PARTITION, Piece, ScanPlan};
use crate::decode::{RowDecoder, shows_writers};
use crate::env::QueryEnv;
use crate::leaf::BATCH_ROWS;
use crate::size::BATCH_BYTES;
use datafusion::arrow::array::ArrayRef;
use datafusion::execution::memory_pool::MemoryPool;
use sql_plan::plan::{Access, TableRead};
use sql_plan::table::Columnar;
use sql_runtime::access::read::Cursor;
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use storage::engine::Span;
use storage::segment::{Chunk, Contents};
use tokio::sync::OnceCell;
use txn::KvBlock;

/// Rows from which the columns of a table that is read whole stay in memory.
const MIN_CACHED_ROWS: f64 = 5000.0;

/// What is left of some rows behind the filter.
pub(super) struct Filtered {
    pub(super) batches: Vec<Passed>,
    /// How many were looked at.
    pub(super) rows: usize,
    pub(super) origin: Origin,
}

pub(super) enum Origin {
    Rows,
    /// Columns that an earlier scan has made of rows.
    CachedRows,
    Segment,
    /// A segment whose file was not needed.
    CachedSegment,
    /// The changed rows of a segment that has none to give itself.
    Skipped,
}

impl Filtered {
    pub(super) fn none(origin: Origin) -> Filtered {
        Filtered { batches: vec![], rows: 0, origin }
    }

    pub(super) fn of(
        scan_filter: &ScanFilter,
        columns: &[ArrayRef],
        rows: usize,
        origin: Origin,
    ) -> Result<Filtered> {
        Ok(Filtered { batches: scan_filter.sift_all(columns, rows)?.into_iter().collect(), rows, origin })
    }
}

/// How a scan is run.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScanMode {
    /// It is of many rows; it has several partitions.
    pub(super) large: bool,
    pub(super) parallel: bool,
}

impl ScanMode {
    fn by_morsels(self, Part { read, positions, rows, .. }: &Part) -> bool {
        let is_worth_caching = read.access.is_whole() && *rows >= MIN_CACHED_ROWS;
        let is_requested = (is_worth_caching || read.codec.columnar_format().mode == Columnar::On)
            && !shows_writers(positions, read.codec.width());
        // A part of a table may be a few rows, read repeatedly by one thread.
        let is_long = self.large && ((self.parallel && *rows >= ONE_PARTITION) || read.access.is_whole());
        // Only a lookup has a filter over stored rows.
        matches!(read.access, Access::Rows(_)) && read.filter.is_none() && (is_long || is_requested)
    }

    /// Whether a scan that began now would read segments of the table, or of a child table.
    pub(super) fn reads_copy(
        self,
        plan: &ScanPlan,
        child_table: Option<&ChildTable>,
        env: &QueryEnv,
    ) -> bool {
        Part::of(plan, 0, child_table).is_ok_and(|part| {
            let codec = &part.read.codec;
            self.by_morsels(&part)
                && is_allowed(env)
                && copy_of(codec, env).iter().any(|segment| serves(segment, codec, &part.positions))
        })
    }
}

/// What the partitions of one run share.
#[derive(Debug, Default)]
pub(super) struct Shared {
    /// The tables that it reads.
    tables: OnceCell<Vec<Share>>,
    pub(super) best: Arc<Best>,
}

/// A table of one run.
#[derive(Debug)]
struct Share {
    /// Its position in the partition tree, if there is one.
    child_table: usize,
    /// In a task: the part of the table that is read.
    piece: Option<Piece>,
    is_begun: AtomicBool,
    morsels: Arc<Morsels>,
}

/// One partition's input.
pub(super) struct Input {
    plan: Arc<ScanPlan>,
    env: Arc<QueryEnv>,
    memory: Arc<dyn MemoryPool>,
    manner: ScanMode,
    scan_filter: ScanFilter,
    shared: Arc<Shared>,
    /// Position of the next table among those of the run.
    next: usize,
    reading: Option<(Part, InputSource)>,
}

/// A table with the columns that are read of it.
pub(super) struct Part {
    child_table: usize,
    pub(super) read: Arc<TableRead>,
    pub(super) positions: Vec<usize>,
    pub(super) rows: f64,
    /// Of the whole table, if a task reads only a part of it.
    pub(super) table_rows: f64,
    /// In a task: what is read in place of the access path.
    pub(super) span: Option<Span>,
}

impl Part {
    /// The scan's table, or the child table at that place of its partition tree.
    fn of(plan: &ScanPlan, place: usize, child_table: Option<&ChildTable>) -> Result<Part> {
        let (read, rows) = child_table.map_or((&plan.read, plan.size.all), |own| (&own.read, own.size.all));
        let positions = match child_table {
            Some(child_table) => child_table.positions(&plan.positions, plan.read.codec.width())?,
            None => plan.positions.clone(),
        };
        Ok(Part { child_table: place, read: read.clone(), positions, rows, table_rows: rows, span: None })
    }

    /// The decoded column of that number in a segment.
    pub(super) fn chunk<'c>(&self, contents: &'c Contents, column: usize) -> Option<&'c Chunk> {
        contents.chunk(self.read.codec.column_id(self.positions[column])?)
    }
}

enum InputSource {
    /// A read by one partition; opened by the first call. `true`: the cursor's block is new.
    Rows {
        cursor: Option<(Cursor, bool)>,
        decoder: RowDecoder,
    },
    Morsels(Taker),
}

impl Input {
    pub(super) fn new(
        plan: &Arc<ScanPlan>,
        env: &Arc<QueryEnv>,
        manner: ScanMode,
        shared: Arc<Shared>,
        scan_filter: ScanFilter,
        memory: Arc<dyn MemoryPool>,
    ) -> Input {
        Input {
            plan: plan.clone(),
            env: env.clone(),
            memory,
            manner,
            scan_filter,
            shared,
            next: 0,
            reading: None,
        }
    }

    /// Whether rows that go out early spare reading others.
    pub(super) fn is_urgent(&self) -> bool {
        self.scan_filter.has_first_rows()
    }

    /// A share begins within a segment, so its first batch is small: later ones must not pass it.
    pub(super) fn keeps_order(&self) -> bool {
        self.plan.pieces.is_some() && !self.manner.parallel
    }

    /// The child table that what came last is of.
    pub(super) fn child_table(&self) -> Option<&ChildTable> {
        self.plan.partition_tree.as_ref()?.child_tables.get(self.reading.as_ref()?.0.child_table)
    }

    pub(super) async fn next(&mut self) -> Result<Option<Filtered>> {
        loop {
            let sifted = match &mut self.reading {
                None => None,
                Some((part, InputSource::Rows { cursor, decoder })) => {
                    let batch = next_rows(part, &self.env, cursor, decoder).await?;
                    batch
                        .map(|(columns, rows)| Filtered::of(&self.scan_filter, &columns, rows, Origin::Rows))
                        .transpose()?
                }
                Some((part, InputSource::Morsels(taker))) => {
                    taker.next(part, &self.env, &self.scan_filter).await?
                }
            };
            if sifted.is_some() {
                return Ok(sifted);
            }
            self.reading = self.next_table().await?;
            if self.reading.is_none() {
                return Ok(None);
            }
        }
    }

    /// The next table that has work for this partition. One of few rows is read by the first that comes to it.
    async fn next_table(&mut self) -> Result<Option<(Part, InputSource)>> {
        let shared = self.shared.clone();
        let shares =
            shared.tables.get_or_try_init(|| std::future::ready(shares(&self.plan, &self.env))).await?;
        while let Some(share) = shares.get(self.next) {
            self.next += 1;
            self.env.cancel.check()?;
            let child_table = self
                .plan
                .partition_tree
                .as_ref()
                .map(|partition_tree| &partition_tree.child_tables[share.child_table]);
            let mut part = Part::of(&self.plan, share.child_table, child_table)?;
            if let Some(piece) = &share.piece {
                (part.span, part.rows) = (Some(piece.span.clone()), piece.rows);
            }
            let by_morsels = part.span.is_some() || self.manner.by_morsels(&part);
            let is_first = !share.is_begun.swap(true, Ordering::Relaxed);
            if !(is_first || (by_morsels && part.rows >= ONE_PARTITION)) {
                continue;
            }
            if let Some(child_table) = child_table {
                child_table.counts.runs.fetch_add(u64::from(is_first), Ordering::Relaxed);
            }
            let room = if child_table.is_some() { BATCH_ROWS.min(part.rows as usize) } else { BATCH_ROWS };
            let source = match by_morsels {
                true => InputSource::Morsels(Taker::new(&share.morsels, &self.memory, self.manner.parallel)),
                false => InputSource::Rows {
                    cursor: None,
                    decoder: RowDecoder::new(&part.read.codec, &part.positions, room),
                },
            };
            return Ok(Some((part, source)));
        }
        Ok(None)
    }
}

fn shares(plan: &ScanPlan, env: &QueryEnv) -> Result<Vec<Share>> {
    let share = |child_table, piece| Share {
        child_table,
        piece,
        is_begun: AtomicBool::new(false),
        morsels: Arc::default(),
    };
    if let Some(pieces) = &plan.pieces {
        return Ok(pieces.iter().map(|piece| share(piece.child_table, Some(piece.clone()))).collect());
    }
    let child_tables = match &plan.partition_tree {
        Some(partition_tree) => partition_tree.of_run(&env.eval(&env.params()))?,
        None => vec![0],
    };
    Ok(child_tables.into_iter().map(|child_table| share(child_table, None)).collect())
}

async fn next_rows(
    part: &Part,
    env: &QueryEnv,
    cursor: &mut Option<(Cursor, bool)>,
    decoder: &mut RowDecoder,
) -> Result<Option<(Vec<ArrayRef>, usize)>> {
    if cursor.is_none() {
        let params = env.params();
        let opened = Cursor::open(&part.read, env.view.clone(), &env.eval(&params)).await?;
        *cursor = Some((opened.inlining([decoder.stored(), &part.read.wanted].concat()), true));
    }
    let Some((cursor, new)) = cursor else { return Ok(None) };
    let mut bytes = 0;
    while decoder.rows() < BATCH_ROWS && bytes < BATCH_BYTES {
        if !std::mem::replace(new, false) && !cursor.refill(&part.read.codec).await? {
            break;
        }
        let passing = passing(&part.read, cursor.block(), env)?;
        let block = passing.as_ref().unwrap_or(cursor.block());
        if shows_writers(&part.positions, part.read.codec.width()) {
            let mut writers = Vec::with_capacity(block.len());
            for (key, _) in block.iter() {
                writers.push(env.writer(&env.view, key).await?);
            }
            decoder.set_writers(writers);
        }
        bytes += block.bytes();
        decoder.push(&part.read.codec, block, 0..block.len())?;
    }
    let rows = decoder.rows();
    Ok((rows > 0).then(|| (decoder.finish(), rows)))
}

/// The rows of a block that pass the filter of a read; `None`: it has none.
fn passing(read: &TableRead, block: &KvBlock, env: &QueryEnv) -> Result<Option<KvBlock>> {
    let Some(filter) = &read.filter else { return Ok(None) };
    let params = env.params();
    let (eval, mut values) = (env.eval(&params), vec![Datum::Null; read.codec.width()]);
    let mut passing = KvBlock::default();
    for (key, row) in block.iter() {
        read.codec.decode(key, row, &read.wanted, &mut values)?;
        if filter.passes(&eval, &values)? {
            passing.push(key, row);
        }
    }
    Ok(Some(passing))
}
