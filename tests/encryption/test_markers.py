"""No name or content of a file has a marker that all rows have. Without a key, the same search finds it in each kind of file."""

import contextlib
import fnmatch
import io
import json
import secrets
import subprocess
import unittest
from http.client import HTTPConnection

from nodes import REPOSITORY, Node, Search, repeating
from selection import long
from servers import BINARY, ENVIRONMENT, TIMEOUT, eventually, reserve_port

DIGEST = "SELECT count(*), sum(hashtext(k || v)) FROM t"


class Encrypted(unittest.TestCase):
    encrypted = True

    def setUp(self):
        self.marker = secrets.token_hex(6)
        self.search = Search(self.marker)

    def node(self, *arguments, **options):
        node = Node(*arguments, encrypted=self.encrypted, **options)
        self.addCleanup(node.close)
        return node

    def has_met(self, pattern):
        return fnmatch.filter(list(self.search.seen if self.encrypted else self.search.found), pattern)

    def check(self, *patterns):
        """Files of these kinds must have been searched."""
        self.assertEqual([pattern for pattern in patterns if not self.has_met(pattern)], [], sorted(self.search.seen))
        if self.encrypted:
            self.assertEqual(self.search.found, set())

    def load(self, node, rows):
        node.admin.sql("CREATE TABLE t (k text PRIMARY KEY, v text) WITH (columnar = on)")
        lines = "".join(f"{self.marker}{n:07}\t{secrets.token_hex(400)}{self.marker}\n" for n in range(rows))
        with contextlib.closing(node.admin.connect()) as connection:
            connection.cursor().copy_expert("COPY t FROM STDIN", io.StringIO(lines))

    def test_tables_history_and_uploads(self):
        node = self.enterContext(self.node("--set=log_statement=ddl"))
        self.load(node, 200)
        node.admin.sql(f"CREATE TABLE b USING btree AS SELECT '{self.marker}' || n AS k FROM generate_series(1, 200) n")
        for statement in ["ANALYZE t", "SELECT count(*) FROM pg_log"]:
            node.admin.sql(statement)
        self.import_uploads(node)
        self.search.scan(node)
        node.stop()
        self.search.scan(node)
        self.check("data/log/*", "*.sst", "*.parquet", "data/btree/pages", "data/history/*", "data/*(deleted)")

    def import_uploads(self, node):
        headers = {"Content-Type": "application/json"}

        def call(method, path, body):
            with contextlib.closing(HTTPConnection("127.0.0.1", node.http_port, timeout=TIMEOUT)) as connection:
                connection.request(method, f"/api/v1/{path}", body if method == "PUT" else json.dumps(body), headers)
                response = connection.getresponse()
                if cookie := response.headers["Set-Cookie"]:
                    headers["Cookie"] = cookie.split(";")[0]
                return json.loads((response.read() or b"{}").splitlines()[-1])

        login = call("POST", "login", {"user": "postgres", "password": "", "database": "postgres"})
        headers["X-PhantomDB-Token"] = login["token"]
        files = {kind: (REPOSITORY / f"client/tests/samples/orders.{kind}").read_bytes() for kind in ["xlsx", "parquet"]}
        files["csv"] = ("n,v\n" + f"1,x{self.marker * 100}\n" * 5).encode()
        for kind, content in files.items():
            path = "uploads/" + call("POST", "uploads", {"name": f"of_{kind}.{kind}"})["id"]
            call("PUT", path, content)
            outcome = call("POST", f"{path}/import", {})
            self.assertEqual(outcome.get("rows"), 5, outcome)

    @long
    def test_a_bulk_load_and_index_builds(self):
        node = self.enterContext(self.node(memory="128MiB"))
        with repeating(lambda: self.search.scan(node)):
            self.load(node, 20_000)
            node.admin.sql("CREATE INDEX ON t (k, v)")
            node.admin.sql("CREATE EXTENSION vector; CREATE TABLE e (k text PRIMARY KEY, v vector(2))")
            node.admin.sql("INSERT INTO e SELECT k, ARRAY[random(), random()] FROM t")
            node.admin.sql("CREATE INDEX ON e USING hnsw (v vector_l2_ops)")
            eventually("a segment", lambda: self.has_met("data/vector/*"))
        expected = node.admin.sql(DIGEST)
        self.check("data/lsm/staged-*", "data/lsm/MANIFEST-*", *([] if self.encrypted else ["the name *"]))
        # The log names the staged files. A plaintext directory gets its first key here.
        node.kill()
        node.add_key()
        node.restart()
        node.await_rewritten()
        self.assertEqual((node.admin.sql(DIGEST), Search(self.marker).scan(node)), (expected, set()))

    @long
    def test_spills(self):
        node = self.enterContext(self.node(memory="128MiB"))
        rows = f"SELECT n, repeat('{self.marker}', 200) || n AS v FROM generate_series(1, 50000) n"
        for cursor in [f"NO SCROLL CURSOR FOR {rows} ORDER BY v", f"SCROLL CURSOR FOR {rows}"]:
            with self.subTest(cursor), contextlib.closing(node.admin.connect()) as connection, connection.cursor() as session:
                self.search = Search(self.marker)
                session.execute(f"BEGIN; DECLARE c {cursor}; MOVE 20000 IN c")
                self.search.scan(node)
                self.check("tmp/*")
                session.execute("FETCH 100 IN c" if "NO SCROLL" in cursor else "MOVE ABSOLUTE 9000 IN c; FETCH 100 IN c")
                self.assertEqual([v == f"{self.marker * 200}{n}" for n, v in session.fetchall()], [True] * 100)
                session.execute("ROLLBACK")

    @long
    def test_a_snapshot_and_a_recovery_under_other_keys(self):
        ports = self.enterContext(contextlib.ExitStack())
        first = self.enterContext(self.node())
        self.load(first, 10_000)
        expected, address = first.admin.sql(DIGEST), f"127.0.0.1:{reserve_port(ports)}"
        first.stop()
        first.plain_command.append(f"--rpc-addr={address}")
        first.restart()
        second = self.node(f"--rpc-addr=127.0.0.1:{reserve_port(ports)}", f"--join={address}")
        with repeating(lambda: self.search.scan(second)):
            self.enterContext(second)
            eventually("the snapshot", lambda: "phantomdb_snapshots_installed_total 0" not in second.get("/metrics"))
        self.check("data/snapshot/*")
        keys = "SELECT ARRAY[count(DISTINCT node), count(DISTINCT master_key)] FROM pg_encryption_keys"
        second.admin.until(keys, [2, 2 * self.encrypted])
        self.assertIn(address, second.cli("node", "status"))
        second.stop()
        first.kill()
        second.cli("recover", "--accept-data-loss")
        second.restart()
        self.assertEqual(second.admin.sql(DIGEST), expected)

    @long
    def test_a_restore_under_another_key(self):
        source, target = self.enterContext(self.node()), self.node()
        location, passphrase = source.directory / "backups", source.directory / "passphrase"
        passphrase.write_text(secrets.token_hex())
        source.admin.sql(f"CREATE BACKUP SCHEDULE s TO '{location}' WITH (passphrase_file = '{passphrase}')")
        source.admin.until("SELECT last_backup IS NOT NULL FROM pg_backup_schedules")
        self.load(source, 5000)
        source.admin.until(f"SELECT archived_until > '{source.admin.value('SELECT now()')}' FROM pg_backup_schedules")
        command = ["env", *target.variables, BINARY, "restore", "--from", location, "--data-dir", target.data]
        command.append(f"--passphrase-file={passphrase}")
        with subprocess.Popen(command + target.key_options, env=ENVIRONMENT, stdout=subprocess.DEVNULL) as target.process:
            with repeating(lambda: self.search.scan(target)):
                self.assertEqual(target.process.wait(TIMEOUT), 0)
        self.search.scan(target)
        self.check("*.sst")
        self.assertEqual(self.enterContext(target).admin.sql(DIGEST), source.admin.sql(DIGEST))


class Plaintext(Encrypted):
    encrypted = False
