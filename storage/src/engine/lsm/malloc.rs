//! RocksDB's memory: its blocks and memtables come from the C library's allocator.

/// Pools that the C library's allocator may make. By itself it makes up to eight a core, and each keeps what was
/// freed in it: a block cache that many threads fill would take half as much again as its budget.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const POOLS: libc::c_int = 2;

/// Must be called before RocksDB makes its threads.
pub(super) fn limit_pools() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: the call sets a number of the allocator, under the allocator's own lock.
    if unsafe { libc::mallopt(libc::M_ARENA_MAX, POOLS) } == 0 {
        tracing::warn!("the C library keeps its number of memory pools");
    }
}
