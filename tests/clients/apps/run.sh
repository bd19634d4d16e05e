#!/bin/sh
# Runs unchanged applications on the server in PGHOST, PGPORT and PGUSER, each in a new database apps_NAME.
# `make long T=apps` starts a server and calls this; arguments choose applications. See docs/using/applications.md.
set -u
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/clients/apps
mkdir -p "$cache"
all="django-pghistory django-tenants eventsourcing optuna postgresql-audit rails roundup trac emmett node-pg-migrate postgraphile"
all="$all duckdb postgres-exporter postgres-fdw pytest-postgresql"
[ $# -gt 0 ] && all="$*"
: "${PGHOST:?}" "${PGPORT:?}" "${PGUSER:?}"
work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# An installation is repeated only when its list of packages has changed.
node_ready() {
    cp -R "$here/node" "$cache/" || return 1
    cmp -s "$here/node/package.json" "$cache/node/installed" && return 0
    (cd "$cache/node" && npm install --loglevel=error --ignore-scripts --no-audit --no-fund && cp package.json installed)
}

# Runs a command in the new database and the empty directory of the application $1.
isolated() (
    database=apps_$1
    mkdir -p "$work/$1" && cd "$work/$1" && shift || exit 1
    PGOPTIONS="-c client_min_messages=error" psql -qX -v ON_ERROR_STOP=1 -c "DROP DATABASE IF EXISTS $database" \
        -c "CREATE DATABASE $database" &&
        PGDATABASE=$database "$@"
)

one() {
    name=$(printf '%s' "$1" | tr - _)
    if [ -f "$here/python/${name}_app.py" ]; then
        isolated "$name" "$here/../../with-python.sh" --group apps python "$here/python/${name}_app.py"
    elif [ -f "$here/node/$name.mjs" ]; then
        node_ready && isolated "$name" node "$cache/node/$name.mjs"
    elif [ -f "$here/$name/run.sh" ]; then
        isolated "$name" "$here/$name/run.sh"
    else
        echo "unknown application $1"
        return 1
    fi
}

failed=0
for application in $all; do
    if output=$(one "$application" 2>&1); then
        printf 'ok    %s\n' "$application"
    else
        failed=$((failed + 1))
        printf 'FAIL  %s\n%s\n' "$application" "$(printf '%s' "$output" | tail -n 25)"
    fi
done
[ "$failed" -eq 0 ] || { echo "$failed applications failed"; exit 1; }
