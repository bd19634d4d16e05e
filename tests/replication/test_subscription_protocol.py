"""A malformed stream from a mock publisher gives an error, and changes no row."""

import contextlib
import socketserver
import threading
from struct import pack

from servers import reserve_port
from subscriber import PROGRESS, SubscriberCase


def message(tag: bytes, body: bytes) -> bytes:
    return tag + pack("!I", len(body) + 4) + body


def wal(*bodies: bytes) -> bytes:
    return b"".join(message(b"d", b"w" + bytes(24) + body) for body in bodies)


def counted(value: bytes) -> bytes:
    return pack("!I", len(value)) + value


def insert(*values: bytes, relation: int = 1) -> bytes:
    return pack("!cIcH", b"I", relation, b"N", len(values)) + b"".join(values)


READY = message(b"Z", b"I")
RESULTS = {
    b"WITH published": [b"1", b"public", b"t", b"r", b"0", b"{id}", b"true"],
    b"SELECT confirmed_flush_lsn": [b"0/1"],
    b"IDENTIFY_SYSTEM": [b"1", b"1", b"0/FF"],
}
BEGIN = pack("!cQQI", b"B", 16, 0, 1)
RELATION = b"R\0\0\0\1public\0t\0d\0\1\1id\0" + pack("!Ii", 23, -1)
INSERT = insert(b"t" + counted(b"1"))
COMMIT = pack("!cxQQq", b"C", 16, 17, -(2**63))

FAULTS = [
    (wal(b"?"), "08P01", 'type "?"'),
    (message(b"d", b""), "08P01", "too short"),
    (wal(RELATION[:8]), "08P01", "too short"),
    (wal(insert(b"t\xff\xff\xff\xff")), "08P01", "too short"),
    (wal(b"T\xff\xff\xff\xff\0"), "08P01", "too short"),
    (wal(INSERT + b"x"), "08P01", "too long"),
    (wal(insert(b"n", relation=2)), "08P01", "not described"),
    (wal(insert()), "08P01", "number of columns"),
    (wal(insert(b"u")), "08P01", "value is missing"),
    (wal(BEGIN), "08P01", "out of order"),
    (wal(pack("!cxQQq", b"C", 16, 2, 0)), "08P01", "out of order"),
    (wal(RELATION.replace(b"\1id", b"\0id"), b"D\0\0\0\1K\0\1n"), "55000", "no replica identity"),
    (wal(insert(b"t" + counted(b"\xff"))), "22021", "invalid byte sequence"),
    (wal(insert(b"t" + counted(b"1); DROP TABLE t"))), "22P02", "invalid input syntax"),
    (message(b"1", b""), "08P01", "unexpected message"),
    (b"d\x7f\xff\xff\xff", "08006", "exceeds the limit"),
    (READY, "08006", "ended the stream"),
]


class MockPublisher(socketserver.StreamRequestHandler):
    def body(self) -> bytes:
        return self.rfile.read(max(int.from_bytes(self.rfile.read(4)) - 4, 0))

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            self.body()
            self.wfile.write(message(b"R", bytes(4)) + message(b"S", b"server_version\x0015.0\0") + READY)
            while tag := self.rfile.read(1):
                body = self.body()
                if tag == b"Q":
                    self.wfile.write(self.answer(body))

    def answer(self, query: bytes) -> bytes:
        if query.startswith(b"START_REPLICATION"):
            return message(b"W", bytes(3)) + wal(BEGIN, RELATION, INSERT) + self.server.fault + wal(COMMIT)
        rows = [row for start, row in RESULTS.items() if query.startswith(start)]
        return b"".join(message(b"D", pack("!H", len(row)) + b"".join(map(counted, row))) for row in rows) + READY


class Protocol(SubscriberCase):
    def test_malformed_messages(self):
        port = reserve_port(self.enterContext(contextlib.ExitStack()))
        mock = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", port), MockPublisher))
        threading.Thread(target=mock.serve_forever, args=(0.02,)).start()
        self.addCleanup(mock.shutdown)
        self.target.sql("CREATE TABLE t (id int PRIMARY KEY)")
        url = f"postgresql://mock@127.0.0.1:{port}?sslmode=disable"
        self.target.sql("CREATE SUBSCRIPTION s CONNECTION %s PUBLICATION p WITH (copy_data = false, enabled = false)", url)
        for fault, sqlstate, words in FAULTS:
            mock.fault = fault
            self.target.sql("ALTER SUBSCRIPTION s ENABLE")
            self.target.until(f"SELECT state {PROGRESS}", "failed")
            [(code, text, rows)] = self.target.sql(f"SELECT error_code, error_message, (SELECT count(*) FROM t) {PROGRESS}")
            self.assertEqual((code, rows), (sqlstate, 0), text)
            self.assertIn(words, text)
        mock.fault = b""
        self.target.until(f"SELECT applied_lsn, last_commit_time {PROGRESS}", "0/11")
        self.assertEqual(self.target.sql("TABLE t"), [(1,)])
