//! mimalloc replaces the C library's `malloc`, so Rust and RocksDB share one heap and reuse each other's free memory.
//! `build.rs` compiles it.

unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// By itself, the allocator keeps free pages for a second or more.
pub(crate) fn release_free_pages() {
    mi_collect(true);
}
