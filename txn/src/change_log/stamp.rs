//! Moves a head from its pending key to the key of its end LSN.

use std::sync::Arc;

use bytes::Bytes;
use cluster::Spread;
use storage::Ts;
use storage::engine::Direction;
use txn_buffer::{Expect, Write};

use super::format::{Head, Shard, counted_head, find_pending, last_number, malformed, width_of};
use super::{Lsn, LsnDemand, Stamp};
use crate::commit::Work;
use crate::reserved::span_of;
use crate::{Key, KvBlock, Result, Transaction, TxnDb, TxnOptions};

fn demand_of(key: &[u8], value: &[u8]) -> Result<LsnDemand> {
    Ok(LsnDemand {
        width: width_of(key, value)?,
        timestamps: Head::decode(value)?.0.changes.saturating_add(1),
    })
}

/// The key and the value that a pending head gets.
fn stamped(key: &[u8], value: &Bytes, Stamp { ts, end_lsn }: Stamp) -> Result<(Key, Bytes)> {
    let shard = Shard::of(key)?;
    Ok(match end_lsn {
        Some(end) => (shard.head(end), counted_head(ts, width_of(key, value)?, value)),
        None => (shard.head(Lsn(ts.0)), value.clone()),
    })
}

impl Work {
    /// The position of the key that `stamp_head` replaces.
    pub(crate) fn pending_head(&self) -> Option<usize> {
        find_pending(self.keys.iter())
    }

    /// `None`: it has no changes.
    #[inline]
    pub(crate) fn lsn_demand(&self) -> Result<Option<LsnDemand>> {
        let Some(at) = find_pending(self.keys.iter()) else { return Ok(None) };
        demand_of(&self.keys[at], self.writes[at].row.as_deref().ok_or_else(malformed)?).map(Some)
    }

    /// Adds the head under its final key, in the part of its pending key. That stays, as a latch without a write.
    #[inline]
    pub(crate) fn stamp_head(&mut self, ts: Ts, mut spread: Spread) -> Result<Spread> {
        let Some(at) = find_pending(self.keys.iter()) else { return Ok(spread) };
        let pending = self.writes[at].row.as_ref().ok_or_else(malformed)?;
        let (key, value) = stamped(&self.keys[at], pending, Stamp { ts, end_lsn: self.end_lsn })?;
        self.writes[at].row = Some(value);
        let nothing =
            Write { row: None, expect: Expect::Absent { constraint: 0 }, ..self.writes[at].clone() };
        self.keys.insert(at, key);
        self.writes.insert(at + 1, nothing);
        self.own_required.insert(at, None);
        if let Spread::Many(parts) = &mut spread {
            for (_, positions) in parts {
                positions.iter_mut().filter(|other| **other > at).for_each(|other| *other += 1);
                if let Ok(found) = positions.binary_search(&at) {
                    positions.insert(found + 1, at + 1);
                }
            }
        }
        Ok(spread)
    }
}

impl TxnDb {
    /// Commits a transaction that has one change and no rows. Returns its end LSN, or a later one if it has been trimmed at once.
    pub async fn log_alone(self: &Arc<Self>, database: u32, change: &[u8]) -> Result<Lsn> {
        let mut txn = self.begin(TxnOptions::default());
        txn.start_statement();
        txn.log_change(database, None, change);
        txn.spill_if_needed().await?;
        let ts = txn.commit().await?.ts.ok_or_else(malformed)?;
        // Without rows it has used the global shard, whose last head at its timestamp is its own.
        let mut heads = self.view(ts).scan(Shard::GLOBAL.heads_after(Lsn(0)), Direction::Reverse);
        let mut last = KvBlock::new();
        match heads.next_block(1, 1, &mut last).await? {
            true => last_number(last.key(0)).map(Lsn),
            false => self.current_lsn().await,
        }
    }
}

/// The head of a large transaction, which must not spill before it has its timestamp.
pub(crate) struct PendingHead {
    pub(crate) key: Key,
    value: Bytes,
}

impl PendingHead {
    /// Takes it out of the write buffer.
    pub(crate) fn take(txn: &mut Transaction) -> Option<PendingHead> {
        let mut buffer = txn.buffer.write();
        let (key, writes) = buffer.iter().nth(find_pending(buffer.iter().map(|(key, _)| key))?)?;
        let head = PendingHead { key: key.clone(), value: writes.last()?.row.clone()? };
        buffer.forget(&span_of(&head.key));
        Some(head)
    }

    pub(crate) fn put_back(self, txn: &mut Transaction) {
        txn.put_own(self.key, self.value);
    }

    pub(crate) fn lsn_demand(&self) -> Result<LsnDemand> {
        demand_of(&self.key, &self.value)
    }

    /// Buffers it under its final key.
    pub(crate) fn stamp(self, txn: &mut Transaction, stamp: Stamp) -> Result<()> {
        let (key, value) = stamped(&self.key, &self.value, stamp)?;
        txn.put_own(key, value);
        Ok(())
    }
}
