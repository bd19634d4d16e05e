"""What `import --check` reports, and what keeps a fallback working."""

from migration import MigrationCase
from selection import long
from servers import BINARY, POSTGRES_18, Cluster, Database, Postgres

TABLE = "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')"
STOPPED = "SELECT EXISTS (SELECT FROM pg_checks c WHERE c::text LIKE '%the fallback of slot {}%')"


class Check(MigrationCase):
    def test_only_real_problems_are_warnings(self) -> None:
        server = self.enterContext(Postgres("shared_preload_libraries=pg_stat_statements"))
        self.source, self.target = self.database(server), self.phantom
        self.source.sql(f"""CREATE EXTENSION pg_stat_statements; CREATE EXTENSION pgstattuple; CREATE SCHEMA app;
            CREATE TABLE app.t (id int PRIMARY KEY, during daterange, at timestamptz);
            CREATE INDEX overlap ON app.t USING gist (during); CREATE INDEX by_time ON app.t USING brin (at);
            CREATE INDEX by_block ON app.t USING brin (during);
            ALTER DATABASE {self.source.name} SET search_path = app, public""")
        for statement in [
            "INSERT INTO t VALUES (1)",
            "SELECT * FROM t WHERE at > now() - interval '1 day'",
            "CREATE TEMP TABLE own (n int); INSERT INTO own VALUES (1)",
            *["/* size */ SELECT tuple_len\nFROM pgstattuple('t'::regclass), t"] * 2,
        ]:
            self.source.sql(statement)
        printed = self.migrate("--check")
        index, statement = (line for line in printed.splitlines() if line.startswith("warning: "))
        self.assertIn('index "by_block" will not be used', index)
        self.assertIn("a statement would fail: function pgstattuple(regclass) does not exist", statement)
        self.assertIn("2 calls: /* size */ SELECT tuple_len FROM pgstattuple($1::regclass), t", printed)
        self.assertIn("extension pgstattuple only inspects", printed)
        self.assertEqual(self.source.value("SELECT count(*) FROM t"), 1)
        self.migrate()
        self.migrate("--cutover")


class Fallback(MigrationCase):
    def setUp(self) -> None:
        self.source, self.target = self.postgres, self.phantom

    def keep_fallback(self, code: int = 0) -> str:
        return self.migrate("--cutover", "--keep-fallback", code=code)

    def test_a_stopped_fallback_is_reported(self) -> None:
        self.source.sql(TABLE)
        self.migrate()
        self.keep_fallback()
        stopped = STOPPED.format(self.target.value("SELECT pubname FROM pg_publication"))
        self.target.until(stopped, expected=False)
        self.source.sql("BEGIN READ WRITE; INSERT INTO t VALUES (2, 'stray'); COMMIT")
        self.target.sql("INSERT INTO t VALUES (2, 'b')")
        self.target.until(stopped)
        self.assertIn("_fallback fails", self.migrate("--fall-back", code=1))
        self.source.sql("BEGIN READ WRITE; DELETE FROM t WHERE id = 2; COMMIT")
        self.source.until("SELECT v FROM t WHERE id = 2", "b")
        self.target.until(stopped, expected=False)
        self.migrate("--detach")

    def test_doctor_reports_a_disabled_fallback(self) -> None:
        self.source.sql(TABLE)
        self.migrate()
        self.keep_fallback()
        name = self.target.value("SELECT pubname FROM pg_publication")
        self.source.sql(f"BEGIN READ WRITE; ALTER SUBSCRIPTION {name} DISABLE; COMMIT")
        self.target.until(STOPPED.format(name))
        self.assertIn(f"{name} is not connected", self.program(BINARY, "doctor", "--url", self.target.url, code=1))
        self.target.sql("DELETE FROM t")
        self.assertIn("is disabled", self.migrate("--fall-back", code=1))
        self.migrate("--detach")

    def test_what_a_write_could_stop_is_refused(self) -> None:
        self.source.sql(f"""{TABLE}; CREATE TABLE keyless (id int, v json[]); ALTER TABLE keyless REPLICA IDENTITY FULL;
            CREATE TABLE parts (id int PRIMARY KEY REFERENCES t) PARTITION BY HASH (id);
            CREATE TABLE part PARTITION OF parts FOR VALUES WITH (MODULUS 1, REMAINDER 0);
            INSERT INTO keyless VALUES (1, '{{}}')""")
        self.migrate()
        self.assertIn("public.keyless has no primary key", self.keep_fallback(code=1))
        self.source.sql("TRUNCATE t, parts")
        for database in (self.source, self.target):
            database.sql("ALTER TABLE keyless ADD PRIMARY KEY (id)")
        self.assertIn("refers to public.t, so the fallback stops if you TRUNCATE it", self.keep_fallback())
        self.target.sql("UPDATE keyless SET v = ARRAY['1'::json]")
        self.migrate("--fall-back")
        self.assert_same("SELECT v::text FROM keyless")

    def test_another_encoding_is_refused(self) -> None:
        name = f"{self.source.name}_latin"
        self.source.sql(f"CREATE DATABASE {name} TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'")
        self.source = Database(self.source.ports, name)
        self.source.sql(TABLE)
        self.migrate()
        self.assertIn("its encoding LATIN1", self.keep_fallback(code=1))
        self.source.sql("DELETE FROM t")
        self.migrate("--cutover")

    def test_it_outlives_the_node_of_the_url(self) -> None:
        cluster = self.enterContext(Cluster(3))
        everywhere, node = self.database(cluster), cluster.leader()
        self.target = Database([node.port], everywhere.name)
        self.source.sql(TABLE)
        self.migrate()
        self.keep_fallback()
        node.kill()
        self.target = everywhere
        self.target.until("UPDATE t SET v = 'b' RETURNING true")
        self.source.until("SELECT v FROM t", "b")
        self.migrate("--fall-back")

    @long
    def test_forced_row_security_under_18(self) -> None:
        self.source = self.database(self.enterContext(Postgres(programs=POSTGRES_18)))
        self.pg_dump, owner = POSTGRES_18 / "pg_dump", f"owner_{self.source.name}"
        for database in (self.source, self.target):
            database.sql(f"CREATE ROLE {owner}")
        self.source.sql(f"{TABLE}; ALTER TABLE t OWNER TO {owner}, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
        self.migrate()
        self.keep_fallback()
        self.target.sql("UPDATE t SET v = 'b'")
        self.migrate("--fall-back")
        self.assert_same("TABLE t")
