//! Row locks of statements, and the row's version once the lock is granted.
//!
//! Under READ COMMITTED a row may have changed between the statement's snapshot and the lock. Then its newest version counts,
//! under whatever key it is now (`follow`): the predicate is rechecked on it, and a row that no longer fits is left out.

use super::ExecContext;
use super::out_of_line::{ValueSource, latest_row};
use bytes::Bytes;
use sql_catalog::catalog::store::{descriptor_key, name_key};
use sql_catalog::ir::{LockWait, RowLock};
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{Plan, TableRead};
use sql_plan::table::TableCodec;
use sql_state::info::SessionInfo;
use sql_syntax::words::LockStrength;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::Ts;
use storage::key::split_table_prefix;
use txn::{Key, LatestSource, LockMode, LockObject, Locked, TableMode, WaitPolicy, Writer};

/// What a locked row is now.
#[derive(Debug)]
pub enum Taken {
    /// As the statement's snapshot has it.
    Same,
    /// Its key, which may be another one, and its newest version.
    Changed(Key, Bytes),
    /// Deleted, or skipped because it is locked.
    Gone,
}

/// What a clause says about rows that others hold.
pub fn policy(wait: LockWait, info: &SessionInfo) -> WaitPolicy {
    match wait {
        LockWait::Block => WaitPolicy::Wait { timeout: info.lock_timeout() },
        LockWait::NoWait => WaitPolicy::NoWait,
        LockWait::SkipLocked => WaitPolicy::Skip,
    }
}

/// What is known of a row before it is locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Known {
    /// Nothing: the result has to hold it.
    Nothing,
    /// The running statement has read it: the result holds it if it has changed since.
    Seen,
}

/// Locks one row of `table`.
async fn lock_row(
    cx: &mut ExecContext<'_>,
    table: &str,
    key: &Key,
    mode: LockMode,
    wait: WaitPolicy,
    known: Known,
) -> Result<Locked> {
    // Advisory locks that the row's predicate has requested come first.
    cx.info.locks.settle(cx.info.lock_timeout()).await?;
    let txn = cx.txn.open(cx.node);
    let locked = match known {
        Known::Nothing => txn.lock_row(key, mode, wait).await,
        Known::Seen => txn.lock_seen(key, mode, wait).await,
    };
    match locked {
        Ok(locked) => Ok(locked),
        Err(txn::Error::LockNotAvailable { .. }) => {
            let message = format!("could not obtain lock on row in relation \"{table}\"");
            Err(SqlError::new(SqlState::LOCK_NOT_AVAILABLE, message))
        }
        Err(error) => Err(txn_error(error)),
    }
}

/// Locks one row of `table` that is about to change. A conflict is worded as PostgreSQL does it: a row that
/// is gone was deleted, any other was updated.
pub async fn lock_target(
    cx: &mut ExecContext<'_>,
    table: &str,
    key: &Key,
    mode: LockMode,
    wait: WaitPolicy,
    known: Known,
) -> Result<Locked> {
    let locked = lock_row(cx, table, key, mode, wait, known).await;
    if let Err(error) = &locked
        && error.code() == SqlState::SERIALIZATION_FAILURE
        && let txn = cx.txn.open(cx.node)
        && let Ok(None) = Box::pin(txn.whereabouts(key, txn.statement_ts())).await
    {
        let message = "could not serialize access due to concurrent delete";
        return Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, message).contended(key, None));
    }
    locked
}

/// Locks a table until the transaction ends. The schema that its last holder gave it is known then.
pub async fn lock_relation(
    cx: &mut ExecContext<'_>,
    table: &str,
    object: LockObject,
    mode: TableMode,
    wait: WaitPolicy,
) -> Result<()> {
    match cx.txn.begin(cx.node).lock_table(object, mode, wait).await {
        Ok(()) => {
            if let LockObject::Table { table, .. } = object
                && mode <= TableMode::RowExclusive
            {
                cx.txn.note_lock(cx.node, Oid(table), mode);
            }
            await_table_schema(cx, object).await
        }
        Err(txn::Error::LockNotAvailable { .. }) => {
            let message = format!("could not obtain lock on relation \"{table}\"");
            Err(SqlError::new(SqlState::LOCK_NOT_AVAILABLE, message))
        }
        Err(error) => Err(txn_error(error)),
    }
}

/// Locks the tables of a plan that runs inside another statement.
pub async fn lock_tables(cx: &mut ExecContext<'_>, plan: &Plan) -> Result<()> {
    match cx.txn.try_lock_tables(cx.node, &plan.locks.tables) {
        true => Ok(()),
        false => Box::pin(wait_for_tables(cx, plan)).await,
    }
}

/// Waits for the locks of a plan's tables.
pub async fn wait_for_tables(cx: &mut ExecContext<'_>, plan: &Plan) -> Result<()> {
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    for table in &plan.locks.tables {
        let name = plan.catalog.table(table.table).map_or("", |table| &table.name);
        lock_relation(cx, name, table.object(), table.mode, wait).await?;
    }
    Ok(())
}

/// Catalog entries are published a moment after the commit that made them, whose locks may not conflict with the caller's.
pub(super) async fn await_table_schema(cx: &mut ExecContext<'_>, object: LockObject) -> Result<()> {
    let LockObject::Table { database, table } = object else { return Ok(()) };
    // A table that joins or leaves a partition tree rewrites the name of its parent, not the descriptor.
    let name = cx.txn.catalog().snapshot().get(Oid(table)).map(|table| name_key(table)).transpose()?;
    for key in std::iter::once(descriptor_key(Oid(database), Oid(table))).chain(name) {
        let newest = cx.txn.begin(cx.node).latest(&key).await.map_err(txn_error)?;
        if let LatestSource::Committed(changed) = newest.source {
            // After the wait for it the plan is checked as ever.
            cx.node.catalog.await_newer(changed.prev()).await;
        }
    }
    Ok(())
}

/// The key of a locked row that has changed since a snapshot at `since` saw it under `key`. If it is another one, the row is
/// locked there. `None`: it is deleted, or skipped because it is locked.
pub async fn follow(
    cx: &mut ExecContext<'_>,
    table: &str,
    key: Key,
    since: Ts,
    mode: LockMode,
    wait: WaitPolicy,
) -> Result<Option<Key>> {
    let mut locked = key.clone();
    loop {
        let now = cx.txn.open(cx.node).whereabouts(&key, since).await.map_err(txn_error)?;
        match now {
            Some(now) if storage_of(&now) != storage_of(&key) => {
                let message =
                    "tuple to be locked was already moved to another partition due to concurrent update";
                return Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, message));
            }
            Some(now) if now != locked => locked = now,
            found => return Ok(found),
        }
        if lock_row(cx, table, &locked, mode, wait, Known::Nothing).await?.skipped {
            return Ok(None);
        }
    }
}

fn storage_of(key: &Key) -> Option<u64> {
    split_table_prefix(key).ok().map(|(prefix, _)| prefix.sid)
}

/// Locks a row that a snapshot at `since`, the statement's or a newer one, has, and says what it is now. A changed row has
/// all its values in line.
pub async fn take(
    cx: &mut ExecContext<'_>,
    codec: &TableCodec,
    key: &Key,
    since: Ts,
    strength: LockStrength,
    wait: WaitPolicy,
) -> Result<Taken> {
    let table = &codec.table.name;
    let locked = lock_row(cx, table, key, strength.into(), wait, Known::Seen).await?;
    if locked.skipped {
        return Ok(Taken::Gone);
    }
    if !locked.changed_since_snapshot {
        return Ok(Taken::Same);
    }
    let Some(key) = follow(cx, table, key.clone(), since, strength.into(), wait).await? else {
        return Ok(Taken::Gone);
    };
    let newest = latest_row(cx, codec, &key).await?;
    Ok(newest.map_or(Taken::Gone, |row| Taken::Changed(key, row)))
}

/// `take` for the locking clause of a query.
pub async fn take_selected(
    cx: &mut ExecContext<'_>,
    codec: &TableCodec,
    key: &Key,
    lock: &RowLock,
) -> Result<Taken> {
    let (wait, since) = (policy(lock.wait, cx.info), cx.txn.open(cx.node).statement_ts());
    match take(cx, codec, key, since, lock.strength, wait).await? {
        // Only KEY SHARE gets here. The query goes on with the version of its snapshot.
        Taken::Changed(now, row) if cx.txn.options().isolation.keeps_snapshot() => {
            let view = cx.txn.view(cx.node);
            if let Some(seen) = view.get(key).await.map_err(txn_error)?.filter(|_| now == *key) {
                let seen = ValueSource::View(&view).inline(codec, (key, &seen), codec.live_columns()).await?;
                if unique_values(cx, codec, key, &seen)? == unique_values(cx, codec, key, &row)? {
                    return Ok(Taken::Same);
                }
            }
            Err(txn_error(txn::Error::WriteConflict { key: now }))
        }
        taken => Ok(taken),
    }
}

/// As `Transaction::prefetch_window`, for the locking clause of a query. SKIP LOCKED expects to meet held rows, each of which
/// would end a prefetch.
pub fn prefetch_window(cx: &mut ExecContext<'_>, lock: &RowLock, key: &Key) -> Option<usize> {
    cx.txn.open(cx.node).prefetch_window(key).filter(|_| lock.wait != LockWait::SkipLocked)
}

/// Prefetches the locks of rows that a query is certain to lock next.
pub async fn prefetch_selected(cx: &mut ExecContext<'_>, lock: &RowLock, keys: Vec<Key>) -> Result<()> {
    if keys.len() < 2 {
        return Ok(());
    }
    cx.txn.open(cx.node).prefetch_locks(keys, &[lock.strength.into()]).await.map_err(txn_error)
}

/// The columns of a row that a foreign key could refer to, encoded.
fn unique_values(cx: &ExecContext<'_>, codec: &TableCodec, key: &Key, row: &[u8]) -> Result<Vec<u8>> {
    let indexes = cx.txn.catalog().snapshot().indexes_of(codec.table.oid);
    let columns =
        indexes.filter(|index| index.unique && index.predicate.is_none()).flat_map(|index| &index.columns);
    let numbers: Vec<i16> = columns.filter(|it| it.expr.is_none()).map(|it| it.column).collect();
    let wanted: Vec<usize> =
        codec.live_columns().iter().copied().filter(|at| numbers.contains(&(*at as i16 + 1))).collect();
    let (mut values, mut encoded) = (vec![Datum::Null; codec.width()], vec![]);
    codec.decode(key, row, &wanted, &mut values)?;
    codec.encode_row(&values, &mut encoded)?;
    Ok(encoded)
}

/// Locks the row of a relation in `pg_class`, which is its descriptor. `false`: it is dropped, or skipped because it is locked.
pub async fn take_definition(cx: &mut ExecContext<'_>, relation: Oid, lock: &RowLock) -> Result<bool> {
    // The built-in ones have no descriptor, and never change.
    if cx.txn.catalog().snapshot().get(relation).is_none() {
        return Ok(true);
    }
    let (key, wait) = (descriptor_key(cx.info.database, relation).into(), policy(lock.wait, cx.info));
    let locked = lock_row(cx, "pg_class", &key, lock.strength.into(), wait, Known::Nothing).await?;
    Ok(!locked.skipped && (locked.newest.is_some() || !locked.changed_since_snapshot))
}

/// Locks a row that a read has found; `values` become those of its newest version. Returns its key; `None`: the row is left
/// out.
pub async fn take_found(
    cx: &mut ExecContext<'_>,
    read: &TableRead,
    lock: &RowLock,
    key: Key,
    eval: &EvalContext<'_>,
    values: &mut [Datum],
) -> Result<Option<Key>> {
    match take_selected(cx, &read.codec, &key, lock).await? {
        Taken::Same => Ok(Some(key)),
        Taken::Gone => Ok(None),
        Taken::Changed(key, row) => {
            read.codec.decode(&key, &row, &read.wanted, values)?;
            Ok(read.fits(eval, values)?.then_some(key))
        }
    }
}

/// What `xmin` shows for the writer of a row.
pub fn shown_writer(writer: Writer, session: &SessionInfo) -> Result<u32> {
    let xid = match writer {
        Writer::Own => session.locks.identity.xid(session)?,
        Writer::Tagged(tag) => tag,
    };
    // The type holds the lower half, as PostgreSQL's does.
    Ok(xid as u32)
}
