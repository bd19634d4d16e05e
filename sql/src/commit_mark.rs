//! Commit marks, by which a client learns the outcome of a COMMIT whose response it has lost.
//!
//! `pg_commit_mark` inserts a row with its transaction's other writes. `pg_commit_resolve` waits for that row's lock and reads
//! it. If there is none, it inserts one that says "aborted", so that the transaction can never commit later. `expiry` removes
//! old rows.
//!
//! That row lies in a global range. A `local` mark lies in a range that its transaction writes anyway, in that range's mark slot
//! (`slots`). `shared::commit_mark` has the format of the rows.
//!
//! The role is the authenticated one, because the connection that resolves need not have repeated a `SET ROLE` or a
//! `SET SESSION AUTHORIZATION`. After the latter, a mark has a second row for the session role, so a login of that role finds it too.

mod expiry;
mod local;
mod slots;

pub use expiry::remove_older;
pub(crate) use expiry::start;
pub(crate) use local::lock_fences;
pub use slots::{assign_slots, samples_without_marks};

use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_state::shared::commit_mark::{CommitMark, FENCES, GLOBAL_MARKS, SID};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::key::{ColumnOrder, KeyWriter, table_prefix};
use txn::{Access, Key, TxnOptions, Uncancellable};

pub(crate) const RESOLVE: Oid = Oid(15_027);

/// Room for a UUID and an application's prefix.
const MAX_KEY_BYTES: usize = 200;

/// `pg_commit_mark(key)`.
pub(crate) async fn mark(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    for role in roles(cx) {
        mark_row(&MarkKey::new(args, role)?, cx).await?;
    }
    Ok(Datum::text(""))
}

async fn mark_row(mark: &MarkKey, cx: &mut ExecContext<'_>) -> Result<()> {
    // The mark comes last, so it can follow a SET TRANSACTION READ ONLY that has followed writes.
    let is_read_only = cx.txn.options().access == Access::ReadOnly;
    let txn = if is_read_only && cx.info.locks.identity.assigned_xid().is_some() {
        cx.txn.open(cx.node)
    } else {
        cx.txn.write(cx.node, "pg_commit_mark()")?
    };
    if is_read_only && !txn.has_writes() {
        return Ok(());
    }
    if mark.is_local
        && let Some(slot) = slots::choose(&cx.node.db, txn)
    {
        return local::mark(&cx.node.db, txn, &slot, mark).await;
    }
    let key = mark.in_index(GLOBAL_MARKS);
    if txn.lock_if_absent(&key, cx.info.lock_timeout()).await.map_err(txn_error)?.is_some() {
        return Err(key_used());
    }
    txn.insert(key, CommitMark::new(true, &cx.node.db).encode().into(), Oid::NONE.0);
    Ok(())
}

fn key_used() -> SqlError {
    SqlError::new(SqlState::UNIQUE_VIOLATION, "the key of the commit mark has been used")
        .with_hint("Each attempt of a transaction needs a new key.")
}

/// `pg_commit_resolve(key)`. It commits a transaction of its own, so its result depends neither on the caller's snapshot nor on
/// how the caller's transaction ends.
pub(crate) async fn resolve(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    for role in roles(cx) {
        let mark = MarkKey::new(args, role)?;
        if resolve_row(mark.in_index(GLOBAL_MARKS), cx).await?
            || mark.is_local && local::resolve(&mark, cx).await?
        {
            return Ok(Datum::Bool(true));
        }
    }
    Ok(Datum::Bool(false))
}

async fn resolve_row(key: Key, cx: &mut ExecContext<'_>) -> Result<bool> {
    cx.txn.check_writable(format_args!("pg_commit_resolve()"))?;
    let (caller, timeout) = (cx.txn.open(cx.node), cx.info.lock_timeout());
    // The caller could hold the mark's lock itself, and wait for it forever.
    if caller.holds_rows() {
        let message = "pg_commit_resolve() cannot run in a transaction that has written or locked rows";
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }

    // The caller does the waiting, so that `pg_blocking_pids` and the deadlock detector see it.
    let before = caller.savepoint();
    caller.lock_if_absent(&key, timeout).await.map_err(txn_error)?;
    caller.rollback_to(before).and_then(|()| caller.release(before)).map_err(txn_error)?;

    let mut txn = cx.node.db.begin(TxnOptions::default());
    txn.start_statement();
    if let Some(row) = txn.lock_if_absent(&key, timeout).await.map_err(txn_error)? {
        return Ok(CommitMark::decode(&row)?.is_committed);
    }
    txn.insert(key, CommitMark::new(false, &cx.node.db).encode().into(), Oid::NONE.0);
    match Uncancellable::new(txn.commit()).await {
        Ok(_) => Ok(false),
        // Locks are hints: the marked transaction has lost its lock and still committed first. The next call sees that.
        Err(txn::Error::DuplicateKey { key, .. }) => Err(txn_error(txn::Error::WriteConflict { key })),
        Err(error) => Err(txn_error(error)),
    }
}

/// The roles under which the session's marks are stored.
fn roles(cx: &ExecContext<'_>) -> Vec<Oid> {
    let mut roles = vec![cx.info.authenticated, cx.info.session_role];
    roles.dedup();
    roles
}

/// The role and the client's key.
struct MarkKey {
    /// They end the key of each row of the mark.
    columns: Vec<u8>,
    is_local: bool,
}

impl MarkKey {
    fn new(args: &[Datum], role: Oid) -> Result<MarkKey> {
        let [Datum::Text(name)] = args else {
            let message = "the key of a commit mark must not be null";
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        };
        if !(1..=MAX_KEY_BYTES).contains(&name.len()) {
            let message = format!("the key of a commit mark must have 1 to {MAX_KEY_BYTES} bytes");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let mut key = KeyWriter::new();
        key.push_u32(role.0, ColumnOrder::KEY);
        key.push_bytes(name.as_bytes(), ColumnOrder::KEY);
        Ok(MarkKey { columns: key.finish(), is_local: name.as_bytes().starts_with(local::PREFIX) })
    }

    fn after(&self, prefix: &[u8]) -> Key {
        [prefix, &self.columns[..]].concat().into()
    }

    fn in_index(&self, index: u32) -> Key {
        self.after(&table_prefix(SID, index))
    }
}
