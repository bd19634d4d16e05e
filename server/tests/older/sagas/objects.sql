CREATE ROLE app LOGIN;
CREATE ROLE loader LOGIN IN ROLE pg_write_all_data;
CREATE ROLE gone;
GRANT CREATE ON DATABASE postgres TO app, gone;
GRANT CREATE ON SCHEMA public TO app;
ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO app;
ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO app;
ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO app;

CREATE TABLE gate (is_open boolean);
CREATE TABLE done (what text, who text DEFAULT current_user);
GRANT SELECT ON gate TO PUBLIC;
CREATE FUNCTION pass() RETURNS int LANGUAGE plpgsql AS $$ BEGIN
  IF NOT EXISTS (SELECT FROM gate) THEN RAISE lock_not_available; END IF;
  RETURN 1;
END $$;
CREATE SAGA fails(card text) AS (STEP one DO 'SELECT $card::int');
CREATE SAGA dropped AS (STEP one DO 'SELECT 1');
DROP SAGA dropped;
SELECT saga_start('fails', ROW('private'));

SET ROLE gone;
CREATE SAGA "Odd.name" AS (STEP one DO 'SELECT 1');
RESET ROLE;
DROP OWNED BY gone;
DROP ROLE gone;

-- Saga 2 runs until the gate has a row.
SET ROLE app;
CREATE SAGA waits AS (
  STEP one DO $$ INSERT INTO done VALUES ('before') $$,
  STEP two DO 'SELECT pass()' RETRY (max 1000000, backoff '200ms'),
  STEP three DO $$ INSERT INTO done VALUES ('after') $$);
SELECT saga_start('waits', ROW(), 'key');
SELECT pg_sleep(1);
RESET ROLE;
CREATE DATABASE delayed TEMPLATE template0;

SET ROLE app;
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO public.done SELECT 'trigger' FROM public.gate;
  RETURN new;
END $$;
CREATE TRIGGER note BEFORE UPDATE ON pg_saga.saga FOR EACH ROW EXECUTE FUNCTION note();
CREATE TABLE follower (key text REFERENCES pg_saga.lock ON DELETE CASCADE);

-- A prepared transaction keeps the tables of this database as they are.
\connect delayed
ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO app;
CREATE SAGA plain AS (STEP one DO 'SELECT 1');
BEGIN;
SELECT saga_start('plain', ROW(), 'prepared');
PREPARE TRANSACTION 'undecided';
