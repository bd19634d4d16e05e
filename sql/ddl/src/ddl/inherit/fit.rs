//! Whether an existing table can be the child of another: it has the parent's columns and checks already.

use sql_bind::bind::Names;
use sql_catalog::catalog::{CheckConstraint, Column, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::types::TypeRef;
use sql_types::{Result, SqlError, SqlState};

use crate::ddl::column::{not_null, require_same_generation};
use crate::ddl::stored::spelling;

/// Reports 42804 for a table that lacks something of a parent.
pub(in crate::ddl) fn require_all_of(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    child: &TableDescriptor,
) -> Result<()> {
    parent.live_columns().try_for_each(|column| require_column(cx, parent, column, child))?;
    let mut checks = parent.checks.iter().filter(|check| !check.no_inherit);
    checks.try_for_each(|check| require_check(cx, parent, check, child))
}

pub(super) fn mismatch(message: String) -> SqlError {
    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
}

/// Whether two types are one, whatever their collations.
pub(super) fn is_same_type(a: TypeRef, b: TypeRef) -> bool {
    (a.oid, a.typmod) == (b.oid, b.typmod)
}

/// Fails with 42P21 if two columns sort their texts differently.
pub(super) fn require_same_collation(
    cx: &ExecContext<'_>,
    [a, b]: [TypeRef; 2],
    message: String,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let [a, b] = [a, b].map(|ty| catalog.base_type(ty).collation);
    if a == b {
        return Ok(());
    }
    let [a, b] = [a, b].map(|collation| catalog.collation_name(collation).map_or("", |(_, name)| name));
    Err(SqlError::new(SqlState::COLLATION_MISMATCH, message).with_detail(format!("\"{a}\" versus \"{b}\"")))
}

/// A type as the details of conflicts name it.
pub(super) fn type_shown(cx: &ExecContext<'_>, ty: TypeRef) -> String {
    Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.format_type(ty.oid, ty.typmod)
}

/// Reports 42804 or 42P21 for a child's column that holds other values than its parent's.
pub(in crate::ddl) fn require_same_type(
    cx: &ExecContext<'_>,
    child: &TableDescriptor,
    own: &Column,
    ty: TypeRef,
) -> Result<()> {
    let differs =
        |what| format!("child table \"{}\" has different {what} for column \"{}\"", child.name, own.name);
    if !is_same_type(own.ty, ty) {
        return Err(mismatch(differs("type")));
    }
    require_same_collation(cx, [ty, own.ty], differs("collation"))
}

fn require_column(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    column: &Column,
    child: &TableDescriptor,
) -> Result<()> {
    let name = &column.name;
    let own = child
        .column_named(name)
        .ok_or_else(|| mismatch(format!("child table is missing column \"{name}\"")))?;
    require_same_type(cx, child, own, column.ty)?;
    not_null::require_inheritable(cx, column, child, own)?;
    let may_override = cx.info.behavior().children_override_generation;
    if may_override {
        require_same_generation(column, own, SqlState::DATATYPE_MISMATCH)?;
    }
    let fault = match (&column.generated, &own.generated) {
        _ if column.hands_down_not_null() && !own.rejects_nulls() => "must be marked NOT NULL",
        (Some(_), None) => "must be a generated column",
        (Some(above), Some(below))
            if !may_override && spelling(cx, parent, above) != spelling(cx, child, below) =>
        {
            "has a conflicting generation expression"
        }
        _ => return Ok(()),
    };
    Err(mismatch(format!("column \"{name}\" in child table {fault}")))
}

fn require_check(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    check: &CheckConstraint,
    child: &TableDescriptor,
) -> Result<()> {
    let (name, table) = (&check.name, &child.name);
    let own = child.checks.iter().find(|own| own.name == *name);
    let own = own.ok_or_else(|| mismatch(format!("child table is missing constraint \"{name}\"")))?;
    if spelling(cx, parent, &check.expr) != spelling(cx, child, &own.expr) {
        let message =
            format!("child table \"{table}\" has different definition for check constraint \"{name}\"");
        return Err(mismatch(message));
    }
    let kind = match () {
        () if own.no_inherit => "non-inherited",
        () if own.not_enforced && !check.not_enforced => "NOT ENFORCED",
        () if own.not_valid && !check.not_valid => "NOT VALID",
        () => return Ok(()),
    };
    let message =
        format!("constraint \"{name}\" conflicts with {kind} constraint on child table \"{table}\"");
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message))
}
