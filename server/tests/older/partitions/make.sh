#!/usr/bin/env bash
# make.sh BINARY [DIRECTORY]: objects.sql as a build of version 0.1 stores it, in fixture.tar.gz: `data`, its directory, and
# `backups`. What that build returns for queries.sql goes to `expected`. See tests/older/partitions.rs. DIRECTORY has these
# files; the default is the directory of this script. QUERIED_DATABASE names the database of the queries.
set -eu
here=$(cd "${2:-$(dirname "$0")}" && pwd) binary=$1
place=$(mktemp -d /var/tmp/phantomdb-older-XXXXXX)
trap 'kill -9 $server 2>/dev/null || true; rm -rf "$place"' EXIT
ask() { psql -h 127.0.0.1 -p "$port" -U postgres -Xq -v ON_ERROR_STOP=1 "$@"; }

start() {
  : > "$place/out"
  "$binary" start --data-dir "$place/fixture/data" --insecure --memory 256MiB --sql-addr 127.0.0.1:0 \
    --http-addr 127.0.0.1:0 >> "$place/out" 2>&1 &
  server=$!
  until grep -q '^ *connect ' "$place/out"; do kill -0 $server; sleep 0.1; done
  port=$(sed -n 's/^ *SQL .*:\([0-9]*\)$/\1/p' "$place/out")
}

mkdir "$place/fixture"
start
ask -f "$here/objects.sql" -c "BACKUP CLUSTER TO '$place/fixture/backups'" > /dev/null
kill -INT $server; wait $server

cd "$place/fixture/data"
rm -f LOCK lsm/LOCK lsm/LOG lsm/LOG.old.*
# Space that was allocated ahead holds zeros: what lies behind the last record can go.
for segment in log/*.log; do
  truncate -s "$(perl -0777 -ne 's/\0+\z//; print length($_) + 4096' "$segment")" "$segment"
done
tar --sort=name --owner=0 --group=0 --mtime=@0 -C .. -cf - . | gzip -9n > "$here/fixture.tar.gz"

[ -e "$here/queries.sql" ] || exit 0
start
ask -d "${QUERIED_DATABASE:-postgres}" -v ON_ERROR_STOP=0 -Ate -v VERBOSITY=sqlstate < "$here/queries.sql" > "$here/expected" 2>&1
