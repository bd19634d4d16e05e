//! The memory of running queries: one pool per node, with the columns that scans keep (`columns`) and what the
//! store holds for open transactions and for rows that were read last.
//!
//! An operator gets what it requests while there is plenty. When three quarters of the operators' part are taken, one that can
//! spill is held to a fair share of those, since spilling and merging need memory too.
//! Cached columns use the remaining memory, and are evicted before any request fails.

use super::columns::ColumnStore;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation};
use parking_lot::Mutex;
use std::fmt;
use std::sync::{Arc, Weak};

/// An operator with up to this part of the operators' memory may overdraw it, and all of them together by the second part.
const SMALL_PART: usize = 16;
const OVERDRAFT_PART: usize = 8;

/// A process gets a new pool whenever its node changes its role.
static POOLS: Mutex<Vec<Weak<QueryMemory>>> = Mutex::new(Vec::new());

/// Evicts that many bytes of the process's cached columns, as far as there are any. Returns the bytes that it has freed.
pub fn evict_columns(bytes: usize) -> usize {
    let (pools, mut freed) = (POOLS.lock().clone(), 0);
    for pool in pools.iter().filter_map(Weak::upgrade) {
        while freed < bytes
            && let Some(column) = pool.columns.evict_oldest()
        {
            pool.give_up(column);
            freed += column;
        }
    }
    freed
}

#[derive(Debug)]
pub struct QueryMemory {
    size: usize,
    /// The memory limit of the operators.
    operators: usize,
    state: Mutex<PoolState>,
    pub columns: ColumnStore,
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
    /// A pool of `size` bytes, of which operators may have `operators`.
    pub(super) fn new(size: usize, operators: usize) -> Arc<QueryMemory> {
        let pool = Arc::new(QueryMemory {
            size,
            operators,
            state: Mutex::default(),
            columns: ColumnStore::default(),
        });
        let mut pools = POOLS.lock();
        pools.retain(|known| known.strong_count() > 0);
        pools.push(Arc::downgrade(&pool));
        pool
    }

    /// Reserves memory to cache a column, evicting only columns that no scan has requested since `scan`. A quarter of the pool
    /// stays free, so that new operators need not evict columns.
    pub fn keep(&self, bytes: usize, scan: u64) -> bool {
        loop {
            {
                let mut state = self.state.lock();
                let others = (state.sum() - state.columns).max(state.others + self.size / 4);
                if others + state.columns + bytes <= self.size {
                    state.columns += bytes;
                    return true;
                }
            }
            match self.columns.give_up_unused_since(scan) {
                Some(freed) => self.give_up(freed),
                None => return false,
            }
        }
    }

    pub(super) fn is_mostly_free(&self) -> bool {
        self.state.lock().operators <= self.operators / 16
    }

    pub fn give_up(&self, bytes: usize) {
        self.state.lock().columns -= bytes;
    }

    /// So much is held outside of the pool now. Cached columns are evicted to make room.
    pub(super) fn others_hold(&self, bytes: usize) {
        self.state.lock().others = bytes;
        while self.state.lock().sum() > self.size {
            match self.columns.evict_oldest() {
                Some(freed) => self.give_up(freed),
                None => return,
            }
        }
    }

    fn take(&self, reservation: &MemoryReservation, more: usize) -> Result<(), Rejected> {
        let mut state = self.state.lock();
        let max = self.operators.min(self.size.saturating_sub(state.others) / 3 * 2);
        let wanted = state.operators + more;
        let own = reservation.size() + more;
        // It has nothing worth spilling, and its query would fail for the sake of a batch or two.
        let is_small =
            own <= self.operators / SMALL_PART && wanted <= self.operators + self.operators / OVERDRAFT_PART;
        let limit = if reservation.consumer().can_spill() { max / 4 * 3 } else { max };
        let is_fair = own <= limit / state.spillers.max(1) && wanted <= max;
        if wanted > limit && !is_fair && !is_small {
            return Err(Rejected::Full(max.saturating_sub(state.operators)));
        }
        state.operators = wanted;
        if state.sum() > self.size && !(is_small && state.columns == 0) {
            state.operators -= more;
            return Err(Rejected::Columns);
        }
        Ok(())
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
            self.state.lock().spillers += 1;
        }
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        if consumer.can_spill() {
            self.state.lock().spillers -= 1;
        }
    }

    fn grow(&self, _: &MemoryReservation, additional: usize) {
        self.state.lock().operators += additional;
    }

    fn shrink(&self, _: &MemoryReservation, shrink: usize) {
        self.state.lock().operators -= shrink;
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> DfResult<()> {
        // DataFusion's operators do not check for a cancel while they spill or merge.
        sql_types::memory::check().map_err(super::error::to_df)?;
        loop {
            let left = match self.take(reservation, additional) {
                Ok(()) => return Ok(()),
                Err(Rejected::Full(left)) => left,
                Err(Rejected::Columns) => match self.columns.evict_oldest() {
                    Some(bytes) => {
                        self.give_up(bytes);
                        continue;
                    }
                    None => 0,
                },
            };
            let (wanted, name) = (reservation.size() + additional, reservation.consumer().name());
            return Err(DataFusionError::ResourcesExhausted(format!(
                "{name} needs {wanted} bytes; {left} of {} are free.",
                self.operators
            )));
        }
    }

    fn reserved(&self) -> usize {
        self.state.lock().sum()
    }

    fn memory_limit(&self) -> MemoryLimit {
        MemoryLimit::Finite(self.size)
    }
}

impl fmt::Display for QueryMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "queries({} bytes)", self.size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_stay_within_their_part_and_the_store_counts() {
        let memory = QueryMemory::new(1200, 600);
        let pool: Arc<dyn MemoryPool> = memory.clone();
        let one = MemoryConsumer::new("one").register(&pool);
        assert!(one.try_grow(500).is_ok() && one.try_grow(101).is_err() && one.try_grow(100).is_ok());
        assert!(memory.keep(300, 0) && !memory.keep(1, 0));
        memory.give_up(300);
        memory.others_hold(200);
        assert!(memory.keep(100, 0) && !memory.keep(1, 0));
        one.free();
        assert!(memory.keep(600, 0) && !memory.keep(1, 0), "a quarter stays free for operators");
        memory.give_up(600);
        memory.others_hold(600);
        assert!(one.try_grow(333).is_ok() && one.try_grow(1).is_err());
    }

    #[test]
    fn a_sort_can_merge_after_the_pool_has_shrunk() {
        let memory = QueryMemory::new(1600, 800);
        let pool: Arc<dyn MemoryPool> = memory.clone();
        let sort = MemoryConsumer::new("sort").with_can_spill(true).register(&pool);
        assert!(sort.try_grow(600).is_ok() && sort.try_grow(1).is_err());
        memory.others_hold(800);
        let merges = Vec::from_iter((0..10).map(|_| MemoryConsumer::new("merge").register(&pool)));
        assert!(merges[0].try_grow(51).is_err());
        assert_eq!(merges.iter().filter(|merge| merge.try_grow(50).is_ok()).count(), 6);
    }
}
