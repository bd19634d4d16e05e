//! New rows of open transactions under exclusion constraints, so that others wait for them as they wait for the same unique key.
//! They are hints: one that is missing costs a failure at the commit instead.
//!
//! The meta leader keeps those of all nodes. Only a session can tell whether two rows conflict, so it fetches the rows that it has
//! not seen, and its own is added only if there are none.

use super::peers::Peers;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::sync::Arc;
use txn::Key;

/// The maximum number of rows that one transaction publishes. Every writer checks all of them.
const MAX_ROWS: usize = 1000;

#[derive(Debug)]
pub struct PendingRow {
    /// Locked by its transaction.
    pub entry: Key,
    /// In the constraint's columns.
    pub values: Vec<Datum>,
}

/// Asks for the rows of other transactions in one index.
#[derive(Clone, Debug)]
pub struct PendingQuery {
    pub index: Oid,
    /// The number of the transaction that asks.
    pub owner: u32,
    /// It has seen the rows up to this serial number.
    pub after: u64,
    /// To be added if there are no others.
    pub add: Option<Arc<PendingRow>>,
}

/// The rows, oldest first, and the serial number that they reach to.
pub type PendingAnswer = (Vec<Arc<PendingRow>>, u64);

/// The rows of a cluster, by the constraint's index. A gateway's stay empty.
#[derive(Clone, Default)]
pub struct PendingRows(Arc<Mutex<Kept>>);

#[derive(Default)]
struct Kept {
    last_serial: u64,
    /// Each with its serial number and its owner.
    by_index: FxHashMap<Oid, Vec<(u64, u32, Arc<PendingRow>)>>,
}

impl PendingRows {
    /// An empty set of published rows for a transaction.
    pub fn publish(&self, peers: &Peers, owner: u32) -> Published {
        Published { rows: self.clone(), peers: peers.clone(), owner, count: 0 }
    }

    /// The entry of the first row of another transaction that `fits`.
    pub async fn find(
        &self,
        peers: &Peers,
        index: Oid,
        owner: u32,
        fits: impl FnMut(&PendingRow) -> Result<bool>,
    ) -> Result<Option<Key>> {
        self.find_or_add(peers, PendingQuery { index, owner, after: 0, add: None }, fits).await
    }

    async fn find_or_add(
        &self,
        peers: &Peers,
        mut query: PendingQuery,
        mut fits: impl FnMut(&PendingRow) -> Result<bool>,
    ) -> Result<Option<Key>> {
        loop {
            let (rows, last_serial) = match peers.meta_leader() {
                Some(meta_leader) => meta_leader.pending_rows(&query).await?,
                None => self.answer(&query),
            };
            for row in &rows {
                if fits(row)? {
                    return Ok(Some(row.entry.clone()));
                }
            }
            if rows.is_empty() || query.add.is_none() {
                return Ok(None);
            }
            query.after = last_serial;
        }
    }

    /// At the meta leader. A row that is added stays until a `Published` of its owner is dropped.
    pub fn answer(&self, query: &PendingQuery) -> PendingAnswer {
        let kept = &mut *self.0.lock();
        let all = kept.by_index.get(&query.index).into_iter().flatten();
        let unseen = all.filter(|(serial, owner, _)| *serial > query.after && *owner != query.owner);
        let rows: Vec<_> = unseen.map(|(.., row)| row.clone()).collect();
        if let Some(row) = query.add.clone().filter(|_| rows.is_empty()) {
            kept.last_serial += 1;
            kept.by_index.entry(query.index).or_default().push((kept.last_serial, query.owner, row));
        }
        (rows, kept.last_serial)
    }
}

/// What one transaction has published, until it ends.
pub struct Published {
    rows: PendingRows,
    peers: Peers,
    owner: u32,
    count: usize,
}

impl Published {
    /// Adds a row, unless one of another transaction `conflicts_with` it: that one's entry is the result.
    pub async fn add(
        &mut self,
        index: Oid,
        row: Arc<PendingRow>,
        conflicts_with: impl FnMut(&PendingRow) -> Result<bool>,
    ) -> Result<Option<Key>> {
        let add = (self.count < MAX_ROWS).then_some(row);
        let query = PendingQuery { index, owner: self.owner, after: 0, add };
        let other = self.rows.find_or_add(&self.peers, query, conflicts_with).await?;
        self.count += usize::from(other.is_none());
        Ok(other)
    }
}

impl Drop for Published {
    fn drop(&mut self) {
        if let Some(meta_leader) = self.peers.meta_leader() {
            return meta_leader.withdraw_rows(self.owner);
        }
        self.rows.0.lock().by_index.retain(|_, rows| {
            rows.retain(|(_, owner, _)| *owner != self.owner);
            !rows.is_empty()
        });
    }
}
