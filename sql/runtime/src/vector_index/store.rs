//! The vector indexes of a node. The store lives as long as the process, so a change of the leader costs it nothing.

use super::build::Build;
use super::cache::ListCache;
use super::files::{SegmentFiles, SegmentName};
use super::index::{Index, IndexId};
use super::memory::Memory;
use super::rows::Definition;
use crate::resources::NodeMemory;
use parking_lot::{Mutex, RwLock};
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::catalog::store::catalog_span;
use sql_catalog::txn_error;
use sql_plan::table::TableCodec;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::thread::{JoinHandle, Thread};
use std::time::{Duration, Instant};
use storage::engine::hybrid::Watch;
use storage::engine::{AnyEngine, AnySnapshot, Engine as _, Span};
use storage::vfs::Vfs;
use tokio::sync::oneshot;
use txn::TxnDb;

/// How often a statement that waits for its build reports progress and checks for a cancel.
const POLL: Duration = Duration::from_millis(50);

pub struct VectorStoreOptions {
    pub node: Arc<cluster::Node>,
    pub vfs: Arc<dyn Vfs>,
    /// It is created with the first segment.
    pub directory: PathBuf,
    /// The option `--memory`.
    pub limit_bytes: usize,
    /// Queries and cached columns get less of it by what the store holds.
    pub shared_memory: Arc<NodeMemory>,
}

/// See the module.
pub struct VectorStore {
    pub(super) options: VectorStoreOptions,
    pub(super) indexes: RwLock<BTreeMap<IndexId, Arc<Index>>>,
    pub(super) catalog_watch: Arc<Watch>,
    pub(super) memory: Memory,
    pub(super) cache: ListCache,
    pub(super) counters: Counters,
    /// A build holds it.
    pub(super) building: Mutex<()>,
    /// The thread that watches wake.
    pub(super) updater: OnceLock<Thread>,
    pub(super) stopping: AtomicBool,
    next_serial: AtomicU64,
}

#[derive(Default)]
pub(super) struct Counters {
    pub(super) segments_built: AtomicU64,
    pub(super) segments_damaged: AtomicU64,
    pub(super) segments_searched: AtomicU64,
    pub(super) scans: AtomicU64,
}

/// What a node's vector indexes hold, and what they have done since its start.
#[derive(Clone, Copy, Debug)]
pub struct VectorMetrics {
    pub segments: usize,
    pub file_bytes: u64,
    pub memory_bytes: usize,
    /// The indexes that have rows to encode or segments to build. Unread changes of the catalog count as one.
    pub backlog: usize,
    pub segments_built: u64,
    pub segments_damaged: u64,
    pub segments_searched: u64,
    /// The searches that had to scan a part of their table.
    pub scans: u64,
}

impl std::fmt::Debug for VectorStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("VectorStore")
    }
}

impl VectorStore {
    pub(super) fn new(options: VectorStoreOptions, next_serial: u64) -> Result<VectorStore> {
        let catalog_watch = watch(&options.node, catalog_span(), None)?;
        catalog_watch.assume_all_written();
        Ok(VectorStore {
            memory: Memory::new(options.limit_bytes),
            options,
            indexes: RwLock::default(),
            catalog_watch,
            cache: ListCache::default(),
            counters: Counters::default(),
            building: Mutex::default(),
            updater: OnceLock::new(),
            stopping: AtomicBool::new(false),
            next_serial: AtomicU64::new(next_serial),
        })
    }

    /// Builds or rebuilds an index of `catalog`, which need not be committed, from the committed rows on this node.
    /// It uses all cores, and tells `progress` how many rows it has encoded.
    pub async fn build(
        self: &Arc<Self>,
        db: &Arc<TxnDb>,
        catalog: &Arc<CatalogSnapshot>,
        index: Oid,
        cancel: &CancelToken,
        mut progress: impl FnMut(u64) + Send,
    ) -> Result<()> {
        let Some(definition) = definition_of(catalog, index)? else { return Ok(()) };
        while db.is_resolving(&definition.codec.span()) {
            cancel.check_with_deadline()?;
            db.view(db.snapshot_ts()).check().map_err(txn_error)?;
            tokio::time::sleep(POLL).await;
        }
        let index = self.insert(Index::new(definition));
        let before = index.rows_encoded.load(Relaxed);
        let (store, built, (sender, mut result)) = (self.clone(), index.clone(), oneshot::channel());
        spawn("vector-create", move || {
            let outcome = store.complete(&built, &|| sender.is_closed() || store.is_stopping());
            drop((store, built));
            drop(sender.send(outcome));
        })?;
        loop {
            let outcome = tokio::time::timeout(POLL, &mut result).await;
            index.uncommitted_since.lock().iter_mut().for_each(|since| *since = Instant::now());
            progress(index.rows_encoded.load(Relaxed) - before);
            match outcome {
                Ok(outcome) => {
                    return outcome
                        .map_err(|_| SqlError::internal("the build of a vector index ended early"))?;
                }
                Err(_) => cancel.check_with_deadline()?,
            }
        }
    }

    fn complete(&self, index: &Index, cancelled: &(dyn Fn() -> bool + Sync)) -> Result<()> {
        let old = Vec::from_iter(index.segments().iter().map(Arc::downgrade));
        old.iter().try_for_each(|old| Build::begin(self, index, cancelled)?.replace(old))?;
        while !index.is_dropped() && index.missing_span(self)?.is_some() {
            Build::begin(self, index, cancelled)?.add_missing()?;
        }
        Ok(())
    }

    /// Returns the size of an index's files on this node.
    pub fn file_bytes(&self, storage_id: u64, index: Oid) -> u64 {
        let found = self.all().into_iter().rfind(|it| it.id.storage_id == storage_id && it.id.oid == index);
        found.map_or(0, |index| index.segments().iter().map(|segment| segment.file_bytes).sum())
    }

    pub fn metrics(&self) -> VectorMetrics {
        let has_new_catalog = !self.catalog_watch.is_empty();
        let indexes = self.all();
        let backlog =
            usize::from(has_new_catalog) + indexes.iter().filter(|index| !index.is_current()).count();
        let segments = Vec::from_iter(indexes.iter().flat_map(|index| index.segments()));
        VectorMetrics {
            segments: segments.len(),
            file_bytes: segments.iter().map(|segment| segment.file_bytes).sum(),
            memory_bytes: self.memory.total(),
            backlog,
            segments_built: self.counters.segments_built.load(Relaxed),
            segments_damaged: self.counters.segments_damaged.load(Relaxed),
            segments_searched: self.counters.segments_searched.load(Relaxed),
            scans: self.counters.scans.load(Relaxed),
        }
    }

    pub(super) fn all(&self) -> Vec<Arc<Index>> {
        self.indexes.read().values().cloned().collect()
    }

    /// Returns the index with the same id instead, if there is one.
    pub(super) fn insert(&self, index: Arc<Index>) -> Arc<Index> {
        self.indexes.write().entry(index.id).or_insert(index).clone()
    }

    /// Returns the bytes of the largest delta, if all together have more than `max`. Those that only searches still hold do not
    /// count, because no build would free them.
    pub(super) fn largest_delta_if_over(&self, max: usize) -> Option<usize> {
        if self.memory.deltas.bytes() <= max {
            return None;
        }
        let segments = self.all().into_iter().flat_map(|index| index.segments());
        let sizes = Vec::from_iter(segments.map(|segment| segment.delta.read().bytes()));
        sizes.iter().copied().max().filter(|_| sizes.iter().sum::<usize>() > max)
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.load(Relaxed)
    }

    pub(super) fn snapshot(&self) -> AnySnapshot {
        self.options.node.engine().snapshot()
    }

    pub(super) fn watch(&self, span: &Span) -> Result<Arc<Watch>> {
        watch(&self.options.node, span.clone(), self.updater.get().cloned())
    }

    /// Fails if the disk's remaining space is needed for commits.
    pub(super) fn new_files(&self, index: IndexId) -> Result<SegmentFiles> {
        let VectorStoreOptions { vfs, directory, .. } = &self.options;
        vfs.create_dir_all(directory)?;
        if vfs.room(directory)?.is_scarce() {
            return Err(SqlError::new(
                SqlState::DISK_FULL,
                "too little disk space is left to build a vector index",
            ));
        }
        Ok(SegmentFiles::new(
            vfs,
            directory,
            SegmentName { index, serial: self.next_serial.fetch_add(1, Relaxed) },
        ))
    }

    pub(super) fn report_damage(&self, stem: &Path, error: &SqlError) {
        tracing::warn!(%error, segment = %stem.display(), "a segment of a vector index is unreadable, and is rebuilt");
        self.counters.segments_damaged.fetch_add(1, Relaxed);
    }
}

/// `None`: the index has no segments. Those of a temporary table would not be worth their files.
pub(super) fn definition_of(catalog: &Arc<CatalogSnapshot>, index: Oid) -> Result<Option<Arc<Definition>>> {
    let Some(descriptor) = catalog.index(index) else { return Ok(None) };
    let codec = TableCodec::of(catalog, descriptor.table)?;
    let index =
        codec.vector_indexes.iter().find(|it| it.oid == index && !storage::key::is_unlogged(codec.prefix()));
    Ok(index.cloned().map(|index| Arc::new(Definition { catalog: catalog.clone(), codec, index })))
}

/// Starts a thread that can evaluate expressions.
pub(super) fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>> {
    let thread = std::thread::Builder::new()
        .name(name.to_owned())
        .stack_size(sql_types::stack::THREAD_STACK)
        .spawn(work);
    thread.map_err(|error| {
        SqlError::new(SqlState::INSUFFICIENT_RESOURCES, format!("could not start a thread: {error}"))
    })
}

fn watch(node: &cluster::Node, span: Span, owner: Option<Thread>) -> Result<Arc<Watch>> {
    match &**node.engine() {
        AnyEngine::Hybrid(engine) => Ok(engine.watch(span, owner)?),
        _ => Err(SqlError::internal("this engine does not report its writes")),
    }
}
