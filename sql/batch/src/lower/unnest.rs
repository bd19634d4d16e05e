//! Subqueries that the planner has decorrelated, as joins: semi- and anti-joins, a left join with the groups of an aggregate, and
//! `mark` joins. Other subqueries run as Apply (`subquery`), row by row.

mod mark;

use super::{Lowerer, Rel, column};
use crate::Result;
use crate::ir::expand::FIRST_MADE;
use crate::ir::{Expr, FromIndex, Query};
use crate::plan::decorrelate::{Decorrelated, SemiJoin};
use crate::resources::error::from_df;
use crate::types::TypeRef;
use datafusion::logical_expr::{Expr as DfExpr, JoinType, LogicalPlanBuilder};

impl Lowerer {
    pub(super) fn semi_join(&mut self, rel: Rel, SemiJoin { inner, is_anti }: SemiJoin) -> Result<Rel> {
        let (inner, predicates) = self.inner_side(&rel, inner)?;
        let kind = if is_anti { JoinType::LeftAnti } else { JoinType::LeftSemi };
        let joined = LogicalPlanBuilder::from(rel.plan).join_on(inner.plan, kind, predicates);
        Ok(Rel { plan: joined.and_then(LogicalPlanBuilder::build).map_err(from_df)?, scope: rel.scope })
    }

    /// Returns the plan of a subquery, and the predicates of its join with `rel`.
    fn inner_side(&mut self, rel: &Rel, inner: Decorrelated) -> Result<(super::Lowered, Vec<DfExpr>)> {
        let range = FromIndex(FIRST_MADE + self.id());
        let (query, conditions) = inner.into_item(range)?;
        let (lowered, mut scope) = (self.query(&query)?, rel.scope.clone());
        for (output, number) in lowered.columns.iter().zip(1..) {
            scope.add(range, number, &output.name, output.ty);
        }
        let predicates = conditions.iter().map(|e| self.expr(e, &scope)).collect::<Result<_>>()?;
        Ok((lowered, predicates))
    }

    /// The value of a correlated aggregate, as a column of the rows. `None`: the subquery is of another form.
    pub(super) fn unnest_aggregate(
        &mut self,
        rel: &mut Rel,
        query: &Query,
        ty: TypeRef,
    ) -> Result<Option<Expr>> {
        let Some(groups) = Decorrelated::of_aggregate(query, &self.env.catalog) else { return Ok(None) };
        let (groups, predicates) = self.inner_side(rel, groups)?;
        let projected = rel.plan.schema().columns().into_iter().map(DfExpr::Column);
        let value = &groups.columns[0].name;
        let plan = LogicalPlanBuilder::from(rel.plan.clone())
            .join_on(groups.plan, JoinType::Left, predicates)
            .and_then(|joined| joined.project(projected.chain([column(value)])))
            .and_then(LogicalPlanBuilder::build);
        rel.plan = plan.map_err(from_df)?;
        Ok(Some(self.made(value, ty, &mut rel.scope)))
    }
}
