# Runs first in every scenario. The default ports are spelled out so that examples.py replaces them.
export PHANTOMDB_SQL_ADDR=127.0.0.1:5432 PHANTOMDB_HTTP_ADDR=127.0.0.1:8080 PHANTOMDB_MEMORY=1GiB PGPORT=5432
export TMPDIR=$PWD PSQLRC=$PWD/psqlrc LC_ALL=C.UTF-8 no_proxy=127.0.0.1,localhost${no_proxy:+,$no_proxy}
export PATH=$PWD/bin:${POSTGRES_BIN:+$POSTGRES_BIN:}$PATH
echo '\set ON_ERROR_STOP on' > psqlrc
mkdir bin
ln -s "$BINARY" bin/phantomdb

# Repeats a command until it succeeds. Fails if the last background process exits first.
await() {
    until "$@"; do
        kill -0 $!
        sleep 0.1
    done
}

# `make demo` without the build, in the background. Sets URL and DATA from its output, as the reader does.
make() {
    [ "$*" = demo ]
    phantomdb demo > banner 2> demo.log &
    await grep -qs Ctrl-C banner
    cat banner
    URL=$(awk '$1 == "connect" { print $2 }' banner)
    DATA=$(awk '$1 == "data" { print $2 }' banner)
}

# A block marked `error` shows a failing statement, so only its output is checked.
run_sql() {
    if [ "${2:-}" = error ]; then psql -X "$URL"; else psql "$URL"; fi < "$1"
}
