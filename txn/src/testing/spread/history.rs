//! What the sessions of a workload have read, written and been told, and what must hold of it.
//!
//! A row names its writer, counts the commits of its key, and holds a balance. The count makes each key a list to which
//! transactions append; the balances of all keys add up to zero. Nothing is collected, so the engine keeps the whole list.
//!
//! | Message | Check |
//! |---|---|
//! | stale read | A statement sees every commit that was acknowledged before it began, on any node. |
//! | wrong read | A snapshot shows exactly the commits at or below it. |
//! | lost update | Each version of a key follows from the one before. |
//! | lost commit | An acknowledged commit is there whole, at its timestamp. |
//! | half a commit | One whose outcome is unknown is there whole or not at all, and the balances always add up. |
//! | aborted commit | One that has failed is not there. |
//! | not serializable | What a SERIALIZABLE writer has read is still so at its commit. |
//! | two holders | Sessions that may answer their clients never hold conflicting locks. |

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::Lease;
use storage::engine::Span;
use storage::{Ts, mvcc};

use super::{cold_key, table};
use crate::lock::Modes;
use crate::{Error, Key, Result, TxnDb};

/// The default stands for a key without a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) writer: u64,
    pub(super) count: u64,
    pub(super) balance: i64,
}

impl Row {
    pub(super) fn encode(self) -> Bytes {
        [self.writer, self.count, self.balance.cast_unsigned()].map(u64::to_be_bytes).concat().into()
    }

    pub(super) fn decode(row: Option<&[u8]>) -> Row {
        let Some(row) = row else { return Row::default() };
        let field = |at: usize| u64::from_be_bytes(row.as_chunks().0[at]);
        Row { writer: field(0), count: field(1), balance: field(2).cast_signed() }
    }
}

pub(super) type Rows = BTreeMap<Key, Row>;
/// Of each key, the oldest first.
pub(super) type Versions = BTreeMap<Key, Vec<(Ts, Row)>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Unknown,
    Committed(Ts),
    Aborted,
}

/// A transaction that has begun to commit.
pub(super) struct Writer {
    pub(super) writes: Rows,
    /// Empty below SERIALIZABLE.
    pub(super) reads: Rows,
    pub(super) outcome: Outcome,
}

struct Holder {
    txn: u64,
    key: Key,
    modes: Modes,
    lease: Arc<Lease>,
}

#[derive(Default)]
pub(super) struct History {
    /// The newest row of each key whose commit a client has heard of.
    pub(super) acknowledged: Rows,
    pub(super) writers: BTreeMap<u64, Writer>,
    snapshots: Vec<(Ts, Rows)>,
    holders: Vec<Holder>,
}

impl History {
    /// A client has got these rows from a statement that began when `acknowledged` was so.
    pub(super) fn read(&mut self, snapshot: Ts, rows: &Rows, acknowledged: &Rows) {
        for (key, row) in rows {
            let known = acknowledged.get(key).copied().unwrap_or_default();
            assert!(
                row.count >= known.count,
                "stale read: {row:?} of {key:?} at {snapshot}, after {known:?}"
            );
        }
        self.snapshots.push((snapshot, rows.clone()));
    }

    pub(super) fn ended(&mut self, txn: u64, outcome: Outcome) {
        let writer = self.writers.get_mut(&txn).expect("it has begun to commit");
        writer.outcome = outcome;
        for (key, row) in writer.writes.iter().filter(|_| matches!(outcome, Outcome::Committed(_))) {
            let known = self.acknowledged.entry(key.clone()).or_default();
            *known = std::cmp::max_by_key(*known, *row, |row| row.count);
        }
    }

    pub(super) fn locked(&mut self, txn: u64, key: &Key, modes: Modes, lease: &Arc<Lease>) {
        let conflicts = |it: &&Holder| it.txn != txn && it.key == *key && it.modes.conflicts(modes);
        if let Some(other) = self.holders.iter().filter(conflicts).find(|it| it.lease.is_valid()) {
            assert!(
                !lease.is_valid(),
                "two holders: transactions {} and {txn} have locked {key:?}",
                other.txn
            );
        }
        self.holders.push(Holder { txn, key: key.clone(), modes, lease: lease.clone() });
    }

    pub(super) fn unlocked(&mut self, txn: u64) {
        self.holders.retain(|holder| holder.txn != txn);
    }

    /// When all transactions have ended.
    pub(super) fn check(&self, versions: &Versions) {
        for (txn, writer) in &self.writers {
            check_writer(*txn, writer, versions);
        }
        for (key, versions) in versions {
            for (count, (ts, row)) in (1..).zip(versions) {
                assert_eq!(row.count, count, "lost update: {row:?} of {key:?} at {ts}");
            }
        }
        for (ts, rows) in &self.snapshots {
            for (key, row) in rows {
                assert_eq!(*row, row_at(versions, key, *ts), "wrong read of {key:?} at {ts}");
            }
        }
    }
}

fn check_writer(txn: u64, writer: &Writer, versions: &Versions) {
    let find = |(key, row): (&Key, &Row)| Some(versions.get(key)?.iter().find(|(_, it)| it == row)?.0);
    let found: Vec<Option<Ts>> = writer.writes.iter().map(find).collect();
    let (expected, failure) = match writer.outcome {
        Outcome::Committed(ts) => (Some(ts), "lost commit"),
        Outcome::Aborted => (None, "aborted commit"),
        Outcome::Unknown => (found[0], "half a commit"),
    };
    assert!(found.iter().all(|ts| *ts == expected), "{failure}: transaction {txn} has versions at {found:?}");
    let Some(ts) = expected else { return };
    for (key, row) in &writer.reads {
        assert_eq!(
            *row,
            row_at(versions, key, ts.prev()),
            "not serializable: transaction {txn} read {key:?}"
        );
    }
}

fn row_at(versions: &Versions, key: &Key, ts: Ts) -> Row {
    let versions = versions.get(key).map_or(&[][..], Vec::as_slice);
    versions.iter().rfind(|(at, _)| *at <= ts).map(|(_, row)| *row).unwrap_or_default()
}

/// All that a node's replica holds of both tables.
pub(super) async fn versions(db: &Arc<TxnDb>) -> Result<Versions> {
    let (mut versions, tables) = (Versions::new(), Span { lo: cold_key().to_vec(), hi: table().hi });
    db.export(&[crate::lasting()], db.now().await?).await?.changes(&tables, Ts::ZERO, |key, value| {
        let ((key, ts), row) = (mvcc::split(key)?, Row::decode(mvcc::read_version(value)?.row));
        versions.entry(Key::copy_from_slice(key)).or_default().push((ts, row));
        Ok::<_, Error>(())
    })?;
    for versions in versions.values_mut() {
        versions.reverse();
        // A part that is rolled back is overwritten with the row before it.
        versions.dedup_by_key(|(_, row)| *row);
    }
    Ok(versions)
}
