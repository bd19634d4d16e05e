#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the directory `data` of a build whose GIN indexes have no entries.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE TABLE doc (id int PRIMARY KEY, body jsonb, tags int[]);
CREATE INDEX doc_body ON doc USING gin (body);
CREATE INDEX doc_tags ON doc USING gin (tags);
INSERT INTO doc SELECT n, jsonb_build_object('n', n % 100), ARRAY[n % 100] FROM generate_series(1, 300) n;
SQL
