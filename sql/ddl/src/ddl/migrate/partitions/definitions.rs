//! The catalog entries that the partitions of an unmigrated table get.
//!
//! A partition stores rows as its table did: the same column numbers, row layouts, key and index numbers.

use sql_catalog::catalog::{
    CatalogSnapshot, Column, Descriptor, ForeignKey, IndexDescriptor, Partition, PartitionBound,
    TableDescriptor, Trigger, stored_functions,
};
use sql_runtime::access::ExecContext;
use sql_runtime::node::SqlNode;
use sql_state::shared::backups::DataSnapshot;
use sql_types::quote::quote_identifier;
use sql_types::{Oid, Result};

use super::rows::has_strays;
use crate::ddl::names::made_up;
use crate::ddl::table::fresh_storage;

/// Makes the partitions of `whole` tables of their own in `catalog`, and returns what is new or changed there, each table
/// before its indexes. The rows are still where `data_snapshot` has them, in the storage of `whole`.
pub(in crate::ddl) async fn separate(
    catalog: &mut CatalogSnapshot,
    whole: &TableDescriptor,
    data_snapshot: &dyn DataSnapshot,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Descriptor>> {
    let mut changed = vec![];
    for partition in catalog.children(whole.oid).cloned().collect::<Vec<_>>() {
        changed.extend(equip(catalog, whole, partition, cx.node).await?);
    }
    if has_strays(data_snapshot, catalog, whole, cx).await? {
        let rest = default_partition(catalog, whole, cx).await?;
        tracing::warn!(
            table = &*whole.name,
            partition = &*rest.name,
            "rows that no partition takes go to a new default partition"
        );
        changed.extend(equip(catalog, whole, rest, cx.node).await?);
    }
    Ok(changed)
}

/// For the rows that have outlived their partition: it was temporary, or a trigger preserved them when it was dropped.
async fn default_partition(
    catalog: &CatalogSnapshot,
    whole: &TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<TableDescriptor> {
    let is_type = |name: &str| catalog.user_type(whole.schema, name).is_some();
    let name = made_up(catalog, whole.schema, &whole.name, &[], "default", is_type);
    let mut checks = whole.checks.clone();
    for check in &mut checks {
        (check.oid, check.comment) = (cx.node.next_oid().await?, None);
    }
    Ok(TableDescriptor {
        oid: cx.node.next_oid().await?,
        database: whole.database,
        name,
        schema: whole.schema,
        owner: whole.owner,
        storage_id: fresh_storage(cx, whole).await?,
        persistence: whole.persistence,
        checks,
        partition: Some(Partition { of: whole.oid, bound: PartitionBound::Default, has_rows: true }),
        ..TableDescriptor::default()
    })
}

/// One partition and its indexes; `catalog` gets them too.
async fn equip(
    catalog: &mut CatalogSnapshot,
    whole: &TableDescriptor,
    mut table: TableDescriptor,
    node: &SqlNode,
) -> Result<Vec<Descriptor>> {
    table.columns = whole.columns.iter().map(|column| inherited(column, &table)).collect();
    table.checks.iter_mut().for_each(|check| check.inherited = true);
    table.partition.iter_mut().for_each(|partition| partition.has_rows = true);
    table.key_columns.clone_from(&whole.key_columns);
    table.layouts.clone_from(&whole.layouts);
    table.next_index_number = whole.next_index_number;
    for key in &whole.foreign_keys {
        let oid = node.next_oid().await?;
        table.foreign_keys.push(ForeignKey { oid, parent: key.oid, comment: None, ..key.clone() });
    }
    for trigger in whole.triggers.iter().filter(|trigger| trigger.each_row) {
        let oid = node.next_oid().await?;
        let mut copy = Trigger { oid, parent: trigger.oid, comment: None, ..trigger.clone() };
        if let Some(constraint) = &mut copy.constraint {
            constraint.oid = node.next_oid().await?;
        }
        table.triggers.push(copy);
    }
    let mut objects = vec![];
    for index in catalog.indexes_of(whole.oid).cloned().collect::<Vec<_>>() {
        let copy = copy_of(catalog, &index, &table, node).await?;
        if index.oid == whole.primary_key {
            table.primary_key = copy.oid;
        }
        catalog.put(Descriptor::Index(copy.clone()));
        objects.push(Descriptor::Index(copy));
    }
    catalog.put(Descriptor::Table(table.clone()));
    objects.insert(0, Descriptor::Table(table));
    Ok(objects)
}

/// A column of the partitioned table in a partition, which has comments and privileges of its own.
fn inherited(column: &Column, partition: &TableDescriptor) -> Column {
    let own = partition.column(column.number);
    let (comment, acl) = own.map_or((None, None), |own| (own.comment.clone(), own.acl.clone()));
    Column { identity: None, inherited: !column.dropped, comment, acl, ..column.clone() }
}

async fn copy_of(
    catalog: &CatalogSnapshot,
    index: &IndexDescriptor,
    table: &TableDescriptor,
    node: &SqlNode,
) -> Result<IndexDescriptor> {
    let name = name_of(catalog, index, table);
    Ok(IndexDescriptor {
        oid: node.next_oid().await?,
        name,
        schema: table.schema,
        table: table.oid,
        constraint: if index.constraint == Oid::NONE { Oid::NONE } else { node.next_oid().await? },
        parent: index.oid,
        comment: None,
        constraint_comment: None,
        clustered: false,
        replica_identity: false,
        ..index.clone()
    })
}

/// The name that PostgreSQL would give a partition's part of an index.
fn name_of(catalog: &CatalogSnapshot, index: &IndexDescriptor, table: &TableDescriptor) -> String {
    // An expression has user-defined functions by OID.
    let shown = |name: String| {
        let called = stored_functions(&quote_identifier(&name)).next().and_then(|oid| catalog.function(oid));
        called.map_or(name, |function| function.name.clone())
    };
    let columns: Vec<String> = index.column_names(table).into_iter().map(shown).collect();
    let (columns, suffix) = match (index.primary, index.constraint) {
        (true, _) => (vec![], "pkey"),
        (false, Oid::NONE) => (columns, "idx"),
        (false, _) => (columns, "key"),
    };
    let columns: Vec<&str> = columns.iter().map(String::as_str).collect();
    let is_constraint = |name: &str| {
        table.checks.iter().any(|check| check.name == name)
            || table.foreign_keys.iter().any(|key| key.name == name)
    };
    made_up(catalog, table.schema, &table.name, &columns, suffix, is_constraint)
}
