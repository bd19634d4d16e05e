//! What EXPLAIN ANALYZE needs beyond DataFusion's metrics: those of our own operators, and sums for plans that run many times.

use super::leaf::adapt_df;
use super::wrap::Plan;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::execution_plan::reset_plan_states;
use datafusion::physical_plan::metrics::{Count, Metric, MetricValue, MetricsSet, Time};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::sync::Arc;
use std::task::Poll;

const POLL_TIME: &str = "poll_time";

/// Unlike DataFusion's set of metrics it does not grow with each run.
#[derive(Clone, Debug, Default)]
pub(super) struct OutputMetrics {
    rows: Count,
    poll_time: Time,
}

impl OutputMetrics {
    pub(super) fn record(&self, mut batches: SendableRecordBatchStream) -> SendableRecordBatchStream {
        let (OutputMetrics { rows, poll_time }, schema) = (self.clone(), batches.schema());
        let recorded = stream::poll_fn(move |cx| {
            let _timer = poll_time.timer();
            let next = batches.poll_next_unpin(cx);
            if let Poll::Ready(Some(Ok(batch))) = &next {
                rows.add(batch.num_rows());
            }
            next
        });
        adapt_df(schema, recorded)
    }

    pub(super) fn to_set(&self) -> MetricsSet {
        let (mut set, time) = (MetricsSet::new(), self.poll_time.clone());
        for value in
            [MetricValue::OutputRows(self.rows.clone()), MetricValue::Time { name: POLL_TIME.into(), time }]
        {
            set.push(Arc::new(Metric::new(value, None)));
        }
        set
    }
}

/// Of one operator, over all loops and partitions. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Totals {
    pub(super) loops: u64,
    pub(super) rows: u64,
    pub(super) own_time: u64,
    /// With that of the inputs that run in the operator's task.
    pub(super) poll_time: u64,
}

impl Totals {
    /// What an operator has counted itself.
    pub(super) fn of(plan: &Plan) -> Totals {
        let mut totals = Totals::default();
        plan.metrics().iter().for_each(|metrics| totals.add(metrics));
        totals
    }

    fn add(&mut self, metrics: &MetricsSet) {
        self.rows += metrics.output_rows().unwrap_or(0) as u64;
        self.own_time += metrics.elapsed_compute().unwrap_or(0) as u64;
        self.poll_time += metrics.sum_by_name(POLL_TIME).map_or(0, |time| time.as_usize()) as u64;
    }
}

/// Each run of a subplan has a new copy of its operators. Their metrics are summed under the address of the original.
#[derive(Default)]
pub(super) struct Reruns(Mutex<Sums>);

#[derive(Default)]
struct Sums {
    /// The original and the copy of each subplan's last run, which may not have ended.
    open: FxHashMap<usize, (Plan, Plan)>,
    totals: FxHashMap<usize, Totals>,
}

fn address(plan: &Plan) -> usize {
    Arc::as_ptr(plan).addr()
}

impl Sums {
    fn add(&mut self, original: &Plan, copy: &Plan) {
        let totals = self.totals.entry(address(original)).or_default();
        totals.loops += 1;
        // An operator without state is its own copy, and keeps its counts.
        if let Some(metrics) = copy.metrics().filter(|_| address(original) != address(copy)) {
            totals.add(&metrics);
        }
        original
            .children()
            .into_iter()
            .zip(copy.children())
            .for_each(|(original, copy)| self.add(original, copy));
    }
}

impl Reruns {
    /// Adds what a copy of an operator has done in a task.
    pub(super) fn add(&self, original: &Plan, copy: Totals) {
        let mut sums = self.0.lock();
        let totals = sums.totals.entry(address(original)).or_default();
        totals.rows += copy.rows;
        totals.own_time += copy.own_time;
        totals.poll_time += copy.poll_time;
    }

    /// For after the query. No loops: the operator is in no subplan that has run.
    pub(super) fn totals(&self, plan: &Plan) -> Totals {
        let mut sums = self.0.lock();
        for (original, copy) in std::mem::take(&mut sums.open).into_values() {
            sums.add(&original, &copy);
        }
        let mut totals = sums.totals.get(&address(plan)).copied().unwrap_or_default();
        plan.metrics().iter().for_each(|metrics| totals.add(metrics));
        totals
    }
}

/// The operators for one more run of a plan.
pub(super) fn rerun(plan: &Plan, reruns: Option<&Reruns>) -> DfResult<Plan> {
    let copy = reset_plan_states(plan.clone())?;
    if let Some(mut sums) = reruns.map(|reruns| reruns.0.lock())
        && let Some((original, last)) = sums.open.insert(address(plan), (plan.clone(), copy.clone()))
    {
        sums.add(&original, &last);
    }
    Ok(copy)
}
