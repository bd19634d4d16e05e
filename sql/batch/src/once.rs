//! The side of a nested loop that is kept in memory is read once.
//!
//! Where it does not fit, DataFusion would start it again and go on with files. But operators go on where they have
//! stopped, so rows would be missing; and each partition would give the rows of an outer join that it has not matched itself.

use super::wrap::{Plan, Wrapping};
use crate::resources::error::to_df;
use crate::{SqlError, SqlState};
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Default)]
pub(super) struct Once {
    has_run: AtomicBool,
}

/// A plan whose nested loops fail when they lack memory.
pub(super) fn without_second_tries(plan: Plan) -> DfResult<Plan> {
    let replaced = plan.transform_up(|node| {
        let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() else { return Ok(Transformed::no(node)) };
        let children = vec![Once::default().over(join.left().clone()), join.right().clone()];
        node.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep))
            .map(Transformed::yes)
    });
    Ok(replaced?.data)
}

impl Wrapping for Once {
    fn renewed(&self) -> Once {
        Once::default()
    }

    fn execute(
        &self,
        input: &Plan,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> DfResult<SendableRecordBatchStream> {
        if self.has_run.swap(true, Ordering::Relaxed) {
            let error = SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory");
            return Err(to_df(
                error.with_detail("One side of a join without an equality has to fit into memory."),
            ));
        }
        input.execute(partition, context)
    }
}
