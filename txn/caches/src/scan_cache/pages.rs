//! The pages of one shard of the scan cache. Their intervals do not overlap.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::atomic::Ordering::Relaxed;

use storage::Ts;
use storage::engine::{Direction, Span};

use super::Interval;
use super::page::Page;
use txn_keys::{Key, KvBlock};

/// The clock hand passes at most this many pages under one lock.
const SWEEP_PAGES: usize = 64;

#[derive(Default)]
pub(super) struct Pages {
    /// By the beginnings of their intervals.
    map: BTreeMap<Key, Page>,
    bytes: usize,
}

impl Pages {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Appends the rows that the page at the near end of `rest` has of it, and moves that end past the page. `false`: there is no
    /// such page for the snapshot, or `out` was full before the last of them.
    pub(super) fn read(
        &self,
        rest: &mut Interval,
        direction: Direction,
        ts: Ts,
        is_full: impl Fn(&KvBlock) -> bool,
        out: &mut KvBlock,
    ) -> bool {
        let found = match direction {
            Direction::Forward => self.at(&rest.lo),
            Direction::Reverse => self.last(Excluded(&rest.hi)).filter(|(_, page)| rest.hi <= page.hi),
        };
        let Some((lo, page)) = found.filter(|(_, page)| page.since <= ts) else { return false };
        // A store would take the cache line away from the other cores.
        if !page.is_referenced.load(Relaxed) {
            page.is_referenced.store(true, Relaxed);
        }
        let first = if rest.lo <= *lo { 0 } else { page.position(&rest.lo) };
        let end = if page.hi <= rest.hi { page.len() } else { page.position(&rest.hi) };
        for taken in 0..end - first {
            if is_full(out) {
                return false;
            }
            let (key, row) =
                page.pair(if direction == Direction::Forward { first + taken } else { end - 1 - taken });
            out.push(key, row);
        }
        match direction {
            Direction::Forward => rest.lo = page.hi.clone(),
            Direction::Reverse => rest.hi = lo.clone(),
        }
        true
    }

    /// Puts new pages over an interval. Older ones keep what lies outside of it.
    pub(super) fn replace(&mut self, Interval { lo, hi }: &Interval, new: Vec<(Key, Page)>) {
        while let Some((first, page)) = self.take_last_over(lo, Excluded(hi)) {
            if *hi < page.hi {
                self.insert(hi.clone(), page.part(page.position(hi)..page.len(), page.hi.clone()));
            }
            if first < *lo {
                self.insert(first, page.part(0..page.position(lo), lo.clone()));
            }
        }
        new.into_iter().for_each(|(lo, page)| self.insert(lo, page));
    }

    /// Writes the newest version of a key into its page, if it has one.
    pub(super) fn set(&mut self, key: &[u8], ts: Ts, row: Option<&[u8]>) {
        let last = self.map.range_mut::<[u8], _>((Unbounded, Included(key))).next_back();
        let Some((lo, page)) = last.filter(|(_, page)| *key < *page.hi) else { return };
        let before = page.cost(lo);
        match page.set(key, ts, row) {
            true => self.bytes = self.bytes - before + page.cost(lo),
            false => self.remove_at(key),
        }
    }

    pub(super) fn remove_at(&mut self, key: &[u8]) {
        self.take_last_over(key, Included(key));
    }

    /// Removes every page that overlaps a span.
    pub(super) fn remove_over(&mut self, Span { lo, hi }: &Span) {
        while self.take_last_over(lo, if hi.is_empty() { Unbounded } else { Excluded(hi) }).is_some() {}
    }

    /// Moves the clock hand on from a key, and evicts up to about `bytes`. Returns where it has stopped; `None` at the end.
    pub(super) fn sweep(&mut self, from: &Key, bytes: usize) -> Option<Key> {
        let (mut unused, mut freed, mut pages) = (vec![], 0, self.map.range_mut::<Key, _>(from..));
        for (lo, page) in pages.by_ref().take(SWEEP_PAGES) {
            if !std::mem::take(page.is_referenced.get_mut()) {
                unused.push(lo.clone());
                freed += page.cost(lo);
            }
            if freed >= bytes {
                break;
            }
        }
        let next = pages.next().map(|(lo, _)| lo.clone());
        unused.iter().for_each(|lo| self.remove_at(lo));
        next
    }

    fn at(&self, key: &[u8]) -> Option<(&Key, &Page)> {
        self.last(Included(key)).filter(|(_, page)| *key < *page.hi)
    }

    /// The last page that begins within a bound.
    fn last(&self, bound: Bound<&[u8]>) -> Option<(&Key, &Page)> {
        self.map.range::<[u8], _>((Unbounded, bound)).next_back()
    }

    fn take_last_over(&mut self, lo: &[u8], hi: Bound<&[u8]>) -> Option<(Key, Page)> {
        let first = self.last(hi).filter(|(_, page)| *lo < *page.hi)?.0.clone();
        let page = self.map.remove(&first)?;
        self.bytes -= page.cost(&first);
        Some((first, page))
    }

    fn insert(&mut self, lo: Key, page: Page) {
        self.bytes += page.cost(&lo);
        self.map.insert(lo, page);
    }
}
