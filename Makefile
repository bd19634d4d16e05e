# These targets install what is missing, and then call Cargo or a script. CONTRIBUTING.md has Cargo's own commands.

TARGET := $(abspath $(or $(CARGO_TARGET_DIR),target))
# For `phantomdb --version`.
export PHANTOMDB_BUILD_COMMIT ?= $(shell test -e .git && git rev-parse --short=7 HEAD)
DIST ?= $(TARGET)/dist

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*\#\#.*/\1/p' Makefile)

help: ## list these targets
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' Makefile | expand -t 14

setup: ## install what Cargo needs; afterwards its usual commands work
	@scripts/setup.sh cargo

demo: setup ## start a temporary server with sample data
	cargo run -- demo

cluster: setup ## start the same on three nodes
	cargo run -- demo --nodes 3

server: setup ## build the optimized server
	cargo build --release --bin phantomdb

pgo: setup ## build the server of the packages, with profile-guided optimization
	@scripts/setup.sh pgo
	scripts/pgo/build.sh $(TARGET) instrument train optimize

# Line tables lengthen the build, so only the packages get them.
package: export CARGO_PROFILE_RELEASE_DEBUG = line-tables-only
package: pgo ## build a .deb, a tar.gz and the client libraries into DIST
	@scripts/setup.sh package clients
	packaging/build.sh $(TARGET)/pgo/release/phantomdb $(DIST)
	sdk/test/build.sh package $(DIST)

console: ## build the bundle of the web console
	@scripts/setup.sh console
	console/run.sh build

screenshots: console server ## take the manual's pictures of the console
	PHANTOM_BIN=$(TARGET)/release/phantomdb console/run.sh screenshots

test: setup ## run the linters and the tests that CI runs, or only the parts T
	@scripts/test.sh $(T)

test-full: setup ## run all tests, the system tests on the optimized build, or only the parts T
	@FULL=1 scripts/test.sh $(T)

test-package: package ## install the package in a fresh Debian, and test it there
	@scripts/setup.sh test-package
	packaging/test/run.sh $(TARGET)/pgo/release/phantomdb $(DIST) $(OLDER)

long: setup ## run the long test T with the options ARGS (tests/README.md)
	@tests/long.sh $(T) $(ARGS)

bench: setup ## run the benchmark T with the options ARGS (bench/README.md)
	@bench/run.sh $(T) $(ARGS)

bench-guard: setup ## compare the server's instruction counts with the recorded ones
	@bench/run.sh guard $(ARGS)
