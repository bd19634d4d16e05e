#!/bin/bash
# Runs the workloads of docs/internals/benchmarks.md. Each part writes OUTPUT/PART.txt; a part that fails does not stop the others.
#
#   results.sh PROGRAMS PHANTOMDB OUTPUT [PART…]
set -u
: "${3:?usage: results.sh PROGRAMS PHANTOMDB OUTPUT [PART…]}"
here=$(dirname "$(realpath "$0")")
programs=$(realpath "$1")
phantomdb=$(realpath "$2")
mkdir -p "$3" && cd "$3" || exit
shift 3

bench() { "$programs/bench" "$@" --binary "$phantomdb"; }
system_test() { "$programs/system-tests" "$@" --binary "$phantomdb"; }
with_python=$here/../tests/with-python.sh
script() { "$with_python" python "$here/$1" "$phantomdb" "${@:2}"; }
# Runs two commands at the same time, and prints their output one after the other.
together() {
    local status=0
    $1 >first.tmp 2>&1 &
    $2 >second.tmp 2>&1 || status=1
    wait $! || status=1
    cat first.tmp second.tmp
    rm first.tmp second.tmp
    return $status
}
on_core() (taskset -cp "$1" $BASHPID >/dev/null && "${@:2}")

pgbench_at() {
    bench pgbench --scale "$1" --shared-buffers "$2MB" --start-args="--memory=$2MiB" --clients "$3" \
        --seconds 2 --scripts select-only,tpcb-like --protocols prepared
}
part_pgbench() {
    pgbench_at 10 4096 8,32
    pgbench_at 100 4096 8,32
    pgbench_at 180 256 8
}

part_sysbench() { bench sysbench --memory 4GiB --seconds 6; }

small_tpcc() { "$programs/bench" tpcc --warehouses 8 --terminals 32 --percent 10 --start-args=--memory=4GiB "$@"; }
part_tpcc() {
    small_tpcc --binary "$phantomdb" --seconds 3 --warm-up 1 --runs 5 --levels read-committed
    bench tpcc --warehouses 32 --terminals 32 --percent 5 --seconds 3 --warm-up 1 --runs 5 --levels serializable
    bench mixed --warehouses 2 --seconds 5
}

tpcc_minutes() { small_tpcc --levels read-committed --warm-up 0 --seconds 60 --runs 30 "$@"; }
tpcc_ours() { tpcc_minutes --binary "$phantomdb" --alone; }
# PostgreSQL runs during the same minutes, so that a machine that slows down is not taken for a server that does.
part_endurance() {
    local sysbench="bench sysbench --memory 4GiB --seconds 60 --runs 30"
    together "on_core 0 tpcc_ours" "on_core 1 tpcc_minutes"
    together "on_core 0 $sysbench --only phantomdb" "on_core 1 $sysbench --only postgres"
}

part_loads() {
    bench loads --memory 4GiB --parts btree,gin --percent 50
    bench loads --memory 4GiB --parts pgbench,restore
}

cluster_tpcc() { bench tpcc --alone --warehouses 24 --percent 2 --terminals 24 --levels read-committed "$@"; }
part_spreading() {
    local run="cluster_tpcc --nodes 3 --warm-up 5 --seconds 20 --runs 5 --rate 110"
    together "$run --start-args=--spread=off" \
        "$run --start-args=--set=phantom.spread_busy_cpu=5;phantom.spread_idle_cpu=100;phantom.spread_delay=5s"
}

part_placement() {
    local run="cluster_tpcc --spread --ranges 24 --warm-up 25 --seconds 20 --runs 2 --rate 110"
    script placement.py regions rebalance
    together "$run --nodes 3" "$run --nodes 6"
}

part_tpch() { bench tpch --peers duckdb --no-foreign-keys --parts restart; }
part_events() { bench events --rows 2000000; }
# It loads the files that the two parts above have made.
part_distributed() {
    script distributed.py tpch events --nodes 6 --events /var/tmp/phantomdb-tpch/events-2000000.tsv
    script distributed.py transactions --pairs 50
}

part_json() { bench documents --rows 300000; }
part_documents() {
    # shellcheck disable=SC2016  # with-server sets the variables
    "$programs/with-server" -- sh -c '"$@" --postgres "host=$PGHOST port=$PGPORT user=$PGUSER"' sh \
        "$programs/with-server" --binary "$phantomdb" -- \
        "$with_python" --group collections python "$here/collections/measure.py" ${MONGODB:+--mongodb "$MONGODB"}
}
part_connections() { bench pooling --seconds 10; }
part_libraries() { PHANTOM_BIN=$phantomdb "$with_python" python "$here/../sdk/test/overhead.py"; }
part_queues() { bench cliffs --seconds 2; }
part_partitions() { bench partition-speed --rows 2000000; }
part_ddl() {
    bench ddl-speed
    bench catalog-speed
    system_test online-ddl --rows 500000 --idle-seconds 3 --snapshots 5
}
part_cluster() { bench cluster-speed --seconds 2 --warm-up 15 --scale 10 --parts relayed,replicated,analytics; }
part_backups() { system_test backups --parts seconds,peer,dropped --tpch-scale 0.2 --iterations 5 --instants 2; }

mapfile -t parts < <(sed -n 's/^part_\([a-z]*\)().*/\1/p' "$here/results.sh")
[ $# -gt 0 ] || set -- "${parts[@]}"
for part; do
    declare -F "part_$part" >/dev/null || { echo "results: there is no part $part, only: ${parts[*]}" >&2; exit 2; }
done
failed=0
for part; do
    SECONDS=0
    # In a condition, `set -e` would have no effect.
    (set -e; "$phantomdb" --version; "part_$part") >"$part.txt" 2>&1
    case $? in 0) outcome=passed ;; *) outcome=FAILED failed=1 ;; esac
    echo "$part: $outcome after $SECONDS s, in $PWD/$part.txt"
done
exit $failed
