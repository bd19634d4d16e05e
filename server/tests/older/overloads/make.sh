#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the directories `data` and `backups` of commit 0b71ab0. Functions get and lose
# overloads before the full backup, before the incremental one, and in the archive.
set -eu
here=$(cd "$(dirname "$0")" && pwd) binary=$1 port=${2:-22433}
place=$(mktemp -d /var/tmp/phantomdb-older-XXXXXX)
trap 'kill -9 $server 2>/dev/null || true; rm -rf "$place"' EXIT
ask() { psql -h 127.0.0.1 -p "$port" -U postgres -Xq -v ON_ERROR_STOP=1 "$@"; }

"$binary" start --data-dir "$place/data" --insecure --memory 256MiB --sql-addr "127.0.0.1:$port" \
  --http-addr "127.0.0.1:$((port + 1))" > "$place/out" 2>&1 &
server=$!
until ask -c 'SELECT 1' > /dev/null 2>&1; do kill -0 $server; sleep 0.1; done
overload() { ask -c "CREATE FUNCTION f($1) RETURNS int LANGUAGE sql AS 'SELECT $2'"; }
overload int 1
ask -c 'CREATE EXTENSION pgcrypto; CREATE TABLE t AS SELECT 1 n' -c "CREATE BACKUP SCHEDULE kept TO '$place/backups'"
until [ -n "$(ask -Atc 'SELECT last_backup FROM pg_backup_schedules')" ]; do sleep 0.1; done
overload 'int, int' 2
ask -c 'INSERT INTO t VALUES (10)' -c "BACKUP CLUSTER TO '$place/backups' WITH (incremental)"
overload '' 0
overload 'int, int, int' 3
ask -c 'DROP FUNCTION f(int); DROP EXTENSION pgcrypto' -c 'CREATE EXTENSION pgcrypto; INSERT INTO t VALUES (100)'
ask -c 'DROP BACKUP SCHEDULE kept'
kill -INT $server; wait $server

cd "$place"
rm -f data/LOCK data/lsm/LOCK data/lsm/LOG data/lsm/LOG.old.*
# Space that was allocated ahead holds zeros: what lies behind the last record can go.
for segment in data/log/*.log; do
  truncate -s "$(perl -0777 -ne 's/\0+\z//; print length($_) + 4096' "$segment")" "$segment"
done
tar --sort=name --owner=0 --group=0 --mtime=@0 -cf - backups data | gzip -9n > "$here/fixture.tar.gz"
