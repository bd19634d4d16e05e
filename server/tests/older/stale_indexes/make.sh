#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the data of commit 0b71ab0, whose regular expressions ignore the collation.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE TABLE town (id int PRIMARY KEY, name text COLLATE "sv-x-icu");
CREATE FUNCTION shout(t text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT upper(t)';
CREATE INDEX by_letters ON town (regexp_replace(name, '\W', '', 'g'));
CREATE UNIQUE INDEX by_shout ON town (shout(name));
INSERT INTO town SELECT n, n::text FROM generate_series(3, 300) n;
INSERT INTO town VALUES (1, 'Umeå'), (2, 'UMEÅ');
CREATE TYPE mood AS ENUM ('low');
CREATE TABLE diary (m mood);
CREATE INDEX by_label ON diary ((m::text));
CREATE DOMAIN doc AS jsonb;
CREATE TABLE bin AS SELECT column1::doc[] AS docs FROM (VALUES ('{1}'), ('{1.0}')) v;
SQL
