//! The page cache: nodes and overflowing values as they are in the file, by their first page, within a budget of bytes.
//!
//! A page does not change while anybody can reach it, and leaves the cache before it is used again: nothing here is ever stale.
//! Eviction is CLOCK, so a hit takes a shared lock only. A cursor's current page stays in memory outside of the budget.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::RwLock;
use rustc_hash::FxHashMap;

use super::node::Node;
use crate::engine::Value;

const SHARDS: usize = 16;
/// What the map and the ring take for an entry.
const ENTRY_BYTES: usize = 128;

#[derive(Clone)]
pub(super) enum Cached {
    Node(Arc<Node>),
    Value(Value),
}

pub(super) struct Cache {
    shards: [RwLock<Shard>; SHARDS],
    shard_bytes: usize,
}

#[derive(Default)]
struct Shard {
    entries: FxHashMap<u64, Entry>,
    /// Page and ticket of the entries, next victim first. Those of removed entries stay for a while.
    ring: VecDeque<(u64, u64)>,
    tickets: u64,
    bytes: usize,
}

struct Entry {
    item: Cached,
    bytes: usize,
    ticket: u64,
    was_used: AtomicBool,
}

impl Cache {
    pub(super) fn new(bytes: usize) -> Cache {
        Cache { shards: Default::default(), shard_bytes: bytes / SHARDS }
    }

    pub(super) fn get(&self, page: u64) -> Option<Cached> {
        let shard = self.shard(page).read();
        let entry = shard.entries.get(&page)?;
        entry.was_used.store(true, Relaxed);
        Some(entry.item.clone())
    }

    /// Does not take what would push out half of a shard.
    pub(super) fn insert(&self, page: u64, item: Cached) {
        let bytes = ENTRY_BYTES
            + match &item {
                Cached::Node(node) => node.memory(),
                Cached::Value(value) => value.len(),
            };
        if bytes > self.shard_bytes / 2 {
            return;
        }
        let mut shard = self.shard(page).write();
        shard.remove(page);
        shard.shrink_to(self.shard_bytes - bytes);
        shard.tickets += 1;
        let ticket = shard.tickets;
        shard.entries.insert(page, Entry { item, bytes, ticket, was_used: AtomicBool::new(false) });
        shard.ring.push_back((page, ticket));
        shard.bytes += bytes;
    }

    pub(super) fn remove(&self, page: u64) {
        self.shard(page).write().remove(page);
    }

    pub(super) fn bytes(&self) -> usize {
        self.shards.iter().map(|shard| shard.read().bytes).sum()
    }

    /// By a multiplicative hash: extents of one size begin at a regular distance.
    fn shard(&self, page: u64) -> &RwLock<Shard> {
        &self.shards[(page.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize % SHARDS]
    }
}

impl Shard {
    fn remove(&mut self, page: u64) {
        let Shard { entries, ring, bytes, .. } = self;
        let Some(entry) = entries.remove(&page) else { return };
        *bytes -= entry.bytes;
        if ring.len() > 2 * entries.len() {
            ring.retain(|(page, ticket)| entries.get(page).is_some_and(|entry| entry.ticket == *ticket));
        }
    }

    fn shrink_to(&mut self, bytes: usize) {
        while self.bytes > bytes
            && let Some((page, ticket)) = self.ring.pop_front()
        {
            match self.entries.get(&page).filter(|entry| entry.ticket == ticket) {
                Some(entry) if entry.was_used.swap(false, Relaxed) => self.ring.push_back((page, ticket)),
                Some(_) => self.remove(page),
                None => {}
            }
        }
    }
}
