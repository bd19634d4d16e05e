//! A row filter runs in a slot's reader, long after the commit. So it may use only what is built in and immutable.

use sql_bind::bind::may_change;
use sql_catalog::catalog::TableDescriptor;
use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_runtime::access::ExecContext;
use sql_types::registry::extension;
use sql_types::{Oid, Result, SqlError, SqlState, types};

use crate::ddl::binding::{ExprSite, check_place};
use crate::ddl::stored::{StoredText, stored_text};

/// Checks a row filter, and returns the text to store.
pub(super) fn stored(
    filter: &sqlparser::ast::Expr,
    table: &TableDescriptor,
    cx: &ExecContext<'_>,
) -> Result<String> {
    let text = stored_text(cx, filter.to_string(), Some(table))?;
    let bound = check_place(cx, ExprSite::RowFilter, &text, Some(table))?;
    if bound.ty.oid != Oid::BOOL && !matches!(bound.kind, ExprKind::Const(types::Datum::Null)) {
        let ty = types::format_type(bound.ty.oid, -1);
        let message = format!("argument of PUBLICATION WHERE must be type boolean, not type {ty}");
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    }
    let mut found = None;
    bound.walk(&mut |expr| found = found.or_else(|| objection(expr, table)));
    match found.or(may_change(&bound).then_some(MUTABLE)) {
        Some(detail) => {
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "invalid publication WHERE expression")
                .with_detail(detail))
        }
        None => Ok(StoredText::new(&text).unqualified(cx.txn.catalog().snapshot(), table)),
    }
}

const MUTABLE: &str = "User-defined or built-in mutable functions are not allowed.";
const USER_TYPE: &str = "User-defined types are not allowed.";
const OTHER: &str = "Only columns, constants, built-in operators, built-in data types, built-in collations, and immutable \
    built-in functions are allowed.";

fn objection(expr: &Expr, table: &TableDescriptor) -> Option<&'static str> {
    let is_user = |oid: Oid| oid >= Oid::FIRST_USER || extension::bringing(oid).is_some();
    Some(match &expr.kind {
        ExprKind::Column(it) if it.column < 0 => "System columns are not allowed.",
        ExprKind::Column(it) if table.column(it.column).is_none_or(|column| is_user(column.ty.oid)) => {
            USER_TYPE
        }
        ExprKind::Call { operator, .. } | ExprKind::ArrayOp { operator, .. } if is_user(*operator) => {
            "User-defined operators are not allowed."
        }
        ExprKind::Call { function, .. } | ExprKind::Cast { kind: CastKind::Function(function), .. }
            if is_user(*function) =>
        {
            MUTABLE
        }
        ExprKind::Cast { kind: CastKind::InOut, arg, .. } if !matches!(arg.kind, ExprKind::Const(_)) => OTHER,
        ExprKind::Cast { kind: CastKind::Domain(_), .. }
        | ExprKind::Subscript { .. }
        | ExprKind::Field { .. }
        | ExprKind::SetCall { .. }
        | ExprKind::Session(_) => OTHER,
        _ if is_user(expr.ty.oid) => USER_TYPE,
        _ if is_user(expr.ty.collation) => "User-defined collations are not allowed.",
        _ => return None,
    })
}
