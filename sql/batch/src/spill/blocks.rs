//! A block nested loop. The left side is in a temporary file, which each partition reads once for each block of its right side.
//!
//! Each row has a bit that tells whether it has matched. Outer, semi, anti and mark joins return right rows by those bits at the end
//! of their block, and left rows at the end of the last partition.

use super::Plan;
use super::parts::streamed;
use crate::leaf::{BATCH_ROWS, adapt_df};
use crate::size::{BATCH_BYTES, compacted, held_bytes};
use crate::store::BatchStore;
use datafusion::arrow::array::{
    ArrayRef, BooleanArray, BooleanBufferBuilder, RecordBatch, RecordBatchOptions, UInt32Array,
    new_null_array,
};
use datafusion::arrow::compute::{concat_batches, filter_record_batch, not, take};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{JoinSide, JoinType, Result as DfResult};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::joins::utils::{ColumnIndex, JoinFilter, build_join_schema};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricBuilder};
use futures::stream::Fuse;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A block ends at this size, at `BATCH_ROWS`, or when the pool refuses more.
const BLOCK_BYTES: usize = 32 << 20;
/// A partition yields after this many steps, so that a cancel can end it.
const YIELD_STEPS: usize = 256;

/// Returns what gives the rows of a nested loop or a cross join, in its partitions. `table` has the rows of its left side.
pub(super) async fn joined(
    plan: &Plan,
    table: Vec<SendableRecordBatchStream>,
    metrics: &ExecutionPlanMetricsSet,
    context: &Arc<TaskContext>,
) -> DfResult<Plan> {
    let mut left = BatchStore::new(context);
    let file = left.open_file()?;
    for mut rows in table {
        while let Some(batch) = rows.try_next().await? {
            left.push(&batch)?;
        }
    }
    MetricBuilder::new(metrics).spilled_bytes(0).add(file.bytes() as usize);
    let right = plan.children()[1];
    let partitions = right.properties().output_partitioning().partition_count();
    let join = Arc::new(BlockJoin::new(plan, left, partitions, context.session_config().batch_size()));
    let streams = (0..partitions).map(|at| {
        let (right, context, given) =
            (right.clone(), context.clone(), MetricBuilder::new(metrics).output_rows(at));
        let memory =
            MemoryConsumer::new("the block of a join").with_can_spill(true).register(context.memory_pool());
        let right =
            adapt_df(right.schema(), stream::once(async move { right.execute(at, context) }).try_flatten());
        let partition =
            JoinPartition { join: join.clone(), right: right.fuse(), memory, phase: Phase::Read, steps: 0 };
        let rows = stream::try_unfold(partition, JoinPartition::next);
        adapt_df(plan.schema(), rows.inspect_ok(move |batch| given.add(batch.num_rows())))
    });
    streamed(plan.schema(), streams.collect())
}

/// What the partitions share.
struct BlockJoin {
    kind: JoinType,
    filter: Option<JoinFilter>,
    schema: SchemaRef,
    columns: Vec<ColumnIndex>,
    /// One step compares this many pairs of rows.
    step_pairs: usize,
    left: Mutex<BatchStore>,
    left_matched: Mutex<BooleanBufferBuilder>,
    running_partitions: AtomicUsize,
}

struct JoinPartition {
    join: Arc<BlockJoin>,
    right: Fuse<SendableRecordBatchStream>,
    memory: MemoryReservation,
    phase: Phase,
    steps: usize,
}

enum Phase {
    Read,
    Compare(Block),
    /// The left rows from this one on have not been returned by their bits yet.
    FinishLeft(usize),
    Done,
}

struct Block {
    right: RecordBatch,
    matched: Vec<bool>,
    /// This is the current batch of the left side, and the number of its first row.
    left: Option<RecordBatch>,
    first_left: usize,
    /// This many pairs of the two batches have been compared.
    compared: usize,
}

impl JoinPartition {
    async fn next(mut self) -> DfResult<Option<(RecordBatch, JoinPartition)>> {
        while !matches!(self.phase, Phase::Done) {
            self.steps += 1;
            if self.steps.is_multiple_of(YIELD_STEPS) {
                tokio::task::yield_now().await;
            }
            if let Some(batch) = self.step().await?.filter(|batch| batch.num_rows() > 0) {
                return Ok(Some((compacted(&batch)?, self)));
            }
        }
        Ok(None)
    }

    async fn step(&mut self) -> DfResult<Option<RecordBatch>> {
        let (phase, rows) = match std::mem::replace(&mut self.phase, Phase::Done) {
            Phase::Read => (self.read_block().await?, None),
            Phase::Compare(block) => self.join.compare(block)?,
            Phase::FinishLeft(first) => self.join.finish_left(first)?,
            Phase::Done => (Phase::Done, None),
        };
        self.phase = phase;
        Ok(rows)
    }

    async fn read_block(&mut self) -> DfResult<Phase> {
        self.memory.free();
        let (mut batches, mut rows, mut bytes) = (Vec::<RecordBatch>::new(), 0, 0);
        while let Some(batch) = self.right.try_next().await? {
            // An empty batch may hold large buffers, and a block without rows would end the partition.
            if batch.num_rows() == 0 {
                continue;
            }
            (rows, bytes) = (rows + batch.num_rows(), bytes + held_bytes(&batch));
            batches.push(compacted(&batch)?);
            let is_refused = bytes > BATCH_BYTES && self.memory.try_resize(bytes).is_err();
            if is_refused || rows >= BATCH_ROWS || bytes >= BLOCK_BYTES {
                break;
            }
        }
        if rows == 0 {
            let is_last = self.join.running_partitions.fetch_sub(1, Ordering::AcqRel) == 1;
            return Ok(if is_last { Phase::FinishLeft(0) } else { Phase::Done });
        }
        let right = concat_batches(batches[0].schema_ref(), &batches)?;
        let left = self.join.left.lock().batch_from(0)?;
        Ok(Phase::Compare(Block { right, matched: vec![false; rows], left, first_left: 0, compared: 0 }))
    }
}

impl BlockJoin {
    fn new(plan: &Plan, left: BatchStore, partitions: usize, step_pairs: usize) -> BlockJoin {
        let (nested, sides) = (plan.downcast_ref::<NestedLoopJoinExec>(), plan.children());
        let kind = nested.map_or(JoinType::Inner, |join| *join.join_type());
        let (_, mut columns) = build_join_schema(&sides[0].schema(), &sides[1].schema(), &kind);
        if let Some(projection) = nested.and_then(|join| join.projection().as_deref()) {
            columns = projection.iter().map(|at| columns[*at].clone()).collect();
        }
        let mut left_matched = BooleanBufferBuilder::new(left.rows());
        left_matched.append_n(left.rows(), false);
        BlockJoin {
            kind,
            filter: nested.and_then(|join| join.filter().cloned()),
            schema: plan.schema(),
            columns,
            step_pairs,
            left: Mutex::new(left),
            left_matched: Mutex::new(left_matched),
            running_partitions: AtomicUsize::new(partitions),
        }
    }

    /// Compares the next pairs of a block, or ends it.
    fn compare(&self, mut block: Block) -> DfResult<(Phase, Option<RecordBatch>)> {
        let Some(left) = &block.left else {
            return Ok((Phase::Read, self.unpaired(JoinSide::Right, &block.right, block.matched.into())?));
        };
        let all = left.num_rows() * block.right.num_rows();
        let end = all.min(block.compared + self.step_pairs);
        let pairs = Pairs::new([left, &block.right], block.compared..end).matching(self.filter.as_ref())?;
        let mut left_matched = self.left_matched.lock();
        for (left, right) in &pairs.rows {
            left_matched.set_bit(block.first_left + *left as usize, true);
            block.matched[*right as usize] = true;
        }
        drop(left_matched);
        let returns_pairs = self.kind == JoinType::Inner || self.kind.is_outer();
        let rows = returns_pairs.then(|| pairs.to_batch(&self.schema, &self.columns)).transpose()?;
        block.compared = end;
        if end == all {
            (block.first_left, block.compared) = (block.first_left + left.num_rows(), 0);
            block.left = self.left.lock().batch_from(block.first_left)?;
        }
        Ok((Phase::Compare(block), rows))
    }

    fn finish_left(&self, first: usize) -> DfResult<(Phase, Option<RecordBatch>)> {
        let Some(batch) = self.left.lock().batch_from(first)? else { return Ok((Phase::Done, None)) };
        let (end, bits) = (first + batch.num_rows(), self.left_matched.lock());
        let matched = Vec::from_iter((first..end).map(|row| bits.get_bit(row)));
        let rows = self.unpaired(JoinSide::Left, &batch, matched.into())?;
        Ok((if rows.is_some() { Phase::FinishLeft(end) } else { Phase::Done }, rows))
    }

    /// Returns the rows that come of one side alone, or `None` if this kind of join has no such rows.
    fn unpaired(
        &self,
        side: JoinSide,
        batch: &RecordBatch,
        matched: BooleanArray,
    ) -> DfResult<Option<RecordBatch>> {
        let kind = if side == JoinSide::Left { self.kind } else { self.kind.swap() };
        let kept = match kind {
            JoinType::Left | JoinType::Full | JoinType::LeftAnti => {
                filter_record_batch(batch, &not(&matched)?)?
            }
            JoinType::LeftSemi => filter_record_batch(batch, &matched)?,
            JoinType::LeftMark => batch.clone(),
            _ => return Ok(None),
        };
        let columns =
            self.columns.iter().zip(self.schema.fields()).map(|(column, field)| match column.side {
                JoinSide::None => Arc::new(matched.clone()) as ArrayRef,
                own if own == side => kept.column(column.index).clone(),
                _ => new_null_array(field.data_type(), kept.num_rows()),
            });
        batch_of(&self.schema, columns.collect(), kept.num_rows()).map(Some)
    }
}

/// Pairs of a row of a left batch and one of a right batch.
struct Pairs<'b> {
    sides: [&'b RecordBatch; 2],
    rows: Vec<(u32, u32)>,
}

impl<'b> Pairs<'b> {
    /// All pairs are numbered by their left row first.
    fn new(sides: [&'b RecordBatch; 2], numbers: Range<usize>) -> Pairs<'b> {
        let rights = sides[1].num_rows();
        Pairs { sides, rows: numbers.map(|pair| ((pair / rights) as u32, (pair % rights) as u32)).collect() }
    }

    fn matching(mut self, filter: Option<&JoinFilter>) -> DfResult<Pairs<'b>> {
        let Some(filter) = filter else { return Ok(self) };
        let operands = self.to_batch(filter.schema(), filter.column_indices())?;
        let verdicts = filter.expression().evaluate(&operands)?.into_array(self.rows.len())?;
        let mut verdicts = as_boolean_array(&verdicts)?.iter();
        self.rows.retain(|_| verdicts.next() == Some(Some(true)));
        Ok(self)
    }

    fn to_batch(&self, schema: &SchemaRef, columns: &[ColumnIndex]) -> DfResult<RecordBatch> {
        let (left, right): (Vec<u32>, Vec<u32>) = self.rows.iter().copied().unzip();
        let rows = [left, right].map(UInt32Array::from);
        let columns = columns.iter().map(|column| {
            let side = usize::from(column.side == JoinSide::Right);
            take(self.sides[side].column(column.index), &rows[side], None)
        });
        batch_of(schema, columns.collect::<Result<_, _>>()?, self.rows.len())
    }
}

fn batch_of(schema: &SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> DfResult<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(schema.clone(), columns, &options)?)
}
