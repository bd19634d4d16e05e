//! Moves the rows of a partitioned table of release d27c04f into its partitions. One table is one transaction, which spills as any
//! large one does: if that does not commit, the table is as it was.
//!
//! - `definitions`: what the partitions become. RESTORE does the same to the catalog of a backup.
//! - `rows`: rows and index entries go to their partitions byte for byte. No user-defined code runs.

mod definitions;
mod rows;

pub(in crate::ddl) use definitions::separate;
pub(in crate::ddl) use rows::partition_of;

use crate::ddl::change;
use crate::ddl::table::fresh_storage;
use crate::ddl::truncate::drop_storage;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, storage_of};
use sql_catalog::privilege::disclosure::is_subject;
use sql_runtime::access::ExecContext;
use sql_runtime::analyze::{Extent, analyze};
use sql_runtime::node::SqlNode;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use txn::{LockObject, TableMode, TxnOptions};

/// Returns the tables that hold the rows of their partitions, oldest first.
pub(in crate::ddl) fn unmigrated(catalog: &CatalogSnapshot) -> impl Iterator<Item = &TableDescriptor> {
    catalog.objects().filter_map(|object| match &**object {
        Descriptor::Table(table) if catalog.is_unmigrated(table) => Some(table),
        _ => None,
    })
}

pub(super) async fn migrate(table: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut catalog = CatalogSnapshot::clone(cx.txn.catalog().snapshot());
    let Some(whole) = catalog.table(table).filter(|it| catalog.is_unmigrated(it)).cloned() else {
        return Ok(());
    };
    if may_have_prepared_rows(cx.node, &catalog, &whole) {
        let message = "a prepared transaction may have used the table: end those in pg_prepared_xacts";
        return Err(SqlError::new(SqlState::OBJECT_IN_USE, message));
    }
    cx.node.refresh().await?;
    let view = cx.node.db.view(cx.node.db.snapshot_ts()).pinned();
    for object in separate(&mut catalog, &whole, &view, cx).await? {
        match cx.txn.catalog().snapshot().get(object.oid()).is_some() {
            true => change::write(cx, object).await?,
            false => change::add(cx, object).await?,
        }
    }
    rows::spread(&view, &catalog, &whole, cx).await?;
    let emptied = TableDescriptor { storage_id: fresh_storage(cx, &whole).await?, ..whole.clone() };
    change::write(cx, Descriptor::Table(emptied)).await?;
    report_changes(&catalog, &whole);
    drop_storage(cx, storage_of(&whole)).await
}

/// A prepared transaction names rows by their old keys. Through a foreign key it does so without a lock on their table.
fn may_have_prepared_rows(node: &SqlNode, catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    if !node.prepared.list().unwrap_or_default().iter().any(|prepared| prepared.database == table.database) {
        return false;
    }
    let near =
        catalog.partition_tree(table.oid).into_iter().chain(catalog.referencing(table.oid)).map(|it| it.oid);
    let mut near = near.chain(table.foreign_keys.iter().map(|key| key.referenced_table));
    let mut probe = node.db.begin(TxnOptions::default());
    near.any(|oid| {
        let object = LockObject::Table { database: table.database.0, table: oid.0 };
        !probe.try_lock_table(object, TableMode::AccessExclusive)
    })
}

/// Logs what has acted on statements that name a partition, and does so no longer.
fn report_changes(catalog: &CatalogSnapshot, whole: &TableDescriptor) {
    let table = &*whole.name;
    if whole.triggers.iter().any(|trigger| !trigger.each_row) {
        tracing::warn!(table, "its statement triggers no longer run for statements that name a partition");
    }
    // A partition was changed as a view is: under the policies that hold for its owner.
    for partition in catalog.children(whole.oid).filter(|it| is_subject(catalog, it.owner, whole)) {
        let partition = &*partition.name;
        tracing::warn!(table, partition, "its policies no longer limit changes that name the partition");
    }
}

/// Analyzes the partitions of a table that had statistics.
pub(super) async fn gather_statistics(node: &Arc<SqlNode>, database: Oid, table: Oid) {
    let Some(catalog) = node.catalog.snapshot(database) else { return };
    let Some(whole) = catalog.table(table).filter(|whole| node.statistics.of(whole).is_some()) else {
        return;
    };
    let view = node.db.view(node.db.snapshot_ts());
    if let Err(error) =
        analyze(node, &catalog, table, &|_| true, Extent::Requested, view, CancelToken::default()).await
    {
        tracing::warn!(table = &*whole.name, %error, "its partitions have no statistics: run ANALYZE");
    }
}
