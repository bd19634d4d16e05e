"""As whom a subscription logs in and writes, and the origins of programs that apply changes themselves."""

import contextlib

from databases import shared
from selection import long, short
from servers import POSTGRES_18, Cluster, Phantom, Postgres
from subscriber import PROGRESS, SubscriberCase

KEYED = "CREATE TABLE t (id int PRIMARY KEY)"
ORIGIN = "SELECT pg_replication_origin"


class Roles(SubscriberCase):
    def setUp(self) -> None:
        self.owner, self.subscriber = f"owner_{self.target.name}", f"subscriber_{self.target.name}"
        self.target.sql(f"""CREATE ROLE {self.owner}; CREATE ROLE {self.subscriber} IN ROLE pg_create_subscription;
            ALTER DATABASE {self.target.name} SET phantom.postgres_version = 18;
            GRANT CREATE ON DATABASE {self.target.name} TO {self.subscriber}""")

    def as_subscriber(self, *statements: str) -> None:
        with contextlib.closing(self.target.connect()) as session, session.cursor() as cursor:
            for statement in (f"SET ROLE {self.subscriber}", *statements):
                cursor.execute(statement)

    @short
    def test_an_owners_code_stays_with_the_owner(self) -> None:
        self.both(f"{KEYED}; CREATE TABLE other (id int PRIMARY KEY)")
        self.target.sql(f"""CREATE TABLE seen (entry text); GRANT INSERT ON seen TO {self.owner};
            ALTER TABLE t OWNER TO {self.owner};
            ALTER TABLE other ADD writer text DEFAULT current_user || current_setting('search_path');
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                PERFORM set_config('search_path', 'public', false);
                BEGIN RESET ROLE; EXCEPTION WHEN insufficient_privilege THEN NULL; END;
                INSERT INTO public.seen VALUES (TG_NAME || ' ' || current_user); RETURN NULL; END $$;
            CREATE TRIGGER at_once AFTER INSERT OR TRUNCATE ON t EXECUTE FUNCTION note();
            CREATE CONSTRAINT TRIGGER later AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();
            ALTER TABLE t ENABLE ALWAYS TRIGGER at_once, ENABLE ALWAYS TRIGGER later""")
        self.source.sql("INSERT INTO t VALUES (1)")
        self.subscribe()
        self.assert_follows("t")
        self.source.sql("TRUNCATE t, other; INSERT INTO other VALUES (1); INSERT INTO t VALUES (2); INSERT INTO other VALUES (2)")
        self.assert_follows("t")
        expected = [(f"at_once {self.owner}", 3), (f"later {self.owner}", 2)]
        self.assertEqual(self.target.sql("SELECT entry, count(*) FROM seen GROUP BY 1 ORDER BY 1"), expected)
        self.assertEqual(self.target.sql("SELECT DISTINCT writer FROM other"), [("postgres",)])

        self.target.sql("ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
        self.source.sql("DELETE FROM t")
        self.assertIn("row-level security", self.await_error("0A000", "public.t"))
        self.target.sql("ALTER SUBSCRIPTION s SET (run_as_owner = true)")
        self.assert_follows("t")

    def test_a_member_of_pg_create_subscription(self) -> None:
        self.both(KEYED)
        self.target.sql(f"ALTER TABLE t OWNER TO {self.owner}")
        self.source.sql(f"""CREATE ROLE {self.subscriber} LOGIN REPLICATION PASSWORD 'secret';
            GRANT SELECT ON t TO {self.subscriber};
            CREATE PUBLICATION p FOR TABLE t; INSERT INTO t VALUES (1)""")
        trusted, asked = (self.source.url.replace("postgres@", f"{role}:secret@") for role in ("postgres", self.subscriber))
        create = "CREATE SUBSCRIPTION s CONNECTION '{}' PUBLICATION p WITH (disable_on_error)"
        with self.assertRaisesRegex(Exception, "does not request a password"):
            self.as_subscriber(create.format(trusted))
        self.as_subscriber(create.format(asked))
        self.assertIn("cannot SET ROLE", self.await_error("42501", "public.t"))
        self.target.until(f"SELECT state {PROGRESS}", "disabled")
        self.target.sql(f"GRANT {self.owner} TO {self.subscriber}")
        self.as_subscriber("ALTER SUBSCRIPTION s ENABLE")
        self.assert_follows("t")
        self.source.sql("INSERT INTO t VALUES (2)")
        self.assert_follows("t")
        counters = "SELECT sync_error_count, stats_reset IS NULL FROM pg_stat_subscription_stats"
        self.assertEqual(self.target.sql(counters), [(1, True)])
        self.target.sql("SELECT pg_stat_reset_subscription_stats(NULL)")
        self.assertEqual(self.target.sql(counters), [(0, False)])
        self.as_subscriber("DROP SUBSCRIPTION s")

    @long
    def test_failover_reaches_the_slot(self) -> None:
        self.source = self.cleaned(self.enterClassContext(Postgres(programs=POSTGRES_18)))
        self.subscribe("failover")
        self.assertTrue(self.source.value("SELECT failover FROM pg_replication_slots"))
        self.assert_fails(self.target, "ALTER SUBSCRIPTION s SET (failover = false)", "55000")
        self.target.sql("ALTER SUBSCRIPTION s DISABLE")
        self.source.until("SELECT NOT active FROM pg_replication_slots")
        self.target.sql("ALTER SUBSCRIPTION s SET (failover = false)")
        self.assertFalse(self.source.value("SELECT failover FROM pg_replication_slots"))


class Origins(SubscriberCase):
    @short
    def test_origin_none_leaves_out_what_an_origin_wrote(self) -> None:
        self.source, name = self.cleaned(shared(Phantom)), f"o_{self.target.name}"
        self.both(KEYED)
        self.subscribe("origin = none, copy_data = false")
        with contextlib.closing(self.source.connect()) as session, session.cursor() as cursor:
            cursor.execute(f"{ORIGIN}_create(%s); {ORIGIN}_session_setup(%s)", (name, name))
            self.assertIn(
                "is already active for PID", self.assert_fails(self.source, f"{ORIGIN}_session_setup('{name}')", "55006")
            )
            cursor.execute("BEGIN; INSERT INTO t VALUES (1)")
            with self.assertRaisesRegex(Exception, "after a transaction has written"):
                cursor.execute(f"{ORIGIN}_session_reset()")
            for statement in ("ROLLBACK", "INSERT INTO t VALUES (2)", f"{ORIGIN}_session_reset()", "INSERT INTO t VALUES (3)"):
                cursor.execute(statement)
        self.assert_follows()
        self.assertEqual(self.target.sql("TABLE t"), [(3,)])

    def test_a_subscription_goes_on_where_its_origin_is(self) -> None:
        self.both(KEYED)
        self.subscribe("copy_data = false")
        origin = self.target.value(f"SELECT 'pg_' || subid {PROGRESS}")
        self.assert_fails(self.target, f"{ORIGIN}_advance('{origin}', '0/1')", "55006")
        self.target.sql("ALTER SUBSCRIPTION s DISABLE")
        self.source.sql("INSERT INTO t VALUES (1)")
        self.mark()
        position = self.source.value("SELECT pg_current_wal_insert_lsn()")
        self.source.sql("INSERT INTO t VALUES (2)")
        self.target.sql(f"{ORIGIN}_advance(%s, %s)", origin, position)
        self.assertEqual(self.target.value(f"{ORIGIN}_progress(%s, true)", origin), position)
        self.target.sql("ALTER SUBSCRIPTION s ENABLE")
        self.assert_follows()
        self.assertEqual(self.target.sql("TABLE t"), [(2,)])

    def test_a_position_survives_a_failover(self) -> None:
        cluster = self.enterContext(Cluster(3, *Cluster.SPREAD))
        leader = cluster.leader()
        gateway = next(node for node in cluster.nodes if node is not leader)
        gateway.admin.sql(f"{KEYED}; {ORIGIN}_create('o')")
        with contextlib.closing(gateway.admin.connect()) as session, session.cursor() as cursor:
            cursor.execute(f"{ORIGIN}_session_setup('o')")
            self.assert_fails(leader.admin, f"{ORIGIN}_drop('o')", "55006")
            cursor.execute(f"BEGIN; INSERT INTO t VALUES (1); {ORIGIN}_xact_setup('0/10', now()); COMMIT")
            cursor.execute(f"BEGIN; INSERT INTO t VALUES (2); {ORIGIN}_xact_setup('0/20', now())")
            leader.kill()
        cluster.admin.until(f"{ORIGIN}_session_setup('o'); {ORIGIN}_session_progress(true)", "0/10")
        self.assertEqual(cluster.admin.sql("TABLE t"), [(1,)])
