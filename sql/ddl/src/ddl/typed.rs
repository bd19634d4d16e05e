//! Typed tables: their columns are the attributes of a composite type, and stay so.

use super::binding::require_usage;
use super::names::display;
use super::{alter, change, column, partition_tree, types};
use sql_catalog::catalog::{Column, CompositeDescriptor, Descriptor, TableDescriptor};
use sql_runtime::access::{ExecContext, Steps};
use sql_syntax::ddl::AlterAction;
use sql_types::oid::derived::row_type;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

/// Gives a new table the columns of CREATE TABLE … OF.
pub(super) fn add_columns(
    table: &mut TableDescriptor,
    name: &ObjectName,
    cx: &ExecContext<'_>,
) -> Result<()> {
    let of = type_named(name, cx)?;
    for attribute in of.columns.iter().filter(|attribute| !attribute.dropped) {
        column::reject_system_name(&attribute.name)?;
        column::push(table, Column::new(0, attribute.name.clone(), attribute.ty))?;
    }
    table.of_type = of.oid;
    Ok(())
}

fn type_named(name: &ObjectName, cx: &ExecContext<'_>) -> Result<CompositeDescriptor> {
    let shown = display(name);
    match types::find(name, cx)?.as_deref() {
        Some(Descriptor::Composite(found)) => require_usage(cx, row_type(found.oid)).map(|()| found.clone()),
        Some(_) => Err(rejected(format!("type {shown} is not a composite type"))),
        None => {
            let message = format!("type \"{shown}\" does not exist");
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        }
    }
}

fn rejected(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
}

/// ALTER TABLE … OF, and NOT OF.
pub(super) async fn alter(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    of: Option<&ObjectName>,
) -> Result<()> {
    table.of_type = match of {
        Some(name) => {
            let of = type_named(name, cx)?;
            if table.parents().next().is_some() {
                return Err(rejected("typed tables cannot inherit"));
            }
            require_columns(&table, &of)?;
            of.oid
        }
        None if table.of_type == Oid::NONE => {
            return Err(rejected(format!("\"{}\" is not a typed table", table.name)));
        }
        None => Oid::NONE,
    };
    change::replace(cx, Descriptor::Table(table)).await
}

/// Reports 42804 for a table whose columns are others than the type's attributes.
fn require_columns(table: &TableDescriptor, of: &CompositeDescriptor) -> Result<()> {
    let unlike = |message: String| Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    let mut columns = table.live_columns();
    for attribute in of.columns.iter().filter(|attribute| !attribute.dropped) {
        let name = &attribute.name;
        match columns.next() {
            None => return unlike(format!("table is missing column \"{name}\"")),
            Some(column) if column.name != *name => {
                let own = &column.name;
                return unlike(format!("table has column \"{own}\" where type requires \"{name}\""));
            }
            Some(column) if column.ty != attribute.ty => {
                let table = &table.name;
                return unlike(format!("table \"{table}\" has different type for column \"{name}\""));
            }
            Some(_) => {}
        }
    }
    match columns.next() {
        Some(extra) => unlike(format!("table has extra column \"{}\"", extra.name)),
        None => Ok(()),
    }
}

/// Reports 42809 for a change of the columns that the type prescribes.
pub(super) fn reject_change(table: &TableDescriptor, action: &AlterAction) -> Result<()> {
    let what = match action {
        _ if table.of_type == Oid::NONE => return Ok(()),
        AlterAction::AddColumn { .. } => "add column to",
        AlterAction::DropColumn { .. } => "drop column from",
        AlterAction::SetType { .. } => "alter column type of",
        AlterAction::RenameColumn { .. } => "rename column of",
        _ => return Ok(()),
    };
    Err(rejected(format!("cannot {what} typed table")))
}

/// Does to the tables of a type what is about to happen to an attribute; 2BP01 if `only` the type is to change.
pub(super) async fn follow(
    cx: &mut ExecContext<'_>,
    ty: &CompositeDescriptor,
    action: &AlterAction,
    only: bool,
) -> Result<()> {
    let follows = |object: &Descriptor| matches!(object, Descriptor::Table(t) if t.of_type == ty.oid);
    let objects = cx.txn.catalog().snapshot().objects();
    let tables: Vec<Oid> = objects.filter(|object| follows(object)).map(|object| object.oid()).collect();
    if only && !tables.is_empty() {
        let message = format!("cannot alter type \"{}\" because it is the type of a typed table", ty.name);
        return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .with_hint("Use ALTER ... CASCADE to alter the typed tables too."));
    }
    let action = match action.clone() {
        AlterAction::DropColumn { name, if_exists, .. } => {
            AlterAction::DropColumn { name, if_exists, cascade: true }
        }
        other => other,
    };
    // The type and its tables change together.
    cx.txn.steps = Steps::One;
    for table in tables {
        partition_tree::take(cx, table).await?;
        alter::apply(table, &action, false, cx).await?;
    }
    Ok(())
}
