#!/usr/bin/env bash
# make.sh BINARY [PORT]: fixture.tar.gz, with the data of commit a1e1434e. Its definitions record neither built-in objects, nor
# schemas, nor the names inside arrays, and they accept roles and functions outside the search path.
here=$(dirname "$0")
exec "$here/../make-data.sh" "$here" "$@" <<'SQL'
CREATE ROLE ann;
CREATE SCHEMA app;
CREATE DOMAIN app.pair AS int[];
CREATE TABLE app.document (body text, words tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED, p app.pair);
INSERT INTO app.document (body, p) VALUES ('open', '{1,2}'), ('secrets', NULL);
ALTER TABLE app.document ENABLE ROW LEVEL SECURITY;
CREATE POLICY harmless ON app.document USING (NOT to_tsvector('english', body) @@ 'secret'::tsquery);
CREATE VIEW app.keeper AS SELECT 'ann'::regrole AS who;
CREATE FUNCTION app.loud(text) RETURNS text IMMUTABLE LANGUAGE sql RETURN upper($1);
CREATE FUNCTION app.refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$;
CREATE TRIGGER refuse BEFORE INSERT ON app.document FOR EACH ROW WHEN (loud(new.body) = 'OPEN') EXECUTE FUNCTION app.refuse();
SET search_path = app;
CREATE VIEW listed AS SELECT body, ARRAY[p] AS ps FROM document WHERE tableoid = ANY ('{document}'::regclass[]);
GRANT USAGE ON SCHEMA app TO ann;
GRANT ALL ON ALL TABLES IN SCHEMA app TO ann;
SQL
