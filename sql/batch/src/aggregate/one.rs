//! A call without GROUP BY: any accumulator of groups, with one group.

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};
use datafusion::scalar::ScalarValue;
use parking_lot::Mutex;
use sql_runtime::resources::error::{from_df, to_df};
use std::fmt;

/// An accumulator that can be notified of groups without rows.
pub(super) trait Grouped: GroupsAccumulator {
    /// Makes room for `groups` groups; new ones are empty.
    fn resize(&mut self, groups: usize);

    /// Takes rows that all belong to group 0.
    fn update_only_group(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.update_batch(values, &places(values), None, 1)
    }
}

pub(super) struct OneGroup<G>(Mutex<G>);

impl<G: Grouped> OneGroup<G> {
    pub(super) fn new(mut groups: G) -> OneGroup<G> {
        groups.resize(1);
        OneGroup(Mutex::new(groups))
    }
}

impl<G> fmt::Debug for OneGroup<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OneGroup")
    }
}

/// Group 0 for each row.
pub(super) fn places(arrays: &[ArrayRef]) -> Vec<usize> {
    vec![0; arrays.first().map_or(0, |array| array.len())]
}

fn only(array: &ArrayRef) -> DfResult<ScalarValue> {
    ScalarValue::try_from_array(array, 0).map_err(from_df).map_err(to_df)
}

impl<G: Grouped> Accumulator for OneGroup<G> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.0.get_mut().update_only_group(values)
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        only(&self.0.get_mut().evaluate(EmitTo::All)?)
    }

    fn size(&self) -> usize {
        self.0.lock().size()
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        self.0.get_mut().state(EmitTo::All)?.iter().map(only).collect()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.0.get_mut().merge_batch(states, &places(states), 1)
    }
}
