//! Types and expressions of definitions, bound as the session sees the catalog.

use crate::bind::{BindContext, ParamTypes};
use crate::catalog::TableDescriptor;
use crate::exec::access::ExecContext;
use crate::ir::Expr;
use crate::types::TypeRef;
use crate::{Result, SqlError, SqlState};

/// Runs `bind` with what binding inside DDL sees; there are no parameters.
pub(super) fn with_binder<T>(
    cx: &ExecContext<'_>,
    bind: impl FnOnce(&mut BindContext<'_>) -> Result<T>,
) -> Result<T> {
    let mut params = ParamTypes::declared(&[]);
    bind(&mut BindContext {
        catalog: cx.txn.catalog().snapshot(),
        search_path: &cx.info.search_path,
        session: cx.info,
        params: &mut params,
    })
}

/// A column type as the catalog of this transaction knows it.
pub(super) fn resolve_type(cx: &ExecContext<'_>, ty: &sqlparser::ast::DataType) -> Result<TypeRef> {
    with_binder(cx, |bind_cx| crate::bind::resolve_type(bind_cx, ty))
}

/// A type under the collation that its column asks for, if it does.
pub(super) fn collated(
    cx: &ExecContext<'_>,
    ty: TypeRef,
    collation: Option<&sqlparser::ast::ObjectName>,
) -> Result<TypeRef> {
    let Some(collation) = collation else { return Ok(ty) };
    let under = with_binder(cx, |bind_cx| crate::bind::collated(bind_cx, ty, collation))?;
    Ok(TypeRef { collation: under.collation, ..ty })
}

/// An expression given as text, coerced to `want`, over the columns of `table`.
pub(super) fn bind_text(
    cx: &ExecContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
    want: TypeRef,
) -> Result<Expr> {
    with_binder(cx, |bind_cx| crate::bind::bind_expr_text(bind_cx, text, table, Some(want)))
}

/// A column's default: 0A000 when it wants to read a column.
pub(super) fn bind_default(cx: &ExecContext<'_>, text: &str, ty: TypeRef) -> Result<Expr> {
    bind_text(cx, text, None, ty).map_err(|error| match error.code() {
        SqlState::UNDEFINED_COLUMN => SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "cannot use column reference in DEFAULT expression",
        ),
        _ => error,
    })
}
