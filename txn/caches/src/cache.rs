//! The hot row cache: key -> its newest committed version (or that it has none).
//!
//! Exactness. Invariant: while a reader at `S` that has passed the in-flight check looks up a key, an entry found for it is the
//! newest version with a timestamp at or below `S`, provided the entry's own timestamp is at or below `S`. Why:
//! 1. An entry is written by the application of a commit (`publish`: its version is newer than every
//!    other one of the key, as validation under the key's latch made sure) or by a reader that read the
//!    key's newest version from an engine snapshot (`fill`).
//! 2. `publish` runs before the commit leaves the in-flight map. A reader at or above the commit's
//!    timestamp waits for that, so it never meets an entry that is older than a version it must see.
//! 3. A fill could be late: its snapshot was taken before a commit that has been published (and perhaps
//!    evicted) since. So a reader takes a `Ticket` before its snapshot, every publication advances the
//!    generation that the ticket carries, and a fill with a ticket of an older generation is dropped.
//! 4. A large transaction that commits by its record calls `forget`, which advances all generations and
//!    invalidates every entry of its spans, before it leaves its fence. Such an entry goes when it is next looked up
//!    (`invalidations`).
//!
//! Each `shard` keeps its own part of the budget.
//!
//! Locks: one short mutex a shard, and under it that of `invalidations`. Generation counters are atomics.

mod invalidations;
mod shard;

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};

use parking_lot::Mutex;
use storage::Ts;
use storage::engine::Span;
use storage::engine::Value;
use storage::mvcc::{TxnTag, Version};

use invalidations::Invalidations;
use shard::Shard;
use txn_keys::{self as key, Padded};

const SHARDS: usize = 256;
const GENERATIONS: usize = 4096;

/// The newest committed version of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Newest {
    /// `Ts::ZERO` if the key never had a version.
    pub ts: Ts,
    pub tag: TxnTag,
    /// `None`: deleted, or never there.
    pub row: Option<Value>,
}

impl Newest {
    pub const NEVER: Newest = Newest { ts: Ts::ZERO, tag: TxnTag(0), row: None };

    #[inline]
    pub fn version(&self) -> (Ts, Version<'_>) {
        (self.ts, Version { tag: self.tag, row: self.row.as_deref() })
    }
}

/// Proves, when it is handed back with a fill, that the key did not change in between.
#[derive(Clone, Copy, Debug)]
pub struct Ticket(u64);

pub struct RowCache {
    shards: Box<[Padded<Mutex<Shard>>]>,
    generations: Box<[AtomicU64]>,
    invalidations: Invalidations,
    /// Bytes of one shard; 0 turns the cache off.
    budget: AtomicUsize,
}

impl RowCache {
    pub fn new(bytes: usize) -> RowCache {
        RowCache {
            shards: key::shards(SHARDS),
            generations: (0..GENERATIONS).map(|_| AtomicU64::new(0)).collect(),
            invalidations: Invalidations::default(),
            budget: AtomicUsize::new(bytes / SHARDS),
        }
    }

    pub fn get(&self, hash: u64, key: &[u8]) -> Option<Newest> {
        self.look(hash, key, |ts, Version { tag, row }| Newest {
            ts,
            tag,
            row: row.map(Value::copy_from_slice),
        })
    }

    /// Looks at a key's entry in place, under the lock of its shard: keep it short.
    pub fn look<R>(&self, hash: u64, key: &[u8], look: impl FnOnce(Ts, Version<'_>) -> R) -> Option<R> {
        let mut shard = self.shard(hash).lock();
        let (epoch, entry) = (self.invalidations.epoch(), shard.touch(hash, key)?);
        if entry.epoch != epoch {
            if self.invalidations.has_hit(key, entry.epoch) {
                shard.remove(hash, key);
                return None;
            }
            entry.epoch = epoch;
        }
        let (ts, version) = entry.version();
        Some(look(ts, version))
    }

    /// Frees all entries, and takes no further one.
    pub fn disable(&self) {
        self.budget.store(0, Relaxed);
        self.shards.iter().for_each(|Padded(shard)| *shard.lock() = Shard::default());
    }

    /// About what all entries take.
    pub fn bytes(&self) -> usize {
        self.shards.iter().map(|Padded(shard)| shard.lock().bytes()).sum()
    }

    #[inline]
    pub fn ticket(&self, hash: u64) -> Ticket {
        Ticket(self.generation(hash).load(SeqCst))
    }

    /// Remembers what a reader found, unless the key may have changed since its ticket.
    pub fn fill(&self, hash: u64, key: &[u8], ticket: Ticket, newest: &Newest) {
        let mut shard = self.shard(hash).lock();
        // Before the generation, which `forget` advances first.
        let epoch = self.invalidations.epoch();
        // Under the shard's lock: a publication advances the generation before it takes this lock.
        if self.generation(hash).load(SeqCst) == ticket.0 && shard.touch(hash, key).is_none() {
            shard.insert(hash, key, newest.version(), epoch, self.budget.load(Relaxed));
        }
    }

    /// The newest version of a key has been applied by a commit of the in-flight map.
    pub fn publish(&self, key: &[u8], newest: (Ts, Version<'_>), add: bool) {
        let hash = key::hash(key);
        self.generation(hash).fetch_add(1, SeqCst);
        let mut shard = self.shard(hash).lock();
        let epoch = self.invalidations.epoch();
        if let Some(known) = shard.touch(hash, key) {
            debug_assert!(known.version().0 <= newest.0 || self.invalidations.has_hit(key, known.epoch));
            if known.overwrite(newest, epoch) {
                return;
            }
            shard.remove(hash, key);
        } else if !add {
            return;
        }
        shard.insert(hash, key, newest, epoch, self.budget.load(Relaxed));
    }

    /// A version of the key has been applied that need not be the newest one: forget the key.
    pub fn invalidate(&self, key: &[u8]) {
        let hash = key::hash(key);
        self.generation(hash).fetch_add(1, SeqCst);
        self.shard(hash).lock().remove(hash, key);
    }

    /// Forgets every key of the spans. Its cost does not depend on the size of the cache.
    pub fn forget(&self, spans: &[Span]) {
        for generation in &self.generations {
            generation.fetch_add(1, SeqCst);
        }
        self.invalidations.add(spans);
    }

    #[inline]
    fn shard(&self, hash: u64) -> &Mutex<Shard> {
        &self.shards[key::shard_of(hash, SHARDS)].0
    }

    #[inline]
    fn generation(&self, hash: u64) -> &AtomicU64 {
        &self.generations[key::shard_of(hash, GENERATIONS)]
    }
}

#[cfg(test)]
mod tests;
