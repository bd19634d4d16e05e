-- Each kind checks its own result. $N is the number of rows in `wide` and `stored` (100 kB each) and in `narrow` (100 bytes each).
-- A kind must be answered at any size and in any number of sessions, unless its heading allows 53200.

-- scan
SELECT sum(octet_length(body)) = $N * 1e5 FROM stored;

-- scan-index
SELECT sum(octet_length(body)) = 900 * 1e5 FROM (SELECT body FROM stored ORDER BY id LIMIT 900) s;

-- scan-predicate
SELECT count(*) = $N FROM stored WHERE body || body || body <> '';

-- scan-join
SELECT count(*) = $N - 1 FROM stored a JOIN stored b ON a.id = b.id + 1 AND a.body <> b.body;

-- select-list
SELECT octet_length(max(body)) = 100000 FROM wide;

-- select-skewed
SELECT octet_length(max(repeat(md5(id::text), id / $N * 3125))) = 100000 FROM generate_series(1, 2 * $N - 1) id;

-- select-volatile
SELECT octet_length(max(repeat(md5(random()::text), 3125))) = 100000 FROM narrow;

-- filter
SELECT octet_length(max(body)) = 100000 FROM (SELECT * FROM wide OFFSET 1) s WHERE id % 7 > 0;

-- set-function
SELECT count(n) = $N * 1000 FROM (SELECT generate_series(1, 1000) AS n FROM narrow) s;

-- function-rows
SELECT sum(octet_length(body)) = $N * 1e5 FROM bodies() body;

-- sort
SELECT id = 1 AND body <> '' FROM (SELECT * FROM wide ORDER BY id DESC OFFSET $N - 1) s;

-- sort-key
SELECT (SELECT id FROM wide ORDER BY body OFFSET $N - 1) = (SELECT id FROM narrow ORDER BY md5(id::text) DESC LIMIT 1);

-- sort-limit
SELECT count(body) = $N / 2 FROM (SELECT body FROM wide ORDER BY id DESC LIMIT $N / 2) s;

-- distinct
SELECT count(*) = $N FROM (SELECT DISTINCT body FROM wide) s;

-- distinct-on
SELECT count(body) = 10 FROM (SELECT DISTINCT ON (id % 10) body FROM wide ORDER BY id % 10, id) s;

-- distinct-count
SELECT count(DISTINCT body) = $N FROM wide;

-- union
SELECT count(*) = $N + 1 FROM (SELECT body FROM wide UNION SELECT 'a') s;

-- except-all
SELECT count(*) = $N - 5 FROM (SELECT body FROM wide EXCEPT ALL SELECT body FROM wide WHERE id <= 5) s;

-- group-max
SELECT count(m) = $N FROM (SELECT max(body) AS m FROM wide GROUP BY id) s;

-- group-string-agg
SELECT sum(octet_length(a)) = $N * 1e5 FROM (SELECT string_agg(body, '') AS a FROM wide GROUP BY id % ($N / 4)) s;

-- group-array-agg
SELECT sum(cardinality(a)) = $N FROM (SELECT array_agg(body ORDER BY id DESC) AS a FROM wide GROUP BY id % ($N / 4)) s;

-- group-jsonb-agg
SELECT sum(jsonb_array_length(a)) = $N FROM (SELECT jsonb_agg(wide) AS a FROM wide GROUP BY id % ($N / 4)) s;

-- group-percentile
SELECT count(p) = $N / 4 FROM (SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY body) AS p FROM wide GROUP BY id % ($N / 4)) s;

-- group-cube
SELECT count(m) = 12 FROM (SELECT min(body) AS m FROM wide GROUP BY CUBE (id % 2, id % 3)) s;

-- aggregate-string: answered alone
SELECT octet_length(string_agg(body, '')) = $N * 1e5 FROM wide;

-- aggregate-jsonb: answered alone
SELECT jsonb_array_length(jsonb_agg(s)) = $N * 100 FROM (SELECT id, word, n FROM narrow, generate_series(1, 100) n) s;

-- aggregate-array: answered alone
SELECT cardinality(array_agg(body ORDER BY id DESC)) = $N / 2 FROM wide WHERE id % 2 = 0;

-- window-shared
SELECT min(octet_length(a)) = $N * 100 FROM (SELECT string_agg(word, '') OVER () AS a FROM narrow) s;

-- window-growing
SELECT max(octet_length(a)) = $N * 20 FROM (SELECT string_agg(right(word, 20), '') OVER (ORDER BY id) AS a FROM narrow) s;

-- window-partition
SELECT count(body) = min(n) FROM (SELECT body, count(*) OVER () AS n FROM wide) s;

-- window-lag
SELECT bool_and(starts_with(l, md5((id - 500)::text))) FROM (SELECT id, lag(body, 500) OVER (ORDER BY id) AS l FROM wide) s;

-- window-sliding
SELECT bool_and(m >= body) FROM (SELECT body, max(body) OVER (ROWS 3 PRECEDING) AS m FROM wide) s;

-- join-hash
SELECT count(*) = $N - 1 FROM wide a JOIN wide b ON a.id = b.id + 1 AND a.body <> b.body;

-- join-full
SELECT count(a.body) + count(b.body) = 2 * $N FROM wide a FULL JOIN wide b ON a.id = b.id + 10;

-- join-shared-array
WITH chosen AS (SELECT array_agg(id) AS ids FROM generate_series(1, 30000) id)
SELECT count(*) = $N FROM narrow, chosen WHERE 1 + id % 10 = ANY (ids);

-- join-inequality
SELECT count(*) = $N - 1 FROM wide a JOIN (SELECT * FROM wide LIMIT 1) b ON a.id > b.id AND a.body <> b.body;

-- join-left-inequality
SELECT count(*) = $N AND count(b.body) = 1 FROM (TABLE wide LIMIT $N) a
    LEFT JOIN (TABLE wide LIMIT 400) b ON a.id > b.id + $N - 2 AND a.body <> b.body;

-- join-cross
SELECT count(a.body) + count(b.body) = 4 * $N FROM (TABLE wide LIMIT $N) a, (TABLE wide LIMIT 2) b;

-- lateral
SELECT count(body) = $N FROM generate_series(1, 10) n,
    LATERAL (SELECT repeat(md5((n + m)::text), 3125) AS body FROM generate_series(0, $N / 10) m OFFSET 1) s;

-- subquery-scalar
SELECT count((SELECT repeat(word, 1000) FROM generate_series(1, 2) LIMIT 1)) = $N FROM narrow;

-- subquery-not-in
SELECT count(*) = 3 FROM narrow WHERE id <= 3 AND word NOT IN (SELECT body FROM wide);

-- subquery-all
SELECT count(*) = 2 FROM narrow WHERE id <= 2 AND word < ALL (SELECT body FROM wide);

-- subquery-array: answered alone
SELECT cardinality(ARRAY(SELECT body FROM wide WHERE id % 2 = 0)) = $N / 2;

-- cte
WITH kept AS MATERIALIZED (TABLE wide) SELECT (SELECT min(body) FROM kept) < (SELECT max(body) FROM kept);

-- cte-recursive
WITH RECURSIVE r AS (SELECT 1 AS round, body FROM wide UNION ALL SELECT 2, body FROM r WHERE round = 1)
SELECT count(body) = 2 * $N FROM r;

-- cursor
DECLARE c NO SCROLL CURSOR FOR SELECT id = $N, body FROM wide; FETCH ABSOLUTE $N FROM c;

-- cursor-scroll
DECLARE c SCROLL CURSOR FOR SELECT id = 1, body FROM wide; MOVE LAST IN c; FETCH FIRST FROM c;

-- write-create
CREATE TEMPORARY TABLE made AS TABLE wide; SELECT count(*) = $N FROM made;

-- write-loop
CREATE TEMPORARY TABLE made (body text); ALTER TABLE made ALTER body SET STORAGE EXTERNAL;
DO 'BEGIN FOR n IN 1..$N LOOP INSERT INTO made VALUES (repeat(md5(n::text), 3125)); END LOOP; END'; SELECT count(*) = $N FROM made;

-- write-returning
CREATE TEMPORARY TABLE made (id int);
WITH added AS (INSERT INTO made SELECT id FROM narrow RETURNING repeat(md5(id::text), 3125) AS body) SELECT count(body) = $N FROM added;

-- value-repeat: answered alone
SELECT octet_length(repeat('0123456789', $N * 10000)) = $N * 1e5;

-- value-doubling: may be refused
DO 'DECLARE t text := 1; BEGIN FOR n IN 1..29 LOOP t := t || t; END LOOP; END'; SELECT true;

-- value-variable: answered alone
DO 'DECLARE a text[]; BEGIN FOR n IN 1..$N LOOP a[n] := repeat(md5(n::text), 3125); END LOOP; END'; SELECT true;

-- value-split: answered alone
SELECT cardinality(string_to_array(repeat('a', $N * 2000), NULL)) = $N * 2000;

-- value-json: answered alone
SELECT jsonb_array_length(('[' || repeat('[[]],', $N * 300) || '1]')::jsonb) = $N * 300 + 1;

-- output-format: answered alone
SELECT octet_length(format('%*s', $N * 90000, 'a')) = $N * 90000;

-- output-regexp: answered alone
SELECT octet_length(regexp_replace(repeat('a', $N), 'a', repeat('x', 50000), 'g')) = $N * 50000;

-- output-array: answered alone
SELECT octet_length(array_fill(repeat('x', 40000), ARRAY[$N])::text) = $N * 40001 + 1;

-- output-array-json: answered alone
SELECT jsonb_array_length(to_jsonb(array_fill(repeat('x', 40000), ARRAY[$N]))) = $N;

-- output-delimiter: answered alone
SELECT octet_length(string_agg('', repeat('x', 90000))) = ($N - 1) * 90000 FROM narrow;

-- output-path: answered alone
SELECT jsonb_array_length(jsonb_path_query_array(to_jsonb(repeat('x', 50000)), ('$[' || repeat('0,', $N) || '0]')::jsonpath)) = $N + 1;

-- plan-long-list: answered alone
DO $$ BEGIN EXECUTE 'SELECT 1 IN (' || repeat('0,', $N * 50) || '1)'; END $$; SELECT true;

-- plan-nested: answered alone
DO $$ BEGIN
    EXECUTE repeat('SELECT max(n) FROM small WHERE n IN (', 14 * $N / 1000) || '1' || repeat(')', 14 * $N / 1000);
END $$; SELECT true;
