//! One page of the scan cache: ascending rows in one allocation.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use storage::Ts;
use storage::engine::Direction;

use super::Interval;
use txn_keys::{Key, KvBlock};

/// A new page has at most this many bytes of keys and rows. A write moves half of them.
pub(super) const PAGE_BYTES: usize = 4 << 10;
/// Writes may grow it to this size.
const MAX_BYTES: usize = 2 * PAGE_BYTES;
/// Bytes that a page costs beside its contents: its place in a tree that is half full, and the allocator's rounding.
const OVERHEAD: usize = 280;

pub(super) struct Page {
    /// The end of its interval. The beginning is its key among the pages.
    pub(super) hi: Key,
    /// No key in the interval has a version above it.
    pub(super) since: Ts,
    bytes: Vec<u8>,
    /// Where each key ends in `bytes`, and where its row does.
    ends: Vec<[u16; 2]>,
    /// Since the hand last passed.
    pub(super) is_referenced: AtomicBool,
}

/// Cuts the rows of an interval into pages, each with its first bound. `None`: a row is too large to be cached.
pub(super) fn paginate(
    interval: &Interval,
    direction: Direction,
    since: Ts,
    rows: &KvBlock,
) -> Option<Vec<(Key, Page)>> {
    let pair = |at: usize| {
        let at = if direction == Direction::Forward { at } else { rows.len() - 1 - at };
        (rows.key(at), rows.row(at))
    };
    let (mut pages, mut lo, mut first, mut bytes) = (vec![], interval.lo.clone(), 0, 0);
    for (at, (key, row)) in (0..rows.len()).map(pair).enumerate() {
        let size = Some(key.len() + row.len()).filter(|size| *size <= PAGE_BYTES)?;
        if bytes + size > PAGE_BYTES {
            let page = Page::new(Key::copy_from_slice(key), since, (first..at).map(pair));
            pages.push((std::mem::replace(&mut lo, page.hi.clone()), page));
            (first, bytes) = (at, 0);
        }
        bytes += size;
    }
    pages.push((lo, Page::new(interval.hi.clone(), since, (first..rows.len()).map(pair))));
    Some(pages)
}

impl Page {
    fn new<'r>(
        hi: Key,
        since: Ts,
        rows: impl ExactSizeIterator<Item = (&'r [u8], &'r [u8])> + Clone,
    ) -> Page {
        let mut bytes = Vec::with_capacity(rows.clone().map(|(key, row)| key.len() + row.len()).sum());
        let mut append = |part: &[u8]| {
            bytes.extend_from_slice(part);
            bytes.len() as u16
        };
        let ends = rows.map(|(key, row)| [append(key), append(row)]).collect();
        Page { hi, since, bytes, ends, is_referenced: AtomicBool::new(false) }
    }

    /// The page of some of its rows.
    pub(super) fn part(&self, rows: Range<usize>, hi: Key) -> Page {
        let is_referenced = self.is_referenced.load(Relaxed).into();
        Page { is_referenced, ..Page::new(hi, self.since, rows.map(|at| self.pair(at))) }
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn cost(&self, lo: &[u8]) -> usize {
        OVERHEAD
            + lo.len()
            + self.hi.len()
            + self.bytes.capacity()
            + self.ends.capacity() * size_of::<[u16; 2]>()
    }

    #[inline]
    fn start(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(0, |before| self.ends[before][1].into())
    }

    #[inline]
    pub(super) fn pair(&self, at: usize) -> (&[u8], &[u8]) {
        let [key, row] = self.ends[at].map(usize::from);
        (&self.bytes[self.start(at)..key], &self.bytes[key..row])
    }

    /// The number of its rows below a bound.
    pub(super) fn position(&self, bound: &[u8]) -> usize {
        let (mut lo, mut hi) = (0, self.len());
        while lo < hi {
            let middle = lo.midpoint(hi);
            (lo, hi) = if self.pair(middle).0 < bound { (middle + 1, hi) } else { (lo, middle) };
        }
        lo
    }

    /// Writes or deletes a row. `false`: the page has to go. It would be too large, or it has lost its last row: scans must not walk
    /// through the empty pages that a queue leaves behind.
    pub(super) fn set(&mut self, key: &[u8], ts: Ts, row: Option<&[u8]>) -> bool {
        let at = self.position(key);
        let old = at..at + usize::from(at < self.len() && self.pair(at).0 == key);
        let (start, end) = (self.start(old.start), self.start(old.end));
        let size = row.map_or(0, |row| key.len() + row.len());
        let (before, after) = (self.bytes.len(), self.bytes.len() - (end - start) + size);
        if after > MAX_BYTES || (after == 0 && before > 0) {
            return false;
        }
        self.since = self.since.max(ts);
        if after != before {
            self.bytes.resize(before.max(after), 0);
            self.bytes.copy_within(end..before, start + size);
            self.bytes.truncate(after);
            let shift = (after as u16).wrapping_sub(before as u16);
            self.ends[old.end..].as_flattened_mut().iter_mut().for_each(|end| *end = end.wrapping_add(shift));
        }
        if let Some(row) = row {
            let (own_key, own_row) = self.bytes[start..start + size].split_at_mut(key.len());
            own_key.copy_from_slice(key);
            own_row.copy_from_slice(row);
        }
        self.ends.splice(old, row.map(|_| [(start + key.len()) as u16, (start + size) as u16]));
        true
    }
}
