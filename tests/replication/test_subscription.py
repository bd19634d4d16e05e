"""PhantomDB copies and follows a publisher."""

import contextlib

from databases import shared
from selection import long, short
from servers import POSTGRES_18, Cluster, Phantom, Postgres
from subscriber import PROGRESS, SubscriberCase

TOASTED = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 300) n)"
KEYED = "CREATE TABLE t (id int PRIMARY KEY, v text)"


class Changes(SubscriberCase):
    def check_types(self, options: str) -> None:
        self.both("""CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('a', 'b'); CREATE TYPE pair AS (x int, y text);
            CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE SCHEMA "O'dd";
            CREATE TABLE "O'dd"."a""b" (id citext PRIMARY KEY, "select" text, n numeric(8, 2), f float8, z timestamptz,
                i interval, b bytea, j jsonb, a text[], m mood, p pair, d positive, c char(3), bits bit(3),
                g int GENERATED ALWAYS AS (d * 2) STORED)""")
        table = '"O\'dd"."a""b"'
        insert = rf"""INSERT INTO {table} VALUES (%s, E'\\.\n\té''', 1.5, 1 / 3.0, '2020-03-04 05:06+07', '-1 day +2 s', '\x00ff',
            '{{"a": [1]}}', '{{NULL,"NULL"}}', 'b', '(1,)', 4, 'ab', '101')"""
        self.source.sql(insert, "Copied")
        self.subscribe(options)
        self.assert_follows(table)
        self.source.sql(insert, "Streamed")
        self.source.sql(f"""INSERT INTO {table} (id) VALUES ('null'), ('gone'); DELETE FROM {table} WHERE id = 'GONE';
            UPDATE {table} SET id = upper(id), d = 5 WHERE id = 'copied'""")
        self.assert_follows(table)

    def test_types_in_text(self):
        self.check_types("binary = false")

    def test_types_in_binary(self):
        self.check_types("binary")

    @short
    def test_rows_are_found_by_each_replica_identity(self):
        self.both("""CREATE TABLE toast (id int PRIMARY KEY, n int, v text);
            CREATE TABLE indexed (id int NOT NULL UNIQUE, v int);
            ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id_key;
            CREATE TABLE keyless (n numeric, j json, v text, p point DEFAULT '(1,2)');
            ALTER TABLE keyless REPLICA IDENTITY FULL; CREATE INDEX ON keyless USING gist (p); CREATE INDEX ON keyless (n);
            CREATE TABLE shifted (id int PRIMARY KEY DEFERRABLE, v int); ALTER TABLE shifted REPLICA IDENTITY FULL;
            CREATE TABLE counted (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int GENERATED ALWAYS AS IDENTITY, v text);
            CREATE TABLE nothing (); ALTER TABLE nothing REPLICA IDENTITY FULL""")
        self.source.sql("INSERT INTO nothing DEFAULT VALUES")
        self.subscribe()
        self.assert_follows("nothing")
        self.source.sql(f"""INSERT INTO toast VALUES (1, 1, {TOASTED}); UPDATE toast SET n = 2; UPDATE toast SET id = 2;
            INSERT INTO indexed VALUES (1, 1), (2, 2); UPDATE indexed SET id = 3 WHERE v = 1; DELETE FROM indexed WHERE v = 2;
            INSERT INTO keyless VALUES (1.0, NULL, NULL), (1.00, NULL, NULL), (2, '{{}}', {TOASTED});
            INSERT INTO keyless SELECT NULL, '[]' FROM generate_series(1, 4);
            DELETE FROM keyless WHERE n::text = '1.00'; UPDATE keyless SET n = 3 WHERE n = 2;
            DELETE FROM keyless WHERE ctid = (SELECT ctid FROM keyless WHERE n IS NULL LIMIT 1);
            UPDATE keyless SET v = 'one' WHERE ctid = (SELECT ctid FROM keyless WHERE n IS NULL LIMIT 1);
            INSERT INTO shifted VALUES (1, 1), (2, 2), (3, 3); UPDATE shifted SET id = id + 1;
            INSERT INTO counted (v) VALUES ({TOASTED}), ('a'); UPDATE counted SET v = 'b' WHERE id = 2;
            UPDATE counted SET n = DEFAULT; UPDATE counted SET id = DEFAULT WHERE id = 1; UPDATE counted SET v = v;
            INSERT INTO nothing DEFAULT VALUES""")
        self.assert_follows("toast", "indexed", "keyless", "shifted", "counted", "nothing")

    def test_a_row_without_a_key_is_changed_after_a_local_update(self):
        self.source.sql("CREATE TABLE t (v text); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES ('old')")
        self.target.sql("CREATE TABLE t (v text, own int)")
        self.subscribe()
        self.target.until("SELECT v FROM t", "old")
        with contextlib.closing(self.target.connect()) as local, local.cursor() as cursor:
            cursor.execute("BEGIN; UPDATE t SET own = 1")
            self.source.sql("UPDATE t SET v = 'new'")
            self.target.until("SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)")
            cursor.execute("COMMIT")
        self.target.until("SELECT v || own FROM t", "new1")

    def test_foreign_keys_and_ordinary_triggers_do_not_fire(self):
        self.both(f"{KEYED}; CREATE TABLE child (id serial PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE)")
        self.target.sql("""CREATE TABLE fired (name text);
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
                AS 'BEGIN INSERT INTO public.fired VALUES (TG_NAME); RETURN NULL; END';
            CREATE TRIGGER ordinary AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION note();
            CREATE TRIGGER replica AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION note();
            ALTER TABLE t ENABLE REPLICA TRIGGER replica; SELECT setval('child_id_seq', 9)""")
        self.source.sql("INSERT INTO t VALUES (1); INSERT INTO child (t) VALUES (1), (1); ANALYZE child")
        self.subscribe("copy_workers = 1")
        self.assert_follows("t", "child")
        self.source.sql("INSERT INTO t VALUES (2); DELETE FROM t; TRUNCATE t RESTART IDENTITY CASCADE; INSERT INTO t VALUES (3)")
        self.assert_follows("t", "child", "(SELECT last_value, is_called FROM child_id_seq)")
        self.assertEqual(self.target.sql("TABLE fired"), [("replica",)] * 3)

    def test_nothing_forbids_a_truncate(self):
        self.both(f"""{KEYED}; CREATE TABLE parts (id int PRIMARY KEY REFERENCES t) PARTITION BY RANGE (id);
            CREATE TABLE part PARTITION OF parts DEFAULT; CREATE TABLE ranked (id int PRIMARY KEY, n int UNIQUE DEFERRABLE)""")
        self.source.sql("INSERT INTO t VALUES (1); INSERT INTO parts VALUES (1); INSERT INTO ranked VALUES (1, 1), (2, 2)")
        self.subscribe()
        self.assert_follows("parts")
        self.source.sql(
            "UPDATE ranked SET n = n + 1; SET CONSTRAINTS ALL IMMEDIATE; TRUNCATE t, parts, ranked; INSERT INTO t VALUES (2)"
        )
        self.assert_follows("t", "parts", "ranked")

    def test_filters_partitions_and_other_columns(self):
        self.both("""CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
            CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10); CREATE TABLE high PARTITION OF parts DEFAULT;
            CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE derived (PRIMARY KEY (id)) INHERITS (parent)""")
        self.target.sql("CREATE TABLE t (own int DEFAULT 7, v text, id bigint PRIMARY KEY)")
        self.source.sql("""CREATE TABLE t (id int PRIMARY KEY, secret text, v text);
            INSERT INTO t SELECT n, 'x', n FROM generate_series(1, 9) n; INSERT INTO parts VALUES (1), (20);
            INSERT INTO parent VALUES (1); INSERT INTO derived VALUES (1);
            CREATE PUBLICATION p FOR TABLE t (id, v) WHERE (id < 3), parts, parent WITH (publish_via_partition_root);
            CREATE PUBLICATION "Q'" FOR TABLE t (id, v) WHERE (id > 7), low""")
        self.target.sql('CREATE SUBSCRIPTION s CONNECTION %s PUBLICATION p, "Q\'"', self.source.url)
        self.assert_follows("parts", "parent")
        self.source.sql("UPDATE t SET id = 10 WHERE id = 5; UPDATE parts SET id = 30 WHERE id = 1; DELETE FROM ONLY parent")
        self.assert_follows("low", "high", "parent")
        self.assertEqual(
            self.target.sql("TABLE t ORDER BY id"), [(7, "1", 1), (7, "2", 2), (7, "8", 8), (7, "9", 9), (7, "5", 10)]
        )

    def test_a_conflict_stops_at_its_transaction_until_skip(self):
        self.both(KEYED)
        self.target.sql("INSERT INTO t VALUES (2, 'local')")
        self.subscribe("enabled = false, copy_data = false, disable_on_error")
        for values in ("(1)", "(4), (2)", "(3)"):
            self.source.sql(f"INSERT INTO t VALUES {values}")
        self.source.sql("UPDATE t SET v = 'missing' WHERE id = 4")
        self.target.sql("ALTER SUBSCRIPTION s ENABLE")
        self.assertIn("Key (id)=(2)", self.await_error("23505", "public.t"))
        self.target.until(f"SELECT state {PROGRESS}", "disabled")
        self.assertEqual(self.target.sql("SELECT id FROM t ORDER BY id"), [(1,), (2,)])
        self.assert_fails(self.target, "ALTER SUBSCRIPTION s SKIP (lsn = '0/1')", "22023")
        self.target.sql("ALTER SUBSCRIPTION s SKIP (lsn = %s)", self.target.value(f"SELECT error_lsn {PROGRESS}"))
        self.target.sql("ALTER SUBSCRIPTION s ENABLE")
        self.assert_follows()
        self.assertEqual(self.target.sql("TABLE t ORDER BY id"), [(1, None), (2, "local"), (3, None)])
        shown = "SELECT subskiplsn, apply_error_count FROM pg_subscription JOIN pg_stat_subscription_stats ON subid = oid"
        self.assertEqual(self.target.sql(shown), [("0/0", 1)])

    def test_a_new_column_stops_it_until_the_target_has_it(self):
        self.both(KEYED)
        self.subscribe("copy_data = false")
        self.source.sql("INSERT INTO t VALUES (1); ALTER TABLE t ADD extra int; INSERT INTO t VALUES (2, 'b', 3)")
        self.assertIn('"extra"', self.await_error("55000", "public.t"))
        self.target.sql("ALTER TABLE t ADD extra int")
        self.assert_follows("t")
        self.assertEqual(self.target.sql(f"SELECT state, error_code {PROGRESS}"), [("streaming", None)])

    def test_stop_lsn_refresh_and_drop(self):
        self.both(f"{KEYED}; CREATE TABLE later (id int REFERENCES t)")
        self.subscribe("stop_lsn = '0/1'", "TABLE t")
        self.target.until(f"SELECT state {PROGRESS}", "stopped")
        self.source.sql("INSERT INTO t VALUES (1)")
        stop = self.mark()
        self.source.sql("INSERT INTO t VALUES (2)")
        self.target.sql("ALTER SUBSCRIPTION s SET (stop_lsn = %s)", stop)
        self.target.until(f"SELECT state {PROGRESS}", "stopped")
        self.assertEqual(self.target.sql("SELECT id FROM t"), [(1,)])

        # The copy of `later` contains these changes, which the stream has yet to send.
        self.source.sql("ALTER PUBLICATION p ADD TABLE later")
        self.source.sql("TRUNCATE t, later; INSERT INTO t VALUES (3); INSERT INTO later VALUES (3)")
        self.target.sql("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
        self.target.until("SELECT string_agg(srsubstate::text, '' ORDER BY srrelid) FROM pg_subscription_rel", "rs")
        self.target.sql("ALTER SUBSCRIPTION s SET (stop_lsn = NONE)")
        self.assert_follows("t", "later")

        self.assertTrue(self.target.value("SELECT pg_terminate_backend(pid) FROM pg_stat_subscription"))
        self.source.sql("INSERT INTO later VALUES (3)")
        self.assert_follows("later")
        self.target.sql("DROP SUBSCRIPTION s")
        self.assertEqual(self.source.sql("SELECT 1 FROM pg_replication_slots WHERE slot_name = 's'"), [])


@long
class FromPostgres18(Changes):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Postgres(programs=POSTGRES_18))

    def setUp(self):
        self.source = self.cleaned(self.server)


@long
class FromPhantom(Changes):
    def setUp(self):
        self.source = self.cleaned(shared(Phantom))


@long
class IntoCluster(Changes):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, *Cluster.SPREAD))

    def setUp(self):
        leader = self.cluster.leader()
        self.target = self.cleaned(next(node for node in self.cluster.nodes if node is not leader))
