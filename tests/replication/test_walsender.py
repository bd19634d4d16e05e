"""Replication connections, with psycopg2, pg_recvlogical and PostgreSQL's subscriptions as consumers."""

import json
import select

import psycopg2
from databases import Case
from selection import long, short
from servers import POSTGRES_15, TIMEOUT, Cluster, Phantom
from test_slots import outcome, walsender

TABLE = "CREATE TABLE t (id int PRIMARY KEY)"
MALFORMED = [
    "IDENTIFY_SYSTEM now",
    "CREATE_REPLICATION_SLOT",
    'CREATE_REPLICATION_SLOT "s LOGICAL pgoutput',
    'CREATE_REPLICATION_SLOT "é" LOGICAL pgoutput',
    "CREATE_REPLICATION_SLOT s LOGICAL pgoutput (SNAPSHOT 'it''s')",
    "CREATE_REPLICATION_SLOT s LOGICAL pgoutput (SNAPSHOT 'use'",
    "CREATE_REPLICATION_SLOT s LOGICAL pgoutput EXPORT_SNAPSHOT USE_SNAPSHOT",
    "DROP_REPLICATION_SLOT missing WAIT;",
    "START_REPLICATION SLOT missing LOGICAL 0/1E5",
    "START_REPLICATION SLOT s LOGICAL 0/",
]


def receive(cursor):
    while not (message := cursor.read_message()):
        if not select.select([cursor], [], [], TIMEOUT)[0]:
            raise TimeoutError("no message")
    return message


def ids(payload):
    return [change["columnvalues"][0] for change in json.loads(payload)["change"]]


class Walsender(Case):
    def streaming(self, database, **options):
        cursor = walsender(self, database, **options)
        cursor.execute(TABLE)
        cursor.create_replication_slot("s", output_plugin="wal2json")
        cursor.start_replication("s")
        return cursor

    def test_bad_commands_fail_and_leave_the_connection_usable(self):
        ours, theirs = walsender(self, self.phantom), walsender(self, self.postgres)
        for command in MALFORMED:
            self.assertEqual(outcome(ours, command), outcome(theirs, command), command)
        for kind in ("PHYSICAL", "LOGICAL decoderbufs", "LOGICAL pgoutput (TWO_PHASE)"):
            self.assertEqual(outcome(ours, f"CREATE_REPLICATION_SLOT s {kind}"), "0A000")
        ours.execute("CREATE_REPLICATION_SLOT s LOGICAL wal2json")
        self.assertEqual(outcome(ours, "START_REPLICATION SLOT s LOGICAL FFFFFFFF/0"), "55000")
        [(identifier, timeline, _, name)] = outcome(ours, "IDENTIFY_SYSTEM")
        expected = "SELECT system_identifier::text, 1, current_database() FROM pg_control_system()"
        self.assertEqual([(identifier, timeline, name)], outcome(ours, expected))
        self.assert_fails(self.phantom, "IDENTIFY_SYSTEM", "42601")

    def test_the_exported_snapshot_ends_where_the_stream_begins(self):
        db, cursor = self.phantom, walsender(self, self.phantom)
        db.sql(f"{TABLE}; INSERT INTO t VALUES (1)")
        [(_, _, snapshot, _)] = outcome(cursor, "CREATE_REPLICATION_SLOT s TEMPORARY LOGICAL wal2json")
        db.sql("INSERT INTO t VALUES (2)")
        read = f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'; TABLE t"
        self.assertEqual(db.sql(read), [(1,)])
        self.assertEqual(outcome(walsender(self, db), "START_REPLICATION SLOT s LOGICAL 0/0"), "55006")
        cursor.start_replication("s")
        self.assertEqual(ids(receive(cursor).payload), [2])
        self.assert_fails(db, read, "22023")

    def test_a_stream_resumes_at_the_confirmed_position_or_a_later_start(self):
        db, cursor = self.phantom, self.streaming(self.phantom)
        for number in (1, 2, 3):
            db.sql("INSERT INTO t VALUES (%s)", number)
        first, second = receive(cursor), receive(cursor)
        cursor.send_feedback(flush_lsn=first.data_start, force=True)
        views = "pg_stat_replication JOIN pg_replication_slots ON pid = active_pid AND flush_lsn = confirmed_flush_lsn"
        db.until(f"SELECT flush_lsn - '0/0' FROM {views}", first.data_start)
        for start, expected in ((0, [2]), (second.data_start, [3])):
            cursor.connection.close()
            db.until("SELECT active FROM pg_replication_slots", False)
            cursor = walsender(self, db)
            cursor.start_replication("s", start_lsn=start)
            self.assertEqual(ids(receive(cursor).payload), expected)

    def test_a_consumer_may_add_the_length_of_a_message_to_its_lsn(self):
        db, cursor, options = self.phantom, walsender(self, self.phantom), {"format-version": "2"}
        db.sql(TABLE)
        cursor.create_replication_slot("s", output_plugin="wal2json")
        db.sql("INSERT INTO t VALUES (1), (2)")
        start = 0
        for handled in ("BI", "BII", "BIIC"):
            cursor.start_replication("s", start_lsn=start, options=options)
            messages = [receive(cursor) for _ in handled]
            self.assertEqual("".join(json.loads(it.payload)["action"] for it in messages), handled)
            start = messages[-1].data_start + len(messages[-1].payload)
            cursor.connection.close()
            db.until("SELECT active FROM pg_replication_slots", False)
            cursor = walsender(self, db)
        # This lies beyond the end of the log.
        cursor.start_replication("s", start_lsn=start)
        db.sql("INSERT INTO t VALUES (3)")
        self.assertEqual(ids(receive(cursor).payload), [3])

    def test_the_column_failover_shows_what_was_asked_for(self):
        cursor = walsender(self, self.phantom, options="-c phantom.postgres_version=18")
        create = "SELECT pg_create_logical_replication_slot('s', 'pgoutput'"
        for command, expected in (
            ("CREATE_REPLICATION_SLOT s LOGICAL pgoutput (FAILOVER)", True),
            ("ALTER_REPLICATION_SLOT s (FAILOVER false)", False),
            ("ALTER_REPLICATION_SLOT s (FAILOVER true, TWO_PHASE false)", True),
            (f"SELECT pg_drop_replication_slot('s'); {create}, temporary => false)", False),
            (f"SELECT pg_drop_replication_slot('s'); {create}, failover => true)", True),
        ):
            cursor.execute(command)
            self.assertEqual(outcome(cursor, "SELECT failover FROM pg_replication_slots"), [(expected,)], command)
        self.assertEqual(outcome(cursor, "ALTER_REPLICATION_SLOT missing (FAILOVER)"), "42704")
        self.assertEqual(outcome(cursor, "CREATE_REPLICATION_SLOT t TEMPORARY LOGICAL pgoutput (FAILOVER)"), "0A000")

    def test_a_silent_consumer_is_disconnected(self):
        self.streaming(self.phantom, options="-c wal_sender_timeout=200")
        self.assertEqual(outcome(walsender(self, self.phantom), "DROP_REPLICATION_SLOT s WAIT"), "DROP_REPLICATION_SLOT")

    def test_pg_recvlogical_stops_at_its_end_position(self):
        db = self.phantom
        db.sql(TABLE)
        program = (POSTGRES_15 / "pg_recvlogical", "--dbname", db.url, "--slot=s", "--no-loop")
        self.program(*program, "--create-slot", "--plugin=wal2json")
        for number in (1, 2):
            db.sql(f"INSERT INTO t VALUES ({number}); COMMIT; CREATE TABLE silent{number} ()")
            output = self.program(*program, "--start", "--file=-", "--endpos", db.value("SELECT pg_current_wal_lsn()"))
            self.assertEqual([ids(line) for line in output.splitlines()], [[number]])
        self.program(*program, "--drop-slot")

    def follow(self, source, options):
        """Subscribes PostgreSQL to `source`, and returns a function that changes rows and waits until they have arrived."""
        for database in (source, self.postgres):
            database.sql("""CREATE TYPE mood AS ENUM ('good'); CREATE TABLE t (id serial PRIMARY KEY, m mood DEFAULT 'good',
                n numeric DEFAULT random(), at timestamptz DEFAULT now(), j jsonb DEFAULT '[1]', a text[] DEFAULT '{é,NULL}')""")
        insert = "INSERT INTO t SELECT FROM generate_series(1, 50)"
        source.sql(f"{insert}; CREATE PUBLICATION p FOR TABLE t")
        self.postgres.sql(f"CREATE SUBSCRIPTION s CONNECTION '{source.url}' PUBLICATION p WITH ({options})")

        def change():
            source.until(f"{insert}; UPDATE t SET n = n + 1; DELETE FROM t WHERE id % 7 = 0; SELECT true")
            digest = "SELECT md5(string_agg(t::text, '' ORDER BY id)) FROM t"
            self.postgres.until(digest, source.value(digest))

        change()
        self.postgres.until("SELECT srsubstate FROM pg_subscription_rel", "r")
        return change

    @short
    def test_postgresql_subscribes_in_binary(self):
        change = self.follow(self.phantom, "binary, streaming")
        change()
        self.phantom.sql("TRUNCATE t")
        change()
        self.postgres.sql("DROP SUBSCRIPTION s")
        self.phantom.until("SELECT count(*) FROM pg_replication_slots", 0)

    @long
    def test_a_stopping_node_ends_its_streams(self):
        node = self.enterContext(Phantom())
        cursor = self.streaming(node.admin)
        node.process.terminate()
        with self.assertRaisesRegex(psycopg2.Error, "administrator command"):
            receive(cursor)
        self.assertEqual(node.process.wait(TIMEOUT), 0)

    def survive_failover(self, *arguments):
        cluster = self.enterContext(Cluster(3, *arguments))
        leader = cluster.leader()
        followers = [node for node in cluster.nodes if node is not leader]
        change = self.follow(followers[0].admin, "binary = false")
        self.assert_fails(followers[1].admin, "SELECT * FROM pg_changes('s')", "55006")
        followers[1].admin.until("SELECT state FROM pg_stat_replication WHERE application_name = 's'", "streaming")
        leader.kill()
        change()
        leader.start()
        cluster.await_ready()
        followers[0].restart()
        change()

    @long
    def test_a_subscriber_behind_a_follower_survives_a_failover(self):
        self.survive_failover()

    @long
    def test_a_subscriber_at_a_gateway_survives_a_failover(self):
        self.survive_failover(*Cluster.SPREAD)
