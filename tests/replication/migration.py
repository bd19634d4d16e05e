"""Runs `phantomdb import postgres://…` for the tests of that command."""

import subprocess
import threading

from databases import Case
from servers import BINARY, POSTGRES_15, TIMEOUT, Database

LEFTOVERS = """SELECT slot_name FROM pg_replication_slots WHERE database = current_database() AND NOT temporary
    UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT nspname FROM pg_namespace WHERE nspname ~ '^phantomdb'
    UNION ALL SELECT subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid AND datname = current_database()"""


class MigrationCase(Case):
    source: Database
    target: Database
    pg_dump = POSTGRES_15 / "pg_dump"

    def command(self, *options: str, url: str = "") -> list[str]:
        return [BINARY, "import", url or self.source.url, "--url", self.target.url, f"--pg-dump={self.pg_dump}", *options]

    def migrate(self, *options: str, code: int = 0, url: str = "") -> str:
        return self.program(*self.command(*options, url=url), code=code)

    def begin(self, *options: str, until: str) -> subprocess.Popen[str]:
        """Returns the running command once it has printed a text."""
        process, printed = self.spawn(*self.command(*options)), ""
        watchdog = threading.Timer(TIMEOUT, process.kill)
        watchdog.start()
        self.addCleanup(watchdog.cancel)
        for line in process.stdout:
            if until in line:
                return process
            printed += line
        self.fail(f"the command has not printed {until!r}:\n{printed}")

    def finish(self, process: subprocess.Popen[str], code: int = 0) -> str:
        printed = process.stdout.read()
        self.assertEqual(process.wait(), code, printed)
        return printed

    def assert_same(self, *queries: str) -> None:
        for query in queries:
            self.assertCountEqual(self.target.sql(query), self.source.sql(query), query)

    def assert_detached(self) -> None:
        self.assertEqual((self.source.sql(LEFTOVERS), self.target.sql(LEFTOVERS)), ([], []))
