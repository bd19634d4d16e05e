#!/bin/sh
# Builds and tests the console. See README.md.
#
#   run.sh build           rewrites dist and src/api/schema.d.ts
#   run.sh lint            eslint, svelte-check and prettier; checks that the generated files are current
#   run.sh test [ARG…]     the short share of the browser tests, or with FULL=1 all; arguments go to Playwright
#   run.sh screenshots     renews docs/images
#   run.sh responsiveness  times the screens on a large database
#
# PHANTOM_BIN names the server to test, by default the one of `cargo build`.
set -eu
command=${1:?usage: run.sh build | lint | test | screenshots | responsiveness}
shift
if [ -z "${PHANTOM_BIN:-}" ]; then
    # Unoptimized code needs the stack that .cargo/config.toml gives it.
    export PHANTOM_BIN="${CARGO_TARGET_DIR:-$(dirname "$0")/../target}/debug/phantomdb" RUST_MIN_STACK=33554432
fi
case $PHANTOM_BIN in /*) ;; *) PHANTOM_BIN=$PWD/$PHANTOM_BIN ;; esac
cd "$(dirname "$0")"
PATH=$PWD/node_modules/.bin:$PATH:${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/minio/bin

if ! cmp -s package-lock.json node_modules/.installed; then
    node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)' 2>/dev/null ||
        { echo "console: Node.js 26 or newer is needed" >&2; exit 1; }
    npm ci --loglevel=error --prefer-offline
    cp package-lock.json node_modules/.installed
fi

# $1 is the directory for the bundle, $2 the file for the API's types.
build() {
    openapi-typescript ../server/src/http/api/openapi.json --default-non-nullable=false --output "$2" >/dev/null
    vite build --logLevel warn --emptyOutDir --outDir "$1"
}

case $command in
    build) build dist src/api/schema.d.ts ;;
    lint)
        eslint .
        svelte-check --fail-on-warnings --output human
        prettier --check --log-level warn .
        fresh=$(mktemp -d)
        trap 'rm -rf "$fresh"' EXIT
        build "$fresh/built" "$fresh/schema.d.ts"
        # Versions of zlib compress differently.
        cp -R dist "$fresh/committed"
        gunzip -r "$fresh/built" "$fresh/committed"
        diff -rq "$fresh/built" "$fresh/committed" && diff -q "$fresh/schema.d.ts" src/api/schema.d.ts ||
            { echo "console: the generated files are out of date; run make console" >&2; exit 1; }
        ;;
    test | screenshots | responsiveness) playwright test --project="$command" "$@" ;;
    *) echo "run.sh: unknown command $command" >&2; exit 1 ;;
esac
