//! Window functions in the row executor.

use sql_catalog::ir::{Expr, ExprKind, FrameBound, FrameMode, Query, WindowCall, rewrite};
use sql_types::Result;

use super::{constant, has_subplan, parameter};
use crate::expr::Compiled;
use crate::plan::frame;
use crate::plan::pull_up::count;
use crate::plan::window::{DistinctCall, What, WindowWork};

/// The calls over one window. Their results are behind everything else that a row has.
#[derive(Debug)]
pub struct WindowPlan {
    pub work: WindowWork,
    /// The values that `work` reads.
    pub reads: Vec<Compiled>,
}

/// Whether the row executor has a call's function, and can evaluate its window.
pub(super) fn is_supported(call: &WindowCall, query: &Query) -> bool {
    let Some(window) = query.windows.get(call.window as usize) else { return false };
    let is_known = match call.is_aggregate {
        true => sql_functions::aggregate(call.function).is_some(),
        false => What::of(call.function).is_some(),
    };
    let fits = |bound: &FrameBound| match bound {
        FrameBound::Preceding(offset) | FrameBound::Following(offset) => is_offset(offset, window.frame.mode),
        _ => true,
    };
    let keys = window.order_by.iter().map(|key| &key.expr);
    is_known
        && fits(&window.frame.start)
        && fits(&window.frame.end)
        && !window.partition_by.iter().chain(keys).any(has_subplan)
}

/// Offsets are checked for each partition here. The batch executor reports a wrong constant even if there is no row.
fn is_offset(offset: &Expr, mode: FrameMode) -> bool {
    match &offset.kind {
        _ if count(offset).is_some() => true,
        ExprKind::Const(value) => frame::offset(value, mode, "").is_ok(),
        _ => !has_subplan(offset) && rewrite::any(offset, &|e| matches!(e.kind, ExprKind::Param(_))),
    }
}

/// Takes the calls out of what a query computes: their results are parameters behind `known`.
pub(super) fn take_windows(query: &mut Query, known: usize) -> Result<Vec<WindowPlan>> {
    if query.windows.is_empty() {
        return Ok(vec![]);
    }
    let calls = DistinctCall::all_of(query)?;
    let kernel_of = |call: &WindowCall| Ok(sql_functions::aggregate(call.function).cloned());
    let mut plans = vec![];
    for calls in calls.chunk_by(|a, b| a.call.window == b.call.window) {
        let spec = &query.windows[calls[0].call.window as usize];
        let (work, reads) = WindowWork::of(spec, calls, &kernel_of, &|_| Ok(None))?;
        plans.push(WindowPlan { work, reads: reads.iter().map(constant).collect::<Result<_>>()? });
    }
    let values = calls.iter().enumerate().map(|(at, call)| Ok(Expr::new(parameter(known + at)?, call.ty)));
    DistinctCall::replace_all(query, &calls, &values.collect::<Result<Vec<_>>>()?)?;
    Ok(plans)
}
