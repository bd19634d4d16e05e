#!/usr/bin/env python3
"""PostgreSQL 15's own programs on the database of tools.sql, at the server that PGHOST, PGPORT and PGUSER name.

    tools.py [POSTGRES]      POSTGRES is a PostgreSQL 15, as in "host=127.0.0.1 port=5432"

The database is made in PostgreSQL, restored here, and from here restored there again; without POSTGRES all of it
happens here. Every copy must have the same dump and query results as the original. Databases and a role named tool_… come and go.
"""
import contextlib
import difflib
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import screens

PROGRAMS = Path("/usr/lib/postgresql/15/bin")
HERE = ""  # The connection string that leaves everything to the environment.
PROOFS = r"SELECT 'TABLE proof.' || viewname FROM pg_views WHERE schemaname = 'proof' ORDER BY 1 \gexec"
faults = []


def run(program, *args, text=None):
    """What a program prints; its errors and warnings are faults."""
    command = [PROGRAMS / program, *args]
    done = subprocess.run(command, env=screens.ENV, input=text, capture_output=True, text=True, timeout=120)
    if done.returncode or done.stderr:
        faults.append(f"{program} {' '.join(args)}: {done.stderr.strip()}")
    return done.stdout


def sql(place, text):
    """The rows of the statements in `text`."""
    return run("psql", "-XqAt", "-d", place, text=f"SET client_min_messages = warning;\n{text}")


@contextlib.contextmanager
def database(server, name, *options):
    """The connection string of a database that lasts as long as the block."""
    maintenance = f"{server} dbname=postgres"
    sql(maintenance, f"DROP DATABASE IF EXISTS {name}")
    run("createdb", "--maintenance-db", maintenance, *options, name)
    try:
        yield f"{server} dbname={name}"
    finally:
        run("dropdb", "--maintenance-db", maintenance, "-f", name)


def dump(place, *options):
    """The lines of a plain dump without its comments and its random key."""
    lines = run("pg_dump", *options, place).splitlines()
    return [line for line in lines if line and not re.match(r"--|\\(un)?restrict ", line)]


def content(place):
    """What a database holds, and what its views return."""
    return dump(place) + sql(place, PROOFS).splitlines()


def compare(what, expected, found):
    """A difference between two lists of lines is a fault."""
    if expected != found:
        faults.append("\n".join(difflib.unified_diff(expected, found, "the original", what, lineterm="", n=0)))


def copy(source, target, dump_options, restore_options=(), jobs=2):
    """Dumps into an archive and restores that."""
    with tempfile.TemporaryDirectory() as directory:
        run("pg_dump", *dump_options, "-f", f"{directory}/archive", source)
        run("pg_restore", *restore_options, f"-j{jobs}", "-d", target, f"{directory}/archive")


def round_trips(original, there):
    """Here and back in both formats of archives."""
    expected = content(original)
    for options in (["--format=custom"], ["--format=directory", "-j2"]):
        with database(HERE, "tool_copy") as here, database(there, "tool_back") as back:
            copy(original, here, options)
            compare(f"{options[0]}, here", expected, content(here))
            copy(here, back, options)
            compare(f"{options[0]}, back", expected, content(back))


def run_maintenance(original):
    """The other programs leave a database as it is."""
    with database(HERE, "tool_copy") as here:
        copy(original, here, ["--format=custom"])
        expected = content(here)
        copy(original, here, ["--format=custom"], ["--clean"])
        tables = ["-t", "shop.cust*", "-t", "picture"]
        compare("pg_dump -t", dump(original, *tables), dump(here, *tables))
        for options in (["-z", "-j2"], ["--full", "-t", "shop.booking"], ["--analyze-in-stages"]):
            run("vacuumdb", *options, here)
        for options in ([], ["-j2", "-S", "shop"], ["--concurrently", "-t", "picture"], ["-i", "shop.booking_pkey"]):
            run("reindexdb", *options, here)
        with database(HERE, "tool_twin", "-T", "tool_copy") as twin:
            compare("createdb -T", expected, content(twin))


def forced_drop():
    """dropdb -f ends a session that is in a transaction."""
    with database(HERE, "tool_busy") as busy:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        session = subprocess.Popen([PROGRAMS / "psql", "-XqAt", busy], env=screens.ENV, text=True, **pipes)
        print("BEGIN; CREATE TABLE t (a int); SELECT 1;", file=session.stdin, flush=True)
        session.stdout.readline()
    output, _ = session.communicate("COMMIT;", timeout=60)
    if "terminating connection" not in output:
        faults.append(f"after dropdb -f a session received: {output}")


def main():
    there = sys.argv[1] if len(sys.argv) > 1 else HERE
    servers = {f"{server} dbname=postgres" for server in (HERE, there)}
    for server in servers:
        sql(server, r"SELECT 'CREATE ROLE tool_clerk' WHERE to_regrole('tool_clerk') IS NULL \gexec")
    with database(there, "tool_original") as original:
        sql(original, Path(screens.path("tools.sql")).read_text(encoding="utf-8"))
        round_trips(original, there)
        run_maintenance(original)
    forced_drop()
    for server in servers:
        sql(server, "DROP ROLE tool_clerk")
    if faults:
        sys.exit("\n".join(faults))
    print("pg_dump 15 there and back (custom, directory, -j 2), -t, --clean, vacuumdb, reindexdb, createdb -T, dropdb -f")


if __name__ == "__main__":
    main()
