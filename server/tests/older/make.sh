#!/usr/bin/env bash
# make.sh BINARY NAME [PORT]: a data directory that this build wrote, as NAME.tar.gz, and what it returns for queries.sql,
# as NAME.expected. tests/older.rs lets every later build open it.
set -eu
here=$(cd "$(dirname "$0")" && pwd) binary=$1 name=$2 port=${3:-22433}
place=$(mktemp -d /var/tmp/phantomdb-older-XXXXXX)
trap 'kill -9 $server 2>/dev/null || true; rm -rf "$place"' EXIT
ask() { psql -h 127.0.0.1 -p "$port" -U postgres -Xq -v ON_ERROR_STOP=1 "$@"; }

start() {
  "$binary" start --data-dir "$place/data" --insecure --memory 256MiB --sql-addr "127.0.0.1:$port" \
    --http-addr "127.0.0.1:$((port + 1))" >> "$place/out" 2>&1 &
  server=$!
  until ask -c 'SELECT 1' > /dev/null 2>&1; do kill -0 $server; sleep 0.1; done
}

start
ask -f "$here/objects.sql" > /dev/null
until [ "$(ask -Atc "SELECT count(*) FROM pg_sagas WHERE ended IS NULL")" = 0 ]; do sleep 0.1; done
kill -INT $server; wait $server
# What comes now is in the log alone.
start
ask -c "INSERT INTO shop.emptied VALUES (3)" -c "COMMENT ON TABLE shop.emptied IS 'after the start'"
kill -9 $server; wait $server 2> /dev/null || true

cd "$place/data"
rm -f LOCK lsm/LOCK lsm/LOG lsm/LOG.old.*
# Space that was allocated ahead holds zeros: what lies behind the last record can go.
for segment in log/*.log; do
  truncate -s "$(perl -0777 -ne 's/\0+\z//; print length($_) + 4096' "$segment")" "$segment"
done
tar --sort=name --owner=0 --group=0 --mtime=@0 -cf - . | gzip -9n > "$here/$name.tar.gz"

start
ask -v ON_ERROR_STOP=0 -Ate -v VERBOSITY=sqlstate < "$here/queries.sql" > "$here/$name.expected" 2>&1
