//! `SELECT … FROM f(…)`, and `SELECT f(…)` that returns a set, where `f` is user-defined. Applications call their stored functions
//! this way. The results go out as they are, since starting an executor takes ten times as long as a short function.

use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, FromItem, FromKind, Query, rewrite};
use sql_types::{Oid, Result};

use super::CallPlan;
use super::select::{is_one_select, is_scalar};
use super::table_read::has_volatile;
use crate::expr::{Compiled, SetFunction, compile, set_function::set_function, table_function};

#[derive(Debug)]
pub struct FunctionScan {
    pub call: CallPlan,
    /// Makes rows of the results.
    pub function: SetFunction,
    pub ordinality: bool,
    /// Over such a row.
    pub targets: Vec<Compiled>,
}

impl FunctionScan {
    /// `None`: the query does more than that.
    pub(super) fn of(query: &Query) -> Result<Option<FunctionScan>> {
        let takes_all_rows = query.filter.is_none()
            && query.order_by.is_empty()
            && query.limit.is_none()
            && query.offset.is_none()
            && is_one_select(query);
        match (&query.from[..], &query.targets[..]) {
            _ if !takes_all_rows => Ok(None),
            ([], [target]) if target.expr.returns_set() => FunctionScan::of_target(&target.expr),
            ([FromItem::Range(range)], _) => FunctionScan::of_item(query, *range),
            _ => Ok(None),
        }
    }

    fn of_target(target: &Expr) -> Result<Option<FunctionScan>> {
        let Some(call) = user_call(target)? else { return Ok(None) };
        let result = compile(&Expr::column(FromIndex(0), 1, target.ty), &|_| Some(0))?;
        let function = set_function(target, &|_| None)?;
        Ok(Some(FunctionScan { call, function, ordinality: false, targets: vec![result] }))
    }

    fn of_item(query: &Query, range: FromIndex) -> Result<Option<FunctionScan>> {
        let entry = &query.ranges[range.0 as usize];
        let FromKind::Functions { calls, ordinality } = &entry.kind else { return Ok(None) };
        let slot = |column: ColumnRef| {
            let is_own = column.levels_up == 0 && column.range == range;
            entry.columns.iter().position(|own| is_own && own.number == column.column)
        };
        let targets = query.targets.iter().filter(|target| !target.junk).map(|target| &target.expr);
        let [function] = &calls[..] else { return Ok(None) };
        if function.domain.is_some() || !targets.clone().all(|target| is_plain(target, &slot)) {
            return Ok(None);
        }
        let Some(call) = user_call(&function.call)? else { return Ok(None) };
        Ok(Some(FunctionScan {
            call,
            function: table_function(function, &|_| None)?,
            ordinality: *ordinality,
            targets: targets.map(|target| compile(target, &slot)).collect::<Result<_>>()?,
        }))
    }
}

fn user_call(e: &Expr) -> Result<Option<CallPlan>> {
    match &e.kind {
        ExprKind::Call { function, args, .. } | ExprKind::SetCall { function, args }
            if *function >= Oid::FIRST_USER && args.iter().all(|arg| is_plain(arg, &|_| None)) =>
        {
            CallPlan::new(*function, args).map(Some)
        }
        _ => Ok(None),
    }
}

/// Whether an expression has no effects, and reads only columns that have a slot.
fn is_plain(e: &Expr, slot: &dyn Fn(ColumnRef) -> Option<usize>) -> bool {
    let lacks_slot = |e: &Expr| matches!(e.kind, ExprKind::Column(column) if slot(column).is_none());
    is_scalar(e) && !has_volatile(e) && !rewrite::any(e, &lacks_slot)
}
