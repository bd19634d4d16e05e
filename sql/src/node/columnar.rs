//! The tables whose columnar copies want work, and what has been done with copies. `exec::batch::columnar` does the work.

use crate::table::TableCodec;
use parking_lot::Mutex;
use rustc_hash::FxHashSet;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// Tables that are remembered for one scan; with more of them the memory starts anew.
const MOST_SEEN: usize = 65_536;

/// Tables go by their storage id here.
#[derive(Default)]
pub struct ColumnarWork {
    state: Mutex<State>,
    pub segments_built: AtomicU64,
    pub segments_read: AtomicU64,
    pub segments_skipped: AtomicU64,
    pub segments_damaged: AtomicU64,
}

#[derive(Default)]
struct State {
    queue: VecDeque<Arc<TableCodec>>,
    queued: FxHashSet<u64>,
    /// Somebody takes tables from the queue until it is empty.
    is_served: bool,
    /// Tables without a copy that have been scanned.
    seen: FxHashSet<u64>,
    in_work: FxHashSet<u64>,
}

/// Nobody else works on a table's copy until it is dropped.
pub(crate) struct InWork<'w>(&'w ColumnarWork, u64);

impl ColumnarWork {
    /// Notes a scan of a table without a copy; answers whether it had one before.
    pub(crate) fn is_scanned_again(&self, codec: &TableCodec) -> bool {
        let mut state = self.state.lock();
        if state.seen.len() >= MOST_SEEN {
            state.seen.clear();
        }
        !state.seen.insert(codec.table.storage_id)
    }

    /// Queues a table. `true`: nobody serves the queue, and the caller has to.
    pub(crate) fn wish(&self, codec: &Arc<TableCodec>) -> bool {
        let mut state = self.state.lock();
        if state.queued.insert(codec.table.storage_id) {
            state.queue.push_back(codec.clone());
        }
        !std::mem::replace(&mut state.is_served, true)
    }

    /// `None`: the caller serves the queue no more.
    pub(crate) fn next(&self) -> Option<Arc<TableCodec>> {
        let mut state = self.state.lock();
        state.is_served = !state.queue.is_empty();
        let codec = state.queue.pop_front()?;
        state.queued.remove(&codec.table.storage_id);
        Some(codec)
    }

    /// `None`: somebody else is at it.
    pub(crate) fn begin(&self, codec: &TableCodec) -> Option<InWork<'_>> {
        let table = codec.table.storage_id;
        let is_free = self.state.lock().in_work.insert(table);
        is_free.then(|| InWork(self, table))
    }
}

impl Drop for InWork<'_> {
    fn drop(&mut self) {
        self.0.state.lock().in_work.remove(&self.1);
    }
}
