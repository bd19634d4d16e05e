#!/usr/bin/env bash
# make-data.sh DIRECTORY BINARY [PORT]: runs the SQL on standard input, and packs the data as DIRECTORY/fixture.tar.gz.
set -eu
here=$(cd "$1" && pwd) binary=$2 port=${3:-22433}
place=$(mktemp -d /var/tmp/phantomdb-older-XXXXXX)
trap 'kill -9 $server 2>/dev/null || true; rm -rf "$place"' EXIT
ask() { psql -h 127.0.0.1 -p "$port" -U postgres -Xq -v ON_ERROR_STOP=1 "$@"; }

"$binary" start --data-dir "$place/data" --insecure --memory 256MiB --sql-addr "127.0.0.1:$port" \
  --http-addr "127.0.0.1:$((port + 1))" > "$place/out" 2>&1 &
server=$!
until ask -c 'SELECT 1' > /dev/null 2>&1; do kill -0 $server; sleep 0.1; done
ask
kill -INT $server; wait $server

cd "$place"
rm -f data/LOCK data/lsm/LOCK data/lsm/LOG data/lsm/LOG.old.*
# Space that was allocated ahead holds zeros: what lies behind the last record can go.
for segment in data/log/*.log; do
  truncate -s "$(perl -0777 -ne 's/\0+\z//; print length($_) + 4096' "$segment")" "$segment"
done
tar --sort=name --owner=0 --group=0 --mtime=@0 -cf - data | gzip -9n > "$here/fixture.tar.gz"
