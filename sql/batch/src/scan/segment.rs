//! One segment of a columnar copy, with the rows that have changed laid over it.
//!
//! Nothing of a segment goes out before all of it has passed the filter: when its file turns out to be damaged, or its range
//! has left the node, its span can still be read from the rows.

use super::cut::Cut;
use super::input::{Filtered, Origin, Part};
use super::overlay::overlay;
use super::packed::{pack, unpack};
use super::scan_filter::ScanFilter;
use crate::columnar;
use crate::decode::{RowDecoder, scanned_type, stored_columns};
use crate::env::QueryEnv;
use crate::leaf::BATCH_ROWS;
use crate::path_column;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanBufferBuilder};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::DataType;
use rustc_hash::FxHashMap;
use sql_catalog::txn_error;
use sql_plan::table::ColumnarFormat;
use sql_runtime::access::out_of_line::any_out_of_line;
use sql_runtime::resources::columns::{Cached, Slot};
use sql_runtime::resources::memory::QueryMemory;
use sql_runtime::resources::patch::Patch;
use sql_types::{Oid, Result, SqlError};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::engine::lsm::{Delta, Segment};
use txn::KvBlock;

/// What changes cost a reader, in rows of a scan (`Segment::pay`): looking at them at all, and fetching a changed one.
const LOOK_TOLL: u64 = 128;
const FETCH_TOLL: u64 = 6;

pub(super) struct SegmentRead<'r> {
    part: &'r Part,
    env: &'r QueryEnv,
    cut: &'r Cut,
    memory: &'r QueryMemory,
    segment: &'r Arc<Segment>,
    keys: Option<Arc<[ArrayRef]>>,
    /// The file has been opened.
    is_read: bool,
    damage: Option<storage::Error>,
}

impl<'r> SegmentRead<'r> {
    pub(super) fn new(
        part: &'r Part,
        env: &'r QueryEnv,
        cut: &'r Cut,
        memory: &'r QueryMemory,
        segment: &'r Arc<Segment>,
    ) -> SegmentRead<'r> {
        SegmentRead { part, env, cut, memory, segment, keys: None, is_read: false, damage: None }
    }

    /// On a thread that may wait for the disk. `None`: the span has to be read from the rows. A damaged segment is dropped.
    pub(super) fn run(mut self, scan_filter: &ScanFilter) -> Result<Option<Filtered>> {
        let sifted = self.sift(scan_filter);
        let Some(error) = self.damage else { return sifted };
        let (node, codec) = (&self.env.session.node, &self.part.read.codec);
        tracing::warn!(%error, table = codec.table.name, "a segment of a columnar copy is rebuilt from the rows");
        node.columnar.segments_damaged.fetch_add(1, Ordering::Relaxed);
        if let Some(Err(error)) =
            node.db.copies().map(|copies| copies.discard(std::slice::from_ref(self.segment)))
        {
            tracing::warn!(%error, "the damaged segment stays in the directory until the next write");
        }
        columnar::wish(node, codec);
        Ok(None)
    }

    fn sift(&mut self, scan_filter: &ScanFilter) -> Result<Option<Filtered>> {
        self.cut.view.check().map_err(txn_error)?;
        let Some(patch) = self.patch()? else { return Ok(None) };
        let (part, contents) = (self.part, &self.segment.contents);
        let columns = stored_columns(&part.read.codec, &part.positions);
        if any_out_of_line(&patch.replacing, &columns) || any_out_of_line(&patch.added, &columns) {
            // Only a scan of the rows fetches such values. Its cost counts towards a new segment.
            self.segment.pay(contents.rows as u64);
            return Ok(None);
        }
        let (mut sifted, work) = (Filtered::none(Origin::Skipped), &self.env.session.node.columnar);
        if scan_filter.excludes(contents.rows, &|at| part.chunk(contents, at)) {
            work.segments_skipped.fetch_add(1, Ordering::Relaxed);
            self.sift_rows(scan_filter, &patch.replacing, &mut sifted)?;
        } else {
            self.sift_file(scan_filter, &patch, &mut sifted)?;
            sifted.origin = if self.is_read { Origin::Segment } else { Origin::CachedSegment };
            work.segments_read.fetch_add(1, Ordering::Relaxed);
        }
        self.sift_rows(scan_filter, &patch.added, &mut sifted)?;
        Ok(Some(sifted))
    }

    fn sift_file(&mut self, scan_filter: &ScanFilter, patch: &Patch, sifted: &mut Filtered) -> Result<()> {
        let (wanted, positions) = (self.wanted()?, &self.part.positions);
        let replacing = match patch.places.len() {
            0 => vec![],
            rows => self.decoded(&patch.replacing, 0..rows)?,
        };
        let mut columns: Vec<Option<Arc<[ArrayRef]>>> = vec![None; positions.len()];
        for at in wanted.start / BATCH_ROWS..wanted.end.div_ceil(BATCH_ROWS) {
            self.env.cancel.check()?;
            let rows = at * BATCH_ROWS..self.segment.contents.rows.min((at + 1) * BATCH_ROWS);
            let chosen = chosen(&rows, &wanted, &patch.gone);
            sifted.rows += chosen.count_set_bits();
            let mut fetch = |column: usize| {
                if columns[column].is_none() {
                    let filed = self.batches(Some(positions[column]))?;
                    columns[column] = Some(match replacing.get(column) {
                        Some(values) => overlay(filed, &patch.places, values)?,
                        None => filed,
                    });
                }
                let batch = columns[column].as_ref().and_then(|batches| batches.get(at)).cloned();
                batch
                    .filter(|batch| batch.len() == rows.len())
                    .ok_or_else(|| SqlError::internal("a segment of other rows"))
            };
            sifted.batches.extend(scan_filter.sift(chosen, &mut fetch)?);
        }
        Ok(())
    }

    /// Those in the span of the scan.
    fn sift_rows(&self, scan_filter: &ScanFilter, block: &KvBlock, sifted: &mut Filtered) -> Result<()> {
        let below = |bound: &[u8]| partition_point(block.len(), |row| block.key(row) < bound);
        let (from, to) = (below(&self.cut.span.lo), below(&self.cut.span.hi));
        for start in (from..to).step_by(BATCH_ROWS) {
            let rows = start..to.min(start + BATCH_ROWS);
            sifted.rows += rows.len();
            sifted.batches.extend(scan_filter.sift_all(&self.decoded(block, rows.clone())?, rows.len())?);
        }
        Ok(())
    }

    fn decoded(&self, block: &KvBlock, rows: Range<usize>) -> Result<Vec<ArrayRef>> {
        if self.part.positions.is_empty() {
            return Ok(vec![]);
        }
        let codec = &self.part.read.codec;
        let mut decoder = RowDecoder::new(codec, &self.part.positions, rows.len());
        decoder.push(codec, block, rows)?;
        Ok(decoder.finish())
    }

    /// The places of the rows that lie in the span of the scan.
    fn wanted(&mut self) -> Result<Range<usize>> {
        let (own, all) = (&self.segment.span, &self.cut.span);
        let from = if all.lo > own.lo { self.place(&all.lo)?.0 } else { 0 };
        let to = if all.hi < own.hi { self.place(&all.hi)?.0 } else { self.segment.contents.rows };
        Ok(from..to)
    }

    /// How many rows lie before a key of the table, and whether the next one has it.
    fn place(&mut self, key: &[u8]) -> Result<(usize, bool)> {
        let (key, rows) = (self.part.read.codec.key_suffix(key), self.segment.contents.rows);
        let batches = self.keys.take().map_or_else(|| self.batches(None), Ok)?;
        let batches = self.keys.insert(batches);
        let key_at = |row: usize| batches[row / BATCH_ROWS].as_binary_view().value(row % BATCH_ROWS);
        let before = partition_point(rows, |row| key_at(row) < key);
        Ok((before, before < rows && key_at(before) == key))
    }

    /// `None`: the changed rows have left this node.
    fn patch(&mut self) -> Result<Option<Arc<Patch>>> {
        let Some(changed) = self.segment.changed() else { return Ok(Some(Arc::default())) };
        let cached = match self.cut.cached.as_ref().and_then(|table| table.get(Slot::Patch, self.segment.id))
        {
            Some(Cached::Patch(patch)) => patch,
            _ => Arc::default(),
        };
        let mut patch =
            if cached.settled.since <= self.cut.view.ts() { cached.clone() } else { Arc::default() };
        if patch.settled.through < changed {
            let delta = self.cut.view.delta(self.segment, patch.settled).map_err(txn_error)?;
            let Some(delta) = delta else { return Ok(None) };
            patch = Arc::new(self.caught_up(&patch, &delta)?);
        }
        if patch.settled.through > cached.settled.through {
            self.keep(Slot::Patch, Cached::Patch(patch.clone()), patch.bytes());
        }
        self.segment.pay(LOOK_TOLL + patch.rows() as u64 / 2);
        if columnar::is_worn(self.segment) {
            columnar::wish(&self.env.session.node, &self.part.read.codec);
        }
        Ok(Some(patch))
    }

    fn caught_up(&mut self, patch: &Patch, delta: &Delta) -> Result<Patch> {
        self.segment.pay(FETCH_TOLL * delta.rows.len() as u64);
        let places =
            delta.rows.iter().map(|(key, _)| self.place(key).map(|(place, has)| has.then_some(place)));
        Ok(patch.with(delta, &places.collect::<Result<Vec<_>>>()?))
    }

    /// The column at a position, or else the keys, from memory or from the file. A column may be `packed`.
    fn batches(&mut self, position: Option<usize>) -> Result<Arc<[ArrayRef]>> {
        let slot = position.map_or(Slot::Keys, |at| Slot::of(&self.part.read.codec, at));
        if let Some(cached) = self.cached(slot) {
            return Ok(cached);
        }
        let batches = self.read(position)?;
        self.keep(slot, Cached::Batches(batches.clone()), memory_of(&batches));
        Ok(batches)
    }

    fn cached(&self, slot: Slot) -> Option<Arc<[ArrayRef]>> {
        self.cut.cached.as_ref()?.batches(slot, self.segment.id)
    }

    fn read(&mut self, position: Option<usize>) -> Result<Arc<[ArrayRef]>> {
        let (codec, segment) = (&self.part.read.codec, self.segment);
        let (id, ty) = match position {
            Some(at) => (codec.column_id(at), scanned_type(codec, at).oid),
            None => (Some(ColumnarFormat::KEYS), Oid::BYTEA),
        };
        let Some(chunk) = id.and_then(|id| segment.contents.chunk(id)) else {
            let path = position.and_then(|at| codec.path_column(at));
            let path = path.ok_or_else(|| SqlError::internal("a segment without a column that is read"))?;
            let documents = self.cached(Slot::Column(path.column));
            let documents = documents.map_or_else(|| self.read(Some(path.column)), Ok)?;
            return documents
                .iter()
                .map(|batch| path_column::extract(path, &unpack(batch.clone(), &DataType::BinaryView)?))
                .collect();
        };
        self.is_read = true;
        let batches = self.segment.column(chunk.id).map_err(|error| {
            self.damage = Some(error);
            SqlError::internal("a damaged segment")
        })?;
        Ok(if position.is_some() { pack(ty, chunk.format, batches)? } else { batches }.into())
    }

    /// As far as there is memory for it.
    fn keep(&self, slot: Slot, cached: Cached, bytes: usize) {
        if let Some(table) = &self.cut.cached
            && self.memory.keep(bytes, table.wanted_before(slot))
        {
            self.memory.give_up(table.keep(slot, self.segment.id, cached, bytes));
        }
    }
}

/// Of the `rows` of one batch, those that are `wanted` and not `gone`.
fn chosen(rows: &Range<usize>, wanted: &Range<usize>, gone: &[usize]) -> BooleanBuffer {
    let (from, to) = (wanted.start.clamp(rows.start, rows.end), wanted.end.clamp(rows.start, rows.end));
    let mut chosen = BooleanBufferBuilder::new(rows.len());
    chosen.append_n(from - rows.start, false);
    chosen.append_n(to - from, true);
    chosen.append_n(rows.end - to, false);
    let here = gone[gone.partition_point(|row| *row < from)..].iter().take_while(|row| **row < to);
    here.for_each(|row| chosen.set_bit(row - rows.start, false));
    chosen.finish()
}

/// The first of `0..len` that is not `before`.
fn partition_point(len: usize, before: impl Fn(usize) -> bool) -> usize {
    let (mut lo, mut hi) = (0, len);
    while lo < hi {
        let middle = lo.midpoint(hi);
        if before(middle) { lo = middle + 1 } else { hi = middle }
    }
    lo
}

/// Batches share pages, which count once.
fn memory_of(batches: &[ArrayRef]) -> usize {
    let mut buffers = FxHashMap::default();
    let batches: Vec<_> = batches.iter().map(|batch| batch.to_data()).collect();
    for data in batches.iter().flat_map(|data| data.child_data().iter().chain([data])) {
        let all = data.buffers().iter().chain(data.nulls().map(|nulls| nulls.buffer()));
        buffers.extend(all.map(|buffer| (buffer.data_ptr(), buffer.capacity().max(buffer.len()))));
    }
    buffers.values().sum()
}
