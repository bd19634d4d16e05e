#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the directory `data` of a build that has GiST entries only for ranges, and none for BRIN.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE EXTENSION ltree;
CREATE EXTENSION pg_trgm;
CREATE TABLE thing (id int PRIMARY KEY, n int, p point, b box, r int4range, a inet, l ltree, t text, v tsvector);
CREATE INDEX thing_n ON thing USING brin (n);
CREATE INDEX thing_p ON thing USING gist (p);
CREATE INDEX thing_b ON thing USING gist (r, b);
CREATE INDEX thing_a ON thing USING spgist (a);
CREATE INDEX thing_l ON thing USING gist (l);
CREATE INDEX thing_t ON thing USING gist (t gist_trgm_ops);
CREATE INDEX thing_v ON thing USING gist (v);
INSERT INTO thing SELECT n, n, point(n, n), box(point(n, n)), int4range(n, n + 1), inet '10.0.0.0' + n, text2ltree(n || '.x'),
  'x' || n || 'x', n::text::tsvector FROM generate_series(1, 40) n;
SQL
