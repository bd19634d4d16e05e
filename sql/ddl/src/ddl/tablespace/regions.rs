//! Brings new storage to the regions of its tablespace before a row is written there.

use crate::access::ExecContext;
use crate::catalog::keys::index_prefixes;
use crate::catalog::placement::PlacedStorage;
use crate::catalog::{CatalogSnapshot, Descriptor, IndexDescriptor, TableDescriptor};
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use std::collections::BTreeMap;
use storage::engine::Span;
use txn::LockObject;
use txn::placement::Policy;

/// After an object's descriptor was written.
pub(in crate::ddl) async fn place_object(cx: &mut ExecContext<'_>, oid: Oid) -> Result<()> {
    match new_storage(cx, oid) {
        Some((lock, storage)) => place(cx, lock, storage).await,
        None => Ok(()),
    }
}

/// For a database that this transaction has made.
pub(in crate::ddl) async fn place_database(
    cx: &mut ExecContext<'_>,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    place(cx, catalog.database, catalog.placed_storage()).await
}

/// What no committed descriptor names, and an OID that only this transaction locks.
fn new_storage(cx: &ExecContext<'_>, oid: Oid) -> Option<(Oid, Vec<PlacedStorage>)> {
    let catalog = cx.txn.catalog().snapshot();
    let (table, index) = match &**catalog.get(oid)? {
        Descriptor::Table(table) => (table, None),
        Descriptor::ShadowTable(shadow_table) => (&shadow_table.table, None),
        Descriptor::Index(index) => (catalog.table(index.table)?, Some(index)),
        _ => return None,
    };
    let committed = cx.node.catalog.snapshot(catalog.database)?;
    if !has_storage(&committed, table) {
        return Some((table.storage_oid(), catalog.placed_storage_of(table)));
    }
    // An index in its table's tablespace is in that table's range.
    let is_apart =
        |index: &&IndexDescriptor| index.tablespace.is_some_and(|own| own != catalog.tablespace_of(table));
    let index = index.filter(is_apart).filter(|index| index.has_entries())?;
    let prefixes = index_prefixes(table, index);
    let is_same = |old: &IndexDescriptor| index_prefixes(table, old) == prefixes;
    if committed.indexes_of(table.oid).any(is_same) {
        return None;
    }
    let mut storage = catalog.placed_storage_of(table);
    storage.retain(|placed| prefixes.iter().any(|prefix| placed.spans.contains(prefix)));
    Some((oid, storage))
}

fn has_storage(catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    let shadow = || catalog.shadow_table_of(table.oid).map(|it| it.table.storage_id);
    catalog
        .table(table.oid)
        .is_some_and(|it| it.storage_id == table.storage_id || shadow() == Some(table.storage_id))
}

async fn place(cx: &mut ExecContext<'_>, lock: Oid, storage: Vec<PlacedStorage>) -> Result<()> {
    let mut regional = BTreeMap::<(Oid, Policy), Vec<Span>>::new();
    for PlacedStorage { tablespace, policy, spans } in storage {
        if !policy.regions.is_empty() {
            regional.entry((tablespace, policy)).or_default().extend_from_slice(&spans);
        }
    }
    let lock = LockObject::Table { database: cx.info.database.0, table: lock.0 };
    for ((tablespace, policy), spans) in regional {
        let (txn, is_strict) = (cx.txn.write(cx.node, "DDL")?, policy.is_strict);
        let placed = txn.place_new_storage(lock, spans.into_iter().collect(), policy).await;
        let Some(why) = placed.map_err(txn_error)? else { continue };
        let name = cx.txn.catalog().snapshot().tablespace_name(tablespace).unwrap_or_default();
        let message = format!("new rows cannot be kept in the regions of tablespace \"{name}\": {why}");
        match is_strict {
            true => return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)),
            false => cx.warning(SqlError::new(SqlState::WARNING, message)),
        }
    }
    Ok(())
}
