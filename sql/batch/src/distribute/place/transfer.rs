//! What it costs to send the rows of an operator to other nodes.

use crate::estimate::Estimates;
use crate::wrap::Plan;

/// A row that is sent costs one unit, and another for so many bytes.
const BYTES_PER_UNIT: f64 = 16.0;
/// Of a value without a fixed width.
const VARIABLE_BYTES: usize = 32;
/// A shuffle copies each row before it sends it.
const SHUFFLE: f64 = 1.5;
/// A group misses the CPU's caches when it is made, merged and emitted, which costs more than sending it.
const GROUP: f64 = 3.0;

impl Estimates {
    pub(super) fn bytes(&self, plan: &Plan) -> f64 {
        let schema = plan.schema();
        let widths =
            schema.fields().iter().map(|it| it.data_type().primitive_width().unwrap_or(VARIABLE_BYTES));
        self.rows(plan) * widths.sum::<usize>() as f64
    }

    pub(super) fn sending(&self, plan: &Plan) -> f64 {
        self.rows(plan) + self.bytes(plan) / BYTES_PER_UNIT
    }

    pub(super) fn shuffling(&self, plan: &Plan) -> f64 {
        self.sending(plan) * SHUFFLE
    }

    /// Of an aggregate, beyond its input rows.
    pub(super) fn grouping(&self, plan: &Plan) -> f64 {
        self.sending(plan) * GROUP
    }

    /// Each further task receives the rows, and builds a table of them.
    pub(super) fn broadcasting(&self, plan: &Plan, tasks: usize) -> f64 {
        (self.sending(plan) + self.rows(plan)) * (tasks - 1) as f64
    }
}
