//! Moves a head from its pending key to the key of its commit timestamp.

use bytes::Bytes;
use cluster::Spread;
use storage::Ts;
use txn_buffer::{Expect, Write};

use super::format::{Head, Shard, find_pending, malformed};
use crate::commit::Work;
use crate::reserved::span_of;
use crate::{Key, Result, Transaction};

/// The LSNs that a commit needs below its timestamp: one for each change, and one for itself.
fn reserved_by(head: &[u8]) -> Result<u64> {
    Ok(Head::decode(head)?.0.changes.saturating_add(1))
}

impl Work {
    /// The position of the key that `stamp_head` replaces.
    pub(crate) fn pending_head(&self) -> Option<usize> {
        find_pending(self.keys.iter())
    }

    /// How many timestamps right below the commit's own must go to nobody else.
    #[inline]
    pub(crate) fn reserved_lsns(&self) -> Result<u64> {
        let Some(at) = find_pending(self.keys.iter()) else { return Ok(0) };
        reserved_by(self.writes[at].row.as_deref().ok_or_else(malformed)?)
    }

    /// Adds the head under its final key, in the part of its pending key. That stays, as a latch without a write.
    #[inline]
    pub(crate) fn stamp_head(&mut self, ts: Ts, mut spread: Spread) -> Result<Spread> {
        let Some(at) = find_pending(self.keys.iter()) else { return Ok(spread) };
        let key = Shard::of(&self.keys[at])?.head(ts);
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

    /// See `Work::reserved_lsns`.
    pub(crate) fn reserved_lsns(&self) -> Result<u64> {
        reserved_by(&self.value)
    }

    /// Buffers it under its final key.
    pub(crate) fn stamp(self, txn: &mut Transaction, ts: Ts) -> Result<()> {
        txn.put_own(Shard::of(&self.key)?.head(ts), self.value);
        Ok(())
    }
}
