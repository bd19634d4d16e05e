#!/bin/sh
# train.sh PHANTOMDB: the workload whose profile guides the compiler. What takes most of its time is optimized most.
# TPC-C, TPC-H and sysbench stay out of it, so that their results hold for other workloads.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
# An exit handler writes the profile, and the server skips those.
echo 'void exit(int); void _exit(int status) { exit(status); }' | cc -shared -fPIC -o "$dir/exit.so" -x c -
# Little memory, so that the caches also miss and evict.
LD_PRELOAD=$dir/exit.so "$1" start --insecure --data-dir="$dir/data" \
    --sql-addr=127.0.0.1:0 --http-addr=127.0.0.1:0 --memory=768MiB >"$dir/log" 2>&1 &
server=$!
trap 'kill "$server"; wait "$server"; rm -rf "$dir"' EXIT
cd "$dir"
unset PGHOSTADDR PGSERVICE PGOPTIONS
export PGHOST=127.0.0.1 PGPORT="" PGUSER=postgres PGDATABASE=postgres PGSSLMODE=disable
until [ -n "$PGPORT" ] && pg_isready -q; do
    kill -0 "$server" || { cat log >&2; exit 1; }
    sleep 1
    PGPORT=$(sed -n 's/^ *SQL *127.0.0.1:\([0-9]*\).*/\1/p' log | head -n 1)
done

run() { pgbench --no-vacuum --client=8 "$@" >>log; }
pgbench --initialize --quiet --scale=4 --foreign-keys
psql -Xq -v ON_ERROR_STOP=1 -o /dev/null -f "$here/load.sql" -f "$here/forum.sql"
for protocol in prepared prepared prepared extended simple; do
    run --protocol=$protocol --builtin=select-only --transactions=6000
    run --protocol=$protocol --builtin=tpcb-like --transactions=1000
    run --protocol=$protocol --file="$here/orders.sql" --transactions=250
    run --protocol=$protocol --file="$here/pages.sql" --transactions=150 --username=forum
done
pg_dump --schema-only >/dev/null
for _ in 1 2 3; do psql -Xq -v ON_ERROR_STOP=1 -o /dev/null -f "$here/reports.sql"; done
