//! Window functions: a sort by partition and order, then the operator that computes the calls.

use super::group::under_filter;
use super::{Lowerer, Rel, column};
use crate::aggregate::kernel_of;
use crate::env::QueryEnv;
use crate::expr::compile;
use crate::ir::rewrite::{self, fingerprint};
use crate::ir::{Expr, ExprKind, FrameBound, Query, WindowCall, WindowSpec};
use crate::key::key_expr;
use crate::leaf::PlanColumn;
use crate::plan::CallOrder;
use crate::registry::Registry;
use crate::resources::error::from_df;
use crate::types::TypeRef;
use crate::unary::Work;
use crate::window::{Bound, FrameSpec, RangeLimits, What, WindowFunction, WindowWork};
use crate::{Result, SqlError};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlanBuilder, SortExpr};
use std::sync::Arc;

/// A distinct call of the query.
struct Found {
    print: String,
    call: WindowCall,
    ty: TypeRef,
}

impl Lowerer {
    /// Adds the values of all window calls; columns replace them.
    pub(super) fn windows(&mut self, mut rel: Rel, query: &mut Query) -> Result<Rel> {
        let mut found: Vec<Found> = vec![];
        query.for_each_output(&mut |e| {
            e.walk(&mut |e| {
                if let ExprKind::Window(call) = &e.kind
                    && let Ok(print) = fingerprint(e)
                    && !found.iter().any(|f| f.print == print)
                {
                    found.push(Found { print, call: (**call).clone(), ty: e.ty });
                }
            });
            Ok(())
        })?;
        if found.is_empty() {
            return Ok(rel);
        }
        for found in &mut found {
            rel = self.volatile_filter(rel, found.call.filter.as_mut())?;
        }
        let mut values: Vec<(String, Expr)> = vec![];
        for (index, window) in query.windows.iter().enumerate() {
            let calls: Vec<&Found> = found.iter().filter(|f| f.call.window as usize == index).collect();
            if !calls.is_empty() {
                rel = self.window(rel, window, &calls, &mut values)?;
            }
        }
        query.for_each_output(&mut |e| {
            rewrite::replace(e, &mut |e| {
                if !matches!(e.kind, ExprKind::Window(_)) {
                    return Ok(None);
                }
                let print = fingerprint(e)?;
                Ok(values.iter().find(|(p, _)| *p == print).map(|(_, value)| value.clone()))
            })
        })?;
        Ok(rel)
    }

    fn window(
        &mut self,
        rel: Rel,
        spec: &WindowSpec,
        calls: &[&Found],
        values: &mut Vec<(String, Expr)>,
    ) -> Result<Rel> {
        let mut exprs: Vec<Expr> = spec.partition_by.clone();
        exprs.extend(spec.order_by.iter().map(|k| k.expr.clone()));
        let keys = exprs.len();
        let mut functions = vec![];
        for found in calls {
            functions.push(window_function(found, &mut exprs, &self.env)?);
        }
        let frame = self.frame(spec, &mut exprs)?;
        let mut rel = self.subqueries(rel, &mut exprs)?;
        let columns: Vec<PlanColumn> =
            exprs.iter().map(|e| PlanColumn { name: self.name("w"), ty: e.ty }).collect();
        let mut projected: Vec<DfExpr> =
            rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        for (e, c) in exprs.iter().zip(&columns) {
            projected.push(self.expr(e, &rel.scope)?.alias(&c.name));
        }
        let mut builder = LogicalPlanBuilder::from(rel.plan).project(projected).map_err(from_df)?;
        let sort = columns[..keys].iter().enumerate().map(|(i, c)| {
            let by = i.checked_sub(spec.partition_by.len()).map(|at| &spec.order_by[at]);
            let (descending, nulls_first) = by.map_or((false, false), |k| (k.descending, k.nulls_first));
            let expr = key_expr(column(&c.name), c.ty.oid, &self.env)?;
            Ok(SortExpr::new(expr, !descending, nulls_first))
        });
        let sort = sort.collect::<Result<Vec<_>>>()?;
        if !sort.is_empty() {
            builder = self.sort(builder, sort, &rel.scope)?;
        }
        let work = WindowWork {
            partition: spec.partition_by.iter().map(|e| e.ty.oid).collect(),
            order: spec
                .order_by
                .iter()
                .map(|k| CallOrder {
                    ty: k.expr.ty.oid,
                    descending: k.descending,
                    nulls_first: k.nulls_first,
                })
                .collect(),
            frame,
            calls: functions,
        };
        let reads = columns.iter().map(|c| (Column::from_name(&c.name), c.ty.oid)).collect();
        let added: Vec<PlanColumn> =
            calls.iter().map(|f| PlanColumn { name: self.name("w"), ty: f.ty }).collect();
        let builder = self.unary(builder, Work::Window(work), reads, added.clone())?;
        rel.plan = builder.build().map_err(from_df)?;
        let mut scope = std::mem::take(&mut rel.scope);
        for (found, c) in calls.iter().zip(&added) {
            values.push((found.print.clone(), self.made(&c.name, c.ty, &mut scope)));
        }
        rel.scope = scope;
        Ok(rel)
    }

    /// The frame, with the columns that its limits need placed among those that the operator reads.
    fn frame(&self, spec: &WindowSpec, exprs: &mut Vec<Expr>) -> Result<FrameSpec> {
        let frame = &spec.frame;
        let mut place = |e: &Expr| {
            exprs.push(e.clone());
            exprs.len() - 1
        };
        let range = frame.range.as_ref().map(|range| {
            let key = place(&range.key);
            let (start, end) = (range.start.as_ref().map(&mut place), range.end.as_ref().map(&mut place));
            let descending = spec.order_by.first().is_some_and(|key| key.descending);
            RangeLimits { ty: range.key.ty.oid, key, start, end, descending }
        });
        let ((start, start_offset), (end, end_offset)) = (bound(&frame.start), bound(&frame.end));
        let varies = |e: &Expr| matches!(e.kind, ExprKind::Param(_) | ExprKind::Subquery(_));
        let (mut offsets, mut known) = ([None, None], [None, None]);
        for (side, offset) in [start_offset, end_offset].into_iter().enumerate() {
            match offset {
                Some(e) if rewrite::any(e, &varies) => offsets[side] = Some(place(e)),
                Some(e) => {
                    known[side] = Some(compile(e, &|_| None)?.eval(&self.env.eval(&self.client), &[])?)
                }
                None => {}
            }
        }
        FrameSpec { mode: frame.mode, start, end, exclude: frame.exclude, range, offsets }
            .with_offsets(known.each_ref().map(Option::as_ref))
    }
}

/// A bound, and the expression of the offset that it still lacks.
fn bound(bound: &FrameBound) -> (Bound, Option<&Expr>) {
    match bound {
        FrameBound::UnboundedPreceding => (Bound::UnboundedPreceding, None),
        FrameBound::Preceding(e) => (Bound::Preceding(0), Some(&**e)),
        FrameBound::CurrentRow => (Bound::CurrentRow, None),
        FrameBound::Following(e) => (Bound::Following(0), Some(&**e)),
        FrameBound::UnboundedFollowing => (Bound::UnboundedFollowing, None),
    }
}

/// The call with its arguments placed among the columns that the operator reads.
fn window_function(found: &Found, exprs: &mut Vec<Expr>, env: &Arc<QueryEnv>) -> Result<WindowFunction> {
    let call = &found.call;
    let name = Registry::get().proc(call.function).map_or("", |p| p.name);
    let not_built = || SqlError::not_built(format!("window function {name}"));
    let what = match call.is_aggregate {
        true => What::Aggregate(kernel_of(call.function, &call.args, env)?.ok_or_else(not_built)?),
        false => What::named(name).ok_or_else(not_built)?,
    };
    let mut place = |e: &Expr| {
        exprs.push(e.clone());
        exprs.len() - 1
    };
    let args = call.args.iter().map(|arg| place(&under_filter(arg, call.filter.as_ref()))).collect();
    let filter = call.filter.as_ref().map(&mut place);
    let types = call.args.iter().map(|arg| arg.ty.oid).collect();
    Ok(WindowFunction { function: call.function, what, args, filter, types, returns: found.ty.oid })
}
