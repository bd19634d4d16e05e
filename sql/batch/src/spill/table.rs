//! The rows of a join's table, held until it is known that there is room for all of them and for their hashes.

use super::{Plan, Wrapping, each};
use crate::leaf::adapt_df;
use datafusion::arrow::array::RecordBatch;
use datafusion::common::utils::memory::{RecordBatchMemoryCounter, estimate_memory_size};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A smaller table is not worth files: it takes its chance with the memory that is left.
const SMALL: usize = 1 << 20;

/// An operator between a hash join and its build side.
#[derive(Default)]
pub(crate) struct Table {
    /// By partition, from `gather` until the join takes them.
    rows: Mutex<Vec<Option<SendableRecordBatchStream>>>,
}

impl Wrapping for Table {
    fn renewed(&self) -> Table {
        Table::default()
    }

    fn execute(
        &self,
        _: &Plan,
        partition: usize,
        _: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let rows = self.rows.lock().get_mut(partition).and_then(Option::take);
        rows.ok_or_else(|| internal_datafusion_err!("the table of a join is read twice"))
    }
}

pub(super) enum Gathered {
    /// The join will get these rows.
    Fits(Vec<RecordBatch>),
    /// It gets none. By partition, with the rows that are yet to come.
    Overflows(Vec<SendableRecordBatchStream>),
}

impl Table {
    /// Reads the rows for the join.
    pub(super) async fn gather(&self, input: &Plan, context: &Arc<TaskContext>) -> DfResult<Gathered> {
        let overflows = Arc::new(AtomicBool::new(false));
        let partitions = 0..input.properties().output_partitioning().partition_count();
        let work = partitions.map(|at| hold(input.clone(), at, overflows.clone(), context.clone()).boxed());
        let (rows, batches): (Vec<_>, Vec<_>) = each(work.collect(), context).await?.into_iter().unzip();
        if overflows.load(Ordering::Relaxed) {
            return Ok(Gathered::Overflows(rows));
        }
        *self.rows.lock() = rows.into_iter().map(Some).collect();
        Ok(Gathered::Fits(batches.concat()))
    }
}

/// All rows of a partition, and those of them that have been read: up to where one of the partitions `overflows`.
async fn hold(
    input: Plan,
    partition: usize,
    overflows: Arc<AtomicBool>,
    context: Arc<TaskContext>,
) -> DfResult<(SendableRecordBatchStream, Vec<RecordBatch>)> {
    let reservation =
        MemoryConsumer::new("the table of a join").with_can_spill(true).register(context.memory_pool());
    let mut rest = input.execute(partition, context)?.fuse();
    let (mut held, mut counter, mut rows) = (vec![], RecordBatchMemoryCounter::new(), 0);
    while !overflows.load(Ordering::Relaxed)
        && let Some(batch) = rest.try_next().await?
    {
        rows += batch.num_rows();
        held.push((counter.count_batch(&batch), batch));
        // As the join will count them.
        let bytes = counter.memory_usage() + estimate_memory_size::<(u32, u64)>(rows, 0)?;
        if bytes > SMALL && reservation.try_resize(bytes).is_err() {
            overflows.store(true, Ordering::Relaxed);
        }
    }
    let batches = held.iter().map(|(_, batch)| batch.clone()).collect();
    Ok((adapt_df(input.schema(), handed_over(held, reservation).chain(rest)), batches))
}

/// Each batch's memory is free just before its reader requests it, and that of the hashes after the last one.
fn handed_over(
    held: Vec<(usize, RecordBatch)>,
    reservation: MemoryReservation,
) -> impl futures::Stream<Item = DfResult<RecordBatch>> {
    stream::iter(held).map(move |(bytes, batch)| {
        reservation.shrink(bytes.min(reservation.size()));
        Ok(batch)
    })
}
