//! Claims: stored copies of the new rows of prepared transactions, which keep conflicting rows out until they end.
//!
//! | key | row |
//! |---|---|
//! | `table prefix (the table's sid, PREPARED_INDEX) · 0 u64 · the row's index entry` | for each column of the constraint: length u32 little-endian, `opaque` value |
//!
//! PREPARE commits the claims first, and then looks for conflicts a last time. Every other commit requires that its groups get no
//! new claim. So of two conflicting rows, one sees the other.
//!
//! A claim counts while its transaction holds the lock of the entry, which outlasts a restart. COMMIT PREPARED deletes it. After a
//! rollback, the next writer of the group does.

use super::{BLOCK_BYTES, Candidate, Groups, MORE_ENTRIES, grouped, lock_groups, view_without_claims};
use futures::future::BoxFuture;
use sql_catalog::catalog::keys::PREPARED_INDEX;
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_runtime::access::ExecContext;
use sql_state::shared::pending_rows::PendingRow;
use sql_types::types::{Datum, opaque};
use sql_types::{Result, SqlError, SqlState};
use storage::Ts;
use storage::engine::{Direction, Span};
use storage::key::{prefix_span, split_table_prefix, table_prefix};
use txn::{Key, KvBlock, LockMode, ReadView, TxnOptions, Uncancellable, WaitPolicy};

/// The claims of one group.
pub(super) struct Claims {
    span: Span,
    rows: Vec<PendingRow>,
}

impl Claims {
    pub(super) async fn read(view: &ReadView, group: &[u8]) -> Result<Claims> {
        let start = key(group)?;
        let (span, before_entry) = (prefix_span(&start), start.len() - group.len());
        let (mut scan, mut block) = (view.scan(span.clone(), Direction::Forward), KvBlock::default());
        let mut rows = vec![];
        while scan.next_block(MORE_ENTRIES, BLOCK_BYTES, &mut block).await.map_err(txn_error)? {
            for (key, row) in block.iter() {
                rows.push(PendingRow {
                    entry: Key::copy_from_slice(&key[before_entry..]),
                    values: decode(row)?,
                });
            }
        }
        Ok(Claims { span, rows })
    }

    /// The entry of a claim that conflicts with a row, and whose transaction has not been `awaited`.
    pub(super) fn conflict(
        &self,
        candidate: &Candidate<'_>,
        eval: &EvalContext<'_>,
        awaited: &[Key],
    ) -> Result<Option<Key>> {
        for row in &self.rows {
            if candidate.must_await(row, eval, awaited)? {
                return Ok(Some(row.entry.clone()));
            }
        }
        Ok(None)
    }

    /// The commit fails if the group gets a claim after `seen`. It deletes those whose transactions have ended.
    pub(super) async fn require(self, cx: &mut ExecContext<'_>, seen: Ts) -> Result<()> {
        let txn = cx.txn.open(cx.node);
        for row in self.rows {
            match txn.lock_row(&row.entry, LockMode::Share, WaitPolicy::Skip).await {
                Ok(locked) if locked.skipped => {}
                Ok(_) | Err(txn::Error::WriteConflict { .. }) => txn.delete_own(key(&row.entry)?),
                Err(error) => return Err(txn_error(error)),
            }
        }
        txn.require_no_new(self.span, seen);
        Ok(())
    }
}

/// The transaction is about to be prepared, and its deferred checks have run. This takes the place of `exclusion::require`.
pub(crate) fn claim_rows<'a>(cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let rows = std::mem::take(&mut cx.txn.constraints.excluded);
        let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
        let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
        let groups = grouped(cx, &rows, &eval).await?;
        if groups.is_empty() {
            return Ok(());
        }
        sql_runtime::node::require_format(&cx.node.db, "PREPARE TRANSACTION with an exclusion constraint")?;
        for candidate in groups.values().flatten() {
            candidate.wait_for(cx, &Key::copy_from_slice(&candidate.entry), LockMode::Update).await?;
            // This also hides the claim from the transaction's own search.
            cx.txn.open(cx.node).delete_own(key(&candidate.entry)?);
        }
        store(cx, &groups).await?;
        let (view, _) = view_without_claims(cx, &groups, &eval).await?;
        for candidate in groups.values().flatten() {
            if let (Some(conflict), _) = candidate.search(&view, &eval).await? {
                return Err(candidate.violation(cx, &conflict));
            }
        }
        Ok(())
    })
}

/// Commits the claims. The groups are locked meanwhile, so that the commit of a neighboring row does not fail.
async fn store(cx: &mut ExecContext<'_>, groups: &Groups<'_>) -> Result<()> {
    let unlocked = cx.txn.open(cx.node).savepoint();
    lock_groups(cx, groups).await?;
    let mut claims = cx.node.db.begin(TxnOptions::default());
    for candidate in groups.values().flatten() {
        claims.put(key(&candidate.entry)?, encode(&candidate.values).into());
        claims.spill_if_needed().await.map_err(txn_error)?;
    }
    Uncancellable::new(claims.commit()).await.map_err(txn_error)?;
    let txn = cx.txn.open(cx.node);
    txn.rollback_to(unlocked).and_then(|()| txn.release(unlocked)).map_err(txn_error)
}

/// The key of an entry's claim, or what the keys of a group's claims begin with.
fn key(entry: &[u8]) -> Result<Key> {
    let (table, _) = split_table_prefix(entry)?;
    Ok([&table_prefix(table.sid, PREPARED_INDEX)[..], &0_u64.to_be_bytes(), entry].concat().into())
}

fn encode(values: &[Datum]) -> Vec<u8> {
    let mut row = vec![];
    for value in values {
        let mut bytes = vec![];
        opaque::encode(value, &mut bytes);
        row.extend((bytes.len() as u32).to_le_bytes());
        row.extend(bytes);
    }
    row
}

fn decode(mut row: &[u8]) -> Result<Vec<Datum>> {
    let mut values = vec![];
    while !row.is_empty() {
        let (value, rest) = row
            .split_first_chunk()
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize))
            .ok_or_else(|| {
                SqlError::new(SqlState::DATA_CORRUPTED, "a claim of a prepared row is cut short")
            })?;
        values.push(opaque::decode(value)?);
        row = rest;
    }
    Ok(values)
}
