//! Partial aggregates of a query that has run out of memory before. DataFusion's would fill the pool, and then return all their groups
//! as one batch that nobody accounts for. These aggregate each chunk of their input by itself.

use super::spill::{outside_of_pool, run_over};
use crate::leaf::adapt_df;
use crate::size::{BATCH_BYTES, bytes_of_rows, split};
use crate::wrap::{Plan, Wrapping};
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::{StreamExt, TryStreamExt, stream};
use std::sync::Arc;

const CHUNK_BYTES: usize = 2 * BATCH_BYTES;

/// Wraps a partial grouped aggregate.
pub(super) struct ChunkedGroups;

impl Wrapping for ChunkedGroups {
    fn renewed(&self) -> ChunkedGroups {
        ChunkedGroups
    }

    fn execute(
        &self,
        plan: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let input = plan.children()[0].execute(partition, context.clone())?;
        let schema = input.schema();
        let parts =
            adapt_df(schema, input.map_ok(|batch| stream::iter(split(batch, BATCH_BYTES))).try_flatten());
        let (aggregate, context) = (plan.clone(), outside_of_pool(&context));
        let chunks = stream::try_unfold(Some(parts), next_chunk);
        let groups = chunks.map(move |chunk| run_over(&aggregate, chunk?, None, context.clone()));
        Ok(adapt_df(plan.schema(), groups.try_flatten()))
    }
}

/// Returns a chunk and the rest. An input without rows has one chunk too, since an empty grouping set gives a row for it.
async fn next_chunk(
    input: Option<SendableRecordBatchStream>,
) -> DfResult<Option<(SendableRecordBatchStream, Option<SendableRecordBatchStream>)>> {
    let Some(mut input) = input else { return Ok(None) };
    let (mut chunk, mut bytes) = (vec![], 0);
    while bytes < CHUNK_BYTES
        && let Some(batch) = input.try_next().await?
    {
        bytes += bytes_of_rows(&batch).max(batch.get_array_memory_size());
        chunk.push(Ok(batch));
    }
    Ok(Some((adapt_df(input.schema(), stream::iter(chunk)), (bytes >= CHUNK_BYTES).then_some(input))))
}
