//! Reads freshly loaded files into the block cache, as long as it has room: the first readers of new rows
//! then find them in memory. Files that RocksDB writes by itself need none of this, it caches their blocks
//! while it writes them (see `options`).

use crate::cpu::Background;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};

use parking_lot::Mutex;
use rocksdb::{Cache, ReadOptions};

use super::super::Span;
use super::pinned::PinnedSnapshot;
use super::store::{ColumnFamilyId, Store};

/// The cache counts as full above this part of its capacity: a hot block is worth more than a new one.
const FULL_PERCENT: usize = 90;
/// Entries read between two looks at the cache and at the end.
const STEP: usize = 4096;
const READAHEAD: usize = 1 << 20;

/// The block cache of the engine.
#[derive(Clone)]
pub(super) struct BlockCache {
    pub(super) cache: Cache,
    pub(super) capacity: usize,
}

/// A thread that reads spans of the data space, one after the other.
pub(super) struct Warmer {
    /// `None` ends the thread.
    queue: Sender<Option<Span>>,
    stopped: Arc<AtomicBool>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Warmer {
    pub(super) fn start(store: Arc<Store>) -> Warmer {
        let (queue, spans) = channel();
        let stopped = Arc::new(AtomicBool::new(false));
        let seen = stopped.clone();
        let work = move || {
            Background::Spare.enter();
            while let Ok(Some(span)) = spans.recv() {
                warm(&store, &span, &seen);
            }
        };
        // Without the thread the engine still works, with a colder cache.
        let thread = thread::Builder::new().name("cache-warmer".to_owned()).spawn(work).ok();
        Warmer { queue, stopped, thread: Mutex::new(thread) }
    }

    pub(super) fn add(&self, span: Span) {
        // Nobody listens after the end, or if the thread could not be started.
        let _ = self.queue.send(Some(span));
    }

    /// Returns when nothing is read any more.
    pub(super) fn end(&self) {
        self.stopped.store(true, Ordering::Relaxed);
        let _ = self.queue.send(None);
        if let Some(thread) = self.thread.lock().take() {
            // A panic in there has been reported, and nothing depends on its work.
            let _ = thread.join();
        }
    }
}

impl Drop for Warmer {
    fn drop(&mut self) {
        self.end();
    }
}

fn warm(store: &Arc<Store>, span: &Span, stopped: &AtomicBool) {
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options.set_readahead_size(READAHEAD);
    options.set_iterate_upper_bound(&span.hi[..]);
    let mut iter = PinnedSnapshot::take(store.clone()).iter(ColumnFamilyId::Data, options);
    iter.seek(&span.lo);
    // An error ends the walk; whoever needs the block meets it again and reports it.
    while iter.get().valid() && !stopped.load(Ordering::Relaxed) && has_room(store.cache()) {
        for _ in 0..STEP {
            if !iter.get().valid() {
                return;
            }
            iter.next();
        }
    }
}

fn has_room(blocks: &BlockCache) -> bool {
    blocks.cache.get_usage() < blocks.capacity / 100 * FULL_PERCENT
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use crate::engine::lsm::{LsmEngine, LsmOptions};
    use crate::engine::{ApplyState, Engine, RangeId, ReadMode, Snapshot, Space, WriteBatch};
    use crate::{Error, Ts, mvcc};

    #[test]
    fn loaded_rows_are_in_memory_before_anybody_reads_them() {
        let dir = tempfile::tempdir().unwrap();
        let engine = LsmEngine::open(dir.path(), &LsmOptions::within(64 << 20)).unwrap();
        let file = engine.stage(Space::Data, &mut |file| {
            (0..10_000u32).try_for_each(|n| {
                let mut key = n.to_be_bytes().to_vec();
                mvcc::push_suffix(&mut key, Ts(7));
                file.add(&key, &[n as u8; 100])
            })
        });
        let mut batch = WriteBatch::new();
        batch.load(Space::Data, &file.unwrap().unwrap());
        engine.apply(&[(RangeId(1), &batch, ApplyState { applied: 1, term: 1 })]).unwrap();

        let begin = Instant::now();
        for n in (0..9_999u32).step_by(100) {
            let read = || engine.snapshot().get_le_ts(&n.to_be_bytes(), Ts::MAX, ReadMode::CacheOnly);
            while matches!(read(), Err(Error::WouldBlock)) {
                assert!(begin.elapsed() < Duration::from_secs(60), "key {n} is still on the disk");
                std::thread::sleep(Duration::from_millis(5));
            }
            assert!(read().unwrap().is_some());
        }
    }
}
