#!/bin/sh
# Prints the path of the previous release's server, which it first builds from the repository's history if that is missing.
set -eu
commit=a1e1434e
directory=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/release-$commit
if [ ! -x "$directory/phantomdb" ]; then
    mkdir -p "$directory/source"
    git -C "$(dirname "$0")/.." archive $commit | tar -x -C "$directory/source"
    PHANTOMDB_BUILD_COMMIT=$(printf %.7s $commit) make -C "$directory/source" demo-build CARGO_TARGET_DIR="$directory/target" >&2
    mv "$directory/target/quick/release/phantomdb" "$directory"
    rm -rf "$directory/source" "$directory/target"
fi
echo "$directory/phantomdb"
