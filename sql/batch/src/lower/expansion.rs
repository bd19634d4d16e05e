//! DataFusion pushes a predicate below a projection by replacing its columns with their expressions. Through nested
//! `SELECT a + a AS a` the predicate would double at each level, so a barrier stops it.

use super::Lowerer;
use super::effects::work_of;
use crate::unary::Work;
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlan};
use rustc_hash::FxHashMap;
use sql_runtime::resources::error::from_df;
use sql_types::Result;

/// One column may expand into this many column references.
const MAX_REFERENCES: usize = 256;

impl Lowerer {
    /// Puts a barrier above the plan of a subquery if one of its columns would expand too much.
    pub(super) fn bound_expansion(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let mut references = FxHashMap::default();
        count_references(&plan, &mut references);
        if references.into_values().all(|count| count <= MAX_REFERENCES) {
            return Ok(plan);
        }
        self.unary(plan.into(), Work::Barrier, vec![], vec![])?.build().map_err(from_df)
    }
}

/// Records how many references each computed column expands into, down to the next barriers.
fn count_references(plan: &LogicalPlan, references: &mut FxHashMap<String, usize>) {
    if matches!(work_of(plan), Some(Work::Barrier)) {
        return;
    }
    plan.inputs().into_iter().for_each(|input| count_references(input, references));
    let exprs: &[DfExpr] = match plan {
        LogicalPlan::Projection(projection) => &projection.expr,
        LogicalPlan::Aggregate(aggregate) => &aggregate.group_expr,
        _ => &[],
    };
    for (expr, field) in exprs.iter().zip(plan.schema().fields()) {
        let columns = expr.column_refs_counts().into_iter();
        let counts = columns
            .map(|(column, uses)| uses.saturating_mul(references.get(&column.name).copied().unwrap_or(1)));
        let count = counts.fold(0, usize::saturating_add);
        // The branches of a union have the same names.
        if count > references.get(field.name()).copied().unwrap_or(1) {
            references.insert(field.name().clone(), count);
        }
    }
}
