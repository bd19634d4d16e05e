"""One server with TLS and passwords for all tests, and a new database for each."""

import atexit
import functools
import os
import subprocess
import tempfile
import time
import unittest
import uuid
from pathlib import Path

BINARY = os.environ["PHANTOM_BIN"]
SAMPLES = Path(__file__).resolve().parent / "samples"
PASSWORD = "tests only"
# Nothing takes nearly this many seconds. The limit turns a hang into a failure.
TIMEOUT = 120
SLOW_TABLE = """CREATE TABLE t AS SELECT 0 AS n;
    CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(new.n); RETURN new; END';
    CREATE TRIGGER delay BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION delay()"""
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "PHANTOMDB_"))}


@functools.cache
def ports() -> dict[str, str]:
    """Starts the server, and returns its ports `sql` and `http`."""
    directory = tempfile.TemporaryDirectory()
    options = ["--sql-addr=127.0.0.1:0", "--http-addr=127.0.0.1:0", "--memory=512MiB", "--log=off"]
    server = subprocess.Popen(
        [BINARY, "start", "--data-dir", directory.name, *options],
        env=ENVIRONMENT | {"PHANTOMDB_PASSWORD": PASSWORD},
        stdout=subprocess.PIPE,
        text=True,
    )
    atexit.register(lambda: (server.kill(), server.communicate(), directory.cleanup()))
    found = {}
    for words in map(str.split, server.stdout):
        if words[:1] in (["SQL"], ["HTTP"]):
            found[words[0].lower()] = words[1].rpartition(":")[2]
        if len(found) == 2:
            return found
    raise RuntimeError("the server did not start")


class Case(unittest.TestCase):
    maxDiff = None

    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = ENVIRONMENT | {"PGHOST": "127.0.0.1", "PGPORT": ports()["sql"], "PGUSER": "postgres"}
        self.env |= {"PGPASSWORD": PASSWORD, "HOME": str(self.dir), "PGCLIENTENCODING": "UTF8", "PGTZ": "UTC"}
        self.database = f"d{uuid.uuid4().hex[:8]}"
        self.sql(f"CREATE DATABASE {self.database}")
        self.env["PGDATABASE"] = self.database

    def program(self, *words: str | Path, code: int = 0, stdin: str = "") -> str:
        """Checks a program's exit code, and returns its output followed by its messages."""
        done = subprocess.run(
            words, env=self.env, cwd=self.dir, input=stdin.encode(), capture_output=True, timeout=TIMEOUT, check=False
        )
        printed = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, code, printed[-3000:])
        return printed

    def cli(self, *words: str | Path, code: int = 0, stdin: str = "") -> str:
        return self.program(BINARY, *words, code=code, stdin=stdin)

    def spawn(self, *words: str) -> subprocess.Popen[str]:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        process = self.enterContext(subprocess.Popen([BINARY, *words], env=self.env, cwd=self.dir, text=True, **pipes))
        self.addCleanup(process.kill)
        return process

    def sql(self, sql: str) -> str:
        """Asks through psql, so that the commands do not check themselves."""
        return self.program("psql", "-XAtq", "-P", "null=∅", "-c", sql).removesuffix("\n")

    def until(self, sql: str, expected: str) -> None:
        deadline = time.monotonic() + TIMEOUT
        while (found := self.sql(sql)) != expected:
            self.assertLess(time.monotonic(), deadline, f"{sql} gives {found}")
            time.sleep(0.05)

    def until_sleeping(self, count: int) -> None:
        condition = "datname = current_database() AND wait_event = 'PgSleep'"
        self.until(f"SELECT count(*) FROM pg_stat_activity WHERE {condition}", str(count))

    def write(self, name: str, content: str | bytes) -> str:
        (self.dir / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return name

    def tables(self) -> str:
        return self.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1")
