//! The sizes of the results of operators that were planned for one node, and what it costs to send them.
//!
//! DataFusion often takes a join for as large as its larger side. Most joins follow a foreign key, so here the predicates of one
//! side also thin out the other.

use crate::scan::ScanExec;
use crate::wrap::Plan;
use datafusion::common::JoinType;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::statistics::{StatisticsArgs, StatisticsContext};
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::sync::Arc;

/// A row that is sent costs one unit, and another for so many bytes.
const BYTES_PER_UNIT: f64 = 16.0;
/// Of a value without a fixed width.
const VARIABLE_BYTES: usize = 32;
/// A shuffle copies each row before it sends it.
const SHUFFLE: f64 = 1.5;
/// A group misses the CPU's caches when it is made, merged and emitted, which costs more than sending it.
const GROUP: f64 = 3.0;

#[derive(Clone, Copy)]
struct Estimate {
    rows: f64,
    /// The part that they are of the rows without predicates.
    selectivity: f64,
}

#[derive(Default)]
pub(super) struct Estimates {
    of_datafusion: StatisticsContext,
    /// By address, which stays an operator's own because it is kept here.
    known: RefCell<FxHashMap<usize, (Estimate, Plan)>>,
}

impl Estimates {
    fn of(&self, plan: &Plan) -> Estimate {
        let address = Arc::as_ptr(plan).addr();
        if let Some((known, _)) = self.known.borrow().get(&address) {
            return *known;
        }
        let inputs: Vec<Estimate> = plan.children().into_iter().map(|input| self.of(input)).collect();
        let own = by_inputs(plan, &inputs);
        let statistics = self.of_datafusion.compute(plan.as_ref(), &StatisticsArgs::new()).ok();
        let theirs =
            statistics.and_then(|statistics| statistics.num_rows.get_value().map(|rows| *rows as f64));
        let rows = own.map(|own| own.rows).into_iter().chain(theirs).reduce(f64::min);
        let estimate = Estimate {
            rows: rows.unwrap_or_else(|| inputs.iter().map(|input| input.rows).sum()).max(1.0),
            selectivity: own.map_or(1.0, |own| own.selectivity),
        };
        self.known.borrow_mut().insert(address, (estimate, plan.clone()));
        estimate
    }

    pub(super) fn rows(&self, plan: &Plan) -> f64 {
        self.of(plan).rows
    }

    pub(super) fn selectivity(&self, plan: &Plan) -> f64 {
        self.of(plan).selectivity
    }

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

/// `None`: the inputs set no bound.
fn by_inputs(plan: &Plan, inputs: &[Estimate]) -> Option<Estimate> {
    use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightMark, RightSemi};
    if let Some(size) = plan.downcast_ref::<ScanExec>().map(|scan| &scan.plan().size) {
        return Some(Estimate {
            rows: size.passing,
            selectivity: (size.passing / size.all.max(1.0)).min(1.0),
        });
    }
    match (plan.downcast_ref::<HashJoinExec>().map(HashJoinExec::join_type), inputs) {
        (Some(kind @ (Inner | LeftSemi | RightSemi | Left | Right)), [left, right]) => {
            let (of_left, of_right) = (left.rows * right.selectivity, right.rows * left.selectivity);
            let both = left.selectivity * right.selectivity;
            let (rows, selectivity) = match kind {
                LeftSemi => (of_left, both),
                RightSemi => (of_right, both),
                Left => (left.rows.max(of_right), left.selectivity),
                Right => (right.rows.max(of_left), right.selectivity),
                _ => (of_left.max(of_right), both),
            };
            Some(Estimate { rows, selectivity })
        }
        (Some(LeftAnti | LeftMark), [only, _])
        | (Some(RightAnti | RightMark), [_, only])
        | (None, [only]) => Some(*only),
        _ => None,
    }
}
