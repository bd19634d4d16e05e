#!/bin/sh
# The Dockerfile's build stage: compiles in the directory $1, which lasts between builds, and installs into $2.
set -eu
: "${2:?usage: build.sh CACHE DIRECTORY}"

# Cargo goes by modification times, which say nothing across checkouts. In this copy a file is new exactly if its content is.
rsync --recursive --copy-links --perms --checksum --delete "$(dirname "$0")/../" "$1/source/"
cd "$1/source"

# Only nodes of the same build share a query. The context has no .git, so a digest of the sources stands in for the commit.
digest() { find . -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c 1-7; }
PHANTOMDB_BUILD_COMMIT=${PHANTOMDB_BUILD_COMMIT:-$(digest)} CARGO_TARGET_DIR=$1/target XDG_CACHE_HOME=$1 make pgo
docker/install.sh "$1/target/pgo/release/phantomdb" "$2"
