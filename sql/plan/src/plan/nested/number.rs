//! Window functions that number rows: `row_number`, `rank` and `dense_rank`. Others look at frames, in the batch executor.

use super::{constant, has_subquery, parameter, sort_keys};
use crate::Result;
use crate::expr::Compiled;
use crate::ir::{Expr, ExprKind, Query, WindowCall, rewrite};
use crate::plan::order::CallOrder;
use crate::registry::Registry;

/// The numbers that one call gives, behind everything else that a row has.
#[derive(Debug)]
pub struct Numbering {
    pub what: Number,
    pub partition: Vec<(Compiled, CallOrder)>,
    pub order: Vec<(Compiled, CallOrder)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Number {
    /// Each row's own.
    Row,
    /// That of the first row with the same sort key.
    Rank,
    /// Without gaps.
    DenseRank,
}

/// What a call numbers, if it does nothing else.
pub(super) fn number_of(call: &WindowCall) -> Option<Number> {
    match Registry::get().proc(call.function)?.name {
        _ if call.is_aggregate => None,
        "row_number" => Some(Number::Row),
        "rank" => Some(Number::Rank),
        "dense_rank" => Some(Number::DenseRank),
        _ => None,
    }
}

/// Whether no window of a query evaluates a subquery.
pub(super) fn are_plain(query: &Query) -> bool {
    query.windows.iter().all(|window| {
        let keys = window.order_by.iter().map(|key| &key.expr);
        !window.partition_by.iter().chain(keys).any(has_subquery)
    })
}

/// Takes the calls out of what a query computes: their results are parameters behind `known`.
pub(super) fn take_numbers(query: &mut Query, known: usize) -> Result<Vec<Numbering>> {
    let windows = query.windows.clone();
    let mut found: Vec<(String, Numbering)> = vec![];
    let outputs = query.targets.iter_mut().map(|target| &mut target.expr);
    for e in outputs.chain(query.order_by.iter_mut().map(|key| &mut key.expr)) {
        rewrite::replace(e, &mut |e: &Expr| {
            let ExprKind::Window(call) = &e.kind else { return Ok(None) };
            let (Some(what), Some(window)) = (number_of(call), windows.get(call.window as usize)) else {
                return Ok(None);
            };
            let print = rewrite::fingerprint(e)?;
            let at = found.iter().position(|(known, _)| *known == print).unwrap_or(found.len());
            if at == found.len() {
                let by = |e: &Expr| {
                    let order = CallOrder { ty: e.ty.oid, descending: false, nulls_first: false };
                    Ok((constant(e)?, order))
                };
                let partition = window.partition_by.iter().map(by).collect::<Result<_>>()?;
                found.push((print, Numbering { what, partition, order: sort_keys(&window.order_by)? }));
            }
            Ok(Some(Expr { kind: parameter(known + at)?, ..e.clone() }))
        })?;
    }
    Ok(found.into_iter().map(|(_, numbering)| numbering).collect())
}
