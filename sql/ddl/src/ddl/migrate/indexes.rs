//! Rebuilds the indexes whose entries may be wrong, and those that would get more entries today. `catalog::migrate::index` has the
//! history of their formats.

use crate::ddl::change;
use crate::ddl::index::reindex;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, IndexColumn, IndexDescriptor, IndexKind, TableDescriptor,
};
use sql_plan::table::for_build;
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};

/// Returns the indexes of older releases that are intact, and those that need a rebuild.
pub(super) fn unmigrated(catalog: &CatalogSnapshot) -> (Vec<Oid>, Vec<Oid>) {
    let (mut intact, mut old) = (vec![], vec![]);
    for object in catalog.objects() {
        if let Descriptor::Index(index) = &**object
            && index.is_unmigrated()
            && !super::is_temporary(object, catalog)
            && let Some(table) = catalog.table(index.table)
            && catalog.reject_unmigrated(table).is_ok()
        {
            if needs_rebuild(index, table, catalog) { old.push(index.oid) } else { intact.push(index.oid) }
        }
    }
    (intact, old)
}

fn needs_rebuild(index: &IndexDescriptor, table: &TableDescriptor, catalog: &CatalogSnapshot) -> bool {
    // The rebuild reports the error.
    let Ok(new) = for_build(index.clone(), table, catalog) else { return true };
    let has_dimensions =
        |it: &IndexColumn| it.type_in(table).is_some_and(|ty| catalog.base_type(ty).typmod >= 0);
    let is_searchable = match new.kind() {
        IndexKind::Segments => new.columns.iter().all(has_dimensions),
        kind => kind != IndexKind::Unsearchable,
    };
    catalog.is_stale(index)
        || is_searchable && index.kind() == IndexKind::Unsearchable
        || new.format.is_collated() && !index.format.is_collated()
        || new.format.is_covering() && !index.format.is_covering()
}

/// This takes no lock on any table, because readers and writers do the same with either descriptor.
pub(super) async fn record_intact(indexes: Vec<Oid>, cx: &mut ExecContext<'_>) -> Result<()> {
    for oid in indexes {
        let Some(index) = cx.txn.catalog().snapshot().index(oid).cloned() else { continue };
        change::write(cx, Descriptor::Index(index.migrated())).await?;
    }
    Ok(())
}

pub(super) async fn rebuild(oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let Some(index) = catalog.index(oid).filter(|index| index.is_unmigrated()) else { return Ok(()) };
    let Some(table) = catalog.table(index.table) else { return Ok(()) };
    // It may have been listed only because its expression did not bind before an earlier step.
    if !needs_rebuild(index, table, &catalog) {
        return record_intact(vec![oid], cx).await;
    }
    if !index.is_valid() && table.partitioned.is_none() {
        return Err(SqlError::new(SqlState::OBJECT_IN_USE, "a job is still building the index"));
    }
    reindex::rebuild(oid, cx).await
}
