# Starts the two servers of docs/using/migrate.md. The source has the demo's shop, a role, an extension and a BRIN index.
make demo
TARGET=${URL%%\?*}
TARGET=${TARGET%/*}
SOURCE=postgresql://postgres@127.0.0.1:5433

mkdir source
: "${POSTGRES_BIN:?the source needs the server programs of PostgreSQL 15}"
as_owner=()
# PostgreSQL does not run as root.
if [ "$(id -u)" = 0 ]; then
    chmod o+x .
    chown postgres source
    as_owner=(setpriv --reuid postgres --regid postgres --clear-groups)
fi
"${as_owner[@]}" initdb -D source -U postgres --auth=trust --locale=C.UTF-8 --encoding=UTF8 --no-sync
"${as_owner[@]}" postgres -D source -h 127.0.0.1 -p 5433 -k '' -F --wal_level=logical > source.log 2>&1 &
# A killed PostgreSQL would leave its shared memory behind.
source_pid=$!
trap 'kill -INT $source_pid; wait $source_pid' EXIT
await pg_isready -qd "$SOURCE"

psql "$SOURCE/postgres" -c "CREATE ROLE app LOGIN PASSWORD 'secret'" -c 'CREATE DATABASE shop OWNER app'
pg_dump "$URL" --no-owner --table 'public.*' | psql "$SOURCE/shop" -c 'SET ROLE app' -f -
psql "$SOURCE/shop" -c 'CREATE EXTENSION pg_trgm' -c 'CREATE INDEX orders_by_time ON orders USING brin (ordered_at)'
