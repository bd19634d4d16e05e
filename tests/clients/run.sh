#!/bin/sh
# The driver matrix: every driver does the same things against the server in PGHOST, PGPORT, PGUSER, PGPASSWORD,
# PGSSLMODE=verify-full and PGSSLROOTCERT. `make long T=drivers` starts a server and calls this; arguments choose drivers.
set -u
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/clients
mkdir -p "$cache"
all="psql psycopg psycopg2 asyncpg node-postgres pgx tokio-postgres pgjdbc"
all="$all django sqlalchemy sequelize gorm hibernate diesel prisma tools"
[ $# -gt 0 ] && all="$*"
export PYTHONDONTWRITEBYTECODE=1
with_python=$here/../with-python.sh

# Copies the directory $1 and installs its packages there. None needs its install scripts.
node_ready() {
    cp -R "$here/$1" "$cache/" &&
        (cd "$cache/$1" && npm install --loglevel=error --include=dev --ignore-scripts --no-audit --no-fund)
}
# Fetches pgjdbc and Hibernate, again whenever their versions change.
java_ready() {
    cmp -s "$here/java/hibernate.pom.xml" "$cache/hibernate/pom.xml" && return 0
    rm -rf "$cache/hibernate"
    mvn -q -B -f "$here/java/hibernate.pom.xml" validate dependency:copy-dependencies -DoutputDirectory="$cache/hibernate" &&
        cp "$cache"/hibernate/postgresql-*.jar "$cache/pgjdbc.jar" &&
        cp "$here/java/hibernate.pom.xml" "$cache/hibernate/pom.xml"
}
hibernate_ready() {
    java_ready && javac --release 25 -cp "$cache/hibernate/*" -d "$cache/hibernate/classes" "$here/java/Hibernate.java"
}
# Runs an application in a database of its own: it looks whether its migrations leave anything behind.
apart() {
    PGOPTIONS="-c client_min_messages=error" psql -qX -c "DROP DATABASE IF EXISTS application" \
        -c "CREATE DATABASE application" &&
        env PGDATABASE=application "$@"
}
lint() {
    cd "$here" && "$cache/node/node_modules/.bin/eslint" --config "$cache/node/eslint.config.mjs" . &&
        rustfmt --check ./*/src/main.rs && echo "eslint, rustfmt"
}

one() {
    case "$1" in
        install-node|install-prisma) node_ready "${1#install-}" ;;
        install-hibernate) hibernate_ready ;;
        psql) sh "$here/psql/run.sh" ;;
        psycopg|psycopg2|asyncpg) "$with_python" python "$here/python/$1_client.py" ;;
        django|sqlalchemy) apart "$with_python" python "$here/python/$1_client.py" ;;
        node-postgres) node_ready node && node "$cache/node/main.mjs" ;;
        sequelize) node_ready node && apart node "$cache/node/sequelize.mjs" ;;
        pgx) (cd "$here/go" && GOFLAGS=-mod=mod go run .) ;;
        gorm) (cd "$here/go" && export GOFLAGS=-mod=mod && apart go run ./gorm) ;;
        tokio-postgres) CARGO_TARGET_DIR="$cache/tokio-postgres" cargo run -q --manifest-path "$here/tokio-postgres/Cargo.toml" ;;
        pgjdbc) java_ready && java -cp "$cache/pgjdbc.jar" "$here/java/Main.java" ;;
        hibernate) hibernate_ready && apart java -cp "$cache/hibernate/*:$cache/hibernate/classes" Hibernate ;;
        diesel) apart CARGO_TARGET_DIR="$cache/diesel" cargo run -q --manifest-path "$here/diesel/Cargo.toml" ;;
        prisma) node_ready prisma && (cd "$cache/prisma" && apart node main.mjs) ;;
        tools) python3 "$here/psql/tools.py" ;;
        lint) node_ready node && (lint) ;;
        *) echo "unknown driver $1"; return 1 ;;
    esac
}

failed=0
for driver in $all; do
    if output=$(one "$driver" 2>&1); then
        printf 'ok    %-15s %s\n' "$driver" "$(printf '%s' "$output" | tail -n 1)"
    else
        failed=$((failed + 1))
        printf 'FAIL  %s\n%s\n' "$driver" "$(printf '%s' "$output" | tail -n 25)"
    fi
done
[ "$failed" -eq 0 ] || { echo "$failed drivers failed"; exit 1; }
