//! Prefetches the locks that checks of foreign keys are about to take, when other nodes lead the referenced rows.

use super::foreign_key::lookup_key;
use super::key_side::Side;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_runtime::access::deferred::keys::Missing;
use sql_types::Result;
use sql_types::types::Datum;
use txn::{Key, LockMode};

/// As `Transaction::prefetch_window`, in checks.
pub(super) fn window(cx: &mut ExecContext<'_>, check: &Missing) -> Result<Option<usize>> {
    if !cx.node.db.needs_refresh() {
        return Ok(None);
    }
    Ok(found_by(check, cx.txn.catalog().snapshot())?
        .and_then(|key| cx.txn.open(cx.node).prefetch_window(&key)))
}

/// An entry of a unique index is locked too, only to learn its version. The caller ends the prefetch.
pub(super) async fn prefetch(cx: &mut ExecContext<'_>, checks: &[&Missing]) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let (txn, mut keys) = (cx.txn.open(cx.node), vec![]);
    for check in checks {
        let Some(key) = found_by(check, &catalog)? else { continue };
        let parent = &check.reference.parent;
        let suffix = match check.reference.key.referenced_index == parent.table.primary_key {
            true => None,
            false => txn.guess_committed(&key).await.map_err(txn_error)?,
        };
        keys.push(key);
        keys.extend(suffix.map(|suffix| Key::from(parent.key_from_suffix(&suffix))));
    }
    txn.prefetch_locks(keys, &[LockMode::KeyShare]).await.map_err(txn_error)
}

/// `None` also for a key whose partition has to be found first.
fn found_by(Missing { reference, key, .. }: &Missing, catalog: &CatalogSnapshot) -> Result<Option<Key>> {
    if reference.needs_search() {
        return Ok(None);
    }
    let values: Vec<&Datum> = key.iter().collect();
    Ok(lookup_key(Side::referenced(reference), reference.key.referenced_index, &values, catalog)?
        .map(Key::from))
}
