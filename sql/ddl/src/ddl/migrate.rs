//! Moves the rows of a partitioned table of version 0.1 into its partitions (`catalog::unmigrated`). One table is one
//! transaction, which spills as any large one does: if that does not commit, the table is as it was.
//!
//! - `definitions`: what the partitions become. RESTORE does the same to the catalog of a backup.
//! - `rows`: rows and index entries go to their partitions byte for byte. No user-defined code runs.
//!
//! When it happens: `start::migration`.

mod definitions;
mod rows;

pub(super) use definitions::separate;
pub(super) use rows::partition_of;

use super::table::fresh_storage;
use super::truncate::drop_storage;
use super::{change, index};
use futures::future::BoxFuture;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, storage_of};
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result};

/// Migrates a table; the number of its rows.
pub fn migrate<'a>(table: Oid, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<u64>> {
    Box::pin(async move {
        let whole = index::current(cx, table)?;
        cx.node.refresh().await?;
        let view = cx.node.db.view(cx.node.db.snapshot_ts()).pinned();
        let mut catalog = CatalogSnapshot::clone(cx.txn.catalog().snapshot());
        for object in separate(&mut catalog, &whole, &view, cx).await? {
            match cx.txn.catalog().snapshot().get(object.oid()).is_some() {
                true => change::write(cx, object).await?,
                false => change::add(cx, object).await?,
            }
        }
        let rows = rows::spread(&view, &catalog, &whole, cx).await?;
        let emptied = TableDescriptor { storage_id: fresh_storage(cx, &whole).await?, ..whole.clone() };
        change::write(cx, Descriptor::Table(emptied)).await?;
        drop_storage(cx, storage_of(&whole)).await?;
        Ok(rows)
    })
}
