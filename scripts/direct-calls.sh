#!/bin/sh
# Wraps rustc for our own crates (.cargo/config.toml), so that calls between them are direct. Under full RELRO, rustc routes each
# through the global offset table, which costs a short statement many cache misses and mispredictions. `-z now` restores full
# RELRO in the linked program. Unlike RUSTFLAGS, a wrapper is not lost when a packager sets that variable.
[ "$(uname -s)" = Linux ] || exec "$@"
exec "$@" -C relro-level=partial -C link-arg=-Wl,-z,now
