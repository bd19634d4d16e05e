#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the data of commit a1e1434, which stores the values of virtual columns.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE TABLE item (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2) VIRTUAL UNIQUE);
CREATE TABLE sale (item int REFERENCES item (twice));
INSERT INTO item SELECT generate_series(1, 300);
INSERT INTO sale VALUES (4);
SQL
