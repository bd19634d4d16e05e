"""The routes through which the console imports and exports."""

import json
import sys
import unittest
from http.client import HTTPConnection, HTTPResponse, IncompleteRead

from support import PASSWORD, SAMPLES, SLOW_TABLE, TIMEOUT, Case, ports


class Http(Case):
    def setUp(self) -> None:
        super().setUp()
        self.log_in("postgres")

    def log_in(self, user: str) -> None:
        self.headers = {"Content-Type": "application/json"}
        response = self.call("login", {"user": user, "password": PASSWORD, "database": self.database})
        self.headers["Cookie"] = response.headers["Set-Cookie"].split(";")[0]
        self.headers["X-PhantomDB-Token"] = json.load(response)["token"]

    def send(self, path: str, body: object, method: str = "POST") -> HTTPConnection:
        connection = HTTPConnection("127.0.0.1", int(ports()["http"]), timeout=TIMEOUT)
        self.addCleanup(connection.close)
        connection.request(method, f"/api/v1/{path}", body if method == "PUT" else json.dumps(body), self.headers)
        return connection

    def call(self, path: str, body: object, status: int = 200, method: str = "POST") -> HTTPResponse:
        response = self.send(path, body, method).getresponse()
        if response.status != status:
            self.fail(f"{path}: {response.status} {response.read()}")
        return response

    def upload(self, name: str, content: bytes) -> str:
        path = "uploads/" + json.load(self.call("uploads", {"name": name}))["id"]
        self.call(path, content, 204, "PUT")
        return path

    def test_preview_import_and_export(self) -> None:
        path = self.upload("Orders.xlsx", (SAMPLES / "orders.xlsx").read_bytes())
        preview = json.load(self.call(f"{path}/preview", {}))
        self.assertEqual((preview["rows"], preview["options"]["sheet"], self.tables()), (5, "Orders", ""))
        self.assertEqual(json.load(self.call(f"{path}/import", {"options": preview["options"]}))["rows"], 5)
        self.assertEqual(json.load(self.call(f"{path}/preview", {}, 422))["error"]["option"], "mode")

        sql = "SELECT orders.*, repeat('x', 100000) FROM orders WHERE order_id > $1"
        path = self.upload("u", self.call("export", {"sql": sql, "params": ["1"], "format": "parquet"}).read())
        events = [json.loads(line) for line in self.call(f"{path}/import", {})]
        self.assertEqual((events[0]["type"], events[-1]["type"], events[-1]["rows"]), ("progress", "done", 4))

    def test_errors(self) -> None:
        path = self.upload("t.csv", b"d\n03/04/2025")
        error = json.load(self.call(f"{path}/preview", {}, 422))["error"]
        self.assertEqual([error[key] for key in ["line", "column", "value", "option"]], ["2", "d", "03/04/2025", "date_order"])
        self.call("export", {"sql": "SELECT 1 / 0", "format": "csv"}, 400)
        late = "SELECT repeat('x', 1000), 1 / (5000 - n) FROM generate_series(1, 5000) n"
        with self.assertRaises((IncompleteRead, ConnectionError)):
            self.call("export", {"sql": late, "format": "csv"}).read()
        self.headers["Content-Length"] = str(2 << 30)
        self.call(path, b"", 413, "PUT")

    def test_the_child_process_reads_as_the_command_does(self) -> None:
        self.cli("export", "empty.parquet", "--query", "SELECT 1 AS n WHERE false")
        for file in [SAMPLES / "orders.xlsx", SAMPLES / "nested.parquet", self.dir / "empty.parquet"]:
            self.cli("import", file, "--table=expected")
            path = self.upload(file.name, file.read_bytes())
            self.call(f"{path}/import", {"options": {"table": "found"}}).read()
            found, expected = (self.sql(f"SELECT to_json(r)::text FROM {name} r ORDER BY 1") for name in ["found", "expected"])
            self.assertEqual(found, expected, file.name)
            self.sql("DROP TABLE found, expected")
        path = self.upload("t.xlsx", (SAMPLES / "orders.xlsx").read_bytes())
        error = json.load(self.call(f"{path}/preview", {"options": {"sheet": "Missing"}}, 422))["error"]
        self.assertEqual((error["message"], error["option"]), ("the workbook has no such sheet", "sheet"))

    @unittest.skipUnless(sys.platform == "linux", "only Linux limits the memory of the child process")
    def test_a_file_that_exhausts_memory_is_refused(self) -> None:
        sound = (SAMPLES / "orders.parquet").read_bytes()
        # The eighth byte is the uncompressed size of the first page, which becomes 2 GiB.
        path = self.upload("t.parquet", sound[:7] + b"\xfe\xff\xff\xff\x0f" + sound[8:])
        self.assertIn("needs more memory", json.load(self.call(f"{path}/preview", {}, 422))["error"]["message"])
        self.assertIn("needs more memory", json.load(self.call(f"{path}/import", {}))["message"])
        # This footer declares 2^31 - 1 children of the schema's root.
        self.call(path, b"PAR1\x15\x02\x19\x1c\x48\x01a\x15\xfe\xff\xff\xff\x0f\0\0\x0f\0\0\0PAR1", 204, "PUT")
        self.assertIn("is damaged", json.load(self.call(f"{path}/preview", {}, 422))["error"]["message"])
        self.assertEqual(self.tables(), "")
        self.call(path, sound, 204, "PUT")
        self.assertEqual(json.load(self.call(f"{path}/import", {}))["rows"], 5)

    def test_an_upload_belongs_to_its_login_and_has_its_privileges(self) -> None:
        foreign = self.upload("t.csv", b"n\n1")
        self.sql(f"CREATE USER guest PASSWORD '{PASSWORD}'")
        self.log_in("guest")
        self.call(f"{foreign}/preview", {}, 404)
        paths = [self.upload("t.csv", b"n\n1") for _ in range(5)]
        self.assertEqual(json.load(self.call(f"{paths[1]}/import", {}))["code"], "42501")
        self.call(paths[1], {}, 204, "DELETE")
        for path in paths[:2]:
            self.call(f"{path}/preview", {}, 404)

    def test_hanging_up_cancels(self) -> None:
        self.sql(SLOW_TABLE)
        for path, body in [
            (self.upload("t.csv", b"n\n3600") + "/import", {"options": {"mode": "replace"}}),
            ("export", {"sql": "SELECT pg_sleep(3600)", "format": "csv"}),
        ]:
            connection = self.send(path, body)
            self.until_sleeping(1)
            connection.close()
            self.until_sleeping(0)
        self.assertEqual(self.sql("TABLE t"), "0")
