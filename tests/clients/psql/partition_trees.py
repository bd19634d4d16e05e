#!/usr/bin/env python3
"""A dump with partitions, inheritance, triggers and views restores at the server that PGHOST, PGPORT and PGUSER name.

    partition_trees.py [POSTGRES]      POSTGRES is a PostgreSQL 15, as in "host=127.0.0.1 port=5432"

The database of partition_trees.sql is made in PostgreSQL and restored here, from a script and from a directory with two jobs;
a dump of this server goes back. Without POSTGRES all of it happens here. Each copy must dump like the original, have the same
rows in each table, and end like it after the same changes; the entries of our archive must wait for what those of the original's
wait for. Databases named tree_… come and go.
"""
import re
import sys
import tempfile
from pathlib import Path

import screens
from tools import HERE, PROOFS, compare, copy, database, dump, faults, run, sql

ROWS = r"""
SELECT format('SELECT %L, t::text FROM ONLY %s t ORDER BY t::text COLLATE "C"', oid::regclass, oid::regclass)
FROM pg_class WHERE relkind IN ('r', 'm') AND oid >= 16384 ORDER BY oid::regclass::text COLLATE "C" \gexec
"""
CHANGES = """
INSERT INTO parcel (sent, grams) VALUES ('2024-05-05', 7), ('2025-05-05', 8), ('2031-01-01', 9);
UPDATE parcel SET sent = '2025-06-01' WHERE id = 30;
UPDATE light SET grams = grams + 1 WHERE id IN (2, 40);
DELETE FROM carrier WHERE id = 2;
INSERT INTO claim (region) VALUES ('w');
INSERT INTO shipped VALUES ('air', 0);
INSERT INTO ticket SELECT code || 'x', token, price, at, big FROM ticket;
INSERT INTO own_vehicles DEFAULT VALUES;
UPDATE vehicle SET colour = 'red';
ALTER TABLE parcel_24_light ADD CHECK (grams < 5000);
ALTER TABLE ship DETACH PARTITION ship_new;
ALTER TABLE vessel DROP COLUMN draught;
"""


def content(place: str) -> list[str]:
    """Definitions, the rows of each table, and what the views return."""
    return dump(place, "--schema-only") + sql(place, ROWS + PROOFS).splitlines()


def behavior(place: str) -> tuple[list[str], list[str]]:
    """The content before and after the changes."""
    before = content(place)
    sql(place, CHANGES)
    return before, content(place)


def as_script(source: str, target: str) -> None:
    sql(target, run("pg_dump", source))


def as_directory(source: str, target: str) -> None:
    # Two jobs can deadlock in PostgreSQL 15, whoever made the archive: ALTER INDEX … ATTACH PARTITION locks the tables of
    # several levels upwards, CREATE TRIGGER downwards.
    copy(source, target, ["--format=directory", "-j2"], jobs=1 if target.endswith("tree_back") else 2)


def needs(place: str) -> list[str]:
    """What each entry of an archive waits for when several jobs restore it."""
    with tempfile.TemporaryDirectory() as directory:
        run("pg_dump", "--format=custom", "-f", f"{directory}/archive", place)
        listed = run("pg_restore", "--list", "--verbose", f"{directory}/archive")
    entries = re.findall(r"^(\d+); \d+ \d+ (.*)\n(?:;\s+depends on: (.*))?", listed, re.MULTILINE)
    names = {number: name for number, name, _ in entries}
    return sorted({f"{name} needs {names[other]}" for _, name, others in entries for other in others.split() if other in names})


def main() -> None:
    there = sys.argv[1] if len(sys.argv) > 1 else HERE
    utf8 = ("-T", "template0", "-E", "UTF8")
    found = {}
    with database(there, "tree_original", *utf8) as original:
        sql(original, Path(screens.path("partition_trees.sql")).read_text(encoding="utf-8"))
        for method in (as_script, as_directory):
            with database(HERE, "tree_copy", *utf8) as here, database(there, "tree_back", *utf8) as back:
                method(original, here)
                method(here, back)
                compare(f"{method.__name__}, the archive's order", needs(original), needs(here))
                found[f"{method.__name__}, here"] = behavior(here)
                found[f"{method.__name__}, back"] = behavior(back)
        # PostgreSQL's own copy is the measure: a restore changes the order of the columns of some tables that inherit.
        with database(there, "tree_back", *utf8) as twin:
            as_script(original, twin)
            expected = behavior(twin)
    for what, (before, after) in found.items():
        compare(what, expected[0], before)
        if before == expected[0]:
            compare(f"{what}, changed", expected[1], after)
    if faults:
        sys.exit("\n".join(faults))
    print(f"partitions, inheritance, triggers and views, there and back as script and as directory: {len(expected[0])} lines")


if __name__ == "__main__":
    main()
