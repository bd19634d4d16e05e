"""The SQL functions of replication slots, their privileges, and retention."""

import contextlib
import os
import re
from concurrent.futures import ThreadPoolExecutor

import psycopg2
from databases import Case, shared
from psycopg2.extras import LogicalReplicationConnection
from selection import long, short
from servers import BINARY, Cluster, Phantom, eventually

CREATE = "SELECT slot_name FROM pg_create_logical_replication_slot"
OPTIONS = "'proto_version', '1', 'publication_names', 'p'"
KINDS = "SELECT string_agg(chr(get_byte(data, 0)), '') FROM pg_logical_slot_"
VIEW = (
    "SELECT slot_name, plugin, slot_type, temporary, active_pid = pg_backend_pid(), wal_status "
    "FROM pg_replication_slots ORDER BY 1"
)

FUNCTIONS = f"""
CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE marks (at pg_lsn); CREATE PUBLICATION p FOR TABLE t
{CREATE}('s', 'pgoutput')
{CREATE}('s', 'pgoutput')
{CREATE}('Upper', 'pgoutput')
{CREATE}('', 'pgoutput')
{CREATE}(NULL, 'pgoutput')
INSERT INTO t VALUES (0); {CREATE}('written', 'pgoutput')
INSERT INTO t VALUES (1), (2)
UPDATE t SET id = 3 WHERE id = 1
INSERT INTO marks SELECT max(lsn) FROM pg_logical_slot_peek_binary_changes('s', NULL, NULL, {OPTIONS})
DELETE FROM t
{KINDS}peek_binary_changes('s', NULL, NULL, {OPTIONS})
{KINDS}peek_binary_changes('s', (TABLE marks), NULL, {OPTIONS})
{KINDS}get_binary_changes('s', NULL, 1, {OPTIONS})
SELECT slot_name FROM pg_copy_logical_replication_slot('s', 'copied')
SELECT (pg_replication_slot_advance('s', at)).end_lsn = at FROM marks
SELECT pg_replication_slot_advance('s', '0/1')
BEGIN; {KINDS}get_binary_changes('s', NULL, NULL, {OPTIONS})
ROLLBACK; {KINDS}get_binary_changes('s', NULL, NULL, {OPTIONS})
{KINDS}peek_binary_changes('copied', NULL, NULL, {OPTIONS})
{KINDS}peek_binary_changes('copied', NULL, NULL, 'proto_version', '1', 'publication_names', 'missing')
SELECT end_lsn < 'FFFFFFFF/0' FROM pg_replication_slot_advance('copied', 'FFFFFFFF/0')
{KINDS}peek_binary_changes(NULL, NULL, NULL)
{KINDS}peek_binary_changes('missing', NULL, NULL)
{KINDS}peek_binary_changes('s', NULL, NULL)
{KINDS}peek_binary_changes('s', NULL, NULL, 'odd')
{KINDS}peek_binary_changes('s', NULL, NULL, 'proto_version', '1')
{KINDS}peek_binary_changes('s', NULL, NULL, {OPTIONS}, {OPTIONS})
{KINDS}peek_binary_changes('s', NULL, NULL, {OPTIONS}, 'binary', 'maybe')
SELECT * FROM pg_logical_slot_peek_changes('s', NULL, NULL, {OPTIONS})
SELECT pg_drop_replication_slot('missing')
SELECT pg_stat_reset_replication_slot('missing')
SELECT pg_stat_reset_replication_slot('s')
SELECT total_txns FROM pg_stat_replication_slots WHERE slot_name = 's'
CREATE ROLE plain; SET ROLE plain
{CREATE}('denied', 'pgoutput')
{KINDS}peek_binary_changes('s', NULL, NULL, {OPTIONS})
SELECT pg_replication_slot_advance('s', '0/1')
SELECT pg_copy_logical_replication_slot('s', 'denied')
SELECT pg_drop_replication_slot('s')
SELECT pg_stat_reset_replication_slot(NULL)
{VIEW}
RESET ROLE; DROP ROLE plain
{CREATE}('temporary', 'pgoutput', true)
SELECT pg_advisory_unlock_all(); {VIEW}
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
{VIEW}
SHOW wal_level
"""

WAL2JSON_TABLES = """
CREATE TYPE "Mood" AS ENUM ('a'); CREATE DOMAIN d AS int;
CREATE TABLE t (gone int, id int PRIMARY KEY, v varchar(5), m "Mood", twice int GENERATED ALWAYS AS (id * 2) STORED);
ALTER TABLE t DROP gone;
CREATE TABLE "a.b" (b bytea, f float8, n numeric(5, 2), d d, c "char", a "Mood"[], o bool, j jsonb, at timestamptz(0));
CREATE TABLE whole (id int PRIMARY KEY, v text); ALTER TABLE whole REPLICA IDENTITY FULL
"""
WAL2JSON_CHANGES = r"""
SELECT pg_logical_emit_message(false, 'alone', 'x');
INSERT INTO t VALUES (1, e'/\x01"é', NULL); UPDATE t SET m = 'a'; UPDATE t SET id = 2; DELETE FROM t;
INSERT INTO "a.b" VALUES ('ab', 'NaN', 1.5, 1, 'x', '{a}', true, '{"k": 1}', '2020-01-01Z'); UPDATE "a.b" SET d = 2;
DELETE FROM "a.b"; INSERT INTO whole VALUES (1); UPDATE whole SET v = 'v'; DELETE FROM whole;
TRUNCATE t, whole; SELECT pg_logical_emit_message(true, 'inside', 'y')
"""
WAL2JSON_OPTIONS = [
    "",
    "include-xids 1 include-timestamp 1 include-lsn 1",
    "include-pk 1 include-type-oids 1 include-not-null 1 include-column-positions 1",
    "include-types 0 include-schemas 0 include-transaction 0 include-pk 1",
    "include-typmod 0 write-in-chunks 1",
    "pretty-print 1 include-pk 1",
    r"add-tables *.a\.b,public.t actions insert,truncate filter-msg-prefixes alone",
    "filter-tables public.* add-msg-prefixes inside",
]


def outcome(cursor, statement):
    try:
        cursor.execute(statement)
    except psycopg2.Error as error:
        return error.pgcode
    return cursor.fetchall() if cursor.description else cursor.statusmessage


def walsender(case, database, **options):
    connection = psycopg2.connect(database.url, connection_factory=LogicalReplicationConnection, **options)
    return case.enterContext(contextlib.closing(connection)).cursor()


class Slots(Case):
    def session(self, database, **options):
        return self.enterContext(contextlib.closing(database.connect(**options))).cursor()

    def with_slot(self, database):
        database.sql("CREATE TABLE t (id int PRIMARY KEY, v text)")
        database.sql(f"{CREATE}('s', 'wal2json')")
        return database

    @short
    def test_the_functions_answer_as_postgresql_does(self):
        ours, theirs = self.session(self.phantom), self.session(self.postgres)
        for statement in FUNCTIONS.strip().splitlines():
            with self.subTest(statement):
                self.assertEqual(outcome(ours, statement), outcome(theirs, statement))

    @long
    def test_wal2json_prints_what_the_extension_prints(self):
        def printed(database, options):
            rows = database.sql("SELECT data FROM pg_logical_slot_peek_changes('s', NULL, NULL, VARIADIC %s)", options)
            varying = r'(?<=lsn":")[^"]+|(?<="timestamp":")[^"]+|(?<="xid":)\d+|\b\d{5,}'
            return [re.sub(varying, "?", data) for (data,) in rows]

        for database in (self.phantom, self.postgres):
            for statement in (WAL2JSON_TABLES, f"{CREATE}('s', 'wal2json')", WAL2JSON_CHANGES):
                database.sql(statement)
        for options in (f"format-version {version} {more}".split() for version in (1, 2) for more in WAL2JSON_OPTIONS):
            with self.subTest(options):
                self.assertEqual(printed(self.phantom, options), printed(self.postgres, options))

    def test_test_decoding_prints_what_the_extension_prints(self):
        peek = "SELECT data FROM pg_logical_slot_peek_changes('s', NULL, NULL, 'include-xids', '0', 'skip-empty-xacts', '1')"
        for database in (self.phantom, self.postgres):
            database.sql(f"{WAL2JSON_TABLES}; CREATE TABLE texts (b bit(2), c char(2))")
            database.sql(f"{CREATE}('s', 'test_decoding')")
            database.sql(f"{WAL2JSON_CHANGES}; INSERT INTO texts VALUES ('10', ''''); TRUNCATE texts CASCADE")
            self.assert_fails(database, peek.replace("include-xids", "unknown"), "22023")
        self.assertEqual(self.phantom.sql(peek), self.postgres.sql(peek))

    def test_the_distance_of_lsns_follows_the_size_of_the_changes(self):
        db, lag = self.with_slot(self.phantom), "SELECT pg_current_wal_lsn() - confirmed_flush_lsn FROM pg_replication_slots"
        db.sql("INSERT INTO t VALUES (1); COMMIT; SELECT pg_sleep(0.05); INSERT INTO t VALUES (2)")
        self.assertLess(db.value(lag), 10_000)
        emitted = db.value("SELECT pg_logical_emit_message(false, 'p', repeat('x', 100000), flush => true)")
        self.assertEqual(db.value("SELECT lsn FROM pg_changes('s') WHERE operation = 'message'"), emitted)
        self.assertTrue(100_000 < db.value(lag) < 300_000)
        self.assertTrue(db.value("SELECT redo_wal_file = pg_walfile_name(redo_lsn + 1) FROM pg_control_checkpoint()"))

    def test_a_publication_may_send_stored_generated_columns(self):
        db = self.phantom
        db.sql("""SET phantom.postgres_version = 18;
            CREATE TABLE t (id int, s int GENERATED ALWAYS AS (id * 2) STORED, v int GENERATED ALWAYS AS (id * 3) VIRTUAL);
            CREATE PUBLICATION plain FOR TABLE t; CREATE PUBLICATION listed FOR TABLE t (s);
            CREATE PUBLICATION stored FOR TABLE t WITH (publish_generated_columns = stored)""")
        db.sql(f"{CREATE}('s', 'pgoutput')")
        db.sql("INSERT INTO t VALUES (1)")
        read = "SELECT new_row FROM pg_changes('s', publications => %s)"
        self.assertEqual([db.value(read, [it]) for it in ("plain", "listed", "stored")], [{"id": 1}, {"s": 2}, {"id": 1, "s": 2}])

    def test_a_restored_table_arrives_as_inserts(self):
        node = self.enterContext(Phantom())
        db, backups = self.with_slot(node.admin), f"{node.directory}/backups"
        rows = [{"id": 1, "v": "a"}, {"id": 2, "v": os.urandom(100_000).hex()}]
        db.sql("INSERT INTO t VALUES (1, 'a'), (2, %s)", rows[1]["v"])
        db.sql("BACKUP CLUSTER TO %s", backups)
        db.sql("DROP TABLE t; SELECT pg_replication_slot_advance('s', pg_current_wal_lsn())")
        db.sql("RESTORE TABLE t FROM %s", backups)
        self.assertEqual(db.sql("SELECT operation, new_row FROM pg_changes('s')"), [("insert", row) for row in rows])
        self.assertEqual(db.value("SELECT v FROM t WHERE id = 2"), rows[1]["v"])

    def test_pg_changes_repeats_whole_transactions_until_they_are_acknowledged(self):
        db = self.with_slot(self.phantom)
        xid = db.value("INSERT INTO t VALUES (1, 'a'); UPDATE t SET v = 'b'; SELECT pg_current_xact_id()")
        db.sql(r"DELETE FROM t; TRUNCATE t; SELECT pg_logical_emit_message(true, 'p', '\xff'::bytea)")
        read = "SELECT operation, table_name, old_row, new_row FROM pg_changes('s', 1)"
        insert = ("insert", "t", None, {"id": 1, "v": "a"})
        self.assertEqual(db.sql(read), [insert, ("update", "t", {"id": 1}, {"id": 1, "v": "b"})])
        self.assertEqual(db.value("SELECT xid FROM pg_changes('s')"), xid)
        db.sql("SELECT pg_replication_slot_advance('s', max(end_lsn)) FROM pg_changes('s', 1)")
        message = ("message", None, None, {"prefix": "p", "binary_content": r"\xff"})
        self.assertEqual(db.sql(read), [("delete", "t", {"id": 1}, None), ("truncate", "t", None, None), message])
        self.assert_fails(db, "SELECT * FROM pg_changes('s', publications => '{missing}')", "42704")

    def test_pg_changes_waits_for_a_commit_or_a_cancel(self):
        db = self.with_slot(self.phantom)
        wait = "SELECT operation FROM pg_changes('s', wait => '1 minute')"
        with ThreadPoolExecutor() as pool:
            waiting = pool.submit(self.assert_fails, db, wait, "57014")
            db.until("SELECT pg_cancel_backend(active_pid) FROM pg_replication_slots")
            waiting.result()
            waiting = pool.submit(db.value, wait)
            db.until("SELECT active FROM pg_replication_slots")
            db.sql("INSERT INTO t VALUES (1)")
            self.assertEqual(waiting.result(), "insert")

    def test_a_role_without_replication_reads_only_through_a_definer(self):
        db = self.with_slot(self.phantom)
        db.sql("CREATE ROLE streamer REPLICATION; CREATE ROLE worker LOGIN IN ROLE streamer; INSERT INTO t VALUES (1)")
        self.assert_fails(db, "SET ROLE worker; SELECT * FROM pg_changes('s')", "42501")
        self.assertEqual(db.value("SET ROLE streamer; SELECT count(*) FROM pg_changes('s')"), 1)
        with self.assertRaisesRegex(psycopg2.OperationalError, "must be superuser or replication role"):
            walsender(self, db, user="worker")
        db.sql("CREATE FUNCTION pending() RETURNS bigint SECURITY DEFINER RETURN (SELECT count(*) FROM pg_changes('s'))")
        self.assertEqual(db.value("SET ROLE worker; SELECT pending()"), 1)
        self.assertEqual(outcome(self.session(db, dbname="postgres"), "SELECT * FROM pg_changes('s')"), "55000")

    def test_temporary_and_unfinished_slots_vanish(self):
        db, session = self.phantom, self.session(self.phantom)
        session.execute(f"{CREATE}('temporary', 'wal2json', true); CREATE TABLE t (id int)")
        session.execute("BEGIN; INSERT INTO t VALUES (1)")
        self.assert_fails(db, "SELECT pg_drop_replication_slot('temporary')", "55006")
        self.assert_fails(db, f"SET statement_timeout = 100; {CREATE}('unfinished', 'wal2json')", "57014")
        session.connection.close()
        db.until("SELECT count(*) FROM pg_replication_slots", 0)
        db.sql(f"{CREATE}('temporary', 'wal2json'); {CREATE}('unfinished', 'wal2json')")

    def test_a_statement_that_has_consumed_changes_is_not_retried(self):
        db = self.with_slot(self.phantom)
        db.sql("INSERT INTO t VALUES (1)")
        blocker = self.session(db)
        consumer = self.session(db, options="-c default_transaction_isolation=serializable")
        consumer.execute("""CREATE FUNCTION consume() RETURNS void LANGUAGE sql
            AS $$ SELECT count(*) FROM pg_logical_slot_get_changes('s', NULL, NULL); UPDATE t SET v = 'second' $$""")
        blocker.execute("BEGIN; UPDATE t SET v = 'first'")
        with ThreadPoolExecutor() as pool:
            consuming = pool.submit(outcome, consumer, "SELECT consume()")
            db.until("SELECT count(*) FROM pg_locks WHERE NOT granted", 1)
            blocker.execute("COMMIT")
            self.assertEqual(consuming.result(), "40001")

    @long
    def test_a_consumer_that_stops_reading_loses_its_slot_and_delays_no_commit(self):
        node = self.enterContext(Phantom("--set=max_slot_wal_keep_size=6MB"))
        db = self.with_slot(node.admin)
        db.sql("ALTER SYSTEM SET max_replication_slots = 1")
        db.sql("SELECT pg_reload_conf()")
        self.assert_fails(db, f"{CREATE}('second', 'wal2json')", "53400")
        stalled = walsender(self, db, options="-c wal_sender_timeout=0")
        stalled.start_replication("s")
        for number in range(24):
            db.sql("INSERT INTO t VALUES (%s, %s)", number, os.urandom(1 << 19).hex())
        db.until("SELECT wal_status = 'lost' AND NOT active FROM pg_replication_slots")
        self.assert_fails(db, "SELECT * FROM pg_changes('s')", "55000")
        eventually("the metric", lambda: 'phantomdb_slot_lost{slot="s"} 1' in node.get("/metrics"))
        db.sql(f"SELECT pg_drop_replication_slot('s'); {CREATE}('s', 'wal2json'); DELETE FROM t WHERE id = 0")
        self.assertEqual(db.sql("SELECT operation FROM pg_changes('s')"), [("delete",)])

    def test_a_dry_run_sends_no_message(self):
        db = self.with_slot(self.phantom)
        dry_run = "BEGIN; SET LOCAL phantomdb.dry_run = on; SELECT pg_logical_emit_message({}, 'test', ''); ROLLBACK"
        db.sql(dry_run.format("true"))
        self.assert_fails(db, dry_run.format("false"), "25001")
        self.assertEqual(db.sql("SELECT * FROM pg_changes('s')"), [])

    def test_a_slot_survives_a_crash_but_not_a_restore(self):
        node, identifier = self.enterContext(Phantom()), "SELECT system_identifier FROM pg_control_system()"
        db = self.with_slot(node.admin)
        self.session(db).execute(f"{CREATE}('temporary', 'wal2json', true); INSERT INTO t VALUES (1)")
        changes = db.sql("SELECT * FROM pg_changes('s')")
        node.restart()
        self.assertEqual(db.sql("SELECT * FROM pg_changes('s')"), changes)
        slots = db.sql("SET phantom.postgres_version = 18; SELECT slot_name, failover FROM pg_replication_slots")
        self.assertEqual(slots, [("s", True)])

        db.sql(f"BACKUP CLUSTER TO '{node.directory}/backups'")
        restored = Phantom()
        self.program(BINARY, "restore", "--from", node.directory / "backups", "--data-dir", restored.data)
        copy = self.enterContext(restored).admin
        self.assertEqual(copy.sql("SELECT slot_name FROM pg_replication_slots"), [])
        self.assertNotEqual(copy.value(identifier), db.value(identifier))

    def test_a_slot_ends_with_its_database(self):
        dropped = self.with_slot(self.database(shared(Phantom)))
        self.phantom.sql(f"DROP DATABASE {dropped.name}")
        self.assertEqual(self.phantom.sql("TABLE pg_replication_slots"), [])
        self.with_slot(self.phantom)

    @long
    def test_a_recovery_with_data_loss_invalidates_older_slots(self):
        cluster = self.enterContext(Cluster(3))
        survivor = cluster.leader()
        db = self.with_slot(survivor.admin)
        for node in cluster.nodes:
            node.kill()
        self.program(BINARY, "recover", "--data-dir", survivor.data, "--accept-data-loss")
        survivor.restart()
        self.assertIn("data loss", self.assert_fails(db, "SELECT * FROM pg_changes('s')", "55000"))
        db.sql(f"{CREATE}('newer', 'wal2json')")
        eventually("the metric", lambda: 'phantomdb_slot_lost{slot="newer"} 0' in survivor.get("/metrics"))
