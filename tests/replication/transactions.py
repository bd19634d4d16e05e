"""Generates transactions that take every write path, on tables with every kind of replica identity and publication."""

import random

SCHEMA = """
CREATE SCHEMA other;
CREATE SEQUENCE padding;
CREATE TYPE mood AS ENUM ('sad', 'fine');
CREATE TYPE pair AS (n int, label text);
CREATE DOMAIN amount AS numeric(9, 2);
CREATE TABLE plain (id int PRIMARY KEY, n int, note text);
CREATE TABLE whole (id int, n int, note text);
ALTER TABLE whole REPLICA IDENTITY FULL;
CREATE TABLE indexed (id int PRIMARY KEY, n int NOT NULL, note varchar(20), CONSTRAINT both_ UNIQUE (n, id));
ALTER TABLE indexed REPLICA IDENTITY USING INDEX both_;
CREATE TABLE other.typed (
    id int PRIMARY KEY, n int, note text, twice int GENERATED ALWAYS AS (n * 2) STORED, mood mood DEFAULT 'fine',
    pair pair DEFAULT (1, 'a b'), price amount DEFAULT 1.5, list int[] DEFAULT '{1,NULL}', doc jsonb DEFAULT '{"a": [1]}',
    at timestamptz DEFAULT '2024-02-29 12:00+01', span interval DEFAULT '1 mon 2 s', raw bytea DEFAULT 'x',
    code char(3) DEFAULT 'é');
CREATE TABLE tree (id int PRIMARY KEY, n int, note text) PARTITION BY RANGE (id);
CREATE TABLE low (note text, gone int, n int, id int NOT NULL);
ALTER TABLE low DROP gone;
ALTER TABLE tree ATTACH PARTITION low FOR VALUES FROM (MINVALUE) TO (8);
CREATE TABLE high PARTITION OF tree DEFAULT PARTITION BY HASH (id);
CREATE TABLE high0 PARTITION OF high FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE high1 PARTITION OF high FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE parent (id int PRIMARY KEY, n int, note text);
CREATE TABLE child (id int PRIMARY KEY REFERENCES parent ON UPDATE CASCADE ON DELETE CASCADE);
CREATE TABLE orphan (id int PRIMARY KEY, parent int UNIQUE REFERENCES child ON UPDATE SET NULL ON DELETE SET NULL);
CREATE TABLE base (id int PRIMARY KEY, n int, note text);
CREATE TABLE derived (extra int DEFAULT 7, PRIMARY KEY (id)) INHERITS (base);
CREATE TABLE watched (id int PRIMARY KEY, n int, note text);
CREATE TABLE audit (what text);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO audit VALUES (concat(tg_when, tg_op, old.id, new.id));
    RETURN CASE WHEN new.n IS DISTINCT FROM 3 THEN coalesce(new, old) END;
END $$;
CREATE TRIGGER early BEFORE INSERT OR UPDATE OR DELETE ON watched FOR EACH ROW EXECUTE FUNCTION audit();
CREATE TRIGGER late AFTER INSERT OR UPDATE OR DELETE ON watched FOR EACH ROW EXECUTE FUNCTION audit();
CREATE UNLOGGED TABLE unlogged (id int PRIMARY KEY, n int, note text);
CREATE TABLE changing (id int PRIMARY KEY, n int, note text);
CREATE TABLE seats (name text PRIMARY KEY, seat int UNIQUE);
INSERT INTO seats VALUES ('a', 1), ('b', 2);
CREATE MATERIALIZED VIEW frozen AS TABLE seats;

CREATE PUBLICATION everything FOR ALL TABLES;
CREATE PUBLICATION filtered FOR TABLE plain WHERE (id < 10), whole WHERE (n > 2 OR note IS NULL), indexed WHERE (n > 2),
    tree WHERE (id & 1 = 0), base WHERE (id > 4) WITH (publish_via_partition_root);
CREATE PUBLICATION listed FOR TABLE plain (note, id), other.typed (id, mood), tree (id, n) WITH (publish_via_partition_root);
CREATE PUBLICATION inserts FOR TABLE plain WHERE (n = 1), tree, audit WITH (publish = 'insert');
CREATE PUBLICATION mixed FOR TABLES IN SCHEMA other, TABLE other.typed WHERE (id = 1), high, plain WHERE (id > 15)
    WITH (publish_via_partition_root, publish = 'update, delete, truncate');
CREATE PUBLICATION moving;
"""
SELECTIONS = ["everything", "filtered", "listed", "inserts", "mixed", "moving", "filtered,inserts,mixed", "everything,mixed"]

KEYED = ["plain", "indexed", "other.typed", "tree", "parent", "derived", "watched", "unlogged", "changing"]
# SQL leaves the order of a statement's rows open, so messages with these prefixes enclose statements with several.
UNORDERED, ORDERED = "unordered", "ordered"
IN_ORDER = [
    "INSERT INTO {t} (id, n, note) VALUES ({a}, {n}, {note}) ON CONFLICT (id) DO UPDATE SET n = excluded.n",
    "INSERT INTO {t} (id, n, note) VALUES ({a}, {n}, {note}), ({b}, 1, NULL) ON CONFLICT DO NOTHING",
    "INSERT INTO whole SELECT i, {n}, {note} FROM generate_series({a}, {a} + 1) i",
    "INSERT INTO {t} (id, n) VALUES (99, {n}); DELETE FROM {t} WHERE id = 99",
    "UPDATE {t} SET n = {n}, note = {note} WHERE id = {a}",
    "UPDATE {t} SET id = id WHERE id = {a}",
    "DELETE FROM {t} WHERE id = {b}; UPDATE {t} SET id = {b} WHERE id = {a}",
    "UPDATE {t} t SET n = s.seat FROM seats s WHERE s.name = 'a' AND t.id = {a}",
    "WITH gone AS (DELETE FROM plain WHERE id = {a} RETURNING *) INSERT INTO whole SELECT * FROM gone",
    """MERGE INTO {t} t USING (VALUES ({a})) s (id) ON t.id = s.id WHEN MATCHED AND n < 2 THEN DELETE
       WHEN MATCHED THEN UPDATE SET n = {n} WHEN NOT MATCHED THEN INSERT (id, n) VALUES (s.id, {n})""",
    """INSERT INTO child SELECT id FROM parent ORDER BY id ON CONFLICT DO NOTHING;
       INSERT INTO orphan SELECT id, id FROM child WHERE id < {a} ORDER BY id
       ON CONFLICT (id) DO UPDATE SET parent = excluded.id""",
    """UPDATE seats SET seat = -seat WHERE name = 'a'; UPDATE seats SET seat = 3 - seat WHERE name = 'b';
       UPDATE seats SET seat = 3 + seat WHERE name = 'a'""",
    "DO $$ BEGIN INSERT INTO {t} (id, n) VALUES ({a}, 1), ({b}, 2); EXCEPTION WHEN unique_violation THEN END $$",
    "SELECT pg_logical_emit_message({n} > 1, 'note', {note}::text)",
]
IN_ANY_ORDER = [
    "UPDATE {any} SET n = {n} WHERE id BETWEEN {a} AND {a} + 3",
    "DELETE FROM {any} WHERE id BETWEEN {a} AND {a} + 1",
    "DELETE FROM whole WHERE n = {n}",
]
RARE = [
    "INSERT INTO {t} (id, n) VALUES ({a}, {n})",
    "DELETE FROM audit WHERE false",
    "TRUNCATE {any} CASCADE",
    "TRUNCATE low, audit RESTART IDENTITY",
    "ALTER TABLE changing DROP IF EXISTS more, ADD more int DEFAULT {a}",
    "ALTER TABLE changing ALTER n TYPE numeric(9, {n})",
    "ALTER TABLE changing REPLICA IDENTITY FULL",
    "ALTER TABLE changing REPLICA IDENTITY DEFAULT",
    "DROP TABLE IF EXISTS copied; CREATE TABLE copied AS SELECT id, n, note FROM {t} ORDER BY id",
    "CREATE TEMPORARY TABLE scratch AS TABLE seats; DROP TABLE scratch",
    "REFRESH MATERIALIZED VIEW frozen",
    "ALTER PUBLICATION moving SET TABLE changing WHERE (id > {a}), parent",
    "ALTER PUBLICATION moving SET TABLE {t}",
]


def statement(rng: random.Random, is_rare: bool) -> str:
    template = rng.choice(RARE if is_rare else IN_ORDER + IN_ANY_ORDER)
    if template in IN_ANY_ORDER:
        template = f"; {template}; ".join(f"SELECT pg_logical_emit_message(true, '{it}', '')" for it in (UNORDERED, ORDERED))
    if "emit_message" in template:
        # PostgreSQL gives a message the LSN of the next WAL record, and may swap the two if that is of another subtransaction.
        template += "; SELECT setval('padding', 1)"
    return template.format(
        t=rng.choice(KEYED),
        any=rng.choice([*KEYED, "whole", "whole", "base"]),
        a=rng.randrange(20),
        b=rng.randrange(20),
        n=rng.randrange(6),
        note=rng.choice(["NULL", "''", "'it''s'", "'größer'"]),
    )


def transaction(rng: random.Random) -> list[str]:
    """Returns the query strings of one transaction."""
    is_prepared = rng.random() < 0.05
    steps = [statement(rng, not is_prepared and rng.random() < 0.04) for _ in range(rng.randint(1, 6))]
    if rng.random() < 0.2:
        first, last = sorted(rng.sample(range(len(steps) + 1), 2))
        steps[first:last] = ["SAVEPOINT s", *steps[first:last], rng.choice(["ROLLBACK TO s", "RELEASE s"])]
    body, end = "; ".join(["BEGIN", *steps]), "COMMIT" if rng.random() < 0.9 else "ROLLBACK"
    return [f"{body}; PREPARE TRANSACTION 'generated'", f"{end} PREPARED 'generated'"] if is_prepared else [body, end]
