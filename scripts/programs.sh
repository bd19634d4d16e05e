# Says where the programs of a build are. A script sets `profile` to debug or release, and reads this file at the repository's root.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb
target=$(cargo metadata --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')
export PATH="$target/$profile:$PATH:$cache/minio/bin"
export PHANTOM_BIN="${PHANTOM_BIN:-$target/$profile/phantomdb}"
export POSTGRES_18="${POSTGRES_18:-/usr/lib/postgresql/18/bin}"
# The same as in .cargo/config.toml, which only holds for the programs that Cargo starts.
[ "$profile" = release ] || export RUST_MIN_STACK=33554432

python() { tests/with-python.sh python "$@"; }
pytest() { tests/with-python.sh pytest "$@"; }
system_test() { system-tests "$@" --binary "$PHANTOM_BIN"; }
suites() { sqllogic --binary "$PHANTOM_BIN" "$@"; }
# with_server [OPTION…] -- COMMAND…: runs the command with the PG… variables of a fresh server.
with_server() { with-server --binary "$PHANTOM_BIN" "$@"; }
# The same beside a fresh PostgreSQL 15, whose connection string becomes the command's last argument.
with_both() {
    with-server -- sh -c 'exec with-server --binary "$PHANTOM_BIN" -- "$@" "host=$PGHOST port=$PGPORT user=$PGUSER"' sh "$@"
}
