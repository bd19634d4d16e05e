//! Indexes and generated columns need expressions that always have the same value for the same row.

use sql_bind::bind::{bind_stored_shown, bind_with_calls, changes, may_change, text_cast_types};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, ExpressionOwner, TableDescriptor};
use sql_catalog::ir::Expr;
use sql_runtime::access::ExecContext;
use sql_types::registry::{Registry, Volatility};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::binding::with_binder;
use super::composite::holds;

/// As `may_change`, for an expression that is stored as `text`. A user-defined function's declared volatility takes precedence
/// over its body.
pub(super) fn stored_may_change(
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

/// Whether a stored expression casts between text and a type whose text depends on the catalog or on settings, such as
/// an enum, an array or a row.
pub(super) fn has_mutable_text_cast(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    text: &str,
) -> Result<bool> {
    let calls = with_binder(cx, |bind_cx| bind_with_calls(bind_cx, text, Some(table), None))?;
    let registry = Registry::get();
    let is_mutable = |ty: Oid| {
        let output = registry.type_by_oid(ty).and_then(|row| registry.proc(row.output));
        output.map_or(ty >= Oid::FIRST_USER, |output| output.volatility != Volatility::Immutable)
    };
    Ok(text_cast_types(&calls).into_iter().any(is_mutable))
}

/// Fails with 0A000 if a generated column, a partition key or an index was computed from the text of an enum's labels.
pub(super) fn reject_stored_labels(catalog: &CatalogSnapshot, ty: Oid) -> Result<()> {
    for object in catalog.objects() {
        let table = match &**object {
            Descriptor::Table(table) => Some(table),
            Descriptor::Index(index) => catalog.table(index.table),
            _ => continue,
        };
        let mut types = vec![];
        object.for_each_expression(&mut |owner, text| {
            // An expression that does not bind reports that to the users of its table.
            if matches!(owner, ExpressionOwner::Object | ExpressionOwner::Generated(_))
                && let Ok(expr) = bind_stored_shown(catalog, text, table, None)
            {
                types.extend(text_cast_types(&expr));
            }
        });
        if types.into_iter().any(|cast| holds(catalog, cast, ty)) {
            let message =
                format!("cannot rename an enum label because \"{}\" stores its text", object.name());
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint("Drop the index or generated column, and create it again afterwards."));
        }
    }
    Ok(())
}
