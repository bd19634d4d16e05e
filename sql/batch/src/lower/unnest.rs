//! Subqueries that the planner has decorrelated, as joins: semi- and anti-joins, a left join with the groups of an aggregate, and
//! `mark` joins. Other subqueries run as Apply (`subquery`), row by row.

mod mark;

use super::{Lowerer, Rel, column};
use datafusion::logical_expr::{Expr as DfExpr, JoinType, LogicalPlanBuilder};
use sql_catalog::ir::expand::FIRST_MADE;
use sql_catalog::ir::{Expr, ExprKind, FromIndex, Query, rewrite};
use sql_plan::plan::decorrelate::{Decorrelated, Groups, SemiJoin, is_never_null};
use sql_runtime::resources::error::from_df;
use sql_types::Result;

impl Lowerer {
    /// Returns the inner side and the type of the join that a conjunct of the query's WHERE becomes, if it does.
    pub(super) fn as_semi_join(
        &self,
        conjunct: &Expr,
        query: &Query,
    ) -> Result<Option<(Decorrelated, JoinType)>> {
        match SemiJoin::of(conjunct, &self.env.catalog, &|e| is_never_null(e, query))? {
            Some(SemiJoin { inner, is_anti, needs_limit: false }) if self.is_worth_joining(&inner)? => {
                Ok(Some((inner, if is_anti { JoinType::LeftAnti } else { JoinType::LeftSemi })))
            }
            _ => Ok(None),
        }
    }

    fn is_worth_joining(&self, inner: &Decorrelated) -> Result<bool> {
        self.estimating(|estimator| inner.is_worth_joining(estimator))
    }

    pub(super) fn semi_join(&mut self, mut rel: Rel, inner: Decorrelated, kind: JoinType) -> Result<Rel> {
        if self.can_drive(&rel) {
            self.drive(&mut rel)?;
        }
        let inner = self.estimating(|estimator| inner.deduplicated(estimator))?;
        let (inner, predicates) = self.inner_side(&rel, inner)?;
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
    pub(super) fn unnest_aggregate(&mut self, rel: &mut Rel, query: &Query) -> Result<Option<Expr>> {
        let Some(Groups { inner, outputs, mut value }) = Decorrelated::of_aggregate(query, &self.env.catalog)
        else {
            return Ok(None);
        };
        let (groups, predicates) = self.inner_side(rel, inner)?;
        let (projected, outputs) = (rel.plan.schema().columns().into_iter(), &groups.columns[..outputs]);
        let projected =
            projected.map(DfExpr::Column).chain(outputs.iter().map(|output| column(&output.name)));
        let plan = LogicalPlanBuilder::from(rel.plan.clone())
            .join_on(groups.plan, JoinType::Left, predicates)
            .and_then(|joined| joined.project(projected))
            .and_then(LogicalPlanBuilder::build);
        rel.plan = plan.map_err(from_df)?;
        let outputs: Vec<Expr> =
            outputs.iter().map(|it| self.made(&it.name, it.ty, &mut rel.scope)).collect();
        rewrite::replace(&mut value, &mut |e| {
            let ExprKind::Column(output) = e.kind else { return Ok(None) };
            Ok(outputs.get(output.column as usize - 1).cloned())
        })?;
        Ok(Some(value))
    }
}
