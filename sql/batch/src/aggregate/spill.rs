//! Grouped aggregates that spill their input, because the states of kernels cannot be written to a file.
//!
//! The input is gathered first. If it fits into memory, it is hashed as planned. If not, it is sorted by its keys, and each group is
//! finished before the next one begins. This is for calls whose states grow with their input, and for all calls of a query that has
//! run out of memory before.

use super::partial::ChunkedGroups;
use super::{Call, HashedGroups};
use crate::leaf::adapt_df;
use crate::measure::OutputMetrics;
use crate::size::{BATCH_BYTES, bytes_of_rows, compacted, held_bytes, split_by};
use crate::sort::Sorter;
use crate::spill::streamed_in_order;
use crate::wrap::{Plan, Wrapping};
use datafusion::arrow::array::{RecordBatch, UInt64Array};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation, UnboundedMemoryPool};
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateOutputMode};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::{ChildrenPropertiesMode, InputOrderMode, ReplaceChildrenOptions};
use datafusion::prelude::SessionConfig;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use sql_runtime::resources::engine::LowMemory;
use std::sync::Arc;

/// The states and the results are estimated at this many times the input, plus this many bytes for each row and call.
const EXPANSION: usize = 3;
const ROW_BYTES: usize = 96;

/// Wraps a grouped aggregate.
#[derive(Default)]
pub(crate) struct SpillingGroups {
    output: OutputMetrics,
    spills: ExecutionPlanMetricsSet,
}

/// Gives each grouped aggregate the wrapper that runs it.
pub(crate) fn with_wrapped_groups(plan: Plan, config: &SessionConfig) -> DfResult<Plan> {
    let is_low = config.get_extension::<LowMemory>().is_some();
    let spills = |aggregate: &AggregateExec| {
        is_low || aggregate.aggr_expr().iter().filter_map(|it| Call::of(it.fun())).any(|call| call.keeps_rows)
    };
    let replaced = plan.transform_up(|node| {
        let aggregate = node.downcast_ref::<AggregateExec>().filter(|aggregate| {
            !aggregate.group_expr().is_empty()
                && aggregate.limit_options().is_none()
                && *aggregate.input_order_mode() == InputOrderMode::Linear
        });
        let Some(aggregate) = aggregate else { return Ok(Transformed::no(node)) };
        Ok(match aggregate.mode().output_mode() {
            AggregateOutputMode::Partial if is_low => Transformed::yes(ChunkedGroups.over(node)),
            AggregateOutputMode::Final if spills(aggregate) => {
                Transformed::yes(SpillingGroups::default().over(node))
            }
            _ if HashedGroups::fits(aggregate) => Transformed::yes(HashedGroups::default().over(node)),
            _ => Transformed::no(node),
        })
    });
    Ok(replaced?.data)
}

impl SpillingGroups {
    pub(crate) fn spilled_bytes(&self) -> usize {
        self.spills.clone_inner().spilled_bytes().unwrap_or(0)
    }
}

impl Wrapping for SpillingGroups {
    fn renewed(&self) -> SpillingGroups {
        SpillingGroups::default()
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.output.to_set())
    }

    fn execute(
        &self,
        plan: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let input = plan.children()[0].execute(partition, context.clone())?;
        let groups = stream::once(groups(plan.clone(), input, self.spills.clone(), context)).try_flatten();
        let parts = groups.map_ok(|batch| stream::iter(split_by(batch, BATCH_BYTES, held_bytes)).map(Ok));
        Ok(self.output.record(adapt_df(plan.schema(), parts.try_flatten())))
    }
}

async fn groups(
    plan: Plan,
    mut input: SendableRecordBatchStream,
    spills: ExecutionPlanMetricsSet,
    context: Arc<TaskContext>,
) -> DfResult<SendableRecordBatchStream> {
    let aggregate = plan.downcast_ref::<AggregateExec>().expect("it wraps an aggregate");
    let memory = MemoryConsumer::new("groups").with_can_spill(true).register(context.memory_pool());
    let (schema, mut held, mut bytes) = (input.schema(), vec![], 0);
    while let Some(batch) = input.try_next().await? {
        bytes +=
            EXPANSION * bytes_of_rows(&batch) + ROW_BYTES * batch.num_rows() * aggregate.aggr_expr().len();
        held.push(compacted(&batch));
        if bytes > BATCH_BYTES && memory.try_resize(bytes).is_err() {
            drop(memory);
            let keys = aggregate.group_expr().input_exprs().into_iter().map(PhysicalSortExpr::new_default);
            let order = LexOrdering::new(keys).expect("the aggregate has keys");
            let all = adapt_df(schema, stream::iter(held).chain(input));
            let sorted = stable_sort(all, order.clone(), &spills, &context).await?;
            return run_over(&plan, sorted, Some(order), context);
        }
    }
    // The reservation covers the hash table, which must not be refused any more.
    let groups = run_over(&plan, adapt_df(schema, stream::iter(held)), None, outside_of_pool(&context))?;
    Ok(adapt_df(plan.schema(), groups.chain(released(memory))))
}

/// An empty stream that frees memory when it is read.
pub(super) fn released(memory: MemoryReservation) -> impl Stream<Item = DfResult<RecordBatch>> {
    stream::poll_fn(move |_| {
        memory.free();
        std::task::Poll::Ready(None)
    })
}

/// Returns a context in which an operator gets all the memory that it requests.
pub(super) fn outside_of_pool(context: &TaskContext) -> Arc<TaskContext> {
    let mut runtime = RuntimeEnv::clone(&context.runtime_env());
    runtime.memory_pool = Arc::new(UnboundedMemoryPool::default());
    let (config, (scalar, higher_order, aggregates, windows)) =
        (context.session_config().clone(), Default::default());
    let context = TaskContext::new(
        None,
        String::new(),
        config,
        scalar,
        higher_order,
        aggregates,
        windows,
        Arc::new(runtime),
    );
    Arc::new(context)
}

pub(super) fn run_over(
    aggregate: &Plan,
    rows: SendableRecordBatchStream,
    order: Option<LexOrdering>,
    context: Arc<TaskContext>,
) -> DfResult<SendableRecordBatchStream> {
    let input = streamed_in_order(rows.schema(), vec![rows], order)?;
    let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);
    aggregate.clone().replace_children(vec![input], options)?.execute(0, context)
}

/// The rows of a group keep their order, which `array_agg` shows.
async fn stable_sort(
    rows: SendableRecordBatchStream,
    mut order: LexOrdering,
    spills: &ExecutionPlanMetricsSet,
    context: &TaskContext,
) -> DfResult<SendableRecordBatchStream> {
    const POSITION: &str = "position";
    let (schema, mut count) = (rows.schema(), 0);
    let (mut fields, own) = (schema.fields().to_vec(), Vec::from_iter(0..schema.fields().len()));
    fields.push(Arc::new(Field::new(POSITION, DataType::UInt64, false)));
    order.push(PhysicalSortExpr::new_default(Arc::new(Column::new(POSITION, own.len()))));
    let wider = Arc::new(Schema::new(fields));
    let sorter = Sorter::new(wider.clone(), order, spills, context);
    let numbered = adapt_df(
        wider.clone(),
        rows.map(move |batch| {
            let ((_, mut columns, rows), first) = (batch?.into_parts(), count);
            count += rows as u64;
            columns.push(Arc::new(UInt64Array::from_iter_values(first..count)));
            Ok(RecordBatch::try_new(wider.clone(), columns)?)
        }),
    );
    Ok(adapt_df(schema, sorter.sort(numbered).await?.map(move |batch| Ok(batch?.project(&own)?))))
}
