"""Imports of busy and real databases from PostgreSQL 15 and 18, with a command that is killed five times."""

import contextlib
import os
import signal
import subprocess
import time
from pathlib import Path

from migration import MigrationCase
from selection import long
from servers import ENVIRONMENT, POSTGRES_15, POSTGRES_18, Cluster, Database, Phantom, Postgres, Server

SCALE = int(os.environ.get("SCALE", "10"))
ROUNDS = 3
APPLICATIONS = Path(__file__).resolve().parents[1] / "clients/apps/run.sh"
USER_TABLES = "FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"
BALANCES = "SELECT sum(abalance), (SELECT sum(delta) FROM pgbench_history), count(*) FROM pgbench_accounts"
SEQUENCES = "SELECT sequencename, last_value FROM pg_sequences WHERE schemaname = 'public'"


def cpu_seconds(pid: int) -> float:
    """Includes the children that have ended, such as PostgreSQL's backends."""
    ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


@long
class Live(MigrationCase):
    def start(self, programs: Path, server: Phantom | Cluster) -> None:
        self.old, self.new = self.enterContext(Postgres(programs=programs)), self.enterContext(server)
        self.source, self.target, self.pg_dump = self.database(self.old), self.database(self.new), programs / "pg_dump"

    def fill(self) -> None:
        self.program(POSTGRES_15 / "pgbench", "-iq", f"--scale={SCALE}", "--foreign-keys", self.source.url)
        self.source.sql("ALTER TABLE pgbench_history ADD id serial PRIMARY KEY; CREATE INDEX ON pgbench_accounts (bid)")

    def kill(self, command: subprocess.Popen[str]) -> None:
        command.kill()
        self.assertEqual(command.wait(), -signal.SIGKILL, "the command had ended by itself")

    def import_with_kills(self) -> None:
        # --cutover waits for the end of this session, and --verify for that of its transaction.
        with contextlib.closing(self.source.connect()) as session:
            self.kill(self.begin(until="created the schema"))
            copying = self.spawn(*self.command("--cutover"))
            self.target.until("SELECT sum(rows_copied) > 0 FROM pg_subscription_tables")
            self.kill(copying)
            (self.new.leader() if isinstance(self.new, Cluster) else self.new).restart()
            self.new.await_ready()
            self.kill(self.begin("--cutover", until="copied"))
            self.kill(self.begin("--cutover", until="waiting for these to end"))
            session.cursor().execute("BEGIN; SELECT txid_current()")
            verifying = self.begin("--verify", until="caught up")
            self.target.until("SELECT stop_lsn IS NOT NULL FROM pg_subscription_progress")
            self.kill(verifying)
        self.migrate("--verify")

    def plant_difference(self, table: str, column: str, where: str) -> None:
        self.target.sql(f"UPDATE {table} SET {column} = {column} + 1 WHERE {where}")
        printed = self.migrate("--verify", code=1)
        self.assertIn(f"public.{table} differs", printed)
        self.assertIn("found 1 difference", printed)
        self.target.sql(f"UPDATE {table} SET {column} = {column} - 1 WHERE {where}")

    def cut_over(self) -> None:
        print(f"\n{self.id()}: {self.migrate('--cutover', '--keep-fallback', '--disconnect').splitlines()[-1]}")
        self.assert_same(SEQUENCES)

    def pgbench(self, programs: Path, server: Phantom | Cluster) -> None:
        self.start(programs, server)
        if isinstance(server, Cluster):
            server.place_ranges()
        self.fill()
        load = self.spawn(POSTGRES_15 / "pgbench", "-n", "--client=4", "--rate=50", "--time=3600", self.source.url)
        self.import_with_kills()
        self.plant_difference("pgbench_history", "delta", "id = 1")
        self.assertIsNone(load.poll())
        self.cut_over()
        self.assert_same(BALANCES, "TABLE pgbench_history")
        self.program(POSTGRES_15 / "pgbench", "-n", "--transactions=50", self.target.url)
        self.migrate("--fall-back")
        self.assert_same(BALANCES, "TABLE pgbench_history")
        self.program(POSTGRES_15 / "pgbench", "-n", "--transactions=5", self.source.url)
        self.assert_detached()

    def roundup(self, programs: Path) -> None:
        self.start(programs, Phantom())
        server = {"PGHOST": "127.0.0.1", "PGPORT": str(self.old.port), "PGUSER": "postgres", "PGDATABASE": "postgres"}
        subprocess.run([APPLICATIONS, "roundup"], env=ENVIRONMENT | server, check=True)
        self.source = Database([self.old.port], "apps_roundup")
        for (table,) in self.source.sql(f"SELECT oid::regclass {USER_TABLES} AND pg_get_replica_identity_index(oid) IS NULL"):
            self.source.sql(f"ALTER TABLE {table} REPLICA IDENTITY FULL")
        self.import_with_kills()
        self.plant_difference("_issue", "_creator", "id = 1")
        self.cut_over()
        self.target.sql("INSERT INTO _issue (id, _title) VALUES (nextval('_issue_ids'), 'new'); DELETE FROM issue__journal")
        self.migrate("--fall-back")
        self.assert_same(SEQUENCES, *(f"TABLE {table}" for (table,) in self.source.sql(f"SELECT oid::regclass {USER_TABLES}")))

    def test_pgbench_15(self) -> None:
        self.pgbench(POSTGRES_15, Phantom())

    def test_pgbench_18(self) -> None:
        self.pgbench(POSTGRES_18, Phantom())

    def test_pgbench_into_a_placed_cluster(self) -> None:
        self.pgbench(POSTGRES_15, Cluster(4, *Cluster.SPREAD))

    def test_roundup_15(self) -> None:
        self.roundup(POSTGRES_15)

    def test_roundup_18(self) -> None:
        self.roundup(POSTGRES_18)

    def test_time_beside_pgcopydb(self) -> None:
        self.start(POSTGRES_15, Phantom())
        self.fill()
        peer = self.enterContext(Postgres("fsync=on", "wal_level=replica"))
        for _ in range(ROUNDS):
            clone, self.target = self.database(peer), self.database(self.new)
            paths = ["--source", self.source.url, "--target", clone.url, "--dir", str(peer.directory / clone.name)]
            self.time_copy(["pgcopydb", "clone", *paths], peer, clone)
            self.time_copy(self.command(), self.new, self.target)
            self.migrate("--detach")

    def time_copy(self, command: list[str], server: Server, copy: Database) -> None:
        processes = (os.getpid(), self.old.process.pid, server.process.pid)
        cpu, start = sum(map(cpu_seconds, processes)), time.monotonic()
        self.program(*command)
        seconds, cpu = time.monotonic() - start, sum(map(cpu_seconds, processes)) - cpu
        print(f"{Path(command[0]).name}: {seconds:.1f} s and {cpu:.1f} s of CPU at scale {SCALE}")
        self.assertEqual(copy.sql(BALANCES), self.source.sql(BALANCES))
        copy.sql("CHECKPOINT")
