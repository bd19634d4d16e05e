//! The journal, stored in the LSM: writes to the B+tree that its checkpoint does not hold yet.
//!
//! The entries lie in the LSM's data space where the tree's keys would: no reader and no removed span comes there.
//!
//! | key | value |
//! |---|---|
//! | `table prefix (sid 2³¹, index 0) · number u64 BE · version suffix of Ts::ZERO` | the batch (`engine::batch`) |
//!
//! Numbers count from 1. The tree keeps the last one that it has applied as the apply state of range 0. The entry that its
//! checkpoint ends with stays, with an empty value: that is how a start knows a tree that is lost, or older than it was.

use std::path::Path;

use super::super::btree::BtreeEngine;
use super::super::lsm::LsmEngine;
use super::super::{ApplyState, Engine as _, Iter as _, RangeId, ReadMode, Snapshot as _, Space, WriteBatch};
use super::route::btree_span;
use crate::key::{BTREE_SIDS, table_prefix};
use crate::{Error, Result, Ts, mvcc};

const RANGE: RangeId = RangeId(0);
/// Entries that one write removes: commits wait behind it.
const TRIM_AT_ONCE: usize = 512;

fn key(number: u64) -> Vec<u8> {
    let mut key = table_prefix(BTREE_SIDS, 0);
    key.extend_from_slice(&number.to_be_bytes());
    mvcc::push_suffix(&mut key, Ts::ZERO);
    key
}

fn number_of(stored: &[u8]) -> Option<u64> {
    let number = u64::from_be_bytes(*mvcc::split(stored).ok()?.0.last_chunk()?);
    (key(number) == stored).then_some(number)
}

/// Adds an entry to a batch for the LSM.
pub(super) fn put(for_lsm: &mut WriteBatch, number: u64, entry: &WriteBatch) {
    for_lsm.put(Space::Data, &key(number), entry.as_bytes());
}

/// Gives the tree an entry.
pub(super) fn apply(btree: &BtreeEngine, number: u64, entry: &WriteBatch) -> Result<()> {
    btree.apply(&[(RANGE, entry, ApplyState { applied: number, term: 0 })])
}

/// The last entry that the tree has on disk; 0 before the first.
pub(super) fn durable(btree: &BtreeEngine) -> Result<u64> {
    Ok(btree.persisted(RANGE)?.unwrap_or_default().applied)
}

/// Gives a tree that was just opened in `dir` what it lacks. Returns the numbers of the first entry that is stored, or will be,
/// and of the last one.
pub(super) fn replay(lsm: &LsmEngine, btree: &BtreeEngine, dir: &Path) -> Result<(u64, u64)> {
    let mismatch = |what: String| Error::Corruption { path: dir.to_owned(), what };
    let (span, mut held) = (btree_span(), durable(btree)?);
    let mut entries = lsm.snapshot().iter(Space::Data, &span, ReadMode::Block)?;
    let (mut first, mut last) = (None, 0);
    let mut more = entries.seek_ge(&span.lo)?;
    while more {
        last =
            number_of(entries.key()).ok_or_else(|| mismatch("the LSM has rows of its tables".to_owned()))?;
        first.get_or_insert(last);
        if last > held {
            if last != held + 1 || entries.value().is_empty() {
                return Err(mismatch(format!(
                    "the B+tree is lost or older than the LSM: it ends at change {held}"
                )));
            }
            apply(btree, last, &WriteBatch::from_bytes(entries.value().to_vec())?)?;
            held = last;
        }
        more = entries.next()?;
    }
    if held > last {
        return Err(mismatch(format!("the B+tree holds change {held}, the LSM beside it ends at {last}")));
    }
    Ok((first.unwrap_or(1), last))
}

/// Removes the entries from `first` on that the tree has on disk. One by one: every later read of the LSM would pay for a
/// removed span.
pub(super) fn trim(lsm: &LsmEngine, btree: &BtreeEngine, first: &mut u64) -> Result<()> {
    let end = durable(btree)?;
    if end <= *first {
        return Ok(());
    }
    let mut batch = WriteBatch::new();
    put(&mut batch, end, &WriteBatch::new());
    for number in *first..end {
        batch.delete(Space::Data, &key(number));
        if batch.len() >= TRIM_AT_ONCE || number + 1 == end {
            lsm.apply_unlogged(&std::mem::take(&mut batch), ReadMode::Block)?;
            *first = number + 1;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_is_the_documented_picture() {
        let picture = [&[3, 0xF3, 0x80, 0, 0, 0, 0][..], &[0, 0, 0, 0, 0, 0, 1, 2], &[0xFF; 8]].concat();
        assert_eq!((key(0x102), number_of(&picture)), (picture.clone(), Some(0x102)));
        assert_eq!(number_of(&picture[1..]), None);
    }
}
