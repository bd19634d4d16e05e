//! Starts and stops the logging of a database's changes, without blocking its writers.
//!
//! A statement first locks its table and then looks at the newest catalog. A new slot first publishes the level and then waits
//! for the holders of those locks. So a transaction either ends before the slot's snapshot, or logs all its changes.

use crate::access::{ExecContext, TxnHandle};
use crate::node::SqlNode;
use sql_catalog::catalog::store::{descriptor_key, encode};
use sql_catalog::catalog::{Capture, CatalogSnapshot, Change, Descriptor, TableDescriptor};
use sql_catalog::txn_error;
use sql_plan::table::TableCodec;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;
use std::sync::Arc;
use txn::{Key, LockMode, LockObject, LockSession, LockedThing, TableMode, TxnOptions, WaitPolicy};

/// Sets the level in a transaction of its own. `wanted` is awaited under a lock that orders all callers.
pub async fn set_level(
    node: &SqlNode,
    database: Oid,
    wanted: impl Future<Output = Result<Capture>>,
) -> Result<()> {
    let (mut txn, key) =
        (node.db.begin(TxnOptions::default()), Key::from(descriptor_key(Oid::NONE, database)));
    txn.start_statement();
    let wait = WaitPolicy::Wait { timeout: None };
    txn.lock(std::slice::from_ref(&key), LockMode::NoKeyUpdate, wait).await.map_err(txn_error)?;
    let wanted = wanted.await?;
    // The previous holder of the lock has published its changes.
    let current = node.catalog.snapshot(database).and_then(|catalog| catalog.get(database).cloned());
    let Some(Descriptor::Database(mut descriptor)) = current.map(Arc::unwrap_or_clone) else { return Ok(()) };
    if std::mem::replace(&mut descriptor.capture, wanted) == wanted {
        return Ok(());
    }
    let descriptor = Arc::new(Descriptor::Database(descriptor));
    txn.put(key, encode(&descriptor)?.into());
    node.commit_catalog(txn, vec![Change::Put(descriptor)], None).await?.map(drop).map_err(txn_error)
}

/// Waits for the end of the transactions that have written to the database, prepared ones too.
pub async fn await_writers(node: &SqlNode, database: Oid, locks: &LockSession) -> Result<()> {
    let Some(catalog) = node.catalog.snapshot(database) else { return Ok(()) };
    let known = catalog.objects().filter_map(|object| catalog.table(object.oid()));
    let mut tables: BTreeSet<u32> = known.filter(|it| catalog.captures(it)).map(|it| it.oid.0).collect();
    // A running transaction may have created a table, or added it to a publication.
    tables.extend(locks.all_locks().into_iter().filter_map(|entry| match entry.what {
        LockedThing::Object(LockObject::Table { database: of, table }, _) if of == database.0 => Some(table),
        _ => None,
    }));
    for table in tables {
        let object = LockObject::Table { database: database.0, table };
        locks.await_holders(object, TableMode::Share, None, drop).await.map_err(txn_error)?;
    }
    Ok(())
}

/// A statement calls this once it has locked a table for writing. `planned` is the catalog of its plan.
#[inline]
pub fn follow_level(planned: &CatalogSnapshot, table: &TableDescriptor, cx: &mut ExecContext<'_>) {
    if cx.node.catalog.last_published() > planned.version.0 {
        cx.txn.captures_all |= is_newly_captured(cx.node, planned, table);
    }
}

#[cold]
fn is_newly_captured(node: &SqlNode, planned: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    let Some(newest) = node.catalog.snapshot(table.database) else { return false };
    !planned.captures(table)
        && (newest.capture() > planned.capture() || newest.captures(newest.table(table.oid).unwrap_or(table)))
}

/// Whether the transaction has to log its changes of a table.
#[inline]
pub fn is_captured(codec: &TableCodec, txn: &TxnHandle) -> bool {
    codec.capture.is_captured || txn.captures_all && codec.capture.is_publishable
}

/// Whether the session's database has a slot now.
pub(super) fn has_slot(cx: &ExecContext<'_>) -> bool {
    cx.node.catalog.snapshot(cx.info.database).is_some_and(|newest| !newest.capture().is_off())
}
