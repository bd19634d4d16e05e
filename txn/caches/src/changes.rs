//! When each index changed last, so that what was made of its rows (columns cached in memory) can be distinguished from what
//! has to be rebuilt.
//!
//! Invariant: two views of a span with the same stamp see the same rows. Why: a view gets a stamp only when it sees the newest
//! version of every key (`newest` lies at or below its snapshot) and has no writes of its own there. A commit is noted before
//! it leaves the in-flight map, so a reader that has closed its timestamp for the span knows of every commit that it must see.
//!
//! Order (all SeqCst): a change raises `newest`, then `count`; a reader loads `count`, then `newest`. So a
//! stamp that counts a change is given only to views that see it.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use storage::Ts;

use txn_keys::{self as key, Coverage, Padded};

/// Indexes share marks: a neighbour's change only makes a stamp new that need not be.
const INDEXES: usize = 1024;

#[derive(Default)]
struct ChangeCounter {
    count: AtomicU64,
    newest: AtomicU64,
}

pub struct Changes {
    indexes: Box<[Padded<ChangeCounter>]>,
    /// Changes that may touch any index.
    all: Padded<ChangeCounter>,
    /// Changes whose timestamps are unknown. Nothing gets a stamp while there are any.
    gaps: AtomicU64,
}

/// Names the contents of a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    index: u64,
    all: u64,
}

impl Default for Changes {
    fn default() -> Changes {
        Changes { indexes: key::shards(INDEXES), all: Padded::default(), gaps: AtomicU64::new(0) }
    }
}

impl Changes {
    /// A change at `ts` of the index whose prefix has this hash has been applied.
    #[inline]
    pub fn note(&self, prefix: u64, ts: Ts) {
        self.indexes[key::shard_of(prefix, INDEXES)].0.note(ts);
    }

    pub fn note_all(&self, ts: Ts) {
        self.all.0.note(ts);
    }

    pub fn open_gap(&self) {
        self.gaps.fetch_add(1, SeqCst);
    }

    pub fn gaps(&self) -> u64 {
        self.gaps.load(SeqCst)
    }

    /// `ts` was issued after so many gaps had been opened.
    pub fn close_gaps(&self, gaps: u64, ts: Ts) {
        self.note_all(ts);
        self.gaps.fetch_sub(gaps, SeqCst);
    }

    /// At or above every version of an index that has been applied.
    #[inline]
    pub fn newest(&self, coverage: Coverage) -> Ts {
        let (Coverage::Index(prefix), 0) = (coverage, self.gaps()) else { return Ts::MAX };
        let index = &self.indexes[key::shard_of(prefix, INDEXES)].0;
        Ts(index.newest.load(SeqCst).max(self.all.0.newest.load(SeqCst)))
    }

    /// The stamp of a view at `ts`; `None` when something newer has been applied.
    #[inline]
    pub fn stamp(&self, coverage: Coverage, ts: Ts) -> Option<Stamp> {
        let (Coverage::Index(prefix), 0) = (coverage, self.gaps()) else { return None };
        let index = self.indexes[key::shard_of(prefix, INDEXES)].0.seen_by(ts)?;
        Some(Stamp { index, all: self.all.0.seen_by(ts)? })
    }
}

impl ChangeCounter {
    #[inline]
    fn note(&self, ts: Ts) {
        self.newest.fetch_max(ts.0, SeqCst);
        self.count.fetch_add(1, SeqCst);
    }

    #[inline]
    fn seen_by(&self, ts: Ts) -> Option<u64> {
        let count = self.count.load(SeqCst);
        (self.newest.load(SeqCst) <= ts.0).then_some(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stamp_is_for_views_of_the_newest_state_and_ends_with_a_change() {
        let changes = Changes::default();
        let (mine, other) = (Coverage::Index(1 << 44), Coverage::Index(2 << 44));
        changes.note(1 << 44, Ts(5));
        assert_eq!(changes.stamp(mine, Ts(4)), None);
        let stamp = changes.stamp(mine, Ts(5)).unwrap();
        assert_eq!(changes.stamp(mine, Ts(9)), Some(stamp));
        let neighbour = changes.stamp(other, Ts(9)).unwrap();
        changes.note(1 << 44, Ts(7));
        assert_ne!(changes.stamp(mine, Ts(9)), Some(stamp));
        assert_eq!(changes.stamp(other, Ts(9)), Some(neighbour));
        changes.note_all(Ts(8));
        assert_ne!(changes.stamp(other, Ts(9)), Some(neighbour));
        assert_eq!(changes.stamp(Coverage::All, Ts(9)), None);
    }
}
