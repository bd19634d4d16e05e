//! The tables whose columnar copies need maintenance, and what has been done with copies. `sql_batch::columnar` does the work.

use super::SqlNode;
use parking_lot::Mutex;
use rustc_hash::FxHashSet;
use sql_plan::table::TableCodec;
use sql_types::Result;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use storage::key::prefix_span;

/// Tables that are remembered for one scan; with more of them the set is cleared.
const MAX_SEEN: usize = 65_536;

/// Tables go by their storage id here.
#[derive(Default)]
pub struct ColumnarWork {
    state: Mutex<WorkState>,
    builds: Arc<ColumnarBuilds>,
    pub segments_built: AtomicU64,
    pub segments_read: AtomicU64,
    pub segments_skipped: AtomicU64,
    pub segments_damaged: AtomicU64,
}

#[derive(Default)]
struct WorkState {
    queue: VecDeque<Arc<TableCodec>>,
    queued: FxHashSet<u64>,
    /// Somebody takes tables from the queue until it is empty.
    is_served: bool,
    /// Tables without a copy that have been scanned.
    seen: FxHashSet<u64>,

    /// The first keys of the tables whose copies have been read or worked on since `drop_unused_copies`.
    used: FxHashSet<Vec<u8>>,
}

/// The tables whose copies are being built. All SQL layers of a node share this.
#[derive(Debug, Default)]
pub struct ColumnarBuilds(Mutex<FxHashSet<u64>>);

/// Nobody else works on a table's copy until it is dropped.
pub struct InWork<'w>(&'w ColumnarWork, u64);

impl SqlNode {
    /// Drops the copies that have been neither read nor worked on since the last call.
    pub fn drop_unused_copies(&self) -> Result<()> {
        let Some(copies) = self.db.copies() else { return Ok(()) };
        let mut unused = copies.segments(&txn::lasting());
        let used = std::mem::take(&mut self.columnar.state.lock().used);
        let in_use = used.iter().flat_map(|prefix| copies.segments(&prefix_span(prefix)));
        let in_use: FxHashSet<u64> = in_use.map(|segment| segment.id).collect();
        unused.retain(|segment| !in_use.contains(&segment.id));
        if !unused.is_empty() {
            tracing::info!(segments = unused.len(), "columnar copies that nobody reads are dropped");
            copies.discard(&unused)?;
        }
        Ok(())
    }
}

impl ColumnarWork {
    pub(super) fn new(builds: Arc<ColumnarBuilds>) -> ColumnarWork {
        ColumnarWork { builds, ..ColumnarWork::default() }
    }

    /// Notes a scan of a table without a copy; returns whether it had one before.
    pub fn is_rescanned(&self, codec: &TableCodec) -> bool {
        let mut state = self.state.lock();
        if state.seen.len() >= MAX_SEEN {
            state.seen.clear();
        }
        !state.seen.insert(codec.table.storage_id)
    }

    pub fn note_use(&self, codec: &TableCodec) {
        self.state.lock().note_use(codec);
    }

    /// Queues a table. `true`: nobody serves the queue, and the caller has to.
    pub fn wish(&self, codec: &Arc<TableCodec>) -> bool {
        let mut state = self.state.lock();
        if state.queued.insert(codec.table.storage_id) {
            state.queue.push_back(codec.clone());
        }
        !std::mem::replace(&mut state.is_served, true)
    }

    /// `None`: the caller serves the queue no more.
    pub fn next(&self) -> Option<Arc<TableCodec>> {
        let mut state = self.state.lock();
        state.is_served = !state.queue.is_empty();
        let codec = state.queue.pop_front()?;
        state.queued.remove(&codec.table.storage_id);
        Some(codec)
    }

    /// `None`: somebody else is at it.
    pub fn begin(&self, codec: &TableCodec) -> Option<InWork<'_>> {
        let table = codec.table.storage_id;
        self.note_use(codec);
        let is_free = self.builds.0.lock().insert(table);
        is_free.then(|| InWork(self, table))
    }
}

impl WorkState {
    fn note_use(&mut self, codec: &TableCodec) {
        if !self.used.contains(codec.prefix()) {
            self.used.insert(codec.prefix().to_vec());
        }
    }
}

impl Drop for InWork<'_> {
    fn drop(&mut self) {
        self.0.builds.0.lock().remove(&self.1);
    }
}
