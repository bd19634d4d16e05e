//! The rows that have one term of an inverted index, in key order, read on demand.
//!
//! Each block is a scan of its own that begins at the row which is requested. Blocks grow while their entries are used and
//! shrink while they are jumped over, so a common term beside a rare one costs a seek for each row of the rare one.

use sql_catalog::txn_error;
use sql_types::Result;
use std::cmp::Ordering;
use storage::engine::{Direction, Span};
use storage::key::prefix_end;
use txn::{KvBlock, ReadView, Scan};

/// Entries of a block.
const FEWEST: usize = 8;
const MAX: usize = 1024;
/// A seek takes about as long as reading so many entries.
const SEEK_COST: usize = 16;
/// A SERIALIZABLE transaction remembers every scan. After so many of one term, the last one goes on to the end.
const MAX_REMEMBERED: usize = 256;

/// A row in the order of all rows. Its first eight bytes decide most comparisons, without a call of `memcmp`.
#[derive(Clone, Copy)]
pub(super) struct Place<'r> {
    head: u64,
    pub(super) row: &'r [u8],
}

impl Place<'_> {
    #[inline]
    pub(super) fn of(row: &[u8]) -> Place<'_> {
        let padded = || (0..8).fold(0, |head, at| head << 8 | u64::from(row.get(at).copied().unwrap_or(0)));
        Place { head: row.first_chunk().map_or_else(padded, |head| u64::from_be_bytes(*head)), row }
    }
}

impl Ord for Place<'_> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.head.cmp(&other.head).then_with(|| {
            match self.row.len().min(other.row.len()) > size_of::<u64>() {
                true => self.row.cmp(other.row),
                // The shorter one is a prefix of the other.
                false => self.row.len().cmp(&other.row.len()),
            }
        })
    }
}

impl PartialOrd for Place<'_> {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Place<'_> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Place<'_> {}

/// A row is the columns' part of its key.
#[derive(Default)]
pub(super) struct Postings {
    /// What precedes the row in the keys of `block`.
    prefix: Vec<u8>,
    block: KvBlock,
    at: usize,
    /// That of the entry at `at`.
    head: u64,
    /// How often a seek that moved was served from the block.
    uses: usize,
    /// Entries that the block was to have.
    ahead: usize,
    /// No row comes behind the block.
    ended: bool,
    scans: usize,
    /// The scan that goes on.
    last: Option<Scan>,
}

impl Postings {
    /// Those of the entries whose keys begin with `prefix`.
    pub(super) fn of(prefix: Vec<u8>) -> Postings {
        Postings { prefix, ..Postings::default() }
    }

    /// Rows that have been read already, in any order.
    pub(super) fn listed(rows: &KvBlock) -> Postings {
        let mut sorted: Vec<&[u8]> = rows.iter().map(|(row, _)| row).collect();
        sorted.sort_unstable();
        let mut block = KvBlock::default();
        sorted.into_iter().for_each(|row| block.push(row, &[]));
        let mut listed = Postings { block, ended: true, ..Postings::default() };
        listed.move_to(0);
        listed
    }

    /// The row where the last seek has ended; `None`: there was none any more.
    #[inline]
    pub(super) fn place(&self) -> Option<Place<'_>> {
        self.row().map(|row| Place { head: self.head, row })
    }

    #[inline]
    fn row(&self) -> Option<&[u8]> {
        (self.at < self.block.len()).then(|| &self.block.key(self.at)[self.prefix.len()..])
    }

    #[inline]
    fn move_to(&mut self, at: usize) {
        self.at = at;
        self.head = self.row().map_or(0, |row| Place::of(row).head);
    }

    /// Goes to the first row at or behind `target`, which never goes back. `false`: that needs `read` first.
    #[inline]
    pub(super) fn seek(&mut self, target: Place<'_>) -> bool {
        let from = self.at;
        while self.head <= target.head && self.place().is_some_and(|place| place < target) {
            self.move_to(self.at + 1);
        }
        self.uses += usize::from(self.at > from);
        self.ended || self.at < self.block.len()
    }

    /// Reads a block on the way to `target`, of `max_bytes` or one entry more.
    pub(super) async fn read(&mut self, view: &ReadView, target: &[u8], max_bytes: usize) -> Result<()> {
        let was_used = self.uses > 2 && self.uses * SEEK_COST >= self.block.len();
        let ahead = if was_used || self.last.is_some() { self.ahead * 2 } else { self.ahead / 2 };
        (self.ahead, self.uses) = (ahead.clamp(FEWEST, MAX), 0);
        let mut scan = self.last.take().unwrap_or_else(|| {
            let rest = Span { lo: [&self.prefix[..], target].concat(), hi: prefix_end(&self.prefix) };
            view.scan(rest, Direction::Forward).caching()
        });
        self.ended = !scan.next_block(self.ahead, max_bytes, &mut self.block).await.map_err(txn_error)?
            || scan.is_at_end();
        self.move_to(0);
        self.scans += 1;
        if self.scans >= MAX_REMEMBERED && view.remembers_reads() {
            self.last = Some(scan);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_sort_as_their_bytes() {
        let rows: [&[u8]; 9] =
            [b"", b"\0", b"a", b"a\0", b"abcdefgh", b"abcdefgh\0", b"abcdefgh\0\0", b"abcdefghi", b"b"];
        for (a, b) in rows.iter().flat_map(|a| rows.iter().map(move |b| (a, b))) {
            assert_eq!(Place::of(a).cmp(&Place::of(b)), a.cmp(b), "{a:?} and {b:?}");
        }
    }
}
