//! One task of a stage, on the node that runs it.
//!
//! The `Worker` of `datafusion-distributed` would do the same, but keeps its tasks in a cache that frees them at some later time.

use crate::wrap::Plan;
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion_distributed::{BroadcastExec, DistributedTaskContext, ProducerHead};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;

pub(super) struct RunningTask {
    pub(super) plan: Plan,
    context: Arc<TaskContext>,
    /// The plan with the head that divides its rows among the consumers. They all ask for the same one.
    producer: Mutex<Option<Plan>>,
}

impl RunningTask {
    pub(super) fn new(plan: Plan, query: &TaskContext, position: DistributedTaskContext) -> RunningTask {
        let config = query.session_config().clone().with_extension(Arc::new(position));
        let context = TaskContext::default().with_session_config(config).with_runtime(query.runtime_env());
        RunningTask { plan, context: Arc::new(context), producer: Mutex::default() }
    }

    pub(super) fn execute(
        &self,
        partitions: Range<usize>,
        head: ProducerHead,
    ) -> DfResult<Vec<SendableRecordBatchStream>> {
        let producer = match &mut *self.producer.lock() {
            Some(producer) => producer.clone(),
            none => none.insert(with_head(&self.plan, head)?).clone(),
        };
        if partitions.end > producer.output_partitioning().partition_count() {
            return internal_err!("a task lacks the partitions {partitions:?}");
        }
        partitions.map(|partition| producer.execute(partition, self.context.clone())).collect()
    }
}

/// In place of the head that was planned, which is for one consumer.
fn with_head(plan: &Plan, head: ProducerHead) -> DfResult<Plan> {
    let has_head = plan.is::<RepartitionExec>() || plan.is::<BroadcastExec>();
    let input = if has_head { plan.children()[0] } else { plan }.clone();
    Ok(match head {
        ProducerHead::None => input,
        ProducerHead::BroadcastExec { output_partitions } => {
            let consumers = output_partitions / input.output_partitioning().partition_count();
            Arc::new(BroadcastExec::new(input, consumers))
        }
        ProducerHead::RepartitionExec { partitioning } => {
            Arc::new(RepartitionExec::try_new(input, super::exchange::decoded(partitioning)?)?)
        }
    })
}
