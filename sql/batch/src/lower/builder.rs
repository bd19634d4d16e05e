//! Steps of DataFusion's plan builder without its resolution of names, which walks the whole plan for each column that is read. Our
//! columns have names of their own and no table, so there is nothing to resolve.

use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{Aggregate, Expr as DfExpr, LogicalPlan, LogicalPlanBuilder};
use std::sync::Arc;

/// As `LogicalPlanBuilder::project`.
pub(super) fn project(
    input: impl Into<LogicalPlanBuilder>,
    exprs: Vec<DfExpr>,
) -> DfResult<LogicalPlanBuilder> {
    input.into().project_with_validation(exprs.into_iter().map(|expr| (expr, false)).collect())
}

/// As `LogicalPlanBuilder::aggregate`.
pub(super) fn aggregate(
    input: LogicalPlanBuilder,
    keys: Vec<DfExpr>,
    calls: Vec<DfExpr>,
) -> DfResult<LogicalPlanBuilder> {
    Ok(LogicalPlan::Aggregate(Aggregate::try_new(Arc::new(input.build()?), keys, calls)?).into())
}
