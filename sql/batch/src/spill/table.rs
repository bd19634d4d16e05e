//! The rows of a join's table, held until it is known that there is room for all of them and for their hashes.

use super::{Plan, Wrapping, each};
use crate::leaf::adapt_df;
use crate::size::compacted;
use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result as DfResult;
use datafusion::common::utils::memory::{RecordBatchMemoryCounter, estimate_memory_size};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use sql_runtime::resources::error::to_df;
use sql_types::memory::out_of_memory;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A smaller table is not worth files: it takes its chance with the memory that is left.
const SMALL: usize = 1 << 20;

/// An operator between a join and its build side.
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
        // A nested loop asks again if it has not got the memory that was handed over.
        rows.ok_or_else(|| to_df(out_of_memory("Other operators have taken the memory of a join.")))
    }
}

/// How a join holds its table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    Hashed,
    /// A nested loop counts a buffer for each batch that shares it.
    Listed,
}

pub(super) enum Gathered {
    /// The join will get these rows.
    Fits(Vec<RecordBatch>),
    /// It gets none. By partition, with the rows that are yet to come.
    Overflows(Vec<SendableRecordBatchStream>),
}

impl Table {
    /// Gives the join these rows in place of those of its build side.
    pub(crate) fn set(&self, rows: RecordBatch) {
        *self.rows.lock() = vec![Some(adapt_df(rows.schema(), stream::iter([Ok(rows)])))];
    }

    /// Reads the rows for the join.
    pub(super) async fn gather(
        &self,
        input: &Plan,
        layout: Layout,
        context: &Arc<TaskContext>,
    ) -> DfResult<Gathered> {
        let overflows = Arc::new(AtomicBool::new(false));
        let partitions = 0..input.properties().output_partitioning().partition_count();
        let work =
            partitions.map(|at| hold(input.clone(), at, layout, overflows.clone(), context.clone()).boxed());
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
    layout: Layout,
    overflows: Arc<AtomicBool>,
    context: Arc<TaskContext>,
) -> DfResult<(SendableRecordBatchStream, Vec<RecordBatch>)> {
    let reservation =
        MemoryConsumer::new("the table of a join").with_can_spill(true).register(context.memory_pool());
    let mut rest = input.execute(partition, context)?.fuse();
    let (mut held, mut counter, mut rows, mut bytes) = (vec![], RecordBatchMemoryCounter::new(), 0, 0);
    while !overflows.load(Ordering::Relaxed)
        && let Some(batch) = rest.try_next().await?
    {
        rows += batch.num_rows();
        let batch = if layout == Layout::Listed && bytes > SMALL { compacted(&batch)? } else { batch };
        // The join will count them in the same way.
        let (own, beside) = match layout {
            Layout::Hashed => (counter.count_batch(&batch), estimate_memory_size::<(u32, u64)>(rows, 0)?),
            Layout::Listed => (batch.get_array_memory_size(), rows.div_ceil(8)),
        };
        bytes += own;
        held.push((own, batch));
        if bytes + beside > SMALL && reservation.try_resize(bytes + beside).is_err() {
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
