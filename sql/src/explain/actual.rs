//! Measurements as EXPLAIN ANALYZE shows them: averages of a step's loops, with the time of its inputs.

use crate::exec::row::nested::Measured;
use crate::plan::explain::{Actual, Node};

pub(super) fn per_loop(count: u64, loops: u64) -> u64 {
    (count + loops / 2) / loops.max(1)
}

pub(super) fn actual(Measured { rows, time, startup, .. }: Measured, loops: u64) -> Actual {
    let total = time.as_secs_f64() * 1e3 / loops.max(1) as f64;
    Actual { startup: total.min(startup.as_secs_f64() * 1e3), total, rows: per_loop(rows, loops), loops }
}

/// Of a step that runs as often as its `query`, and whose `own` time does not have that of its `input`.
pub(super) fn above(input: &Node, own: Option<Measured>, query: Option<Measured>) -> Option<Actual> {
    let (own, input) = (actual(own?, query?.loops), input.actual.unwrap_or_default());
    Some(Actual { startup: input.startup + own.startup, total: input.total + own.total, ..own })
}

/// Gives a step and all below it the same.
pub(super) fn fill(node: &mut Node, actual: Actual) {
    node.actual = Some(actual);
    node.children.iter_mut().for_each(|child| fill(child, actual));
}
