\echo Use CREATE EXTENSION. \quit
CREATE TYPE side AS ENUM ('debit', 'credit');
CREATE TABLE IF NOT EXISTS account (id serial PRIMARY KEY, name citext, side side, is_builtin bool DEFAULT false);
INSERT INTO account (name, is_builtin) VALUES ('cash', true);
SELECT pg_extension_config_dump('account', 'WHERE NOT is_builtin');
SELECT pg_extension_config_dump('account_id_seq', '');
GRANT SELECT ON account TO pg_monitor;
CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT 0::bigint';
CREATE FUNCTION obsolete() RETURNS int LANGUAGE sql AS 'SELECT 1';
DO $$ BEGIN CREATE VIEW doubled AS SELECT twice(id) FROM account; RAISE NOTICE 'hidden'; END $$;
