#!/usr/bin/env bash
# make.sh BINARY: fixture.tar.gz, with `data` and `backups` of objects.sql from a build whose sagas have no schemas (0b71ab0).
exec "$(dirname "$0")/../partitions/make.sh" "$1" "$(dirname "$0")"
