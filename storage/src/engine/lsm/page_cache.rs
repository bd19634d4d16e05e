//! Predicts whether the operating system's page cache has the block that a point read needs.
//!
//! Reading such a block costs far less than handing the read to another thread, but RocksDB cannot ask without waiting. So each
//! read that did not wait for the disk earns a credit, and each one that did costs many. While credit is left,
//! `ReadMode::CacheOnly` reads files. In the long run at most one in `PENALTY` of these reads waits.

use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

const PENALTY: u32 = 256;
const MAX_CREDIT: u32 = 2 * PENALTY;
/// A shorter read is no problem, wherever its block came from.
const QUICK: Duration = Duration::from_micros(100);
/// A longer one counts as a wait even if the kernel reports no input, as on some network file systems.
const SLOW: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(super) struct PageCache {
    /// Threads may lose each other's updates.
    credit: AtomicU32,
}

impl PageCache {
    pub(super) fn is_warm(&self) -> bool {
        self.credit.load(Relaxed) >= PENALTY
    }

    /// Runs a read that may wait for the disk.
    pub(super) fn observe<T>(&self, read: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let found = read();
        let took = began.elapsed();
        // The time alone would mistake a preempted thread for a waiting one.
        self.note(took > QUICK && (has_read_disk() || took > SLOW));
        found
    }

    fn note(&self, has_waited: bool) {
        let credit = self.credit.load(Relaxed);
        if has_waited {
            self.credit.store(credit.saturating_sub(PENALTY), Relaxed);
        } else if credit < MAX_CREDIT {
            self.credit.store(credit + 1, Relaxed);
        }
    }
}

/// Whether this thread has read from a device since its last call.
fn has_read_disk() -> bool {
    thread_local!(static BLOCKS: Cell<libc::c_long> = const { Cell::new(0) });
    let blocks = crate::os::blocks_read();
    BLOCKS.replace(blocks) != blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_waits_keep_reads_off_the_calling_thread() {
        let cache = PageCache::default();
        for read in 0..10_000 {
            assert!(!cache.is_warm());
            cache.note(read % 200 == 0);
        }
        (0..10_000).for_each(|_| cache.note(false));
        assert!(cache.is_warm());
        (0..2).for_each(|_| cache.observe(|| std::thread::sleep(2 * SLOW)));
        assert!(!cache.is_warm());
    }
}
