#!/usr/bin/env bash
# make.sh BINARY COMMIT [PORT]: writes COMMIT.tar.gz, with the directories 1 to 4 of a stopped cluster of that release and its `backups`.
#
# The cluster holds those objects of ../a1e1434e/objects.sql that the release can store, in placed ranges if it has them. `queries.sql`
# has the queries in the database `later` that the release can answer, and `expected` has its answers.
set -eu
here=$(cd "$(dirname "$0")" && pwd) binary=$1 commit=$2 port=${3:-22440}
place=$(mktemp -d /var/tmp/phantomdb-older-XXXXXX) servers=()
trap 'kill -9 "${servers[@]}" 2>/dev/null || true; rm -rf "$place"' EXIT
ask() { psql -h 127.0.0.1 -p "$((port + 1))" -U postgres -Xq "$@"; }
rpc() { echo "127.0.0.1:$((port + 20 + $1))"; }

start() {
  "$binary" start --data-dir "$1" --insecure --memory 256MiB --sql-addr "127.0.0.1:$((port + $1))" \
    --http-addr "127.0.0.1:$((port + 10 + $1))" --rpc-addr "$(rpc "$1")" --join "$(rpc 1),$(rpc 2),$(rpc 3)" >> "$place/$1.log" 2>&1 &
  servers[$1]=$!
}
await() { until curl -fso /dev/null "http://127.0.0.1:$((port + 10 + $1))/ready"; do kill -0 "${servers[$1]}"; sleep 0.2; done; }

mkdir "$place/fixture" && cd "$place/fixture"
for node in 1 2 3; do start $node; done
for node in 1 2 3; do await $node; done
start 4 && await 4
ask -f "$here/../a1e1434e/objects.sql" > /dev/null
if [ "$commit" != 0b71ab0 ]; then
  ask -d later -v ON_ERROR_STOP=1 -c 'CREATE TABLESPACE single WITH (replicas = 1)' -c 'ALTER TABLE app.spread_1 SET TABLESPACE single'
  until [ "$(ask -Atc "SELECT bool_and(state = 'ok') AND bool_or(cardinality(voters) = 1) FROM pg_ranges")" = t ]; do sleep 1; done
fi
ask -v ON_ERROR_STOP=1 -c "BACKUP CLUSTER TO '$PWD/backups'" > /dev/null
# One node crashes, so that some of its data is in its log alone.
kill -9 "${servers[2]}"
kill -INT "${servers[1]}" "${servers[3]}" "${servers[4]}"
wait

rm -f ./*/LOCK ./*/lsm/LOCK ./*/lsm/LOG ./*/lsm/LOG.old.*
# Space that was allocated ahead holds zeros: what lies behind the last record can go.
for segment in */log/*.log; do
  truncate -s "$(perl -0777 -ne 's/\0+\z//; print length($_) + 4096' "$segment")" "$segment"
done
cp -a . ../queried && cd ../queried
for node in 1 2 3 4; do start $node; done
await 1
ask -d later -Ate -v VERBOSITY=sqlstate < "$here/../a1e1434e/queries.sql" 2>&1 |
  perl -0777 -pe 's/^.*\nERROR: .*\n//mg' > ../fixture/expected
cd ../fixture
grep -Fxf expected "$here/../a1e1434e/queries.sql" > queries.sql
tar --sort=name --owner=0 --group=0 --mtime=@0 -cf - . | gzip -9n > "$here/$commit.tar.gz"
