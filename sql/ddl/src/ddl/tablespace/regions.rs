//! Brings new storage to the regions of its tablespace before a row is written there.

use sql_catalog::catalog::keys::index_prefixes;
use sql_catalog::catalog::placement::PlacedStorage;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, IndexDescriptor, TableDescriptor};
use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::{BTreeMap, BTreeSet};
use storage::engine::Span;
use storage::key::prefix_span;
use txn::placement::Policy;
use txn::{LockObject, SpanSet};

/// Puts a descriptor into the transaction's catalog, and places the storage that is new or has another policy with it.
pub(in crate::ddl) async fn put(cx: &mut ExecContext<'_>, descriptor: Descriptor) -> Result<()> {
    let oid = descriptor.oid();
    let before = new_storage(cx, oid);
    cx.txn.catalog_mut().put(descriptor);
    let storage = new_storage(cx, oid);
    match &mut cx.unplaced {
        _ if storage == before => {}
        Some(unplaced) => unplaced.push(oid),
        None => place(cx, storage).await?,
    }
    Ok(())
}

/// Until `resume`, no rows are written to new storage. So all of it can share one range, and one wait.
pub(in crate::ddl) fn defer(cx: &mut ExecContext<'_>) {
    cx.unplaced = Some(vec![]);
}

/// Takes the outcome of the work since `defer`.
pub(in crate::ddl) async fn resume(cx: &mut ExecContext<'_>, outcome: Result<()>) -> Result<()> {
    let unplaced = BTreeSet::from_iter(cx.unplaced.take().unwrap_or_default());
    outcome?;
    let storage = Vec::from_iter(unplaced.into_iter().flat_map(|oid| new_storage(cx, oid)));
    place(cx, storage).await
}

/// For a database that this transaction has made.
pub(in crate::ddl) async fn place_database(
    cx: &mut ExecContext<'_>,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    place(cx, catalog.placed_storage()).await
}

/// The storage of an object that no committed descriptor names.
fn new_storage(cx: &ExecContext<'_>, oid: Oid) -> Vec<PlacedStorage> {
    let catalog = cx.txn.catalog().snapshot();
    let (table, index) = match catalog.get(oid).map(|object| &**object) {
        Some(Descriptor::Table(table)) => (Some(table), None),
        Some(Descriptor::ShadowTable(shadow_table)) => (Some(&shadow_table.table), None),
        Some(Descriptor::Index(index)) => (catalog.table(index.table), Some(index)),
        _ => return vec![],
    };
    let Some((table, committed)) = table.zip(cx.node.catalog.snapshot(catalog.database)) else {
        return vec![];
    };
    let is_committed = has_storage(&committed, table);
    let Some(index) = index else {
        return if is_committed { vec![] } else { catalog.placed_storage_of(table) };
    };
    // An index in its table's tablespace is in that table's range.
    let own = index.tablespace.filter(|own| *own != catalog.tablespace_of(table) && index.has_entries());
    let Some(tablespace) = own else { return vec![] };
    let prefixes = index_prefixes(table, index);
    let is_same = |old: &IndexDescriptor| index_prefixes(table, old) == prefixes;
    if is_committed && committed.indexes_of(table.oid).any(is_same) {
        return vec![];
    }
    let spans: SpanSet = prefixes.iter().map(|prefix| prefix_span(prefix)).collect();
    let mut storage = catalog.placed_storage_of(table);
    storage.retain(|placed| placed.tablespace == tablespace && placed.spans == spans);
    storage
}

fn has_storage(catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    let shadow = catalog.shadow_table_of(table.oid).map(|it| &it.table);
    catalog.table(table.oid).into_iter().chain(shadow).any(|it| it.storage_id == table.storage_id)
}

async fn place(cx: &mut ExecContext<'_>, storage: Vec<PlacedStorage>) -> Result<()> {
    let mut regional = BTreeMap::<(Oid, Policy), Vec<Span>>::new();
    for PlacedStorage { tablespace, policy, spans } in storage {
        if !policy.regions.is_empty() {
            regional.entry((tablespace, policy)).or_default().extend_from_slice(&spans);
        }
    }
    for ((tablespace, policy), spans) in regional {
        let lock = LockObject::Table { database: cx.info.database.0, table: cx.node.next_oid().await?.0 };
        let (txn, is_strict) = (cx.txn.write(cx.node, "DDL")?, policy.is_strict);
        let placed = txn.place_new_storage(lock, spans.into_iter().collect(), policy).await;
        let Some(why) = placed.map_err(txn_error)? else { continue };
        let name = cx.txn.catalog().snapshot().tablespace_name(tablespace).unwrap_or_default();
        let message = format!("new rows cannot be kept in the regions of tablespace \"{name}\": {why}");
        match is_strict {
            true => {
                let hint = "Start or add nodes there, ask for fewer replicas, or set strict = off to allow other regions.";
                return Err(
                    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(hint)
                );
            }
            false => cx.warning(SqlError::new(SqlState::WARNING, message)),
        }
    }
    Ok(())
}
