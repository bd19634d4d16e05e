//! The probe side of a join on the coordinator, whose tasks get their plans only when the join begins to read them. By then it has
//! offered its keys to their scans (`lookup`), and these go along as a filter.

use crate::wrap::{Plan, WrapExec, Wrapping};
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion_distributed::NetworkBoundaryExt;
use rustc_hash::FxHashMap;
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Clone)]
pub(crate) struct Deferred {
    /// The input with its stages, which the copy that runs has lost.
    pub(crate) plan: Plan,
    is_read: watch::Sender<bool>,
}

impl Deferred {
    pub(super) fn plan(input: Plan) -> Plan {
        Deferred { plan: input.clone(), is_read: watch::Sender::default() }.over(input)
    }
}

impl Wrapping for Deferred {
    fn renewed(&self) -> Deferred {
        self.clone()
    }

    fn execute(
        &self,
        input: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        self.is_read.send_replace(true);
        input.execute(partition, context)
    }
}

/// By their numbers, each with whether it is due.
pub(super) type DeferredStages = FxHashMap<u32, watch::Receiver<bool>>;

pub(super) fn deferred_stages(plan: &Plan) -> DeferredStages {
    let (mut stages, mut left) = (DeferredStages::default(), vec![(plan, None)]);
    while let Some((node, around)) = left.pop() {
        let nearest = node.downcast_ref::<WrapExec<Deferred>>().map(|it| &it.wrapping).or(around);
        if let Some((boundary, deferred)) = node.as_network_boundary().zip(nearest) {
            stages.insert(boundary.input_stage().num() as u32, deferred.is_read.subscribe());
        }
        left.extend(node.children().into_iter().map(|input| (input, nearest)));
    }
    stages
}
