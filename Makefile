# `make help` lists the main targets. Everything here works on a fresh Debian with cargo.

CARGO      ?= cargo
CACHE      := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/phantomdb
# Outside the checkout, so that a clean checkout reuses compiled dependencies.
override CARGO_TARGET_DIR := $(abspath $(or $(CARGO_TARGET_DIR),$(CACHE)/target))
export CARGO_TARGET_DIR
# For `phantomdb --version`.
export PHANTOMDB_BUILD_COMMIT ?= $(shell test -e .git && git rev-parse --short=7 HEAD)
export CARGO_TERM_COLOR ?= never
# RocksDB, compiled by scripts/rocksdb.sh. Its crate's own build, which other systems than Linux take,
# needs several times as long.
ifeq ($(shell uname -s),Linux)
export ROCKSDB_LIB_DIR ?= $(CARGO_TARGET_DIR)/rocksdb-$(shell grep -A1 '"librocksdb-sys"' Cargo.lock | sed -n 's/^version = "\(.*\)"/\1/p')-$(firstword $(shell cksum scripts/rocksdb.sh))
export ROCKSDB_STATIC  ?= 1
endif

# There are three builds: release, ci and quick. The last two override the release profile for our own crates
# (scripts/ci.toml, scripts/quick.toml) and the largest dependencies. All three use one build directory, so they share the others.
# Each has its own target directory, so one build never replaces the programs of another.
target_dir  = $(CARGO_TARGET_DIR)$(if $(filter-out release,$(1)),/$(1))
# The ci build compiles a copy of the sources at a fixed path, so that a clean checkout reuses our own crates too.
# $(call cargo,BUILD,SUBCOMMAND)
cargo       = CARGO_BUILD_BUILD_DIR=$(CARGO_TARGET_DIR) CARGO_TARGET_DIR=$(call target_dir,$(1)) \
  $(if $(filter quick,$(1)),$(TEST_RUSTC)) \
  $(if $(filter ci,$(1)),PHANTOMDB_CI_BUILD=1 scripts/at-fixed-path.sh $(CACHE)/ci-source) \
  $(CARGO) $(2) --release $(if $(filter-out release,$(1)),--config scripts/$(1).toml)
RUN_CARGO   = $(call cargo,release,$(1)) --workspace
# Unoptimized code needs more stack for the same nesting.
LARGE_STACK := RUST_MIN_STACK=33554432
TEST_RUSTC := RUSTC_WRAPPER=$(CURDIR)/scripts/test-rustc.sh
TEST_ENV   := $(LARGE_STACK) $(TEST_RUSTC)

# The build that `make test` and its parts run, and the protocol of the forced-executor and follower runs of the suites.
TEST_BUILD := ci
PROTOCOL   := extended
# How many parts of `make test` run at a time, and how many servers share a run of the SQL suites.
JOBS       := 2
# Shares of the SQL suites rotate with the commit; 0/1 is all of them.
ROTATION   := $(shell printf %d 0x0$$(test -e .git && git rev-parse --short=7 HEAD))
# The share that test-placed runs.
SHARE      ?= $(ROTATION)/12
# The share of the simple-protocol, follower and distributed runs: a quarter within `make test`, otherwise all.
REPEATED    = --share $(or $(REPEAT_SHARE),0/1)
# It takes too long on a placed cluster.
NOT_PLACED := batch/analytics.slt

# The directory of the programs: the release build's, unless a target sets another.
BIN         = $(CARGO_TARGET_DIR)/release
PHANTOMDB   = $(BIN)/phantomdb
WITH        = $(BIN)/with-server --binary $(PHANTOMDB)
SQLLOGIC    = $(BIN)/sqllogic --binary $(PHANTOMDB)

# What `make t` and `make sql` run.
CRATE      ?=
IN         ?= --lib
T          ?=
FILE       ?= sqllogic/suites

# Sizes of the long targets; the short ones that `make test` runs are given in its recipe.
ROUNDS     ?= 200
CANCELS    ?= 2000
KILLS      ?= 100
CUTS       ?= 1000
SEEDS      ?= 500
CLUSTERS   ?= 1000
STORMS     ?= 1000
# LIVES is an alias.
RESTARTS   ?= $(or $(LIVES),1000)
CASES      ?= 100000
BENCH_ARGS ?=
TPCH_ARGS  ?=
ENCRYPTION_ARGS ?=
TPCC_ARGS  ?=
LOAD_ARGS  ?=
SYSBENCH_ARGS ?=
EVENT_ARGS ?=
POOLING_ARGS ?=
MIXED_ARGS ?=
STREAM_ARGS ?=
DOCUMENT_ARGS ?=
COLLECTION_ARGS ?=
DOCUMENT_DIFF_ARGS ?=
COLUMNAR_ARGS ?=
NESTED_ARGS ?=
NESTING_ARGS ?= --minutes 60 --max-delay 2
PLAN_DIFF_ARGS ?= --cases 5000 --searches 50
SQL_DIFF_ARGS ?= --cases 15000
HISTORY_ARGS ?= --transactions 100000 --kills 5 --negative-control
FAILOVER_ARGS ?=
PARTITION_ARGS ?= --workloads lists --transactions 67000 --kills 3 --partitions whole,one-way,ring,whole,one-way,whole,one-way
MIXED_WORKLOAD_ARGS ?= --rounds 30 --minutes 60 --pace-ms 1000 --restores 30
SPEED_ARGS ?=
CONSOLE_ARGS ?=
SDK_ARGS   ?= --slow --transfers 5000 --kills 10
BACKUP_ARGS ?= --store directory,s3 --missing-limit 5
# PostgreSQL 15, made by `initdb --locale=C`: the reference of `make kernel-diff`.
POSTGRES   ?= postgres://postgres@127.0.0.1:5432/postgres
INPUTS     ?= 1000
RESTORE_CASES ?= 500
SAGAS      ?= 10000
# What `make bench-results` runs; all if empty.
PARTS      ?=
# The applications that `make apps` runs; all if empty.
APPS       ?=
# Where `make package` puts its files, and the .deb or binary that `make test-package` upgrades from.
DIST       ?= $(CARGO_TARGET_DIR)/dist
OLDER      ?=

# Parts of `make test` that run concurrently, longest first. Parts with several nodes form their own group: a node that
# is starved of CPU loses its lease. For that reason test-console, with its browser, runs only beside parts of idle priority.
NODE_PARTS    := test-sql test-smoke test-diff test-clients test-replication test-vectors test-dumps test-commands test-encryption
CLUSTER_PARTS := test-distributed test-follower test-sdk test-failover test-mixed test-sign-on test-rotation test-placed test-deploy test-docs

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z-]*\):.*/\1/p' Makefile)

help:
	@echo "make demo       start a temporary server with sample data (make cluster: three nodes)"
	@echo "make test       everything that CI runs (make test-full: on the release build, with the slow variants)"
	@echo "make server     the optimized server (make build: with the test and benchmark programs)"
	@echo "make pgo        the server with profile-guided optimization, as in the packages and the image"
	@echo "make package    a .deb, a tar.gz and the client libraries in $(DIST)"
	@echo "make bench      pgbench and TPC-H on PhantomDB and its peers"
	@echo "While you edit (CONTRIBUTING.md):"
	@echo "make t          Rust tests: CRATE=sql-functions T=name, or IN='--test server' T=name"
	@echo "make sql        SQL suites on a fresh server: FILE=sqllogic/suites/types"
	@echo "make quick      all programs, unoptimized"
	@echo "make console    the web console's bundle (console/README.md)"
	@echo "make lint       rustfmt, clippy, ruff, mypy, eslint, tsc and go vet"
	@echo "tests/README.md lists the parts of make test and the long tests, bench/README.md the benchmarks."

setup: ## only what is missing is installed
	@scripts/setup.sh
	@[ -z "$(ROCKSDB_LIB_DIR)" ] || scripts/rocksdb.sh

build: setup
	$(call RUN_CARGO,build) --bins

# --workspace gives the dependencies the same features as in every other build.
server: setup
	$(call RUN_CARGO,build) --bin phantomdb

# Twice the build time of `server`, for less CPU per statement.
pgo: setup
	@scripts/setup.sh pgo
	scripts/pgo/build.sh instrument train optimize

# Line tables lengthen the build, so only the packages get them.
package: export CARGO_PROFILE_RELEASE_DEBUG = line-tables-only
package test-package: PHANTOMDB = $(call target_dir,pgo)/release/phantomdb
package: pgo
	@scripts/setup.sh package clients
	packaging/build.sh $(PHANTOMDB) $(DIST)
	sdk/test/run.sh package $(DIST)

quick: setup
	$(call cargo,quick,build) --workspace --bins

t: setup
	$(LARGE_STACK) $(call cargo,quick,test) $(if $(CRATE),-p $(CRATE) -p features,--workspace) $(IN) -- $(T)

sql: BIN = $(call target_dir,quick)/release
sql: setup
	$(call cargo,quick,build) --workspace --bin phantomdb --bin sqllogic
	$(LARGE_STACK) $(SQLLOGIC) --jobs $(JOBS) $(FILE)

env: setup
	@echo 'export CARGO_TARGET_DIR="$(CARGO_TARGET_DIR)" ROCKSDB_LIB_DIR="$(ROCKSDB_LIB_DIR)" ROCKSDB_STATIC=$(ROCKSDB_STATIC)'

# The quick build, which `make t` and `make sql` then reuse.
demo-build: setup
	@echo "Building the server without optimization. To measure its speed, use make pgo."
	@$(call cargo,quick,build) --workspace --bin phantomdb

demo cluster: BIN = $(call target_dir,quick)/release
demo: demo-build
	$(LARGE_STACK) $(PHANTOMDB) demo

cluster: demo-build
	$(LARGE_STACK) $(PHANTOMDB) demo --nodes 3

console:
	@scripts/setup.sh console
	console/run.sh build

screenshots: console server
	console/run.sh screenshots $(PHANTOMDB)

bench-console: console server
	console/run.sh responsiveness $(PHANTOMDB)

lint: lint-rust lint-scripts lint-sdk lint-console

lint-rust: setup fmt-check
	$(call cargo,quick,clippy) --workspace --all-targets -- -D warnings

# The ci build runs clippy's lints while it compiles (scripts/test-rustc.sh).
lint-build: override TEST_BUILD = ci
lint-build: setup fmt-check
	scripts/deny-warnings.sh env $(BUILD_TESTS)

lint-scripts:
	@scripts/setup.sh lint
	scripts/lint.sh

lint-sdk:
	@scripts/setup.sh sdk
	sdk/test/run.sh lint

lint-console:
	@scripts/setup.sh console
	console/run.sh lint

fmt-check:
	$(CARGO) fmt --all -- --check

test: export REPEAT_SHARE ?= $(ROTATION)/4
test: setup
	@scripts/setup.sh rsync clippy nextest lint postgres slapd clients deploy sdk console
	@T= scripts/at-fixed-path.sh --hold $(CACHE)/ci-source scripts/test.sh $(JOBS) \
	  "test-build lint-scripts lint-console test-build-cache" \
	  $(if $(filter ci,$(TEST_BUILD)),lint-build,lint-rust) \
	  idle:test-simulated test-real-time "$(NODE_PARTS)" "$(CLUSTER_PARTS)" \
	  idle:lint-sdk idle:test-operator test-console

test-full:
	@$(MAKE) --no-print-directory test TEST_BUILD=release PROTOCOL=both REPEAT_SHARE=0/1 DOCS_ARGS=--all-drivers
	@$(MAKE) --no-print-directory test-console-full TEST_BUILD=release

BUILD_TESTS = $(TEST_ENV) $(call cargo,$(TEST_BUILD),build) --workspace --bins --tests --examples
test-build: setup
	$(BUILD_TESTS)

test-unit test-real-time test-simulated $(NODE_PARTS) $(CLUSTER_PARTS) test-console test-console-full: test-build
$(NODE_PARTS) $(CLUSTER_PARTS) test-console test-console-full: BIN = $(call target_dir,$(TEST_BUILD))/release
ifeq ($(TEST_BUILD),quick)
export $(LARGE_STACK)
endif

test-build-cache:
	scripts/test-build-cache.sh

NEXTEST = PATH="$(CACHE)/nextest/bin:$$PATH" $(TEST_ENV) $(call cargo,$(TEST_BUILD),nextest run) --workspace --tests
test-unit:
	@scripts/setup.sh nextest
	$(NEXTEST) $(T)

# `make test` runs test-unit in two parts. Tests with a simulated clock give the same result however little CPU time they get.
SIMULATED := package(sql-saga) | binary_id(cluster::sim) | binary_id(cluster::cluster_sim) \
  | package(txn) & test(/^testing::(spread|crashes|restart_simulation)::/)
test-real-time:
	@scripts/setup.sh nextest
	$(NEXTEST) -E 'not ($(SIMULATED))'

test-simulated:
	@scripts/setup.sh nextest
	$(NEXTEST) --profile idle -E '$(SIMULATED)'

test-sql:
	$(SQLLOGIC) --jobs $(JOBS) --protocol extended sqllogic/suites
	$(SQLLOGIC) --jobs $(JOBS) --protocol simple $(REPEATED) sqllogic/suites
	$(SQLLOGIC) --jobs $(JOBS) --protocol $(PROTOCOL) --options "-c phantom.executor=batch" sqllogic/suites
	for executor in auto batch; do $(SQLLOGIC) --start-args="--locale=C.UTF-8 --icu-locale=en-US" --options "-c phantom.executor=$$executor" sqllogic/locale || exit; done
	$(WITH) -- $(BIN)/kernel-diff --recorded sqllogic/kernels/recorded.tsv --accepted sqllogic/kernels/accepted.txt

test-smoke:
	@scripts/setup.sh clients
	$(BIN)/system-tests crash-loop --binary $(PHANTOMDB) --rounds 5 --cancels 24
	$(BIN)/system-tests powercut --binary $(PHANTOMDB) --cuts 10 --negative-control
	$(BIN)/system-tests bad-input --binary $(PHANTOMDB)
	tests/nesting/run.sh $(PHANTOMDB) --seed 1 --min-count 2000 --max-count 30000 --timeout-ms 100 --listed 30 --pumped 10
	$(WITH) -- $(BIN)/system-tests protocol-diff --expected tests/protocol/expected
	$(BIN)/system-tests histories --binary $(PHANTOMDB) --kills 1
	$(BIN)/bench tpcc --binary $(PHANTOMDB) --alone --warehouses 2 --percent 2 --terminals 8 --runs 1 --warm-up 0 --seconds 2
	$(BIN)/system-tests online-ddl --binary $(PHANTOMDB) --rows 100000 --idle-seconds 1 --snapshots 5
	$(BIN)/system-tests backups --binary $(PHANTOMDB) --parts kills,dropped --rounds 5 --ballast-rows 30000 --dropped-rows 20000
	$(BIN)/system-tests columnar-diff --binary $(PHANTOMDB) --queries 450 --starts 3 --seed 1

test-cluster: test-failover test-follower

test-failover:
	$(BIN)/system-tests failover --binary $(PHANTOMDB) --rounds 2 --stop-seconds 1 --hang-seconds 2 --rate 300
	$(BIN)/system-tests failover --binary $(PHANTOMDB) --faults manual --rounds 1 --rate 200
	$(BIN)/system-tests failover --binary $(PHANTOMDB) --faults transfer --rounds 30 --rate 200
	$(BIN)/system-tests histories --binary $(PHANTOMDB) --nodes 3 --workloads lists --kills 1
	$(BIN)/system-tests histories --binary $(PHANTOMDB) --nodes 3 --spread --workloads lists,bank --kills 1 --transfers 2

test-mixed:
	$(BIN)/system-tests mixed-workload --binary $(PHANTOMDB) --nodes 4 --faults crash,wipe,lose-range --hold-seconds 2 --seed 1 \
	  --pace-ms 1000 --start-args=--election-timeout=1s

test-follower:
	$(SQLLOGIC) --nodes 3 --through follower --protocol $(PROTOCOL) $(REPEATED) sqllogic/suites

test-distributed:
	$(SQLLOGIC) --nodes 3 --protocol $(PROTOCOL) --options "-c phantom.distribute=always" $(REPEATED) sqllogic/suites

test-placed:
	$(SQLLOGIC) --nodes 4 --spread --placed --start-args="--range-size=4MiB --election-timeout=2s" \
	  --protocol $(PROTOCOL) --except "$(NOT_PLACED)" --share $(SHARE) sqllogic/suites

test-clients:
	@scripts/setup.sh clients
	$(WITH) --secure -- tests/clients/run.sh lint django sqlalchemy sequelize

test-commands:
	@scripts/setup.sh clients
	client/tests/run.sh $(PHANTOMDB)

test-replication:
	@scripts/setup.sh clients postgres
	tests/replication/run.sh $(PHANTOMDB) $(addprefix -k ,$(T))

test-vectors:
	@scripts/setup.sh clients
	tests/vectors/run.sh $(PHANTOMDB) $(addprefix -k ,$(T))

test-sign-on:
	@scripts/setup.sh clients postgres slapd
	POSTGRES_18=$(POSTGRES_18) tests/sign_on/run.sh $(PHANTOMDB)

test-encryption:
	@scripts/setup.sh clients
	tests/encryption/run.sh $(PHANTOMDB)

test-rotation:
	@scripts/setup.sh clients
	tests/rotation/run.sh $(PHANTOMDB)

test-sdk:
	@scripts/setup.sh sdk
	sdk/test/run.sh $(PHANTOMDB)

test-console:
	@scripts/setup.sh console
	console/run.sh test $(PHANTOMDB) $(CONSOLE_ARGS)

test-console-full:
	@scripts/setup.sh console backups
	PATH="$$PATH:$(CACHE)/minio/bin" console/run.sh full $(PHANTOMDB) $(CONSOLE_ARGS)

PARTITION_DUMP = $(WITH) -- python3 -B tests/clients/psql/partition_trees.py
SCHEMA_DUMP = $(BIN)/with-server -- sh -c '$(WITH) -- python3 -B tests/clients/psql/definitions.py \
  --postgres "host=$$PGHOST port=$$PGPORT user=$$PGUSER" "$$@"' sh
test-dumps:
	@scripts/setup.sh postgres
	$(BIN)/with-server -- sh -c '$(PARTITION_DUMP) "host=$$PGHOST port=$$PGPORT user=$$PGUSER"'
	$(SCHEMA_DUMP) --expressions 300 sqllogic/suites/ddl/bindings.slt sqllogic/suites/ddl/printed_definitions.slt \
	  sqllogic/suites/dml/default_calls.slt sqllogic/suites/ddl/operators.slt sqllogic/suites/ddl/text_search.slt \
	  sqllogic/suites/ddl/event_triggers.slt sqllogic/suites/functions/unquoted.slt sqllogic/suites/types/libc_collations.slt \
	  sqllogic/suites/dml/rules.slt sqllogic/suites/ddl/rules.slt sqllogic/suites/ddl/operator_classes.slt \
	  sqllogic/suites/functions/builtin_parts.slt sqllogic/suites/dml/stored_subfields.slt

DOCUMENT_DIFF = $(WITH) -- python3 -B tests/documents/diff.py
test-diff:
	@scripts/setup.sh postgres
	$(DOCUMENT_DIFF) --cases 2000
	$(DOCUMENT_DIFF) --typed --cases 300
	$(BIN)/system-tests sql-diff --binary $(PHANTOMDB) --cases 200 --seed 1
	$(BIN)/system-tests sql-diff --binary $(PHANTOMDB) --kinds nested --cases 500 --seed 1
	$(BIN)/system-tests sql-diff --binary $(PHANTOMDB) --kinds routes --cases 6 --seed 1
	$(BIN)/system-tests plan-diff --binary $(PHANTOMDB) --cases 1000 --seed 1 --excessive 10 --steps 20 --tables 3 --searches 2

test-deploy:
	@scripts/setup.sh deploy
	k8s/test/run.sh $(PHANTOMDB)

# The operator has a workspace of its own. The wrapper in .cargo/config.toml is for the server.
OPERATOR_CARGO = cd k8s/operator && CARGO_TARGET_DIR=$(CACHE)/operator RUSTC_WORKSPACE_WRAPPER= $(CARGO)
operator:
	$(OPERATOR_CARGO) build --locked

test-operator:
	@scripts/setup.sh clippy
	$(OPERATOR_CARGO) fmt --all -- --check
	$(OPERATOR_CARGO) clippy --locked --workspace --all-targets -- -D warnings
	$(OPERATOR_CARGO) test --locked --workspace

OPERATOR_SEEDS ?= 10000
sim-operator:
	export PHANTOM_SEEDS=$(OPERATOR_SEEDS) && $(OPERATOR_CARGO) test --locked -p decision

test-server: setup
	@scripts/setup.sh clippy
	$(TEST_ENV) $(call cargo,ci,build) --workspace --bin phantomdb

# The image gets the ci build, or BINARY. T selects tests.
test-kubernetes: operator $(if $(BINARY),,test-server)
	@scripts/setup.sh deploy kubernetes
	k8s/test/e2e/run.sh $(or $(BINARY),$(call target_dir,ci)/release/phantomdb) $(CACHE)/operator/debug/phantomdb-operator \
	  $(if $(OLDER),--older $(OLDER)) $(if $(MAX_WAIT),--max-wait $(MAX_WAIT)) $(T)

test-docs:
	@scripts/setup.sh clients postgres
	docs/test/run.sh $(PHANTOMDB) $(DOCS_ARGS)

test-package: package
	@scripts/setup.sh test-package
	packaging/test/run.sh $(PHANTOMDB) $(DIST) $(OLDER)

bench: bench-pgbench bench-tpch

bench-results: PHANTOMDB = $(call target_dir,pgo)/release/phantomdb
bench-results: setup
	@test -x $(PHANTOMDB) || { echo "bench-results: run make pgo first" >&2; exit 1; }
	@scripts/setup.sh sysbench pgbouncer sdk
	$(call RUN_CARGO,build) --bin bench --bin system-tests --bin with-server
	bench/results.sh $(BIN) $(PHANTOMDB) $(CARGO_TARGET_DIR)/results $(PARTS)

bench-pgbench: build
	$(BIN)/bench pgbench --binary $(PHANTOMDB) $(BENCH_ARGS)

bench-encryption: build
	python3 -B bench/encryption.py $(PHANTOMDB) $(ENCRYPTION_ARGS)

bench-tpch: build
	$(BIN)/bench tpch --binary $(PHANTOMDB) $(TPCH_ARGS)

bench-tpcc: build
	$(BIN)/bench tpcc --binary $(PHANTOMDB) $(TPCC_ARGS)

bench-events: build
	$(BIN)/bench events --binary $(PHANTOMDB) $(EVENT_ARGS)

bench-pooling: build
	$(BIN)/bench pooling --binary $(PHANTOMDB) $(POOLING_ARGS)

bench-mixed: build
	$(BIN)/bench mixed --binary $(PHANTOMDB) $(MIXED_ARGS)

bench-documents: build
	$(BIN)/bench documents --binary $(PHANTOMDB) $(DOCUMENT_ARGS)

bench-import: build
	$(BIN)/with-server -- sh -c '$(WITH) -- python3 -B bench/import_speed.py --binary $(PHANTOMDB) --postgres "host=$$PGHOST port=$$PGPORT user=$$PGUSER" $(IMPORT_ARGS)'

bench-applications: build
	$(BIN)/with-server -- sh -c '$(WITH) -- bench/with-drivers.sh bench/applications/compare.py --postgres "host=$$PGHOST port=$$PGPORT user=$$PGUSER" $(APPLICATION_ARGS)'

bench-indexes: build
	$(BIN)/with-server -- sh -c '$(WITH) -- bench/with-drivers.sh bench/indexes.py --postgres "host=$$PGHOST port=$$PGPORT user=$$PGUSER" $(INDEX_ARGS)'

bench-vectors: build
	$(WITH) -- bench/with-drivers.sh bench/vectors/nearest.py --postgres '$(PGVECTOR)' $(VECTOR_ARGS)

bench-collections: build
	$(BIN)/with-server -- sh -c '$(WITH) -- bench/with-drivers.sh bench/collections/measure.py --postgres "host=$$PGHOST port=$$PGPORT user=$$PGUSER" $(COLLECTION_ARGS)'

document-diff: build
	$(DOCUMENT_DIFF) $(DOCUMENT_DIFF_ARGS)
	$(DOCUMENT_DIFF) --typed --cases 16000 $(DOCUMENT_DIFF_ARGS)

MONGODB_DIFF = $(WITH) -- $(CACHE)/mongodb/bin/python -B tests/documents/diff.py --mongod $(CACHE)/mongodb/bin/mongod
mongodb-diff: build
	@scripts/setup.sh mongodb
	$(MONGODB_DIFF) $(DOCUMENT_DIFF_ARGS)
	$(MONGODB_DIFF) --typed $(DOCUMENT_DIFF_ARGS)

columnar-diff: build
	$(BIN)/system-tests columnar-diff --binary $(PHANTOMDB) $(COLUMNAR_ARGS)

sql-diff: build
	$(BIN)/system-tests sql-diff --binary $(PHANTOMDB) $(SQL_DIFF_ARGS)

# The SQL suites, with nearly all values stored as large ones are.
out-of-line: build
	for executor in auto batch; do PHANTOMDB_TEST_OUT_OF_LINE_BYTES=2 $(SQLLOGIC) --jobs $(JOBS) --options "-c phantom.executor=$$executor" sqllogic/suites || exit; done

plan-diff: build
	$(BIN)/system-tests plan-diff --binary $(PHANTOMDB) $(PLAN_DIFF_ARGS)

dump-diff: build
	$(SCHEMA_DUMP) --expressions 10000 sqllogic/suites

POSTGRES_18 ?= /usr/lib/postgresql/18/bin
version-diff: build
	$(WITH) -- python3 -B tests/versions/compare.py $(POSTGRES_18)

replication: build
	@scripts/setup.sh clients postgres replication
	LONG=1 OLDER=$(OLDER) POSTGRES_18=$(POSTGRES_18) tests/replication/run.sh $(PHANTOMDB) $(addprefix -k ,$(T))

encryption: build
	@scripts/setup.sh clients
	LONG=1 tests/encryption/run.sh $(PHANTOMDB) $(addprefix -k ,$(T))
	$(BIN)/system-tests powercut --binary $(PHANTOMDB) --during rotation --negative-control
	$(BIN)/system-tests powercut --binary $(PHANTOMDB) --during conversion

vector-faults: build
	@scripts/setup.sh clients
	LONG=1 tests/vectors/run.sh $(PHANTOMDB) $(addprefix -k ,$(T))

rotation: build
	@scripts/setup.sh clients
	LONG=1 tests/rotation/run.sh $(PHANTOMDB) $(addprefix -k ,$(T))

nested-diff: build
	$(BIN)/system-tests sql-diff --binary $(PHANTOMDB) --kinds nested $(NESTED_ARGS)

bench-loads: build
	$(BIN)/bench loads --binary $(PHANTOMDB) $(LOAD_ARGS)

bench-sysbench: build
	@scripts/setup.sh sysbench
	$(BIN)/bench sysbench --binary $(PHANTOMDB) $(SYSBENCH_ARGS)

bench-cliffs: build
	$(BIN)/bench cliffs --binary $(PHANTOMDB) $(CLIFF_ARGS)

crash-loop: build
	$(BIN)/system-tests crash-loop --binary $(PHANTOMDB) --rounds $(ROUNDS) --cancels $(CANCELS)

powercut: build
	$(BIN)/system-tests powercut --binary $(PHANTOMDB) --cuts $(CUTS) --negative-control

histories: build
	$(BIN)/system-tests histories --binary $(PHANTOMDB) $(HISTORY_ARGS)

failover: build
	$(BIN)/system-tests failover --binary $(PHANTOMDB) $(FAILOVER_ARGS)

survivors: setup
	PHANTOM_KILLS=$(KILLS) $(TEST_ENV) $(call RUN_CARGO,test) --test server -- --nocapture kills_of_the_meta_leader

partitions: build
	$(BIN)/system-tests histories --binary $(PHANTOMDB) --nodes 3 $(PARTITION_ARGS)

mixed-workload: build
	$(BIN)/system-tests mixed-workload --binary $(PHANTOMDB) $(MIXED_WORKLOAD_ARGS)

bench-guard: server
	@scripts/setup.sh guard
	python3 -B bench/guard.py $(PHANTOMDB) $(GUARD_ARGS)

bench-streams: server
	@scripts/setup.sh postgres
	python3 -B bench/streams.py $(PHANTOMDB) $(STREAM_ARGS)

bench-placement: server
	python3 -B bench/placement.py $(PHANTOMDB) $(PLACEMENT_ARGS)

bench-distributed: server
	python3 -B bench/distributed.py $(PHANTOMDB) $(DISTRIBUTED_ARGS)

cluster-speed: build
	$(BIN)/bench cluster-speed --binary $(PHANTOMDB) $(SPEED_ARGS)

backups: build
	@scripts/setup.sh backups
	PATH="$$PATH:$(CACHE)/minio/bin" $(BIN)/system-tests backups --binary $(PHANTOMDB) $(BACKUP_ARGS)

restore-cases: setup
	RESTORES=$(RESTORE_CASES) $(TEST_ENV) $(call RUN_CARGO,test) --test server -- --nocapture random_restores

nesting-fuzz: server
	@scripts/setup.sh clients
	tests/nesting/run.sh $(PHANTOMDB) $(NESTING_ARGS)

api-fuzz: build
	$(WITH) -- tests/http_api/fuzz.sh

bad-input: build
	$(BIN)/system-tests bad-input --binary $(PHANTOMDB)

large-txn: build
	$(BIN)/system-tests large-txn --binary $(PHANTOMDB)

online-ddl: build
	$(BIN)/system-tests online-ddl --binary $(PHANTOMDB)

ddl-speed: build
	$(BIN)/bench ddl-speed --binary $(PHANTOMDB)

partition-speed: build
	$(BIN)/bench partition-speed --binary $(PHANTOMDB) $(PARTITION_SPEED_ARGS)

regression-page:
	page=$$(python3 scripts/regression.py $(RESULTS)) && printf '%s\n' "$$page" > docs/internals/regression.md

catalog-speed: build
	$(BIN)/bench catalog-speed --binary $(PHANTOMDB)

sagas: build
	$(BIN)/system-tests sagas --binary $(PHANTOMDB) --sagas $(SAGAS)

query-memory: build
	$(BIN)/system-tests query-memory --binary $(PHANTOMDB) kinds
	$(BIN)/system-tests query-memory --binary $(PHANTOMDB) --memory-mib 128 full-disk
	$(BIN)/system-tests query-memory --binary $(PHANTOMDB) --memory-mib 1024 tpch

sim: setup
	PHANTOM_SEEDS=$(SEEDS) $(call RUN_CARGO,test) --test sim -- --nocapture
	PHANTOM_SEEDS=$(CLUSTERS) $(call RUN_CARGO,test) --test cluster_sim -- --nocapture
	PHANTOM_SEEDS=$(RESTARTS) $(call cargo,release,test) -p txn -p features --lib -- --nocapture testing::restart_simulation testing::crashes
	PHANTOM_SEEDS=$(STORMS) $(call cargo,release,test) -p txn -p features --lib -- --nocapture testing::spread
	PHANTOM_SEEDS=$(STORMS) $(call cargo,release,test) -p txn -p features --lib -- --nocapture --ignored testing::spread::change_log

sim-scale: setup
	$(call cargo,release,test) -p txn -p features --lib -- --nocapture --ignored testing::spread::scale

sim-capacity: setup
	$(call cargo,release,test) -p txn -p features --lib -- --nocapture --include-ignored --test-threads 1 testing::spread::capacity

log-cases: setup
	PHANTOM_CASES=$(CASES) $(call RUN_CARGO,test) --test log_model --test conformance -- --nocapture
	PHANTOM_CASES=$(CASES) $(call RUN_CARGO,test) --test sim every_crash_point -- --nocapture

btree-cases: setup
	PHANTOM_OPERATIONS=1000000 PHANTOM_RUNS=20 PHANTOM_CASES=$(CASES) PHANTOM_ROUNDS=500 \
	  $(call RUN_CARGO,test) --test btree --test kill -- --nocapture --skip lsm_

grammar-verdicts: ## what PostgreSQL's own grammar says of the statements in sql/syntax/tests/grammar
	cd sql/grammar-reference && for f in statements errors; do \
	  $(CARGO) run --release --quiet -- ../syntax/tests/grammar/$$f.sql > ../syntax/tests/grammar/$$f.verdicts || exit 1; done

POSTGRES_VERSION ?= 15
WITH_VERSION = $(WITH) --start-args=--set=phantom.postgres_version=$(POSTGRES_VERSION)
drivers: build
	@scripts/setup.sh clients
	$(WITH_VERSION) --secure -- tests/clients/run.sh $(DRIVERS)

apps: build
	@scripts/setup.sh clients
	$(WITH_VERSION) -- tests/clients/apps/run.sh $(APPS)

pgvector-clients: build
	$(WITH) -- tests/clients/pgvector/run.sh

# pgTAP, pg_partman and pgmq. T selects tests.
extensions: build
	tests/clients/extensions/fetch.sh $(CACHE)/extensions
	$(WITH) --start-args=--extension-dir=$(CACHE)/extensions/extension -- python3 -B tests/clients/extensions/run.py $(CACHE)/extensions $(T)

sdk-scenarios: build
	@scripts/setup.sh sdk
	sdk/test/run.sh $(PHANTOMDB) $(SDK_ARGS)
	sdk/test/run.sh $(PHANTOMDB) --install

kernel-diff: build
	$(WITH) -- $(BIN)/kernel-diff --postgres $(POSTGRES) --inputs $(INPUTS) --accepted sqllogic/kernels/accepted.txt

protocol-diff: build
	$(WITH) -- $(BIN)/system-tests protocol-diff --postgres
