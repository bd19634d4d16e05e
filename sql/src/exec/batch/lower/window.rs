//! Window functions: a sort by partition and order, then the operator that computes the calls.

use super::{Lowerer, Rel, column};
use crate::exec::batch::aggregate::kernel_of;
use crate::exec::batch::env::QueryEnv;
use crate::exec::batch::key::key_expr;
use crate::exec::batch::leaf::PlanColumn;
use crate::exec::batch::unary::Work;
use crate::exec::batch::window::{Bound, FrameSpec, RangeLimits, What, WindowFunction, WindowWork};
use crate::expr::compile;
use crate::ir::rewrite::{self, fingerprint};
use crate::ir::{Expr, ExprKind, FrameBound, FrameMode, Query, WindowCall, WindowSpec};
use crate::plan::CallOrder;
use crate::registry::Registry;
use crate::resources::error::from_df;
use crate::types::{self, Datum, Interval, NumericSign, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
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
    /// Adds the values of all window calls; columns stand in their places.
    pub(super) fn windows(&mut self, mut rel: Rel, query: &mut Query) -> Result<Rel> {
        let mut found: Vec<Found> = vec![];
        let mut collect = |e: &Expr| {
            e.walk(&mut |e| {
                if let ExprKind::Window(call) = &e.kind
                    && let Ok(print) = fingerprint(e)
                    && !found.iter().any(|f| f.print == print)
                {
                    found.push(Found { print, call: (**call).clone(), ty: e.ty });
                }
            });
        };
        query.targets.iter().for_each(|t| collect(&t.expr));
        query.order_by.iter().for_each(|k| collect(&k.expr));
        if found.is_empty() {
            return Ok(rel);
        }
        let mut values: Vec<(String, Expr)> = vec![];
        for (index, window) in query.windows.iter().enumerate() {
            let calls: Vec<&Found> = found.iter().filter(|f| f.call.window as usize == index).collect();
            if !calls.is_empty() {
                rel = self.window(rel, window, &calls, &mut values)?;
            }
        }
        let targets = query.targets.iter_mut().map(|t| &mut t.expr);
        for e in targets.chain(query.order_by.iter_mut().map(|k| &mut k.expr)) {
            rewrite::replace(e, &mut |e| {
                if !matches!(e.kind, ExprKind::Window(_)) {
                    return Ok(None);
                }
                let print = fingerprint(e)?;
                Ok(values.iter().find(|(p, _)| *p == print).map(|(_, value)| value.clone()))
            })?;
        }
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
        let start = self.bound(&frame.start, frame.mode, "starting")?;
        let end = self.bound(&frame.end, frame.mode, "ending")?;
        Ok(FrameSpec { mode: frame.mode, start, end, exclude: frame.exclude, range })
    }

    fn bound(&self, bound: &FrameBound, mode: FrameMode, which: &str) -> Result<Bound> {
        let offset = |e: &Expr| -> Result<u64> {
            let value = compile(e, &|_| None)?.eval(&self.env.eval(&self.client), &[])?;
            let invalid =
                |message: String| Err(SqlError::new(SqlState::INVALID_PRECEDING_OR_FOLLOWING_SIZE, message));
            match value {
                Datum::Null => Err(SqlError::new(
                    SqlState::NULL_VALUE_NOT_ALLOWED,
                    format!("frame {which} offset must not be null"),
                )),
                // The limits are values of their own; only the sign counts.
                value if mode == FrameMode::Range => match is_negative(&value) {
                    true => invalid("invalid preceding or following size in window function".into()),
                    false => Ok(0),
                },
                Datum::Int8(v) => match u64::try_from(v) {
                    Ok(v) => Ok(v),
                    Err(_) => invalid(format!("frame {which} offset must not be negative")),
                },
                other => Err(SqlError::internal(format!("frame offset {other:?}"))),
            }
        };
        Ok(match bound {
            FrameBound::UnboundedPreceding => Bound::UnboundedPreceding,
            FrameBound::Preceding(e) => Bound::Preceding(offset(e)?),
            FrameBound::CurrentRow => Bound::CurrentRow,
            FrameBound::Following(e) => Bound::Following(offset(e)?),
            FrameBound::UnboundedFollowing => Bound::UnboundedFollowing,
        })
    }
}

fn is_negative(offset: &Datum) -> bool {
    match offset {
        Datum::Float8(v) => *v < 0.0 || v.is_nan(),
        Datum::Numeric(v) => {
            matches!(v.sign, NumericSign::Negative | NumericSign::NegInfinity | NumericSign::NaN)
        }
        Datum::Interval(v) => {
            let zero = Datum::Interval(Interval { months: 0, days: 0, micros: 0 });
            types::compare(Oid::INTERVAL, &Datum::Interval(*v), &zero).is_lt()
        }
        _ => false,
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
    let args = call.args.iter().map(&mut place).collect();
    let filter = call.filter.as_ref().map(&mut place);
    let types = call.args.iter().map(|arg| arg.ty.oid).collect();
    Ok(WindowFunction { what, args, filter, types, returns: found.ty.oid })
}
