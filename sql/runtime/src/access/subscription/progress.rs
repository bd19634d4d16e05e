//! The progress of subscriptions, as rows under storage id 23. They commit together with the rows that they count.
//!
//! | row | key | value |
//! |---|---|---|
//! | subscription | `index 0 · subscription u32` | JSON of `Progress` |
//! | table | `index 1 · subscription u32 · table u32` | JSON of `TableProgress` |
//!
//! Every writer locks the subscription's row first. The indexes 2 and 3 belong to `origin`.

use crate::access::ExecContext;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sql_catalog::txn_error;
use sql_types::error::Fields;
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::engine::Direction;
use storage::key::{ColumnOrder, KeyWriter, prefix_span};
use txn::{Key, KvBlock, LockMode, Lsn, ReadView, WaitPolicy};

pub(super) const SUBSCRIPTIONS: u64 = 23;
const COMMAND: &str = "ALTER SUBSCRIPTION";

/// Times are microseconds since 2000-01-01 UTC.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Progress {
    /// Each new worker increments it. A worker of an earlier epoch cannot commit.
    pub epoch: u64,
    /// Every transaction that commits below this LSN has been applied, and no other.
    pub applied: Option<Lsn>,
    /// This slot was never told of more than `applied`.
    pub slot: Option<String>,
    pub skip: Option<Lsn>,
    pub last_commit_time: Option<i64>,
    pub last_message: Option<MessageTimes>,
    pub failure: Option<Failure>,
    pub apply_errors: i64,
    pub copy_errors: i64,
    pub missing_updates: i64,
    pub missing_deletes: i64,
    /// The four counters were last reset at this time.
    pub counters_reset: Option<i64>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct MessageTimes {
    pub sent: i64,
    pub received: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Failure {
    pub time: i64,
    pub error: Fields,
    /// The failed transaction commits here on the publisher.
    pub lsn: Option<Lsn>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct TableProgress {
    pub table: Oid,
    pub state: TableState,
    pub rows: u64,
    pub bytes: u64,
    pub estimated_rows: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableState {
    Waiting,
    Copying,
    /// The copy contains the transactions that commit below this LSN.
    Copied(Lsn),
    /// It was added with `copy_data = false`.
    Ready,
}

impl TableState {
    pub fn needs_copy(self) -> bool {
        matches!(self, TableState::Waiting | TableState::Copying)
    }

    /// Whether the table takes the changes of a transaction that commits at this LSN.
    pub fn applies(self, commit: Lsn) -> bool {
        if let TableState::Copied(copied) = self { copied <= commit } else { self == TableState::Ready }
    }
}

pub(super) fn key_of(index: u32, oids: &[Oid]) -> Key {
    let mut key = KeyWriter::table(SUBSCRIPTIONS, index);
    for oid in oids {
        key.push_u32(oid.0, ColumnOrder::KEY);
    }
    key.finish().into()
}

pub(super) fn damaged(error: serde_json::Error) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("progress of replication: {error}"))
}

fn write(cx: &mut ExecContext<'_>, key: Key, record: &impl Serialize) -> Result<()> {
    let row = serde_json::to_vec(record).map_err(damaged)?;
    cx.txn.write(cx.node, COMMAND)?.put(key, row.into());
    Ok(())
}

/// Returns `None` if the view does not have the subscription.
pub async fn read(view: &ReadView, subscription: Oid) -> Result<Option<Progress>> {
    let row = view.get(&key_of(0, &[subscription])).await.map_err(txn_error)?;
    row.map(|row| serde_json::from_slice(&row).map_err(damaged)).transpose()
}

/// Returns the newest state, with the transaction's own changes. Fails with 40001 if the subscription has been dropped.
pub async fn lock(cx: &mut ExecContext<'_>, subscription: Oid, mode: LockMode) -> Result<Progress> {
    let (key, wait) = (key_of(0, &[subscription]), WaitPolicy::Wait { timeout: cx.info.lock_timeout() });
    let txn = cx.txn.write(cx.node, COMMAND)?;
    let locked = txn.lock_row(&key, mode, wait).await.map_err(txn_error)?;
    let row = txn.written(&key).await.map_err(txn_error)?.map_or(locked.newest, |own| own.row);
    serde_json::from_slice(&row.ok_or_else(SqlError::schema_changed)?).map_err(damaged)
}

pub fn put(cx: &mut ExecContext<'_>, subscription: Oid, progress: &Progress) -> Result<()> {
    write(cx, key_of(0, &[subscription]), progress)
}

/// Removes the rows of the subscription and of its tables.
pub async fn remove(cx: &mut ExecContext<'_>, subscription: Oid) -> Result<()> {
    for known in newest_tables(cx, subscription).await? {
        remove_table(cx, subscription, known.table).await?;
    }
    cx.txn.write(cx.node, COMMAND)?.delete(key_of(0, &[subscription]));
    Ok(())
}

/// The result includes tables that have been dropped since the last refresh.
pub(super) async fn tables(view: &ReadView, subscription: Oid) -> Result<Vec<TableProgress>> {
    records(view, &key_of(1, &[subscription])).await
}

pub(super) async fn records<T: DeserializeOwned>(view: &ReadView, prefix: &Key) -> Result<Vec<T>> {
    let mut scan = view.scan(prefix_span(prefix), Direction::Forward);
    let (mut block, mut found) = (KvBlock::default(), vec![]);
    while scan.next_block(1024, 1 << 20, &mut block).await.map_err(txn_error)? {
        for (_, row) in block.iter() {
            found.push(serde_json::from_slice(row).map_err(damaged)?);
        }
    }
    Ok(found)
}

pub async fn newest_tables(cx: &mut ExecContext<'_>, subscription: Oid) -> Result<Vec<TableProgress>> {
    let view = cx.txn.fresh_view(cx.node).await?;
    tables(&view, subscription).await
}

async fn locked_table_key(cx: &mut ExecContext<'_>, subscription: Oid, table: Oid) -> Result<Key> {
    let (key, wait) = (key_of(1, &[subscription, table]), WaitPolicy::Wait { timeout: None });
    cx.txn.write(cx.node, COMMAND)?.lock_row(&key, LockMode::Update, wait).await.map_err(txn_error)?;
    Ok(key)
}

pub async fn put_table(cx: &mut ExecContext<'_>, subscription: Oid, progress: &TableProgress) -> Result<()> {
    let key = locked_table_key(cx, subscription, progress.table).await?;
    write(cx, key, progress)
}

pub async fn remove_table(cx: &mut ExecContext<'_>, subscription: Oid, table: Oid) -> Result<()> {
    let key = locked_table_key(cx, subscription, table).await?;
    cx.txn.write(cx.node, COMMAND)?.delete(key);
    Ok(())
}
