//! The scan cache: the newest rows of key intervals that queries have scanned, in order. A hit spares the engine's seek and the merge
//! of its levels.
//!
//! A page says: these are all the rows of its interval for a snapshot at or above its `since` that has closed its timestamp there.
//! 1. A scan takes a `Ticket`, then an engine snapshot. It fills the cache only if it has passed no version above its own snapshot,
//!    and no large transaction there is committed and not resolved.
//! 2. A version that is applied later advances the ticket's generation, so the fill is dropped, or else it finds the page.
//! 3. If it ends a commit that holds the key's latch, it is the newest, and `publish` writes it into the page before the latch is
//!    released. Any other change, such as a part of a parallel commit, removes the page (`invalidate`, `forget`).
//!
//! Order (all SeqCst): a change advances `generation`, then loads `has_pages`; a fill sets `has_pages`, then loads `generation`.
//!
//! Locks: one for the pages of each shard, held for one page or one fill. `hand` is taken before it.

mod page;
mod pages;

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};

use parking_lot::{Mutex, RwLock};
use storage::Ts;
use storage::engine::{Direction, Span};

use pages::Pages;
use txn_keys::{self as key, Key, KvBlock, Padded};

/// An index has all its pages in one shard.
const SHARDS: usize = 256;
/// A full cache takes one fill in so many. Hot intervals soon get in, and scans that never repeat pay little.
const ADMIT_EVERY: usize = 8;

#[derive(Default)]
struct Shard {
    generation: AtomicU64,
    has_pages: AtomicBool,
    pages: RwLock<Pages>,
}

/// Proves, when it is handed back with a fill, that the index did not change in between.
#[derive(Clone, Copy)]
pub struct Ticket {
    index: u64,
    generation: u64,
}

/// The keys from `lo` up to `hi`, all of one index.
pub struct Interval {
    pub lo: Key,
    pub hi: Key,
}

pub struct ScanCache {
    shards: Box<[Padded<Shard>]>,
    budget: AtomicUsize,
    bytes: AtomicUsize,
    fills_while_full: AtomicUsize,
    /// Of CLOCK eviction: a shard, and a key in it.
    hand: Mutex<(usize, Key)>,
}

impl ScanCache {
    pub fn new(budget: usize) -> ScanCache {
        let (bytes, fills_while_full, hand) = Default::default();
        ScanCache {
            shards: key::shards(SHARDS),
            budget: AtomicUsize::new(budget),
            bytes,
            fills_while_full,
            hand,
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    fn budget(&self) -> usize {
        self.budget.load(Relaxed)
    }

    /// Frees all pages, and takes no further one.
    pub fn disable(&self) {
        self.budget.store(0, Relaxed);
        self.forget(&[Span { lo: vec![], hi: vec![] }]);
    }

    /// `index`: the hash of its prefix, here and below.
    #[inline]
    pub fn has_pages(&self, index: u64) -> bool {
        self.shard(index).has_pages.load(SeqCst)
    }

    /// Appends the rows of `rest` from its near end on, up to the first key that no page covers or until `is_full`. Returns whether
    /// these were all.
    pub fn read(
        &self,
        index: u64,
        (mut rest, direction): (Interval, Direction),
        ts: Ts,
        is_full: impl Fn(&KvBlock) -> bool,
        out: &mut KvBlock,
    ) -> bool {
        while rest.lo < rest.hi {
            if !self.shard(index).pages.read().read(&mut rest, direction, ts, &is_full, out) {
                return false;
            }
        }
        true
    }

    #[inline]
    pub fn ticket(&self, index: u64) -> Ticket {
        Ticket { index, generation: self.shard(index).generation.load(SeqCst) }
    }

    /// Remembers all rows of an interval, which a scan at `ts` has found in `direction`.
    pub fn fill(&self, ticket: Ticket, (interval, direction): (Interval, Direction), ts: Ts, rows: &KvBlock) {
        let shard = self.shard(ticket.index);
        let is_current = || shard.generation.load(SeqCst) == ticket.generation;
        if interval.lo >= interval.hi || !is_current() || !self.admits(rows.bytes()) {
            return;
        }
        let Some(new) = page::paginate(&interval, direction, ts, rows) else { return };
        self.change(shard, |pages| {
            shard.has_pages.store(true, SeqCst);
            if is_current() {
                pages.replace(&interval, new);
            }
        });
        self.evict();
    }

    /// The newest version of a key has been applied by a commit of the in-flight map.
    pub fn publish(&self, key: &[u8], ts: Ts, row: Option<&[u8]>) {
        // Only fills run the clock hand, which may take long.
        self.on_change(key, |pages| {
            if self.bytes() > self.budget() { pages.remove_at(key) } else { pages.set(key, ts, row) }
        });
    }

    /// Any other version of the key has been applied or removed.
    pub fn invalidate(&self, key: &[u8]) {
        self.on_change(key, |pages| pages.remove_at(key));
    }

    /// Anything may have changed in these spans.
    pub fn forget(&self, spans: &[Span]) {
        for Padded(shard) in &self.shards {
            shard.generation.fetch_add(1, SeqCst);
            if shard.has_pages.load(SeqCst) {
                self.change(shard, |pages| spans.iter().for_each(|span| pages.remove_over(span)));
            }
        }
    }

    fn on_change(&self, key: &[u8], change: impl FnOnce(&mut Pages)) {
        let shard = self.shard(key::hash(key::index_prefix(key)));
        shard.generation.fetch_add(1, SeqCst);
        if shard.has_pages.load(SeqCst) {
            self.change(shard, change);
        }
    }

    fn change<R>(&self, shard: &Shard, change: impl FnOnce(&mut Pages) -> R) -> R {
        let mut pages = shard.pages.write();
        let before = pages.bytes();
        let result = change(&mut pages);
        if pages.bytes() != before {
            self.bytes.fetch_add(pages.bytes().wrapping_sub(before), Relaxed);
        }
        if pages.bytes() == 0 {
            shard.has_pages.store(false, SeqCst);
        }
        result
    }

    fn admits(&self, bytes: usize) -> bool {
        let is_full = self.bytes() + bytes + page::PAGE_BYTES > self.budget();
        bytes < self.budget() / 4
            && (!is_full || self.fills_while_full.fetch_add(1, Relaxed).is_multiple_of(ADMIT_EVERY))
    }

    fn evict(&self) {
        while self.bytes() > self.budget()
            && let Some(mut hand) = self.hand.try_lock()
        {
            let (at, from) = &*hand;
            let (shard, excess) = (&self.shards[*at].0, self.bytes().saturating_sub(self.budget()));
            let next =
                shard.has_pages.load(SeqCst).then(|| self.change(shard, |pages| pages.sweep(from, excess)));
            *hand = next.flatten().map_or_else(|| ((at + 1) % SHARDS, Key::default()), |next| (*at, next));
        }
    }

    #[inline]
    fn shard(&self, index: u64) -> &Shard {
        &self.shards[key::shard_of(index, SHARDS)].0
    }
}

#[cfg(test)]
mod tests;
