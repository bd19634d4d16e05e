//! DataFusion pushes a predicate below a projection by replacing its columns with their expressions. Through nested
//! `SELECT a + a AS a` the predicate would double at each level, so a barrier stops it. DataFusion merges projections in the same way,
//! in time that grows with the cube of the result's depth, so a barrier ends a long chain of them too.

use super::Lowerer;
use super::effects::work_of;
use crate::unary::Work;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlan};
use rustc_hash::FxHashMap;
use sql_runtime::resources::error::from_df;
use sql_types::Result;

/// One column may expand into this many column references.
const MAX_REFERENCES: usize = 256;

/// One column may expand into an expression of this depth.
const MAX_LEVELS: usize = 48;

/// What a computed column expands into.
#[derive(Clone, Copy, Default)]
struct Expansion {
    references: usize,
    levels: usize,
}

type Expansions = FxHashMap<String, Expansion>;

impl Lowerer {
    /// Puts a barrier above the plan of a subquery if one of its columns would expand too much.
    pub(super) fn bound_expansion(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let mut found = Expansions::default();
        measure(&plan, &mut found);
        if found.values().all(|column| column.references <= MAX_REFERENCES && column.levels <= MAX_LEVELS) {
            return Ok(plan);
        }
        self.unary(plan.into(), Work::Barrier, vec![], vec![])?.build().map_err(from_df)
    }
}

/// Records what each computed column expands into, down to the next barriers.
fn measure(plan: &LogicalPlan, found: &mut Expansions) {
    if matches!(work_of(plan), Some(Work::Barrier)) {
        return;
    }
    plan.inputs().into_iter().for_each(|input| measure(input, found));
    let exprs: &[DfExpr] = match plan {
        LogicalPlan::Projection(projection) => &projection.expr,
        LogicalPlan::Aggregate(aggregate) => &aggregate.group_expr,
        _ => &[],
    };
    for (expr, field) in exprs.iter().zip(plan.schema().fields()) {
        let Expansion { references, levels } = expansion(expr, found);
        if references > 1 || levels > 0 {
            // The branches of a union have the same names.
            let known = found.entry(field.name().clone()).or_default();
            *known = Expansion {
                references: known.references.max(references).max(1),
                levels: known.levels.max(levels),
            };
        }
    }
}

fn expansion(expr: &DfExpr, found: &Expansions) -> Expansion {
    match expr {
        DfExpr::Column(column) => {
            found.get(&column.name).copied().unwrap_or(Expansion { references: 1, levels: 0 })
        }
        DfExpr::Alias(alias) => expansion(&alias.expr, found),
        _ => {
            let mut all = Expansion::default();
            let visited = expr.apply_children(|child| {
                let Expansion { references, levels } = expansion(child, found);
                all.references = all.references.saturating_add(references);
                all.levels = all.levels.max(levels + 1);
                Ok(TreeNodeRecursion::Continue)
            });
            visited.expect("the visitor does not fail");
            all
        }
    }
}
