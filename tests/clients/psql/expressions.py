"""Seeded random expressions over the table `sample`. In a form, `«type»` stands for an expression of that type."""
import random
import re

SETUP = r"""
CREATE SCHEMA "Lib";
SET search_path = public, "Lib";
CREATE TYPE "Lib".mood AS ENUM ('low', 'it''s ok', 'high');
CREATE TYPE "Lib".pair AS (n int, "Label" text);
CREATE DOMAIN "Lib".amount AS numeric(12, 2);
CREATE COLLATION "Lib".bytes FROM "C";
CREATE FUNCTION "Lib".shift(a int, step int DEFAULT 1) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT a + step';
CREATE FUNCTION "Lib".width(VARIADIC a int[]) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT cardinality(a)';
CREATE TABLE sample (
    i int, "order" smallint, n numeric(8, 2), s text, v varchar(8), b boolean, a int[], w text[], j jsonb, t timestamp,
    d interval, m mood, p pair
);
INSERT INTO sample VALUES
    (1, 2, 1.5, 'ab', 'Ab c', true, '{1,2,3}', '{k,0}', '{"k": [1, {"ab": 2}]}', '2024-02-29 10:00', '1 day', 'low', '(1,x)'),
    (-3, 0, -20.25, 'it''s', '', false, '{}', '{ab}', '[3, "k", null]', '1999-12-31 23:59', '-2 hours', 'high', '(,)');
INSERT INTO sample DEFAULT VALUES;
"""

LEAVES = {
    "int": r"""i ; "order"::int ; 0 ; 2 ; (-1) ; NULL::int ; '7'::int ; (p).n ; (- -2) ; (- (-3)) ; B'101'::int""",
    "numeric": "n ; 1.50 ; (-0.5) ; 1e2 ; 3::numeric ; '2.555'::numeric(6, 2) ; NULL::numeric",
    "text": r"""s ; v::text ; text 'k' ; 'a''''b'::text ; E'c\\\'d'::text ; ''::text ; (p)."Label" ; $$/*é*/$$::text""",
    "bool": "b ; true ; false ; NULL::bool ; (v IN ('', 'x')) ; (v LIKE 'A%')",
    "ints": "a ; '{4,5}'::int[] ; ARRAY[]::int[]",
    "texts": "w ; ARRAY['k', '1'] ; '{\"a b\"}'::text[]",
    "jsonb": """j ; '{"k": {"ab": [5]}}'::jsonb""",
    "time": "t ; timestamp 'Jan 2 2020 03:04' ; date '2001-02-03'::timestamp",
    "interval": "d ; interval '1 day -2 hours' ; interval '3' hour ; '1 year 2 days'::interval",
    "mood": "m ; 'it''s ok'::mood",
    "pair": "p ; '(2,\"y z\")'::pair",
}

# `«same»` is the type of the form itself.
ANY_TYPE = """CASE WHEN «bool» THEN «same» ELSE «same» END ; CASE «int» WHEN «int» THEN «same» END ; coalesce(«same», «same»)"""

SCALAR = {
    "int": """(«int» + «int» * «int») ; («int» - («int» - «int»)) ; (- «int») ; (@ «int») ; (~ - «int») ; («int» % 3)
        («int» # «int») ; («int» OPERATOR(pg_catalog.+) «int») ; length(«text») ; position(«text» IN «text») ; («ints»)[«int»]
        nullif(«int», «int») ; greatest(«int», «int») ; shift(«int») ; shift(step => «int», a => «int») ; width(«int», «int»)
        width(VARIADIC «ints») ; num_nulls(VARIADIC «ints») ; num_nonnulls(«int», «text») ; («pair»).n ; «bool»::int
        (ARRAY[[«int», 1], [2, «int»]])[2][2] ; CAST(sign(«numeric») AS int)""",
    "numeric": """(«numeric» + «int») ; (- «numeric») ; round(«numeric», 1) ; «numeric»::numeric(12, 1) ; («numeric»::amount + 0)
        extract(month FROM «time») ; extract(hour FROM «interval») ; ceil(«numeric») ; least(«numeric», «int»)""",
    "text": """(«text» || «text») ; lower(«text») ; substring(«text» FROM «int» FOR 2) ; substring(«text» FOR 1)
        trim(LEADING 'a' FROM «text») ; trim(«text») ; overlay(«text» PLACING «text» FROM 2) ; «text»::varchar(2)::text
        «text»::char(3)::text ; («texts»)[1] ; concat_ws('-', VARIADIC «texts») ; concat(«int», «bool», 'x')
        format('%s %L', «numeric», «text») ; («jsonb» ->> «text») ; («jsonb» #>> «texts») ; («pair»)."Label"
        jsonb_extract_path_text(«jsonb», 'k', «text») ; («text» COLLATE bytes) ; «int»::text
        to_char(«time», 'YYYY "w"IW')""",
    "bool": """(«bool» AND «bool» OR «bool») ; (NOT «bool») ; («bool» IS NOT TRUE) ; («bool» = «bool») ; («int» < «numeric»)
        («text» >= «text») ; («pair» IS NULL) ; («int» NOTNULL) ; («text» IS NOT DISTINCT FROM «text») ; («mood» > «mood»)
        («int» BETWEEN «int» AND «int») ; («int» NOT BETWEEN SYMMETRIC 3 AND «int») ; («int» IN (1, «int», 2))
        («int» <> ALL («ints»::int8[])) ; («text» LIKE ANY (ARRAY['a%', 'k'])) ; («text» NOT ILIKE 'A!_%' ESCAPE '!')
        («text» SIMILAR TO '(a|k)%') ; («text» ~* '^a') ; ((«int», «text») < («int», «text»)) ; («jsonb» ? «text»)
        ((«int», «bool») = («int», «bool»)) ; («ints» @> «ints») ; ((«time», «time») OVERLAPS («time», «time»))
        («jsonb» @? '$.k[*] ? (@ > 0)') ; («text» IS NFC NORMALIZED) ; (int4range(0, 3) @> «int»)""",
    "ints": "ARRAY[«int», «int»] ; («ints» || «int») ; («ints»)[«int»:2] ; («ints»)[:«int»] ; ARRAY[sign(«numeric»)]::int[]",
    "texts": "ARRAY[«text», 'k'] ; string_to_array(«text», 'b') ; «ints»::text[] ; «texts»::varchar(1)[]::text[]",
    "jsonb": """(«jsonb»)['k'] ; («jsonb»)[«text»][«int»] ; («jsonb» -> «int») ; jsonb_extract_path(«jsonb», VARIADIC «texts»)
        jsonb_build_object('k', «ints») ; jsonb_build_array(VARIADIC «texts») ; to_jsonb(«pair»)
        jsonb_path_query_array(«jsonb», '$.k', silent => true)""",
    "time": "(«time» + «interval») ; date_trunc('day', «time») ; («time» AT TIME ZONE 'UTC' AT TIME ZONE 'Asia/Tokyo')",
    "interval": "(- «interval») ; («interval» * 2) ; make_interval(days => «int») ; «interval»::interval day",
    "mood": "greatest(«mood», 'low') ; (ARRAY[«mood», 'high'])[1]",
    "pair": "ROW(«int», «text»)::pair ; (ARRAY[«pair»])[1]",
}

# Subqueries, and casts that PostgreSQL takes in no index: for views and policies. A subquery's own columns are x, y and z.
QUERIES = {
    "int": """(SELECT max(x) FILTER (WHERE x > «int») FROM unnest(«ints») x)
        (SELECT mode() WITHIN GROUP (ORDER BY x DESC) FROM unnest(«ints») x)
        (SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY x) FROM unnest(«ints») x)
        (SELECT rank(2) WITHIN GROUP (ORDER BY x)::int FROM unnest(«ints») x)
        (SELECT x FROM jsonb_to_record(jsonb_build_object('x', «int»)) AS r (x int, y varchar(3)))
        (WITH c AS (SELECT 1 AS z) SELECT x + «int» FROM c AS r (x)) ; (SELECT «int» AS x UNION SELECT 1 ORDER BY 1 LIMIT 1)
        (SELECT x FROM (SELECT 7 AS x, count(*) FROM unnest(«ints») GROUP BY 1 ORDER BY 1) r)""",
    "text": """(SELECT string_agg(concat(x, y), ',' ORDER BY z) FROM unnest(«ints», «texts») WITH ORDINALITY r (x, y, z))
        (SELECT string_agg(DISTINCT x, ',' ORDER BY x) FROM unnest(«texts»::varchar[]) x)
        (SELECT (jsonb_each_text(jsonb_build_object('k', «int»))).value) ; «mood»::text ; ROW(«int», «text»)::text""",
    "bool": """(«int» IN (SELECT unnest(«ints»))) ; («int» > ALL (VALUES (0), (1))) ; (NOT EXISTS (SELECT 1 WHERE «bool»))
        ((«int», «text») = (SELECT 1, 'ab')) ; ((«int», «int») < (SELECT 1, 2)) ; («int» = ANY ((SELECT «ints»)::int[]))""",
    "ints": """ARRAY(SELECT sum(x) OVER (ORDER BY x ROWS 1 PRECEDING)::int FROM unnest(«ints») x ORDER BY 1)
        ARRAY(SELECT grouping(x) FROM unnest(«ints») x GROUP BY ROLLUP (x) ORDER BY 1)""",
}

# Syntax that only views can store.
VIEWS = {
    "int": """(SELECT sum(x + y)::int FROM ROWS FROM (json_to_record('{"x": 1}') AS (x int), unnest(«ints»)) r (x, y))
        (SELECT min(x) FROM (SELECT x FROM unnest(«ints») x ORDER BY x FETCH FIRST (1 + 1) ROWS WITH TIES) r)
        (SELECT count(*)::int FROM sample TABLESAMPLE bernoulli (0))""",
    "text": """xmlelement(NAME "a b", xmlattributes(«int» AS k), «int», xmlforest(«bool» AS "Y"))::text
        xmlserialize(CONTENT xmlconcat(xmlpi(NAME go, «int»::text), xmlparse(CONTENT '<a/>')) AS text)
        xmlroot(xmlelement(NAME a, «int»), VERSION '1.0', STANDALONE YES)::text ; normalize(«text», NFD)""",
    "bool": "(xmlforest(«int» AS a) IS NOT DOCUMENT)",
}

SEPARATOR = re.compile(r" ; |\n\s*")

# For generated columns: PostgreSQL 15 folds their constants before it assigns collations, and then fails to compare texts.
UNCOLLATED = {
    kind: " ; ".join(
        form
        for form in SEPARATOR.split(forms)
        if not re.search("«text»" if kind == "bool" else "lower|position|string_to_array", form)
    )
    for kind, forms in SCALAR.items()
}


def generate(rng: random.Random, grammars: list[dict[str, str]], kind: str = "", depth: int = 3) -> str:
    kind = kind or rng.choice([*LEAVES, *["int", "text", "bool"] * 4])
    lists = [ANY_TYPE, *(grammar[kind] for grammar in grammars if kind in grammar)] if depth > 0 else [LEAVES[kind]]
    form = rng.choice(SEPARATOR.split("\n".join(lists))).replace("«same»", f"«{kind}»")
    inner = [SCALAR] if "SELECT" in form else grammars
    return re.sub("«(.*?)»", lambda hole: generate(rng, inner, hole[1], depth - rng.choice((1, 1, 2))), form)
