//! The memory of running queries: one pool per node, with the columns that scans keep (`columns`) and what the
//! store holds for open transactions and for rows that were read last.
//!
//! An operator gets what it requests while there is plenty. When three quarters of the operators' part are taken, one that can
//! spill is held to a fair share of those, since spilling and merging need memory too.
//! Cached columns use the remaining memory, and are evicted before any request fails.
//!
//! A node can have several engines: a gateway has one for its sessions and one for follower reads. Each uses the `NodeMemory`
//! through a `QueryMemory` with its own cached columns, because the stamps of different stores are not comparable.

use super::columns::ColumnStore;
use super::slots::Slots;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation};
use parking_lot::Mutex;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The minimum memory that queries together get: below it no sort can even spill.
const MIN_MEMORY: usize = 64 << 20;
/// Memory that a query over large tables should find; so many of them run at once.
const MEMORY_OF_ONE: usize = 64 << 20;
/// How long the head of their queue waits for a slot.
const SLOT_TIMEOUT: Duration = Duration::from_secs(300);

/// An operator with up to this part of the operators' memory may overdraw it, and all of them together by the second part.
const SMALL_PART: usize = 16;
const OVERDRAFT_PART: usize = 8;

/// This lists the nodes of the process.
static NODES: Mutex<Vec<Weak<NodeMemory>>> = Mutex::new(Vec::new());

fn register<T>(list: &Mutex<Vec<Weak<T>>>, item: T) -> Arc<T> {
    let (mut list, item) = (list.lock(), Arc::new(item));
    list.retain(|known| known.strong_count() > 0);
    list.push(Arc::downgrade(&item));
    item
}

fn live<T>(list: &Mutex<Vec<Weak<T>>>) -> Vec<Arc<T>> {
    list.lock().iter().filter_map(Weak::upgrade).collect()
}

/// Evicts that many bytes of the process's cached columns, as far as there are any. Returns the bytes that it has freed.
pub fn evict_columns(bytes: usize) -> usize {
    let (engines, mut freed) = (Vec::from_iter(live(&NODES).iter().flat_map(|node| live(&node.engines))), 0);
    while freed < bytes
        && let Some(column) = evict_oldest(&engines, u64::MAX)
    {
        freed += column;
    }
    freed
}

/// Evicts the least recently used column of these engines, unless a scan has requested it since `scan`. Returns its bytes.
fn evict_oldest(engines: &[Arc<QueryMemory>], scan: u64) -> Option<usize> {
    let engine = match engines {
        [only] => only,
        _ => engines.iter().min_by_key(|engine| engine.columns.oldest_use().unwrap_or(u64::MAX))?,
    };
    engine.columns.give_up_unused_since(scan).inspect(|bytes| engine.give_up(*bytes))
}

/// A node's memory for queries, cached columns, the row cache and open transactions. It outlasts changes of the node's role.
#[derive(Debug)]
pub struct NodeMemory {
    size: usize,
    /// The memory limit of the operators.
    operators: usize,
    state: Mutex<PoolState>,
    engines: Mutex<Vec<Weak<QueryMemory>>>,
    pub(super) slots: Slots,
    /// What the vector indexes hold.
    index_bytes: AtomicUsize,
}

impl NodeMemory {
    /// Half of the bytes are for the operators of all running queries together.
    pub fn new(bytes: usize) -> Arc<NodeMemory> {
        NodeMemory::with_exact_size(bytes.max(MIN_MEMORY))
    }

    fn with_exact_size(size: usize) -> Arc<NodeMemory> {
        let (operators, cores) = (size / 2, std::thread::available_parallelism().map_or(1, usize::from));
        let slots = Slots::new((operators / MEMORY_OF_ONE).max(cores), SLOT_TIMEOUT);
        register(
            &NODES,
            NodeMemory {
                size,
                operators,
                state: Mutex::default(),
                engines: Mutex::default(),
                slots,
                index_bytes: AtomicUsize::new(0),
            },
        )
    }

    pub(crate) fn set_index_bytes(&self, bytes: usize) {
        self.index_bytes.store(bytes, Relaxed);
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }
}

/// One engine's access to the memory of its node.
#[derive(Debug)]
pub struct QueryMemory {
    node: Arc<NodeMemory>,
    pub columns: ColumnStore,
    /// This is the engine's part of `PoolState::columns`.
    column_bytes: AtomicUsize,
    outside: Mutex<OutsideUsage>,
}

/// The bytes that an engine's store and sessions hold without a reservation.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OutsideUsage {
    pub(crate) store: usize,
    pub(crate) sessions: usize,
}

#[derive(Debug, Default)]
struct PoolState {
    /// Bytes of operators, of cached columns, and of everything outside of the pool.
    operators: usize,
    columns: usize,
    others: usize,
    /// Operators that can spill.
    spillers: usize,
}

/// Why an operator does not get what it requests.
enum Rejected {
    /// Cached columns have it.
    Columns,
    /// There is no more; so much is free.
    Full(usize),
}

impl QueryMemory {
    pub(super) fn new(node: &Arc<NodeMemory>) -> Arc<QueryMemory> {
        let memory = QueryMemory {
            node: node.clone(),
            columns: ColumnStore::default(),
            column_bytes: AtomicUsize::new(0),
            outside: Mutex::default(),
        };
        register(&node.engines, memory)
    }

    /// Reserves memory to cache a column, evicting only columns that no scan has requested since `scan`. A quarter of the pool
    /// stays free, so that new operators need not evict columns.
    pub fn keep(&self, bytes: usize, scan: u64) -> bool {
        loop {
            {
                let mut state = self.node.state.lock();
                let others = (state.sum() - state.columns).max(state.others + self.node.size / 4);
                if others + state.columns + bytes <= self.node.size {
                    state.columns += bytes;
                    self.column_bytes.fetch_add(bytes, Relaxed);
                    return true;
                }
            }
            if evict_oldest(&live(&self.node.engines), scan).is_none() {
                return false;
            }
        }
    }

    pub(super) fn is_mostly_free(&self) -> bool {
        self.node.state.lock().operators <= self.node.operators / 16
    }

    pub fn give_up(&self, bytes: usize) {
        self.node.state.lock().columns -= bytes;
        self.column_bytes.fetch_sub(bytes, Relaxed);
    }

    /// Records what this engine holds outside of the pool, and evicts cached columns to make room. Queries lose `penalty` bytes
    /// because the process is beyond its limit; all engines report the same.
    pub(super) fn others_hold(&self, own: OutsideUsage, penalty: usize) {
        *self.outside.lock() = own;
        let engines = live(&self.node.engines);
        let store: usize = engines.iter().map(|engine| engine.outside.lock().store).sum();
        let sessions: usize = engines.iter().map(|engine| engine.outside.lock().sessions).sum();
        // An estimate must not leave the queries nothing.
        self.node.state.lock().others =
            store + self.node.index_bytes.load(Relaxed) + sessions.max(penalty).min(self.node.size / 2);
        while self.reserved() > self.node.size && evict_oldest(&engines, u64::MAX).is_some() {}
    }

    fn take(&self, reservation: &MemoryReservation, more: usize) -> Result<(), Rejected> {
        let mut state = self.node.state.lock();
        let part = self.node.operators;
        let max = part.min(self.node.size.saturating_sub(state.others) / 3 * 2);
        let wanted = state.operators + more;
        let own = reservation.size() + more;
        // It has nothing worth spilling, and its query would fail for the sake of a batch or two.
        let is_small = own <= part / SMALL_PART && wanted <= part + part / OVERDRAFT_PART;
        let limit = if reservation.consumer().can_spill() { max / 4 * 3 } else { max };
        let is_fair = own <= limit / state.spillers.max(1) && wanted <= max;
        if wanted > limit && !is_fair && !is_small {
            return Err(Rejected::Full(max.saturating_sub(state.operators)));
        }
        state.operators = wanted;
        if state.sum() > self.node.size && !(is_small && state.columns == 0) {
            state.operators -= more;
            return Err(Rejected::Columns);
        }
        Ok(())
    }
}

impl Drop for QueryMemory {
    fn drop(&mut self) {
        self.give_up(self.column_bytes.load(Relaxed));
    }
}

impl PoolState {
    /// Operators use about half as much again beside what they reserve: batches in flight between them.
    fn sum(&self) -> usize {
        self.operators + self.operators / 2 + self.columns + self.others
    }
}

impl MemoryPool for QueryMemory {
    fn name(&self) -> &str {
        "queries"
    }

    fn register(&self, consumer: &MemoryConsumer) {
        if consumer.can_spill() {
            self.node.state.lock().spillers += 1;
        }
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        if consumer.can_spill() {
            self.node.state.lock().spillers -= 1;
        }
    }

    fn grow(&self, _: &MemoryReservation, additional: usize) {
        self.node.state.lock().operators += additional;
    }

    fn shrink(&self, _: &MemoryReservation, shrink: usize) {
        self.node.state.lock().operators -= shrink;
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> DfResult<()> {
        // DataFusion's operators do not check for a cancel while they spill or merge.
        sql_types::memory::check().map_err(super::error::to_df)?;
        loop {
            let left = match self.take(reservation, additional) {
                Ok(()) => return Ok(()),
                Err(Rejected::Full(left)) => left,
                Err(Rejected::Columns) => match evict_oldest(&live(&self.node.engines), u64::MAX) {
                    Some(_) => continue,
                    None => 0,
                },
            };
            let (wanted, name) = (reservation.size() + additional, reservation.consumer().name());
            return Err(DataFusionError::ResourcesExhausted(format!(
                "{name} needs {wanted} bytes; {left} of {} are free.",
                self.node.operators
            )));
        }
    }

    fn reserved(&self) -> usize {
        self.node.state.lock().sum()
    }

    fn memory_limit(&self) -> MemoryLimit {
        MemoryLimit::Finite(self.node.size)
    }
}

impl fmt::Display for QueryMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "queries({} bytes)", self.node.size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::columns::{Cached, Contents, Slot};

    #[test]
    fn operators_stay_within_their_part_and_the_store_counts() {
        let memory = QueryMemory::new(&NodeMemory::with_exact_size(1200));
        let pool: Arc<dyn MemoryPool> = memory.clone();
        let one = MemoryConsumer::new("one").register(&pool);
        assert!(one.try_grow(500).is_ok() && one.try_grow(101).is_err() && one.try_grow(100).is_ok());
        assert!(memory.keep(300, 0) && !memory.keep(1, 0));
        memory.give_up(300);
        memory.others_hold(OutsideUsage { store: 200, sessions: 0 }, 0);
        assert!(memory.keep(100, 0) && !memory.keep(1, 0));
        one.free();
        assert!(memory.keep(600, 0) && !memory.keep(1, 0), "a quarter stays free for operators");
        memory.give_up(600);
        memory.others_hold(OutsideUsage { store: 600, sessions: 0 }, 0);
        assert!(one.try_grow(333).is_ok() && one.try_grow(1).is_err());
    }

    fn two_engines() -> [Arc<QueryMemory>; 2] {
        let node = NodeMemory::with_exact_size(1200);
        [&node, &node].map(QueryMemory::new)
    }

    #[test]
    fn an_engine_evicts_the_older_columns_of_another() {
        let [gateway, follower] = two_engines();
        let tables = [&follower, &gateway].map(|engine| {
            let (slots, cut) = ([Slot::Rows].into_iter(), || Ok::<_, ()>(vec![]));
            let (table, _) = engine.columns.table(b"t", Contents::Segments, slots, cut).unwrap();
            assert!(engine.keep(400, 0));
            table.keep(Slot::Rows, 0, Cached::Rows(1), 400);
            table
        });
        let pool: Arc<dyn MemoryPool> = gateway;
        MemoryConsumer::new("join").register(&pool).try_grow(400).unwrap();
        assert_eq!(tables.map(|table| table.get(Slot::Rows, 0).is_some()), [false, true]);
        assert_eq!(follower.reserved(), 400);
        drop(pool);
        assert_eq!(follower.reserved(), 0);
    }

    #[test]
    fn the_stores_of_all_engines_count_and_the_penalty_once() {
        let engines = two_engines();
        engines.iter().for_each(|engine| engine.others_hold(OutsideUsage { store: 100, sessions: 10 }, 50));
        assert_eq!(engines[0].reserved(), 250);
    }

    #[test]
    fn a_sort_can_merge_after_the_pool_has_shrunk() {
        let memory = QueryMemory::new(&NodeMemory::with_exact_size(1600));
        let pool: Arc<dyn MemoryPool> = memory.clone();
        let sort = MemoryConsumer::new("sort").with_can_spill(true).register(&pool);
        assert!(sort.try_grow(600).is_ok() && sort.try_grow(1).is_err());
        memory.others_hold(OutsideUsage::default(), 800);
        let merges = Vec::from_iter((0..10).map(|_| MemoryConsumer::new("merge").register(&pool)));
        assert!(merges[0].try_grow(51).is_err());
        assert_eq!(merges.iter().filter(|merge| merge.try_grow(50).is_ok()).count(), 6);
    }
}
