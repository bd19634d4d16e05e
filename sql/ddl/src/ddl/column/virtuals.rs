//! What PostgreSQL 18 refuses for a virtual column. All of it would work here, but PostgreSQL could not restore its dump.

use crate::access::ExecContext;
use crate::catalog::stored_text::FUNCTION_OID_PREFIX;
use crate::catalog::{Column, IndexDescriptor, TableDescriptor};
use crate::ddl::stored::StoredText;
use crate::{Oid, Result, SqlError, SqlState};

/// Reports 0A000 if an object, of the kind that `what` names, `uses` a virtual column.
pub(in crate::ddl) fn reject(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    what: &str,
    uses: impl Fn(&Column) -> bool,
) -> Result<()> {
    if cx.info.behavior().restricts_virtual_columns
        && table.live_columns().any(|it| it.is_virtual && uses(it))
    {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("{what} on virtual generated columns are not supported"),
        ));
    }
    Ok(())
}

pub(in crate::ddl) fn reject_index(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
) -> Result<()> {
    reject(cx, table, "indexes", |column| {
        let mut texts = index.columns.iter().flat_map(|it| &it.expr).chain(&index.predicate);
        index.columns.iter().any(|it| it.column == column.number)
            || index.include.contains(&column.number)
            || texts
                .any(|text| StoredText::new(text).reads(cx.txn.catalog().snapshot(), table, column.number))
    })
}

/// `text` is the stored expression of the column at a position.
pub(super) fn reject_user_defined(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    at: usize,
    text: &str,
) -> Result<()> {
    reject(cx, table, "user-defined types and functions", |column| {
        column.number == table.columns[at].number
            && (column.ty.oid >= Oid::FIRST_USER || text.contains(FUNCTION_OID_PREFIX))
    })
}
