//! Window functions: a sort by partition and order, then the operator that computes the calls.

use super::builder::project;
use super::{Lowerer, Rel, column};
use crate::aggregate::kernel_of;
use crate::key::key_expr;
use crate::leaf::PlanColumn;
use crate::unary::Work;
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, SortExpr};
use sql_catalog::ir::{Expr, ExprKind, Query, WindowCall, WindowSpec, rewrite};
use sql_plan::expr::compile;
use sql_plan::plan::window::{DistinctCall, WindowWork};
use sql_runtime::resources::error::from_df;
use sql_types::Result;

impl Lowerer {
    /// Adds the values of all window calls; columns replace them.
    pub(super) fn windows(&mut self, mut rel: Rel, query: &mut Query) -> Result<Rel> {
        let mut calls = DistinctCall::all_of(query)?;
        if calls.is_empty() {
            return Ok(rel);
        }
        for found in &mut calls {
            rel = self.volatile_filter(rel, found.call.filter.as_mut())?;
        }
        let mut values = vec![];
        for calls in calls.chunk_by(|a, b| a.call.window == b.call.window) {
            // Each step passes on the columns of all those before it.
            self.env.cancel.check_with_deadline()?;
            rel = self.window(rel, &query.windows[calls[0].call.window as usize], calls, &mut values)?;
        }
        DistinctCall::replace_all(query, &calls, &values)?;
        Ok(rel)
    }

    fn window(
        &mut self,
        rel: Rel,
        spec: &WindowSpec,
        calls: &[DistinctCall],
        values: &mut Vec<Expr>,
    ) -> Result<Rel> {
        let kernel_of = |call: &WindowCall| kernel_of(call.function, &call.args, &self.env);
        let varies = |e: &Expr| matches!(e.kind, ExprKind::Param(_) | ExprKind::Subquery(_));
        let offset_of = |e: &Expr| match rewrite::any(e, &varies) {
            true => Ok(None),
            false => compile(e, &|_| None)?.eval(&self.env.eval(&self.client), &[]).map(Some),
        };
        let (work, mut exprs) = WindowWork::of(spec, calls, &kernel_of, &offset_of)?;
        let mut rel = self.subqueries(rel, &mut exprs)?;
        let columns: Vec<PlanColumn> =
            exprs.iter().map(|e| PlanColumn { name: self.name("w"), ty: e.ty }).collect();
        let mut projected: Vec<DfExpr> =
            rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        for (e, c) in exprs.iter().zip(&columns) {
            projected.push(self.expr(e, &rel.scope)?.alias(&c.name));
        }
        let mut builder = project(rel.plan, projected).map_err(from_df)?;
        let sort = columns[..work.keys()].iter().enumerate().map(|(i, c)| {
            let by = i.checked_sub(spec.partition_by.len()).map(|at| &spec.order_by[at]);
            let (descending, nulls_first) = by.map_or((false, false), |k| (k.descending, k.nulls_first));
            let expr = key_expr(column(&c.name), c.ty.oid, &self.env)?;
            Ok(SortExpr::new(expr, !descending, nulls_first))
        });
        let sort = sort.collect::<Result<Vec<_>>>()?;
        if !sort.is_empty() {
            builder = self.sort(builder, sort, &rel.scope)?;
        }
        let reads = columns.iter().map(|c| (Column::from_name(&c.name), c.ty.oid)).collect();
        let added: Vec<PlanColumn> =
            calls.iter().map(|f| PlanColumn { name: self.name("w"), ty: f.ty }).collect();
        let builder = self.unary(builder, Work::Window(work), reads, added.clone())?;
        rel.plan = builder.build().map_err(from_df)?;
        values.extend(added.iter().map(|c| self.made(&c.name, c.ty, &mut rel.scope)));
        Ok(rel)
    }
}
