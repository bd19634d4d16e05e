"""The same statements give the same pgoutput messages here and on PostgreSQL. SEED=N generates other transactions."""

import contextlib
import io
import itertools
import os
import random
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg2
from databases import Case, shared
from selection import LONG, long
from servers import POSTGRES_15, Cluster, Database, Phantom, eventually
from stream import UNCHANGED, Message, messages
from transactions import ORDERED, SCHEMA, SELECTIONS, UNORDERED, transaction

SLOT = "captured"
CREATE_SLOT = f"SELECT pg_create_logical_replication_slot('{SLOT}', 'pgoutput')"
EVERYTHING = "CREATE PUBLICATION everything FOR ALL TABLES"
LARGE = "(SELECT string_agg(md5(i::text), '' ORDER BY i) FROM generate_series(1, 3000) i)"


def canonical(stream: Iterable[Message]) -> list[Message]:
    result: list[Message] = []
    start = 0
    for message in stream:
        if message[:3] == ("M", 1, ORDERED):
            result[start:] = sorted(result[start:], key=repr)
        result.append(message)
        if message[:3] == ("M", 1, UNORDERED):
            start = len(result)
    return result


def sqlstate(cursor: Any, text: str) -> str | None:
    try:
        cursor.execute(text)
    except psycopg2.Error as error:
        cursor.execute("ROLLBACK")
        return str(error.pgcode)
    return None


def new_rows(database: Database) -> list[tuple[Any, ...]]:
    return [it[-1][1] for it in messages(database, SLOT, "everything") if it[0] in "IU"]


class Capture(Case):
    def cursor(self, database: Database) -> Any:
        return self.enterContext(contextlib.closing(database.connect())).cursor()

    def on_both(self, *texts: str) -> None:
        for database, text in itertools.product((self.phantom, self.postgres), texts):
            database.sql(text)

    def assert_same_stream(self, publications: str = "everything", binary: bool = False) -> list[Message]:
        ours, theirs = (canonical(messages(it, SLOT, publications, binary)) for it in (self.phantom, self.postgres))
        for at, (our, their) in enumerate(itertools.zip_longest(ours, theirs)):
            if our != their:
                self.fail(f"message {at} of {publications} is\n{our}, not\n{their}, after\n{ours[:at][-3:]}")
        self.assertTrue(ours)
        return ours

    def compare_generated(self, count: int) -> None:
        self.on_both(SCHEMA, CREATE_SLOT)
        rng = random.Random(int(os.environ.get("SEED", "1")))
        ours = [self.cursor(Database([port], self.phantom.name)) for port in self.phantom.ports]
        theirs = self.cursor(self.postgres)
        for cursor in itertools.islice(itertools.cycle(ours), count):
            for text in transaction(rng):
                self.assertEqual(sqlstate(cursor, text), sqlstate(theirs, text), text)
        # PostgreSQL decodes only what a commit has flushed.
        self.on_both("INSERT INTO audit VALUES ('end')")
        for publications in SELECTIONS:
            self.assert_same_stream(publications)
        self.assertEqual({it[0] for it in self.assert_same_stream(binary=True)}, set("BCIUDTM"))

    def test_generated_transactions(self) -> None:
        self.compare_generated(10_000 if LONG else 300)

    @long
    def test_spread_cluster(self) -> None:
        self.phantom = self.database(self.enterContext(Cluster(3, *Cluster.SPREAD)))
        self.compare_generated(500)
        for n, port in enumerate(self.phantom.ports):
            large = f"CREATE TABLE large{n} AS SELECT i, repeat('x', 1000) FROM generate_series(1, 11000) i"
            Database([port], self.phantom.name).sql(large)
            self.postgres.sql(large)
            self.on_both(f"DROP TABLE large{n}")
        self.assert_same_stream()

    def test_bulk_loads_keep_their_order(self) -> None:
        tree = "CREATE TABLE tree (LIKE t INCLUDING ALL) PARTITION BY LIST (id); CREATE TABLE leaf PARTITION OF tree DEFAULT"
        self.on_both("CREATE TABLE t (id int PRIMARY KEY, note text, n int DEFAULT 4)", tree, EVERYTHING, CREATE_SLOT)
        self.on_both("INSERT INTO t SELECT -i, i FROM generate_series(1, 11000) i")
        lines = f"3\tc\n1\t\\N\n2\t{random.Random(1).randbytes(50_000).hex()}\n"
        for cursor in map(self.cursor, (self.phantom, self.postgres)):
            for table, end in itertools.product(("t", "tree"), ("ROLLBACK TO s; COMMIT", "COMMIT")):
                cursor.execute("BEGIN; INSERT INTO t VALUES (0); DELETE FROM t WHERE id = 0; SAVEPOINT s")
                cursor.copy_expert(f"COPY {table} (id, note) FROM STDIN", io.StringIO(lines))
                cursor.execute(end)
        self.assert_same_stream()

    def test_out_of_line_values_are_sent_whole(self) -> None:
        self.on_both("CREATE TABLE t (id int PRIMARY KEY, n int, body text)", EVERYTHING, CREATE_SLOT)
        self.on_both(f"INSERT INTO t VALUES (1, 1, {LARGE})", "UPDATE t SET n = 2", "UPDATE t SET id = 2")
        self.on_both("ALTER TABLE t REPLICA IDENTITY FULL", "UPDATE t SET n = 3", "DELETE FROM t")
        ours, theirs = (repr(list(messages(it, SLOT, "everything"))) for it in (self.phantom, self.postgres))
        body = self.postgres.value(f"SELECT {LARGE}")
        self.assertEqual(ours.replace(body, "…"), theirs.replace(body, "…").replace(UNCHANGED, "…"))

    def test_a_reader_behind_the_gc_ttl_has_the_old_definitions(self) -> None:
        node = self.enterContext(Phantom("--gc-ttl=1s"))
        self.phantom = node.admin
        types = "CREATE SCHEMA s; CREATE TYPE s.mood AS ENUM ('sad'); CREATE TYPE s.pair AS (a int, b s.mood)"
        table = "CREATE TABLE s.t (id serial PRIMARY KEY, n int DEFAULT 1, moods s.mood[] DEFAULT '{sad}', pair s.pair)"
        self.on_both(types, table, EVERYTHING, CREATE_SLOT, "INSERT INTO s.t (pair) VALUES ('(1,sad)')")
        for ddl in (
            "ALTER TYPE s.mood RENAME VALUE 'sad' TO 'blue'",
            "ALTER TYPE s.pair ADD ATTRIBUTE c int",
            "ALTER TABLE s.t ALTER n TYPE text",
            "ALTER TABLE s.t RENAME n TO m",
            "ALTER TABLE s.t DROP m, ADD n date DEFAULT '2020-01-01'",
            "ALTER TABLE s.t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, n)",
            "CREATE INDEX ON s.t (n)",
            "TRUNCATE s.t",
            "ALTER TABLE s.t RENAME TO u; CREATE TABLE s.t (LIKE s.u INCLUDING ALL)",
        ):
            self.on_both(ddl, "INSERT INTO s.t DEFAULT VALUES; UPDATE s.t SET id = -id WHERE abs(id) = 1")
        self.on_both("DROP SCHEMA s CASCADE; DROP PUBLICATION everything")
        past = f"BEGIN READ ONLY AS OF SYSTEM TIME '{self.phantom.value('SELECT now()')}'; SELECT 1; COMMIT"
        cursor = self.cursor(self.phantom)
        eventually("the history has expired", lambda: sqlstate(cursor, past) == "72000")
        self.phantom.sql("VACUUM")
        node.restart()
        self.assert_same_stream()

    def test_values_name_objects_that_were_dropped_since(self) -> None:
        self.on_both("CREATE SCHEMA s CREATE TABLE gone (); CREATE TEXT SEARCH CONFIGURATION s.words (COPY = simple)")
        self.on_both(EVERYTHING, CREATE_SLOT, "CREATE TABLE t AS SELECT 's.gone'::regclass, 's.words'::regconfig")
        self.on_both("DROP SCHEMA s CASCADE")
        self.assert_same_stream()

    def test_a_new_slot_waits_for_new_tables_and_messages(self) -> None:
        self.phantom.sql(EVERYTHING)
        pool = self.enterContext(ThreadPoolExecutor())
        writer = self.cursor(self.phantom)
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
        for unlogged in ("CREATE TABLE t AS SELECT 1 AS id", "SELECT pg_logical_emit_message(true, 'first', '')"):
            writer.execute(f"BEGIN; {unlogged}")
            created = pool.submit(self.phantom.sql, CREATE_SLOT)
            self.phantom.until(waiting, 1)
            writer.execute("INSERT INTO t VALUES (2); COMMIT")
            created.result()
            writer.execute("INSERT INTO t VALUES (3)")
            self.assertEqual(new_rows(self.phantom), [("3",)])
            writer.execute("SELECT pg_drop_replication_slot(%s)", [SLOT])

    @long
    def test_more_ddl_than_a_reader_keeps_in_memory(self) -> None:
        self.on_both("CREATE TABLE t (c0 int)", EVERYTHING, CREATE_SLOT)
        for cursor, n in itertools.product(map(self.cursor, (self.phantom, self.postgres)), range(1100)):
            cursor.execute(f"INSERT INTO t VALUES ({n}); ALTER TABLE t RENAME c{n} TO c{n + 1}")
        self.assert_same_stream()

    def test_older_plans_and_snapshots_log_their_changes(self) -> None:
        self.phantom.sql("CREATE TABLE t (id int); CREATE PUBLICATION everything")
        first, second = self.cursor(self.phantom), self.cursor(self.phantom)
        begin = "PREPARE p AS INSERT INTO t VALUES ($1); EXECUTE p (0); COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t"
        first.execute(begin)
        self.phantom.sql(CREATE_SLOT)
        second.execute(begin)
        self.phantom.sql("ALTER PUBLICATION everything ADD TABLES IN SCHEMA public")
        first.execute("EXECUTE p (1); COMMIT")
        second.execute("EXECUTE p (2); COMMIT; EXECUTE p (3)")
        self.assertEqual(new_rows(self.phantom), [("1",), ("2",), ("3",)])

    def test_publications_must_exist_and_agree_on_columns(self) -> None:
        publications = "CREATE PUBLICATION a FOR TABLE t (a); CREATE PUBLICATION b FOR TABLE t"
        self.on_both("CREATE TABLE t (a int, b int)", publications, CREATE_SLOT, "INSERT INTO t VALUES (1, 2)", EVERYTHING)
        for database in (self.phantom, self.postgres):
            for names, code in (("a,b", "0A000"), ("everything", "42704")):
                with self.assertRaises(psycopg2.Error) as caught:
                    list(messages(database, SLOT, names))
                self.assertEqual(caught.exception.pgcode, code)

    def test_pg_dump_and_psql_show_publications(self) -> None:
        def shown(database: Database) -> list[str]:
            dump = self.program(POSTGRES_15 / "pg_dump", "--schema-only", database.url)
            commands = [f"--command={it}" for it in (r"\dRp", r"\dRp+", r"\d plain", r"\dn other")]
            screens = self.program(POSTGRES_15 / "psql", "-X", *commands, database.url)
            return sorted(line for line in dump.splitlines() if "PUBLICATION" in line) + screens.splitlines()

        self.on_both(SCHEMA, "COMMENT ON PUBLICATION listed IS 'some columns'")
        expected = shown(self.postgres)
        self.assertEqual(shown(self.phantom), expected)
        dump = self.program(POSTGRES_15 / "pg_dump", self.phantom.url)
        copy = self.database(shared(Phantom))
        self.program(POSTGRES_15 / "psql", "-X", "--set=ON_ERROR_STOP=1", copy.url, stdin=dump)
        self.assertEqual(shown(copy), expected)
