#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the directory `data` of a build whose indexes have no collation keys.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE TABLE word (id int PRIMARY KEY, word text COLLATE "en-x-icu");
CREATE TABLE parted (LIKE word) PARTITION BY RANGE (id);
CREATE TABLE parted_all PARTITION OF parted DEFAULT;
CREATE UNIQUE INDEX word_word ON word (word);
CREATE INDEX parted_word ON parted (word);
INSERT INTO word SELECT n, substr('aBcD', 1 + n % 4, 1) || n FROM generate_series(101, 400) n;
INSERT INTO parted TABLE word;
SQL
