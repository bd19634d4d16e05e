# PhantomDB's doors: `make help` lists them. Everything here works on a fresh Debian with cargo.

CARGO      ?= cargo
# Outside the checkout, so that a clean checkout reuses compiled dependencies.
export CARGO_TARGET_DIR ?= $(if $(XDG_CACHE_HOME),$(XDG_CACHE_HOME),$(HOME)/.cache)/phantomdb/target
export CARGO_TERM_COLOR ?= never
# RocksDB, compiled by scripts/rocksdb.sh in 3 minutes; its crate's own build, that other systems than Linux take,
# needs half an hour.
ifeq ($(shell uname -s),Linux)
export ROCKSDB_LIB_DIR ?= $(CARGO_TARGET_DIR)/rocksdb-$(shell grep -A1 '"librocksdb-sys"' Cargo.lock | sed -n 's/^version = "\(.*\)"/\1/p')
export ROCKSDB_STATIC  ?= 1
endif

REL        := $(CARGO_TARGET_DIR)/release
PHANTOMDB  := $(REL)/phantomdb
WITH       := $(REL)/with-server --binary $(PHANTOMDB)
RUN_CARGO   = $(CARGO) $(1) --release --workspace
# Unoptimized code needs more stack for the same nesting.
RUN_QUICK   = RUST_MIN_STACK=33554432 $(CARGO) --config scripts/quick.toml $(1) --release

# What `make t` and `make sql` run.
CRATE      ?=
IN         ?= --lib
T          ?=
FILE       ?= sqllogic/suites

# Sizes of the long targets; the short ones that `make test` runs are given in its recipe.
ROUNDS     ?= 200
CANCELS    ?= 2000
CUTS       ?= 1000
SEEDS      ?= 500
CLUSTERS   ?= 1000
LIVES      ?= 1000
CASES      ?= 100000
BENCH_ARGS ?=
TPCH_ARGS  ?=
TPCC_ARGS  ?=
EVENT_ARGS ?=
MIXED_ARGS ?=
DOCUMENT_ARGS ?=
COLUMNAR_ARGS ?=
NESTED_ARGS ?=
SQL_DIFF_ARGS ?= --cases 15000
HISTORY_ARGS ?= --transactions 100000 --kills 5 --negative-control
FAILOVER_ARGS ?=
PARTITION_ARGS ?= --workloads lists --transactions 67000 --kills 3 --partitions whole,one-way,ring,whole,one-way,whole,one-way
SPEED_ARGS ?=
BACKUP_ARGS ?= --store folder,s3 --missing-limit 5
# PostgreSQL 15, made by `initdb --locale=C`: the judge of `make kernel-diff`.
POSTGRES   ?= postgres://postgres@127.0.0.1:5432/postgres
INPUTS     ?= 1000
RESTORE_CASES ?= 500
SAGAS      ?= 10000
# Where `make package` puts its files, and the .deb or binary that `make test-package` upgrades from.
DIST       ?= $(CARGO_TARGET_DIR)/dist
OLDER      ?=

.PHONY: help setup build demo test lint fmt-check bench bench-pgbench bench-tpch bench-tpcc cluster \
        env quick t sql test-unit test-sql test-smoke test-clients test-deploy crash-loop powercut sim log-cases drivers protocol-diff large-txn online-ddl ddl-speed bench-cliffs catalog-speed query-memory bad-input histories sagas grammar-verdicts kernel-diff
.PHONY: package test-package
.PHONY: bench-events bench-mixed bench-documents columnar-diff sql-diff nested-diff test-diff
.PHONY: backups restore-cases partition-speed regression-page test-dumps dump-diff
.PHONY: btree-cases test-cluster failover partitions cluster-speed

help: ## this list
	@echo "make demo           build, start a throw-away server with sample data, print how to connect"
	@echo "make cluster        the same with three nodes, and keys that kill and revive them"
	@echo "make test           everything CI runs (about an hour on 2 cores, after the dependencies)"
	@echo "make bench          pgbench and TPC-H on PhantomDB and its peers (BENCH_ARGS=... TPCH_ARGS=...)"
	@echo "make build          the release binaries"
	@echo "make package        a .deb and a tar.gz, in DIST=$(DIST)"
	@echo "make lint           rustfmt and clippy"
	@echo "While you edit (CONTRIBUTING.md):"
	@echo "make quick          the binaries, without optimization of our own crates: seconds instead of minutes"
	@echo "make t T=name       tests with that in their names: CRATE=sql-functions of one crate, IN='--test server' of a running server"
	@echo "make sql FILE=...   one SQL suite, or a directory of them, beside a fresh server"
	@echo "make env            the settings of all builds, for a shell:  eval \"\$$(make -s env)\""
	@echo "make setup          install what is missing (libclang, a C compiler, PostgreSQL client tools)"
	@echo "Long targets:"
	@echo "make crash-loop     kill -9 rounds under load          ROUNDS=$(ROUNDS)   about 12 minutes,"
	@echo "                    then cancelled commits            CANCELS=$(CANCELS)   about 5 minutes"
	@echo "make powercut       power cuts of the real binary      CUTS=$(CUTS)   about 45 minutes"
	@echo "make sim            the deterministic simulator: disks SEEDS=$(SEEDS), several nodes CLUSTERS=$(CLUSTERS), transactions LIVES=$(LIVES)"
	@echo "make log-cases      crash cases of log and engines     CASES=$(CASES)"
	@echo "make btree-cases    the B+tree: 10^6 operations beside a model, CASES=$(CASES) crashes, 500 rounds of kill -9"
	@echo "make histories      looks for the anomalies that an isolation level forbids, under kill -9, and proves that it can find some"
	@echo "make failover       three nodes under load: kill -9, SIGSTOP, a hanging disk, rolling restarts (FAILOVER_ARGS=...), 20 minutes"
	@echo "make partitions     histories through three nodes whose network is cut; needs root (PARTITION_ARGS=...), 5 minutes"
	@echo "make cluster-speed  three nodes beside PostgreSQL 15 with two standbys; TPC-H on followers (SPEED_ARGS=...), 10 minutes"
	@echo "make backups        restores to random seconds and after kill -9, from a folder and S3 (BACKUP_ARGS=...), 25 minutes"
	@echo "make restore-cases  restores of random schemas, and of damaged locations   RESTORE_CASES=$(RESTORE_CASES)"
	@echo "make bench-tpcc     TPC-C's transactions on PhantomDB and PostgreSQL 15 (TPCC_ARGS=...), 20 minutes"
	@echo "make bench-events   43 queries over 10 million events beside DuckDB: quiet, restarted, beside a writer (EVENT_ARGS=...)"
	@echo "make bench-mixed    TPC-C alone and beside a stream of analytic queries (MIXED_ARGS=...)"
	@echo "make bench-documents  @> over a million jsonb documents with a GIN index, beside PostgreSQL 15 (DOCUMENT_ARGS=...)"
	@echo "make columnar-diff  100,000 generated queries from columns and from rows, under changes, DDL and kill -9 (COLUMNAR_ARGS=...)"
	@echo "make sql-diff       200,000 generated statements and their side effects beside PostgreSQL 15 (SQL_DIFF_ARGS=...)"
	@echo "make nested-diff    10,000 generated queries inside of queries beside PostgreSQL 15 (NESTED_ARGS=...)"
	@echo "make dump-diff      the suites' definitions and 10,000 generated expressions through pg_dump, into both servers"
	@echo "make bad-input      hostile messages, hopeless starts, a flipped bit in each file"
	@echo "make large-txn      2 and 6 million rows in one transaction under --memory 1GiB"
	@echo "make online-ddl     indexes on 5 million rows beside writers, and kill -9 in the middle"
	@echo "make ddl-speed      CREATE TABLE and DROP TABLE beside PostgreSQL 15"
	@echo "make partition-speed  1,000 partitions, and PL/pgSQL in queries, beside PostgreSQL 15 (PARTITION_SPEED_ARGS=...), 6 minutes"
	@echo "make regression-page  docs/regression.md from a comparison of PostgreSQL's regression scripts (RESULTS=its JSON)"
	@echo "make catalog-speed  what clients ask the system catalogs, beside PostgreSQL 15"
	@echo "make bench-cliffs   queues, counters, temporary tables: garbage beside PostgreSQL 15 (CLIFF_ARGS=...)"
	@echo "make sagas          10,000 sagas at once, with calls of another system   SAGAS=$(SAGAS)"
	@echo "make query-memory   20 sessions sort, join and group under --memory 1GiB"
	@echo "make test-package   the .deb under systemd in a fresh Debian root; needs root (OLDER=a .deb or binary), 5 minutes"
	@echo "make drivers        driver matrix (downloads the drivers from their registries)"
	@echo "make protocol-diff  wire messages compared with PostgreSQL 15 (needs its server)"
	@echo "make kernel-diff    every function on generated inputs, beside PostgreSQL 15 at POSTGRES=$(POSTGRES)"

setup: ## only what is missing is installed
	@scripts/setup.sh
	@[ -z "$(ROCKSDB_LIB_DIR)" ] || scripts/rocksdb.sh

build: setup
	$(call RUN_CARGO,build) --bins

package: build
	@scripts/setup.sh package
	packaging/build.sh $(PHANTOMDB) $(DIST)

quick: setup
	$(call RUN_QUICK,build) --workspace --bins

t: setup
	$(call RUN_QUICK,test) $(if $(CRATE),-p $(CRATE) -p features,--workspace) $(IN) -- $(T)

sql: quick
	RUST_MIN_STACK=33554432 $(WITH) -- $(REL)/sqllogic $(FILE)

env: setup
	@echo 'export CARGO_TARGET_DIR="$(CARGO_TARGET_DIR)" ROCKSDB_LIB_DIR="$(ROCKSDB_LIB_DIR)" ROCKSDB_STATIC=$(ROCKSDB_STATIC)'

demo: build
	$(PHANTOMDB) demo

cluster: build
	$(PHANTOMDB) demo --nodes 3

lint: setup fmt-check
	$(call RUN_CARGO,clippy) --all-targets -- -D warnings

fmt-check:
	$(CARGO) fmt --all -- --check

test: ## everything CI runs
	@echo "make test runs (estimates for 2 cores; the first compile of RocksDB and the dependencies takes 30 minutes more):"
	@echo "   1 min  rustfmt"
	@echo "  25 min  clippy and the release build, all targets, warnings are errors"
	@echo "  25 min  unit, property, golden and model tests of every crate"
	@echo "   6 min  SQL suites on the built binary, on both executors"
	@echo "   3 min  smoke: 5 kill -9 rounds, cancelled commits, 10 power cuts and their negative control, bad input, protocol, histories, TPC-C, indexes beside writers, backups, columns against rows"
	@echo "   5 min  three nodes: failovers of each kind, histories, the SQL suites through a follower's address"
	@echo "   1 min  applications of Django, SQLAlchemy and Sequelize (from PyPI and npm), ruff and eslint"
	@echo "   1 min  a dump of PostgreSQL 15 with partitions, inheritance, triggers and views, there and back"
	@echo "   2 min  generated statements beside PostgreSQL 15"
	@echo "   1 min  Helm chart, compose files and alert rules: linted, validated, and their nodes started as local processes"
	@$(MAKE) --no-print-directory lint
	@$(MAKE) --no-print-directory build
	@$(MAKE) --no-print-directory test-unit
	@$(MAKE) --no-print-directory test-sql
	@$(MAKE) --no-print-directory test-smoke
	@$(MAKE) --no-print-directory test-cluster
	@$(MAKE) --no-print-directory test-clients
	@$(MAKE) --no-print-directory test-dumps
	@$(MAKE) --no-print-directory test-diff
	@$(MAKE) --no-print-directory test-deploy
	@echo "make test: passed"

test-unit:
	RUST_MIN_STACK=33554432 RUSTC_WRAPPER=$(CURDIR)/scripts/test-rustc.sh $(call RUN_CARGO,test)

test-sql:
	$(WITH) -- $(REL)/sqllogic sqllogic/suites
	$(WITH) -- $(REL)/sqllogic --options "-c phantom.executor=relational" sqllogic/suites
	$(WITH) -- $(REL)/kernel-diff --recorded sqllogic/kernels/recorded.tsv --accepted sqllogic/kernels/accepted.txt

test-smoke:
	$(REL)/system-tests crash-loop --binary $(PHANTOMDB) --rounds 5 --cancels 24
	$(REL)/system-tests powercut --binary $(PHANTOMDB) --cuts 10 --negative-control
	$(REL)/system-tests bad-input --binary $(PHANTOMDB)
	$(WITH) -- $(REL)/system-tests protocol-diff --expected tests/protocol/expected
	$(REL)/system-tests histories --binary $(PHANTOMDB) --kills 1
	$(REL)/bench tpcc --binary $(PHANTOMDB) --alone --warehouses 2 --percent 2 --terminals 8 --runs 1 --warm-up 0 --seconds 2
	$(REL)/system-tests online-ddl --binary $(PHANTOMDB) --rows 100000 --idle-seconds 1 --snapshots 5
	$(REL)/system-tests backups --binary $(PHANTOMDB) --parts kills,dropped --rounds 5 --ballast-rows 30000 --dropped-rows 20000
	$(REL)/system-tests columnar-diff --binary $(PHANTOMDB) --queries 450 --starts 3 --seed 1

test-cluster:
	$(REL)/system-tests failover --binary $(PHANTOMDB) --rounds 2 --stop-seconds 1 --hang-seconds 2 --rate 300
	$(REL)/system-tests failover --binary $(PHANTOMDB) --faults manual --rounds 1 --rate 200
	$(REL)/system-tests histories --binary $(PHANTOMDB) --nodes 3 --workloads lists --kills 1
	$(WITH) --nodes 3 --through follower -- $(REL)/sqllogic sqllogic/suites

test-clients:
	@scripts/setup.sh clients
	$(WITH) --secure -- clients/run.sh lint django sqlalchemy sequelize

# Without PostgreSQL's server the original is made here; without pg_dump 15 there is nothing to test with.
PG_BIN   := /usr/lib/postgresql/15/bin
FAMILIES := $(WITH) -- python3 -B clients/psql/families.py
DEFINITIONS = $(REL)/with-server -- sh -c '$(WITH) -- python3 -B clients/psql/definitions.py \
  --postgres "host=$$PGHOST port=$$PGPORT user=$$PGUSER" "$$@"' sh
test-dumps:
ifneq ($(wildcard $(PG_BIN)/postgres),)
	$(REL)/with-server -- sh -c '$(FAMILIES) "host=$$PGHOST port=$$PGPORT user=$$PGUSER"'
	$(DEFINITIONS) --expressions 300 sqllogic/suites/ddl/bindings.slt sqllogic/suites/ddl/printed_definitions.slt
else ifneq ($(wildcard $(PG_BIN)/pg_dump),)
	$(FAMILIES)
else
	@echo "test-dumps: skipped, $(PG_BIN)/pg_dump is not installed"
endif

test-diff:
ifneq ($(wildcard $(PG_BIN)/postgres),)
	$(REL)/system-tests sql-diff --binary $(PHANTOMDB) --cases 300 --seed 1
	$(REL)/system-tests sql-diff --binary $(PHANTOMDB) --kinds nested --cases 500 --seed 1
else
	@echo "test-diff: skipped, $(PG_BIN)/postgres is not installed"
endif

test-deploy:
	@scripts/setup.sh deploy
	k8s/test/run.sh $(PHANTOMDB)

test-package: package
	@scripts/setup.sh test-package
	packaging/test/run.sh $(PHANTOMDB) $(DIST) $(OLDER)

bench: bench-pgbench bench-tpch

bench-pgbench: build
	$(REL)/bench pgbench --binary $(PHANTOMDB) $(BENCH_ARGS)

bench-tpch: build
	$(REL)/bench tpch --binary $(PHANTOMDB) $(TPCH_ARGS)

bench-tpcc: build
	$(REL)/bench tpcc --binary $(PHANTOMDB) $(TPCC_ARGS)

bench-events: build
	$(REL)/bench events --binary $(PHANTOMDB) $(EVENT_ARGS)

bench-mixed: build
	$(REL)/bench mixed --binary $(PHANTOMDB) $(MIXED_ARGS)

bench-documents: build
	$(REL)/bench documents --binary $(PHANTOMDB) $(DOCUMENT_ARGS)

columnar-diff: build
	$(REL)/system-tests columnar-diff --binary $(PHANTOMDB) $(COLUMNAR_ARGS)

sql-diff: build
	$(REL)/system-tests sql-diff --binary $(PHANTOMDB) $(SQL_DIFF_ARGS)

dump-diff: build
	$(DEFINITIONS) --expressions 10000 sqllogic/suites

nested-diff: build
	$(REL)/system-tests sql-diff --binary $(PHANTOMDB) --kinds nested $(NESTED_ARGS)

bench-cliffs: build
	$(REL)/bench cliffs --binary $(PHANTOMDB) $(CLIFF_ARGS)

crash-loop: build
	$(REL)/system-tests crash-loop --binary $(PHANTOMDB) --rounds $(ROUNDS) --cancels $(CANCELS)

powercut: build
	$(REL)/system-tests powercut --binary $(PHANTOMDB) --cuts $(CUTS) --negative-control

histories: build
	$(REL)/system-tests histories --binary $(PHANTOMDB) $(HISTORY_ARGS)

failover: build
	$(REL)/system-tests failover --binary $(PHANTOMDB) $(FAILOVER_ARGS)

partitions: build
	$(REL)/system-tests histories --binary $(PHANTOMDB) --nodes 3 $(PARTITION_ARGS)

cluster-speed: build
	$(REL)/bench cluster-speed --binary $(PHANTOMDB) $(SPEED_ARGS)

backups: build
	@scripts/setup.sh backups
	PATH="$$PATH:$${XDG_CACHE_HOME:-$$HOME/.cache}/phantomdb/minio/bin" $(REL)/system-tests backups --binary $(PHANTOMDB) $(BACKUP_ARGS)

restore-cases: setup
	RESTORES=$(RESTORE_CASES) RUST_MIN_STACK=33554432 RUSTC_WRAPPER=$(CURDIR)/scripts/test-rustc.sh \
	  $(call RUN_CARGO,test) --test server -- --nocapture random_restores

bad-input: build
	$(REL)/system-tests bad-input --binary $(PHANTOMDB)

large-txn: build
	$(REL)/system-tests large-txn --binary $(PHANTOMDB)

online-ddl: build
	$(REL)/system-tests online-ddl --binary $(PHANTOMDB)

ddl-speed: build
	$(REL)/bench ddl-speed --binary $(PHANTOMDB)

partition-speed: build
	$(REL)/bench partition-speed --binary $(PHANTOMDB) $(PARTITION_SPEED_ARGS)

regression-page:
	page=$$(python3 scripts/regression.py $(RESULTS)) && printf '%s\n' "$$page" > docs/regression.md

catalog-speed: build
	$(REL)/bench catalog-speed --binary $(PHANTOMDB)

sagas: build
	$(REL)/system-tests sagas --binary $(PHANTOMDB) --sagas $(SAGAS)

query-memory: build
	$(REL)/system-tests query-memory --binary $(PHANTOMDB)

sim: setup
	PHANTOM_SEEDS=$(SEEDS) $(call RUN_CARGO,test) --test sim -- --nocapture
	PHANTOM_SEEDS=$(CLUSTERS) $(call RUN_CARGO,test) --test cluster_sim -- --nocapture
	PHANTOM_SEEDS=$(LIVES) $(call RUN_CARGO,test) --lib -- --nocapture testing::lives testing::crashes

log-cases: setup
	PHANTOM_CASES=$(CASES) $(call RUN_CARGO,test) --test log_model --test conformance -- --nocapture
	PHANTOM_CASES=$(CASES) $(call RUN_CARGO,test) --test sim every_crash_point -- --nocapture

btree-cases: setup
	PHANTOM_OPERATIONS=1000000 PHANTOM_RUNS=20 PHANTOM_CASES=$(CASES) PHANTOM_ROUNDS=500 \
	  $(call RUN_CARGO,test) --test btree --test kill -- --nocapture --skip lsm_

grammar-verdicts: ## what PostgreSQL's own grammar says of the statements in sql/syntax/tests/grammar
	cd sql/grammar-judge && for f in statements errors; do \
	  $(CARGO) run --release --quiet -- ../syntax/tests/grammar/$$f.sql > ../syntax/tests/grammar/$$f.verdicts || exit 1; done

drivers: build
	@scripts/setup.sh clients
	$(WITH) --secure -- clients/run.sh

kernel-diff: build
	$(WITH) -- $(REL)/kernel-diff --postgres $(POSTGRES) --inputs $(INPUTS) --accepted sqllogic/kernels/accepted.txt

protocol-diff: build
	$(WITH) -- $(REL)/system-tests protocol-diff --postgres
