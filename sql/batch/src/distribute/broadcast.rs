//! The input of a broadcast. `BroadcastExec` holds all of it in memory without asking the pool, and takes a panic for its end.

use crate::leaf::adapt_df;
use crate::wrap::{Plan, Wrapping};
use datafusion::common::Result as DfResult;
use datafusion::execution::memory_pool::{MemoryLimit, MemoryPool};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::StreamExt;
use sql_runtime::resources::error::to_df;
use sql_types::{SqlError, SqlState};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// A broadcast may take one in so many bytes of the memory of queries.
const MEMORY_PART: usize = 8;

pub(super) fn max_bytes(pool: &dyn MemoryPool) -> usize {
    match pool.memory_limit() {
        MemoryLimit::Finite(bytes) => bytes / MEMORY_PART,
        MemoryLimit::Infinite | MemoryLimit::Unknown => usize::MAX,
    }
}

/// Fails a broadcast that is too large. The query then starts again without broadcasts.
pub(super) struct BroadcastGuard;

impl Wrapping for BroadcastGuard {
    fn renewed(&self) -> BroadcastGuard {
        BroadcastGuard
    }

    fn execute(
        &self,
        input: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let (max, mut bytes) = (max_bytes(&**context.memory_pool()), 0);
        let guarded = AssertUnwindSafe(input.execute(partition, context)?).catch_unwind().map(move |batch| {
            let batch = batch.map_err(|_| to_df(super::service::panicked()))??;
            let batch = crate::size::compacted(&batch)?;
            bytes += batch.get_array_memory_size();
            if bytes > max {
                let error = SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory");
                return Err(to_df(error.with_detail(format!("A broadcast has more than {max} bytes."))));
            }
            Ok(batch)
        });
        Ok(adapt_df(input.schema(), guarded))
    }
}
