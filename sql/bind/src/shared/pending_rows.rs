//! New rows of open transactions, so that others wait for them as they wait for the same unique key. They are hints:
//! one that is missing costs a failure at the commit instead.

use crate::types::Datum;
use crate::{Oid, Result};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::sync::Arc;
use txn::Key;

/// The maximum number of rows that one transaction publishes. Every writer checks all of them.
const MAX_ROWS: usize = 1000;

struct PendingRow {
    /// The transaction's number.
    owner: u32,
    /// Locked by it.
    entry: Key,
    /// In the constraint's columns.
    values: Vec<Datum>,
}

/// The rows of a node, by the constraint's index.
#[derive(Clone, Default)]
pub(crate) struct PendingRows(Arc<Mutex<FxHashMap<Oid, Vec<PendingRow>>>>);

impl PendingRows {
    /// An empty set of published rows for a transaction.
    pub(crate) fn publish(&self, owner: u32) -> Published {
        Published { rows: self.clone(), owner, count: 0 }
    }

    /// The entry of the first row of another transaction that `fits`.
    pub(crate) fn find(
        &self,
        index: Oid,
        owner: u32,
        fits: impl FnMut(&Key, &[Datum]) -> Result<bool>,
    ) -> Result<Option<Key>> {
        first(self.0.lock().get(&index), owner, fits)
    }
}

fn first(
    rows: Option<&Vec<PendingRow>>,
    owner: u32,
    mut fits: impl FnMut(&Key, &[Datum]) -> Result<bool>,
) -> Result<Option<Key>> {
    for row in rows.into_iter().flatten().filter(|row| row.owner != owner) {
        if fits(&row.entry, &row.values)? {
            return Ok(Some(row.entry.clone()));
        }
    }
    Ok(None)
}

/// What one transaction has published, until it ends.
pub(crate) struct Published {
    rows: PendingRows,
    owner: u32,
    count: usize,
}

impl Published {
    /// Adds a row (index, entry, values), unless one of another transaction `conflicts_with` it: that one's entry is the
    /// result.
    pub(crate) fn add(
        &mut self,
        (index, entry, values): (Oid, &Key, &[Datum]),
        conflicts_with: impl FnMut(&Key, &[Datum]) -> Result<bool>,
    ) -> Result<Option<Key>> {
        let mut rows = self.rows.0.lock();
        let other = first(rows.get(&index), self.owner, conflicts_with)?;
        if other.is_none() && self.count < MAX_ROWS {
            self.count += 1;
            let row = PendingRow { owner: self.owner, entry: entry.clone(), values: values.to_vec() };
            rows.entry(index).or_default().push(row);
        }
        Ok(other)
    }
}

impl Drop for Published {
    fn drop(&mut self) {
        self.rows.0.lock().retain(|_, rows| {
            rows.retain(|row| row.owner != self.owner);
            !rows.is_empty()
        });
    }
}
