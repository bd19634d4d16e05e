//! DataFusion's merge of sorted streams, outside of the memory pool. It holds the rows of its next batch, and one batch of each input.

use crate::leaf::adapt_df;
use crate::size::split;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, UnboundedMemoryPool};
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_plan::coop::make_cooperative;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet};
use datafusion::physical_plan::sorts::streaming_merge::StreamingMergeBuilder;
use futures::{TryStreamExt, stream};
use std::sync::Arc;

/// Of a batch for the next operator: small enough that the pool grants it even when sorts have filled it.
pub(super) const OUTPUT_BYTES: usize = 1 << 20;

pub(super) fn merge(
    schema: SchemaRef,
    inputs: Vec<SendableRecordBatchStream>,
    order: &LexOrdering,
    batch_rows: usize,
) -> StreamingMergeBuilder<'_> {
    let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
    StreamingMergeBuilder::new()
        .with_schema(schema)
        .with_streams(inputs)
        .with_expressions(order)
        .with_batch_size(batch_rows)
        .with_metrics(BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), 0))
        .with_reservation(MemoryConsumer::new("merge").register(&pool))
}

/// It yields now and then, so that a cancel can end its reader.
pub(super) fn in_batches_of(bytes: usize, rows: SendableRecordBatchStream) -> SendableRecordBatchStream {
    let schema = rows.schema();
    make_cooperative(adapt_df(
        schema,
        rows.map_ok(move |batch| stream::iter(split(batch, bytes))).try_flatten(),
    ))
}
