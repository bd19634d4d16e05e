//! Local marks, which add no range and no message to their commit.
//!
//! The transaction takes no lock. It requires that its key has no *fence*, a row in a global index that rarely changes, and that
//! gateways therefore read under a lease. A resolution commits the fence, and then searches all slots at a later snapshot:
//! - A commit whose timestamp is below the fence's has latched its mark by then, so the search waits for it and finds it.
//! - A commit whose timestamp is above fails its validation.
//!
//! The key asks for this form by its prefix. Where no slot is at hand the mark is a global
//! one, so a resolution settles that row first.

use super::{CommitMark, FENCES, MarkKey, SID, key_used, resolve_row, slots};
use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_types::Result;
use storage::key::{prefix_end, prefix_span, table_prefix};
use txn::{Direction, KvBlock, ReadView, Span, Transaction, TxnDb};

pub(super) const PREFIX: &[u8] = b"pg_local:";

/// `slot` is the result of `slots::choose`.
pub(super) async fn mark(db: &TxnDb, txn: &mut Transaction, slot: &[u8], mark: &MarkKey) -> Result<()> {
    let (fence, view) = (mark.in_index(FENCES), txn.view());
    if view.get(&fence).await.map_err(txn_error)?.is_some() {
        return Err(key_used());
    }
    txn.require(fence, view.ts());
    txn.put_own(mark.after(slot), CommitMark::new(true, db).encode().into());
    Ok(())
}

/// Makes resolutions wait for a transaction that is about to be prepared, because its commit must not fail.
pub(crate) async fn lock_fences(txn: &mut Transaction) -> Result<()> {
    for fence in txn.required_in(&prefix_span(&table_prefix(SID, FENCES))) {
        txn.lock_unique(&fence, None).await.map_err(txn_error)?;
    }
    Ok(())
}

/// Whether a slot has the mark. If none has, none ever will. An unavailable range is an error, unless another one has the mark.
pub(super) async fn resolve(mark: &MarkKey, cx: &mut ExecContext<'_>) -> Result<bool> {
    resolve_row(mark.in_index(FENCES), cx).await?;
    cx.node.refresh().await?;
    let (db, mut outcome) = (&cx.node.db, Ok(false));
    let view = db.view(db.snapshot_ts()).pinned();
    for part in slots::parts(db) {
        cx.cancel.check()?;
        match search(&view, part, mark).await {
            Ok(true) => return Ok(true),
            Ok(false) => {}
            Err(error) => outcome = Err(txn_error(error)),
        }
    }
    outcome
}

/// Skips from one generation of a slot to the next. Marks outlive the range that their slot is named after.
async fn search(view: &ReadView, mut rest: Span, mark: &MarkKey) -> txn::Result<bool> {
    while rest.lo < rest.hi {
        let mut first = KvBlock::default();
        if !view.scan(rest.clone(), Direction::Forward).next_block(1, 1, &mut first).await? {
            break;
        }
        let slot = slots::prefix_of(first.key(0)).ok_or(storage::Error::Malformed { what: "commit mark" })?;
        if view.get(&mark.after(slot)).await?.is_some() {
            return Ok(true);
        }
        rest.lo = prefix_end(slot);
    }
    Ok(false)
}
