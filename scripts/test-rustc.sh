#!/bin/sh
# Cargo's RUSTC_WRAPPER for `make test`. It compiles test programs without optimization, while the libraries that they link
# keep their settings; no Cargo profile can express that. Optimizing these programs takes far longer than running them.
case ${CARGO_PKG_NAME:-} in
    # Their tests are simulations and model checks, which do need the speed.
    storage | cluster | txn | schedules | backup | sql-saga) exec "$@" ;;
esac
case " $* " in
    *" --test "*) exec "$@" -C opt-level=0 -C debuginfo=0 ;;
    # rustc runs ThinLTO within a crate even at this level. Dependencies are shared with the release build, and keep it.
    *" opt-level=1 "*) [ -z "${CARGO_PRIMARY_PACKAGE:-}" ] || exec "$@" -C lto=off ;;
esac
exec "$@"
