//! What the tasks have counted, for statistics and EXPLAIN ANALYZE. What runs are copies of its operators, whose counts are added to the originals.

use super::worker::OpenQuery;
use crate::measure::{Reruns, Totals};
use crate::scan::ScanExec;
use crate::spill::Spill;
use crate::wrap::{Plan, WrapExec, Wrapping};
use cluster::proto::tasks::measurements::{OfOperator, OfTask};
use datafusion::common::Result as DfResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion_distributed::{NetworkBoundaryExt, Stage};
use rustc_hash::FxHashMap;
use std::sync::{Arc, OnceLock};

/// Rows and bytes by stage.
pub(super) type Sent = FxHashMap<usize, (u64, u64)>;

/// Remembers the copy that runs of the operators above the last stage.
#[derive(Clone, Default)]
pub(super) struct Head(Arc<OnceLock<Plan>>);

impl Wrapping for Head {
    fn renewed(&self) -> Head {
        self.clone()
    }

    fn execute(
        &self,
        input: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        self.0.get_or_init(|| input.clone()).execute(partition, context)
    }
}

/// The operators of one stage, in pre-order.
fn operators(plan: &Plan) -> Vec<&Plan> {
    let (mut all, mut left) = (vec![], vec![plan]);
    while let Some(node) = left.pop() {
        all.push(node);
        left.extend(node.children().into_iter().rev().filter(|_| !node.is_network_boundary()));
    }
    all
}

pub(super) fn counts_of(plan: &Plan) -> Vec<OfOperator> {
    // A join that has spilled is counted by its wrapper, which comes just before it.
    let mut spilled = None;
    let counts = |node: &Plan| {
        let Totals { rows, own_time, poll_time, .. } = Totals::of(node);
        let rows = spilled.map_or(rows, |(rows, _)| rows as u64);
        spilled = node.downcast_ref::<WrapExec<Spill>>().and_then(|spill| spill.wrapping.of_parts());
        let of_scan = node.downcast_ref::<ScanExec>().map(ScanExec::counts).unwrap_or_default();
        OfOperator { rows, own_time, poll_time, ..of_scan }
    };
    operators(plan).into_iter().map(counts).collect()
}

/// The stages of a plan, each with its own plan and the counts of its tasks.
fn stages<'s>(plan: &'s Plan, tasks: &'s [OfTask]) -> Vec<(&'s Stage, &'s Plan, Vec<&'s OfTask>)> {
    let (mut stages, mut left) = (vec![], vec![plan]);
    while let Some(node) = left.pop() {
        left.extend(node.children());
        if let Some(stage) = node.as_network_boundary().map(|boundary| boundary.input_stage()) {
            let own =
                tasks.iter().filter(|it| it.task.is_some_and(|task| task.stage as usize == stage.num()));
            stages.push((stage, node.children()[0], own.collect()));
        }
    }
    stages
}

/// For `pg_stat_all_tables`. A scan that was not divided has counted for itself.
pub(super) fn count_reads(plan: &Plan, tasks: &[OfTask]) {
    for (_, plan, tasks) in stages(plan, tasks).into_iter().filter(|(stage, ..)| stage.task_count() > 1) {
        for (at, operator) in operators(plan).into_iter().enumerate() {
            if let Some(scan) = operator.downcast_ref::<ScanExec>() {
                scan.count_reads(&tasks.iter().filter_map(|task| task.operators.get(at)).collect::<Vec<_>>());
            }
        }
    }
}

/// `own` is the query on the coordinator.
pub(super) fn add_up(plan: &Plan, head: &Head, tasks: &[OfTask], own: &OpenQuery, reruns: &Reruns) -> Sent {
    if let Some(copy) = head.0.get() {
        add(plan, &counts_of(copy), 1, Some(copy), reruns);
    }
    let mut sent = Sent::default();
    for (stage, plan, tasks) in stages(plan, tasks) {
        let sent = sent.entry(stage.num()).or_default();
        for task in tasks {
            let copy = task.task.and_then(|task| own.running_plan(task));
            add(plan, &task.operators, stage.task_count() as u64, copy.as_ref(), reruns);
            *sent = (sent.0 + task.rows_sent, sent.1 + task.bytes_sent);
        }
    }
    sent
}

/// Times are the mean over `tasks`. An operator that is its own `copy` has its counts already.
fn add(stage: &Plan, counts: &[OfOperator], tasks: u64, copy: Option<&Plan>, reruns: &Reruns) {
    let copies = copy.map(operators).unwrap_or_default();
    for (at, (original, counts)) in operators(stage).into_iter().zip(counts).enumerate() {
        if copies.get(at).is_some_and(|copy| Arc::ptr_eq(copy, original)) {
            continue;
        }
        let (own_time, poll_time) = (counts.own_time / tasks, counts.poll_time / tasks);
        reruns.add(original, Totals { loops: 0, rows: counts.rows, own_time, poll_time });
        original.downcast_ref::<ScanExec>().inspect(|scan| scan.add_counts(counts));
    }
}
