//! The lists of segment files that stay in memory. Eviction follows the clock algorithm.

use super::memory::{Charge, Memory};
use parking_lot::Mutex;
use sql_ann::List;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

/// The cached lists of all segments, in the order in which eviction visits them.
#[derive(Default)]
pub(super) struct ListCache(Mutex<VecDeque<(Weak<Slots>, u32)>>);

/// One slot for each list of a segment.
pub(super) struct Slots(Vec<Mutex<Option<Cached>>>);

struct Cached {
    /// `None`: the list is empty.
    list: Option<Arc<List>>,
    /// A search has read it since eviction last visited it.
    is_used: bool,
    _charge: Charge,
}

impl Slots {
    pub(super) fn new(lists: u32) -> Arc<Slots> {
        Arc::new(Slots((0..lists).map(|_| Mutex::new(None)).collect()))
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }

    /// `None`: the list is not cached.
    pub(super) fn get(&self, number: u32) -> Option<Option<Arc<List>>> {
        let mut slot = self.0[number as usize].lock();
        let cached = slot.as_mut()?;
        cached.is_used = true;
        Some(cached.list.clone())
    }
}

impl ListCache {
    pub(super) fn insert(&self, memory: &Memory, slots: &Arc<Slots>, number: u32, list: Option<Arc<List>>) {
        let _charge = memory.lists.charge(list.as_ref().map_or(0, |list| list.memory()));
        let mut queue = self.0.lock();
        if slots.0[number as usize].lock().replace(Cached { list, is_used: false, _charge }).is_none() {
            queue.push_back((Arc::downgrade(slots), number));
        }
        while memory.lists.bytes() > memory.max_list_bytes()
            && let Some((owner, number)) = queue.pop_front()
        {
            let Some(slots) = owner.upgrade() else { continue };
            let mut slot = slots.0[number as usize].lock();
            match slot.as_mut().is_some_and(|cached| std::mem::take(&mut cached.is_used)) {
                true => queue.push_back((owner, number)),
                false => *slot = None,
            }
        }
    }

    /// Forgets the segments that are gone.
    pub(super) fn sweep(&self) {
        self.0.lock().retain(|(owner, _)| owner.strong_count() > 0);
    }
}
