#!/bin/sh
# parts.sh PART: runs one part of `make test`, or with FULL=1 of `make test-full`. README.md describes the parts.
set -eu
cd "$(dirname "$0")/.."
full() { [ -n "${FULL:-}" ]; }
# size SHORT FULL
size() { if full; then echo "$2"; else echo "$1"; fi; }
if full; then profile=release; else profile=debug; fi
. scripts/programs.sh

# Clippy's driver is rustc with more lints, so the build needs no second pass over all crates. It optimizes less.
linted() { RUSTC_WORKSPACE_WRAPPER=$(command -v clippy-driver) "$@"; }
# These tests have a simulated clock, so they give the same result however little CPU time they get.
simulated='package(sql-saga) | binary_id(cluster::sim) | binary_id(cluster::cluster_sim)
    | package(txn) & test(/^testing::(spread|crashes|restart_simulation)::/)'
# The Rust tests always use `dev`, which has the debug assertions. Optimizing them would take longer than it saves.
rust_tests() { linted cargo nextest run ${FULL:+--ignore-default-filter} "$@"; }

case $1 in
    build)
        linted cargo build --bins --tests --examples
        full || exit 0
        cargo build --release --bins
        ;;
    lint)
        cargo fmt --all --check
        scripts/lint.sh
        k8s/operator/test.sh
        ;;
    rust)
        linted env CARGO_BUILD_WARNINGS=deny cargo build --bins --tests --examples
        rust_tests -E "not ($simulated)"
        ;;
    simulated)
        full || export PHANTOM_SEEDS=4
        rust_tests --profile idle -E "$simulated"
        ;;
    sql)
        suites --jobs 2 --protocol extended sqllogic/suites
        for executor in auto batch; do
            suites --start-args="--locale=C.UTF-8 --icu-locale=en-US" --options "-c phantom.executor=$executor" sqllogic/locale
        done
        suites --start-args=--locale=C.UTF-8 sqllogic/locale/citext_groups.slt sqllogic/locale/citext_keys.slt
        with_server -- kernel-diff --recorded sqllogic/kernels/recorded.tsv --accepted sqllogic/kernels/accepted.txt
        full || exit 0
        suites --jobs 2 --protocol simple sqllogic/suites
        suites --jobs 2 --protocol both --options "-c phantom.executor=batch" sqllogic/suites
        ;;
    smoke)
        with_server -- system-tests protocol-diff --expected tests/protocol/expected
        system_test crash-loop --rounds "$(size 2 5)" --cancels "$(size 8 24)"
        system_test powercut --cuts "$(size 5 10)" --negative-control
        system_test bad-input
        python tests/nesting/fuzz.py --seed 1 --min-count 2000 --max-count 30000 --timeout-ms 100 --listed "$(size 8 30)" --pumped "$(size 2 10)"
        system_test sql-diff --cases "$(size 15 300)" --seed 1
        full || exit 0
        system_test histories --kills 1
        bench tpcc --binary "$PHANTOM_BIN" --alone --warehouses 2 --percent 2 --terminals 8 --runs 1 --warm-up 0 --seconds 2
        system_test online-ddl --rows 100000 --idle-seconds 1 --snapshots 5
        system_test backups --parts kills,dropped --rounds 5 --ballast-rows 30000 --dropped-rows 20000
        system_test columnar-diff --queries 450 --starts 3 --seed 1
        ;;
    diff)
        with_server -- python3 -B tests/documents/diff.py --cases 2000
        with_server -- python3 -B tests/documents/diff.py --typed --cases 300
        system_test sql-diff --kinds nested --cases 500 --seed 1
        system_test sql-diff --kinds routes --cases 6 --seed 1
        system_test plan-diff --cases 1000 --seed 1 --excessive 10 --steps 20 --tables 3 --searches 2
        ;;
    dumps)
        with_both python3 -B tests/clients/psql/partition_trees.py
        files=$(printf 'sqllogic/suites/%s.slt ' ddl/bindings ddl/printed_definitions dml/default_calls ddl/operators ddl/text_search \
            ddl/event_triggers functions/unquoted types/libc_collations dml/rules ddl/rules ddl/operator_classes \
            functions/builtin_parts dml/stored_subfields)
        with_both python3 -B tests/clients/psql/definitions.py --expressions 300 $files --postgres
        ;;
    orms) with_server --secure -- tests/clients/run.sh django sqlalchemy sequelize ;;
    commands) pytest client/tests tests/replication tests/encryption tests/vectors ;;
    services) pytest tests/sign_on tests/rotation sdk/test k8s/test docs/test ;;
    failover)
        system_test histories --nodes 3 --spread --workloads "$(size lists lists,bank)" --transactions "$(size 400 1000)" --kills 1 --transfers 2
        system_test failover --rounds "$(size 1 2)" --stop-seconds 1 --hang-seconds 2 --rate "$(size 50 300)"
        full || exit 0
        system_test failover --faults manual --rounds 1 --rate 200
        system_test failover --faults transfer --rounds 30 --rate 200
        system_test histories --nodes 3 --workloads lists --kills 1
        ;;
    mixed)
        system_test mixed-workload --nodes 4 --faults crash,wipe,lose-range --hold-seconds 2 --seed 1 --pace-ms 1000 \
            --start-args=--election-timeout=1s
        ;;
    follower) suites --nodes 3 --through follower --protocol both sqllogic/suites ;;
    distributed) suites --nodes 3 --protocol both --options "-c phantom.distribute=always" sqllogic/suites ;;
    placed)
        # The excepted file takes too long on a placed cluster.
        suites --nodes 4 --spread --placed --start-args="--range-size=4MiB --election-timeout=2s" --protocol extended \
            --except batch/analytics.slt --share "$(size 1/60 0/1)" sqllogic/suites
        ;;
    upgrade)
        OLDER=${OLDER:-$(scripts/previous-release.sh)}
        export OLDER RUST_MIN_STACK=33554432
        system_test failover --older "$OLDER" --faults upgrade --rounds 3 --rate 30
        system_test failover --older "$OLDER" --faults upgrade --rounds 3 --rate 30 --spread
        pytest docs/test tests/encryption tests/replication/test_upgrade.py -k 'upgrade or older'
        ;;
    console) console/run.sh test ;;
    *) echo "there is no part $1; tests/README.md lists them" >&2; exit 2 ;;
esac
