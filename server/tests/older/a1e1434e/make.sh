#!/usr/bin/env bash
# make.sh BINARY: fixture.tar.gz, with `data` and `backups` of objects.sql from release a1e1434e, and `expected`, which is what that
# release returns for queries.sql in the database `later`.
QUERIED_DATABASE=later exec "$(dirname "$0")/../partitions/make.sh" "$1" "$(dirname "$0")"
