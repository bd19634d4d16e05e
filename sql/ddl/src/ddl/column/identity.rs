//! Identity columns. An identity belongs to one table: those below it have a plain column.

use super::{Definition, unfit};
use crate::access::ExecContext;
use crate::catalog::{Descriptor, Identity, SequenceDescriptor, TableDescriptor};
use crate::ddl::dependency::Object;
use crate::ddl::{change, drop as dropping, names, sequence};
use crate::syntax::ddl::SequenceOption;
use crate::{Oid, Result, SqlError, SqlState};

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

pub(super) async fn add(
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

pub(super) async fn set(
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

pub(super) async fn drop(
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
