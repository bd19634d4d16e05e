//! CLUSTER and ALTER TABLE … CLUSTER ON. Rows are in the order of their primary key, whatever they are clustered on: what is
//! stored is the index that was named, for catalogs and dumps.

use super::names::{find, fold, no_relation};
use super::{change, dependency};
use sql_catalog::catalog::{AccessMethod, Descriptor, IndexDescriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};

pub(super) async fn table(
    name: Option<&ObjectName>,
    index: Option<&Ident>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(name) = name else { return Ok(()) };
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    let catalog = cx.txn.catalog().snapshot();
    let Descriptor::Table(table) = &*found else {
        let message = format!("\"{}\" is not a table or materialized view", found.name());
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    };
    change::require_maintainer(cx, dependency::kind_word(&found), &table.name, table)?;
    match index {
        Some(index) if table.partitioned.is_some() => choose_parts(table, index, cx).await,
        Some(_) => choose(table, index, cx).await,
        None if catalog.indexes_of(table.oid).any(|index| index.clustered) => Ok(()),
        None => {
            let message = format!("there is no previously clustered index for table \"{}\"", table.name);
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        }
    }
}

/// Each partition that stores rows is clustered on its part of an index.
async fn choose_parts(table: &TableDescriptor, index: &Ident, cx: &mut ExecContext<'_>) -> Result<()> {
    let (catalog, name) = (cx.txn.catalog().shared().clone(), fold(index));
    let index = catalog.indexes_of(table.oid).find(|index| index.name == name);
    let index = index.ok_or_else(|| no_index(&name, table))?;
    for leaf in
        catalog.partition_tree(table.oid).into_iter().filter(|relation| relation.partitioned.is_none())
    {
        if let Some(part) = catalog.index_within(index.oid, leaf.oid) {
            choose(leaf, Some(&Ident::with_quote('"', part.name.clone())), cx).await?;
        }
    }
    Ok(())
}

fn no_index(name: &str, table: &TableDescriptor) -> SqlError {
    let message = format!("index \"{name}\" for table \"{}\" does not exist", table.name);
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

/// The index that a table is clustered on from now on; `None`: no index.
pub(super) async fn choose(
    table: &TableDescriptor,
    index: Option<&Ident>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    if table.partitioned.is_some() {
        let message = "cannot mark index clustered in partitioned table";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let mut indexes: Vec<IndexDescriptor> =
        cx.txn.catalog().snapshot().indexes_of(table.oid).cloned().collect();
    let name = index.map(fold);
    if let Some(name) = &name {
        let found = indexes.iter().find(|index| index.name == *name).ok_or_else(|| no_index(name, table))?;
        let rejected = |message| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        if !matches!(found.method, AccessMethod::Btree | AccessMethod::Gist) {
            return rejected(format!(
                "cannot cluster on index \"{name}\" because access method does not support clustering"
            ));
        }
        if found.predicate.is_some() {
            return rejected(format!("cannot cluster on partial index \"{name}\""));
        }
    }
    for index in &mut indexes {
        let clustered = name.as_ref() == Some(&index.name);
        if std::mem::replace(&mut index.clustered, clustered) != clustered {
            change::replace(cx, Descriptor::Index(index.clone())).await?;
        }
    }
    Ok(())
}
