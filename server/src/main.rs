//! The entry point. It awaits nothing, because a crate compiles every future that it awaits.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    // The Makefile sets the variable. A build script would recompile the library for every commit.
    if let Some(commit) = option_env!("PHANTOMDB_BUILD_COMMIT").filter(|commit| !commit.is_empty()) {
        cluster::version::set_commit(commit);
    }
    server::program::run()
}
