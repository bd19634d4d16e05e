"""One node keeps the segments of a vector index in step with its table."""

import re
import unittest
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import psycopg2.errors
from history import History
from selection import LONG, long, short
from servers import Phantom, eventually
from vectors import DEFAULT_EFFORT, Vectors, assert_equals_scan, assert_served, await_encoded, metric, nearest, recall


class Segments(unittest.TestCase):
    def start(self, memory: str = "1GiB") -> None:
        self.node = self.enterContext(Phantom(memory=memory))
        self.cursor = self.node.admin.connect().cursor()
        self.cursor.execute("CREATE EXTENSION vector")

    def files(self, pattern: str = "*") -> list[Path]:
        return sorted((self.node.data / "vector").glob(pattern))

    def assert_served(self, history: History) -> None:
        assert_served(self.node, history.cursor, history.touched[-1])

    def run_history(self, clause: str) -> None:
        self.start()
        history = History(self.node.admin, 2000, clause)
        for _ in range(5 if LONG else 1):
            history.run(60 if LONG else 8)
            history.split()
            history.race(40 if LONG else 3)
            self.node.restart()
            history.reconnect()
            history.check(history.cursor)
            self.assert_served(history)

    def test_history_in_heap(self) -> None:
        self.run_history("")

    def test_history_in_btree(self) -> None:
        self.run_history("USING btree")

    def test_rows_that_the_transaction_has_deleted_displace_no_others(self) -> None:
        self.start()
        history = History(self.node.admin, 2000)
        history.cursor.execute("BEGIN; DELETE FROM items WHERE id % 4 > 0")
        for _ in range(200):
            assert_equals_scan(history.cursor, history.vectors.one(), 1)

    def test_snapshot_older_than_the_files(self) -> None:
        self.start()
        history = History(self.node.admin, 2000)
        history.hold_snapshot()
        history.touch("id = 0")
        history.touch("id = 700")
        history.cursor.execute("DELETE FROM items WHERE id < 600; UPDATE items SET v = v + v WHERE id < 1200")
        self.assert_served(history)
        self.assertGreater(metric(self.node, "segments_built_total"), 1)
        for query in history.touched:
            assert_served(self.node, history.old_snapshots[0], query)

    @short
    def test_restart_keeps_the_files_and_finds_the_changes(self) -> None:
        self.start()
        history = History(self.node.admin, 2000)
        history.touch("id = 7")
        history.cursor.execute("UPDATE items SET v = v + v + v WHERE id < 100; DELETE FROM items WHERE id > 1900")
        history.touch("id = 7")
        files = self.files()
        self.node.restart()
        history.reconnect()
        for query in history.touched:
            assert_served(self.node, history.cursor, query)
        self.assertEqual(self.files(), files)

    def test_damaged_files_are_rebuilt(self) -> None:
        def flip(path: Path) -> None:
            content = bytearray(path.read_bytes())
            content[len(content) // 2] ^= 1
            path.write_bytes(content)

        def cut(path: Path) -> None:
            path.write_bytes(path.read_bytes()[:-100])

        self.start()
        history = History(self.node.admin, 2000)
        for damage in (flip, cut, Path.unlink) if LONG else (flip,):
            for pattern in ("*.lists", "*.keys"):
                self.node.kill()
                (path,) = self.files(pattern)
                damage(path)
                self.node.restart()
                history.reconnect()
                history.check(history.cursor)
                eventually("the rebuild", lambda: metric(self.node, "segments_built_total") == 1 and len(self.files()) == 2)
                self.assertEqual(metric(self.node, "segments_damaged_total"), 1)
                self.assert_served(history)

    def test_files_follow_ddl(self) -> None:
        self.start()
        history = History(self.node.admin, 1200)
        size = sum(path.stat().st_size for path in self.files())
        self.assertAlmostEqual(self.node.admin.value("SELECT pg_relation_size('items_v')"), size, delta=8192)
        history.cursor.execute("ALTER TABLE items ADD more int; CREATE TABLE saved AS TABLE items")
        history.insert()
        self.assert_served(history)
        backups = self.node.directory / "backups"
        for statements in (
            ["REINDEX INDEX items_v"],
            ["TRUNCATE items; INSERT INTO items TABLE saved"],
            ["ALTER TABLE items ALTER id TYPE bigint USING id + 1"],
            [f"BACKUP CLUSTER TO '{backups}'", "DROP TABLE items", f"RESTORE TABLE items FROM '{backups}'"],
        ):
            old = self.files()
            for statement in statements:
                history.cursor.execute(statement)
            history.check(history.cursor)
            self.assert_served(history)
            eventually(f"the removal of files after {statements}", lambda old=old: not set(old) & set(self.files()))
        history.cursor.execute("DROP INDEX items_v")
        eventually("the removal of all files", lambda: not self.files() and metric(self.node, "memory_bytes") == 0)

    def test_recall_survives_drift(self) -> None:
        """The index begins on an empty table, gets one cluster after the other, and then has every row replaced."""
        clusters, rows, queries = (10, 4000, 40) if LONG else (2, 1500, 5)
        self.start()
        vectors = Vectors(32, 2 * clusters)
        self.cursor.execute("CREATE TABLE items (id int PRIMARY KEY, v vector(32)); CREATE TABLE staged (LIKE items)")
        self.cursor.execute("CREATE INDEX ON items USING hnsw (v vector_l2_ops)")
        recalls = []
        for cluster in range(2 * clusters):
            first = cluster % clusters * rows
            vectors.copy(self.cursor, range(first, first + rows), cluster, "staged")
            self.cursor.execute("INSERT INTO items TABLE staged ON CONFLICT (id) DO UPDATE SET v = excluded.v; TRUNCATE staged")
            assert_served(self.node, self.cursor, vectors.one(cluster))
            recalls.append(recall(self.cursor, [f"v <-> '{vectors.one(cluster)}'" for _ in range(queries)]))
        print(f"lowest recall in the newest cluster: {min(recalls):.3f}")
        self.assertGreaterEqual(min(recalls), 0.95, recalls)

    @long
    def test_segments_split_and_merge(self) -> None:
        """Long keys fill segments, deltas and the cache with few rows."""
        self.start("128MiB")
        history = History(self.node.admin, 3000, key_bytes=2000)
        for _ in range(12):
            history.vectors.copy(history.cursor, history.new_ids(1000))
            history.run(1)
        self.assert_served(history)
        segments = metric(self.node, "segments")
        self.assertGreater(segments, 1)
        self.node.restart()
        history.reconnect()
        for first in range(0, history.next_id, 2000):
            history.cursor.execute(f"DELETE FROM items WHERE id >= {first} AND id < {first + 1800}")
            history.run(1)
        history.cursor.execute("REINDEX INDEX items_v")
        self.assert_served(history)
        self.assertLess(metric(self.node, "segments"), segments)

    @long
    def test_large_transactions(self) -> None:
        """Their rows reach the engine in files, after the commit."""
        self.start("256MiB")
        for clause in ("", "USING btree"):
            history = History(self.node.admin, 40_000, clause)
            for rows in ("id < 6000", "id % 7 = 0"):
                history.hold_snapshot()
                history.touch("id = 0")
                history.cursor.execute(f"BEGIN; UPDATE items SET v = v + v, note = repeat('x', 7000) WHERE {rows}")
                self.assertRegex(self.node.get("/metrics"), r"phantomdb_txn_spill\w* [1-9]")
                history.touch("id = 0")
                history.check(history.cursor)
                history.cursor.execute("COMMIT")
                history.check(history.cursor)
                self.assert_served(history)
                history.check(history.old_snapshots[0])
            history.reconnect()
            history.cursor.execute("DROP TABLE items")

    @long
    def test_vectors_out_of_line(self) -> None:
        self.start()
        vectors = Vectors(2100)
        self.cursor.execute("CREATE TABLE items (id int PRIMARY KEY, v vector(2100))")
        vectors.copy(self.cursor, range(1100))
        self.cursor.execute("CREATE INDEX ON items USING hnsw (v vector_l2_ops)")
        self.assertGreater(metric(self.node, "file_bytes"), 1100 * 2100 / 2)
        query = vectors.one()
        self.cursor.execute("UPDATE items SET v = %s WHERE id = 5", (query,))
        assert_served(self.node, self.cursor, query)

    @long
    def test_index_larger_than_memory(self) -> None:
        """The index pads each vector with zeros, so that a small table gives large files."""
        memory, vectors = 128 << 20, Vectors(32)
        self.start("128MiB")
        self.cursor.execute("CREATE TABLE items (id int PRIMARY KEY, v vector(32))")
        for first in range(0, 300_000, 10_000):
            vectors.copy(self.cursor, range(first, first + 10_000))

        def resident_bytes() -> int:
            return int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{self.node.process.pid}/status").read_text())[0]) << 10

        # With the overhead that the budget leaves out, the load alone exceeds so small a budget.
        loaded = resident_bytes()
        zeros = ",".join("0" * 2016)
        padded = f"((v || '[{zeros}]')::vector(2048))"
        create = f"CREATE INDEX ON items USING hnsw ({padded} vector_l2_ops)"
        with ThreadPoolExecutor() as pool:
            cancelled = pool.submit(self.cursor.execute, create)
            eventually("the first files", self.files)
            self.cursor.connection.cancel()
            self.assertRaises(psycopg2.errors.QueryCanceled, cancelled.result)
        eventually("the removal of the cancelled build's files", lambda: not self.files())

        def search() -> int:
            """Returns how many of the ten nearest rows the index finds."""
            query = vectors.one()
            found = nearest(self.cursor, f"{padded} <-> '[{query[1:-1]},{zeros}]'", 10, DEFAULT_EFFORT)
            return len(dict(found).keys() & dict(nearest(self.cursor, f"v <-> '{query}'", 10, None)).keys())

        def build_and_search() -> int:
            self.cursor.execute(create)
            return sum(search() for _ in range(10))

        resident = []
        with ThreadPoolExecutor() as pool:
            hits = pool.submit(build_and_search)
            while wait([hits], timeout=0.02).not_done:
                resident.append(resident_bytes())
        size = metric(self.node, "file_bytes")
        print(f"index: {size / 2**20:.0f} MiB, resident: {loaded >> 20} to {max(resident) >> 20} MiB, {hits.result()} hits")
        self.assertGreaterEqual(size, 3 * memory)
        self.assertLessEqual(max(resident) - loaded, memory)
        self.assertGreaterEqual(hits.result(), 95)
        self.assertEqual(metric(self.node, "scans_total"), 0)

        # Most lists are not cached, so it is a search that meets this damage.
        self.files("*.lists")[5].write_bytes(b"")
        self.assertGreaterEqual(search(), 9)
        self.assertEqual(metric(self.node, "segments_damaged_total"), 1)
        await_encoded(self.node)
