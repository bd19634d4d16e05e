//! GROUPING SETS, ROLLUP, CUBE: every row joins the groups of every set, with the set's number as one
//! more key and nulls for the keys that the set leaves out.

use super::{Lowerer, Rel};
use crate::ir::rewrite::fingerprint;
use crate::ir::{Expr, ExprKind};
use crate::leaf::PlanColumn;
use crate::registry::Registry;
use crate::resources::error::from_df;
use crate::types::{Datum, TypeRef};
use crate::unary::Work;
use crate::{Oid, Result, SqlError};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlanBuilder};

impl Lowerer {
    /// Repeats the rows for every set. `keys` become the repeated rows' keys, the set's number last. Returns the column that is
    /// false in the row that represents an empty input: `GROUP BY ()` has a group without rows too.
    pub(super) fn grouping_sets(
        &mut self,
        rel: &mut Rel,
        keys: &mut Vec<Expr>,
        sets: &[Vec<u32>],
    ) -> Result<Option<Expr>> {
        let mut projected: Vec<DfExpr> =
            rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        let mut reads = vec![];
        for key in &*keys {
            let name = self.name("g");
            projected.push(self.expr(key, &rel.scope)?.alias(&name));
            reads.push((Column::from_name(name), key.ty.oid));
        }
        let column = |ty| PlanColumn { name: self.name("g"), ty };
        let mut added: Vec<PlanColumn> = keys.iter().map(|key| column(key.ty)).collect();
        added.push(column(TypeRef::of(Oid::INT4)));
        added.push(column(TypeRef::of(Oid::BOOL)));
        let selected = |set: &Vec<u32>| (0..keys.len() as u32).map(|key| set.contains(&key)).collect();
        let work = Work::GroupingSets(sets.iter().map(selected).collect());
        let builder = LogicalPlanBuilder::from(rel.plan.clone()).project(projected).map_err(from_df)?;
        let builder = self.unary(builder, work, reads, added.clone())?;
        rel.plan = builder.build().map_err(from_df)?;
        let mut made: Vec<Expr> = added.iter().map(|c| self.made(&c.name, c.ty, &mut rel.scope)).collect();
        let real = made.pop().filter(|_| sets.iter().any(Vec::is_empty));
        *keys = made;
        Ok(real)
    }
}

/// The value of GROUPING: a bit for each argument that the row's set leaves out, the last one lowest.
pub(super) fn grouping_value(
    call: &ExprKind,
    keys: &[String],
    set: Option<&Expr>,
    sets: Option<&[Vec<u32>]>,
) -> Result<Expr> {
    let ExprKind::Grouping(args) = call else { return Err(SqlError::internal("not a call of GROUPING")) };
    let int4 = TypeRef::of(Oid::INT4);
    let (Some(set), Some(sets)) = (set, sets) else { return Ok(Expr::constant(Datum::Int4(0), int4)) };
    let positions = args.iter().map(|arg| {
        let print = fingerprint(arg)?;
        let at = keys.iter().position(|key| *key == print);
        at.map(|at| at as u32).ok_or_else(|| SqlError::internal("GROUPING of something that is no key"))
    });
    let positions = positions.collect::<Result<Vec<_>>>()?;
    let equals =
        Registry::get().operators_named("=").iter().find(|o| (o.left, o.right) == (Oid::INT4, Oid::INT4));
    let equals = equals.ok_or_else(|| SqlError::internal("no equality of integers"))?;
    let arms = sets.iter().enumerate().map(|(number, selected)| {
        let bits = positions.iter().fold(0, |bits, key| bits << 1 | i32::from(!selected.contains(key)));
        let args = vec![set.clone(), Expr::constant(Datum::Int4(number as i32), int4)];
        let call = ExprKind::Call { function: equals.function, operator: equals.oid, args };
        (Expr::new(call, TypeRef::of(Oid::BOOL)), Expr::constant(Datum::Int4(bits), int4))
    });
    let kind = ExprKind::Case { operand: None, arms: arms.collect(), otherwise: None };
    Ok(Expr::new(kind, int4))
}
