//! NOT NULL as a constraint with a name. The column's flag is all that writers look at.

use super::{position, unfit};
use crate::Result;
use crate::access::ExecContext;
use crate::catalog::{Descriptor, NotNull, TableDescriptor};
use crate::ddl::names::fold;
use crate::ddl::partition_tree::rejected;
use crate::ddl::{change, constraint, index};
use crate::syntax::ddl::AlterAction;
use sqlparser::ast::Ident;

/// The constraint of a name. A derived name counts only in a version that shows it.
pub(in crate::ddl) fn named<'t>(
    cx: &ExecContext<'_>,
    table: &'t TableDescriptor,
    name: &str,
) -> Option<NotNull<'t>> {
    let found = cx.txn.catalog().snapshot().not_nulls(table).into_iter().find(|it| it.name == name);
    found.filter(|it| it.column.not_null_name.is_some() || cx.info.behavior().has_not_null_constraints)
}

/// Names the constraint of the column at a position.
pub(in crate::ddl) fn name(
    cx: &ExecContext<'_>,
    table: &mut TableDescriptor,
    at: usize,
    name: String,
) -> Result<()> {
    table.columns[at].not_null_name = None;
    constraint::reject_taken(cx, table, &name)?;
    table.columns[at].not_null_name = Some(name);
    Ok(())
}

/// Runs an action if it is about such a constraint, and returns whether it was.
pub(in crate::ddl) async fn alter(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    action: &AlterAction,
    only: bool,
) -> Result<bool> {
    let constraint = match action {
        AlterAction::AddNotNull { name, column } => {
            return add(cx, table, name.as_ref().map(fold), &fold(column), only).await.map(|()| true);
        }
        AlterAction::DropConstraint { name, .. }
        | AlterAction::RenameConstraint { name, .. }
        | AlterAction::ValidateConstraint(name) => fold(name),
        _ => return Ok(false),
    };
    let Some(NotNull { column, parents, .. }) = named(cx, table, &constraint) else { return Ok(false) };
    match action {
        AlterAction::DropConstraint { .. } if parents > 0 => {
            return Err(rejected(format!(
                "cannot drop inherited constraint \"{constraint}\" of relation \"{}\"",
                table.name
            )));
        }
        AlterAction::RenameConstraint { .. } if parents > 0 => {
            return Err(rejected(format!("cannot rename inherited constraint \"{constraint}\"")));
        }
        AlterAction::DropConstraint { .. } => {
            super::alter(cx, table.clone(), &column.name, &switch(&column.name, false), only).await?
        }
        AlterAction::RenameConstraint { to, .. } => rename(cx, table, &column.name, fold(to)).await?,
        // It is always valid.
        _ => {}
    }
    Ok(true)
}

fn switch(column: &str, on: bool) -> AlterAction {
    AlterAction::NotNull { column: Some(Ident::with_quote('"', column)), on }
}

async fn add(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: Option<String>,
    column: &str,
    only: bool,
) -> Result<()> {
    let known = cx.txn.catalog().snapshot().not_nulls(table).into_iter().find(|it| it.column.name == column);
    if let (Some(known), Some(name)) = (known, &name)
        && known.name != *name
    {
        let message = format!(
            "cannot create not-null constraint \"{name}\" on column \"{column}\" of table \"{}\"",
            table.name
        );
        return Err(unfit(message).with_detail(format!(
            "A not-null constraint named \"{}\" already exists for this column.",
            known.name
        )));
    }
    super::alter(cx, table.clone(), column, &switch(column, true), only).await?;
    let Some(name) = name else { return Ok(()) };
    rename(cx, table, column, name).await
}

async fn rename(cx: &mut ExecContext<'_>, table: &TableDescriptor, column: &str, to: String) -> Result<()> {
    let mut table = index::current(cx, table.oid)?;
    let at = position(&table, column)?;
    name(cx, &mut table, at, to)?;
    change::replace(cx, Descriptor::Table(table)).await
}
