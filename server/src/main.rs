//! The entry point. It awaits nothing, because a crate compiles every future that it awaits.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    server::program::run()
}
