//! Identity columns. An identity and its sequence belong to one table. Under PostgreSQL 18, its partitions share them.

use sql_catalog::catalog::{Descriptor, Identity, SequenceDescriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, SequenceOption};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{Definition, unfit};
use crate::ddl::dependency::Object;
use crate::ddl::partition_tree::{self, not_only, rejected};
use crate::ddl::{change, drop as dropping, index, names, sequence};

/// Reports 22023 for a type that no sequence counts in.
pub(super) fn require_integer(ty: Oid) -> Result<Oid> {
    if !matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8) {
        let message = "identity column type must be smallint, integer, or bigint";
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    Ok(ty)
}

/// The sequence of a column, when the column owns one.
pub(in crate::ddl) fn sequence_of(
    cx: &ExecContext<'_>,
    table: Oid,
    column: i16,
) -> Option<SequenceDescriptor> {
    cx.txn.catalog().snapshot().sequence_of_column(table, column).cloned()
}

pub(super) fn reaches_partitions(cx: &ExecContext<'_>, table: &TableDescriptor) -> bool {
    table.partitioned.is_some() && cx.info.behavior().partitions_share_identity
}

/// ADD GENERATED, SET GENERATED or DROP IDENTITY.
pub(super) async fn alter(
    cx: &mut ExecContext<'_>,
    table: TableDescriptor,
    at: usize,
    action: &AlterAction,
    only: bool,
) -> Result<()> {
    let (oid, column) = (table.oid, &table.columns[at]);
    let what = match action {
        AlterAction::AddIdentity { .. } => "add identity to a",
        AlterAction::DropIdentity { .. } => "drop identity from a",
        _ => "change identity",
    };
    let is_plain_partition = table.partition.is_some() && column.identity.is_none();
    if (is_plain_partition && cx.info.behavior().partitions_share_identity)
        || cx.txn.catalog().snapshot().shares_identity(&table, column)
    {
        return Err(rejected(format!("cannot {what} column of a partition")));
    }
    if only && reaches_partitions(cx, &table) {
        return Err(not_only(&format!("cannot {what} column of only the partitioned table")));
    }
    match action {
        AlterAction::AddIdentity { always, options, .. } => add(cx, table, at, *always, options).await?,
        AlterAction::SetIdentity { always, options, .. } => set(cx, table, at, *always, options).await?,
        AlterAction::DropIdentity { if_exists, .. } => drop(cx, table, at, *if_exists).await?,
        _ => return Err(SqlError::internal("not an action on an identity")),
    }
    follow_parents(cx, oid).await
}

/// Reports 55000 for a table that cannot become a partition because of its own identity column.
pub(in crate::ddl) fn reject_attached(cx: &ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    match table
        .live_columns()
        .find(|it| it.identity.is_some() && cx.info.behavior().partitions_share_identity)
    {
        Some(column) => Err(unfit(format!(
            "table \"{}\" being attached contains an identity column \"{}\"",
            table.name, column.name
        ))),
        None => Ok(()),
    }
}

/// Updates the shared identities in and below a table, after its own have changed or it was attached or detached.
pub(in crate::ddl) async fn follow_parents(cx: &mut ExecContext<'_>, top: Oid) -> Result<()> {
    for oid in partition_tree::relations(cx, top, false) {
        let (mut table, mut is_changed) = (index::current(cx, oid)?, false);
        let parent = table.partition.as_ref().map(|it| index::current(cx, it.of)).transpose()?;
        for column in &mut table.columns {
            let above = parent.as_ref().and_then(|parent| parent.column_named(&column.name)?.identity);
            let follows = column.identity.is_some() || cx.info.behavior().partitions_share_identity;
            if follows && column.identity != above && sequence_of(cx, oid, column.number).is_none() {
                (column.identity, is_changed) = (above, true);
            }
        }
        if is_changed {
            change::replace(cx, Descriptor::Table(table)).await?;
        }
    }
    Ok(())
}

async fn add(
    cx: &mut ExecContext<'_>,
    table: TableDescriptor,
    at: usize,
    always: bool,
    options: &[SequenceOption],
) -> Result<()> {
    let column = &table.columns[at];
    let on = format!("column \"{}\" of relation \"{}\"", column.name, table.name);
    let rejected = |message| Err(unfit(message));
    let (number, ty) = (column.number, require_integer(column.ty.oid)?);
    if !column.not_null {
        return rejected(format!("{on} must be declared NOT NULL before identity can be added"));
    }
    if column.identity.is_some() {
        return rejected(format!("{on} is already an identity column"));
    }
    if column.default.is_some() || column.generated.is_some() {
        return rejected(format!("{on} already has a default value"));
    }
    let mut definition = Definition::of(table);
    definition.table.columns[at].identity = Some(identity(always));
    definition.add_sequence(number, ty, options, cx).await?;
    change::replace(cx, Descriptor::Table(definition.table)).await?;
    for sequence in definition.sequences {
        change::create(cx, Descriptor::Sequence(sequence)).await?;
    }
    Ok(())
}

fn identity(always: bool) -> Identity {
    if always { Identity::Always } else { Identity::ByDefault }
}

async fn set(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    at: usize,
    always: Option<bool>,
    options: &[SequenceOption],
) -> Result<()> {
    let column = &mut table.columns[at];
    if column.identity.is_none() {
        let message =
            format!("column \"{}\" of relation \"{}\" is not an identity column", column.name, table.name);
        return Err(unfit(message));
    }
    let (oid, number) = (table.oid, column.number);
    if let Some(always) = always {
        column.identity = Some(identity(always));
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    match sequence_of(cx, oid, number) {
        Some(found) if !options.is_empty() => sequence::alter(found, options, cx).await,
        _ => Ok(()),
    }
}

async fn drop(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    at: usize,
    if_exists: bool,
) -> Result<()> {
    let column = &mut table.columns[at];
    if column.identity.take().is_none() {
        let message =
            format!("column \"{}\" of relation \"{}\" is not an identity column", column.name, table.name);
        return names::missing(unfit(message), if_exists, cx);
    }
    let (oid, number) = (table.oid, column.number);
    change::replace(cx, Descriptor::Table(table)).await?;
    match sequence_of(cx, oid, number) {
        Some(sequence) => dropping::with_dependents(&[Object::Whole(sequence.oid)], true, cx).await,
        None => Ok(()),
    }
}
