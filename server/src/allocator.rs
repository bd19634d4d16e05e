//! mimalloc replaces the C library's `malloc`, so Rust and RocksDB share one heap and reuse each other's free memory.
//! `build.rs` compiles it, and `sql_heap` samples what statements take from it.

use sql::node::resident;
use sql::resources::memory::evict_columns;
use sql_heap::Limit;

/// Statements are cancelled when the heap exceeds `--memory` by this many bytes, or by this part of it if that is more.
const MIN_MARGIN: usize = 64 << 20;
const MARGIN_PART: usize = 32;
/// Statements together may always hold the operators' part of `--memory`, and at least this many bytes.
const GUARANTEED_PART: usize = 3;
const MIN_GUARANTEED: usize = 128 << 20;

unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// By itself, the allocator keeps free pages for a second or more.
pub(crate) fn release_free_pages() {
    mi_collect(true);
}

/// Makes `memory` the limit of the whole process, which must run no other server.
pub(crate) fn enforce_limit(memory: u64) -> std::io::Result<()> {
    let memory = usize::try_from(memory).unwrap_or(usize::MAX);
    sql_heap::enforce(Limit {
        max_resident: memory.saturating_add(MIN_MARGIN.max(memory / MARGIN_PART)),
        guaranteed: MIN_GUARANTEED.max(memory / GUARANTEED_PART),
        resident,
        reclaim: |bytes| {
            let target = resident().saturating_sub(bytes);
            release_free_pages();
            if evict_columns(resident().saturating_sub(target)) > 0 {
                release_free_pages();
            }
        },
    })
}
