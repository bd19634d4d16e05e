#!/bin/sh
# Builds and lints the client libraries. Each is installed outside the checkout, from the package that a user would get.
#
#   build.sh lint                    linters and type checkers; with UPDATE_GOLDEN=1 it rewrites sdk/js/types
#   build.sh package DIRECTORY       the wheel, the npm tarball, the Go module and the crate
#   build.sh agent LANGUAGE PROFILE  the program that agent.py drives; prints its command, a word on each line
set -eu
: "${1:?usage: build.sh lint | package DIRECTORY | agent LANGUAGE PROFILE}"
root=$(cd "$(dirname "$0")/../.." && pwd)
sdk=$root/sdk
tools=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb
cache=$tools/sdk
export PATH="$tools/go/bin:$PATH" PIP_DISABLE_PIP_VERSION_CHECK=1
mkdir -p "$cache/js"

# Runs the command $1 unless the files after it are as they were at its last success.
if_changed() {
    step=$1
    shift
    sum=$(find "$@" -type f -exec cksum {} + | sort | cksum)
    [ "$sum" != "$(cat "$cache/$step.sum" 2>/dev/null)" ] || return 0
    $step >&2
    echo "$sum" >"$cache/$step.sum"
}
pip() { "$root/tests/with-python.sh" pip -q "$@"; }
wheel() { pip wheel --no-deps --wheel-dir "$1" "$sdk/python"; }
tarball() { (cd "$root" && npm pack --silent --pack-destination "$1"); }
go_module() (
    version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$sdk/rust/Cargo.toml")
    rm -rf "$cache/phantomdb-go"
    cp -R "$sdk/go" "$cache/phantomdb-go"
    python3 -m zipfile -c "$1/phantomdb-go-$version.zip" "$cache/phantomdb-go"
    rm -r "$cache/phantomdb-go"
)
crate() {
    rm -rf "$cache/rust/package"
    cargo_in "$sdk/rust" package --no-verify --allow-dirty
    cp "$cache"/rust/package/*.crate "$1"
}
# $1 is the crate's directory, and $2 a subcommand of cargo.
cargo_in() (
    cd "$1"
    subcommand=$2
    shift 2
    CARGO_TARGET_DIR=$cache/rust cargo "$subcommand" --quiet --locked -j1 --all-features "$@"
)

install_python() {
    rm -rf "$cache/wheel"
    wheel "$cache/wheel"
    pip install --no-deps --force-reinstall "$cache"/wheel/*.whl
    pip check
}
install_js() (
    cd "$cache/js"
    mv "$(tarball "$PWD")" phantomdb.tgz
    cp "$sdk/test/package.json" .
    rm -rf node_modules/phantomdb node_modules/.package-lock.json
    npm install --loglevel=error --no-package-lock --prefer-offline --ignore-scripts --no-audit --no-fund
)
install_go() {
    rm -rf "$cache/go-module"
    mkdir "$cache/go-module"
    go_module "$cache/go-module"
    python3 -m zipfile -e "$cache"/go-module/*.zip "$cache/go-module"
}
install_rust() {
    rm -rf "$cache/crate"
    mkdir -p "$cache/crate/source"
    crate "$cache/crate"
    # A crate's files have a fixed time, which would hide a change from cargo.
    tar -xzmf "$cache"/crate/*.crate -C "$cache/crate/source" --strip-components 1
    cp "$root/clippy.toml" "$cache/crate/source"
}

build_python() {
    # A new environment lacks the wheel.
    "$root/tests/with-python.sh" python -c 'import phantomdb' 2>/dev/null || rm -f "$cache/install_python.sum"
    if_changed install_python "$sdk/python"
    printf '%s\n' python "$sdk/test/agents/python_agent.py"
}
build_js() {
    if_changed install_js "$sdk/js" "$root/package.json" "$sdk/test/package.json"
    cp "$sdk"/test/agents/*.mjs "$cache/js"
    printf '%s\n' node "$cache/js/agent.mjs"
}
build_go() {
    if_changed install_go "$sdk/go"
    go -C "$cache/go-module/phantomdb-go" build -buildvcs=false -o "$cache/go-agent" ./internal/agent
    echo "$cache/go-agent"
}
# Clippy lints the crate while it compiles it. A separate `cargo clippy` would check all dependencies again.
build_rust() (
    if_changed install_rust "$sdk/rust" "$root/clippy.toml"
    export RUSTC_WORKSPACE_WRAPPER=clippy-driver CARGO_BUILD_WARNINGS=deny
    cargo_in "$cache/crate/source" build --example agent --profile "$1"
    echo "$cache/rust/$(echo "$1" | sed s/dev/debug/)/examples/agent"
)

lint_js() (
    cd "$cache/js"
    rm -rf src types
    cp -R "$sdk/js/src" "$sdk/js/tsconfig.json" "$root/tests/clients/node/eslint.config.mjs" .
    node_modules/.bin/eslint src agent.mjs documents.mjs
    node_modules/.bin/tsc
    if [ -n "${UPDATE_GOLDEN:-}" ]; then
        rm -rf "$sdk/js/types"
        cp -R types "$sdk/js"
    fi
    diff -r types "$sdk/js/types" || { echo "sdk/js/types is out of date: run this with UPDATE_GOLDEN=1" >&2; exit 1; }
)
lint_go() (
    cd "$sdk/go"
    ! gofmt -l . | grep . || exit 1
    go vet ./...
)

case $1 in
    lint)
        build_js >/dev/null
        lint_js
        lint_go
        cargo fmt --manifest-path "$sdk/rust/Cargo.toml" -- --check
        build_rust dev >/dev/null
        ;;
    package)
        mkdir -p "${2:?usage: build.sh package DIRECTORY}"
        wheel "$2"
        tarball "$(realpath "$2")"
        go_module "$2"
        crate "$2"
        ;;
    agent) "build_$2" "$3" ;;
    *) echo "build.sh: unknown command $1" >&2; exit 1 ;;
esac
