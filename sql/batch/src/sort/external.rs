//! An external merge sort. Rows are sorted in chunks as they come. When the pool refuses more, the chunks are merged into a run
//! in a temporary file. The few megabytes that it cannot do without are counted in the pool, but never refused.

use super::merge::{OUTPUT_BYTES, in_batches_of, merge};
use crate::demand::GATHERED_ROWS;
use crate::leaf::{BATCH_ROWS, adapt_df};
use crate::size::{bytes_of_rows, split};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, SpillFile, TaskContext};
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_plan::SpillManager;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};
use datafusion::physical_plan::sorts::sort::sort_batch;
use futures::{StreamExt, TryStreamExt, stream};
use std::mem::take;
use std::sync::Arc;
use std::task::Poll;

/// A chunk is sorted within a CPU's cache.
const CHUNK_BYTES: usize = 512 << 10;
/// A batch whose rows share a long value is cut to this size, since each row gets its own copy in keys and files.
const MAX_INPUT_BYTES: usize = 8 << 20;
/// Memory for chunks that a sort takes even from a full pool.
const MIN_MEMORY: usize = 4 << 20;
/// Runs that are merged at once.
const FAN_IN: usize = 16;
const FILE_BATCH_BYTES: usize = 128 << 10;
/// For each run in a merge: a read buffer, a batch and its keys.
const READER_BYTES: usize = 3 * FILE_BATCH_BYTES;

pub(crate) struct Sorter {
    schema: SchemaRef,
    order: LexOrdering,
    files: SpillManager,
    memory: MemoryReservation,
    unsorted: Vec<RecordBatch>,
    unsorted_size: Size,
    chunks: Vec<RecordBatch>,
    /// Longest first.
    runs: Vec<Run>,
}

#[derive(Clone, Copy, Default)]
struct Size {
    rows: usize,
    bytes: usize,
}

struct Run {
    file: Arc<dyn SpillFile>,
    size: Size,
    /// How many merges of runs its rows have been through.
    level: u32,
}

impl Size {
    fn add(&mut self, batch: &RecordBatch) {
        self.rows += batch.num_rows();
        self.bytes += bytes_of_rows(batch);
    }
}

impl Sorter {
    pub(crate) fn new(
        schema: SchemaRef,
        order: LexOrdering,
        spills: &ExecutionPlanMetricsSet,
        context: &TaskContext,
    ) -> Sorter {
        Sorter {
            files: SpillManager::new(context.runtime_env(), SpillMetrics::new(spills, 0), schema.clone()),
            memory: MemoryConsumer::new("sort").with_can_spill(true).register(context.memory_pool()),
            schema,
            order,
            unsorted: vec![],
            unsorted_size: Size::default(),
            chunks: vec![],
            runs: vec![],
        }
    }

    pub(crate) async fn sort(
        mut self,
        mut input: SendableRecordBatchStream,
    ) -> DfResult<SendableRecordBatchStream> {
        while let Some(batch) = input.try_next().await? {
            self.push(batch).await?;
        }
        drop(input);
        self.finish().await
    }

    pub(crate) async fn push(&mut self, batch: RecordBatch) -> DfResult<()> {
        for part in split(batch, MAX_INPUT_BYTES) {
            let part = part?;
            self.unsorted_size.add(&part);
            self.unsorted.push(part);
            if self.has_full_chunk() {
                self.sort_chunk().await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn finish(mut self) -> DfResult<SendableRecordBatchStream> {
        self.sort_chunk().await?;
        let sorted = if self.runs.is_empty() { self.merge_chunks()? } else { self.merge_all().await? };
        let memory = self.memory;
        let release = stream::poll_fn(move |_| {
            memory.free();
            Poll::Ready(None)
        });
        Ok(adapt_df(self.schema, in_batches_of(OUTPUT_BYTES, sorted).chain(release)))
    }

    /// A merge compares several keys faster than the sort of a chunk does.
    fn has_full_chunk(&self) -> bool {
        let Size { rows, bytes } = self.unsorted_size;
        bytes >= CHUNK_BYTES
            || self.unsorted.len() >= GATHERED_ROWS
            || (self.order.len() > 1 && rows >= BATCH_ROWS)
    }

    async fn sort_chunk(&mut self) -> DfResult<()> {
        let (unsorted, size) = (take(&mut self.unsorted), take(&mut self.unsorted_size));
        if size.rows == 0 {
            return Ok(());
        }
        self.chunks.push(sort_batch(&concat_batches(&self.schema, &unsorted)?, &self.order, None)?);
        drop(unsorted);
        // The merge copies the keys.
        let needed = 2 * size.bytes;
        if self.memory.try_grow(needed).is_err() {
            self.memory.grow(needed);
            if self.memory.size() >= MIN_MEMORY {
                self.spill().await?;
            }
        }
        Ok(())
    }

    /// Each run is an open file, so full levels are merged right away.
    async fn spill(&mut self) -> DfResult<()> {
        let sorted = self.merge_chunks()?;
        self.write_run(sorted, 0).await?;
        while self.runs.last_chunk::<FAN_IN>().is_some_and(|[first, .., last]| first.level == last.level) {
            self.join_last_runs(FAN_IN).await?;
        }
        Ok(())
    }

    async fn merge_all(&mut self) -> DfResult<SendableRecordBatchStream> {
        let sorted = self.merge_chunks()?;
        self.write_run(sorted, 0).await?;
        while self.runs.len() > FAN_IN {
            self.join_last_runs(FAN_IN.min(self.runs.len() - FAN_IN + 1)).await?;
        }
        self.merge_runs(0)
    }

    async fn join_last_runs(&mut self, count: usize) -> DfResult<()> {
        let from = self.runs.len() - count;
        let level = self.runs[from].level + 1;
        let sorted = self.merge_runs(from)?;
        self.write_run(sorted, level).await
    }

    async fn write_run(&mut self, sorted: SendableRecordBatchStream, level: u32) -> DfResult<()> {
        let mut batches = in_batches_of(FILE_BATCH_BYTES, sorted);
        let (mut file, mut size) = (self.files.create_in_progress_file("sorting")?, Size::default());
        while let Some(batch) = batches.try_next().await? {
            size.add(&batch);
            file.append_batch(&batch)?;
        }
        self.runs.extend(file.finish()?.map(|file| Run { file, size, level }));
        self.memory.free();
        Ok(())
    }

    fn merge_chunks(&mut self) -> DfResult<SendableRecordBatchStream> {
        let chunks = take(&mut self.chunks);
        let stream_of = |batches: Vec<_>| adapt_df(self.schema.clone(), stream::iter(batches).map(Ok));
        if let [chunk] = &chunks[..] {
            let rows = chunk.num_rows();
            let slices = (0..rows).step_by(BATCH_ROWS).map(|at| chunk.slice(at, BATCH_ROWS.min(rows - at)));
            return Ok(stream_of(slices.collect()));
        } else if chunks.is_empty() {
            return Ok(stream_of(chunks));
        }
        let inputs = chunks.into_iter().map(|chunk| stream_of(vec![chunk])).collect();
        merge(self.schema.clone(), inputs, &self.order, BATCH_ROWS).build()
    }

    fn merge_runs(&mut self, from: usize) -> DfResult<SendableRecordBatchStream> {
        let runs = self.runs.split_off(from);
        self.memory.resize(runs.len() * READER_BYTES + OUTPUT_BYTES);
        let row_bytes = runs.iter().map(|run| run.size.bytes / run.size.rows).fold(1, usize::max);
        let inputs = runs.into_iter().map(|run| self.files.read_spill_as_stream_unbuffered(run.file, None));
        let batch_rows = (OUTPUT_BYTES / row_bytes).clamp(1, BATCH_ROWS);
        merge(self.schema.clone(), inputs.collect::<DfResult<_>>()?, &self.order, batch_rows).build()
    }
}
