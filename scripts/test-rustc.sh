#!/bin/sh
# Cargo's RUSTC_WRAPPER for tests and the quick build: test-rustc.sh [WORKSPACE-WRAPPER] RUSTC ARGUMENT...
# It sets what no Cargo profile can express.

# At level 1, LLVM inlines as much as at level 2, which takes most of its time.
inline_less() { exec "$@" -C llvm-args=-inline-threshold=25 -C llvm-args=-inlinehint-threshold=100; }

[ -n "${CARGO_PKG_NAME:-}" ] || exec "$@"

# Only our own crates have a workspace wrapper. A dependency that the release build shares keeps that build's settings.
if [ "${1##*/}" != direct-calls.sh ]; then
    case $CARGO_PKG_NAME in arrow* | datafusion* | object_store | parquet | sqlparser) ;; *) exec "$@" ;; esac
    case " $* " in
        *" opt-level=1 "*) inline_less "$@" ;;
        *" opt-level="*) exec "$@" ;;
    esac
    # A crate at level 1 reuses the instances of generic functions that its dependencies have, even an unoptimized `Range::next`.
    # Stable rustc has no option against that.
    RUSTC_BOOTSTRAP=1 exec "$@" -Z share-generics=no
fi

has_unit_tests() { ! sed -n '/^\[lib\]/,/^\[/p' "$CARGO_MANIFEST_PATH" | grep -q '^test = false'; }

# Clippy's driver is rustc with more lints. Compiling with it saves the second pass that `cargo clippy` makes over all crates and
# dependencies. It optimizes less, so a library is linted as part of its unit test program.
if [ -n "${PHANTOMDB_CI_BUILD:-}" ]; then
    wrapper=$1 linter=clippy-driver
    shift
    case " $* " in *" --crate-type lib "*) has_unit_tests && linter= ;; esac
    # Each further unit repeats inlined functions, and rustc runs ThinLTO within a crate at every level of optimization.
    set -- "$wrapper" $linter "$@" -C codegen-units=2 -C lto=off
fi

case $CARGO_PKG_NAME in
    # Their tests are simulations and model checks, which need the speed.
    storage | cluster | txn | txn-caches | schedules | backup | sql-saga) exec "$@" ;;
esac
case " $* " in
    # Optimizing a test program takes far longer than running it. The libraries that it links keep their settings.
    *" --test "*) exec "$@" -C opt-level=0 -C debuginfo=0 ;;
    *" opt-level=1 "*) inline_less "$@" ;;
esac
exec "$@"
