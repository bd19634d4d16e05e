# Gives the standalone node a GIN index to rebuild, and installs the new binary.
URL=postgresql://postgres:$(cat phantom-data/postgres-password)@127.0.0.1:5432/postgres
psql "$URL" -c 'CREATE TABLE event (body jsonb)' -c 'CREATE INDEX ON event USING gin (body)'
ln -sf "$BINARY" bin/phantomdb
