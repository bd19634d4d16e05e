#!/usr/bin/env python3
"""pg_dump 15 of a database of ours, restored: the copy dumps the same.

    dump.py URL [POSTGRES_URL]      URL is a PhantomDB; POSTGRES_URL a PostgreSQL 15, to restore into as well

The database is that of screens.sql with some rows. Each restore is dumped again, and every line of the dumps
must be the same but for the versions in their heads.
"""
import difflib
import re
import subprocess
import sys

import screens

PG_DUMP = "/usr/lib/postgresql/15/bin/pg_dump"
COPY = "psql_dump_copy"
ROWS = """
INSERT INTO maker (name, founded) VALUES
    ('Ames', '1901-02-03'), ('Bo "the" Co', NULL), (E'tab\\tline\\nback\\\\slash', '2020-02-29');
INSERT INTO stock.part (maker_id, code, price, weight, tags, notes, made_at) VALUES
    (1, 'A1', 12.50, 0.1, '{a,"b c",NULL}', '{"k": [1, null]}', '2024-01-01 00:00:00.123456+00'),
    (2, 'B2', 0, 'Infinity', '{}', 'null', '2024-01-01 00:00:00+00');
INSERT INTO stock.piece VALUES (1, 1, 'sold', 3), (1, 2, 'gone', NULL);
SELECT nextval('stock.tickets'), nextval('stock.tickets');
CREATE EXTENSION "uuid-ossp";
CREATE EXTENSION pgcrypto WITH SCHEMA stock;
CREATE FUNCTION stock.gross(numeric) RETURNS numeric LANGUAGE sql IMMUTABLE AS 'SELECT round($1 * 1.19, 2)';
CREATE TABLE stock.token (
    id uuid PRIMARY KEY DEFAULT uuid_generate_v4(),
    secret bytea DEFAULT stock.digest('x', 'sha256'),
    net numeric CHECK (stock.gross(net) > 0),
    gross numeric GENERATED ALWAYS AS (stock.gross(net)) STORED
);
CREATE INDEX token_gross ON stock.token (stock.gross(net));
INSERT INTO stock.token (net) VALUES (1), (2.5);
"""


def dump(base, database):
    """The lines of a dump; the errors of pg_dump end the program."""
    command = [PG_DUMP, f"{base}/{database}"]
    done = subprocess.run(command, env=screens.ENV, capture_output=True, text=True, timeout=120)
    if done.returncode or done.stderr.strip():
        sys.exit(f"pg_dump of {database}: {done.stderr.strip()[:2000]}")
    lines = done.stdout.splitlines()
    return [line for line in lines if not re.match(r"-- Dumped (from|by)|\\(un)?restrict ", line)]


def restore(base, text):
    """Restores into a fresh database; gives the errors."""
    screens.psql(f"{base}/postgres", "-c", f"drop database if exists {COPY}")
    errors = screens.psql(f"{base}/postgres", "-c", f"create database {COPY}")
    command = ["psql", "-X", "-q", "-o", "/dev/null", "-v", "VERBOSITY=terse", f"{base}/{COPY}"]
    done = subprocess.run(command, env=screens.ENV, input=text, capture_output=True, text=True, timeout=120)
    return errors + done.stderr


def main():
    bases = [screens.split(url)[0] for url in sys.argv[1:3]]
    # The roles are recreated: nothing of an earlier copy may need them.
    screens.psql(f"{bases[0]}/postgres", "-c", f"drop database if exists {COPY}")
    made = screens.make(bases[0]) + screens.psql(f"{bases[0]}/{screens.DATABASE}", "-t", "-c", ROWS)
    if "ERROR" in made:
        sys.exit(f"making the database: {made.strip()}")
    first = dump(bases[0], screens.DATABASE)
    failed = False
    for base in bases:
        roles = [f"create role {role}" for role in ("screens_reader", "screens_clerk")]
        if base != bases[0]:
            for role in roles:
                screens.psql(f"{base}/postgres", "-c", role)
        errors = restore(base, "\n".join(first) + "\n")
        second = dump(base, COPY)
        differences = list(difflib.unified_diff(first, second, "dump", f"dump of the copy in {base}", lineterm="", n=0))
        for line in errors.splitlines()[:20] + differences[:60]:
            print(line)
        failed |= bool(errors.strip() or differences)
        print(f"{base}: {len(first)} lines dumped, {len(differences)} differ after restoring")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
