//! A query with side effects computes a row only when it is requested.
//!
//! Its lazy operators (row programs, row locks) emit batches of one row, so that the operators above them alternate row by row
//! and a LIMIT stops them. `Gather` makes larger batches again where many rows are sure to be wanted: below sorts, aggregates
//! and joins that are not `stepwise`, and for the client.

use super::evaluate::Evaluate;
use super::in_order::in_written_order;
use super::leaf::adapt_df;
use super::size::{BATCH_BYTES, long_bytes};
use super::stepwise::driver;
use super::unary::{Recipe, UnaryExec, Work};
use super::window::is_streaming;
use super::wrap::{Plan, WrapExec, Wrapping};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::BatchCoalescer;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use futures::stream::Fuse;
use futures::{StreamExt, stream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

/// Rows that are gathered into one batch. Until then each may hold some kilobytes of buffers.
pub(super) const GATHERED_ROWS: usize = 1024;

/// How the query's driver requests the next batch.
#[derive(Default)]
pub(super) struct Demand {
    rows: AtomicUsize,
    requested: Notify,
}

impl Demand {
    /// Lets the query compute one batch; `None`: all rows will be fetched.
    pub(super) fn request(&self, rows: Option<u64>) {
        let rows = rows.map_or(GATHERED_ROWS, |rows| rows.clamp(1, GATHERED_ROWS as u64) as usize);
        self.rows.store(rows, Ordering::Release);
        self.requested.notify_one();
    }

    async fn wait(&self) -> usize {
        self.requested.notified().await;
        self.rows.load(Ordering::Acquire)
    }
}

pub(super) fn is_lazy(plan: &Plan) -> bool {
    plan.downcast_ref::<UnaryExec>().is_some_and(|unary| unary.recipe.work.is_lazy())
        || plan.children().into_iter().any(is_lazy)
}

/// The plan with no read-ahead above its lazy operators.
pub(super) fn without_prefetch(plan: Plan) -> DfResult<Plan> {
    if !is_lazy(&plan) {
        return Ok(plan);
    }
    let replaced = in_written_order(plan)?.transform_up(|node| {
        if let Some(filter) = node.downcast_ref::<FilterExec>().filter(|_| is_lazy(&node)) {
            return Ok(Transformed::yes(Arc::new(filter.with_batch_size(1)?) as Plan));
        }
        if !buffers_input(&node) {
            return Ok(Transformed::no(node));
        }
        let whole =
            |side: &Plan| if driver(side).is_some() { side.clone() } else { gathered(side.clone(), None) };
        let children = node.children().into_iter().map(whole).collect();
        node.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep))
            .map(Transformed::yes)
    });
    Ok(replaced?.data)
}

fn buffers_input(node: &Plan) -> bool {
    node.is::<SortExec>()
        || node.is::<AggregateExec>()
        || node.is::<HashJoinExec>()
        || node.is::<NestedLoopJoinExec>()
        || node.is::<CrossJoinExec>()
        || node.name() == "RecursiveExec"
        || node
            .downcast_ref::<UnaryExec>()
            .is_some_and(|unary| matches!(&*unary.recipe.work, Work::Window(calls) if !is_streaming(calls)))
}

/// The rows of a lazy plan in batches: as `demand` requests them, or all of them.
pub(super) fn gathered(plan: Plan, demand: Option<Arc<Demand>>) -> Plan {
    if is_lazy(&plan) { Gather(demand).over(plan) } else { plan }
}

/// The lazy operator whose rows come out of `plan` without meeting a side effect or a limit. It may emit as many at once as
/// are wanted of `plan`.
fn producer(plan: &Plan) -> Option<Arc<Recipe>> {
    if let Some(WrapExec { wrapping, input, .. }) = plan.downcast_ref::<WrapExec<Evaluate>>() {
        return producer(if wrapping.is_up_to_error { input.children()[0] } else { input });
    }
    let is_transparent = match plan.downcast_ref::<UnaryExec>() {
        Some(unary) if unary.recipe.work.is_lazy() => return Some(unary.recipe.clone()),
        Some(unary) if let Work::Window(calls) = &*unary.recipe.work => is_streaming(calls),
        Some(unary) => matches!(*unary.recipe.work, Work::Barrier | Work::KeepOrder | Work::Number),
        None => matches!(plan.name(), "ProjectionExec" | "CooperativeExec"),
    };
    plan.children().into_iter().next().filter(|_| is_transparent).and_then(producer)
}

/// Batches as one, without the parts of their buffers that they do not use. `None`: there are no rows.
pub(super) fn compact(mut batches: Vec<RecordBatch>) -> DfResult<Option<RecordBatch>> {
    let [first, _, ..] = &batches[..] else { return Ok(batches.pop()) };
    let mut all = BatchCoalescer::new(first.schema(), batches.iter().map(RecordBatch::num_rows).sum());
    batches.into_iter().try_for_each(|batch| all.push_batch(batch))?;
    all.finish_buffered_batch()?;
    Ok(all.next_completed_batch())
}

struct Gather(Option<Arc<Demand>>);

impl Wrapping for Gather {
    fn renewed(&self) -> Gather {
        Gather(self.0.clone())
    }

    fn execute(
        &self,
        input: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let run = GatherRun {
            input: input.execute(partition, context)?.fuse(),
            producer: producer(input),
            demand: self.0.clone(),
            error: None,
        };
        Ok(adapt_df(input.schema(), stream::try_unfold(run, GatherRun::next)))
    }
}

struct GatherRun {
    input: Fuse<SendableRecordBatchStream>,
    producer: Option<Arc<Recipe>>,
    demand: Option<Arc<Demand>>,
    /// It follows the rows before it.
    error: Option<DataFusionError>,
}

impl GatherRun {
    async fn next(mut self) -> DfResult<Option<(RecordBatch, GatherRun)>> {
        let mut wanted = match &self.demand {
            Some(demand) => demand.wait().await,
            None => GATHERED_ROWS,
        };
        let (mut batches, mut bytes) = (vec![], 0);
        while wanted > 0 && bytes < BATCH_BYTES && self.error.is_none() {
            if let Some(producer) = &self.producer {
                producer.set_demand(wanted);
            }
            match self.input.next().await {
                Some(Ok(batch)) if batch.num_rows() == 0 => {}
                Some(Ok(batch)) => {
                    wanted = wanted.saturating_sub(batch.num_rows());
                    bytes += long_bytes(&batch);
                    batches.push(batch);
                }
                Some(Err(error)) => self.error = Some(error),
                None => break,
            }
        }
        match compact(batches)? {
            Some(batch) => Ok(Some((batch, self))),
            None => self.error.map_or(Ok(None), Err),
        }
    }
}
