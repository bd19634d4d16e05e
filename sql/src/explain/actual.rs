//! Measurements as EXPLAIN ANALYZE shows them: averages of a step's loops, with the time of its inputs.

use sql_plan::plan::explain::{Actual, Detail, Node, per_loop};
use sql_runtime::access::instrument::Measured;

const REMOVED: &str = "Rows Removed by Filter";

pub(super) fn actual(Measured { rows, time, startup, .. }: Measured, loops: u64) -> Actual {
    let total = time.as_secs_f64() * 1e3 / loops.max(1) as f64;
    Actual { startup: total.min(startup.as_secs_f64() * 1e3), total, rows: per_loop(rows, loops), loops }
}

/// Of a step that runs as often as its `query`, and whose `own` time does not have that of its `input`.
pub(super) fn above(input: &Node, own: Option<Measured>, query: Option<Measured>) -> Option<Actual> {
    let (own, input) = (actual(own?, query?.loops), input.actual.unwrap_or_default());
    Some(Actual { startup: input.startup + own.startup, total: input.total + own.total, ..own })
}

/// A step with what it has done, its inputs included.
pub(super) fn measured(mut node: Node, measured: Option<Measured>) -> Node {
    let Some(measured) = measured else { return node };
    node.actual = Some(actual(measured, measured.loops));
    if measured.removed > 0 && node.details.iter().all(|(name, _)| name != REMOVED) {
        let removed = Detail::Count(per_loop(measured.removed, measured.loops));
        node.details.push((REMOVED.into(), removed));
    }
    node
}

/// An Append with the sums of its inputs, if its statement has run. Any other step is measured already.
pub(super) fn summed(mut node: Node, statement: Option<Measured>) -> Node {
    if let (None, Some(Measured { loops, .. })) = (node.actual, statement) {
        let inputs = || node.children.iter().filter_map(|child| child.actual);
        let (total, rows) = (inputs().map(|it| it.total).sum(), inputs().map(|it| it.rows).sum());
        node.actual = Some(Actual { startup: 0.0, total, rows, loops });
    }
    node
}

/// For a step that runs, but that nothing counts.
pub(super) fn leave_unmeasured(node: &mut Node) {
    (node.actual, node.is_unmeasured) = (None, true);
    node.children.iter_mut().for_each(leave_unmeasured);
}
