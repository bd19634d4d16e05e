//! Types and expressions of definitions, bound as the session sees the catalog.

use sql_bind::bind::body::bind_calling_text;
use sql_bind::bind::{BindContext, ParamTypes, bind_with_calls, system_column_name};
use sql_catalog::catalog::{BuiltinClass, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind, TABLE_OID};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::builtin::require_builtin;
use sql_runtime::access::ExecContext;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState, interrupt};

/// Runs `bind` with what binding inside DDL sees; there are no parameters. A cancel stops it, so the caller must not ignore 57014.
pub(super) fn with_binder<T>(
    cx: &ExecContext<'_>,
    bind: impl FnOnce(&mut BindContext<'_>) -> Result<T>,
) -> Result<T> {
    let mut params = ParamTypes::declared(&[]);
    let mut bind_cx = BindContext {
        catalog: cx.txn.catalog().snapshot(),
        search_path: &cx.info.search_path,
        session: cx.info,
        params: &mut params,
    };
    interrupt::abortable(|| bind(&mut bind_cx))
}

/// A column type as the catalog of this transaction knows it.
pub(super) fn resolve_type(cx: &ExecContext<'_>, ty: &sqlparser::ast::DataType) -> Result<TypeRef> {
    with_binder(cx, |bind_cx| sql_bind::bind::resolve_type(bind_cx, ty))
}

/// As `resolve_type`, for a type that a new definition is made of.
pub(super) fn usable_type(cx: &ExecContext<'_>, ty: &sqlparser::ast::DataType) -> Result<TypeRef> {
    let ty = resolve_type(cx, ty)?;
    require_usage(cx, ty.oid).map(|()| ty)
}

/// Fails with 42501 without USAGE on a type, or on the type of an array's elements.
pub(super) fn require_usage(cx: &ExecContext<'_>, ty: Oid) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let element = Registry::get().array_element(ty).unwrap_or(ty);
    if let Some(builtin) = catalog.changed_builtin(BuiltinClass::Type, element) {
        return require_builtin(catalog, cx.info.role, builtin, Privileges::USAGE);
    }
    let found = catalog.type_descriptor(catalog.user_array_element(ty).unwrap_or(ty));
    match found.and_then(|found| Some((Object::of(found)?, found.name()))) {
        Some((object, name)) if object.kind == ObjectKind::Type => {
            object.require(catalog, cx.info.role, Privileges::USAGE, name)
        }
        _ => Ok(()),
    }
}

/// A type under the collation that its column requests, if it does.
pub(super) fn collated(
    cx: &ExecContext<'_>,
    ty: TypeRef,
    collation: Option<&sqlparser::ast::ObjectName>,
) -> Result<TypeRef> {
    let Some(collation) = collation else { return Ok(ty) };
    let under = with_binder(cx, |bind_cx| sql_bind::bind::collated(bind_cx, ty, collation))?;
    Ok(TypeRef { collation: under.collation, ..ty })
}

/// An expression given as text, coerced to `want`, over the columns of `table`.
pub(super) fn bind_text(
    cx: &ExecContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
    want: TypeRef,
) -> Result<Expr> {
    with_binder(cx, |bind_cx| sql_bind::bind::bind_expr_text(bind_cx, text, table, Some(want)))
}

/// A column's default: 0A000 when it wants to read a column.
pub(super) fn bind_default(cx: &ExecContext<'_>, text: &str, ty: TypeRef) -> Result<Expr> {
    with_binder(cx, |bind_cx| bind_calling_text(bind_cx, text, None, ty)).map_err(|error| {
        match error.code() {
            SqlState::UNDEFINED_COLUMN => SqlError::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "cannot use column reference in DEFAULT expression",
            ),
            _ => error,
        }
    })
}

/// Fails if a constant part of a stored text does, though there may be no row to evaluate it for.
pub(super) fn check_constants(
    cx: &ExecContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
) -> Result<()> {
    sql_plan::plan::check_constants(
        with_binder(cx, |bind_cx| bind_with_calls(bind_cx, text, table, None))?,
        cx.call(),
    )
}

/// Where in a table's definition an expression is located.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExprSite {
    Default,
    Check,
    Generated,
    Key,
    Bound,
    RowFilter,
}

impl ExprSite {
    /// As messages name one expression there, and all of them.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            ExprSite::Default => ("DEFAULT expression", "DEFAULT expressions"),
            ExprSite::Check => ("check constraint", "check constraints"),
            ExprSite::Generated => ("column generation expression", "column generation expressions"),
            ExprSite::Key => ("partition key expression", "partition key expressions"),
            ExprSite::RowFilter => ("publication WHERE expression", "WHERE"),
            ExprSite::Bound => ("partition bound", "partition bound"),
        }
    }

    /// An error of the binder, to which every stored expression is a default.
    fn reworded(self, error: SqlError) -> SqlError {
        let names_column = matches!(error.code(), SqlState::UNDEFINED_COLUMN)
            || error.message().starts_with("missing FROM-clause entry");
        let place = match self {
            ExprSite::Default if names_column => "DEFAULT",
            ExprSite::Bound if names_column => "partition bound",
            _ => {
                let start = error.message().strip_suffix(ExprSite::Default.words().1);
                let message = start.map(|start| format!("{start}{}", self.words().1));
                return message.map_or(error.clone(), |message| SqlError::new(error.code(), message));
            }
        };
        SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("cannot use column reference in {place} expression"),
        )
    }
}

/// Binds a stored text as it is written, and rejects what its place does not allow: aggregates, subqueries, system columns.
pub(super) fn check_place(
    cx: &ExecContext<'_>,
    place: ExprSite,
    text: &str,
    table: Option<&TableDescriptor>,
) -> Result<Expr> {
    let bound = with_binder(cx, |bind_cx| bind_with_calls(bind_cx, text, table, None));
    let expr = bound.map_err(|error| place.reworded(error))?;
    let (mut has_subquery, mut system) = (false, None);
    expr.walk(&mut |e| match &e.kind {
        ExprKind::Subquery(_) => has_subquery = true,
        ExprKind::Column(c) if c.column != TABLE_OID => system = system.or(system_column_name(c.column)),
        _ => {}
    });
    if has_subquery {
        let message = format!("cannot use subquery in {}", place.words().0);
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let message = match (place, system) {
        (ExprSite::Check, Some(name)) => {
            format!("system column \"{name}\" reference in check constraint is invalid")
        }
        (ExprSite::Generated, Some(name)) => {
            format!("cannot use system column \"{name}\" in column generation expression")
        }
        _ => return Ok(expr),
    };
    Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message))
}
