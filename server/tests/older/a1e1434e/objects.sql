-- Everything that the first release could store.
\ir ../objects.sql
SELECT saga_wait(id) FROM pg_sagas;
INSERT INTO emptied VALUES (3);
COMMENT ON TABLE emptied IS 'after the start';
RESET search_path;

-- The kinds of objects that came later are in a database without a prepared transaction.
CREATE DATABASE later;
CREATE TABLESPACE spare;
CREATE ROLE analyst;
ALTER ROLE analyst SET phantom.executor = 'relational';
ALTER ROLE analyst IN DATABASE later SET phantom.executor = 'Point';
ALTER DATABASE later SET phantom.executor = 'point';
ALTER SYSTEM SET phantom.executor = 'point';
\connect later
SET phantom.executor = auto;
CREATE EXTENSION citext;
CREATE EXTENSION documents;
CREATE EXTENSION pg_trgm;
CREATE EXTENSION unaccent;
CREATE EXTENSION vector;
CREATE SCHEMA app;
CREATE COLLATION app.blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TYPE app.level AS ENUM ('low', 'high');
CREATE TYPE app.floats AS RANGE (subtype = float8);
CREATE DOMAIN app.graded AS text CHECK (value::app.level IS NOT NULL);
CREATE FUNCTION app.rank(app.level) RETURNS int IMMUTABLE LANGUAGE sql RETURN CASE $1 WHEN 'low' THEN 1 ELSE 2 END;
CREATE CAST (app.level AS int) WITH FUNCTION app.rank;
CREATE OPERATOR app.<<< (leftarg = int, rightarg = int, function = int4lt);
CREATE OPERATOR FAMILY app.loose USING btree;
CREATE AGGREGATE app.product(int) (sfunc = int4mul, stype = int, initcond = 1);
CREATE FUNCTION app.batched() RETURNS int LANGUAGE sql SET phantom.executor = 'relational' AS 'SELECT 1';
CREATE TEXT SEARCH DICTIONARY app.plain (template = simple);
CREATE TEXT SEARCH CONFIGURATION app.words (copy = simple);
ALTER TEXT SEARCH CONFIGURATION app.words ALTER MAPPING FOR word WITH unaccent, app.plain;
CREATE FOREIGN DATA WRAPPER nowhere;
CREATE SERVER far FOREIGN DATA WRAPPER nowhere;
CREATE FOREIGN TABLE app.remote (n int) SERVER far;

CREATE TABLE app.thing (
  id serial PRIMARY KEY, name text COLLATE "en-x-icu", mail citext UNIQUE, nick text COLLATE app.blind, level app.level DEFAULT 'low',
  body jsonb, during int4range, place point, span app.floats, note text, v vector(3),
  size float8 GENERATED ALWAYS AS (l2_norm(v)) STORED CHECK (size < l2_norm('[900,0,0]')));
INSERT INTO app.thing (name, mail, nick, body, during, place, span, note, v)
  SELECT substr('aBcD', 1 + n % 4, 1) || n, n || '@X', 'Nick' || n, jsonb_build_object('n', n), int4range(n, n + 1), point(n, n),
    app.floats(n, n + 0.5), 'né' || n, ARRAY[3 * n, 4 * n, 0] FROM generate_series(1, 40) n;
UPDATE app.thing SET note = (SELECT string_agg(md5(n::text), ' ') FROM generate_series(1, 400) n) WHERE id = 40;
CREATE UNIQUE INDEX thing_name ON app.thing (name) INCLUDE (level);
CREATE UNIQUE INDEX thing_nick ON app.thing (nick);
CREATE UNIQUE INDEX thing_lower ON app.thing (lower(name)) WHERE level = 'low';
CREATE INDEX thing_body ON app.thing USING gin (body);
CREATE INDEX thing_words ON app.thing USING gin (to_tsvector('app.words', note));
CREATE INDEX thing_during ON app.thing USING gist (during);
CREATE INDEX thing_place ON app.thing USING spgist (place);
CREATE INDEX thing_trigrams ON app.thing USING gist (name gist_trgm_ops);
CREATE INDEX thing_id ON app.thing USING brin (id) TABLESPACE spare;
CREATE INDEX thing_v ON app.thing USING hnsw (v vector_l2_ops);
CREATE INDEX thing_norm ON app.thing (l2_norm(v));
CREATE VIEW app.norms AS SELECT id, l2_norm(v) + l2_norm(v + v) AS norm, app.rank(level), unaccent('unaccent', note) FROM app.thing;
CREATE VIEW app.large AS SELECT id, l2_norm(ARRAY[norm]::vector) FROM app.norms WHERE norm > 590;
CREATE FUNCTION app.norm(v vector) RETURNS float8 LANGUAGE sql RETURN l2_norm(v);
CREATE PUBLICATION things FOR TABLE app.thing;
CREATE SUBSCRIPTION others CONNECTION 'host=127.0.0.1' PUBLICATION things WITH (connect = false, slot_name = none);

-- The index has no terms for the column whose type changes.
CREATE EXTENSION btree_gist;
CREATE TABLE app.host (during int4range, address text);
CREATE INDEX host_address ON app.host USING gist (during, address);
INSERT INTO app.host SELECT int4range(n, n + 1), '10.0.0.' || n FROM generate_series(1, 40) n;
ALTER TABLE app.host ALTER address TYPE inet USING address::inet;

CREATE TABLE app.log (n int, what text) USING btree;
CREATE TABLE app.old_log () INHERITS (app.log);
CREATE TABLE app.spread (n int PRIMARY KEY) PARTITION BY HASH (n);
CREATE TABLE app.spread_0 PARTITION OF app.spread FOR VALUES WITH (modulus 2, remainder 0);
CREATE TABLE app.spread_1 PARTITION OF app.spread FOR VALUES WITH (modulus 2, remainder 1);
CREATE RULE logged AS ON DELETE TO app.spread DO ALSO INSERT INTO app.old_log VALUES (old.n, 'deleted');
INSERT INTO app.spread SELECT generate_series(1, 5);
CREATE FUNCTION app.is_odd(n int) RETURNS boolean LANGUAGE sql RETURN n % 2 = 1;
CREATE FUNCTION app.note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO app.log VALUES (new.n, 'odd'); RETURN new; END $$;
CREATE TRIGGER odd AFTER INSERT ON app.spread FOR EACH ROW WHEN (app.is_odd(new.n)) EXECUTE FUNCTION app.note();
SELECT lo_from_bytea(4711, 'large');
SELECT doc_create('people');
SELECT doc_create_index('people', '{"name": 1}');
INSERT INTO people (doc) VALUES ('{"_id": 1, "name": "Ann"}');
CREATE FUNCTION app.dropped() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO app.log VALUES (0, tg_tag); END $$;
CREATE EVENT TRIGGER dropped ON sql_drop EXECUTE FUNCTION app.dropped();
\connect postgres
