# Expressions
SELECT 1
SELECT
SELECT -2 ^ 2, 'x' ~ 'x' || 'y', 1 + 2 * 3
SELECT a < b < c
SELECT a = b = c
SELECT a IS NULL IS NULL
SELECT a ISNULL, b NOTNULL
SELECT 1 BETWEEN 0 AND 2 AND true
SELECT 1 BETWEEN SYMMETRIC 2 AND 0
SELECT 1 NOT BETWEEN ASYMMETRIC 2 AND 0
SELECT a LIKE 'x' ESCAPE '!', a NOT ILIKE b, a SIMILAR TO 'x'
SELECT a AT TIME ZONE 'UTC', now() AT TIME ZONE 'x' AT TIME ZONE 'y'
SELECT date '2020-01-01', timestamp with time zone '2020-01-01', timestamptz 'now', interval '1 day', interval '1' day, interval '1' day to second
SELECT double precision '1', numeric(3,1) '1.2', int4 '3', float8 '1', bool 't', json '{}'
SELECT x'1F', b'101', E'a\nb', U&'\0041', $$a$b$$, $tag$x$tag$
SELECT 'a'
SELECT "A".b.c, a.*, (a).b, a[1], a[1:2], (f(x)).y, (ARRAY[1,2])[1]
SELECT (a).*
SELECT a[:]
SELECT ARRAY[1,2], ARRAY[[1,2],[3,4]], ARRAY(SELECT 1), ROW(1,2), (1,2), ROW()
SELECT CASE WHEN a THEN b END, CASE a WHEN 1 THEN 2 ELSE 3 END
SELECT coalesce(a,b), nullif(a,b), greatest(1,2), least(1,2)
SELECT cast(a as int), a::int, a::varchar(3), a::numeric(5,2), a::int[], a::timestamp(3) with time zone, a::character varying, a::"char", a::pg_catalog.int4
SELECT extract(year from a), extract('epoch' from a), position('a' in b), substring(a from 1 for 2), substring(a for 2), substring(a, 1, 2), overlay(a placing b from 1), trim(a), trim(both 'x' from a)
SELECT trim(leading from a)
SELECT count(*), count(distinct a), sum(a) filter (where b), string_agg(a, ',' order by b desc nulls last), percentile_cont(0.5) within group (order by a)
SELECT rank() over (partition by a order by b), sum(x) over w, row_number() over (order by a rows between unbounded preceding and current row) FROM t WINDOW w AS (partition by a)
SELECT sum(x) over (order by a groups between 1 preceding and 1 following exclude ties)
SELECT f(a => 1, b := 2), f(VARIADIC ARRAY[1,2])
SELECT a = ANY(b), a <> ALL(SELECT 1), a IN (1,2), a NOT IN (SELECT 1), (a,b) IN (SELECT 1,2), a LIKE ANY(b)
SELECT EXISTS (SELECT 1), NOT EXISTS (SELECT 1), NOT a AND b OR c
SELECT a IS DISTINCT FROM b, a IS NOT DISTINCT FROM b, a IS TRUE, a IS NOT UNKNOWN
SELECT a OPERATOR(pg_catalog.+) b, a @> b, a -> 'x' ->> 'y', a #>> '{a}', a && b, @ -5, ~ 1, |/ 25, ||/ 27, a || b
SELECT current_user, current_timestamp, current_timestamp(3), localtime, current_date, session_user, user, current_role, current_catalog, current_schema
SELECT a COLLATE "C", a || b COLLATE "C" < c
SELECT a AS select, b name, c "Foo", d value, e type
SELECT a b c
SELECT 1 from
SELECT $1, $2::int, :x
SELECT 1.5, .5, 1., 1e10, 1.5e-3
SELECT (((1)))
SELECT count(*) AS count, max(a) max FROM t
SELECT year, month, name, value, key, text, date, time FROM t
SELECT first, last, format, top, sample, minus FROM qualify
SELECT a.b.c.d FROM a
SELECT 'a' 'b'
SELECT !!! 1
SELECT ARRAY[]::int[], '{}'::int[][], a::int ARRAY[3]
SELECT (SELECT 1), (VALUES (1)), ((SELECT 2))
SELECT grouping(a) FROM t GROUP BY a
# Select
SELECT * FROM a, b WHERE a.x = b.y
SELECT * FROM a JOIN b ON a.x=b.y LEFT OUTER JOIN c USING (x) NATURAL JOIN d CROSS JOIN e
SELECT * FROM a FULL JOIN b ON true RIGHT JOIN c ON false
SELECT * FROM (a JOIN b ON true) AS j
SELECT * FROM a JOIN b JOIN c ON true ON false
SELECT * FROM (SELECT 1) t, LATERAL (SELECT 2) u, generate_series(1,3) g(x), unnest(a) WITH ORDINALITY AS u(a,b)
SELECT * FROM ROWS FROM (generate_series(1,2), unnest(a)) AS t
SELECT * FROM f(1) AS t(a int, b text)
SELECT * FROM ONLY t
SELECT * FROM t *
SELECT * FROM t TABLESAMPLE system (10)
SELECT DISTINCT ON (a, b) c FROM t ORDER BY a
SELECT DISTINCT a FROM t
SELECT ALL a FROM t
SELECT a, count(*) FROM t GROUP BY 1 HAVING count(*) > 1 ORDER BY 2 DESC NULLS LAST LIMIT 10 OFFSET 5
SELECT a FROM t GROUP BY GROUPING SETS ((a), (b), ())
SELECT a FROM t GROUP BY ROLLUP (a, b), CUBE (c)
SELECT a FROM t ORDER BY a USING <
SELECT a FROM t LIMIT ALL
SELECT a FROM t OFFSET 5 ROWS FETCH FIRST 3 ROWS ONLY
SELECT a FROM t FETCH NEXT ROW WITH TIES
SELECT a FROM t OFFSET 1 LIMIT 2
SELECT a FROM t LIMIT $1 OFFSET $2
SELECT 1 UNION SELECT 2 UNION ALL SELECT 3 INTERSECT SELECT 4 EXCEPT ALL SELECT 5
(SELECT 1) UNION (SELECT 2) ORDER BY 1
(SELECT 1)
VALUES (1, 'a'), (2, 'b')
VALUES (1), (2) ORDER BY 1 LIMIT 1
TABLE t
WITH a AS (SELECT 1), b(x) AS MATERIALIZED (SELECT 2) SELECT * FROM a, b
WITH RECURSIVE r AS (SELECT 1 UNION ALL SELECT n+1 FROM r) SELECT * FROM r
WITH x AS (INSERT INTO t VALUES (1) RETURNING *) SELECT * FROM x
WITH x AS (SELECT 1) INSERT INTO t SELECT * FROM x
WITH x AS (SELECT 1) UPDATE t SET a = 1 FROM x
WITH x AS (SELECT 1) DELETE FROM t USING x
SELECT * FROM t FOR UPDATE
SELECT * FROM t FOR NO KEY UPDATE OF t SKIP LOCKED
SELECT * FROM t FOR SHARE NOWAIT FOR KEY SHARE
SELECT * FROM t FOR UPDATE LIMIT 1
SELECT FROM t
SELECT * FROM t AS x(a, b)
SELECT * FROM select
SELECT * FROM t WHERE
SELECT * FROM t GROUP BY
SELECT * FROM t t2 WHERE t2.a = 1
SELECT 1 INTO t
# Modify
INSERT INTO t VALUES (1, DEFAULT, 'x')
INSERT INTO t (a, b) VALUES (1, 2), (3, 4) RETURNING *
INSERT INTO t DEFAULT VALUES
INSERT INTO s.t AS x (a) SELECT 1
INSERT INTO t (a) VALUES (1) ON CONFLICT DO NOTHING
INSERT INTO t (a) VALUES (1) ON CONFLICT (a) DO UPDATE SET b = excluded.b, c = t.c + 1 WHERE t.a > 1 RETURNING a
INSERT INTO t (a) VALUES (1) ON CONFLICT ON CONSTRAINT t_pkey DO NOTHING
INSERT INTO t (a) VALUES (1) ON CONFLICT (lower(a)) WHERE b DO NOTHING
INSERT INTO t (a) OVERRIDING SYSTEM VALUE VALUES (1)
INSERT INTO t (a) OVERRIDING USER VALUE SELECT 1
INSERT INTO t (SELECT 1)
INSERT INTO t TABLE u
INSERT INTO t WITH x AS (SELECT 1) SELECT * FROM x
UPDATE t SET a = 1
UPDATE t SET a = 1, b = DEFAULT WHERE c = 2 RETURNING *
UPDATE t AS x SET a = y.b FROM y WHERE x.id = y.id
UPDATE t SET (a, b) = (1, 2)
UPDATE t SET (a, b) = (SELECT 1, 2)
UPDATE t SET (a, b) = ROW(1, 2)
UPDATE ONLY t SET a = 1
UPDATE t SET a[1] = 2
UPDATE t SET a.b = 2
UPDATE t
DELETE FROM t
DELETE FROM t AS x USING y WHERE x.a = y.a RETURNING x.*
DELETE FROM ONLY t WHERE a = 1
DELETE t
# Session
BEGIN
BEGIN TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY, NOT DEFERRABLE
START TRANSACTION READ WRITE
COMMIT AND CHAIN
END WORK
ROLLBACK AND NO CHAIN
ABORT
SAVEPOINT a
RELEASE SAVEPOINT a
RELEASE a
ROLLBACK TO SAVEPOINT a
ROLLBACK WORK TO a
SET search_path TO a, "B"
SET x.y = 'z'
SET a = DEFAULT
SET LOCAL a TO on
SET SESSION a = 1
SET a = -1.5
SET TIME ZONE 'UTC'
SET TIME ZONE LOCAL
SET TIME ZONE INTERVAL '1' HOUR TO MINUTE
SET NAMES 'utf8'
SET ROLE x
SET SESSION AUTHORIZATION DEFAULT
SET TRANSACTION ISOLATION LEVEL READ COMMITTED
SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY
SET CONSTRAINTS ALL DEFERRED
SET CONSTRAINTS a, b.c IMMEDIATE
SET a
RESET ALL
RESET x.y
SHOW search_path
SHOW ALL
SHOW TRANSACTION ISOLATION LEVEL
SHOW TIME ZONE
PREPARE p AS SELECT $1
PREPARE p (int, text) AS INSERT INTO t VALUES ($1, $2)
EXECUTE p
EXECUTE p (1, 'a' || 'b')
DEALLOCATE p
DEALLOCATE PREPARE ALL
DECLARE c CURSOR FOR SELECT 1
DECLARE c BINARY INSENSITIVE NO SCROLL CURSOR WITH HOLD FOR SELECT 1
FETCH c
FETCH NEXT FROM c
FETCH 5 FROM c
FETCH ALL IN c
FETCH FORWARD ALL c
FETCH BACKWARD 3 FROM c
FETCH ABSOLUTE -1 c
MOVE FORWARD 2 IN c
CLOSE c
CLOSE ALL
DISCARD ALL
LISTEN a
UNLISTEN *
NOTIFY a, 'x'
CHECKPOINT
VACUUM
VACUUM (ANALYZE, VERBOSE) t
VACUUM FULL ANALYZE t (a)
ANALYZE t, u
EXPLAIN SELECT 1
EXPLAIN ANALYZE VERBOSE SELECT 1
EXPLAIN (ANALYZE, FORMAT json, COSTS off) SELECT 1
EXPLAIN (SELECT 1)
# COPY
COPY t FROM STDIN
COPY t (a, b) TO STDOUT WITH (FORMAT csv, HEADER, DELIMITER ',', NULL '')
COPY (SELECT 1) TO STDOUT
COPY (SELECT a FROM (SELECT 1) t(a)) TO STDOUT (FORMAT binary)
COPY t FROM '/tmp/x' WITH CSV HEADER
COPY t FROM STDIN CSV DELIMITER AS ';' QUOTE '"' ESCAPE '\' FORCE NOT NULL a, b
COPY t TO STDOUT WITH CSV FORCE QUOTE *
COPY BINARY t FROM STDIN
COPY t FROM STDIN USING DELIMITERS ';'
COPY t FROM STDIN WITH (FORMAT csv, FORCE_NULL (a), FORCE_NOT_NULL (b), HEADER match, ENCODING 'utf8')
COPY t FROM STDIN WHERE a > 1
COPY t FROM PROGRAM 'x'
COPY t
# DDL
CREATE TABLE t (a int PRIMARY KEY, b text NOT NULL DEFAULT 'x', c numeric(5,2) CHECK (c > 0), UNIQUE (a, b))
CREATE TABLE IF NOT EXISTS s.t (id bigserial, a timestamptz DEFAULT now(), b jsonb, c int REFERENCES u (id) ON DELETE CASCADE)
CREATE TABLE t (a int GENERATED ALWAYS AS IDENTITY, b int GENERATED ALWAYS AS (a + 1) STORED)
CREATE TABLE t AS SELECT 1
CREATE UNIQUE INDEX CONCURRENTLY i ON t USING btree (a DESC NULLS LAST, lower(b)) WHERE c
CREATE VIEW v AS SELECT 1
CREATE SCHEMA IF NOT EXISTS s
CREATE SEQUENCE s START WITH 1 INCREMENT BY 2
DROP TABLE IF EXISTS a, b CASCADE
ALTER TABLE t ADD COLUMN a int, DROP COLUMN b, ALTER COLUMN c TYPE text
ALTER TABLE t ADD CONSTRAINT x FOREIGN KEY (a) REFERENCES u (b)
ALTER TABLE t RENAME COLUMN a TO b
TRUNCATE t
TRUNCATE TABLE a, b RESTART IDENTITY CASCADE
COMMENT ON TABLE t IS 'x'
GRANT SELECT ON t TO x
REVOKE ALL ON t FROM x
CREATE TYPE e AS ENUM ('a', 'b')
CREATE ROLE x LOGIN PASSWORD 'y'
FOO
# Precedence and operators
SELECT NOT a = b, NOT a IS NULL, NOT NOT true, - - 1, -+-1
SELECT a OR b AND NOT c, a = b OR c <> d AND e < f
SELECT a + b * c ^ d % e / f - g
SELECT 2 ^ 3 ^ 2, -2 ^ 2, 2 ^ -1
SELECT a <= b = c
SELECT a < b IS TRUE, a IS NULL = b
SELECT a = b IS NULL, a + b IS NOT NULL, a IN (1) IS TRUE
SELECT a BETWEEN b AND c AND d, a BETWEEN 1 AND 2 BETWEEN 3 AND 4
SELECT a LIKE b LIKE c
SELECT a LIKE b = c, a || b LIKE c || d
SELECT a @> b AND b <@ a, a <-> b < 5, a &&& b, a <<| b, a |>> b
SELECT a ==> b, a =@= b, a ~=~ b, a !~~* b
SELECT a -- comment
SELECT 1 /* a /* nested */ b */ + 2
SELECT 1 /* open
SELECT a=-1, a=- 1, a<-1, 5-3, 5 -3, a@-1
SELECT a*-1, a/-b, a%-b, a^-b
SELECT a IS OF (int)
SELECT a IS DOCUMENT
SELECT a IS NORMALIZED, a IS NOT NFC NORMALIZED
SELECT a IS FOO
SELECT a IS NOT
SELECT a NOT
SELECT a NOT b
SELECT a NOT IN 5
SELECT a IN ()
SELECT a IN 1
SELECT a IN (SELECT 1, 2), a = SOME (SELECT 1), a = ANY ('{1}')
SELECT a = ANY 5
SELECT ANY (a)
SELECT a OPERATOR(+) b, OPERATOR(-) a, a OPERATOR(pg_catalog.=) b
SELECT a OPERATOR() b
SELECT a ? b, a ?| b, a ?& b, a # b, a #- b
SELECT :a
SELECT a : b
SELECT $1 + $2::int, $10
SELECT $0a
SELECT a b, c
SELECT a AS, b
SELECT a AS b c
SELECT , a
SELECT a,
SELECT a,, b
SELECT *, a, t.*, s.t.*
SELECT a.*.b
SELECT * a
SELECT DISTINCT *
SELECT DISTINCT ON a b FROM t
SELECT DISTINCT ON () b FROM t
SELECT ALL DISTINCT a
# Key words as names
SELECT abort, access, action, admin, after, begin, by, cache, cascade, cluster, comment, commit FROM key
SELECT data, day, delete, do, double, each, enable, escape, event, execute, explain FROM function
SELECT hour, identity, index, insert, interval, isolation, label, language, level, location, lock FROM method
SELECT minute, mode, move, names, nothing, notify, object, off, operator, owner, partition FROM policy
SELECT set, show, source, start, statement, storage, system, temp, transaction, trigger, type, update FROM user_
SELECT between FROM t
SELECT all FROM t
SELECT analyze FROM t
SELECT desc FROM t
SELECT end FROM t
SELECT limit FROM t
SELECT left, right FROM t
SELECT a AS left, b AS order, c AS "select", d AS between
SELECT a left, b
SELECT a year, b month
SELECT a key, b over, c filter, d within
SELECT t.order, t.select, t.from, t.left FROM t
SELECT order.t FROM t
SELECT * FROM left
SELECT * FROM natural
SELECT * FROM a AS where
SELECT * FROM a AS natural
SELECT * FROM a key, b AS index, c value
SELECT left('a', 1), right('a', 1), like('a', 'b'), overlaps(a, b, c, d)
SELECT coalesce, b FROM t
SELECT char(3) 'a', "char" 'a', char 'a', varchar 'b', time '1:00', bit '1'
SELECT "a""b", "A b", U&"\0061", "a".b."C"
SELECT a"b"
SELECT 'a''b', E'a\'b', 'a\', 'b'
SELECT E'\
SELECT 'a' 'b' c
SELECT N'a', B'01', X'ff', b'2'
SELECT x'gg'
SELECT $a$ $b$ $a$, $$ $ $$, $1$
SELECT $ä$x$ä$
SELECT ä, ñandú FROM übung
# Numbers
SELECT 0x, 1
SELECT 1e, 2
SELECT 1.e5, 1.5.5
!known SELECT 1_000
SELECT 00012, 1e+5, 1E-5, .5e1
SELECT 123abc
SELECT 99999999999999999999999999999
# Casts and types
SELECT a::int::text, a::int[][], a::int[3], a::text[]::text, -1::int, (-1)::int
SELECT a::
SELECT a::5
!known SELECT a::int4(5), a::numeric(5), a::numeric(5, 2, 1), a::foo(1, 2)
SELECT a::varchar(0x)
SELECT a::timestamp(3) without time zone, a::time with time zone, a::interval day to second(3), a::interval(3)
SELECT a::interval second to day
SELECT a::interval hour to minute
SELECT a::double
SELECT a::double precision, a::national character varying(5), a::bit varying(3), a::dec(3), a::float(3), a::real
SELECT a::setof int
SELECT a::t.b%TYPE
SELECT CAST(a AS int[]), CAST(a AS), CAST(a int)
SELECT CAST(a AS int)
SELECT CAST(a int)
SELECT CAST a AS int
SELECT int4(a), numeric(a), text(a)
SELECT interval '1' year, interval '1-2' year to month, interval(3) '1 s', interval '1' second(3)
SELECT interval '1' year to day
SELECT timestamp '2020-01-01' AT TIME ZONE 'UTC' + interval '1 day'
SELECT array[1]::int[], array [1, 2], array[array[1], array[2]], array[[1], [2]]
SELECT array[1
SELECT array(1, 2)
SELECT a[1][2], a[1:2][3], a[:2], a[1:], a[b + 1], a[]
SELECT a[1, 2]
SELECT (a)[1], (a.b)[1], (a).b.c, (a).b[1].c, f(x)[1]
SELECT (f(x))[1], (f(x)).a
SELECT a.b[1], a[1].b
# Special functions
SELECT extract(day a)
SELECT extract(a, b)
SELECT extract(century from a), extract(foo from a), extract("day" from a)
SELECT position(a, b)
SELECT position(a in b in c)
SELECT substring(a from 'x' for '#'), substring(a for 2 from 1), substring(a similar 'x' escape '#')
SELECT overlay(a placing b from 1 for 2), overlay(a, b, 1)
SELECT trim(a from b), trim(both from b), trim(both a, b), trim(from b), trim(a, b)
SELECT trim(both)
SELECT cast(a as int) over ()
SELECT coalesce()
SELECT nullif(a)
SELECT nullif(a, b, c)
SELECT greatest(), least(1)
SELECT xmlelement(name a), xmlconcat(a, b), xmlparse(document a)
SELECT current_timestamp(), current_date()
SELECT current_timestamp(3), localtime(0), current_user
SELECT current_schema(), current_catalog
SELECT collation for (a), normalize(a), normalize(a, nfd)
!known SELECT treat(a as int)
SELECT count(*) filter (where a), count(*) filter (a)
SELECT count(*) filter (where a) over (), count(*) over () filter (where a)
SELECT f(a order by b), f(distinct a order by a), f(all a), f(*)
SELECT f(distinct *)
SELECT f(a, distinct b)
SELECT f(a =>)
SELECT f(a => 1, b => 2), f(1, b => 2), f(variadic a), f(1, variadic a)
SELECT f(variadic a, 1)
SELECT f(a) within group (order by b), f() within group (order by b desc)
SELECT f(a order by b) within group (order by c)
SELECT f(a) respect nulls over ()
SELECT s.f(a), a.b.c(d), f (a)
SELECT f(a
SELECT f a)
SELECT rank() over w, rank() over (w), rank() over (w order by a), rank() over ()
SELECT rank() over
SELECT rank() over (order by a partition by b)
SELECT rank() over (partition a)
SELECT rank() over (rows 1 preceding), rank() over (rows between 1 preceding and 2)
SELECT sum(a) over (order by b range between interval '1 day' preceding and current row exclude group)
SELECT sum(a) over (order by b exclude ties)
SELECT sum(a) over (rows unbounded)
CASE WHEN a THEN b END
SELECT case a when 1, 2 then 3 end
SELECT case end
SELECT case else 1 end
SELECT case when a then b else c
SELECT case when a then b end case, c
SELECT exists (values (1)), exists (1)
SELECT row(1, 2), row(a.*), (a, b), (a), ()
SELECT (a, b) overlaps (c, d), (a, b) = (c, d), (a, b) in ((1, 2), (3, 4)), row(a) is null
SELECT a at time zone, b
SELECT a collate b.c, a collate "C" || b
SELECT a collate 'C'
# FROM
SELECT * FROM a,
SELECT * FROM a JOIN b
SELECT * FROM a JOIN b ON
SELECT * FROM a LEFT JOIN b
SELECT * FROM a CROSS JOIN b ON true
SELECT * FROM a NATURAL JOIN b ON true
SELECT * FROM a NATURAL LEFT OUTER JOIN b NATURAL FULL JOIN c
SELECT * FROM a INNER b
SELECT * FROM a JOIN b USING (x) AS j, c JOIN (d JOIN e USING (y)) USING (z)
SELECT * FROM a JOIN b USING x
SELECT * FROM a JOIN b USING ()
SELECT * FROM (a), b
SELECT * FROM (a JOIN b ON true), (SELECT 1) AS x (y), ((SELECT 2)) z
!known SELECT * FROM (SELECT 1), (VALUES (1)) v
SELECT * FROM SELECT 1
SELECT * FROM VALUES (1)
SELECT * FROM f(1), s.f(2) x, f(3) AS (a int), f(4) AS x (a int, b text), f(5) x (a, b)
SELECT * FROM f
SELECT * FROM f(1) WITH ORDINALITY AS x (a, n), LATERAL f(x.a), LATERAL (SELECT 1) y
SELECT * FROM LATERAL a
SELECT * FROM ROWS FROM (f(1), g(2)) WITH ORDINALITY AS r (a, b, n)
SELECT * FROM ROWS FROM (f(1) AS (a int), g(2))
!known SELECT * FROM ROWS FROM (a)
SELECT * FROM a.b.c, ONLY (a), ONLY a.b *
SELECT * FROM 'a'
SELECT * FROM a TABLESAMPLE bernoulli (1) REPEATABLE (2), b AS x TABLESAMPLE s.m (1, 2)
SELECT * FROM a TABLESAMPLE system 5
SELECT * FROM a FOR b
SELECT * FROM a x y
SELECT * FROM a AS x (b, c), d (e)
SELECT * FROM a AS
# WHERE and behind
SELECT a WHERE b GROUP BY c HAVING d
SELECT a FROM t HAVING b WHERE c
SELECT a FROM t GROUP BY
SELECT a FROM t GROUP BY ()
SELECT a FROM t GROUP BY a, (b, c), ROLLUP (d, (e, f)), CUBE (g), GROUPING SETS (h, (i, j), (), ROLLUP (k))
SELECT a FROM t GROUP BY DISTINCT ROLLUP (a), ROLLUP (b)
SELECT a FROM t GROUP BY ALL a
SELECT a FROM t GROUP BY ALL
SELECT a FROM t ORDER a
SELECT a FROM t ORDER BY a ASC NULLS FIRST, b DESC, c USING ~<~, d NULLS LAST
SELECT a FROM t ORDER BY a NULLS
SELECT a FROM t ORDER BY a DESC ASC
SELECT a FROM t LIMIT 1, 2
SELECT a FROM t LIMIT
SELECT a FROM t LIMIT 1 LIMIT 2
SELECT a FROM t OFFSET 1 ROW FETCH NEXT 5 ROWS ONLY FOR UPDATE
SELECT a FROM t FETCH FIRST (1 + 2) ROWS ONLY
SELECT a FROM t FETCH FIRST 1 + 2 ROWS ONLY
SELECT a FROM t FETCH FIRST 5 ROWS
SELECT a FROM t FETCH 5 ROWS ONLY
SELECT a FROM t ORDER BY a FETCH FIRST 5 ROWS WITH TIES
SELECT a FROM t LIMIT 5 FETCH FIRST ROW ONLY
SELECT a FROM t FOR UPDATE OF a, b NOWAIT FOR SHARE OF c SKIP LOCKED
SELECT a FROM t FOR UPDATE LIMIT 1
SELECT a FROM t FOR READ ONLY
SELECT a FROM t WINDOW w AS (), x AS (w)
SELECT a FROM t WINDOW w AS x
SELECT a INTO b FROM t
SELECT a INTO TEMP TABLE b FROM t
SELECT a FROM t INTO b
# Sets and WITH
SELECT 1 UNION ALL SELECT 2 UNION DISTINCT SELECT 3 EXCEPT SELECT 4 INTERSECT ALL SELECT 5
SELECT 1 UNION
SELECT 1 UNION (SELECT 2 ORDER BY 1 LIMIT 1) ORDER BY 1
SELECT 1 ORDER BY 1 UNION SELECT 2
SELECT 1 MINUS SELECT 2
SELECT 1 UNION BY NAME SELECT 2
(SELECT 1 UNION SELECT 2) EXCEPT (VALUES (1)) LIMIT 1
((SELECT 1)) UNION ((SELECT 2))
(SELECT 1
VALUES (1), (2, 3)
VALUES 1
VALUES ()
TABLE a ORDER BY b LIMIT 1
TABLE ONLY a
TABLE a, b
WITH a AS (SELECT 1)
WITH a (SELECT 1) SELECT 1
WITH a AS SELECT 1 SELECT 1
WITH a AS (SELECT 1), SELECT 1
WITH RECURSIVE a (b, c) AS NOT MATERIALIZED (VALUES (1, 2)) TABLE a
WITH RECURSIVE a AS (SELECT 1 AS b UNION SELECT 2 FROM a) SEARCH DEPTH FIRST BY b SET c SELECT 1
WITH RECURSIVE a AS (SELECT 1 AS b UNION SELECT 2 FROM a) CYCLE b SET c USING d SELECT 1
WITH a AS (UPDATE t SET b = 1 RETURNING *), c AS (DELETE FROM t) TABLE a
WITH a AS (SELECT 1) (WITH b AS (SELECT 2) SELECT 3)
# Changes
INSERT t VALUES (1)
INSERT INTO t (a, b VALUES (1)
INSERT INTO t (a.b, c[1]) VALUES (1, 2)
INSERT INTO t () VALUES ()
INSERT INTO t VALUES (1) RETURNING
INSERT INTO t VALUES (1) RETURNING a AS b, *
INSERT INTO t AS u VALUES (1)
INSERT INTO t u VALUES (1)
INSERT INTO t SET a = 1
INSERT INTO t VALUES (1) ON CONFLICT DO UPDATE
INSERT INTO t VALUES (1) ON CONFLICT (a COLLATE "C" text_ops) DO UPDATE SET (a, b) = (1, 2)
INSERT INTO t VALUES (1) ON CONFLICT (a) DO UPDATE SET a = DEFAULT WHERE t.b
INSERT INTO t VALUES (1) ON CONFLICT (a) DO SELECT
INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE a = 1
INSERT OR REPLACE INTO t VALUES (1)
REPLACE INTO t VALUES (1)
INSERT INTO t VALUES (1) WHERE a
UPDATE t SET a = 1, WHERE b
UPDATE t SET a = 1 AND b = 2
UPDATE t SET a == 1
UPDATE t a SET b = 1 FROM c, d JOIN e ON true WHERE f RETURNING g
UPDATE t SET a = 1 WHERE CURRENT OF c
UPDATE t SET a = 1 ORDER BY a
UPDATE t SET a = 1 LIMIT 1
UPDATE t, u SET a = 1
UPDATE t JOIN u ON true SET a = 1
UPDATE t * SET a = 1
DELETE FROM t WHERE CURRENT OF c
DELETE FROM t, u
DELETE FROM t USING u, v WHERE a
DELETE FROM t LIMIT 1
DELETE FROM t a USING
DELETE * FROM t
MERGE INTO t USING u ON a = b WHEN MATCHED THEN DELETE
MERGE INTO t AS x USING (SELECT 1) y ON true WHEN MATCHED AND a THEN UPDATE SET b = 1 WHEN NOT MATCHED THEN INSERT (c) VALUES (2)
MERGE INTO t USING u ON true WHEN NOT MATCHED THEN INSERT DEFAULT VALUES WHEN MATCHED THEN DO NOTHING
MERGE INTO t USING u ON true WHEN NOT MATCHED THEN DELETE
MERGE INTO t USING u ON true WHEN MATCHED THEN INSERT VALUES (1)
MERGE INTO t USING u ON true
MERGE t USING u ON true WHEN MATCHED THEN DO NOTHING
