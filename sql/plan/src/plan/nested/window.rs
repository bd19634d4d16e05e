//! Window functions that need no frame: those that number rows, `lag` and `lead`, and aggregates of a whole partition. The others
//! run in the batch executor.

use super::{GroupCall, GroupPlan, constant, has_subplan, parameter, sort_keys};
use crate::expr::Compiled;
use crate::ir::{
    Expr, ExprKind, FrameBound, FrameExclude, FrameMode, Query, WindowCall, WindowSpec, rewrite,
};
use crate::plan::order::CallOrder;
use crate::plan::pull_up::count;
use crate::registry::Registry;
use crate::{Result, functions};

/// One call. Its results are behind everything else that a row has.
#[derive(Debug)]
pub struct WindowPlan {
    pub function: WindowFunction,
    pub partition: Vec<(Compiled, CallOrder)>,
    pub order: Vec<(Compiled, CallOrder)>,
}

#[derive(Debug)]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    /// The value for the row so many places later, or else the default for this one.
    Shift {
        by: isize,
        value: Compiled,
        default: Option<Compiled>,
    },
    /// One call, without keys.
    Aggregate(GroupPlan),
}

/// Whether the row executor has a call's function, and can evaluate its window.
pub(super) fn is_supported(call: &WindowCall, query: &Query) -> bool {
    let Some(window) = query.windows.get(call.window as usize) else { return false };
    let keys = window.order_by.iter().map(|key| &key.expr);
    let is_known = match Registry::get().proc(call.function).map(|row| row.name) {
        _ if call.is_aggregate => functions::aggregate(call.function).is_some() && is_whole(window),
        Some("row_number" | "rank" | "dense_rank") => true,
        Some("lag" | "lead") => call.args.get(1).is_none_or(|offset| count(offset).is_some()),
        _ => false,
    };
    is_known && !window.partition_by.iter().chain(keys).any(has_subplan)
}

/// Whether each row's frame is its partition.
fn is_whole(WindowSpec { order_by, frame, .. }: &WindowSpec) -> bool {
    let has_all_peers = order_by.is_empty() && frame.mode == FrameMode::Range;
    matches!(frame.start, FrameBound::UnboundedPreceding)
        && frame.exclude == FrameExclude::NoOthers
        && (matches!(frame.end, FrameBound::UnboundedFollowing)
            || (has_all_peers && matches!(frame.end, FrameBound::CurrentRow)))
}

/// Takes the calls out of what a query computes: their results are parameters behind `known`.
pub(super) fn take_windows(query: &mut Query, known: usize) -> Result<Vec<WindowPlan>> {
    let windows = query.windows.clone();
    let mut found: Vec<(String, WindowPlan)> = vec![];
    let outputs = query.targets.iter_mut().map(|target| &mut target.expr);
    for e in outputs.chain(query.order_by.iter_mut().map(|key| &mut key.expr)) {
        rewrite::replace(e, &mut |e: &Expr| {
            let ExprKind::Window(call) = &e.kind else { return Ok(None) };
            let (window, print) = (&windows[call.window as usize], rewrite::fingerprint(e)?);
            let at = found.iter().position(|(known, _)| *known == print).unwrap_or(found.len());
            if at == found.len() {
                let by = |e: &Expr| {
                    let order = CallOrder { ty: e.ty.oid, descending: false, nulls_first: false };
                    Ok((constant(e)?, order))
                };
                let partition = window.partition_by.iter().map(by).collect::<Result<_>>()?;
                let (function, order) = (function_of(call, e)?, sort_keys(&window.order_by)?);
                found.push((print, WindowPlan { function, partition, order }));
            }
            Ok(Some(Expr { kind: parameter(known + at)?, ..e.clone() }))
        })?;
    }
    Ok(found.into_iter().map(|(_, plan)| plan).collect())
}

fn function_of(call: &WindowCall, whole: &Expr) -> Result<WindowFunction> {
    Ok(match Registry::get().proc(call.function).map_or("", |row| row.name) {
        _ if call.is_aggregate => {
            let call = GroupCall {
                function: call.function,
                args: call.args.iter().map(constant).collect::<Result<_>>()?,
                types: call.args.iter().map(|arg| arg.ty.oid).collect(),
                returns: whole.ty.oid,
                distinct: false,
                filter: call.filter.as_ref().map(constant).transpose()?,
                order: vec![],
            };
            WindowFunction::Aggregate(GroupPlan { keys: vec![], calls: vec![call], having: None })
        }
        "row_number" => WindowFunction::RowNumber,
        "rank" => WindowFunction::Rank,
        "dense_rank" => WindowFunction::DenseRank,
        name => {
            let offset = call.args.get(1).and_then(count).unwrap_or(1) as isize;
            let (value, default) = (constant(&call.args[0])?, call.args.get(2).map(constant).transpose()?);
            WindowFunction::Shift { by: if name == "lag" { -offset } else { offset }, value, default }
        }
    })
}
