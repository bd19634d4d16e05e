#!/bin/sh
# long.sh NAME [OPTION…]: runs one of the long tests that README.md lists, on the optimized build.
set -eu
cd "$(dirname "$0")/.."
name=${1:?name a long test with T=NAME; tests/README.md lists them}
shift
profile=release
. scripts/programs.sh

rust_tests() { cargo nextest run --release --ignore-default-filter --no-capture --profile idle "$@"; }
with_version() { with_server --start-args="--set=phantom.postgres_version=${POSTGRES_VERSION:-15}" "$@"; }

# The options that a test gets when the caller gives none.
[ $# -gt 0 ] || case $name in
    backups) set -- --store directory,s3 --missing-limit 5 ;;
    histories) set -- --transactions 100000 --kills 5 --negative-control ;;
    mixed-workload) set -- --rounds 30 --minutes 60 --pace-ms 1000 --restores 30 --progress-seconds 5 ;;
    nesting-fuzz) set -- --minutes 60 --max-delay 2 ;;
    partitions) set -- --workloads lists --transactions 67000 --kills 3 --partitions whole,one-way,ring,whole,one-way,whole,one-way ;;
    plan-diff) set -- --cases 5000 --searches 50 ;;
    powercut) set -- --negative-control ;;
    sql-diff) set -- --cases 15000 ;;
    kernel-diff) set -- --postgres postgres://postgres@127.0.0.1:5432/postgres --inputs 1000 ;;
esac

scripts/setup.sh tests clients postgres
cargo build --release --bins
case $name in
    sim)
        PHANTOM_SEEDS=${SEEDS:-500} rust_tests -E 'binary_id(cluster::sim)'
        PHANTOM_SEEDS=${SEEDS:-1000} rust_tests -E 'binary_id(cluster::cluster_sim) | test(/^testing::(restart_simulation|crashes|spread)::/)'
        PHANTOM_SEEDS=${SEEDS:-1000} rust_tests --run-ignored only testing::spread::change_log
        ;;
    sim-scale) rust_tests --run-ignored only testing::spread::scale ;;
    sim-capacity) rust_tests --run-ignored all testing::spread::capacity ;;
    sim-operator) PHANTOM_SEEDS=${SEEDS:-10000} k8s/operator/test.sh -p decision ;;
    survivors) PHANTOM_KILLS=${CASES:-100} rust_tests -E 'package(phantomdb) & test(kills_of_the_meta_leader)' ;;
    restore-cases) RESTORES=${CASES:-500} rust_tests random_restores ;;
    log-cases) PHANTOM_CASES=${CASES:-100000} rust_tests -E 'binary(log_model) | binary(conformance) | test(every_crash_point)' ;;
    btree-cases)
        PHANTOM_OPERATIONS=1000000 PHANTOM_RUNS=20 PHANTOM_CASES=${CASES:-100000} PHANTOM_ROUNDS=500 \
            rust_tests -E '(binary(=btree) | binary(=kill)) - test(lsm_)'
        ;;
    partitions) system_test histories --nodes 3 "$@" ;;
    query-memory)
        system-tests query-memory --binary "$PHANTOM_BIN" kinds
        system-tests query-memory --binary "$PHANTOM_BIN" --memory-mib 128 full-disk
        system-tests query-memory --binary "$PHANTOM_BIN" --memory-mib 1024 tpch
        ;;
    backups) scripts/setup.sh backups; system_test backups "$@" ;;
    protocol-diff) with_server -- system-tests protocol-diff --postgres "$@" ;;
    kernel-diff) with_server -- kernel-diff --accepted sqllogic/kernels/accepted.txt "$@" ;;
    dump-diff) with_both python3 -B tests/clients/psql/definitions.py --expressions 10000 sqllogic/suites --postgres ;;
    version-diff) with_server -- python3 -B tests/versions/compare.py "$POSTGRES_18" ;;
    document-diff)
        with_server -- python3 -B tests/documents/diff.py "$@"
        with_server -- python3 -B tests/documents/diff.py --typed --cases 16000 "$@"
        ;;
    mongodb-diff)
        scripts/setup.sh mongodb
        for typed in "" --typed; do
            with_server -- "$cache/mongodb/bin/python" -B tests/documents/diff.py --mongod "$cache/mongodb/bin/mongod" $typed "$@"
        done
        ;;
    out-of-line)
        for executor in auto batch; do
            PHANTOMDB_TEST_OUT_OF_LINE_BYTES=2 suites --jobs 2 --options "-c phantom.executor=$executor" sqllogic/suites
        done
        ;;
    nesting-fuzz) python tests/nesting/fuzz.py "$@" ;;
    api-fuzz) with_server -- tests/http_api/fuzz.sh ;;
    replication) scripts/setup.sh replication; LONG=1 pytest tests/replication "$@" ;;
    imports) LONG=1 pytest tests/replication/test_import_generated.py "$@" ;;
    rotation | vectors) LONG=1 pytest "tests/$name" "$@" ;;
    sdk) scripts/setup.sh sdk; LONG=1 pytest sdk/test "$@" ;;
    encryption)
        LONG=1 pytest tests/encryption "$@"
        system_test powercut --during rotation --negative-control
        system_test powercut --during conversion
        ;;
    drivers) with_version --secure -- tests/clients/run.sh "$@" ;;
    apps) with_version -- tests/clients/apps/run.sh "$@" ;;
    pgvector-clients) with_server -- tests/clients/pgvector/run.sh ;;
    extensions)
        tests/clients/extensions/fetch.sh "$cache/extensions"
        with_server --start-args="--extension-dir=$cache/extensions/extension" -- \
            python3 -B tests/clients/extensions/run.py "$cache/extensions" "$@"
        ;;
    kubernetes)
        scripts/setup.sh deploy kubernetes
        (cd k8s/operator && CARGO_TARGET_DIR=$cache/operator cargo build --locked)
        k8s/test/e2e/run.sh "$PHANTOM_BIN" "$cache/operator/debug/phantomdb-operator" "$@"
        ;;
    grammar-verdicts)
        cd sql/grammar-reference
        for file in ../syntax/tests/grammar/statements ../syntax/tests/grammar/errors; do
            cargo run --release --quiet -- $file.sql >$file.verdicts
        done
        ;;
    *) system_test "$name" "$@" ;;
esac
