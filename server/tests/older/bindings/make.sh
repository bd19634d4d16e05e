#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the directory `data` of commit 0b71ab0, whose stored expressions have no bindings.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE TYPE tone AS ENUM ('soft');
CREATE TYPE span AS (low int, high int);
CREATE SEQUENCE ticket;
CREATE COLLATION plain FROM "C";
CREATE TABLE sale (
  code text DEFAULT 'A' || nextval('ticket') CHECK (code COLLATE plain > ''), word text DEFAULT 'soft'::tone,
  s span DEFAULT '(1,2)' CHECK ((s).low < (s).high));
CREATE VIEW lows AS SELECT (s).low, 'ticket'::regclass FROM sale;
CREATE TABLE known (code text);
CREATE POLICY own ON sale USING (sale.code IN (SELECT code FROM known));
SQL
