#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the directory `data` of a build whose GiST indexes have no entries.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE TABLE stay (id int PRIMARY KEY, during int4range);
CREATE TABLE parted (LIKE stay) PARTITION BY RANGE (id);
CREATE TABLE parted_all PARTITION OF parted DEFAULT;
CREATE INDEX stay_during ON stay USING gist (during);
CREATE INDEX parted_during ON parted USING gist (during);
INSERT INTO stay SELECT n, int4range(n, n + 3) FROM generate_series(1, 300) n;
INSERT INTO parted TABLE stay;
SQL
