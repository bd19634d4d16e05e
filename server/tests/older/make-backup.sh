#!/usr/bin/env bash
# make-backup.sh BINARY NAME [PORT]: encrypted backups that this build wrote, as NAME.backups.tar.gz. Only the full one, the
# incremental one and the archive together give the data of d27c04f.tar.gz. tests/older.rs lets every later build restore them.
set -eu
here=$(cd "$(dirname "$0")" && pwd) binary=$1 name=$2 port=${3:-22433}
place=$(mktemp -d /var/tmp/phantomdb-older-XXXXXX)
trap 'kill -9 $server 2>/dev/null || true; rm -rf "$place"' EXIT
ask() { psql -h 127.0.0.1 -p "$port" -U postgres -XqAt -v ON_ERROR_STOP=1 "$@"; }

mkdir "$place/data" "$place/fixture"
tar -xzf "$here/d27c04f.tar.gz" -C "$place/data"
echo 'an old passphrase' > "$place/fixture/passphrase"
"$binary" start --data-dir "$place/data" --insecure --memory 256MiB --sql-addr "127.0.0.1:$port" \
  --http-addr "127.0.0.1:$((port + 1))" > "$place/out" 2>&1 &
server=$!
until ask -c 'SELECT 1' > /dev/null 2>&1; do kill -0 $server; sleep 0.1; done

to="TO '$place/fixture/backups' WITH (passphrase_file = '$place/fixture/passphrase'"
ask -c "TRUNCATE shop.emptied" -c "COMMENT ON TABLE shop.emptied IS NULL" -c "CREATE BACKUP SCHEDULE kept $to)"
until [ -n "$(ask -c 'SELECT last_backup FROM pg_backup_schedules')" ]; do sleep 0.1; done
ask -c "COMMENT ON TABLE shop.emptied IS 'after the start'" -c "BACKUP CLUSTER $to, incremental)"
ask -c "INSERT INTO shop.emptied VALUES (2), (3)"
kill -INT $server; wait $server
tar --sort=name --owner=0 --group=0 --mtime=@0 -C "$place/fixture" -cf - . | gzip -9n > "$here/$name.backups.tar.gz"
