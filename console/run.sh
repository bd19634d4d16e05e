#!/bin/sh
# Builds and tests the console. See README.md.
#
#   run.sh build                  rewrites dist and src/api/schema.d.ts
#   run.sh lint                   eslint, svelte-check and prettier; checks that the generated files are current
#   run.sh test PHANTOMDB [ARG…]  the browser tests; further arguments go to Playwright
#   run.sh full PHANTOMDB [ARG…]  the further browser tests of make test-full
#   run.sh screenshots PHANTOMDB  renews docs/images
#   run.sh responsiveness PHANTOMDB
set -eu
command=${1:?usage: run.sh build | lint | test PHANTOMDB | full PHANTOMDB | screenshots PHANTOMDB | responsiveness PHANTOMDB}
if [ $# -gt 1 ]; then
    PHANTOMDB=$(realpath "$2")
    export PHANTOMDB
    shift
fi
shift
cd "$(dirname "$0")"
PATH=$PWD/node_modules/.bin:$PATH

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
    test) playwright test --project=tests "$@" ;;
    full | screenshots | responsiveness) playwright test --project="$command" "$@" ;;
    *) echo "run.sh: unknown command $command" >&2; exit 1 ;;
esac
