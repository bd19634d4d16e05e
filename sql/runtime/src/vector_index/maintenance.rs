//! The two threads of a store. The updater follows the catalog and encodes written rows. The builder makes segments, at a lower
//! priority than transactions.

use super::build::Build;
use super::discovery::Discovery;
use super::index::{Index, IndexId};
use super::segment::Segment;
use super::store::{VectorStore, VectorStoreOptions, spawn};
use super::update::Update;
use parking_lot::Mutex;
use sql_types::{Result, SqlState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::{JoinHandle, park_timeout};
use std::time::{Duration, Instant};
use storage::cpu::Background;

/// How often the threads look for work while there are vector indexes, and while there are none.
const INTERVAL: Duration = Duration::from_millis(100);
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// The updater pauses so briefly while writes keep coming.
const BUSY_INTERVAL: Duration = Duration::from_millis(5);
/// Reading the catalog and retrying unreadable rows take at most one in so many seconds.
const REVIEW_SHARE: u32 = 20;
/// How long work on an index rests after an error.
const UPDATE_BACKOFF: Duration = Duration::from_secs(2);
const BUILD_BACKOFF: Duration = Duration::from_secs(30);

/// Owns the threads of a store. Dropping it stops them.
pub struct Maintenance {
    store: Arc<VectorStore>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// The indexes whose work has failed, and when.
struct Backoff {
    pause: Duration,
    failed: BTreeMap<IndexId, Instant>,
}

impl Maintenance {
    /// Searches scan their tables until the threads have opened the segments.
    pub fn start(options: VectorStoreOptions) -> Result<Maintenance> {
        let discovery = Discovery::new(&options)?;
        let store = Arc::new(VectorStore::new(options, discovery.next_serial())?);
        let (maintenance, updated) =
            (Maintenance { store: store.clone(), threads: Mutex::default() }, store.clone());
        maintenance.threads.lock().push(spawn("vector-update", move || run_updater(&updated, discovery))?);
        maintenance.threads.lock().push(spawn("vector-build", move || run_builder(&store))?);
        Ok(maintenance)
    }

    pub fn store(&self) -> &Arc<VectorStore> {
        &self.store
    }

    /// Blocks until the threads, and the build of any statement, have left the engine.
    pub fn stop(&self) {
        self.store.stopping.store(true, Relaxed);
        for thread in self.threads.lock().drain(..) {
            thread.thread().unpark();
            if thread.join().is_err() {
                tracing::error!("a thread of the vector indexes had panicked");
            }
        }
        drop(self.store.building.lock());
    }
}

impl Drop for Maintenance {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Backoff {
    /// Runs a step for each index that is not resting. Returns whether any of them has more to do.
    fn for_each(&mut self, store: &VectorStore, mut step: impl FnMut(&Index) -> Result<bool>) -> bool {
        self.failed.retain(|_, at| at.elapsed() < self.pause);
        let mut has_more = false;
        for index in store.all() {
            if self.failed.contains_key(&index.id) || store.is_stopping() {
                continue;
            }
            match step(&index) {
                Ok(more) => has_more |= more,
                Err(error) if error.code() == SqlState::QUERY_CANCELED => {}
                Err(error) => {
                    let name = index.definition().index.name.clone();
                    tracing::warn!(%error, index = name, "a vector index falls behind, and searches read more rows");
                    self.failed.insert(index.id, Instant::now());
                }
            }
        }
        has_more
    }
}

fn interval(store: &VectorStore) -> Duration {
    if store.indexes.read().is_empty() { IDLE_INTERVAL } else { INTERVAL }
}

fn run_updater(store: &VectorStore, mut discovery: Discovery) {
    store.updater.get_or_init(std::thread::current);
    let (mut backoff, mut next_review) =
        (Backoff { pause: UPDATE_BACKOFF, failed: BTreeMap::new() }, Instant::now());
    while !store.is_stopping() {
        let began = Instant::now();
        if began >= next_review {
            let read = discovery
                .run(store)
                .inspect_err(|error| tracing::warn!(%error, "could not look for vector indexes"));
            backoff.for_each(store, |index| update(store, index, |it| it.retry_unreadable().map(|()| false)));
            next_review = began
                + (began.elapsed() * REVIEW_SHARE).max(if read.is_ok() { INTERVAL } else { UPDATE_BACKOFF });
        }
        let mut is_busy = false;
        let has_more = backoff.for_each(store, |index| {
            update(store, index, |it| {
                is_busy |= !it.segment.watch.is_empty();
                it.step()
            })
        });
        store.options.shared_memory.set_index_bytes(store.memory.total());
        if !has_more {
            park_timeout(if is_busy { BUSY_INTERVAL } else { interval(store) });
        }
    }
}

fn update(
    store: &VectorStore,
    index: &Index,
    mut step: impl FnMut(Update<'_>) -> Result<bool>,
) -> Result<bool> {
    let (definition, mut has_more) = (index.definition(), false);
    for segment in index.segments() {
        has_more |= step(Update { store, definition: &definition, segment: &segment })?;
    }
    Ok(has_more)
}

fn run_builder(store: &VectorStore) {
    Background::Steady.enter();
    let mut backoff = Backoff { pause: BUILD_BACKOFF, failed: BTreeMap::new() };
    while !store.is_stopping() {
        if !backoff.for_each(store, |index| build_next(store, index)) {
            park_timeout(interval(store));
        }
    }
}

/// Runs the most urgent build of an index. Returns whether there was one. An uncommitted index is left to its statement.
fn build_next(store: &VectorStore, index: &Index) -> Result<bool> {
    if index.uncommitted_since.lock().is_some() {
        return Ok(false);
    }
    index.segments().iter().for_each(|segment| segment.prewarm(store));
    let cancelled = || store.is_stopping() || index.is_dropped();
    if index.missing_span(store)?.is_some() {
        return Build::begin(store, index, &cancelled)?.add_missing();
    }
    let excessive = store.largest_delta_if_over(store.memory.max_delta_bytes() / 2);
    let bytes = |segment: &Segment| segment.delta.read().bytes();
    let due = index
        .segments()
        .into_iter()
        .filter(|it| it.is_due() || excessive.is_some_and(|max| bytes(it) >= max));
    let first = due.max_by_key(|it| (it.is_damaged(), bytes(it)));
    let Some(segment) = first.map(|it| Arc::downgrade(&it)) else { return Ok(false) };
    Build::begin(store, index, &cancelled)?.replace(&segment)?;
    Ok(true)
}
