//! mimalloc replaces the C library's `malloc`, so Rust and RocksDB share one heap and reuse each other's free memory.
//! `sql_heap` samples what statements take from it.

use crate::os;
use libmimalloc_sys as _;
use parking_lot::Mutex;
use sql::node::resident;
use sql::resources::memory::evict_columns;
use sql_heap::Limit;

/// Statements are cancelled when the heap exceeds `--memory` by this many bytes, or by this part of it if that is more.
const MIN_MARGIN: usize = 64 << 20;
const MARGIN_PART: usize = 32;
/// Statements together may always hold the operators' part of `--memory`, and at least this many bytes.
const GUARANTEED_PART: usize = 3;
const MIN_GUARANTEED: usize = 128 << 20;
/// The untouched parts of huge pages take about 100 MiB, which the allocator cannot return. A smaller budget does without them.
const MIN_FOR_HUGE_PAGES: usize = 1 << 30;

/// The allocator skips a purge while another thread is in one.
static PURGING: Mutex<()> = Mutex::new(());

unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// By itself, the allocator keeps free pages for a second or more.
pub(crate) fn release_free_pages() {
    if let Some(_alone) = PURGING.try_lock() {
        mi_collect(true);
    }
}

/// Tries to lower the resident memory by that many bytes.
fn reclaim(bytes: usize) {
    // The kernel would fill the purged parts of huge pages again.
    os::disable_huge_pages();
    let target = resident().saturating_sub(bytes);
    let _alone = PURGING.lock();
    mi_collect(true);
    if evict_columns(resident().saturating_sub(target)) > 0 {
        mi_collect(true);
    }
}

/// Makes `memory` the limit of the whole process, which must run no other server.
pub(crate) fn enforce_limit(memory: u64) -> std::io::Result<()> {
    let memory = usize::try_from(memory).unwrap_or(usize::MAX);
    if memory < MIN_FOR_HUGE_PAGES {
        os::disable_huge_pages();
    }
    sql_heap::enforce(Limit {
        max_resident: memory.saturating_add(MIN_MARGIN.max(memory / MARGIN_PART)),
        guaranteed: MIN_GUARANTEED.max(memory / GUARANTEED_PART),
        resident,
        reclaim,
        trim_thread: || mi_collect(false),
    })
}
