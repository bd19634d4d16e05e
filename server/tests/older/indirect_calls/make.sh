#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the data of commit 6a8c1f2f, whose inlined functions ignore the scale of a domain.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE DOMAIN tenths AS numeric(4, 1);
CREATE FUNCTION rounded(n numeric) RETURNS tenths IMMUTABLE LANGUAGE sql AS 'SELECT n';
CREATE FUNCTION grade(n numeric) RETURNS numeric IMMUTABLE LANGUAGE plpgsql AS 'BEGIN NULL; RETURN Rounded(n); END';
CREATE TABLE score (n numeric);
CREATE UNIQUE INDEX ON score (grade(n));
INSERT INTO score VALUES (1.26);
SQL
