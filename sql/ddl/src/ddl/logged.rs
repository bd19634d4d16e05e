//! SET LOGGED and SET UNLOGGED. Both kinds are stored alike: only the catalog distinguishes them.

use sql_catalog::catalog::{Descriptor, Persistence, SequenceDescriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::{Result, SqlError, SqlState};

use super::{change, partition_tree};

/// A table takes its sequences along.
pub(super) async fn table(cx: &mut ExecContext<'_>, mut table: TableDescriptor, logged: bool) -> Result<()> {
    let wanted = persistence(cx, &table, logged)?;
    if std::mem::replace(&mut table.persistence, wanted) == wanted {
        return Ok(());
    }
    let owned: Vec<SequenceDescriptor> =
        cx.txn.catalog().snapshot().owned_sequences(table.oid).cloned().collect();
    for found in owned {
        sequence(cx, found, logged).await?;
    }
    change::replace(cx, Descriptor::Table(table)).await
}

pub(super) async fn sequence(
    cx: &mut ExecContext<'_>,
    found: SequenceDescriptor,
    logged: bool,
) -> Result<()> {
    if found.temporary {
        let message =
            format!("cannot change logged status of table \"{}\" because it is temporary", found.name);
        return Err(partition_tree::rejected(message));
    }
    change::replace(cx, Descriptor::Sequence(SequenceDescriptor { unlogged: !logged, ..found })).await
}

/// What a table becomes. No logged table may refer to an unlogged one.
fn persistence(cx: &ExecContext<'_>, table: &TableDescriptor, logged: bool) -> Result<Persistence> {
    let (catalog, name) = (cx.txn.catalog().snapshot(), &table.name);
    if partition_tree::is_temporary(table) {
        return Err(partition_tree::rejected(format!(
            "cannot change logged status of table \"{name}\" because it is temporary"
        )));
    }
    if !logged && !table.publications.is_empty() {
        let message =
            format!("cannot change table \"{name}\" to unlogged because it is part of a publication");
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_detail("Unlogged relations cannot be replicated."));
    }
    let (wanted, to, from) = match logged {
        true => (Persistence::Permanent, "logged", "unlogged"),
        false => (Persistence::Unlogged, "unlogged", "logged"),
    };
    let related: Vec<&TableDescriptor> = match logged {
        true => table.foreign_keys.iter().filter_map(|key| catalog.table(key.referenced_table)).collect(),
        false => catalog.referencing(table.oid).collect(),
    };
    match related.iter().find(|other| other.oid != table.oid && other.persistence != wanted) {
        Some(other) if table.persistence != wanted => Err(partition_tree::rejected(format!(
            "could not change table \"{name}\" to {to} because it references {from} table \"{}\"",
            other.name
        ))),
        _ if table.partitioned.is_some() => Ok(table.persistence),
        _ => Ok(wanted),
    }
}
