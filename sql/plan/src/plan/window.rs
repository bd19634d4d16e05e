//! The calls over one window, in the form that both executors evaluate (`sql_runtime::window`).

use super::frame::FrameSpec;
use super::order::CallOrder;
use sql_catalog::ir::rewrite::{self, fingerprint};
use sql_catalog::ir::{Expr, ExprKind, Query, WindowCall, WindowSpec};
use sql_functions::AggregateKernel;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// The calls refer to the values that they read of a row by position. These are the partition keys, then the sort keys, then each
/// call's arguments and filter, then what the frame needs.
#[derive(Debug)]
pub struct WindowWork {
    pub partition: Vec<Oid>,
    pub order: Vec<CallOrder>,
    pub frame: FrameSpec,
    pub calls: Vec<WindowFunction>,
}

pub struct WindowFunction {
    pub function: Oid,
    pub what: What,
    /// Positions among the values read.
    pub args: Vec<usize>,
    pub filter: Option<usize>,
    /// The arguments' types and the result's.
    pub types: Vec<Oid>,
    pub returns: Oid,
}

impl std::fmt::Debug for WindowFunction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WindowFunction").field("args", &self.args).finish_non_exhaustive()
    }
}

#[derive(Clone)]
pub enum What {
    Aggregate(Arc<dyn AggregateKernel>),
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
}

impl What {
    /// `None`: the function is no built-in window function.
    pub(super) fn of(function: Oid) -> Option<What> {
        Some(match Registry::get().proc(function)?.name {
            "row_number" => What::RowNumber,
            "rank" => What::Rank,
            "dense_rank" => What::DenseRank,
            "percent_rank" => What::PercentRank,
            "cume_dist" => What::CumeDist,
            "ntile" => What::Ntile,
            "lag" => What::Lag,
            "lead" => What::Lead,
            "first_value" => What::FirstValue,
            "last_value" => What::LastValue,
            "nth_value" => What::NthValue,
            _ => return None,
        })
    }
}

/// One of the distinct window calls of a query.
pub struct DistinctCall {
    fingerprint: String,
    pub call: WindowCall,
    pub ty: TypeRef,
}

impl DistinctCall {
    /// Returns the calls ordered by their windows.
    pub fn all_of(query: &mut Query) -> Result<Vec<DistinctCall>> {
        let mut found: Vec<DistinctCall> = vec![];
        query.for_each_output(&mut |e| {
            rewrite::replace(e, &mut |e| {
                if let ExprKind::Window(call) = &e.kind {
                    let fingerprint = fingerprint(e)?;
                    if !found.iter().any(|known| known.fingerprint == fingerprint) {
                        found.push(DistinctCall { fingerprint, call: (**call).clone(), ty: e.ty });
                    }
                }
                Ok(None)
            })
        })?;
        found.sort_by_key(|found| found.call.window);
        Ok(found)
    }

    /// Replaces each of the calls in a query with the value at its position.
    pub fn replace_all(query: &mut Query, calls: &[DistinctCall], values: &[Expr]) -> Result<()> {
        query.for_each_output(&mut |e| {
            rewrite::replace(e, &mut |e| {
                let ExprKind::Window(_) = e.kind else { return Ok(None) };
                let print = fingerprint(e)?;
                Ok(calls.iter().position(|call| call.fingerprint == print).map(|at| values[at].clone()))
            })
        })
    }
}

impl WindowWork {
    /// Returns the work and the expressions of the values that it reads. `kernel_of` finds an aggregate's kernel, and `offset_of`
    /// the value of a frame's offset if that is known now.
    pub fn of(
        spec: &WindowSpec,
        calls: &[DistinctCall],
        kernel_of: &dyn Fn(&WindowCall) -> Result<Option<Arc<dyn AggregateKernel>>>,
        offset_of: &dyn Fn(&Expr) -> Result<Option<Datum>>,
    ) -> Result<(WindowWork, Vec<Expr>)> {
        let mut reads = spec.partition_by.clone();
        reads.extend(spec.order_by.iter().map(|key| key.expr.clone()));
        let mut place = |e: &Expr| {
            reads.push(e.clone());
            reads.len() - 1
        };
        let mut functions = vec![];
        for DistinctCall { call, ty, .. } in calls {
            let what = match call.is_aggregate {
                true => kernel_of(call)?.map(What::Aggregate),
                false => What::of(call.function),
            };
            functions.push(WindowFunction {
                function: call.function,
                what: what.ok_or_else(|| not_built(call.function))?,
                args: call.args.iter().map(|arg| place(&under_filter(arg, call.filter.as_ref()))).collect(),
                filter: call.filter.as_ref().map(&mut place),
                types: call.args.iter().map(|arg| arg.ty.oid).collect(),
                returns: ty.oid,
            });
        }
        let work = WindowWork {
            partition: spec.partition_by.iter().map(|e| e.ty.oid).collect(),
            order: spec.order_by.iter().map(CallOrder::of).collect(),
            frame: FrameSpec::of(spec, &mut place, offset_of)?,
            calls: functions,
        };
        Ok((work, reads))
    }

    /// The number of partition and sort keys.
    pub fn keys(&self) -> usize {
        self.partition.len() + self.order.len()
    }
}

fn not_built(function: Oid) -> SqlError {
    SqlError::not_built(format!(
        "window function {}",
        Registry::get().proc(function).map_or("", |row| row.name)
    ))
}

/// An argument that is computed only for the rows that FILTER lets pass: for others it may divide by zero.
pub fn under_filter(e: &Expr, filter: Option<&Expr>) -> Expr {
    match filter {
        Some(filter) if !matches!(e.kind, ExprKind::Column(_) | ExprKind::Const(_)) => {
            let arms = vec![(filter.clone(), e.clone())];
            Expr::new(ExprKind::Case { operand: None, arms, otherwise: None }, e.ty).with_at(e.at)
        }
        _ => e.clone(),
    }
}
