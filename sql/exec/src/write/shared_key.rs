//! Unique keys of deferrable constraints: a transaction may have one several times until it is checked.
//!
//! The first row has the key for its own. The entries of further rows are beside it (`table::index`), and `ConstraintState`
//! knows of them until the check. When the first row goes, the next one takes its place: that is how `UPDATE t SET id = id + 1`
//! gets through. So every key is there once when the transaction commits, and the commit validates it as any other unique key.

use bytes::Bytes;
use sql_catalog::txn_error;
use sql_plan::table::{Entry, IndexCodec, duplicate_key};
use sql_runtime::access::deferred::shared::Shared;
use sql_runtime::access::{ExecContext, Timing};
use sql_types::{Oid, Result, SqlError};
use txn::{Key, LockMode, WaitPolicy};

/// What is under a unique key.
enum KeyOccupant {
    Free,
    Taken,
    /// Somebody else is about to write it.
    Held,
}

/// Locks a key. The newest state counts at any isolation level.
async fn look(cx: &mut ExecContext<'_>, key: &Key, wait: WaitPolicy) -> Result<KeyOccupant> {
    let txn = cx.txn.open(cx.node);
    match txn.lock_row(key, LockMode::Update, wait).await {
        Ok(locked) if locked.skipped => return Ok(KeyOccupant::Held),
        Ok(_) | Err(txn::Error::WriteConflict { .. }) => {}
        Err(error) => return Err(txn_error(error)),
    }
    let newest = txn.get_latest(key).await.map_err(txn_error)?;
    Ok(if newest.is_some() { KeyOccupant::Taken } else { KeyOccupant::Free })
}

fn waiting(cx: &ExecContext<'_>) -> WaitPolicy {
    WaitPolicy::Wait { timeout: cx.info.lock_timeout() }
}

/// Writes the entry of a new row, or of a row with a new key.
pub(super) async fn write(
    cx: &mut ExecContext<'_>,
    table: Oid,
    index: &IndexCodec,
    entry: Entry,
) -> Result<()> {
    let (own, row) = (Key::from(entry.key), Bytes::from(entry.value));
    if let KeyOccupant::Free = look(cx, &own, WaitPolicy::Skip).await? {
        cx.txn.open(cx.node).insert(own, row, index.oid.0);
        return Ok(());
    }
    let beside = Key::from(IndexCodec::beside(&own, &row));
    cx.txn.open(cx.node).insert(beside.clone(), Bytes::new(), index.oid.0);
    let (constraint, deferral) = (index.constraint, index.deferral);
    let shared = Shared { table, index: index.oid, constraint, deferral, own, row, number: 0 };
    cx.txn.constraints.share(&cx.node.engine, beside, shared)
}

/// Removes the entry of a row that goes, or gets another key.
pub(super) async fn free(cx: &mut ExecContext<'_>, entry: Entry) -> Result<()> {
    let own = Key::from(entry.key);
    let beside = Key::from(IndexCodec::beside(&own, &entry.value));
    if cx.txn.constraints.forget(&beside) {
        cx.txn.open(cx.node).delete(beside);
        return Ok(());
    }
    let wait = waiting(cx);
    look(cx, &own, wait).await?;
    match cx.txn.constraints.next_beside(&own) {
        None => cx.txn.open(cx.node).delete(own),
        Some((beside, row)) => {
            cx.txn.constraints.forget(&beside);
            let txn = cx.txn.open(cx.node);
            txn.delete(beside);
            txn.put(own, row);
        }
    }
    Ok(())
}

/// Checks the keys that are shared since a number and no longer deferred; with `all`, also those that are. 23505
/// when the other row is still there.
pub(super) async fn settle(cx: &mut ExecContext<'_>, since: u64, all: bool) -> Result<()> {
    let state = &cx.txn.constraints;
    let due = |shared: &Shared| {
        shared.number >= since
            && (all || state.timing(shared.constraint, shared.deferral) == Timing::Immediate)
    };
    let shared = state.shared.iter().filter(|(_, shared)| due(shared));
    let mut shared: Vec<(Key, Shared)> = shared.map(|(beside, s)| (beside.clone(), s.clone())).collect();
    shared.sort_by_key(|(_, shared)| shared.number);
    for (beside, Shared { own, row, index, .. }) in shared {
        cx.cancel.check()?;
        let wait = waiting(cx);
        if !matches!(look(cx, &own, wait).await?, KeyOccupant::Free) {
            let error = duplicate_key(cx.txn.catalog().snapshot(), cx.info.role, index, &own);
            return Err(error.unwrap_or_else(|| SqlError::internal("duplicate key of an unknown index")));
        }
        // The row that owned the key has released it.
        cx.txn.constraints.forget(&beside);
        let txn = cx.txn.open(cx.node);
        txn.delete(beside);
        txn.insert(own, row, index.0);
    }
    Ok(())
}
