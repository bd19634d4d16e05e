-- What the grammars use. A semicolon at the end of a line ends a statement.

-- The same rows in tables of several kinds, inserted in the order of id.
CREATE TABLE item (id int PRIMARY KEY, a int, b int);
CREATE TABLE keyless (id int, a int, b int);
CREATE TABLE parted (id int PRIMARY KEY, a int, b int) PARTITION BY RANGE (id);
CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (5);
CREATE TABLE parted_high PARTITION OF parted FOR VALUES FROM (5) TO (MAXVALUE);
CREATE VIEW item_view AS SELECT * FROM item;
INSERT INTO item VALUES (1, 2, 5), (2, 1, NULL), (3, 3, 1), (4, 1, 7), (5, NULL, 2), (6, 2, 0), (7, 3, 3), (8, 1, 1);
INSERT INTO keyless SELECT * FROM item ORDER BY id;
INSERT INTO parted SELECT * FROM item ORDER BY id;
CREATE TABLE sink (id int, a int, b int);
CREATE VIEW newest AS SELECT * FROM item ORDER BY id DESC;
CREATE FUNCTION page_size() RETURNS int STABLE LANGUAGE sql AS 'SELECT max(a) FROM item';

-- Each call of these leaves a notice.
CREATE FUNCTION noted(x int) RETURNS int LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE '%', x; RETURN x; END$$;
CREATE FUNCTION inlined(x int) RETURNS int LANGUAGE sql AS 'SELECT noted(x) + 0';
CREATE FUNCTION queried(x int) RETURNS int LANGUAGE sql AS 'SELECT max(noted(x)) FROM generate_series(1, 1)';
CREATE FUNCTION returned(x int) RETURNS int LANGUAGE plpgsql AS $$BEGIN RETURN (SELECT noted(x)); END$$;
CREATE TABLE trace (x int);
CREATE FUNCTION written(x int) RETURNS int LANGUAGE sql AS 'INSERT INTO trace VALUES (noted($1)) RETURNING x';
CREATE FUNCTION seen() RETURNS int LANGUAGE sql AS 'SELECT ((SELECT sum(b) FROM item) + (SELECT count(*) FROM sink))::int';
CREATE FUNCTION seen_before() RETURNS int STABLE LANGUAGE plpgsql AS $$BEGIN
    RETURN (SELECT sum(b) FROM item) + (SELECT count(*) FROM sink); END$$;
CREATE SEQUENCE counter;

CREATE ROLE tenant;
CREATE FUNCTION enter(x int) RETURNS text LANGUAGE plpgsql AS $$BEGIN
    PERFORM set_config('app.tenant', x::text, true); RETURN x; END$$;
CREATE FUNCTION tenant_id() RETURNS int STABLE LANGUAGE sql AS $$SELECT current_setting('app.tenant')::int$$;
CREATE FUNCTION tenant_pl() RETURNS int STABLE LANGUAGE plpgsql AS $$DECLARE t int := tenant_id(); BEGIN RETURN t; END$$;
CREATE TABLE owned (id int PRIMARY KEY, a int DEFAULT current_setting('app.tenant')::int, b int);
INSERT INTO owned SELECT * FROM item ORDER BY id;
ALTER TABLE owned ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON owned USING (a = current_setting('app.tenant')::int);

-- Foreign keys with every action, and triggers of every kind that tell what they see.
CREATE TABLE parent (id int PRIMARY KEY, up int, v int);
CREATE TABLE child (id int PRIMARY KEY, up int REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE, v int);
CREATE TABLE leaf (id int PRIMARY KEY, up int DEFAULT 1 REFERENCES child ON DELETE SET NULL ON UPDATE SET DEFAULT, v int);
CREATE TABLE pin (id int PRIMARY KEY, up int REFERENCES parent, v int);
CREATE TABLE tree (id int PRIMARY KEY, up int REFERENCES tree ON DELETE CASCADE ON UPDATE CASCADE, v int);
CREATE INDEX ON child (up, id);
CREATE INDEX ON leaf (up, id);
CREATE INDEX ON tree (up, id);
INSERT INTO parent SELECT g, g, g FROM generate_series(1, 5) g;
INSERT INTO child SELECT g, (g + 1) / 2, g FROM generate_series(1, 5) g;
INSERT INTO leaf SELECT g, (g + 2) / 2, g FROM generate_series(1, 4) g;
INSERT INTO pin VALUES (1, 5, 1), (2, NULL, 2);
INSERT INTO tree SELECT g, nullif(g / 2, 0), g FROM generate_series(1, 5) g;
CREATE FUNCTION on_row() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
    RAISE NOTICE '% % % % %', tg_table_name, tg_name, tg_op, old, new; IF tg_op = 'DELETE' THEN
    RETURN old; END IF; RETURN new; END$$;
CREATE FUNCTION on_statement() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
    RAISE NOTICE '% % %', tg_table_name, tg_name, tg_op; RETURN NULL; END$$;
CREATE FUNCTION on_rows() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
    RAISE NOTICE '% % % %', tg_table_name, tg_name, (SELECT sum(id) FROM changed), (SELECT sum(up) FROM child)
    ; RETURN NULL; END$$;
DO $$DECLARE name text; BEGIN FOREACH name IN ARRAY '{parent,child,leaf,tree}'::text[] LOOP EXECUTE format('
      CREATE TRIGGER before_row BEFORE INSERT OR UPDATE OF v OR DELETE ON %1$I FOR EACH ROW EXECUTE FUNCTION on_row()
    ; CREATE TRIGGER after_row AFTER INSERT OR UPDATE OR DELETE ON %1$I FOR EACH ROW EXECUTE FUNCTION on_row()
    ; CREATE TRIGGER after_up AFTER UPDATE OF up ON %1$I FOR EACH ROW EXECUTE FUNCTION on_row()
    ; CREATE TRIGGER before_all BEFORE INSERT OR UPDATE OR DELETE ON %1$I EXECUTE FUNCTION on_statement()
    ; CREATE TRIGGER inserted AFTER INSERT ON %1$I REFERENCING NEW TABLE changed EXECUTE FUNCTION on_rows()
    ; CREATE TRIGGER updated AFTER UPDATE ON %1$I REFERENCING NEW TABLE changed EXECUTE FUNCTION on_rows()
    ; CREATE TRIGGER deleted AFTER DELETE ON %1$I REFERENCING OLD TABLE changed EXECUTE FUNCTION on_rows()
    ', name); END LOOP; END$$;

CREATE TABLE fact (id int PRIMARY KEY, k int, debit numeric(6, 2), credit numeric(6, 2), ratio float8, day date, at timestamp,
    moment timestamptz, word text COLLATE "de-x-icu", tags int[], doc jsonb);
INSERT INTO fact SELECT g, g % 3, CASE WHEN g % 2 = 0 THEN 5 + g / 8 END, CASE WHEN g % 2 = 1 THEN 5 + g / 8 END,
    CASE WHEN g % 3 > 0 THEN g / 4 END, CASE WHEN g % 5 < 2 THEN date '2025-03-07' + g / 3 END,
    CASE WHEN g % 4 > 0 THEN timestamp '2025-03-08 20:00' + g * interval '2 h' END,
    CASE WHEN g % 7 < 3 THEN timestamptz '2025-03-08 22:00+00' + g * interval '3 h' END,
    (ARRAY['Zebra', 'apfel', 'Öl', 'Birne', 'über', NULL])[g % 6 + 1], (ARRAY[3, g, 1])[1:g % 4],
    jsonb_build_array(jsonb_build_object('n', g)) FROM generate_series(1, 12) g;
CREATE FUNCTION precedes(x text, y text) RETURNS boolean LANGUAGE plpgsql AS $$DECLARE r boolean := x < y; BEGIN RETURN r; END$$;
CREATE FUNCTION copy_view(source regclass) RETURNS void LANGUAGE plpgsql AS $$BEGIN
    EXECUTE 'CREATE VIEW copied AS ' || pg_get_viewdef(source); END$$;
CREATE TABLE fresh ();

-- Enough rows for lookups, hash tables and merges to be worth their cost.
CREATE TABLE indexed (id int PRIMARY KEY, a int, b bigint);
INSERT INTO indexed SELECT g, nullif(g * 7 % 53, 9), nullif(g * g % 11, 3) FROM generate_series(1, 700) g;
CREATE INDEX ON indexed (a);
CREATE INDEX ON indexed (b DESC NULLS LAST, a);
CREATE TABLE paired (id int, a int, b int, PRIMARY KEY (a, id));
INSERT INTO paired SELECT g / 3, g % 23, nullif(g, g / 4 * 4) FROM generate_series(1, 200) g;
CREATE UNIQUE INDEX ON paired (b);
CREATE TABLE ranged (id int, a smallint, b int) PARTITION BY RANGE (a);
CREATE TABLE ranged_low PARTITION OF ranged FOR VALUES FROM (0) TO (3);
CREATE TABLE ranged_high PARTITION OF ranged FOR VALUES FROM (5) TO (20);
-- PostgreSQL 15.18 prunes a default partition's rows above the last bound for `a IS NOT NULL AND a IN (…)`, so there are none.
CREATE TABLE ranged_top PARTITION OF ranged FOR VALUES FROM (25) TO (MAXVALUE);
CREATE TABLE ranged_rest PARTITION OF ranged DEFAULT;
INSERT INTO ranged SELECT g % 90, nullif(g * 5 % 29, 7), g % 13 FROM generate_series(1, 150) g;
CREATE INDEX ON ranged (a, id);
CREATE INDEX ON ranged_low (b);

-- Around both changes of New York's clocks in 2025.
CREATE TABLE stamp (id int PRIMARY KEY, day date, at timestamp, moment timestamptz, word varchar(9));
INSERT INTO stamp SELECT g, nullif(t::date, '2025-03-10'), t, t AT TIME ZONE 'UTC', (ARRAY['ab', 'a%', 'a_c', 'b', 'é', '', NULL])[g % 7 + 1] || g % 30
    FROM generate_series(1, 1200) g,
    LATERAL (SELECT (ARRAY[timestamp '2025-03-03', '2025-10-27'])[g % 2 + 1] + g / 2 * interval '30 min') s (t);
INSERT INTO stamp VALUES (-1, 'infinity', 'infinity', 'infinity', ''), (-2, '-infinity', '-infinity', '-infinity', 'ac'), (-3, NULL, NULL, NULL, 'a');
CREATE INDEX ON stamp (day, id);
CREATE INDEX ON stamp (at DESC);
CREATE INDEX ON stamp (moment);
CREATE INDEX ON stamp (word);

GRANT ALL ON ALL TABLES IN SCHEMA public TO tenant;
ANALYZE;
