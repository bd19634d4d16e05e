//! The rows of the operators of a plan, for EXPLAIN and for the stages of a distributed query.
//!
//! Scans and inner joins have the planner's estimates. The other operators follow from their inputs, and from what DataFusion expects
//! of a predicate or of groups.

use crate::explain::PlanNotes;
use crate::leaf::shared_of;
use crate::scan::ScanExec;
use crate::wrap::Plan;
use datafusion::common::JoinType;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::statistics::{StatisticsArgs, StatisticsContext};
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::sync::Arc;

/// A deeper chain of WITH queries is not followed: that would take too much of the stack.
const MAX_FOLLOWED_DEPTH: u32 = 1000;

#[derive(Clone, Copy)]
struct Estimate {
    rows: f64,
    /// The part that they are of the rows without predicates.
    selectivity: f64,
}

pub(crate) struct Estimates {
    notes: Arc<PlanNotes>,
    of_datafusion: StatisticsContext,
    /// By address, which stays an operator's own because it is kept here.
    known: RefCell<FxHashMap<usize, (Estimate, Plan)>>,
}

impl Estimates {
    pub(crate) fn new(notes: Arc<PlanNotes>) -> Estimates {
        Estimates { notes, of_datafusion: StatisticsContext::new(), known: RefCell::default() }
    }

    pub(crate) fn rows(&self, plan: &Plan) -> f64 {
        self.of(plan).rows
    }

    pub(crate) fn selectivity(&self, plan: &Plan) -> f64 {
        self.of(plan).selectivity
    }

    fn of(&self, plan: &Plan) -> Estimate {
        let address = Arc::as_ptr(plan).addr();
        if let Some((known, _)) = self.known.borrow().get(&address) {
            return *known;
        }
        let inputs: Vec<Estimate> = plan.children().into_iter().map(|input| self.of(input)).collect();
        let Estimate { rows, selectivity } = self.by_inputs(plan, &inputs);
        let rows = plan.fetch().map_or(rows, |fetch| rows.min(fetch as f64)).max(1.0);
        self.known.borrow_mut().insert(address, (Estimate { rows, selectivity }, plan.clone()));
        Estimate { rows, selectivity }
    }

    fn by_inputs(&self, plan: &Plan, inputs: &[Estimate]) -> Estimate {
        if let Some(size) = plan.downcast_ref::<ScanExec>().map(|scan| &scan.plan().size) {
            return Estimate { rows: size.passing, selectivity: (size.passing / size.all.max(1.0)).min(1.0) };
        }
        if let Some(shared) = shared_of(plan)
            && shared.label.as_ref().is_none_or(|label| label.depth <= MAX_FOLLOWED_DEPTH)
        {
            return self.of(&shared.plan);
        }
        match inputs {
            [build, probe] if let Some(join) = plan.downcast_ref::<HashJoinExec>() => {
                let assumed = by_foreign_key(*join.join_type(), *build, *probe);
                Estimate { rows: self.notes.rows_of(join).unwrap_or(assumed.rows), ..assumed }
            }
            [input] if let Some(filter) = plan.downcast_ref::<FilterExec>() => {
                let [passing, all] = [plan, filter.input()].map(|plan| self.datafusion_rows(plan));
                let share = passing.zip(all).map_or(1.0, |(passing, all)| (passing / all.max(1.0)).min(1.0));
                Estimate { rows: input.rows * share, ..*input }
            }
            [input] if plan.is::<AggregateExec>() => Estimate {
                rows: self.datafusion_rows(plan).map_or(input.rows, |groups| groups.min(input.rows)),
                ..*input
            },
            [input] => *input,
            _ => {
                let rows =
                    self.datafusion_rows(plan).unwrap_or_else(|| inputs.iter().map(|input| input.rows).sum());
                Estimate { rows, selectivity: 1.0 }
            }
        }
    }

    fn datafusion_rows(&self, plan: &Plan) -> Option<f64> {
        let statistics = self.of_datafusion.compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
        statistics.num_rows.get_value().map(|rows| *rows as f64)
    }
}

/// A join whose order the planner has not chosen is taken to follow a foreign key: the predicates of one side thin out the other.
fn by_foreign_key(kind: JoinType, left: Estimate, right: Estimate) -> Estimate {
    let (of_left, of_right) = (left.rows * right.selectivity, right.rows * left.selectivity);
    let both = left.selectivity * right.selectivity;
    let (rows, selectivity) = match kind {
        JoinType::Inner => (of_left.max(of_right), both),
        JoinType::LeftSemi => (of_left, both),
        JoinType::RightSemi => (of_right, both),
        JoinType::Left => (left.rows.max(of_right), left.selectivity),
        JoinType::Right => (right.rows.max(of_left), right.selectivity),
        JoinType::Full => (left.rows.max(right.rows), 1.0),
        JoinType::LeftAnti | JoinType::LeftMark => return left,
        JoinType::RightAnti | JoinType::RightMark => return right,
    };
    Estimate { rows, selectivity }
}
