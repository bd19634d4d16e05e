//! The memory of open transactions: one account for all of them.
//!
//! A transaction may hold `Limits::buffer_bytes`, as long as all together stay within `Limits::buffers_bytes`; beyond that
//! every transaction that requests more spills what it has to the range.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::Limits;

/// Below this no transaction has to spill: a file for every few rows would cost more than it gives.
const MIN_BYTES: usize = 256 << 10;

/// The account.
#[derive(Debug)]
pub(crate) struct Memory {
    held: AtomicUsize,
    max: usize,
    max_of_one: usize,
}

/// What one holder has in the account; released when dropped.
#[derive(Debug)]
pub(crate) struct Share {
    memory: Arc<Memory>,
    bytes: usize,
}

impl Memory {
    pub(crate) fn new(limits: &Limits) -> Arc<Memory> {
        let held = AtomicUsize::new(0);
        Arc::new(Memory { held, max: limits.buffers_bytes, max_of_one: limits.buffer_bytes })
    }

    pub(crate) fn share(self: &Arc<Self>) -> Share {
        Share { memory: self.clone(), bytes: 0 }
    }

    pub(crate) fn held(&self) -> usize {
        self.held.load(Relaxed)
    }
}

impl Share {
    /// The holder has `bytes` now. `true`: it should move them away.
    pub(crate) fn set(&mut self, bytes: usize) -> bool {
        let memory = &self.memory;
        let before = std::mem::replace(&mut self.bytes, bytes);
        // Wraps around for a holder that shrinks.
        let change = bytes.wrapping_sub(before);
        let together = memory.held.fetch_add(change, Relaxed).wrapping_add(change);
        bytes > memory.max_of_one || together > memory.max && bytes > MIN_BYTES
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_may_hold_much_and_all_together_not_more() {
        let limits = Limits { buffer_bytes: 4 << 20, buffers_bytes: 6 << 20, ..Limits::default() };
        let memory = Memory::new(&limits);
        let (mut a, mut b, mut small) = (memory.share(), memory.share(), memory.share());
        assert!(!a.set(4 << 20));
        assert!(a.set((4 << 20) + 1));
        assert!(!a.set(3 << 20) && !b.set(3 << 20));
        assert!(b.set((3 << 20) + 1) && a.set(3 << 20), "for any holder");
        assert!(!small.set(1000));
        drop(a);
        assert!(!b.set(3 << 20));
        drop((b, small));
        assert_eq!(memory.held(), 0);
    }
}
