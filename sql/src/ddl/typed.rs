//! Typed tables: their columns are the attributes of a composite type, and stay so.

use super::names::{display, fold};
use super::table::{Definition, apply_option, new_column};
use super::{change, types};
use crate::catalog::{CatalogSnapshot, CompositeDescriptor, Descriptor, TableDescriptor};
use crate::exec::access::ExecContext;
use crate::parse::definition::AlterAction;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{ColumnDef, DataType, ObjectName};

/// Adds the columns of CREATE TABLE … OF; `options`: what is said of some of them.
pub(super) async fn columns(
    definition: &mut Definition,
    name: &DataType,
    options: &[ColumnDef],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let DataType::Custom(name, _) = name else { return Err(SqlError::internal("OF without a type")) };
    let of = type_named(name, cx)?;
    let is_one = |name: &str| of.columns.iter().any(|attribute| !attribute.dropped && attribute.name == name);
    if let Some(other) = options.iter().map(|given| fold(&given.name)).find(|name| !is_one(name)) {
        let message = format!("column \"{other}\" does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
    }
    for attribute in of.columns.iter().filter(|attribute| !attribute.dropped) {
        let number = new_column(definition, attribute.name.clone(), cx, |_| Ok(attribute.ty))?;
        for given in options.iter().filter(|given| fold(&given.name) == attribute.name) {
            for option in &given.options {
                apply_option(definition, number, option.name.as_ref(), &option.option, cx).await?;
            }
        }
    }
    definition.table.of_type = of.oid;
    Ok(())
}

fn type_named(name: &ObjectName, cx: &ExecContext<'_>) -> Result<CompositeDescriptor> {
    let shown = display(name);
    match types::find(name, cx)?.as_deref() {
        Some(Descriptor::Composite(found)) => Ok(found.clone()),
        Some(_) => Err(refused(format!("type {shown} is not a composite type"))),
        None => {
            let message = format!("type \"{shown}\" does not exist");
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        }
    }
}

fn refused(message: impl Into<String>) -> SqlError {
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
            require_columns(&table, &of)?;
            of.oid
        }
        None if table.of_type == Oid::NONE => {
            return Err(refused(format!("\"{}\" is not a typed table", table.name)));
        }
        None => Oid::NONE,
    };
    change::replace(cx, Descriptor::Table(table)).await
}

/// 42804 for a table whose columns are others than the type's attributes.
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

/// 42809 for a change of the columns that the type prescribes.
pub(super) fn refuse_change(table: &TableDescriptor, action: &AlterAction) -> Result<()> {
    let what = match action {
        _ if table.of_type == Oid::NONE => return Ok(()),
        AlterAction::AddColumn { .. } => "add column to",
        AlterAction::DropColumn { .. } => "drop column from",
        AlterAction::SetType { .. } => "alter column type of",
        AlterAction::RenameColumn { .. } => "rename column of",
        _ => return Ok(()),
    };
    Err(refused(format!("cannot {what} typed table")))
}

/// 2BP01 for a change of a type whose tables would have to follow.
pub(super) fn refuse_type_change(catalog: &CatalogSnapshot, ty: &CompositeDescriptor) -> Result<()> {
    let follows = |object: &Descriptor| matches!(object, Descriptor::Table(t) if t.of_type == ty.oid);
    if !catalog.objects().any(|object| follows(object)) {
        return Ok(());
    }
    let message = format!("cannot alter type \"{}\" because it is the type of a typed table", ty.name);
    Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_hint("Use ALTER ... CASCADE to alter the typed tables too."))
}
