#!/bin/sh
# Lints and tests the operator. Arguments go to `cargo test`.
set -eu
cd "$(dirname "$0")"
cargo fmt --all -- --check
# Clippy lints the crates while it compiles them. A separate `cargo clippy` would check all dependencies again.
export RUSTC_WORKSPACE_WRAPPER=clippy-driver CARGO_BUILD_WARNINGS=deny
export CARGO_TARGET_DIR="${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/operator"
exec cargo test --locked --workspace "$@"
