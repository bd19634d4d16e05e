//! The entry point. It awaits nothing, because a crate compiles every future that it awaits.

/// Only this crate includes the console's files, so a new bundle does not recompile the library.
static CONSOLE: &[(&str, &[u8])] = include!("../../console/dist/assets.rs");

fn main() {
    // The Makefile sets the variable. A build script would recompile the library for every commit.
    if let Some(commit) = option_env!("PHANTOMDB_BUILD_COMMIT").filter(|commit| !commit.is_empty()) {
        cluster::version::set_commit(commit);
    }
    server::embed_console(CONSOLE);
    server::program::run()
}
