//! The phases of an aggregate. One whose states are columns may run in two: partial states, and their merge. Any other runs in
//! one, on all rows of its groups.

use super::Call;
use crate::wrap::Plan;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::Transformed;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use std::sync::Arc;

/// Whether the states of all its calls can be written out and merged.
pub(super) fn has_states(aggregate: &AggregateExec) -> bool {
    !aggregate.aggr_expr().iter().any(|call| Call::of(call.fun()).is_some())
}

fn in_mode(mode: AggregateMode, like: &AggregateExec, input: Plan) -> DfResult<Plan> {
    let (keys, calls) = (like.group_expr().clone(), like.aggr_expr().to_vec());
    let filters = like.filter_expr().to_vec();
    Ok(Arc::new(AggregateExec::try_new(mode, keys, calls, filters, input, like.input_schema())?))
}

/// The first half of an aggregate that was planned in one step.
pub(crate) fn partial(whole: &AggregateExec, input: Plan) -> DfResult<Plan> {
    in_mode(AggregateMode::Partial, whole, input)
}

/// Its second half.
pub(crate) fn last(whole: &AggregateExec, input: Plan) -> DfResult<Arc<AggregateExec>> {
    let mode = match whole.mode() {
        AggregateMode::SinglePartitioned => AggregateMode::FinalPartitioned,
        _ => AggregateMode::Final,
    };
    let (calls, filters) = (whole.aggr_expr().to_vec(), whole.filter_expr().to_vec());
    let keys = whole.group_expr().as_final();
    AggregateExec::try_new(mode, keys, calls, filters, input, whole.input_schema()).map(Arc::new)
}

/// Joins the phases of an aggregate without such states, before exchanges are placed. Its rows are then dealt to the threads by
/// their keys, or gathered on one if there are no keys.
pub(crate) fn in_one_phase(node: Plan) -> DfResult<Transformed<Plan>> {
    let Some(last) = node.downcast_ref::<AggregateExec>().filter(|last| !has_states(last)) else {
        return Ok(Transformed::no(node));
    };
    let mode = match last.mode() {
        AggregateMode::Final => AggregateMode::Single,
        AggregateMode::FinalPartitioned => AggregateMode::SinglePartitioned,
        _ => return Ok(Transformed::no(node)),
    };
    let Some(first) = last.input().downcast_ref::<AggregateExec>() else {
        return datafusion::common::internal_err!("an aggregate has lost its first phase");
    };
    in_mode(mode, first, first.input().clone()).map(Transformed::yes)
}
