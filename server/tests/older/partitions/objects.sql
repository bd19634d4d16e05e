-- Partitioned tables of version 0.1, whose partitions have no storage: with all that such a table can have.
CREATE ROLE guest;
CREATE TYPE grade AS ENUM ('low', 'high');
CREATE FUNCTION tens(n int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT n / 10';
CREATE TABLE station (id int PRIMARY KEY);
INSERT INTO station VALUES (1), (2), (3);

CREATE TABLE reading (
  id int GENERATED ALWAYS AS IDENTITY, gone text, day date, station int REFERENCES station ON DELETE CASCADE, grade grade,
  value int CHECK (value >= 0), twice int GENERATED ALWAYS AS (value * 2) STORED, PRIMARY KEY (day, id), UNIQUE (value, day))
  PARTITION BY RANGE (day);
CREATE SCHEMA attic;
CREATE TABLE attic.reading_old PARTITION OF reading FOR VALUES FROM (MINVALUE) TO ('2024-01-01');
CREATE TABLE reading_24 PARTITION OF reading FOR VALUES FROM ('2024-01-01') TO ('2025-01-01');
CREATE TABLE reading_25 PARTITION OF reading FOR VALUES FROM ('2025-01-01') TO ('2026-01-01');
CREATE TABLE reading_30 PARTITION OF reading FOR VALUES FROM ('2030-01-01') TO ('2031-01-01');
INSERT INTO reading (gone, day, station, grade, value)
  SELECT 'x', '2023-06-01'::date + 3 * g, 1 + g % 3, (ARRAY['low', 'high'])[1 + g % 2]::grade, g FROM generate_series(1, 300) g;
ALTER TABLE reading DROP COLUMN gone;
ALTER TABLE reading ADD COLUMN unit text DEFAULT 'mm';
ALTER TABLE reading ALTER unit SET DEFAULT 'cm';
INSERT INTO reading (day, station, value) VALUES ('2024-06-01', 1, 1000);
UPDATE reading SET day = '2025-12-31' WHERE value = 5;
DELETE FROM reading WHERE value = 6;
CREATE INDEX reading_station ON reading (station);
CREATE INDEX reading_tens ON reading (tens(value)) WHERE station > 1;
REINDEX INDEX reading_station;
-- The name that a partition's index would get.
CREATE TABLE reading_24_pkey ();
COMMENT ON COLUMN reading_24.value IS 'of that year';
GRANT SELECT (day) ON reading_24 TO guest;
ALTER TABLE reading ENABLE ROW LEVEL SECURITY;
CREATE POLICY first ON reading USING (station = 1);
GRANT SELECT ON reading TO guest;
CREATE VIEW lately AS SELECT day, value FROM reading_25;
ANALYZE reading;

CREATE TABLE remark (no serial, kind text, day date, reading int, place int, UNIQUE (place, kind) DEFERRABLE,
  FOREIGN KEY (day, reading) REFERENCES reading) PARTITION BY LIST (kind);
CREATE TABLE remark_ab PARTITION OF remark FOR VALUES IN ('a', 'b', NULL);
CREATE TABLE remark_rest PARTITION OF remark DEFAULT;
INSERT INTO remark (kind, day, reading, place)
  SELECT (ARRAY['a', 'b', 'c', NULL])[1 + id % 4], day, id, id FROM reading WHERE station = 1 AND id < 100;
CREATE INDEX remark_odd ON remark (no) WHERE place % 2 = 1;
CREATE TABLE heard (what text);
CREATE FUNCTION hear() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN INSERT INTO public.heard VALUES (TG_LEVEL || ' ' || TG_TABLE_NAME); RETURN NULL; END $$;
CREATE TRIGGER each AFTER INSERT ON remark FOR EACH ROW EXECUTE FUNCTION hear();
CREATE TRIGGER once AFTER INSERT ON remark EXECUTE FUNCTION hear();

-- More bytes than go through a transaction's buffer.
CREATE TABLE wide (id int PRIMARY KEY, filler text) PARTITION BY RANGE (id);
CREATE TABLE wide_a PARTITION OF wide FOR VALUES FROM (0) TO (1000);
CREATE TABLE wide_b PARTITION OF wide FOR VALUES FROM (1000) TO (MAXVALUE);
INSERT INTO wide SELECT g, repeat('x', 6000) || g FROM generate_series(1, 3000) g;

-- A row that outlives its partition.
CREATE TABLE stray (k int CHECK (k > 0)) PARTITION BY LIST (k);
CREATE TABLE stray_1 PARTITION OF stray FOR VALUES IN (1);
CREATE TEMP TABLE stray_2 PARTITION OF stray FOR VALUES IN (2);
INSERT INTO stray VALUES (1), (2);

\c template1
CREATE TABLE seed (k int PRIMARY KEY) PARTITION BY LIST (k);
CREATE TABLE seed_1 PARTITION OF seed FOR VALUES IN (1);
INSERT INTO seed VALUES (1);
CREATE DATABASE other;

\c other
-- The function of an index that fails from now on.
CREATE FUNCTION same(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN n; END';
CREATE INDEX ON seed (same(k));
CREATE OR REPLACE FUNCTION same(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN n / 0; END';

CREATE TABLE ledger (id int PRIMARY KEY, amount int) PARTITION BY RANGE (id);
CREATE TABLE ledger_low PARTITION OF ledger FOR VALUES FROM (0) TO (10);
CREATE TABLE ledger_high PARTITION OF ledger FOR VALUES FROM (10) TO (20);
INSERT INTO ledger VALUES (1, 100), (2, 200), (11, 300);
CREATE TABLE payer (id int PRIMARY KEY);
INSERT INTO payer VALUES (1);
CREATE TABLE bill (k int, payer int REFERENCES payer) PARTITION BY LIST (k);
CREATE TABLE bill_1 PARTITION OF bill FOR VALUES IN (1);
INSERT INTO bill VALUES (1, 1);
BEGIN;
UPDATE ledger SET id = 12 WHERE id = 2;
INSERT INTO ledger VALUES (3, 400);
INSERT INTO bill VALUES (1, NULL);
PREPARE TRANSACTION 'undecided';
