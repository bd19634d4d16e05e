"""The change log has no gap or repetition: at a slot's start, in large transactions, and while ranges change and nodes die."""

import contextlib
import random
import re
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg2
from databases import Case
from debezium import Debezium
from psycopg2.extras import LogicalReplicationConnection
from selection import LONG, long
from servers import Cluster, Database, Phantom, eventually

ACCOUNTS = 1000
TABLES = """CREATE TABLE accounts (id int PRIMARY KEY, balance int);
            CREATE TABLE ledger (account int REFERENCES accounts, id bigint, PRIMARY KEY (account, id))"""
BANK = f"""{TABLES}; INSERT INTO accounts SELECT generate_series(1, {ACCOUNTS}), 0;
           CREATE PUBLICATION bank FOR TABLE accounts, ledger"""
TRANSFER = """UPDATE accounts SET balance = balance - 1 WHERE id = %(payer)s;
              UPDATE accounts SET balance = balance + 1 WHERE id = %(payee)s;
              INSERT INTO ledger VALUES (%(payer)s, %(id)s)"""
NEW_SLOT = "SELECT pg_create_logical_replication_slot('log', 'pgoutput')"
CHANGES = "FROM pg_changes('log', 1000000)"


@contextlib.contextmanager
def transfers(db: Database) -> Iterator[list[int]]:
    """Commits through every node. Yields the growing list of the ledger's acknowledged ids."""
    acknowledged, stop = [], threading.Event()

    def run(port: int) -> None:
        while not stop.wait(0.1):
            with (
                contextlib.suppress(psycopg2.OperationalError),
                contextlib.closing(Database([port], db.name).connect()) as session,
            ):
                while not stop.wait(0.01 * len(db.ports)):
                    payer, payee = sorted(random.sample(range(1, ACCOUNTS + 1), 2))
                    row = {"payer": payer, "payee": payee, "id": random.getrandbits(52)}
                    session.cursor().execute(TRANSFER, row)
                    acknowledged.append(row["id"])

    with ThreadPoolExecutor(len(db.ports)) as pool:
        writers = pool.map(run, db.ports)
        try:
            yield acknowledged
        finally:
            stop.set()
        list(writers)


def await_more(acknowledged: list[int]) -> None:
    wanted = len(acknowledged) + 20
    eventually("more commits", lambda: len(acknowledged) >= wanted)


def counter(node: Phantom, name: str) -> int:
    return int(re.findall(rf"^phantomdb_{name}_total (\d+)", node.get("/metrics"), re.MULTILINE)[0])


class ChangeLog(Case):
    def session(self, db: Database):
        return self.enterContext(contextlib.closing(db.connect())).cursor()

    def test_a_new_slot_continues_its_snapshot(self):
        self.check_new_slot(self.phantom)

    @long
    def test_a_new_slot_continues_its_snapshot_at_a_gateway(self):
        cluster = self.enterContext(Cluster(3, *Cluster.SPREAD))
        cluster.place_ranges()
        cluster.admin.until("SELECT count(*) FROM pg_nodes WHERE gateway AND role <> 'leader'", 2)
        leader = cluster.leader()
        db = Database([node.port for node in sorted(cluster.nodes, key=lambda node: node is leader)])
        self.check_new_slot(db)
        with transfers(db) as acknowledged:
            await_more(acknowledged)
            lags = db.sql("SELECT pg_sleep(0.1), pg_wal_lsn_diff(pg_current_wal_lsn(), replay_lsn) FROM pg_stat_replication")
            self.assertEqual([lag < 1000 for _, lag in lags if lag is not None], [True, True])
        db.sql("BEGIN; INSERT INTO ledger VALUES (1, -3); PREPARE TRANSACTION 'late'")
        db.sql("COMMIT PREPARED 'late'")
        self.assertEqual(db.sql(f"SELECT new_row {CHANGES}")[-1], ({"account": 1, "id": -3},))

    def check_new_slot(self, db: Database) -> None:
        db.sql(BANK)
        db.sql("BEGIN; INSERT INTO ledger VALUES (1, -1); PREPARE TRANSACTION 'early'")
        replication = psycopg2.connect(db.url, connection_factory=LogicalReplicationConnection)
        idle, sender = self.session(db), self.enterContext(contextlib.closing(replication)).cursor()
        idle.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM ledger")
        with transfers(db) as acknowledged, ThreadPoolExecutor() as pool:
            await_more(acknowledged)
            created = pool.submit(sender.execute, "CREATE_REPLICATION_SLOT log LOGICAL pgoutput EXPORT_SNAPSHOT")
            await_more(acknowledged)
            db.sql("COMMIT PREPARED 'early'")
            created.result()
            await_more(acknowledged)
        idle.execute("INSERT INTO accounts VALUES (0, 0); INSERT INTO ledger VALUES (0, -2); COMMIT")
        copy = "BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT %s; SELECT id FROM ledger"
        copied = db.sql(copy, sender.fetchone()[2])
        streamed = db.sql(f"SELECT (new_row->>'id')::bigint {CHANGES} WHERE table_name = 'ledger'")
        self.assertTrue(copied and streamed)
        self.assertCountEqual([row[0] for row in copied + streamed], [-1, -2, *acknowledged])

    def test_a_commit_in_one_range_stays_there(self):
        node = self.enterContext(Phantom())
        db, update = node.admin, "UPDATE accounts SET balance = balance + 1 WHERE id = 700"
        for statement in (BANK, "SELECT pg_split_range('accounts', 500)", NEW_SLOT):
            db.sql(statement)

        def stays() -> bool:
            before = counter(node, "txn_range_spanning_commits")
            db.sql(update)
            return counter(node, "txn_range_spanning_commits") == before

        self.assertFalse(stays())
        eventually("the range's shard", stays)
        node.restart()
        self.assertTrue(stays())
        last = db.value("SELECT balance FROM accounts WHERE id = 700")
        self.assertEqual(db.value(f"SELECT array_agg((new_row->>'balance')::int) {CHANGES}"), list(range(1, last + 1)))

    @long
    def test_trimming_keeps_what_a_slot_needs(self):
        node = self.enterContext(Phantom())
        db, emit = node.admin, "SELECT pg_logical_emit_message(true, 'test', repeat('x', %s))"
        db.sql(NEW_SLOT)
        db.sql("SELECT pg_create_logical_replication_slot('behind', 'pgoutput')")
        late = self.session(db)
        late.execute(f"BEGIN; {emit}", [100_000])
        for size in (10, 100_000, 1_500_000):
            db.sql(emit, size)
        db.sql("SELECT pg_replication_slot_advance('log', pg_current_wal_lsn())")
        late.execute("COMMIT")
        db.sql(emit, 20)
        db.sql("SELECT pg_drop_replication_slot('behind')")
        eventually("the trimming", lambda: counter(node, "gc_spans_erased") >= 2)
        self.assertEqual(db.value(f"SELECT array_agg(length(new_row->>'content')) {CHANGES}"), [100_000, 20])

    def test_a_large_transaction_streams_beside_an_open_load(self):
        db, rows = self.phantom, 2_000_000 if LONG else 30_000
        tables = "CREATE TABLE big (id int PRIMARY KEY, body text); CREATE TABLE other (id int)"
        db.sql(f"{tables}; CREATE PUBLICATION big FOR TABLE big")
        self.postgres.sql(tables)
        self.subscribe(db, "big")
        self.session(db).execute("BEGIN; INSERT INTO other SELECT generate_series(1, 20000)")
        db.sql(
            f"""BEGIN; INSERT INTO big SELECT n, repeat('x', 100) FROM generate_series(1, {rows}) n;
                SAVEPOINT s; DELETE FROM big WHERE id <= 5000; ROLLBACK TO s; DELETE FROM big WHERE id = 1; COMMIT"""
        )
        self.postgres.until("SELECT sum(id) FROM big", sum(range(2, rows + 1)))

    @long
    def test_changes_arrive_during_an_index_build(self):
        pool, db = self.enterContext(ThreadPoolExecutor()), self.enterContext(Phantom()).admin
        db.sql(f"{BANK}; INSERT INTO accounts SELECT -n, 0 FROM generate_series(1, 50000) n")
        db.sql(NEW_SLOT)
        # The build hashes 300 GB, so it lasts until the node is killed.
        pool.submit(db.sql, "CREATE INDEX CONCURRENTLY ON accounts (md5(repeat(id::text, 1000000)))")
        is_building = "SELECT bool_and(phase LIKE 'building%') FROM pg_stat_progress_create_index"
        db.until(is_building)
        for count in range(1, 11):
            db.sql("UPDATE accounts SET balance = balance + 1 WHERE id = 1")
            self.assertEqual(db.value(f"SELECT count(*) {CHANGES}"), count)
        self.assertTrue(db.value(is_building))

    @long
    def test_a_subscriber_follows_writers_through_rewrites(self):
        db = self.phantom
        db.sql(BANK)
        self.postgres.sql(TABLES)
        self.subscribe(db, "bank")
        with transfers(db) as acknowledged:
            for statement in (
                "ALTER TABLE accounts ALTER balance TYPE numeric",
                "ALTER TABLE accounts SET ACCESS METHOD btree",
                "CREATE UNIQUE INDEX CONCURRENTLY by_id ON accounts (id)",
                "ALTER TABLE accounts REPLICA IDENTITY USING INDEX by_id",
                "REINDEX TABLE CONCURRENTLY accounts",
                "ALTER TABLE accounts ALTER id TYPE bigint",
                "ALTER TABLE ledger DROP CONSTRAINT ledger_pkey",
                "ALTER TABLE ledger ADD PRIMARY KEY (id)",
            ):
                db.sql(statement)
                await_more(acknowledged)
        self.await_equal_tables(db)

    def await_equal_tables(self, db: Database) -> None:
        for table in ("ledger", "accounts"):
            digest = f"SELECT count(*) || ' ' || md5(string_agg(t::text, '' ORDER BY id)) FROM {table} t"
            self.postgres.until(digest, db.value(digest))

    def subscribe(self, db: Database, publication: str) -> None:
        self.postgres.sql(f"CREATE SUBSCRIPTION follower CONNECTION '{db.url}' PUBLICATION {publication}")
        self.postgres.until("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel")

    @long
    def test_changes_stay_in_their_region(self):
        cluster = Cluster(3, *Cluster.SPREAD)
        for node, region in zip(cluster.nodes, ("asia", "eu", "us"), strict=True):
            node.command.append(f"--locality=region={region}")
        db = self.enterContext(cluster).admin
        for region in ("eu", "us"):
            db.sql(f"CREATE TABLESPACE {region} WITH (regions = '{region}', replicas = 1)")
            db.sql(f"CREATE TABLE {region} (name text PRIMARY KEY) TABLESPACE {region}")
        db.until("SELECT count(*) FROM pg_ranges WHERE state = 'ok' AND cardinality(voters || learners) = 1", 2)
        db.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        db.sql(NEW_SLOT)
        order = ["eu", "us", "eu", "us"]
        db.sql(";".join(f"INSERT INTO {region} VALUES (upper('{region}-resident-{n}'))" for n, region in enumerate(order)))
        self.assertEqual(db.value(f"SELECT array_agg(table_name) {CHANGES}"), order)
        for node, expected in zip(cluster.nodes, (set(), {b"EU"}, {b"US"}), strict=True):
            node.kill()
            files = [path for path in node.data.rglob("*") if path.is_file() and "reserve" not in path.name.lower()]
            found = {region for path in files for region in (b"EU", b"US") if region + b"-RESIDENT" in path.read_bytes()}
            self.assertEqual(found, expected)

    @long
    def test_consumers_follow_a_placed_cluster_through_faults(self):
        cluster = self.enterContext(Cluster(5, *Cluster.SPREAD))
        cluster.place_ranges()
        db, everything = cluster.admin, f"SELECT lsn::text, new_row {CHANGES}"
        db.sql(BANK)
        db.sql(NEW_SLOT)
        self.postgres.sql(TABLES)
        debezium = self.enterContext(Debezium(db, "bank"))
        debezium.await_streaming()
        with transfers(db) as acknowledged:
            self.subscribe(db, "bank")
            await_more(acknowledged)
            early = db.sql(everything)
            for turn in range(20):
                self.reshape(db, turn)
                await_more(acknowledged)
                (cluster.leader() if turn % 3 == 0 else random.choice(cluster.nodes)).restart()
                cluster.await_ready()
                await_more(acknowledged)
        self.await_equal_tables(db)
        debezium.until_equal("accounts", "ledger")

        # Nobody has advanced this slot.
        changes, ledger = db.sql(everything), db.value("SELECT array_agg(id) FROM ledger")
        self.assertEqual(changes[: len(early)], early)
        self.assertCountEqual([row["id"] for _, row in changes if "account" in row], ledger)
        self.assertLessEqual(set(acknowledged), set(ledger))

    def reshape(self, db: Database, turn: int) -> None:
        """Splits a range or moves replicas. The log shard of each new range splits off, moves and merges into it."""
        if turn % 2 == 0:
            db.until(f"SELECT pg_split_range('accounts', {random.randrange(2, ACCOUNTS)}) > 0")
        else:
            replicas = 5 if turn % 4 == 1 else 3
            db.until(
                "".join(f"ALTER TABLE {table} SET (replicas = {replicas});" for table in ("accounts", "ledger")) + "SELECT true"
            )
