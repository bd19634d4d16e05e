#!/bin/sh
# run.sh NAME [OPTION…]: runs one of the benchmarks that README.md describes, on the optimized build or on PHANTOM_BIN.
set -eu
cd "$(dirname "$0")/.."
name=${1:?name a benchmark with T=NAME; bench/README.md lists them}
shift
profile=release server=${PHANTOM_BIN:-}
. scripts/programs.sh

scripts/setup.sh postgres "$name"
case $name in
    guard | streams | placement | distributed | encryption)
        [ -n "$server" ] || cargo build --release --bin phantomdb
        python "bench/$name.py" "$PHANTOM_BIN" "$@"
        exit
        ;;
esac

cargo build --release --bins
case $name in
    results)
        server=${server:-$target/pgo/release/phantomdb}
        [ -x "$server" ] || { echo "run make pgo first" >&2; exit 1; }
        scripts/setup.sh sysbench pgbouncer sdk
        bench/results.sh "$target/release" "$server" "$target/results" "$@"
        ;;
    import) with_both python3 -B bench/import_speed.py --binary "$PHANTOM_BIN" "$@" --postgres ;;
    indexes) with_both tests/with-python.sh python bench/indexes.py "$@" --postgres ;;
    applications) with_both tests/with-python.sh python bench/applications/compare.py "$@" --postgres ;;
    collections) with_both tests/with-python.sh --group collections python bench/collections/measure.py "$@" --postgres ;;
    vectors) with_server -- tests/with-python.sh --group vectors python bench/vectors/nearest.py --postgres "${PGVECTOR:-}" "$@" ;;
    console) console/run.sh responsiveness ;;
    *) bench "$name" --binary "$PHANTOM_BIN" "$@" ;;
esac
