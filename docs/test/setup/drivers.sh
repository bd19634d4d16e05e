# Runs the programs of docs/using/connect.md with the tests' Python, and the packages that tests/clients/run.sh installs.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/clients
"$ROOT/tests/clients/run.sh" install-node
make demo

# Runs a program, which must commit exactly once and use all five calls of the page's failing triggers.
commits=0
retries() {
    "$@"
    commits=$((commits + 1))
    psql "$DATABASE_URL" -Atc 'SELECT n, last_value FROM counter, calls' | diff - <(echo "$commits|$((commits * 5))")
}

run_python() {
    if [ "${2:-}" = django ]; then retries python3 manage.py shell < "$1"; else retries python3 "$1"; fi
}

run_js() {
    if [ "${2:-}" = prisma ]; then
        "$ROOT/tests/clients/run.sh" install-prisma
        (cd "$cache/prisma" && DO_NOT_TRACK=1 NO_UPDATE_NOTIFIER=1 node_modules/.bin/prisma contract emit)
        cp "$cache/prisma/contract.json" .
    fi
    ln -sfn "$cache/${2:-node}/node_modules" node_modules
    cp "$1" example.mjs
    retries node example.mjs
}

run_go() {
    mkdir -p go
    cp "$ROOT"/tests/clients/go/go.{mod,sum} go
    cp "$1" go/main.go
    retries go -C go run -mod=mod .
}

run_java() {
    "$ROOT/tests/clients/run.sh" install-hibernate
    cp "$1" Example.java
    retries java -cp "$cache/hibernate/*" Example.java
}

# The program gets its own name, so that it does not replace the one of tests/clients/ in the shared target directory.
run_rust() {
    mkdir -p "$2/src/bin"
    cp "$ROOT/tests/clients/$2"/Cargo.{toml,lock} "$2"
    cp "$1" "$2/src/bin/manual.rs"
    retries env CARGO_TARGET_DIR="$cache/$2" cargo run -q --manifest-path "$2/Cargo.toml"
}
