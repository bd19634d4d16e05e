//! A join in parts. Rows with equal keys are in the same part, so the parts' joins together are the whole, of whatever kind.

use super::{Plan, each, spilling};
use crate::leaf::adapt_df;
use crate::size::{BATCH_BYTES, bytes_of_rows, split_by};
use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::take_record_batch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::hash_utils::{QualityRandomState, create_hashes};
use datafusion::common::{NullEquality, Result as DfResult, internal_datafusion_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::UnKnownColumn;
use datafusion::physical_expr::{LexOrdering, PhysicalExpr};
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricBuilder, SpillMetrics};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::spill::spill_pool::{SpillPoolWriter, mpsc_channel};
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::{ExecutionPlan, Partitioning, SpillManager};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Parts of one split. More would cut batches too small to be worth writing.
const PARTS: usize = 16;

/// One side of one part.
struct Filed {
    rows: SendableRecordBatchStream,
    count: usize,
}

/// What gives the rows of `join`, in its partitions. `table`: those of its left side.
pub(super) async fn joined(
    join: &HashJoinExec,
    table: Vec<SendableRecordBatchStream>,
    splits: u64,
    metrics: &ExecutionPlanMetricsSet,
    context: &Arc<TaskContext>,
) -> DfResult<Plan> {
    let (left_keys, right_keys) = join.on().iter().cloned().unzip();
    let split = |keys, side: &Plan| {
        let files = SpillManager::new(context.runtime_env(), SpillMetrics::new(metrics, 0), side.schema());
        Splitter::new(keys, join.null_equality(), splits, files)
    };
    let lefts = split(left_keys, join.left()).all(table, context).await?;
    let probes = (0..join.right().properties().output_partitioning().partition_count()).map(|at| {
        let (right, context) = (join.right().clone(), context.clone());
        adapt_df(right.schema(), stream::once(async move { right.execute(at, context) }).try_flatten())
    });
    let rights = split(right_keys, join.right()).all(probes.collect(), context).await?;

    let partitioning = join.properties().output_partitioning();
    let mut shares: Vec<Vec<(Filed, Filed)>> = (0..partitioning.partition_count()).map(|_| vec![]).collect();
    for (sides, at) in lefts.into_iter().zip(rights).zip((0..shares.len()).cycle()) {
        shares[at].push(sides);
    }
    let (pattern, given) = (Arc::new(without_sides(join)?), MetricBuilder::new(metrics).output_rows(0));
    let shares = shares.into_iter().map(|share| {
        let (pattern, given, context) = (pattern.clone(), given.clone(), context.clone());
        let rows = stream::iter(share).map(move |(left, right)| {
            spilling(of_part(&pattern, left, right)?, splits + 1)?.execute(0, context.clone())
        });
        adapt_df(join.schema(), rows.try_flatten().inspect_ok(move |batch| given.add(batch.num_rows())))
    });
    let mut plan = streamed(join.schema(), shares.collect())?;
    if let Partitioning::Hash(keys, _) = partitioning
        && !keys.iter().any(|key| key.downcast_ref::<UnKnownColumn>().is_some())
    {
        plan = Arc::new(RepartitionExec::try_new(plan, partitioning.clone())?);
    }
    Ok(match join.fetch() {
        Some(rows) => Arc::new(LocalLimitExec::new(plan, rows)),
        None => plan,
    })
}

/// The same join in one partition, which holds on to nothing of the plan below.
fn without_sides(join: &HashJoinExec) -> DfResult<HashJoinExec> {
    let sides = [join.left(), join.right()].map(|side| Arc::new(EmptyExec::new(side.schema())) as Plan);
    let builder =
        join.builder().reset_state().with_fetch(None).with_partition_mode(PartitionMode::CollectLeft);
    builder.with_new_children(sides.into())?.build()
}

/// Now that both sides have been counted, the smaller one becomes the build side.
fn of_part(pattern: &HashJoinExec, left: Filed, right: Filed) -> DfResult<Plan> {
    let swaps = right.count < left.count && pattern.join_type().supports_swap();
    let sides = [left, right].map(|side| streamed(side.rows.schema(), vec![side.rows]));
    let sides = sides.into_iter().collect::<DfResult<_>>()?;
    let join = pattern.builder().reset_state().with_new_children(sides)?.build()?;
    if swaps { join.swap_inputs(PartitionMode::CollectLeft) } else { Ok(Arc::new(join)) }
}

/// Writes one side's rows to the files of their parts.
struct Splitter {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    nulls: NullEquality,
    /// Another one for each split, and none of DataFusion's.
    hasher: QualityRandomState,
    files: Vec<(SpillPoolWriter, AtomicUsize)>,
    readers: Mutex<Vec<SendableRecordBatchStream>>,
}

impl Splitter {
    fn new(
        keys: Vec<Arc<dyn PhysicalExpr>>,
        nulls: NullEquality,
        splits: u64,
        files: SpillManager,
    ) -> Splitter {
        let files = Arc::new(files);
        let channels = (0..PARTS).map(|_| mpsc_channel(usize::MAX, files.clone()));
        let (files, readers) =
            channels.map(|(writer, reader)| ((writer, AtomicUsize::new(0)), reader)).unzip();
        Splitter {
            keys,
            nulls,
            hasher: QualityRandomState::with_seed(splits + 1),
            files,
            readers: Mutex::new(readers),
        }
    }

    /// By part. A file ends once the splitter is gone.
    async fn all(
        self,
        partitions: Vec<SendableRecordBatchStream>,
        context: &TaskContext,
    ) -> DfResult<Vec<Filed>> {
        let splitter = Arc::new(self);
        let work = partitions.into_iter().map(|mut rows| {
            let splitter = splitter.clone();
            let write = async move {
                while let Some(batch) = rows.try_next().await? {
                    split_by(batch, BATCH_BYTES, bytes_of_rows).try_for_each(|part| splitter.write(&part))?;
                    tokio::task::coop::consume_budget().await;
                }
                Ok(())
            };
            write.boxed()
        });
        each(work.collect(), context).await?;
        let readers = std::mem::take(&mut *splitter.readers.lock());
        let counts = splitter.files.iter().map(|(_, count)| count.load(Ordering::Relaxed));
        Ok(readers.into_iter().zip(counts).map(|(rows, count)| Filed { rows, count }).collect())
    }

    fn write(&self, batch: &RecordBatch) -> DfResult<()> {
        let rows = batch.num_rows();
        let keys = self.keys.iter().map(|key| key.evaluate(batch)?.into_array(rows));
        let (keys, mut hashes) = (keys.collect::<DfResult<Vec<_>>>()?, vec![0; rows]);
        create_hashes(&keys, &self.hasher, &mut hashes)?;
        // A row that can match nothing may be in any part, and many of them should not be in one.
        let matching =
            keys.iter().fold(None, |all, key| NullBuffer::union(all.as_ref(), key.logical_nulls().as_ref()));
        if let Some(matching) = matching.filter(|_| self.nulls == NullEquality::NullEqualsNothing) {
            let written: usize = self.files.iter().map(|(_, count)| count.load(Ordering::Relaxed)).sum();
            let part = std::hash::BuildHasher::hash_one(&self.hasher, written);
            (!matching.inner()).set_indices().for_each(|row| hashes[row] = part);
        }
        let mut places = vec![vec![]; PARTS];
        (0..).zip(hashes).for_each(|(row, hash): (u32, u64)| places[hash as usize % PARTS].push(row));
        for ((file, count), places) in self.files.iter().zip(places).filter(|(_, places)| !places.is_empty())
        {
            count.fetch_add(places.len(), Ordering::Relaxed);
            file.push_batch(&take_record_batch(batch, &UInt32Array::from(places))?)?;
        }
        Ok(())
    }
}

/// A plan that can run once, with a partition for each stream.
pub(super) fn streamed(schema: SchemaRef, partitions: Vec<SendableRecordBatchStream>) -> DfResult<Plan> {
    streamed_in_order(schema, partitions, None)
}

pub(crate) fn streamed_in_order(
    schema: SchemaRef,
    partitions: Vec<SendableRecordBatchStream>,
    order: Option<LexOrdering>,
) -> DfResult<Plan> {
    let partition =
        |rows| Arc::new(Unread(schema.clone(), Mutex::new(Some(rows)))) as Arc<dyn PartitionStream>;
    let partitions = partitions.into_iter().map(partition).collect();
    Ok(Arc::new(StreamingTableExec::try_new(schema, partitions, None, order, false, None)?))
}

struct Unread(SchemaRef, Mutex<Option<SendableRecordBatchStream>>);

impl PartitionStream for Unread {
    fn schema(&self) -> &SchemaRef {
        &self.0
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        self.1.lock().take().unwrap_or_else(|| {
            adapt_df(
                self.0.clone(),
                stream::iter([Err(internal_datafusion_err!("a part of a join is read twice"))]),
            )
        })
    }
}

impl fmt::Debug for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Unread")
    }
}
