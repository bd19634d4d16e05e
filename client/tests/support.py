"""One server with TLS and passwords for all tests, and a new database for each."""

import atexit
import functools
import subprocess
import tempfile
import time
import unittest
import uuid
from pathlib import Path

from servers import BINARY, ENVIRONMENT, TIMEOUT, Phantom

SAMPLES = Path(__file__).resolve().parent / "samples"
PASSWORD = "tests only"
SLOW_TABLE = """CREATE TABLE t AS SELECT 0 AS n;
    CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(new.n); RETURN new; END';
    CREATE TRIGGER delay BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION delay()"""


@functools.cache
def ports() -> dict[str, str]:
    """Starts the server, and returns its ports `sql` and `http`."""
    server = Phantom(memory="512MiB", password=PASSWORD).__enter__()
    atexit.register(server.close)
    return {"sql": str(server.port), "http": str(server.http_port)}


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
