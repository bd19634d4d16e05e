//! The write buffer of a transaction: what it wrote, in key order, with enough history for savepoints
//! and for statements that must not see their own writes.
//!
//! Every write has a position, a number that only grows. A view of the buffer is a limit: it sees the
//! newest write of each key below that position. So a statement's view is one number, a savepoint is one
//! number, and rolling back removes the writes at or above one. Positions are never used twice: an old
//! view of writes that were rolled back sees nothing of what came later.
//!
//! A write replaces the key's last one in place if no view or savepoint lies between the two; otherwise
//! both stay. So do a delete and a row next to it: `key_changes` is made from them.
//!
//! A load gathers its writes in a `run` instead.

pub mod key_changes;
pub mod run;

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use parking_lot::Mutex;
use smallvec::SmallVec;
use storage::engine::{Direction, Span};
use storage::mvcc::{self, TxnTag, Version};
use txn_keys::Key;

/// Bytes that a write costs beside its key and row: its place in the map, and two allocations.
const WRITE_OVERHEAD: usize = 200;

/// `approx_keys` ignores so many writes.
const UNCOUNTED_WRITES: usize = 64;

/// A place in the sequence of a transaction's writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Position(pub u64);

/// One write of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub at: Position,
    /// `None` deletes.
    pub row: Option<Bytes>,
    pub expect: Expect,
    /// A list of `key_changes`: in the buffer that of this write, at commit that of all writes of the key.
    pub key_changes: Option<Box<Key>>,
}

impl Write {
    /// Inserted and deleted by the same transaction: there is nothing to mark as deleted.
    #[inline]
    pub fn is_nothing(&self) -> bool {
        self.row.is_none() && self.key_changes.is_none() && matches!(self.expect, Expect::Absent { .. })
    }

    /// Appends the write as the value of a version.
    #[inline]
    pub fn push_version(&self, out: &mut Vec<u8>, tag: TxnTag) {
        let version = Version { tag, row: self.row.as_deref() };
        match &self.key_changes {
            None => mvcc::push_version(out, version),
            Some(to) => mvcc::push_moved(out, version, to),
        }
    }
}

/// What must hold of a key's committed state when the write commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// Nothing beyond the isolation level and the required reads.
    Any,
    /// Nothing at all, see `Transaction::put_own`.
    Own,
    /// No live row; the tag names the constraint that fails otherwise.
    Absent { constraint: u32 },
    /// The transaction inserted a key over its own live row: it cannot commit.
    Never { constraint: u32 },
}

#[derive(Debug, Default)]
pub struct Buffer {
    keys: BTreeMap<Key, SmallVec<Write, 1>>,
    /// The position of the next write.
    next: u64,
    /// Writes below this position are visible to somebody and stay as they are.
    frozen: Position,
    bytes: usize,
    /// Positions of the open savepoints, ascending.
    savepoints: Vec<Position>,
    /// Keys written since the oldest open savepoint, with their positions, ascending.
    log: Vec<(Position, Key)>,
    /// How often all writes have moved elsewhere.
    generation: u64,
    /// By prefix: its keys, and the position from which they are counted again.
    counts: Mutex<BTreeMap<Vec<u8>, (usize, u64)>>,
}

impl Buffer {
    #[inline]
    pub fn put(&mut self, key: Key, row: Bytes) {
        self.write(key, Some(row), None, inherited(Expect::Any));
    }

    /// Puts a row under a key that nobody else writes.
    #[inline]
    pub fn put_own(&mut self, key: Key, row: Bytes) {
        self.write(key, Some(row), None, inherited(Expect::Own));
    }

    #[inline]
    pub fn delete(&mut self, key: Key) {
        self.write(key, None, None, inherited(Expect::Any));
    }

    /// The row under a key that the transaction has deleted just now went to another key.
    pub fn moved(&mut self, key: Key, to: Key) {
        let Some(Write { row, expect, .. }) = self.newest(&key).cloned() else { return };
        let mut list = vec![];
        key_changes::push(&mut list, self.position(), &to);
        self.write(key, row, Some(Box::new(list.into())), |_| expect);
    }

    /// Deletes a key that nobody else writes.
    #[inline]
    pub fn delete_own(&mut self, key: Key) {
        self.write(key, None, None, inherited(Expect::Own));
    }

    /// Puts a row whose key must be new. Over an own delete it is an ordinary put: the delete has
    /// brought its own expectation.
    pub fn insert(&mut self, key: Key, row: Bytes, constraint: u32) {
        self.write(key, Some(row), None, |newest| match newest {
            None => Expect::Absent { constraint },
            Some(Write { row: None, expect, .. }) => *expect,
            Some(Write { row: Some(_), .. }) => Expect::Never { constraint },
        });
    }

    /// A write with the expectation that it had before.
    pub fn restore(&mut self, key: Key, row: Option<Bytes>, expect: Expect, key_changes: Option<Box<Key>>) {
        self.write(key, row, key_changes, |_| expect);
    }

    /// The limit of a view that sees everything written so far.
    #[inline]
    pub fn freeze(&mut self) -> Position {
        self.frozen = Position(self.next);
        self.frozen
    }

    /// Opens a savepoint at the current position.
    pub fn savepoint(&mut self) -> Position {
        let at = self.freeze();
        self.savepoints.push(at);
        // Two savepoints at one position could not be distinguished.
        self.next += 1;
        at
    }

    /// Drops the savepoint and those inside of it; their writes stay.
    pub fn release(&mut self, savepoint: Position) {
        self.savepoints.retain(|open| *open < savepoint);
        if self.savepoints.is_empty() {
            self.log = Vec::new();
        }
    }

    /// Removes every write since the savepoint, which stays open; those inside of it are dropped.
    pub fn rollback_to(&mut self, savepoint: Position) {
        self.savepoints.retain(|open| *open <= savepoint);
        let from = self.log.partition_point(|(at, _)| *at < savepoint);
        for (_, key) in self.log.split_off(from) {
            self.truncate(&key, savepoint);
        }
        self.freeze();
    }

    /// The newest write of `key` below `limit`.
    #[inline]
    pub fn get(&self, key: &[u8], limit: Position) -> Option<&Write> {
        self.keys.get(key)?.iter().rev().find(|write| write.at < limit)
    }

    /// The newest write of `key`.
    #[inline]
    pub fn newest(&self, key: &[u8]) -> Option<&Write> {
        self.keys.get(key)?.last()
    }

    /// The oldest write of `key` that is kept.
    pub fn oldest(&self, key: &[u8]) -> Option<&Write> {
        self.keys.get(key)?.first()
    }

    /// The next `n` keys of `span` in `direction`, after `after` if there is one, that have a write
    /// below `limit`.
    pub fn page(
        &self,
        span: &Span,
        direction: Direction,
        after: Option<&Key>,
        limit: Position,
        n: usize,
    ) -> Vec<(Key, Option<Bytes>)> {
        let lo: Bound<&[u8]> = match (after, direction) {
            (Some(after), Direction::Forward) => Bound::Excluded(after),
            _ => Bound::Included(&span.lo),
        };
        let hi: Bound<&[u8]> = match (after, direction) {
            (Some(after), Direction::Reverse) => Bound::Excluded(after),
            _ if span.hi.is_empty() => Bound::Unbounded,
            _ => Bound::Excluded(&span.hi),
        };
        if is_empty(lo, hi) {
            return vec![];
        }
        let visible = |(key, writes): (&Key, &SmallVec<Write, 1>)| {
            let write = writes.iter().rev().find(|write| write.at < limit)?;
            Some((key.clone(), write.row.clone()))
        };
        let range = self.keys.range::<[u8], _>((lo, hi));
        match direction {
            Direction::Forward => range.filter_map(visible).take(n).collect(),
            Direction::Reverse => range.rev().filter_map(visible).take(n).collect(),
        }
    }

    /// About how many keys with a prefix are written. They are counted again when there may be half as many more.
    pub fn approx_keys(&self, prefix: &[u8]) -> usize {
        if self.keys.len() <= UNCOUNTED_WRITES {
            return 0;
        }
        let mut counts = self.counts.lock();
        if let Some((count, _)) = counts.get(prefix).filter(|(_, until)| self.next < *until) {
            return *count;
        }
        let from = self.keys.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        let count = from.take_while(|(key, _)| key.starts_with(prefix)).count();
        counts.insert(prefix.to_vec(), (count, self.next + (UNCOUNTED_WRITES + count / 2) as u64));
        count
    }

    /// Every key with all its writes, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &[Write])> {
        self.keys.iter().map(|(key, writes)| (key, &writes[..]))
    }

    /// Removes all writes of a span, whoever sees them.
    pub fn forget(&mut self, span: &Span) {
        let mut inside = self.keys.split_off(&span.lo[..]);
        if !span.hi.is_empty() {
            self.keys.append(&mut inside.split_off(&span.hi[..]));
        }
        let costs = inside.iter().flat_map(|(key, writes)| writes.iter().map(|write| cost(key, write)));
        self.bytes -= costs.sum::<usize>();
    }

    /// Removes all writes; positions go on.
    pub fn take(&mut self) -> BTreeMap<Key, SmallVec<Write, 1>> {
        self.bytes = 0;
        self.log = Vec::new();
        std::mem::take(&mut self.keys)
    }

    /// All writes are in the spill area of a large transaction now. Returns the position of the next one.
    pub fn spilled(&mut self) -> Position {
        self.take();
        self.generation += 1;
        // No two spills have the same position.
        self.next += 1;
        self.freeze()
    }

    /// A run of writes goes to the spill area bypassing the buffer, all at the position that this returns.
    pub fn spilled_run(&mut self) -> Position {
        let at = Position(self.next);
        self.next += 1;
        self.generation += 1;
        at
    }

    /// Later writes lie behind those of another buffer, which has come so far.
    pub fn continue_at(&mut self, position: Position) {
        self.next = self.next.max(position.0);
    }

    /// Changes when writes have moved to a spill area.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    pub fn position(&self) -> Position {
        Position(self.next)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// `expect` gets the key's newest write.
    fn write(
        &mut self,
        key: Key,
        row: Option<Bytes>,
        key_changes: Option<Box<Key>>,
        expect: impl FnOnce(Option<&Write>) -> Expect,
    ) {
        let writes = self.keys.entry(key.clone()).or_default();
        let write = Write { at: Position(self.next), row, expect: expect(writes.last()), key_changes };
        self.next += 1;
        if !self.savepoints.is_empty() {
            self.log.push((write.at, key.clone()));
        }
        self.bytes += cost(&key, &write);
        let is_key_change = |last: &Write| {
            last.key_changes.is_some()
                || last.row.is_some() != write.row.is_some() && last.expect != Expect::Own
        };
        if writes.last().is_some_and(|last| last.at >= self.frozen && !is_key_change(last)) {
            let last = writes.pop().expect("just seen");
            self.bytes -= cost(&key, &last);
        }
        writes.push(write);
    }

    fn truncate(&mut self, key: &Key, from: Position) {
        let Some(writes) = self.keys.get_mut(key) else { return };
        let dropped = writes.iter().filter(|write| write.at >= from).map(|write| cost(key, write));
        self.bytes -= dropped.sum::<usize>();
        writes.retain(|write| write.at < from);
        if writes.is_empty() {
            self.keys.remove(key);
        }
    }
}

/// The expectation of a key's newest write, or else `first`.
fn inherited(first: Expect) -> impl FnOnce(Option<&Write>) -> Expect {
    move |newest| newest.map_or(first, |write| write.expect)
}

/// `BTreeMap::range` panics on these.
fn is_empty(lo: Bound<&[u8]>, hi: Bound<&[u8]>) -> bool {
    match (lo, hi) {
        (Bound::Excluded(lo) | Bound::Included(lo), Bound::Excluded(hi)) => lo >= hi,
        _ => false,
    }
}

fn cost(key: &Key, write: &Write) -> usize {
    WRITE_OVERHEAD + key.len() + write.row.as_ref().map_or(0, |row| row.len())
}

#[cfg(test)]
mod tests;
