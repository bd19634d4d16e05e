//! Columns of a table that may hold rows, and of the tables below it: dropping them, defaults, NOT NULL.
//!
//! `definition`: columns as they are declared. `add`: ADD COLUMN. `identity`: identity columns. `only` is ONLY of ALTER TABLE
//! everywhere. `expression`: SET EXPRESSION. `not_null`: NOT NULL as a constraint with a name.
//! `virtuals`: the restrictions of virtual columns.

mod add;
mod definition;
mod expression;
pub(super) mod identity;
pub(super) mod not_null;
pub(super) mod virtuals;

pub(super) use add::add;
pub(super) use definition::{
    Definition, check_count, handed_down, push, reject_system_name, require_same_generation, settle_generated,
};
pub(super) use identity::sequence_of;

use sql_bind::bind::system_column_number;
use sql_catalog::catalog::{Descriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, ColumnHint};
use sql_types::types::{self, Datum, TypeRef};
use sql_types::{Result, SqlError, SqlState};

use super::alter::lock_mode;
use super::dependency::Object;
use super::partition_tree::{self, Inheritable, not_only, rejected};
use super::{change, drop as dropping, hint, index, names, partition, retype, rewrite, stored};

pub(super) fn no_column(table: &TableDescriptor, name: &str) -> SqlError {
    let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
}

/// Reports 0A000 for a system column that a statement wants to `verb`.
pub(super) fn reject_system(table: &TableDescriptor, name: &str, verb: &str) -> Result<()> {
    if table.column_named(name).is_some() || system_column_number(name).is_none() {
        return Ok(());
    }
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot {verb} system column \"{name}\"")))
}

/// Where a column is in a table's rows.
pub(super) fn position(table: &TableDescriptor, name: &str) -> Result<usize> {
    table.column_named(name).map(|column| column.number as usize - 1).ok_or_else(|| no_column(table, name))
}

/// A value as descriptors keep it, in the neutral format that reading it back uses; `None`: null.
pub(super) fn neutral_text(cx: &ExecContext<'_>, ty: TypeRef, value: &Datum) -> Result<Option<String>> {
    if value.is_null() {
        return Ok(None);
    }
    let (_memory, mut out) = (sql_types::memory::reserve_nested_output(value)?, vec![]);
    let io = types::Io { fmt: &Default::default(), lookup: cx.txn.catalog().snapshot(), now: None };
    io.output(io.base_of(ty.oid), value, &mut out);
    String::from_utf8(out).map(Some).map_err(|_| SqlError::internal("value with invalid text"))
}

/// DROP COLUMN, with the indexes and constraints over it.
pub(super) async fn drop(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    (if_exists, cascade): (bool, bool),
    only: bool,
) -> Result<()> {
    reject_system(table, name, "drop")?;
    if table.column_named(name).is_none() {
        return names::missing(no_column(table, name), if_exists, cx);
    }
    if !Inheritable::Column(name).providing_parents(cx, table).is_empty() {
        return Err(rejected(format!("cannot drop inherited column \"{name}\"")));
    }
    partition::reject_key_column(cx, table.oid, name, "drop")?;
    if only && table.partitioned.is_some() && partition_tree::has_children(cx, table.oid) {
        return Err(not_only("cannot drop column from only the partitioned table when partitions exist"));
    }
    let mut columns = vec![];
    for loser in Inheritable::Column(name).withdraw(cx, table.oid, only).await? {
        partition::reject_key_column(cx, loser, name, "drop")?;
        columns.push(Object::Column(loser, position(&index::current(cx, loser)?, name)? as i16 + 1));
    }
    dropping::with_dependents(&columns, cascade, cx).await
}

/// ALTER COLUMN.
pub(super) async fn alter(
    cx: &mut ExecContext<'_>,
    table: TableDescriptor,
    name: &str,
    action: &AlterAction,
    only: bool,
) -> Result<()> {
    reject_system(&table, name, "alter")?;
    let at = position(&table, name)?;
    match action {
        AlterAction::SetType { .. } => return retype::alter(cx, &table, &[action], only).await,
        AlterAction::SetExpression { value, .. } => {
            return Box::pin(expression::set(cx, &table, name, value, only)).await;
        }
        AlterAction::AddIdentity { .. }
        | AlterAction::SetIdentity { .. }
        | AlterAction::DropIdentity { .. } => {
            return Box::pin(identity::alter(cx, table, at, action, only)).await;
        }
        AlterAction::NotNull { on, .. } if cx.info.behavior().has_not_null_constraints => {
            return match on {
                true => Box::pin(not_null::set(cx, &table, name, only)).await,
                false => Box::pin(not_null::drop(cx, &table, name, only)).await,
            };
        }
        _ => reject_apart(cx, &table, name, action, only)?,
    }
    let only = only
        || matches!(
            action,
            AlterAction::Hint {
                hint: ColumnHint::Compression(_) | ColumnHint::Options(_) | ColumnHint::Reset(_),
                ..
            }
        );
    for relation in partition_tree::relations(cx, table.oid, only) {
        let mut relation = partition_tree::lock(cx, relation, lock_mode::of(action)).await?;
        change_one(cx, &mut relation, name, action).await?;
        match action {
            AlterAction::Hint { .. } => change::annotate(cx, Descriptor::Table(relation)).await?,
            _ => change::replace(cx, Descriptor::Table(relation)).await?,
        }
    }
    Ok(())
}

/// Rejects a change that a table cannot have without its parents, or under ONLY without its children.
fn reject_apart(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    action: &AlterAction,
    only: bool,
) -> Result<()> {
    let leaves_out = only && partition_tree::has_children(cx, table.oid);
    match action {
        AlterAction::DropExpression { .. } if leaves_out => {
            let message = "ALTER TABLE / DROP EXPRESSION must be applied to child tables too";
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        }
        AlterAction::DropExpression { .. }
            if !Inheritable::Column(name).providing_parents(cx, table).is_empty() =>
        {
            Err(rejected("cannot drop generation expression from inherited column"))
        }
        _ if !leaves_out || table.partitioned.is_none() => Ok(()),
        AlterAction::NotNull { on: false, .. } => {
            Err(not_only("cannot remove constraint from only the partitioned table when partitions exist"))
        }
        AlterAction::NotNull { on: true, .. } => {
            let mut below = cx.txn.catalog().snapshot().partition_tree(table.oid).into_iter().skip(1);
            let Some(relation) = below.find(|it| it.column_named(name).is_some_and(|own| !own.not_null))
            else {
                return Ok(());
            };
            let detail =
                format!("Column \"{name}\" of relation \"{}\" is not already NOT NULL.", relation.name);
            Err(not_only("constraint must be added to child tables too").with_detail(detail))
        }
        _ => Ok(()),
    }
}

async fn change_one(
    cx: &mut ExecContext<'_>,
    table: &mut TableDescriptor,
    name: &str,
    action: &AlterAction,
) -> Result<()> {
    let at = position(table, name)?;
    match action {
        AlterAction::NotNull { on, .. } => {
            match on {
                true if table.columns[at].not_null => {}
                true => rewrite::reject_nulls(cx, table, at).await?,
                false => allow_nulls(cx, table, at)?,
            }
            match on {
                true => table.columns[at].not_null = true,
                false => table.columns[at].drop_not_null(),
            }
        }
        AlterAction::Default { value, .. } => {
            reject_default(table, at, value.is_some())?;
            let ty = table.columns[at].ty;
            table.columns[at].default =
                value.as_ref().map(|value| stored::default_text(cx, value, ty)).transpose()?.flatten();
        }
        AlterAction::Hint { hint, .. } => hint::set(cx, table, name, hint)?,
        AlterAction::DropExpression { if_exists, .. } => {
            if table.columns[at].is_virtual {
                let message = "ALTER TABLE / DROP EXPRESSION is not supported for virtual generated columns";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            if table.columns[at].generated.take().is_none() {
                let message = format!(
                    "column \"{name}\" of relation \"{}\" is not a stored generated column",
                    table.name
                );
                return names::missing(unfit(message), *if_exists, cx);
            }
        }
        _ => return Err(SqlError::internal("not an action on a column")),
    }
    Ok(())
}

/// Reports 55000 for a column that is not of the kind that a statement means.
fn unfit(message: String) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

fn allow_nulls(cx: &ExecContext<'_>, table: &TableDescriptor, at: usize) -> Result<()> {
    let (catalog, column) = (cx.txn.catalog().snapshot(), &table.columns[at]);
    let name = &column.name;
    if column.identity.is_some() {
        let message = format!("column \"{name}\" of relation \"{}\" is an identity column", table.name);
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    let over = || {
        catalog.indexes_of(table.oid).filter(|index| index.columns.iter().any(|c| c.column == column.number))
    };
    let above = catalog.partitioned_above(table).next().and_then(|parent| parent.column_named(name));
    let fault = match () {
        () if over().any(|index| index.primary) => "is in a primary key",
        () if over().any(|index| index.replica_identity) => "is in index used as replica identity",
        () if above.is_some_and(|above| above.not_null) => "is marked NOT NULL in parent table",
        () => return Ok(()),
    };
    Err(rejected(format!("column \"{name}\" {fault}")))
}

fn reject_default(table: &TableDescriptor, at: usize, set: bool) -> Result<()> {
    let column = &table.columns[at];
    let (what, hint) = match (column.identity, &column.generated) {
        (Some(_), _) => ("an identity column", "Use ALTER TABLE ... ALTER COLUMN ... DROP IDENTITY instead."),
        (_, Some(_)) => {
            ("a generated column", "Use ALTER TABLE ... ALTER COLUMN ... DROP EXPRESSION instead.")
        }
        _ => return Ok(()),
    };
    let message = format!("column \"{}\" of relation \"{}\" is {what}", column.name, table.name);
    let error = SqlError::new(SqlState::SYNTAX_ERROR, message);
    Err(if set { error } else { error.with_hint(hint) })
}
