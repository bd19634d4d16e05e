//! What a virtual column cannot have, as in PostgreSQL 18: its values are not stored, and each reader evaluates its expression.

use sql_bind::bind::body::bind_stored_calling;
use sql_bind::bind::virtuals::column_value;
use sql_catalog::catalog::{Column, IndexDescriptor, TableDescriptor};
use sql_catalog::ir::{CastKind, Expr, ExprKind, rewrite};
use sql_plan::plan::ColumnSource;
use sql_runtime::access::ExecContext;
use sql_runtime::node::require_format;
use sql_system::pgcatalog::expression::columns_read;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::ddl::row_value::{RowValue, over_row};
use crate::ddl::stored::StoredText;

fn unsupported(what: &str) -> SqlError {
    SqlError::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!("{what} on virtual generated columns are not supported"),
    )
}

/// Reports 0A000 if an object, of the kind that `what` names, `uses` a virtual column.
pub(in crate::ddl) fn reject(
    table: &TableDescriptor,
    what: &str,
    uses: impl Fn(&Column) -> bool,
) -> Result<()> {
    if table.computed_columns().any(uses) { Err(unsupported(what)) } else { Ok(()) }
}

/// Checks what must hold for the virtual columns of a table, whichever statement has changed it.
pub(in crate::ddl) fn check(cx: &ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    reject(table, "user-defined types and functions", |column| column.ty.oid >= Oid::FIRST_USER)?;
    reject(table, "primary keys", |column| table.key_columns.contains(&column.number))?;
    let catalog = cx.txn.catalog().snapshot();
    for column in table.computed_columns() {
        require_format(&cx.node.db, "a virtual column")?;
        // A query over the parent would read the child's nulls.
        let mut above =
            table.parents().filter_map(|parent| catalog.table(parent)?.column_named(&column.name));
        if above.any(|it| !it.is_computed_on_read) {
            let message = format!("column \"{}\" is virtual, but its parent stores it", column.name);
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
    }
    Ok(())
}

/// The predicate that the virtual column at a position is not null.
pub(in crate::ddl) fn is_not_null(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    at: usize,
) -> Result<RowValue> {
    let value = column_value(&table.columns[at], table, cx.txn.catalog().snapshot())?;
    let test = Expr::new(ExprKind::IsNull { arg: Box::new(value), negated: true }, TypeRef::of(Oid::BOOL));
    Ok(ColumnSource::Expr(over_row(&test)?).into())
}

pub(in crate::ddl) fn reject_index(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    // An index would see a null in the whole row, where a query sees the value.
    let reads_row = |text: &str, column: i16| {
        bind_stored_calling(catalog, text, table, None)
            .is_ok_and(|expr| columns_read(&expr).iter().any(|read| [0, column].contains(read)))
    };
    reject(table, "indexes", |column| {
        let mut texts = index.columns.iter().flat_map(|it| &it.expr).chain(&index.predicate);
        index.columns.iter().any(|it| it.column == column.number)
            || index.include.contains(&column.number)
            || texts.any(|text| {
                StoredText::new(text).reads(catalog, table, column.number) || reads_row(text, column.number)
            })
    })
}

/// Such code would run with the privileges of each reader. `expr` is the column's expression, with its calls as written.
pub(super) fn reject_user_defined(column: &Column, expr: &Expr) -> Result<()> {
    let is_user_defined = |e: &Expr| match e.kind {
        ExprKind::Call { function: oid, .. }
        | ExprKind::ArrayOp { function: oid, .. }
        | ExprKind::Cast { kind: CastKind::Function(oid) | CastKind::Domain(oid), .. } => {
            oid >= Oid::FIRST_USER
        }
        _ => false,
    };
    match column.is_computed_on_read && rewrite::any(expr, &is_user_defined) {
        true => Err(unsupported("user-defined types and functions")),
        false => Ok(()),
    }
}
