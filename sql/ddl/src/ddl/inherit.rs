//! Table inheritance: the checks on parents, and ALTER TABLE … INHERIT and NO INHERIT.
//!
//! `inherited`: what a new table gets from its parents. `fit`: whether an existing table has all that a parent gives. Both
//! serve partitions too.

mod fit;
mod inherited;

pub(super) use fit::{require_all_of, require_same_type};
pub(super) use inherited::InheritedColumns;

use super::change;
use super::names::{find, no_relation};
use super::partition_tree::{self, unfit};
use sql_catalog::catalog::{Descriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

/// A table that the role owns and that a new one names as its parent.
pub(super) fn parent_named(name: &ObjectName, cx: &ExecContext<'_>) -> Result<TableDescriptor> {
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    match &*found {
        Descriptor::Table(table) if table.materialized.is_none() => {
            change::require_owner(cx, "table", &table.name, table.owner)?;
            Ok(table.clone())
        }
        other => {
            Err(unfit(format!("inherited relation \"{}\" is not a table or foreign table", other.name())))
        }
    }
}

/// The parents of CREATE TABLE … INHERITS; none of them changes from now on.
pub(super) async fn parents(
    names: &[ObjectName],
    child: &TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<TableDescriptor>> {
    let mut parents: Vec<TableDescriptor> = vec![];
    for name in names {
        let parent = parent_named(name, cx)?;
        if parents.iter().any(|known| known.oid == parent.oid) {
            return Err(twice(&parent));
        }
        if parent.partition.is_some() && parent.partitioned.is_none() {
            return Err(unfit(format!("cannot inherit from partition \"{}\"", parent.name)));
        }
        reject_parent(cx, &parent, child)?;
        change::note_children(cx, &parent).await?;
        parents.push(parent);
    }
    Ok(parents)
}

fn twice(parent: &TableDescriptor) -> SqlError {
    let message = format!("relation \"{}\" would be inherited from more than once", parent.name);
    SqlError::new(SqlState::DUPLICATE_TABLE, message)
}

fn reject_parent(cx: &ExecContext<'_>, parent: &TableDescriptor, child: &TableDescriptor) -> Result<()> {
    Err(unfit(match () {
        () if parent.partitioned.is_some() => {
            format!("cannot inherit from partitioned table \"{}\"", parent.name)
        }
        () if parent.partition.is_some() => "cannot inherit from a partition".to_owned(),
        () if partition_tree::is_temporary(parent) && !partition_tree::is_temporary(child) => {
            format!("cannot inherit from temporary relation \"{}\"", parent.name)
        }
        () if partition_tree::is_of_other_session(cx, parent) => {
            "cannot inherit from temporary relation of another session".to_owned()
        }
        () if partition_tree::is_of_other_session(cx, child) => {
            "cannot inherit to temporary relation of another session".to_owned()
        }
        () => return change::reject_if_shadowed(cx, parent),
    }))
}

/// ALTER TABLE … INHERIT.
pub(super) async fn add(
    cx: &mut ExecContext<'_>,
    mut child: TableDescriptor,
    name: &ObjectName,
) -> Result<()> {
    let kinds = [
        (child.of_type != Oid::NONE, "typed table"),
        (child.partition.is_some(), "a partition"),
        (child.partitioned.is_some(), "partitioned table"),
    ];
    if let Some((_, kind)) = kinds.iter().find(|(is, _)| *is) {
        return Err(unfit(format!("cannot change inheritance of {kind}")));
    }
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    let parent = partition_tree::plain_table(&found, "INHERIT")?;
    change::require_owner(cx, "table", &parent.name, parent.owner)?;
    reject_parent(cx, &parent, &child)?;
    change::note_children(cx, &parent).await?;
    // A cycle may also be closed by two transactions, each at another place.
    for relation in partition_tree::relations(cx, child.oid, false) {
        let relation = super::index::current(cx, relation)?;
        change::pin_table_schema(cx, &relation).await?;
    }
    partition_tree::reject_circle(cx, &parent, &child)?;
    partition_tree::reject_transitions(&child, "an inheritance child", "in inheritance hierarchies")?;
    if child.inherits.contains(&parent.oid) {
        return Err(twice(&parent));
    }
    require_all_of(cx, &parent, &child)?;
    super::column::not_null::mark_local(cx, &mut child);
    child.inherits.push(parent.oid);
    change::replace(cx, Descriptor::Table(child)).await
}

/// ALTER TABLE … NO INHERIT.
pub(super) async fn remove(
    cx: &mut ExecContext<'_>,
    mut child: TableDescriptor,
    name: &ObjectName,
) -> Result<()> {
    if child.partition.is_some() {
        return Err(unfit("cannot change inheritance of a partition"));
    }
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    let parent = match &*found {
        Descriptor::Table(parent) if child.inherits.contains(&parent.oid) => parent,
        other => {
            let message =
                format!("relation \"{}\" is not a parent of relation \"{}\"", other.name(), child.name);
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
        }
    };
    change::note_children(cx, parent).await?;
    child.inherits.retain(|known| *known != parent.oid);
    partition_tree::keep_orphans(cx, &mut child);
    let oid = child.oid;
    change::replace(cx, Descriptor::Table(child)).await?;
    change::renew_partition_tree(cx, oid).await
}
