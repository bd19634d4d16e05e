"""A PostgreSQL server imports our tables with postgres_fdw, and changes rows by their ctid."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import keyed_tables
from support import DATABASE, HOST, PORT, USER, run

PROGRAMS = Path(run("pg_config", "--bindir").strip())
# PostgreSQL refuses to run as root.
OWNER = "nobody" if os.geteuid() == 0 else None

keyed_tables.create()
statements = [
    "CREATE EXTENSION postgres_fdw",
    f"CREATE SERVER remote FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{HOST}', port '{PORT}', dbname '{DATABASE}')",
    f"CREATE USER MAPPING FOR CURRENT_USER SERVER remote OPTIONS (user '{USER}')",
    "IMPORT FOREIGN SCHEMA public FROM SERVER remote INTO public",
    # A join with a local table cannot be pushed down.
    f"CREATE TABLE numbers AS SELECT generate_series(1, {keyed_tables.ROWS}) AS i",
]
for table in keyed_tables.KEYS:
    statements += [
        f"ANALYZE {table}",
        f"UPDATE {table} SET mark = i FROM numbers WHERE n = i AND i % 2 = 0",
        f"DELETE FROM {table} USING numbers WHERE n = i AND i % 3 = 0",
    ]
with tempfile.TemporaryDirectory() as data:
    if OWNER:
        shutil.chown(data, OWNER)
    options = {"user": OWNER, "cwd": data, "check": True, "text": True, "stdout": subprocess.DEVNULL}
    subprocess.run([PROGRAMS / "initdb", "--no-sync", "--auth=trust", "-D", data], **options)
    # In single-user mode, the server opens no port.
    server = [PROGRAMS / "postgres", "--single", "-F", "-c", "exit_on_error=on", "-D", data, "postgres"]
    subprocess.run(server, input="\n".join(statements) + "\n", **options)
for table in keyed_tables.KEYS:
    keyed_tables.check(table)
