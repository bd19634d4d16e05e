//! CREATE DATABASE … TEMPLATE: what is in one database, recreated in another. The objects keep their OIDs, as in PostgreSQL:
//! texts and descriptors name each other by them.

use sql_catalog::catalog::{CatalogSnapshot, DatabaseDescriptor, Descriptor};
use sql_catalog::privilege::member::has_privileges_of;
use sql_runtime::access::ExecContext;
use sql_runtime::access::large_object::store::spans as large_objects;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::duplicate::{add_elsewhere, copy_rows, copy_span, count_from, empty_catalog, lasting};
use super::table::fresh_storage;
use super::tablespace::regions;

/// Resolves a template database; copying it requires ownership.
pub(super) fn named(name: &str, cx: &ExecContext<'_>) -> Result<DatabaseDescriptor> {
    let catalog = cx.txn.catalog().snapshot();
    let found = catalog.database(name).cloned().ok_or_else(|| {
        let message = format!("template database \"{name}\" does not exist");
        SqlError::new(SqlState::INVALID_CATALOG_NAME, message)
    })?;
    if found.is_template() || has_privileges_of(catalog, cx.info.role, found.owner) {
        return Ok(found);
    }
    let message = format!("permission denied to copy database \"{name}\"");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// Copies everything as of one timestamp.
pub(super) async fn copy(template: Oid, to: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    cx.node.refresh().await?;
    // Without this transaction's own writes: they are no part of the template.
    let view = cx.node.db.view(cx.node.db.snapshot_ts()).pinned();
    let inside = cx.node.catalog.as_of(template, view.ts());
    let inside = inside.ok_or_else(|| SqlError::internal("a template without its catalog"))?;
    let (mut here, mut tables) = (empty_catalog(to, cx), vec![]);
    for object in lasting(&inside) {
        let mut copied = object.clone().in_database(to);
        match (object, &mut copied) {
            (Descriptor::Table(old), Descriptor::Table(new)) => {
                inside.reject_unmigrated(old)?;
                new.storage_id = fresh_storage(cx, new).await?;
                tables.push((old, new.clone()));
            }
            (Descriptor::Sequence(old), Descriptor::Sequence(new)) => {
                let count = cx.node.sequences.state(&view, old).await?;
                count_from(new, count, cx).await?;
            }
            (Descriptor::ShadowTable(_), _) => return Err(is_being_changed(&inside, template)),
            _ => {}
        }
        if let Some(tablespace) = copied.tablespace() {
            super::change::pin_tablespace(cx, tablespace).await?;
        }
        here.put(copied.clone());
        add_elsewhere(copied, cx)?;
    }
    regions::place_database(cx, &here).await?;
    for (old, new) in tables {
        copy_rows(&view, (&inside, old), &new, cx).await?;
    }
    for (from, to) in large_objects(template).iter().zip(large_objects(to)) {
        copy_span(&view, from, std::slice::from_ref(&from.lo), &to, cx).await?;
    }
    Ok(())
}

/// A job is at work in the template.
fn is_being_changed(inside: &CatalogSnapshot, template: Oid) -> SqlError {
    let name = inside.get(template).map_or("", |database| database.name()).to_owned();
    let message = format!("source database \"{name}\" is being accessed by other users");
    SqlError::new(SqlState::OBJECT_IN_USE, message)
}
