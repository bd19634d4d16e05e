//! The version that this process reports to users and to other nodes.
//!
//! The binary passes its commit in at startup, so that a new commit recompiles no library.

use std::sync::OnceLock;

const RELEASE: &str = env!("CARGO_PKG_VERSION");

static WITH_COMMIT: OnceLock<String> = OnceLock::new();

/// Records the commit that the binary was built from. Only the first call has an effect.
pub fn set_commit(commit: &str) {
    WITH_COMMIT.get_or_init(|| format!("{RELEASE}+{commit}"));
}

/// The release, with the commit as SemVer build metadata if it is known: `1.2.3+0123abc`.
pub fn full() -> &'static str {
    WITH_COMMIT.get().map_or(RELEASE, String::as_str)
}
