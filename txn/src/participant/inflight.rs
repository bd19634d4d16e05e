//! The commits in progress, by key: writers use them as latches, and readers find the commits to wait for.
//!
//! A commit owns one `CommitSlot` and publishes it under every key that it writes, in key order. The
//! entry is the key's latch: another writer of the key queues behind it, first come first served. Since
//! everybody latches in key order, latches never deadlock.
//!
//! The slot goes through three states: latching (its timestamp will be taken later, so it will lie above every timestamp issued
//! so far), stamping (a timestamp is being taken right now: a few atomic operations, no lock, no wait), stamped. A reader at
//! `S` therefore needs to wait only for a slot that is stamped at or below `S`; while stamping it spins. The wait ends when the
//! commit is applied or aborted.
//!
//! On a gateway the timestamp comes from another node. While it is *requested*, a reader waits, unless its snapshot is one that
//! the node had before the request. That wait ends with the timestamp, if it lies above the snapshot.
//!
//! A stamped commit may wait for another commit of a key that it depends on, only if that one is stamped
//! below it: the waits run from larger to smaller timestamps, so they cannot form a cycle either.
//!
//! Locks: one short mutex a shard of keys; nothing else is locked while it is held, but a shard of the
//! row cache or the scan cache in `finish`.

use std::collections::VecDeque;
use std::collections::hash_map::Entry as MapEntry;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use storage::Ts;
use storage::engine::{RangeId, Span};
use tokio::sync::{Notify, oneshot};
use txn_keys::{Coverage, Key, Padded};

use crate::sync::{AtomicBool, AtomicU64, AtomicUsize, Mutex, SeqCst, spin_loop, yield_now};

const SHARDS: usize = 256;
const INDEXES: usize = 256;

const LATCHING: u64 = 0;
const STAMPING: u64 = 1;
const REQUESTED: u64 = 2;

/// One commit in progress.
pub(crate) struct CommitSlot {
    stamp: AtomicU64,
    /// Its versions come one after the other: none of them counts before all are there.
    divided: AtomicBool,
    /// The unavailable range without which it cannot be decided, or zero.
    stuck_on: AtomicU64,
    /// A timestamp that is requested will lie above this one.
    above: AtomicU64,
    /// The commit gives up its keys range by range before it is done.
    partly_released: AtomicBool,
    done: AtomicBool,
    ended: Notify,
}

impl CommitSlot {
    pub(crate) fn new() -> Arc<CommitSlot> {
        CommitSlot::of(false)
    }

    /// Of a commit that may have more parts than this node sees.
    pub(crate) fn divided() -> Arc<CommitSlot> {
        CommitSlot::of(true)
    }

    fn of(is_divided: bool) -> Arc<CommitSlot> {
        Arc::new(CommitSlot {
            stamp: AtomicU64::new(LATCHING),
            divided: AtomicBool::new(is_divided),
            stuck_on: AtomicU64::new(0),
            above: AtomicU64::new(0),
            partly_released: AtomicBool::new(false),
            done: AtomicBool::new(false),
            ended: Notify::new(),
        })
    }

    pub(crate) fn set_stuck(&self, range: Option<RangeId>) {
        self.stuck_on.store(range.map_or(0, |range| range.0), SeqCst);
        self.ended.notify_waiters();
    }

    /// The unavailable range without which the commit cannot be decided. Only one without a coordinator has that.
    pub(crate) fn stuck_on(&self) -> Option<RangeId> {
        Some(RangeId(self.stuck_on.load(SeqCst))).filter(|range| range.0 != 0)
    }

    /// Must be called before the request for a timestamp leaves; `issued` is any that the oracle has issued.
    pub(crate) fn request_stamp(&self, issued: Ts) {
        self.above.store(issued.0, SeqCst);
        self.stamp.store(REQUESTED, SeqCst);
    }

    /// The requested timestamp has come.
    pub(crate) fn stamp_requested(&self, ts: Ts) {
        self.stamp(ts);
        self.ended.notify_waiters();
    }

    pub(crate) fn stamp(&self, ts: Ts) {
        debug_assert!(ts.0 > REQUESTED, "the oracle starts far above");
        self.stamp.store(ts.0, SeqCst);
    }

    /// Gives the commit a timestamp above all reads that were `served` of its keys. Timestamps come from the oracle
    /// only (`next`): a later one is taken, never computed. Meanwhile readers of the keys spin: the two look at atomics
    /// and wait for nothing.
    pub(crate) fn stamp_above<E>(
        &self,
        served: impl Fn() -> Ts,
        mut next: impl FnMut() -> Result<Ts, E>,
    ) -> Result<Ts, E> {
        self.stamp.store(STAMPING, SeqCst);
        loop {
            let ts = next().inspect_err(|_| self.stamp.store(LATCHING, SeqCst))?;
            if served() < ts {
                self.stamp(ts);
                return Ok(ts);
            }
        }
    }

    /// The commit goes to several ranges: the application of a version ends nothing until `unite`.
    pub(crate) fn divide(&self) {
        self.divided.store(true, SeqCst);
    }

    /// All versions are there.
    pub(crate) fn unite(&self) {
        self.divided.store(false, SeqCst);
    }

    /// The commit's timestamp; `None` if it will be taken in the future, or is requested.
    pub(crate) fn ts(&self) -> Option<Ts> {
        let mut spins = 0u32;
        loop {
            match self.stamp.load(SeqCst) {
                LATCHING | REQUESTED => return None,
                STAMPING if spins < 100 => spin_loop(),
                STAMPING => yield_now(),
                ts => return Some(Ts(ts)),
            }
            spins += 1;
        }
    }

    /// Whether a reader at `ts` has to know how this commit ends.
    pub(crate) fn matters_at(&self, ts: Ts) -> bool {
        // An ended commit may keep the latch of a key that it did not write for a moment longer.
        let may_lie_below = match self.stamp.load(SeqCst) {
            LATCHING => false,
            REQUESTED => self.above.load(SeqCst) < ts.0,
            _ => self.ts().is_some_and(|stamp| stamp <= ts),
        };
        may_lie_below && !self.is_done()
    }

    /// Marks the commit as applied or aborted and wakes its waiters.
    pub(crate) fn end(&self) {
        self.done.store(true, SeqCst);
        self.ended.notify_waiters();
    }

    /// Whether the commit is applied or aborted.
    pub(crate) fn is_done(&self) -> bool {
        self.done.load(SeqCst)
    }

    /// Returns when the commit is applied or aborted.
    pub(crate) async fn ended(&self) {
        self.wait_while(|| !self.is_done()).await;
    }

    /// The commit has given up some of its keys. Its waiters check whether it still holds theirs.
    pub(crate) fn note_partial_release(&self) {
        self.partly_released.store(true, SeqCst);
        self.ended.notify_waiters();
    }

    pub(crate) fn is_partly_released(&self) -> bool {
        self.partly_released.load(SeqCst)
    }

    /// Checks the condition again after each change of the slot.
    pub(crate) async fn wait_while(&self, waits: impl Fn() -> bool) {
        loop {
            let changed = self.ended.notified();
            if !waits() {
                return;
            }
            changed.await;
        }
    }
}

struct Waiter {
    slot: Arc<CommitSlot>,
    granted: oneshot::Sender<()>,
}

struct Entry {
    slot: Arc<CommitSlot>,
    queue: VecDeque<Waiter>,
}

#[derive(Default)]
struct Shard {
    /// Entries in `keys`, so that a reader of an idle shard takes no lock.
    entries: AtomicUsize,
    keys: Mutex<FxHashMap<Key, Entry>>,
}

pub(crate) struct InFlight {
    shards: Box<[Padded<Shard>]>,
    /// Entries by index, so that a scan of an idle index looks at no shard.
    indexes: Box<[Padded<AtomicUsize>]>,
}

impl InFlight {
    pub(crate) fn new() -> InFlight {
        InFlight { shards: txn_keys::shards(SHARDS), indexes: txn_keys::shards(INDEXES) }
    }

    /// Publishes `slot` under `key`, or queues it: then the receiver fires when it is published.
    pub(crate) fn latch(&self, key: &Key, slot: &Arc<CommitSlot>) -> Option<oneshot::Receiver<()>> {
        let shard = self.shard(key);
        let mut keys = shard.keys.lock();
        match keys.entry(key.clone()) {
            MapEntry::Vacant(vacant) => {
                vacant.insert(Entry { slot: slot.clone(), queue: VecDeque::new() });
                shard.entries.fetch_add(1, SeqCst);
                self.index(key).fetch_add(1, SeqCst);
                None
            }
            MapEntry::Occupied(mut entry) => {
                let (granted, receiver) = oneshot::channel();
                entry.get_mut().queue.push_back(Waiter { slot: slot.clone(), granted });
                Some(receiver)
            }
        }
    }

    /// Gives a stamped commit the latch that it had at an earlier leader. Of two such commits the older one is decided, since the
    /// other got the latch after it. A holder without a timestamp is displaced too: it has yet to notice that the range has moved.
    pub(crate) fn restore(&self, key: &Key, slot: &Arc<CommitSlot>) {
        let shard = self.shard(key);
        let mut keys = shard.keys.lock();
        let entry = keys.entry(key.clone()).or_insert_with(|| {
            shard.entries.fetch_add(1, SeqCst);
            self.index(key).fetch_add(1, SeqCst);
            Entry { slot: slot.clone(), queue: VecDeque::new() }
        });
        if entry.slot.stamp.load(SeqCst) < slot.stamp.load(SeqCst) {
            entry.slot = slot.clone();
        }
    }

    /// Takes `slot` away from `key`, whether it holds the latch or still waits for it.
    pub(crate) fn unlatch(&self, key: &Key, slot: &Arc<CommitSlot>) {
        let shard = self.shard(key);
        let mut keys = shard.keys.lock();
        let Some(entry) = keys.get_mut(key) else { return };
        if Arc::ptr_eq(&entry.slot, slot) {
            self.pass_on(shard, &mut keys, key);
        } else {
            entry.queue.retain(|waiter| !Arc::ptr_eq(&waiter.slot, slot));
        }
    }

    /// The version of `key` at `ts` has been applied. If a commit of this map wrote it, and has no other
    /// versions to wait for, `publish` runs before the latch passes on, and the commit's slot is returned.
    pub(crate) fn finish(&self, key: &[u8], ts: Ts, publish: impl FnOnce()) -> Option<Arc<CommitSlot>> {
        let shard = self.shard(key);
        if shard.entries.load(SeqCst) == 0 {
            return None;
        }
        let mut keys = shard.keys.lock();
        let (held, entry) = keys.get_key_value(key)?;
        if entry.slot.stamp.load(SeqCst) != ts.0 || entry.slot.divided.load(SeqCst) {
            return None;
        }
        let (held, slot) = (held.clone(), entry.slot.clone());
        publish();
        self.pass_on(shard, &mut keys, &held);
        Some(slot)
    }

    /// A commit of `key` that a reader at `ts` has to wait for.
    pub(crate) fn blocker(&self, hash: u64, key: &[u8], ts: Ts) -> Option<Arc<CommitSlot>> {
        let shard = &self.shards[txn_keys::shard_of(hash, SHARDS)].0;
        if shard.entries.load(SeqCst) == 0 {
            return None;
        }
        let slot = shard.keys.lock().get(key)?.slot.clone();
        slot.matters_at(ts).then_some(slot)
    }

    /// The commit that holds the latch of `key`, whatever its timestamp.
    pub(crate) fn holder(&self, key: &[u8]) -> Option<Arc<CommitSlot>> {
        let shard = self.shard(key);
        if shard.entries.load(SeqCst) == 0 {
            return None;
        }
        shard.keys.lock().get(key).map(|entry| entry.slot.clone())
    }

    /// The commits of keys in `span` that a reader at `ts` has to wait for. Costs one load when no
    /// commit touches the index, a walk over all shards otherwise.
    pub(crate) fn blockers_in(&self, span: &Span, coverage: Coverage, ts: Ts) -> Vec<Arc<CommitSlot>> {
        let mut slots = self.slots_in(span, coverage);
        slots.retain(|slot| slot.matters_at(ts));
        slots
    }

    /// All commits that hold a latch in `span`.
    pub(crate) fn slots_in(&self, span: &Span, coverage: Coverage) -> Vec<Arc<CommitSlot>> {
        if let Coverage::Index(prefix) = coverage
            && self.indexes[txn_keys::shard_of(prefix, INDEXES)].0.load(SeqCst) == 0
        {
            return Vec::new();
        }
        self.slots_where(|key| span.contains(key))
    }

    /// All commits that hold the latch of such a key. Walks all shards.
    pub(crate) fn slots_where(&self, wanted: impl Fn(&[u8]) -> bool) -> Vec<Arc<CommitSlot>> {
        let mut slots: Vec<Arc<CommitSlot>> = Vec::new();
        for Padded(shard) in &self.shards {
            if shard.entries.load(SeqCst) == 0 {
                continue;
            }
            for (key, entry) in shard.keys.lock().iter() {
                if wanted(key) && !slots.iter().any(|slot| Arc::ptr_eq(slot, &entry.slot)) {
                    slots.push(entry.slot.clone());
                }
            }
        }
        slots
    }

    /// Those of the `wanted` keys whose latch a commit holds. Walks all shards.
    pub(crate) fn keys_of(&self, slot: &Arc<CommitSlot>, wanted: impl Fn(&[u8]) -> bool) -> Vec<Key> {
        let mut keys = Vec::new();
        for Padded(shard) in self.shards.iter().filter(|shard| shard.0.entries.load(SeqCst) > 0) {
            for (key, entry) in shard.keys.lock().iter() {
                if Arc::ptr_eq(slot, &entry.slot) && wanted(key) {
                    keys.push(key.clone());
                }
            }
        }
        keys
    }

    /// Keys with a commit in progress.
    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.0.entries.load(SeqCst)).sum()
    }

    /// Hands the latch to the first waiter that still waits, or removes the entry.
    fn pass_on(&self, shard: &Shard, keys: &mut FxHashMap<Key, Entry>, key: &Key) {
        let entry = keys.get_mut(key).expect("the caller found the entry under the same lock");
        while let Some(next) = entry.queue.pop_front() {
            entry.slot = next.slot;
            if next.granted.send(()).is_ok() {
                return;
            }
        }
        keys.remove(key);
        shard.entries.fetch_sub(1, SeqCst);
        self.index(key).fetch_sub(1, SeqCst);
    }

    fn shard(&self, key: &[u8]) -> &Shard {
        &self.shards[txn_keys::shard_of(txn_keys::hash(key), SHARDS)].0
    }

    fn index(&self, key: &[u8]) -> &AtomicUsize {
        &self.indexes[txn_keys::shard_of(txn_keys::hash(txn_keys::index_prefix(key)), INDEXES)].0
    }
}

/// The latches of one commit. Dropped, it gives up what it holds or waits for, unless `keep` was
/// called: then the application of the proposal releases them.
pub(crate) struct Latches<'a> {
    map: &'a InFlight,
    slot: Arc<CommitSlot>,
    /// In key order, without duplicates.
    keys: &'a [Key],
    /// Keys that are latched or waited for.
    touched: usize,
    retained: bool,
}

impl<'a> Latches<'a> {
    /// Latches all keys, in order; waits for other commits of the same keys.
    pub(crate) async fn acquire(map: &'a InFlight, slot: Arc<CommitSlot>, keys: &'a [Key]) -> Latches<'a> {
        debug_assert!(keys.is_sorted(), "latches are taken in key order");
        let mut latches = Latches { map, slot, keys, touched: 0, retained: false };
        for key in keys {
            latches.touched += 1;
            if let Some(granted) = map.latch(key, &latches.slot) {
                // The sender lives in the queue until the latch is ours: it cannot be dropped before.
                let _ = granted.await;
            }
        }
        latches
    }

    /// As `acquire`; `None`: another commit has one of the keys.
    pub(crate) fn try_acquire(
        map: &'a InFlight,
        slot: Arc<CommitSlot>,
        keys: &'a [Key],
    ) -> Option<Latches<'a>> {
        let mut latches = Latches { map, slot, keys, touched: 0, retained: false };
        for key in keys {
            latches.touched += 1;
            if map.latch(key, &latches.slot).is_some() {
                return None;
            }
        }
        Some(latches)
    }

    pub(crate) fn keep(mut self) {
        self.retained = true;
    }
}

impl Drop for Latches<'_> {
    fn drop(&mut self) {
        if self.retained {
            return;
        }
        for key in &self.keys[..self.touched] {
            self.map.unlatch(key, &self.slot);
        }
        self.slot.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &'static str) -> Key {
        Key::copy_from_slice(text.as_bytes())
    }

    fn blocked(map: &InFlight, k: &Key, ts: u64) -> bool {
        map.blocker(txn_keys::hash(k), k, Ts(ts)).is_some()
    }

    #[test]
    fn a_reader_waits_only_for_a_commit_stamped_at_or_below_it() {
        let (map, k, slot) = (InFlight::new(), key("k"), CommitSlot::new());
        assert!(map.latch(&k, &slot).is_none());
        assert!(!blocked(&map, &k, 100), "a commit that latches will be later than any issued timestamp");
        slot.stamp(Ts(50));
        assert!(blocked(&map, &k, 50) && blocked(&map, &k, 51) && !blocked(&map, &k, 49));
        assert!(!blocked(&map, &key("other"), 51));
        assert!(map.finish(&k, Ts(49), || panic!("not this version")).is_none());
        assert!(map.finish(&k, Ts(50), || ()).is_some());
        assert!(!blocked(&map, &k, 51));
        assert_eq!(map.len(), 0);
    }

    #[test]
    fn latches_pass_on_first_come_first_served_and_skip_who_left() {
        let (map, k) = (InFlight::new(), key("k"));
        let slots: Vec<_> = (0..4).map(|_| CommitSlot::new()).collect();
        assert!(map.latch(&k, &slots[0]).is_none());
        let mut queue: Vec<_> = slots[1..].iter().map(|slot| map.latch(&k, slot).unwrap()).collect();
        map.unlatch(&k, &slots[2]);
        drop(queue.remove(1));
        map.unlatch(&k, &slots[0]);
        assert!(queue[0].try_recv().is_ok() && queue[1].try_recv().is_err());
        map.unlatch(&k, &slots[1]);
        assert!(queue[1].try_recv().is_ok());
        map.unlatch(&k, &slots[3]);
        assert_eq!(map.len(), 0);
    }

    #[test]
    fn a_scan_meets_commits_of_its_span_only() {
        let map = InFlight::new();
        let mut prefix = storage::key::table_prefix(7, 0);
        let span = storage::key::prefix_span(&prefix);
        prefix.push(b'x');
        let (inside, slot) = (Key::from(prefix), CommitSlot::new());
        slot.stamp(Ts(10));
        assert!(map.latch(&inside, &slot).is_none());
        assert_eq!(map.blockers_in(&span, txn_keys::coverage(&span), Ts(10)).len(), 1);
        assert_eq!(map.blockers_in(&span, txn_keys::coverage(&span), Ts(9)).len(), 0);
        let other = storage::key::prefix_span(&storage::key::table_prefix(8, 0));
        assert_eq!(map.blockers_in(&other, txn_keys::coverage(&other), Ts(10)).len(), 0);
        let all = Span { lo: vec![], hi: vec![] };
        assert_eq!(map.blockers_in(&all, txn_keys::coverage(&all), Ts(10)).len(), 1);
    }

    #[test]
    fn dropped_latches_free_their_keys() {
        let map = InFlight::new();
        let keys = [key("a"), key("b")];
        let latches = futures::executor::block_on(Latches::acquire(&map, CommitSlot::new(), &keys));
        assert_eq!(map.len(), 2);
        drop(latches);
        assert_eq!(map.len(), 0);
    }
}
