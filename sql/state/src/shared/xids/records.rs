//! The stored outcomes of transactions whose id a client has asked for. Other transactions store nothing.
//!
//! When a function returns an id, a background commit writes its `XID_STARTS` row. The transaction itself inserts its
//! `XID_OUTCOMES` row, so a start without an outcome means that the transaction has not committed. Both rows have the time of
//! the start (`commit_mark`), and expire together.

use super::{RunningXid, XidStatus, Xids};
use crate::shared::commit_mark::{CommitMark, SID, XID_OUTCOMES, XID_STARTS};
use crate::shared::peers::block_on;
use sql_catalog::txn_error;
use sql_types::{Oid, Result, SqlError};
use std::sync::{Arc, Weak};
use storage::key::table_prefix;
use txn::{Key, Transaction, TxnOptions};

/// Rows that wait for the background commit. Further ones are dropped, and their transactions have no status after a restart.
const MAX_UNWRITTEN: usize = 65_536;

#[derive(Default)]
pub(super) struct Unwritten {
    rows: Vec<(Key, Vec<u8>)>,
    has_writer: bool,
}

fn key(index: u32, xid: u64) -> Key {
    [&table_prefix(SID, index)[..], &xid.to_be_bytes()].concat().into()
}

impl Xids {
    /// The stored status of a transaction that no node runs or remembers. `None`: nothing is stored.
    pub async fn recall(self: Arc<Self>, xid: u64) -> Result<Option<XidStatus>> {
        let outcome = key(XID_OUTCOMES, xid);
        loop {
            let mut txn = self.db.begin(TxnOptions::default());
            if let Some(row) = txn.get_latest(&outcome).await.map_err(txn_error)? {
                let is_committed = CommitMark::decode(&row)?.is_committed;
                return Ok(Some(if is_committed { XidStatus::Committed } else { XidStatus::Aborted }));
            }
            let Some(start) = txn.get_latest(&key(XID_STARTS, xid)).await.map_err(txn_error)? else {
                return Ok(None);
            };
            // The commit of a lost gateway may still be on its way. It fails on this row.
            txn.insert(outcome.clone(), start, Oid::NONE.0);
            match txn.commit().await {
                Ok(_) => return Ok(Some(XidStatus::Aborted)),
                Err(txn::Error::DuplicateKey { .. }) => {}
                Err(error) => return Err(txn_error(error)),
            }
        }
    }

    /// As `status` and then `recall`, for a function on a node that runs all sessions.
    pub fn lasting_status(self: &Arc<Self>, xid: u64) -> Result<Option<XidStatus>> {
        if let Some(status) = self.status(xid)? {
            return Ok(Some(status));
        }
        let recalled = self.runtime.spawn(self.clone().recall(xid));
        block_on(async { recalled.await.map_err(|failed| SqlError::internal(failed.to_string()))? })
    }

    fn write_later(self: &Arc<Self>, key: Key, mark: &CommitMark) {
        let unwritten = &mut self.state.lock().unwritten;
        if unwritten.rows.len() < MAX_UNWRITTEN {
            unwritten.rows.push((key, mark.encode()));
        }
        if !std::mem::replace(&mut unwritten.has_writer, true) {
            self.runtime.spawn(Xids::write_all(Arc::downgrade(self)));
        }
    }

    /// Commits the rows that wait, in batches, until there are none.
    async fn write_all(xids: Weak<Xids>) {
        while let Some(xids) = xids.upgrade() {
            let rows = {
                let unwritten = &mut xids.state.lock().unwritten;
                unwritten.has_writer = !unwritten.rows.is_empty();
                std::mem::take(&mut unwritten.rows)
            };
            if rows.is_empty() {
                return;
            }
            let mut txn = xids.db.begin(TxnOptions::default());
            rows.into_iter().for_each(|(key, row)| txn.put(key, row.into()));
            if let Err(error) = txn.commit().await {
                tracing::debug!(%error, "some transactions will have no status after a restart");
            }
        }
    }
}

impl RunningXid {
    /// A client learns the id, and may ask for its status after a restart.
    pub fn record_start(&mut self) {
        if self.unrecorded.is_none() {
            let start = CommitMark::new(false, &self.xids.db);
            self.unrecorded = Some(start.written);
            self.xids.write_later(key(XID_STARTS, self.xid), &start);
        }
    }

    /// Adds the outcome to the writes of a transaction that is about to commit or to be prepared.
    pub fn record_commit_in(&mut self, txn: &mut Transaction) {
        if let Some(written) = self.unrecorded.take_if(|_| txn.has_writes()) {
            let mark = CommitMark { is_committed: true, written };
            txn.insert(key(XID_OUTCOMES, self.xid), mark.encode().into(), Oid::NONE.0);
        }
    }

    /// A transaction without writes does not wait for the log. As in PostgreSQL, a crash may make it count as aborted.
    pub(super) fn record_commit_later(&mut self) {
        if let Some(written) = self.unrecorded.take() {
            self.xids.write_later(key(XID_OUTCOMES, self.xid), &CommitMark { is_committed: true, written });
        }
    }
}
