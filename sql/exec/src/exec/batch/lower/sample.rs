//! TABLESAMPLE: a choice by the hash of each row's key, above the table's read.

use super::{Lowerer, Rel};
use crate::exec::batch::unary::Work;
use crate::ir::{ColumnRef, Expr, FromIndex, ROW_KEY, Sample};
use crate::resources::error::from_df;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlanBuilder};

impl Lowerer {
    /// The rows of a sample; `rel` has the column of the row's key.
    pub(super) fn sampled(&mut self, rel: Rel, range: FromIndex, sample: &Sample) -> Result<Rel> {
        let float8 = TypeRef::of(Oid::FLOAT8);
        let chance = || Expr::constant(Datum::Float8(rand::random()), float8);
        let mut exprs = [sample.percent.clone(), sample.seed.clone().unwrap_or_else(chance)];
        let rel = self.subqueries(rel, &mut exprs)?;
        let key = rel.scope.get(ColumnRef { levels_up: 0, range, column: ROW_KEY })?.column.clone();
        let mut reads = vec![(key, Oid::BYTEA)];
        let mut projected: Vec<DfExpr> =
            rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        for e in &exprs {
            let name = self.name("s");
            projected.push(self.expr(e, &rel.scope)?.alias(&name));
            reads.push((Column::from_name(name), e.ty.oid));
        }
        let builder = LogicalPlanBuilder::from(rel.plan).project(projected).map_err(from_df)?;
        let plan = self.unary(builder, Work::Sample, reads, vec![])?.build().map_err(from_df)?;
        Ok(Rel { plan, scope: rel.scope })
    }
}
