//! DataFusion's joins, groups, exchanges and merges collect a fixed number of rows, which is set when the query starts. So their inputs
//! are watched, and a query whose rows turn out to be wide starts again with smaller batches, if it has not returned a row yet.

use super::leaf::adapt_df;
use super::size::{BATCH_BYTES, long_bytes};
use super::wrap::{Plan, Wrapping};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use futures::StreamExt;
use parking_lot::Mutex;
use sql_runtime::resources::error::to_df;
use sql_types::memory::out_of_memory;
use std::sync::Arc;

/// A full batch of such rows takes 32 MiB.
const WIDE_ROW_BYTES: usize = 4 << 10;
/// Fewer wide rows, or fewer bytes of them, are not worth a restart.
const RESTART_ROWS: usize = 16;
const RESTART_BYTES: usize = 16 << 20;
/// The narrow rows of the same query need batches too.
const MIN_BATCH_ROWS: usize = 8;

/// The wide rows that one attempt of a query has seen, and their bytes. It is `None` while the query cannot start again.
#[derive(Default)]
pub(crate) struct WideRows(Mutex<Option<(usize, usize)>>);

impl WideRows {
    pub(super) fn start_watching(&self) {
        *self.0.lock() = Some((0, 0));
    }

    /// Returns the rows of a batch for the next attempt, if an operator has failed this one.
    pub(super) fn stop_watching(&self) -> Option<usize> {
        let (rows, bytes) = self.0.lock().take().filter(|seen| are_too_many(*seen))?;
        Some(MIN_BATCH_ROWS.max(BATCH_BYTES * rows / bytes))
    }

    fn add(&self, batch: RecordBatch) -> DfResult<RecordBatch> {
        let (rows, bytes) = (batch.num_rows(), long_bytes(&batch));
        if bytes > rows * WIDE_ROW_BYTES
            && let Some(seen) = &mut *self.0.lock()
        {
            *seen = (seen.0 + rows, seen.1 + bytes);
            if are_too_many(*seen) {
                return Err(to_df(out_of_memory("The rows are too wide for the query's batches.")));
            }
        }
        Ok(batch)
    }
}

fn are_too_many((rows, bytes): (usize, usize)) -> bool {
    rows >= RESTART_ROWS && bytes >= RESTART_BYTES
}

pub(super) fn with_width_checks(plan: Plan) -> DfResult<Plan> {
    let may_be_wide = |input: &Plan| {
        let schema = input.schema();
        schema
            .fields()
            .iter()
            .any(|field| matches!(field.data_type(), DataType::Utf8View | DataType::BinaryView))
    };
    let replaced = plan.transform_up(|node| {
        let collects_rows = node.is::<HashJoinExec>()
            || node.is::<NestedLoopJoinExec>()
            || node.downcast_ref::<AggregateExec>().is_some_and(|it| !it.group_expr().is_empty())
            || node.is::<RepartitionExec>()
            || node.is::<SortPreservingMergeExec>();
        if !collects_rows || !node.children().into_iter().any(may_be_wide) {
            return Ok(Transformed::no(node));
        }
        let inputs = node.children().into_iter().map(|input| WidthCheck.over(input.clone())).collect();
        node.replace_children(inputs, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep))
            .map(Transformed::yes)
    });
    Ok(replaced?.data)
}

pub(super) struct WidthCheck;

impl Wrapping for WidthCheck {
    fn renewed(&self) -> WidthCheck {
        WidthCheck
    }

    fn execute(
        &self,
        input: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        let wide = context.session_config().get_extension::<WideRows>();
        let batches = input.execute(partition, context)?;
        Ok(match wide {
            Some(wide) => adapt_df(input.schema(), batches.map(move |batch| wide.add(batch?))),
            None => batches,
        })
    }
}
