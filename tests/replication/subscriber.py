"""What the tests of CREATE SUBSCRIPTION share. Each has the publication `p` and the subscription `s`."""

import functools

from databases import Case
from servers import Cluster, Database, Server

PROGRESS = "FROM pg_subscription_progress"


class SubscriberCase(Case):
    @functools.cached_property
    def source(self) -> Database:
        return self.postgres

    @functools.cached_property
    def target(self) -> Database:
        return self.phantom

    def cleaned(self, server: Server | Cluster) -> Database:
        """Returns a new database whose subscriptions and slots end with the test."""
        self._shared_databases.append(self.database(server))
        return self._shared_databases[-1]

    def both(self, sql: str) -> None:
        self.source.sql(sql)
        self.target.sql(sql)

    def subscribe(self, options: str = "connect", tables: str = "ALL TABLES") -> None:
        self.source.sql(f"CREATE PUBLICATION p FOR {tables}")
        self.target.sql(f"CREATE SUBSCRIPTION s CONNECTION %s PUBLICATION p WITH ({options})", self.source.url)

    def mark(self) -> str:
        """Returns an LSN above all commits so far."""
        return self.source.value("SELECT pg_logical_emit_message(true, 'test', '')")

    def assert_follows(self, *tables: str) -> None:
        """Waits until the target has caught up, then compares tables or subqueries."""
        done = f"tables_copied = tables_total AND applied_lsn >= '{self.mark()}'"
        self.target.until(f"SELECT CASE WHEN {done} THEN 'done' ELSE it::text END {PROGRESS} it", "done")
        for table in tables:
            query = f"SELECT it::text FROM {table} it"
            self.assertEqual(sorted(self.target.sql(query)), sorted(self.source.sql(query)), table)

    def await_error(self, sqlstate: str, table: str | None = None) -> str:
        self.target.until(f"SELECT CASE error_code WHEN '{sqlstate}' THEN 'found' ELSE it::text END {PROGRESS} it", "found")
        [(named, text)] = self.target.sql(f"SELECT error_table, concat_ws(' ', error_message, error_detail) {PROGRESS}")
        self.assertEqual(named, table, text)
        return text
