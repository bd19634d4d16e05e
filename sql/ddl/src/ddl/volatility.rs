//! Indexes and generated columns need expressions that always have the same value for the same row.

use super::binding::with_binder;
use crate::Result;
use crate::bind::{bind_with_calls, changes, may_change};
use crate::catalog::TableDescriptor;
use crate::exec::access::ExecContext;
use crate::ir::Expr;

/// As `may_change`, for an expression that is kept as `text`. What a function of the user says of itself goes before what
/// its body does.
pub(super) fn kept_may_change(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    text: &str,
    expr: &Expr,
) -> Result<bool> {
    if !may_change(expr) {
        return Ok(false);
    }
    let catalog = cx.txn.catalog().snapshot();
    let is_immutable = |function| catalog.function(function).is_some_and(|f| f.volatility == 'i');
    let calls = with_binder(cx, |bind_cx| bind_with_calls(bind_cx, text, Some(table), None))?;
    Ok(changes(&calls, &is_immutable))
}
