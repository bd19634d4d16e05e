"""One PhantomDB and one PostgreSQL for all tests, and new databases for each."""

import atexit
import functools
import subprocess
import unittest
import uuid
from pathlib import Path

import psycopg2
from servers import ENVIRONMENT, TIMEOUT, Cluster, Database, Phantom, Postgres, Server


@functools.cache
def shared(kind: type[Server]) -> Server:
    server = kind().__enter__()
    atexit.register(server.close)
    return server


def drop_subscriptions(database: Database) -> None:
    here = "(SELECT oid FROM pg_database WHERE datname = current_database())"
    for (name,) in database.sql(f"SELECT quote_ident(subname) FROM pg_subscription WHERE subdbid = {here}"):
        database.sql(f"ALTER SUBSCRIPTION {name} DISABLE")
        database.sql(f"ALTER SUBSCRIPTION {name} SET (slot_name = NONE)")
        database.sql(f"DROP SUBSCRIPTION {name}")


def drop_slots(database: Database) -> None:
    """Names of slots are global, so a test must leave none on a shared server."""
    slots = "FROM pg_replication_slots WHERE database = current_database()"
    if database.sql(f"SELECT 1 {slots}"):
        database.until(f"SELECT count(pg_terminate_backend(active_pid)) {slots} AND active", 0)
        database.until(f"SELECT pg_drop_replication_slot(slot_name) {slots} AND NOT temporary; SELECT count(*) {slots}", 0)


class Case(unittest.TestCase):
    maxDiff = None

    @functools.cached_property
    def phantom(self) -> Database:
        return self._shared_database(Phantom)

    @functools.cached_property
    def postgres(self) -> Database:
        return self._shared_database(Postgres)

    @functools.cached_property
    def _shared_databases(self) -> list[Database]:
        databases: list[Database] = []
        self.addCleanup(lambda: [step(database) for step in (drop_subscriptions, drop_slots) for database in databases])
        return databases

    def _shared_database(self, kind: type[Server]) -> Database:
        self._shared_databases.append(self.database(shared(kind)))
        return self._shared_databases[-1]

    def database(self, server: Server | Cluster) -> Database:
        name = f"d{uuid.uuid4().hex[:8]}"
        server.admin.sql(f"CREATE DATABASE {name}")
        return Database(server.admin.ports, name)

    def program(self, *words: str | Path, code: int = 0, stdin: str = "") -> str:
        """Checks a program's exit code, and returns its output followed by its messages."""
        done = subprocess.run(words, env=ENVIRONMENT, input=stdin, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        self.assertEqual(done.returncode, code, (done.stdout + done.stderr)[-3000:])
        return done.stdout + done.stderr

    def spawn(self, *words: str | Path) -> subprocess.Popen[str]:
        """Starts a program that ends with the test at the latest."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        process = self.enterContext(subprocess.Popen(words, env=ENVIRONMENT, text=True, **pipes))
        self.addCleanup(process.kill)
        return process

    def assert_fails(self, database: Database, sql: str, sqlstate: str) -> str:
        with self.assertRaises(psycopg2.Error) as caught:
            database.sql(sql)
        self.assertEqual(caught.exception.pgcode, sqlstate, caught.exception)
        return str(caught.exception)
