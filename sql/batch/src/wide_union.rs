//! Turns a union of very many branches into a tree of unions.
//!
//! DataFusion's `union_schema` takes time in the square of a union's branches, and runs again whenever a rule of the physical optimizer
//! changes one of them. The logical optimizer flattens nested unions, so this step comes after it.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::{LogicalPlan, Union};
use std::borrow::Cow;
use std::sync::Arc;

/// `EXPLAIN` shows a union of at most this many branches as one `Append`.
const MAX_BRANCHES: usize = 64;

/// The branches keep their order.
pub(super) fn without_wide_unions(plan: &LogicalPlan) -> DfResult<Cow<'_, LogicalPlan>> {
    if !plan.exists(|step| Ok(matches!(step, LogicalPlan::Union(union) if is_wide(union))))? {
        return Ok(Cow::Borrowed(plan));
    }
    let nested = plan.clone().transform_up(|step| match step {
        LogicalPlan::Union(union) if is_wide(&union) => Ok(Transformed::yes(as_tree(union))),
        other => Ok(Transformed::no(other)),
    })?;
    Ok(Cow::Owned(nested.data))
}

fn is_wide(union: &Union) -> bool {
    union.inputs.len() > MAX_BRANCHES
}

fn as_tree(mut union: Union) -> LogicalPlan {
    while is_wide(&union) {
        let group = |branches: &[Arc<LogicalPlan>]| match branches {
            [only] => only.clone(),
            _ => Arc::new(LogicalPlan::Union(Union {
                inputs: branches.to_vec(),
                schema: union.schema.clone(),
            })),
        };
        union.inputs = union.inputs.chunks(MAX_BRANCHES).map(group).collect();
    }
    LogicalPlan::Union(union)
}
