"""`phantomdb import postgres://…`: its steps, and what can go wrong between them."""

import contextlib
import signal
import tarfile
import tempfile
from pathlib import Path

from databases import shared
from migration import MigrationCase
from servers import BINARY, Database, Phantom, Postgres

SHOP = Path(__file__).with_name("shop.sql").read_text()
SHOP_ROWS = [f"TABLE {name}" for name in ("customers", "orders", "audit", "events")]
NEW_ORDER = "INSERT INTO orders (customer, total) VALUES (1, 10) RETURNING id"
TABLE = "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')"


class Import(MigrationCase):
    def setUp(self) -> None:
        self.source, self.target = self.postgres, self.phantom
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def schema_file(self, text: str) -> tuple[str, str]:
        (self.directory / "schema.sql").write_text(text)
        return "--schema-file", str(self.directory / "schema.sql")

    def assert_says(self, printed: str, *texts: str) -> None:
        for text in texts:
            self.assertIn(text, printed)

    def test_there_and_back(self) -> None:
        self.source.sql(SHOP)
        self.assert_says(self.migrate(), "copied 8 rows of 5 tables", "building index public.orders_by_state")
        self.source.sql("UPDATE customers SET name = 'Bea' WHERE id = 1; DELETE FROM customers WHERE id = 2")
        self.assertIn("verified 7 rows of 5 tables", self.migrate("--verify"))
        self.assert_same(*SHOP_ROWS, "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public'")
        self.assert_same("SELECT convalidated, obj_description(oid) FROM pg_constraint WHERE conname = 'positive'")

        with contextlib.closing(self.source.connect()) as application:
            cutover = self.begin("--cutover", "--keep-fallback", until="sessions of postgres")
            application.cursor().execute(NEW_ORDER)
        self.finish(cutover)
        self.assert_fails(self.source, NEW_ORDER, "25006")
        self.assertEqual(self.target.sql("SELECT sum, nextval('unused') FROM grand_total"), [(9, 7)])
        self.assertEqual(self.target.value(NEW_ORDER), 4)
        self.assertEqual(self.target.value("INSERT INTO customers (name) VALUES ('Cy') RETURNING id"), 3)

        fallback = self.target.value("SELECT pubname FROM pg_publication")
        self.target.sql(f"{TABLE}; ALTER PUBLICATION {fallback} ADD TABLE t")
        self.source.sql("BEGIN READ WRITE; CREATE TABLE t (id int PRIMARY KEY, v text); COMMIT")
        self.assertIn("does not follow table public.t", self.migrate("--fall-back", code=1))
        with contextlib.closing(self.source.connect()) as operator:
            operator.cursor().execute("SET default_transaction_read_only = off")
            operator.cursor().execute(f"ALTER SUBSCRIPTION {fallback} REFRESH PUBLICATION")

        self.enterContext(contextlib.closing(self.target.connect()))
        self.migrate("--fall-back", "--disconnect")
        self.assert_same(*SHOP_ROWS, "TABLE t")
        self.assert_fails(self.target, NEW_ORDER, "25006")
        self.assertEqual((self.source.value("TABLE grand_total"), self.source.value(NEW_ORDER)), (19, 5))
        self.assert_detached()

    def test_problems_prevent_any_change(self) -> None:
        self.source.sql("""CREATE TABLE keyless (n int); CREATE EXTENSION tcn;
            CREATE TABLE late (id int PRIMARY KEY DEFERRABLE)""")
        self.target.sql(f"CREATE DATABASE {self.target.name}_en TEMPLATE template0 LOCALE 'en_US.UTF-8'")
        self.target.url += "_en"
        self.target.sql("CREATE SCHEMA mine; SELECT lo_create(0)")
        for options in (["--check"], []):
            printed = self.migrate(*options, code=1)
            self.assert_says(printed, "problem: public.keyless has no key", "problem: public.late has no key", '"tcn"')
            self.assert_says(printed, "already has large objects", "problem: locale differs", "LC_COLLATE 'C.UTF-8'")
        self.assertIsNone(self.target.value("SELECT to_regclass('keyless')"))
        self.assert_detached()

    def test_bad_arguments(self) -> None:
        for database in (self.source, self.target):
            database.sql(TABLE)
        self.assertIn("already has table public.t", self.migrate(code=1))
        self.assertIn("no import into this database", self.migrate("--cutover", code=1))
        self.assertIn("no options for files", self.migrate("--dry-run", code=1))
        self.assertIn("--cutover", self.migrate("--keep-fallback", code=2))
        self.assertIn("need its URL", self.migrate("--check", url="orders.csv", code=1))
        for text, message in [("/**/ commit;", "transaction control"), ("\\c x", "psql"), ("SELECT ';", "has no end")]:
            self.assertIn(message, self.migrate(*self.schema_file(text), code=1))
        self.pg_dump = self.directory / "absent"
        self.assertIn("needs pg_dump 15 or newer", self.migrate(code=1))
        self.target = self.source
        self.assertIn("must name a PhantomDB", self.migrate(code=1))

    def test_a_difference_undoes_the_cutover(self) -> None:
        self.source.sql(f"{TABLE}; CREATE TABLE unwanted (n int)")
        printed = self.migrate(*self.schema_file("CREATE TABLE public.t (v varchar, id bigint PRIMARY KEY);"))
        self.assertIn("public.unwanted is not in the schema", printed)
        self.target.sql("UPDATE t SET v = 'b'")
        printed = self.migrate("--cutover", code=1)
        self.assert_says(printed, "public.t differs: 1 row on the source, 1 in PhantomDB", "the cutover is undone")
        self.source.sql("UPDATE t SET v = 'c'; DELETE FROM unwanted")
        self.source.sql("ALTER TABLE t ALTER v SET NOT NULL")
        self.assertIn("TABLE t in public differs:", self.migrate("--cutover", code=1))
        printed = self.migrate("--cutover", "--verify", "--allow-difference", "TABLE t in public")
        self.assertIn("TABLE unwanted in public differs, as in the schema file", printed)
        self.assert_detached()

    def test_equal_definitions_may_print_differently(self) -> None:
        # PostgreSQL prints this condition in another way once it has restored it.
        self.source.sql("CREATE TABLE t (id int PRIMARY KEY, v varchar CHECK (v IN ('a', 'b')))")
        self.migrate()
        self.target.sql("ALTER TABLE t SET (columnar = on)")
        for database in (self.source, self.target):
            database.sql("CREATE INDEX ON t (id) WHERE v IN ('a', 'c')")
        self.migrate("--verify")
        self.source.sql("ALTER TABLE t DROP CONSTRAINT t_v_check")
        self.assertIn("TABLE t in public differs", self.migrate("--verify", code=1))
        self.target.sql("ALTER TABLE t DROP CONSTRAINT t_v_check")
        self.migrate("--cutover")
        self.assertEqual(self.target.sql("SELECT datname FROM pg_database WHERE datname ~ '^phantomdb_import'"), [])

    def test_a_missing_database_and_an_unsupported_setting(self) -> None:
        self.source.sql(f"{TABLE}; ALTER DATABASE {self.source.name} SET transform_null_equals = on")
        server, self.target = self.target, Database(self.target.ports, f"{self.target.name}_new")
        self.assertIn("problem: setting transform_null_equals differs", self.migrate(code=1))
        allowed = ("--allow-difference", "setting transform_null_equals")
        self.migrate("--check", *allowed)
        self.assertEqual(server.sql(f"SELECT 1 FROM pg_database WHERE datname ~ '^(phantomdb_import|{self.target.name})'"), [])
        self.assertIn("created the database", self.migrate(*allowed))
        self.assertIn("setting transform_null_equals differs", self.migrate("--cutover", code=1))
        self.migrate("--cutover", *allowed)

    def test_many_and_long_large_objects(self) -> None:
        self.source.sql("""SELECT lo_from_bytea(0, n::text::bytea) FROM generate_series(1, 400) AS n;
            SELECT lo_put(lo_create(4294967295), 2097152, 'end'); COMMENT ON LARGE OBJECT 4294967295 IS 'the last'""")
        self.migrate()
        self.assertIn("copied 401 large objects", self.migrate("--cutover"))
        self.assert_same("SELECT oid, md5(lo_get(oid)), obj_description(oid, 'pg_largeobject') FROM pg_largeobject_metadata")

    def test_changed_tables(self) -> None:
        self.source.sql(TABLE)
        self.migrate()
        for change, rows, message in [
            ("ALTER TABLE t ADD n int", "INSERT INTO t VALUES (2, 'b', 2)", "public.t was altered"),
            ("CREATE TABLE u (id int PRIMARY KEY)", "INSERT INTO u VALUES (1)", "public.u was created"),
            ("DROP TABLE u; CREATE TABLE u (id int PRIMARY KEY)", "INSERT INTO u VALUES (2)", "dropped and created again"),
        ]:
            self.source.sql(f"{change}; {rows}")
            self.assert_says(self.migrate(code=1), message, "pg_drop_replication_slot('phantomdb_import_")
            self.target.sql(change)
            self.assertEqual("altered on both sides" in self.migrate(), change.startswith("ALTER"))
        self.assert_same("TABLE t", "TABLE u")
        self.source.sql("DROP TABLE u")
        self.assertIn("public.u was dropped", self.migrate("--cutover", code=1))
        self.target.sql("DROP TABLE u")
        self.migrate()
        self.source.sql("CREATE TABLE u (id int PRIMARY KEY)")
        self.assertIn("public.u was created", self.migrate("--cutover", code=1))
        self.assertIn("another source", self.migrate("--detach", url=shared(Postgres).admin.url, code=1))
        self.migrate("--detach")
        self.assert_detached()

    def test_interruptions(self) -> None:
        self.source.sql(TABLE)
        with contextlib.closing(self.source.connect()) as writer:
            # A new slot waits for this transaction.
            writer.cursor().execute("BEGIN; INSERT INTO t VALUES (2)")
            interrupted = self.begin(until="creating slot")
            interrupted.send_signal(signal.SIGINT)
            self.assertIn("the same command resumes it", self.finish(interrupted, code=1))
            running = self.begin(until="creating slot")
            shared(Postgres).restart()
        self.assert_says(self.finish(running, code=2), "phantomdb: the source:", "the same command resumes it")
        self.migrate()

        self.target.sql("INSERT INTO t VALUES (3)")
        self.source.sql("INSERT INTO t VALUES (3, 'c')")
        self.assert_says(self.migrate(code=1), "table public.t", "duplicate key")
        self.assertIn("problem  subscriptions", self.program(BINARY, "doctor", "--url", self.target.url, code=1))
        self.target.sql("DELETE FROM t WHERE id = 3")
        self.migrate()
        self.assert_same("TABLE t")

    def test_an_owner_with_a_password(self) -> None:
        role, secret = f"owner_{self.source.name}", "s3cret-of-the-source"
        self.source.sql(f"CREATE ROLE {role} LOGIN PASSWORD 'it''s \\ {secret}'")
        self.source.sql(f"ALTER DATABASE {self.source.name} OWNER TO {role}")
        self.source.sql(f"SET ROLE {role}; {TABLE}; ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
        url = self.source.url.replace("postgres@", f"{role}:it's%20%5C%20{secret}@")
        printed = self.migrate("--check", url=url, code=1)
        self.assert_says(printed, "replication role", "BYPASSRLS", f'role "{role}" does not exist', "found 4 problems")
        self.source.sql(f"ALTER ROLE {role} REPLICATION BYPASSRLS")
        self.target.sql(f"CREATE ROLE {role}; ALTER DATABASE {self.target.name} SET log_statement = 'all'")
        printed += self.migrate(url=url)

        bundle = self.directory / "bundle.tar.gz"
        self.program(BINARY, "debug", "bundle", "--url", self.target.url, "--output", bundle)
        with tarfile.open(bundle) as files:
            printed += str([files.extractfile(member).read() for member in files if member.isfile()])
        printed += str([self.target.sql(f"TABLE {view}") for view in ("pg_subscription", "phantomdb_import.state")])
        printed += self.migrate("--cutover", "--keep-fallback", url=url, code=1)
        printed += self.migrate("--cutover", url=url)
        self.assertIn("must be superuser to create subscriptions", printed)
        self.assertFalse(secret in printed + shared(Phantom).log())
        self.assert_same("TABLE t")
        self.assert_detached()
