"""A subscription applies each change once, through crashes, failovers and restores."""

import contextlib
import shutil
import signal

from selection import LONG, long
from servers import BINARY, LOOPBACK_SERVER, POSTGRES_15, TIMEOUT, Cluster, Database, Phantom, Postgres, make_certificate
from subscriber import PROGRESS, SubscriberCase

DIGEST = "(SELECT count(*), sum(id), sum(length(v)) FROM t)"
PASSWORD = "hunter2-of-the-publisher"


class Recovery(SubscriberCase):
    def own_target(self, *arguments: str) -> Phantom:
        node = self.enterContext(Phantom(*arguments))
        self.target = self.cleaned(node)
        return node

    def check_under_load(self, fault, times: int) -> None:
        # A repeated insert shows in `history`, which has no key.
        self.both("CREATE TABLE accounts (id int PRIMARY KEY, balance int); CREATE TABLE history (id int)")
        self.source.sql("INSERT INTO accounts SELECT generate_series(1, 100), 0")
        load = self.spawn(POSTGRES_15 / "pgbench", "-n", "-c2", "--rate=100", f"--time={10 * TIMEOUT}", "-f-", self.source.url)
        load.stdin.write("\\set id random(1, 100)\n")
        load.stdin.write("WITH u AS (UPDATE accounts SET balance = balance + 1 WHERE id = :id) ")
        load.stdin.write("INSERT INTO history VALUES (:id);\n")
        load.stdin.close()
        self.subscribe()
        for _ in range(times):
            self.assert_follows()
            self.target.until(f"SELECT count(*) > {self.source.value('SELECT count(*) FROM history')} FROM history")
            self.assertTrue(self.target.value("SELECT sum(balance) = (SELECT count(*) FROM history) FROM accounts"))
            fault()
        load.kill()
        self.source.until("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'", 0)
        self.assert_follows("accounts", "history")

    def test_kills(self):
        self.check_under_load(self.own_target().restart, 10 if LONG else 2)

    @long
    def test_failovers(self):
        cluster = self.enterContext(Cluster(3, *Cluster.SPREAD))
        self.target = self.cleaned(cluster)
        faults = [signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM, signal.SIGKILL]

        def fail_over() -> None:
            leader, fault = cluster.leader(), faults.pop()
            leader.process.send_signal(fault)
            others = Database([node.port for node in cluster.nodes if node is not leader], self.target.name)
            others.until(f"SELECT sql_address <> '127.0.0.1:{leader.port}' FROM pg_nodes WHERE role = 'leader'")
            if fault == signal.SIGSTOP:
                # This stands for the publisher's wal_sender_timeout.
                self.source.sql("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots")
            others.until(f"SELECT applied_lsn >= '{self.mark()}' {PROGRESS}")
            if fault == signal.SIGSTOP:
                leader.process.send_signal(signal.SIGCONT)
            else:
                leader.restart()
            cluster.await_ready()

        self.check_under_load(fail_over, len(faults))

    def test_an_unfinished_copy_starts_over(self):
        node = self.own_target()
        self.both("CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE child (id int REFERENCES t)")
        self.source.sql("INSERT INTO t SELECT generate_series(1, 350), repeat('x', 100000); INSERT INTO child VALUES (1)")
        self.target.sql("ALTER TABLE t ADD CONSTRAINT second_chunk CHECK (id < 350)")
        self.subscribe("disable_on_error")
        self.await_error("23514", "public.t")
        tables = self.target.sql("SELECT state, rows_copied FROM pg_subscription_tables ORDER BY tablename")
        self.assertEqual(tables, [("copied", 1), ("copying", 336)])
        node.restart()

        self.source.sql("DELETE FROM t WHERE id BETWEEN 10 AND 340; INSERT INTO t VALUES (351); INSERT INTO child VALUES (351)")
        self.target.sql("ALTER TABLE t DROP CONSTRAINT second_chunk; INSERT INTO t VALUES (0, 'local')")
        self.target.sql("ALTER SUBSCRIPTION s ENABLE")
        self.assertIn("unfinished copy", self.await_error("55000", "public.t"))
        self.target.sql("DELETE FROM t WHERE id = 0; ALTER SUBSCRIPTION s ENABLE")
        self.assert_follows(DIGEST, "child")

    def test_a_table_that_is_rewritten_after_the_snapshot_is_copied_again(self):
        self.both("CREATE TABLE first (id int); CREATE TABLE t (id int)")
        self.source.sql("INSERT INTO first VALUES (1), (2); INSERT INTO t VALUES (1); ANALYZE first, t")
        with contextlib.closing(self.target.connect()) as blocker:
            blocker.cursor().execute("BEGIN; LOCK first")
            self.subscribe("copy_workers = 1")
            self.target.until("SELECT true FROM pg_stat_subscription WHERE relid = 'first'::regclass")
            self.source.sql("ALTER TABLE t ALTER id TYPE bigint")
        self.assert_follows("first", "t")

    def test_a_restore_disables_it(self):
        node = self.own_target()
        self.both("CREATE TABLE t (id int)")
        self.subscribe()
        self.assert_follows()
        backups = str(node.directory / "backups")
        node.admin.sql("BACKUP CLUSTER TO %s", backups)
        node.admin.sql(f"RESTORE DATABASE {self.target.name} AS other FROM %s", backups)
        self.assertEqual(node.admin.value("SELECT count(*) FROM pg_subscription"), 1)
        self.assert_fails(node.admin, f"DROP DATABASE {self.target.name} (FORCE)", "55006")
        self.source.sql("INSERT INTO t VALUES (1)")
        self.source.until(f"SELECT confirmed_flush_lsn >= '{self.mark()}' FROM pg_replication_slots WHERE slot_name = 's'")

        node.kill()
        shutil.rmtree(node.data)
        self.assertIn('"s" is disabled', self.program(BINARY, "restore", "--from", backups, "--data-dir", node.data))
        node.restart()
        self.assertEqual(self.target.value(f"SELECT state {PROGRESS}"), "disabled")
        self.target.sql("ALTER SUBSCRIPTION s ENABLE")
        self.assertIn("no longer has the changes", self.await_error("55000"))

    def test_the_password_is_shown_nowhere(self):
        node = self.own_target("--set=log_statement=all;log_min_duration_statement=0")
        self.source.sql(f"CREATE USER {self.source.name} SUPERUSER PASSWORD '{PASSWORD}'; CREATE PUBLICATION p")
        self.target.sql("CREATE EXTENSION pg_stat_statements")
        url = self.source.url.replace("postgres@", f"{self.source.name}:{PASSWORD}@")
        create = f"CREATE SUBSCRIPTION s CONNECTION '{url}' PUBLICATION p"
        shown = [
            self.assert_fails(self.target, create.replace(PASSWORD, f"{PASSWORD}x"), "08006"),
            self.assert_fails(self.target, create.replace(PASSWORD, f"x@{PASSWORD}"), "42601"),
            self.assert_fails(self.target, create.replace(url, f"port={node.port} pasword={PASSWORD}"), "42601"),
        ]
        self.assert_fails(self.target, create.replace("PUBLICATION", ""), "42601")
        self.enterContext(contextlib.closing(self.target.connect())).cursor().execute(create)
        self.assert_follows()
        views = ["subscription", "stat_activity", "stat_statements", "statement_history", "activity_history", "log"]
        shown += [str(self.target.sql(f"TABLE pg_{view}")) for view in views]
        bundle = node.directory / "bundle.tar"
        self.program(BINARY, "debug", "bundle", "--include-values", "--url", self.target.url, "--output", bundle)
        dump = self.program(POSTGRES_15 / "pg_dump", self.target.url)
        for text in (*shown, node.log(), bundle.read_text(errors="replace"), dump):
            self.assertNotIn(PASSWORD, text)
        copy = self.database(node)
        self.program(POSTGRES_15 / "psql", "-X", "-v", "ON_ERROR_STOP=1", copy.url, stdin=dump)
        self.assertEqual(copy.sql(f"SELECT subname, state {PROGRESS}"), [("s", "disabled")])

    @long
    def test_tls_and_a_crash_of_the_publisher(self):
        server = Postgres("ssl=on")
        for name in ("server", "stranger"):
            make_certificate(server.data / name, *LOOPBACK_SERVER)
        shutil.chown(server.data / "server.key", server.data.stat().st_uid)
        self.source = self.enterContext(server).admin
        self.both("CREATE TABLE t (id int)")
        self.source.sql(f"CREATE USER r REPLICATION PASSWORD '{PASSWORD}'; GRANT SELECT ON t TO r")
        self.source.sql("CREATE PUBLICATION p FOR TABLE t")
        url = self.source.url.replace("postgres@", f"r:{PASSWORD}@") + "?sslmode=verify-full&channel_binding=require"
        create = f"CREATE SUBSCRIPTION s CONNECTION '{url}&sslrootcert={server.data}/server.crt' PUBLICATION p"
        self.assertIn("certificate", self.assert_fails(self.target, create.replace("server.crt", "stranger.crt"), "08006"))
        self.target.sql(f"{create} WITH (disable_on_error)")
        for _ in range(2):
            self.assert_follows("t")
            self.source.sql("INSERT INTO t VALUES (1)")
            self.assert_follows("t")
            server.kill()
            self.await_error("08006")
            self.assert_fails(self.target, "DROP SUBSCRIPTION s", "08006")
            server.restart()
        self.assert_follows("t")

    @long
    def test_a_transaction_and_a_table_larger_than_memory(self):
        self.target = self.cleaned(self.enterContext(Phantom(memory="256MiB")))
        self.both("CREATE TABLE t (id int PRIMARY KEY, v text)")
        self.source.sql("INSERT INTO t SELECT generate_series(1, 30000), repeat('x', 10000)")
        self.subscribe()
        self.assert_follows()
        self.source.sql("INSERT INTO t SELECT -id, v FROM t")
        self.assert_follows(DIGEST)
        self.assertEqual(self.target.value("SELECT apply_error_count + sync_error_count FROM pg_stat_subscription_stats"), 0)
